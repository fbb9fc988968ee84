//! The last steps of a test case, which stop the clients, let the cluster settle and check it.
//!
//! A long final wait costs little, because a run ends once the cluster is quiescent. A short one
//! would make every outage look permanent.

use crate::base::max_recovery_time;
use crate::shrink::candidate::{ParsedCase, ParsedStep};
use crate::trial;
use crate::trial::promise::{self, is_fault, is_promise};
use crate::trial::signature::Signature;
use sim_core::Span;
use sim_engine::{Harm, Invariant};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Pattern, Step};

/// A position in a script, counting only fixed waits.
#[derive(Default)]
pub(super) struct ScriptClock {
    pub(super) now: Span,
    /// The time at which the last fault so far ends or, if it is permanent, starts.
    pub(super) faults_end: Span,
}

impl ScriptClock {
    /// Returns the position that a script has reached after `steps`.
    pub(super) fn after(steps: &[PlannedStep]) -> ScriptClock {
        let mut clock = ScriptClock::default();
        for planned in steps {
            if let Some(scheduled) = planned.at {
                clock.now = clock.now.max(Span(scheduled.0));
            }

            let duration = running_time(&planned.step);
            if is_fault(planned) {
                let start = clock.now + planned.after.unwrap_or(Span::ZERO);
                let end = start + planned.duration.unwrap_or(duration);
                clock.faults_end = clock.faults_end.max(end);
            }

            // A delayed step runs in the background, so the script does not wait for it.
            if planned.after.is_none() {
                clock.now = clock.now + duration;
            }
        }
        clock
    }
}

/// Returns the minimum time that a wait or a pattern of faults takes.
pub(super) fn running_time(step: &Step) -> Span {
    match step {
        Step::Wait(range) => range.low,
        Step::Pattern(Pattern::Flap { duration, .. } | Pattern::FlapPaths { duration, .. }) => {
            *duration
        }
        Step::Pattern(Pattern::Swizzle { nodes, interval }) => {
            interval.times(2 * nodes.len() as u64)
        }
        _ => Span::ZERO,
    }
}

/// Returns the index of the first step of the ending.
pub(super) fn start(case: &ParsedCase) -> usize {
    if let Some(len) = case.ending_len {
        return case.steps.len() - len;
    }
    let is_stop = |step: &ParsedStep| matches!(step.step(), Some(Step::StopWorkload(_)));
    let end = final_wait(case).unwrap_or_else(|| first_check(case));
    case.steps[..end].iter().rposition(|step| !is_stop(step)).map_or(0, |last| last + 1)
}

/// Returns the index from which all steps are `expect` steps.
fn first_check(case: &ParsedCase) -> usize {
    let is_check = |step: &Step| is_promise(step) || matches!(step, Step::ExpectInvariants(_));
    case.steps
        .iter()
        .rposition(|step| !step.step().is_some_and(is_check))
        .map_or(0, |last| last + 1)
}

pub(super) fn final_wait(case: &ParsedCase) -> Option<usize> {
    first_check(case).checked_sub(1).filter(|&index| case.steps[index].fixed_wait().is_some())
}

/// Replaces the final checks with an ending that is long enough whichever steps are removed.
pub(super) fn with_settling_time(case: &ParsedCase) -> Option<ParsedCase> {
    let plan = case.plan()?;
    let mut wait = ScriptClock::after(&plan.steps).faults_end + settling_time(&plan);
    let mut steps = case.steps[..first_check(case)].to_vec();

    let mut ending: Vec<Step> =
        running_workloads(case, &plan).into_iter().map(Step::StopWorkload).collect();
    if ending.is_empty() && final_wait(case).is_some() {
        // Extend the existing wait instead of adding a second one.
        let existing = steps.pop()?;
        wait = wait.max(existing.fixed_wait()?);
    }
    ending.push(Step::wait(rounded_up(wait)));
    ending.push(Step::ExpectInvariants(Invariant::ALL.to_vec()));

    for step in ending {
        steps.push(ParsedStep::immediate(step, &case.roster)?);
    }
    Some(case.with_steps(steps))
}

fn running_workloads(case: &ParsedCase, plan: &Plan) -> Vec<String> {
    let mut running = Vec::new();
    for workload in &case.settings.workload {
        let name = &workload.value.name.value;
        let mut is_running = workload.value.started.as_ref().is_some_and(|started| started.value);
        for planned in &plan.steps {
            match &planned.step {
                Step::StartWorkload(started) if started == name => is_running = true,
                Step::StopWorkload(stopped) if stopped == name => is_running = false,
                _ => {}
            }
        }
        if is_running {
            running.push(name.clone());
        }
    }
    running
}

fn settling_time(plan: &Plan) -> Span {
    max_recovery_time(plan.longest_node_timeout(), plan.restart_time())
}

fn rounded_up(wait: Span) -> Span {
    Span(wait.0.next_multiple_of(Span::secs(10).0))
}

/// Trims the final wait, and returns the harm in the replay of the result. Returns `None` if
/// `sim run` would not show the violation.
pub(super) fn trim_final_wait(case: ParsedCase, target: &Signature) -> Option<(ParsedCase, Harm)> {
    let plan = case.plan()?;
    if target.promise().is_some() {
        let replay = promise::find_failing_run(&plan, target, &trial::full_run_options())?;
        return Some((case, replay.report?.harm()));
    }

    // A run that waits for the cluster to settle shows whether an outage is permanent.
    let settled_harm =
        trial::run_case_with_promises(&with_settling_time(&case)?.plan()?).report.harm();
    let stays_down = settled_harm.is_down;

    // Take the shortest wait that shows the violation and all of the harm.
    for shorter in with_shorter_waits(&case, &plan, stays_down) {
        let report = trial::run_case_to_end(&shorter.plan()?).report;
        if target.find_in(&report).is_some() && (report.harm() == settled_harm || stays_down) {
            return Some((shorter, report.harm()));
        }
    }

    let report = trial::run_case_to_end(&plan).report;
    target.find_in(&report)?;
    Some((case, report.harm()))
}

/// Returns variants of the test case whose final wait ends a margin after the last fault, with the
/// shortest margin first.
fn with_shorter_waits(case: &ParsedCase, plan: &Plan, stays_down: bool) -> Vec<ParsedCase> {
    let Some(index) = final_wait(case) else { return Vec::new() };

    // Some faults may still be running when the final wait starts.
    let last_wait = plan.steps.iter().rposition(|planned| matches!(planned.step, Step::Wait(_)));
    let clock = ScriptClock::after(&plan.steps[..last_wait.unwrap_or(0)]);
    let until_faults_end = Span(clock.faults_end.0.saturating_sub(clock.now.0));

    // Only the full settling time shows that an outage is permanent.
    let full = settling_time(plan);
    let margins: &[Span] =
        if stays_down { &[full] } else { &[Span::secs(10), Span::secs(30), full] };

    let mut candidates = Vec::new();
    for &margin in margins {
        let wait = Step::wait(rounded_up(until_faults_end + margin));
        let mut shorter = case.clone();
        shorter.steps.splice(index..=index, ParsedStep::immediate(wait, &case.roster));
        candidates.push(shorter);
    }
    candidates
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::tests::{lines, script};

    #[test]
    fn ending_stops_the_clients_and_outlasts_the_faults() {
        let steps = ["after 40s kill 7000 for 5s", "wait 3s", "expect cluster ok"];
        let settled = with_settling_time(&script(&steps)).unwrap();
        let ending = ["stop workload w", "wait 150s", "expect invariants hold"];
        assert_eq!(lines(&settled), [&steps[..2], &ending].concat());
        assert_eq!(start(&settled), 2);
        assert_eq!(lines(&with_settling_time(&settled).unwrap()), lines(&settled));
    }
}
