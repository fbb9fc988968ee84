//! Inspects the fault steps of a what-if scenario to find their targets and duration.

use sim_core::Span;
use sim_engine::{Fault, NodeNo};
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{self, Pattern, ProcessAction, Step};

/// The source name shown in error messages for a fault.
pub(super) const FAULT_SOURCE_NAME: &str = "the fault";
/// The same for the restarts that an `upgrade` or a `configure` implies.
pub(super) const RESTART_SOURCE_NAME: &str = "the added restart";

/// Fault times, relative to the start of the first fault.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct FaultTimes {
    /// The time at which the last fault starts.
    pub(super) last_start: Span,
    /// The time at which the last fault ends.
    pub(super) last_end: Span,
}

impl FaultTimes {
    pub(super) fn of(plan: &Plan) -> FaultTimes {
        let mut times = FaultTimes::default();
        for step in steps(plan) {
            let begins = step.after.unwrap_or(Span::ZERO);
            times.last_start = times.last_start.max(begins);
            let downtime = if step.is_pod_crash {
                super::kubelet::longest_delay(plan)
            } else {
                step.duration.unwrap_or(Span::ZERO)
            };
            times.last_end = times.last_end.max(begins + downtime + length(step));
        }
        times
    }
}

/// Returns how long a pattern runs.
fn length(step: &PlannedStep) -> Span {
    match &step.step {
        Step::Pattern(Pattern::Flap { duration, .. } | Pattern::FlapPaths { duration, .. }) => {
            *duration
        }
        Step::Pattern(Pattern::Swizzle { nodes, interval }) => {
            interval.times(2 * nodes.len() as u64)
        }
        _ => Span::ZERO,
    }
}

/// Returns the steps that come from the user's faults, and the restarts that those imply.
pub(crate) fn steps(plan: &Plan) -> impl Iterator<Item = &PlannedStep> {
    plan.steps.iter().filter(|step| {
        let source = &plan.source.piece(step.span.start).name;
        source == FAULT_SOURCE_NAME || source == RESTART_SOURCE_NAME
    })
}

/// Returns true if the faults create a partition and never heal it.
pub(super) fn has_unhealed_partition(plan: &Plan) -> bool {
    let mut is_cut = false;
    for step in steps(plan).filter(|step| step.duration.is_none()) {
        if let Step::Faults(faults) = &step.step {
            for fault in faults {
                match fault {
                    Fault::Partition(_) | Fault::Cut(_) => is_cut = true,
                    Fault::Heal => is_cut = false,
                    _ => {}
                }
            }
        }
    }
    is_cut
}

/// Returns true if the faults only terminate processes.
pub(super) fn only_kills(plan: &Plan) -> bool {
    use ProcessAction::{Kill, Segfault, Stop};
    steps(plan).all(|step| matches!(step.step, Step::Process(Kill | Segfault | Stop, _)))
}

/// Returns true if a fault restarts a process without saying how long it stays down.
pub(super) fn restarts_immediately(plan: &Plan) -> bool {
    steps(plan).any(|step| {
        step.duration.is_none()
            && matches!(step.step, Step::Process(ProcessAction::Restart, _) | Step::RestartAt(..))
    })
}

/// Returns true if a fault shuts a server down, which includes its final save.
pub(crate) fn stops_gracefully(plan: &Plan) -> bool {
    steps(plan).any(|step| matches!(step.step, Step::Process(ProcessAction::Stop, _)))
}

/// Returns true if a fault ends a process.
pub(super) fn stops_processes(plan: &Plan) -> bool {
    steps(plan).any(|step| match step.step {
        Step::Process(action, _) => !matches!(action, ProcessAction::Pause | ProcessAction::Resume),
        Step::RestartAt(..) => true,
        _ => false,
    })
}

/// Returns the downtime of the reboots among the faults, if there are any.
pub(super) fn reboot_time(plan: &Plan) -> Option<Span> {
    let reboots =
        steps(plan).filter(|step| matches!(step.step, Step::Process(ProcessAction::Reboot, _)));
    reboots.filter_map(|step| step.duration).max()
}

/// Returns the downtime of the nodes that restart at another address, if they have one.
pub(super) fn move_time(plan: &Plan) -> Option<Span> {
    let moves = steps(plan).filter(|step| matches!(step.step, Step::RestartAt(..)));
    moves.filter_map(|step| step.duration).max()
}

/// Returns the nodes that the faults stop or pause, whether temporarily or permanently.
pub(super) fn targeted_nodes(plan: &Plan) -> Vec<NodeNo> {
    let nodes = steps(plan).filter_map(|step| match &step.step {
        Step::Process(ProcessAction::Start | ProcessAction::Resume, _) => None,
        Step::Pods(pods) => Some(pods.nodes.clone()),
        Step::Process(_, nodes) => Some(nodes.clone()),
        Step::RestartAt(node, _) => Some(vec![*node]),
        _ => None,
    });
    nodes.flatten().collect()
}

/// Returns true if every node that the faults target is already down.
pub(super) fn targets_only_down_nodes(plan: &Plan) -> bool {
    steps(plan).all(|step| matches!(&step.step, Step::Process(_, nodes) if nodes.is_empty()))
}

/// Returns true if every fault could be planned maintenance, such as a stop, restart or power-off.
pub(super) fn may_be_maintenance(plan: &Plan) -> bool {
    steps(plan).all(|step| match step.step {
        Step::Process(action, _) => !matches!(
            action,
            ProcessAction::Pause | ProcessAction::Resume | ProcessAction::Segfault
        ),
        Step::Pods(_) => true,
        _ => false,
    })
}

/// Groups command-line arguments into faults. Unquoted words such as `kill host 10.0.0.5` are
/// joined into one fault, unless a later argument starts a new step.
#[must_use]
pub fn group_arguments(words: &[String]) -> Vec<String> {
    if !is_one_unquoted_fault(words) {
        return words.to_vec();
    }
    let trimmed: Vec<&str> = words.iter().map(|word| word.trim()).collect();
    vec![trimmed.join(" ")]
}

fn is_one_unquoted_fault(words: &[String]) -> bool {
    let Some(first) = words.first() else { return false };
    if first.split_whitespace().count() != 1 {
        return false;
    }
    // These faults have further verbs among their words.
    if words.iter().any(|word| matches!(word.as_str(), "kubectl" | "rolling" | "rollout")) {
        return true;
    }

    let operands = match words {
        [prefix, _time, _verb, operands @ ..] if prefix == "after" || prefix == "at" => operands,
        _ => &words[1..],
    };
    !operands.iter().any(|operand| starts_with_verb(operand))
}

fn starts_with_verb(text: &str) -> bool {
    let first = text.split_whitespace().next().unwrap_or_default();
    step::verbs().any(|verb| verb == first)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn typed(words: &[&str]) -> Vec<String> {
        group_arguments(&words.iter().map(|&word| word.to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn unquoted_words_form_one_fault() {
        assert_eq!(typed(&["kill", "host", "10.0.0.5"]), ["kill host 10.0.0.5"]);
        assert_eq!(typed(&["after", "10s", "kill", "all"]), ["after 10s kill all"]);
        assert_eq!(typed(&["pause", "10.0.0.5:1", "for", "5s"]), ["pause 10.0.0.5:1 for 5s"]);
        assert_eq!(typed(&["hosts"]), ["hosts"]);
    }

    #[test]
    fn quoted_faults_stay_separate() {
        let two = ["kill host 10.0.0.5", "after 5s start 10.0.0.5:1"];
        assert_eq!(typed(&two), two);
        assert_eq!(typed(&["heal", "kill all"]), ["heal", "kill all"]);
    }
}
