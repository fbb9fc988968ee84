//! Finds the automatic waits that can change the question that a script asks.

use std::collections::BTreeSet;

use sim_scenario::condition::Condition;
use sim_scenario::plan::{PlannedStep, auto_wait};
use sim_scenario::step::{Operation, Step, StepKind};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AutoWaitHazard {
    /// The wait uses up the outage that a later `within` is meant to limit.
    Deadline,
    /// The wait outlasts a fault with `for`, which later steps are meant to meet.
    TimedFault,
    /// The waits outlast the ban of a FORGET (§2.9).
    Forget,
}

/// The steps from `first` to `last`, whose results may depend on the `skipped` ones.
pub(super) struct SensitiveSteps {
    pub(super) hazard: AutoWaitHazard,
    pub(super) first: usize,
    pub(super) last: usize,
    pub(super) skipped: Vec<usize>,
}

pub(super) fn deadline_hazard(steps: &[PlannedStep], first: usize) -> Option<SensitiveSteps> {
    if !steps[first].is_auto_wait() {
        return None;
    }
    let last = (first + 1..steps.len()).find(|&index| !steps[index].is_passive())?;
    if steps[last].step.deadline().is_none() || steps[first..=last].iter().any(|s| s.at.is_some()) {
        return None;
    }

    let mut skipped = Vec::from_iter(first..last);
    skipped.retain(|&index| steps[index].step.is_assertion() && !steps[index].step.may_write());
    Some(SensitiveSteps { hazard: AutoWaitHazard::Deadline, first, last, skipped })
}

/// The part ends with the last result before the script changes the cluster again.
pub(super) fn timed_fault_hazard(steps: &[PlannedStep], first: usize) -> Option<SensitiveSteps> {
    if !outlasts_fault(steps, first) {
        return None;
    }

    let mut last = None;
    let mut has_workload = false;
    for (index, step) in steps.iter().enumerate().skip(first) {
        if last.is_some() && step.step.kind().changes_cluster() {
            break;
        }
        // A workload gets its errors during the waits that follow its start.
        has_workload |= matches!(step.step, Step::StartWorkload(_));
        if has_workload || has_result(step) {
            last = Some(index);
        }
    }
    let skipped = (first..last?).filter(|&index| outlasts_fault(steps, index)).collect();
    Some(SensitiveSteps { hazard: AutoWaitHazard::TimedFault, first, last: last?, skipped })
}

/// The part ends with the wait after the last FORGET of the node.
pub(super) fn forget_hazard(steps: &[PlannedStep], first: usize) -> Option<SensitiveSteps> {
    let node = forgotten_node(&steps[first])?;
    let mut last_forget = first;
    for (index, step) in steps.iter().enumerate().skip(first) {
        if (step.is_waiting_step() && !step.is_auto_wait()) || step.step.kind() == StepKind::Fault {
            break;
        }
        if forgotten_node(step).as_ref() == Some(&node) {
            last_forget = index;
        }
    }

    let mut skipped = Vec::from_iter(first..last_forget);
    skipped.retain(|&index| auto_wait::has_wait(&steps[index]));
    let last = (last_forget..steps.len()).find(|&index| steps[index].is_waiting_step())?;
    // Without waits between the FORGETs, the wait after them can still outlast their bans.
    if skipped.is_empty() && steps[last].is_auto_wait() {
        skipped.push(last);
    }
    (!skipped.is_empty()).then_some(SensitiveSteps {
        hazard: AutoWaitHazard::Forget,
        first,
        last,
        skipped,
    })
}

/// Returns true if the steps before and after `index` forget the same node. A wait there can outlast
/// the ban, so that gossip brings the node back (§2.9).
pub(super) fn is_between_forgets(steps: &[PlannedStep], index: usize) -> bool {
    let forgotten: BTreeSet<String> = steps[..index].iter().filter_map(forgotten_node).collect();
    !forgotten.is_empty()
        && steps[index..].iter().filter_map(forgotten_node).any(|node| forgotten.contains(&node))
}

/// Returns the fault or operation that the automatic wait at `wait` belongs to.
pub(super) fn change_before(steps: &[PlannedStep], wait: usize) -> &PlannedStep {
    steps[..wait].iter().rfind(|step| !step.is_passive()).expect("a change precedes the wait")
}

/// Returns true for an assertion, a client or an operator's command, but not for a listing.
pub(super) fn has_result(planned: &PlannedStep) -> bool {
    let is_operation = matches!(planned.step, Step::Command(_)) && !planned.is_passive();
    is_operation || is_client(planned) || (planned.step.is_assertion() && !planned.is_auto_wait())
}

/// Returns true for an automatic wait between a timed fault and a client or another change. A script
/// that goes on to check roles or flags is interested in the state after the fault.
fn outlasts_fault(steps: &[PlannedStep], index: usize) -> bool {
    if !steps[index].is_auto_wait() || !change_before(steps, index).is_timed_fault() {
        return false;
    }
    let mut following = steps[index + 1..].iter();
    let next = following.find(|step| is_client(step) || step.step.kind() != StepKind::Query);
    next.is_some_and(|next| is_client(next) || next.step.kind().changes_cluster())
}

/// Returns true if a step uses the cluster as an application does, or checks that one could.
fn is_client(planned: &PlannedStep) -> bool {
    use Condition::{Cluster, Healthy, Key, Served};
    let is_service = |part: &Condition| matches!(part, Cluster(_) | Healthy | Key(..) | Served);
    planned.step.kind() == StepKind::ClientCommand
        || planned.step.uses_key()
        || planned.step.condition().is_some_and(|condition| condition.contains(&is_service))
}

/// Returns the argument of a step's FORGET, as it is written.
fn forgotten_node(planned: &PlannedStep) -> Option<String> {
    if !planned.step.performs(Operation::Forget) {
        return None;
    }
    let text = planned.lines().join(" ").to_lowercase();
    text.split_whitespace().skip_while(|&word| word != "forget").nth(1).map(str::to_owned)
}
