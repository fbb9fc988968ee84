//! Judges a run by comparing it with the run without a fault.

use std::time::Duration;

use crate::cli::args::FaultName;
use crate::cli::serve::faults::measurement::{FaultMeasurement, FaultStage};
use sim_advice::traffic::{StalledWork, WorkRecovery};
use sim_runner::story::narration::duration;
use sim_store::time::Span;

/// A client fails for not recovering only if it had this long, or the whole `--timeout`.
const RECOVERY_ALLOWED: Span = Span::secs(10);

/// A run whose process has ended.
#[derive(Debug)]
pub(super) struct FinishedFaultRun {
    pub(super) fault: FaultName,
    /// The command's exit code, or `None` if it had to be stopped.
    pub(super) exit_code: Option<i32>,
    pub(super) elapsed: Duration,
    pub(super) measured: FaultMeasurement,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FaultGrade {
    Pass,
    Unknown,
    Fail,
}

impl FaultGrade {
    pub(super) const fn word(self) -> &'static str {
        match self {
            FaultGrade::Pass => "pass",
            FaultGrade::Unknown => "unknown",
            FaultGrade::Fail => "fail",
        }
    }
}

/// The client's recovery, in the light of the baseline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum JudgedRecovery {
    After(Span),
    /// The client had not recovered this long after the cluster.
    NotWithin(Span),
    Unknown,
}

#[derive(Debug)]
pub(super) struct FaultVerdict<'a> {
    pub(super) run: &'a FinishedFaultRun,
    pub(super) recovery: JudgedRecovery,
    /// The findings, worst first, each with the grade that it justifies.
    pub(super) findings: Vec<(FaultGrade, String)>,
}

impl<'a> FaultVerdict<'a> {
    pub(super) fn of(
        run: &'a FinishedFaultRun,
        baseline: &FinishedFaultRun,
        timeout: Span,
    ) -> Self {
        let mut verdict =
            FaultVerdict { run, recovery: JudgedRecovery::Unknown, findings: Vec::new() };
        verdict.judge_course(baseline, timeout);
        if run.fault != FaultName::Baseline && run.measured.stage == FaultStage::Recovered {
            verdict.judge_recovery(baseline, timeout);
        }
        verdict.judge_writes();
        verdict.judge_model(baseline);
        verdict.findings.sort_by_key(|(grade, _)| std::cmp::Reverse(*grade));
        verdict
    }

    pub(super) fn grade(&self) -> FaultGrade {
        self.findings.first().map_or(FaultGrade::Pass, |(grade, _)| *grade)
    }

    fn add(&mut self, grade: FaultGrade, text: impl Into<String>) {
        self.findings.push((grade, text.into()));
    }

    /// Judges how and when the command ended.
    fn judge_course(&mut self, baseline: &FinishedFaultRun, timeout: Span) {
        use FaultGrade::{Fail, Unknown};
        let (run, waited) = (self.run, duration(timeout));
        let is_baseline = run.fault == FaultName::Baseline;
        let is_hit = matches!(run.measured.stage, FaultStage::DuringFault | FaultStage::Recovered);
        let fails_anyway = baseline.exit_code.is_some_and(|code| code != 0);
        let within = if run.exit_code.is_none() {
            format!(" within {waited} (see `--timeout`)")
        } else {
            String::new()
        };
        match &run.measured.stage {
            FaultStage::NoConnection => {
                self.add(Unknown, format!("the command did not connect to REDIS_URL{within}"));
            }
            FaultStage::NoKeys => {
                self.add(Unknown, format!("no command with a key succeeded{within}"))
            }
            FaultStage::BeforeFault if !is_baseline => {
                self.add(
                    Unknown,
                    "the command ended before the fault, which starts after 1 s of traffic",
                );
            }
            FaultStage::DuringFault if run.exit_code == Some(0) => {
                self.add(Unknown, "the command ended before the cluster had recovered");
            }
            FaultStage::Obstructed(obstacle) => self.add(Unknown, obstacle),
            FaultStage::BeforeFault | FaultStage::DuringFault | FaultStage::Recovered => {}
        }
        let is_idle = run.measured.idle_us >= timeout.as_micros() / 2;
        let ends_otherwise = baseline.exit_code == Some(0);
        match run.exit_code {
            Some(code) if code != 0 && is_baseline => {
                self.add(Fail, format!("the command exited with {code} without any fault"));
            }
            _ if fails_anyway => self.add(Unknown, "the command fails even without a fault"),
            Some(0) => {}
            Some(code) if baseline.exit_code.is_none() && run.elapsed > baseline.elapsed => self.add(
                Unknown,
                format!("the command exited with {code} after the baseline was stopped; raise `--timeout`"),
            ),
            Some(code) if is_hit => self.add(Fail, format!("the command exited with {code}")),
            Some(code) => self.add(Unknown, format!("the command exited with {code} before the fault")),
            None if !is_hit => {}
            None if is_idle && ends_otherwise => self.add(
                Fail,
                format!("the command still hung {waited} after the cluster had recovered"),
            ),
            None if ends_otherwise => self.add(
                Unknown,
                format!("the command was still working after {waited}; raise `--timeout`"),
            ),
            None if is_idle => self.add(Unknown, "the command went quiet and did not exit"),
            None => {}
        }
    }

    fn judge_recovery(&mut self, baseline: &FinishedFaultRun, timeout: Span) {
        let measured = &self.run.measured;
        let watched = Span(measured.watched_us);
        let (Some(work), Some(usual)) = (&measured.work, &baseline.measured.work) else {
            self.add(FaultGrade::Unknown, "the baseline ended too early to show the usual work");
            return;
        };
        let has_finished = self.run.exit_code == Some(0) && baseline.exit_code == Some(0);
        match work.recovery(usual, has_finished) {
            WorkRecovery::After(span) => self.recovery = JudgedRecovery::After(span),
            WorkRecovery::Silent => self.add(
                FaultGrade::Unknown,
                "no command succeeded on the affected shard after the cluster had recovered",
            ),
            WorkRecovery::Doubtful(stalled) => {
                let text = format!("the client may not have recovered: {}", list(&stalled));
                self.add(FaultGrade::Unknown, text);
            }
            WorkRecovery::Failing(stalled) => {
                self.recovery = JudgedRecovery::NotWithin(watched);
                let had_time = watched >= RECOVERY_ALLOWED.min(timeout);
                let grade = if had_time { FaultGrade::Fail } else { FaultGrade::Unknown };
                let text = format!(
                    "the client had not recovered {} after the cluster: {}",
                    duration(watched),
                    list(&stalled)
                );
                self.add(grade, text);
            }
        }
    }

    fn judge_writes(&mut self) {
        let writes = &self.run.measured.writes;
        let some = |count: u64| format!("{count} write{}", if count == 1 { "" } else { "s" });
        if writes.lost_by_this_client > 0 {
            let lost = some(writes.lost_by_this_client);
            let lost = format!("a master that had been replaced acknowledged {lost}");
            match writes.lost_avoidably {
                0 => self.add(FaultGrade::Pass, format!("{lost}, which a client cannot always avoid")),
                avoidable => self.add(
                    FaultGrade::Fail,
                    format!("{lost}; a command timeout and a fresh slot map avoid at least {avoidable} of these losses"),
                ),
            }
        }
        if let Some(first) = &writes.first_applied_twice {
            let twice = some(writes.applied_twice);
            self.add(
                FaultGrade::Fail,
                format!("a retry applied {twice} twice, starting with {first}"),
            );
        }
        if let Some(first) = &writes.first_applied_twice_unknown {
            let repeats = some(writes.applied_twice_unknown);
            let text = format!(
                "{repeats} may have been applied twice, starting with {first}: the client sent \
                 the same or a similar command again, as a retry or as new work"
            );
            self.add(FaultGrade::Unknown, text);
        }
        if let Some(first) = &writes.first_undelivered {
            let taken = some(writes.undelivered);
            let text = format!(
                "{taken} took data that no client ever received, starting with {first}: the reply \
                 was lost, which only at-most-once delivery allows"
            );
            self.add(FaultGrade::Unknown, text);
        }
        if writes.lost_unknown > 0 {
            let text = format!("the fate of {} is unknown", some(writes.lost_unknown));
            self.add(FaultGrade::Unknown, text);
        }
    }

    /// Withdraws a failure if the fault made the command use a feature that the simulator lacks.
    fn judge_model(&mut self, baseline: &FinishedFaultRun) {
        let is_baseline = self.run.fault == FaultName::Baseline;
        let is_new = |name: &&String| is_baseline || !baseline.measured.unmodelled.contains(name);
        let missing = self.run.measured.unmodelled.iter().filter(is_new);
        let missing: Vec<&str> = missing.map(String::as_str).collect();
        if !missing.is_empty() {
            self.findings
                .iter_mut()
                .for_each(|(grade, _)| *grade = FaultGrade::Unknown.min(*grade));
            self.add(FaultGrade::Pass, format!("not modelled: {}", missing.join(", ")));
        }
    }
}

fn list(stalled: &[StalledWork]) -> String {
    const SHOWN: usize = 4;
    let mut clauses: Vec<String> = stalled.iter().take(SHOWN).map(ToString::to_string).collect();
    if stalled.len() > SHOWN {
        clauses.push(format!("and {} more", stalled.len() - SHOWN));
    }
    clauses.join(", ")
}
