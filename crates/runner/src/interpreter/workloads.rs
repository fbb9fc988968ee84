//! Steps that stop workloads and check their results.

use crate::halt::RunResult;
use crate::interpreter::Backend;
use crate::interpreter::warnings::PendingWarning;
use crate::record::{self, RecordEvent};
use sim_core::Span;
use sim_engine::{Counter, WorkloadSummary};
use sim_scenario::WarningKind;
use sim_scenario::condition::Comparison;
use sim_scenario::durations::human_readable;
use sim_scenario::step::{WorkloadAssertion, WorkloadOperand};
use sim_scenario::units::plural;

impl dyn Backend<'_> + '_ {
    /// Executes `stop workload NAME`.
    pub(super) fn stop_and_report_workload(&mut self, name: &str, text: &str) -> RunResult {
        let begin = self.now();
        let outcome = self.stop_workload(name);
        self.explain_expiry(outcome, |_| format!("workload {name} is still waiting for a reply"))?;
        let summary = if self.has_active_sink() { self.workload_summary(name)? } else { None };
        self.emit(RecordEvent::Step(text.to_owned(), self.now().elapsed_since(begin).into()))?;

        let Some(summary) = summary else { return Ok(()) };
        for loss in &summary.losses {
            let cause = summary.events[loss.event].cause;
            self.emit(RecordEvent::LostWrite(Box::new((
                summary.name.clone(),
                loss.clone(),
                cause,
            ))))?;
        }
        let plan = self.plan();
        let nodes = plan.roster.all().map(|node| plan.name(node)).collect();
        self.emit(RecordEvent::Workload(Box::new(record::WorkloadOutcome { summary, nodes })))
    }

    /// Stops the workloads that the script has left running.
    pub(super) fn end_workloads(&mut self) -> RunResult {
        for workload in &self.plan().workloads {
            let name = &workload.settings.name;
            if self.workload_is_running(name) {
                self.stop_and_report_workload(name, &format!("stop workload {name}"))?;
            }
        }
        Ok(())
    }

    /// Executes `expect workload NAME FIGURE COMPARISON OPERAND`.
    pub(super) fn expect_workload(
        &mut self,
        name: &str,
        WorkloadAssertion { counter, comparison, operand }: WorkloadAssertion,
        text: &str,
    ) -> RunResult {
        let is_supported = match operand {
            WorkloadOperand::Number(_) => self.supports_counter(counter),
            WorkloadOperand::Counter(other) => {
                self.supports_counter(counter) && self.supports_counter(other)
            }
        };
        if !is_supported {
            self.script_mut().warn(Some(PendingWarning {
                kind: WarningKind::WeakCheck,
                message: "this expectation was skipped",
                label: "this counter is not available on real servers".to_owned(),
                hint: format!("write `expect workload {name} lost …`, or set `test.model-only`"),
            }));
            let remark =
                Some(record::StepDuration::skip_note("this backend cannot count this statistic"));
            let duration = record::StepDuration { time: Span::ZERO, already: remark };
            return self.emit(RecordEvent::Step(text.to_owned(), duration));
        }
        let Some(mut summary) = self.workload_summary(name)? else {
            return self.script().fail_as_unverifiable("the workload has no results");
        };

        let mut found = summary.counter(counter);
        let mut workloads = self.plan().workloads.iter();
        if counter == Counter::Lost
            && workloads.any(|workload| {
                workload.settings.name == name && workload.counts_stopped_copies_as_lost
            })
            && let Some(gone) = summary.without_copy
        {
            // The other unknown writes are on a running replica.
            found += gone;
            summary.unknown = 0;
        }
        let (other, label) = match operand {
            WorkloadOperand::Number(number) => (number, describe_counter(&summary, counter, found)),
            WorkloadOperand::Counter(other_counter) => {
                let other = summary.counter(other_counter);
                (
                    other,
                    format!(
                        "`{}` is {found}, `{}` is {other}",
                        counter.name(),
                        other_counter.name()
                    ),
                )
            }
        };
        if comparison.holds(found, other) {
            // A lower bound needs no further evidence.
            let is_upper_bound = matches!(comparison, Comparison::Less | Comparison::AtMost);
            if is_upper_bound && matches!(counter, Counter::LongestOutage | Counter::SlotSeconds) {
                self.check_no_permanent_outage(&summary)?;
            }
            // A script with nothing but assertions is a list of promises for the fuzzer.
            let has_actions = self.plan().steps.iter().any(|planned| !planned.step.is_assertion());
            if has_actions && (is_upper_bound || found == 0) {
                self.script_mut().warn(empty_sample_warning(&summary, counter));
            }
            return self.emit(RecordEvent::Met(text.to_owned()));
        }
        self.script().fail_expectation("this expectation is not met", label)
    }

    fn check_no_permanent_outage(&self, summary: &WorkloadSummary) -> RunResult {
        let mut workloads = self.plan().workloads.iter();
        let workload = workloads.find(|workload| workload.settings.name == summary.name);
        let Some(limit) = workload.and_then(|workload| workload.permanent_outage_after) else {
            return Ok(());
        };

        let open = summary.outages.iter().filter(|outage| !outage.recovered);
        let longest = open.map(|outage| outage.to.since(outage.from)).max().unwrap_or_default();
        if longest < limit {
            return Ok(());
        }
        let label = format!(
            "an outage has not ended after {}, so it counts as endless",
            human_readable(longest)
        );
        self.script().fail_expectation("this expectation is not met", label)
    }
}

fn describe_counter(summary: &WorkloadSummary, counter: Counter, value: u64) -> String {
    let were = if value == 1 { "was" } else { "were" };
    match counter {
        Counter::Lost => format!("{} {were} lost", plural(value as usize, "confirmed write")),
        Counter::Refused => format!("{} {were} refused", plural(value as usize, "write")),
        Counter::LongestOutage => {
            let longest = summary.outages.iter().max_by_key(|outage| outage.to.since(outage.from));
            let length = human_readable(Span::millis(value));
            if longest.is_some_and(|outage| !outage.recovered) {
                return format!("an outage had not ended after {length}");
            }
            format!("the longest outage lasted {length}")
        }
        _ => format!("`{}` is {value}", counter.name()),
    }
}

/// Returns a warning if a counter is low only because there was nothing to count.
fn empty_sample_warning(summary: &WorkloadSummary, counter: Counter) -> Option<PendingWarning> {
    let name = &summary.name;
    let counts_losses = matches!(
        counter,
        Counter::Lost
            | Counter::LostByFailover
            | Counter::LostByStaleMaster
            | Counter::LostUnexplained
    );
    if counts_losses && summary.unknown > 0 {
        return Some(PendingWarning {
            kind: WarningKind::WeakCheck,
            message: "this check leaves out the writes whose owner is down or loading",
            label: format!("{} could not be checked", plural(summary.unknown as usize, "write")),
            hint: format!(
                "write `expect workload {name} kept = acknowledged`, or put `wait until cluster \
                 recovers` before this step"
            ),
        });
    }

    let counts_requests =
        matches!(counter, Counter::Writes | Counter::Acknowledged | Counter::Reads);
    let needs_writes = counts_losses || counter == Counter::Kept || summary.reads == 0;
    if counts_requests || !needs_writes || summary.acknowledged > 0 {
        return None;
    }
    Some(PendingWarning {
        kind: WarningKind::WeakCheck,
        message: "this check passes because the workload has done nothing",
        label: "no write was acknowledged".to_owned(),
        hint: format!(
            "let it run, as with `wait 5s`, or write `expect workload {name} acknowledged = 0`"
        ),
    })
}
