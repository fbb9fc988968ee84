//! Steps that stop workloads and check their results.

use crate::halt::RunResult;
use crate::interpreter::Backend;
use crate::interpreter::warnings::PendingWarning;
use crate::record::{self, RecordEvent, describe_wait};
use sim_core::Span;
use sim_engine::{ClientOutage, Counter, WorkloadSummary};
use sim_scenario::WarningKind;
use sim_scenario::condition::Comparison;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::WorkloadPlan;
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
            // Only a comparison with the model has such a backend, and it lists the step as unchecked.
            let remark =
                Some(record::StepDuration::skip_note("this backend cannot count this statistic"));
            let duration = record::StepDuration { time: Span::ZERO, already: remark };
            return self.emit(RecordEvent::Step(text.to_owned(), duration));
        }
        let Some(summary) = self.workload_summary(name)? else {
            return self.script().fail_as_unverifiable("the workload has no results");
        };
        let mut workloads = self.plan().workloads.iter();
        let workload = workloads.find(|workload| workload.settings.name == name);
        let workload = workload.expect("a workload with results is part of the plan");

        let found = CounterBounds::of(&summary, workload, counter);
        let (other, label) = match operand {
            WorkloadOperand::Number(number) => {
                (CounterBounds::exactly(number), describe_counter(&summary, counter, found.least))
            }
            WorkloadOperand::Counter(other_counter) => {
                let other = CounterBounds::of(&summary, workload, other_counter);
                let (name, other_name) = (counter.name(), other_counter.name());
                (other, format!("`{name}` is {}, `{other_name}` is {}", found.least, other.least))
            }
        };
        if !comparison.holds(found.least, other.least) {
            return self.script().fail_expectation("this expectation is not met", label);
        }

        // The comparison must also hold if either counter grows to its upper bound.
        let is_upper_bound = matches!(comparison, Comparison::Less | Comparison::AtMost);
        if is_upper_bound && is_downtime(counter) {
            self.check_no_permanent_outage(&summary, workload)?;
        }
        if !comparison.holds(found.most, other.least) {
            return self.fail_for_open_counter(&summary, counter);
        }
        if let WorkloadOperand::Counter(other_counter) = operand
            && !comparison.holds(found.least, other.most)
        {
            return self.fail_for_open_counter(&summary, other_counter);
        }

        // A script with nothing but assertions is a list of promises for the fuzzer.
        let has_actions = self.plan().steps.iter().any(|planned| !planned.step.is_assertion());
        if has_actions && (is_upper_bound || found.least == 0) {
            self.script_mut().warn(empty_sample_warning(&summary, counter));
        }
        self.emit(RecordEvent::Met(text.to_owned()))
    }

    fn check_no_permanent_outage(
        &self,
        summary: &WorkloadSummary,
        workload: &WorkloadPlan,
    ) -> RunResult {
        let (Some(limit), Some(longest)) =
            (workload.permanent_outage_after, longest_open_outage(summary))
        else {
            return Ok(());
        };
        if longest.length() < limit {
            return Ok(());
        }
        let label = format!(
            "an outage has not ended after {}{}, so it counts as endless",
            human_readable(longest.length()),
            describe_wait(longest)
        );
        self.script().fail_expectation("this expectation is not met", label)
    }

    /// Fails a comparison that holds so far, but depends on how far `counter` grows.
    fn fail_for_open_counter(&self, summary: &WorkloadSummary, counter: Counter) -> RunResult {
        if let Some(outage) = longest_open_outage(summary).filter(|_| is_downtime(counter)) {
            let length = human_readable(outage.length()) + &describe_wait(outage);
            let reason = format!("an outage has lasted {length}, and no write has ended it");
            let hint =
                "keep the workload running until the cluster has recovered, and a little longer";
            return self.script().fail_as_undecided(reason, hint);
        }

        let writes = plural(summary.unknown as usize, "acknowledged write");
        let reason = format!("no master serves the slots of {writes}");
        let hint = "put `wait until cluster recovers` before this step";
        self.script().fail_as_undecided(reason, hint)
    }
}

/// The values that a counter can reach without another command, once its outages have ended.
#[derive(Debug, Clone, Copy)]
struct CounterBounds {
    least: u64,
    most: u64,
}

impl CounterBounds {
    fn exactly(value: u64) -> CounterBounds {
        CounterBounds { least: value, most: value }
    }

    fn of(summary: &WorkloadSummary, workload: &WorkloadPlan, counter: Counter) -> CounterBounds {
        let least = summary.counter(counter);
        if is_downtime(counter) {
            // With `endless-after`, the scenario states when an open outage exceeds a limit.
            let is_open =
                workload.permanent_outage_after.is_none() && longest_open_outage(summary).is_some();
            return CounterBounds { least, most: if is_open { u64::MAX } else { least } };
        }

        // Without the stopped nodes, every other unknown write is on a running node.
        if workload.counts_stopped_copies_as_lost
            && let Some(gone) = summary.on_stopped_nodes
        {
            return CounterBounds::exactly(if counter == Counter::Lost {
                least + gone
            } else {
                least
            });
        }

        let most = match counter {
            _ if summary.unknown == 0 => least,
            // Any attempt that was not confirmed may have changed a key that cannot be read.
            Counter::AppliedUnacked => least + summary.unanswered + summary.too_few_replicas,
            _ if counter == Counter::Kept || is_loss(counter) => least + summary.unknown,
            _ => least,
        };
        CounterBounds { least, most }
    }
}

fn is_downtime(counter: Counter) -> bool {
    matches!(counter, Counter::LongestOutage | Counter::SlotSeconds)
}

fn is_loss(counter: Counter) -> bool {
    matches!(
        counter,
        Counter::Lost
            | Counter::LostByFailover
            | Counter::LostByStaleMaster
            | Counter::LostUnexplained
    )
}

fn longest_open_outage(summary: &WorkloadSummary) -> Option<&ClientOutage> {
    let open = summary.outages.iter().filter(|outage| !outage.recovered);
    open.max_by_key(|outage| outage.length())
}

fn describe_counter(summary: &WorkloadSummary, counter: Counter, value: u64) -> String {
    let were = if value == 1 { "was" } else { "were" };
    match counter {
        Counter::Lost => format!("{} {were} lost", plural(value as usize, "confirmed write")),
        Counter::Refused => format!("{} {were} refused", plural(value as usize, "write")),
        Counter::LongestOutage => {
            let longest = summary.outages.iter().max_by_key(|outage| outage.length());
            let reason = longest.map(describe_wait).unwrap_or_default();
            let length = human_readable(Span::millis(value)) + &reason;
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
    let counts_requests =
        matches!(counter, Counter::Writes | Counter::Acknowledged | Counter::Reads);
    let needs_writes = is_loss(counter) || counter == Counter::Kept || summary.reads == 0;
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
