//! Judges a run by comparing it with the run without a fault.

use std::time::Duration;

use crate::trace::format::duration;
use crate::traffic::{FaultMeasurement, FaultName, FaultStage, StalledWork, WorkRecovery};
use sim_core::{SharedSort, Span};

/// A client fails for not recovering only if it had this long, or the whole `--timeout`.
const RECOVERY_TIME_LIMIT: Span = Span::secs(10);

/// A run whose process has ended.
#[derive(Debug)]
pub struct FinishedFaultRun {
    pub fault: FaultName,
    /// The command's exit code, or `None` if it had to be stopped.
    pub exit_code: Option<i32>,
    pub elapsed: Duration,
    pub measured: FaultMeasurement,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultGrade {
    Pass,
    Unknown,
    Fail,
}

impl FaultGrade {
    pub const fn label(self) -> &'static str {
        match self {
            FaultGrade::Pass => "pass",
            FaultGrade::Unknown => "unknown",
            FaultGrade::Fail => "fail",
        }
    }
}

/// The client's recovery, in the light of the baseline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecoveryVerdict {
    After(Span),
    /// The client had not recovered this long after the cluster.
    TimedOut(Span),
    Unknown,
}

#[derive(Debug)]
pub struct FaultVerdict<'a> {
    pub run: &'a FinishedFaultRun,
    pub recovery: RecoveryVerdict,
    /// The findings, worst first, each with the grade that it justifies.
    pub findings: Vec<(FaultGrade, String)>,
}

impl<'a> FaultVerdict<'a> {
    pub fn of(run: &'a FinishedFaultRun, baseline: &FinishedFaultRun, timeout: Span) -> Self {
        let mut verdict =
            FaultVerdict { run, recovery: RecoveryVerdict::Unknown, findings: Vec::new() };
        verdict.check_stage(timeout);
        verdict.check_exit(baseline, timeout);
        if run.fault != FaultName::Baseline && run.measured.stage == FaultStage::Recovered {
            verdict.check_recovery(baseline, timeout);
        }
        verdict.check_writes();
        verdict.check_model(baseline);
        verdict.findings.shared_sort_by_key(|(grade, _)| std::cmp::Reverse(*grade));
        verdict
    }

    pub fn grade(&self) -> FaultGrade {
        self.findings.first().map_or(FaultGrade::Pass, |(grade, _)| *grade)
    }

    fn add(&mut self, grade: FaultGrade, text: impl Into<String>) {
        self.findings.push((grade, text.into()));
    }

    /// Adds a finding if the command ended before it had seen the whole fault.
    fn check_stage(&mut self, timeout: Span) {
        let run = self.run;
        let was_stopped = run.exit_code.is_none();
        let timeout_suffix = if was_stopped {
            format!(" within {} (see `--timeout`)", duration(timeout))
        } else {
            String::new()
        };

        let text = match &run.measured.stage {
            FaultStage::NoConnection => {
                format!("the command did not connect to REDIS_URL{timeout_suffix}")
            }
            FaultStage::NoKeys => format!("no command with a key succeeded{timeout_suffix}"),
            FaultStage::BeforeFault if run.fault != FaultName::Baseline => {
                "the command ended before the fault, which starts after 1 s of traffic".to_owned()
            }
            FaultStage::DuringFault if run.exit_code == Some(0) => {
                "the command ended before the cluster had recovered".to_owned()
            }
            FaultStage::Obstructed(obstacle) => obstacle.clone(),
            FaultStage::BeforeFault | FaultStage::DuringFault | FaultStage::Recovered => return,
        };
        self.add(FaultGrade::Unknown, text);
    }

    /// Judges the command's exit code, or its failure to exit.
    fn check_exit(&mut self, baseline: &FinishedFaultRun, timeout: Span) {
        if self.run.fault == FaultName::Baseline
            && let Some(code) = self.run.exit_code
            && code != 0
        {
            self.add(FaultGrade::Fail, format!("the command exited with {code} without any fault"));
            return;
        }
        if baseline.exit_code.is_some_and(|code| code != 0) {
            self.add(FaultGrade::Unknown, "the command fails even without a fault");
            return;
        }

        match self.run.exit_code {
            Some(0) => {}
            Some(code) => self.check_error_exit(code, baseline),
            None => self.check_stopped(baseline, timeout),
        }
    }

    fn saw_fault(&self) -> bool {
        matches!(self.run.measured.stage, FaultStage::DuringFault | FaultStage::Recovered)
    }

    fn check_error_exit(&mut self, code: i32, baseline: &FinishedFaultRun) {
        let exited = format!("the command exited with {code}");
        if baseline.exit_code.is_none() && self.run.elapsed > baseline.elapsed {
            let text = format!("{exited} after the baseline was stopped; raise `--timeout`");
            self.add(FaultGrade::Unknown, text);
        } else if self.saw_fault() {
            self.add(FaultGrade::Fail, exited);
        } else {
            self.add(FaultGrade::Unknown, format!("{exited} before the fault"));
        }
    }

    /// Judges a command that had to be stopped.
    fn check_stopped(&mut self, baseline: &FinishedFaultRun, timeout: Span) {
        if !self.saw_fault() {
            return;
        }

        let waited = duration(timeout);
        let is_idle = self.run.measured.idle_us >= timeout.as_micros() / 2;
        let exits_without_fault = baseline.exit_code == Some(0);
        if exits_without_fault && is_idle {
            let text = format!("the command still hung {waited} after the cluster had recovered");
            self.add(FaultGrade::Fail, text);
        } else if exits_without_fault {
            let text = format!("the command was still working after {waited}; raise `--timeout`");
            self.add(FaultGrade::Unknown, text);
        } else if is_idle {
            self.add(FaultGrade::Unknown, "the command went quiet and did not exit");
        }
    }

    /// Judges whether the client returned to the work that it does in the baseline.
    fn check_recovery(&mut self, baseline: &FinishedFaultRun, timeout: Span) {
        let measured = &self.run.measured;
        let time_since_recovery = Span(measured.watched_us);
        let (Some(work), Some(baseline_work)) = (&measured.work, &baseline.measured.work) else {
            self.add(FaultGrade::Unknown, "the baseline ended too early to show the usual work");
            return;
        };

        let both_succeeded = self.run.exit_code == Some(0) && baseline.exit_code == Some(0);
        match work.recovery(baseline_work, both_succeeded) {
            WorkRecovery::After(span) => self.recovery = RecoveryVerdict::After(span),
            WorkRecovery::NoTraffic => self.add(
                FaultGrade::Unknown,
                "no command succeeded on the affected shard after the cluster had recovered",
            ),
            WorkRecovery::Inconclusive(stalled) => {
                let text = format!("the client may not have recovered: {}", list(&stalled));
                self.add(FaultGrade::Unknown, text);
            }
            WorkRecovery::Failing(stalled) => {
                self.recovery = RecoveryVerdict::TimedOut(time_since_recovery);
                let had_enough_time = time_since_recovery >= RECOVERY_TIME_LIMIT.min(timeout);
                let grade = if had_enough_time { FaultGrade::Fail } else { FaultGrade::Unknown };
                let text = format!(
                    "the client had not recovered {} after the cluster: {}",
                    duration(time_since_recovery),
                    list(&stalled)
                );
                self.add(grade, text);
            }
        }
    }

    /// Adds a finding for each kind of lost or repeated write.
    fn check_writes(&mut self) {
        let writes = &self.run.measured.writes;

        if writes.lost_by_this_client > 0 {
            let count = write_count(writes.lost_by_this_client);
            let lost = format!("a master that had been replaced acknowledged {count}");
            if writes.lost_avoidably == 0 {
                self.add(FaultGrade::Pass, format!("{lost}, which a client cannot always avoid"));
            } else {
                let text = format!(
                    "{lost}; a command timeout and a fresh slot map avoid at least {} of these \
                     losses",
                    writes.lost_avoidably
                );
                self.add(FaultGrade::Fail, text);
            }
        }

        if let Some(first) = &writes.first_applied_twice {
            let count = write_count(writes.applied_twice);
            let text = format!("a retry applied {count} twice, starting with {first}");
            self.add(FaultGrade::Fail, text);
        }
        if let Some(first) = &writes.first_applied_twice_unknown {
            let count = write_count(writes.applied_twice_unknown);
            let text = format!(
                "{count} may have been applied twice, starting with {first}: the client sent \
                 the same or a similar command again, as a retry or as new work"
            );
            self.add(FaultGrade::Unknown, text);
        }

        if let Some(first) = &writes.first_undelivered {
            let count = write_count(writes.undelivered);
            let text = format!(
                "{count} took data that no client ever received, starting with {first}: the reply \
                 was lost, which only at-most-once delivery allows"
            );
            self.add(FaultGrade::Unknown, text);
        }
        if let Some(first) = &writes.first_unseen_claim {
            let count = write_count(writes.unseen_claims);
            let text = format!(
                "{count} with a condition succeeded unseen, starting with {first}: the next \
                 attempt was declined, so the program may take its own write for another client's"
            );
            self.add(FaultGrade::Unknown, text);
        }
        if writes.lost_unknown > 0 {
            let text = format!("the fate of {} is unknown", write_count(writes.lost_unknown));
            self.add(FaultGrade::Unknown, text);
        }
    }

    /// Withdraws a failure if the fault made the command use a feature that the simulator lacks.
    fn check_model(&mut self, baseline: &FinishedFaultRun) {
        let mut missing = self.run.measured.unmodelled.clone();
        if self.run.fault != FaultName::Baseline {
            missing.retain(|name| !baseline.measured.unmodelled.contains(name));
        }
        if missing.is_empty() {
            return;
        }

        for (grade, _) in &mut self.findings {
            if *grade == FaultGrade::Fail {
                *grade = FaultGrade::Unknown;
            }
        }
        self.add(FaultGrade::Pass, format!("not modelled: {}", missing.join(", ")));
    }
}

fn write_count(count: u64) -> String {
    format!("{count} write{}", if count == 1 { "" } else { "s" })
}

fn list(stalled: &[StalledWork]) -> String {
    const SHOWN_MAX: usize = 4;
    let mut clauses: Vec<String> =
        stalled.iter().take(SHOWN_MAX).map(ToString::to_string).collect();
    if stalled.len() > SHOWN_MAX {
        clauses.push(format!("and {} more", stalled.len() - SHOWN_MAX));
    }
    clauses.join(", ")
}
