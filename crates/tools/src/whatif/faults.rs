//! What the faults of a question do: to which nodes, and until when.

use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{self, Pattern, ProcessAction, Step};
use sim_store::time::Span;

/// What messages call a fault's line.
pub(super) const FAULT: &str = "the fault";

/// When the faults begin and end, counted from the first one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Extent {
    /// When the last of them begins.
    pub(super) begun: Span,
    /// When the last of them has ended by itself.
    pub(super) over: Span,
}

impl Extent {
    pub(super) fn of(plan: &Plan) -> Extent {
        let mut extent = Extent::default();
        for step in steps(plan) {
            let begins = step.after.unwrap_or(Span::ZERO);
            extent.begun = extent.begun.max(begins);
            extent.over = extent.over.max(begins + step.lasts.unwrap_or(Span::ZERO) + length(step));
        }
        extent
    }
}

/// How long a pattern goes on beside the script. Without a time of its own the script waits for it.
fn length(step: &PlannedStep) -> Span {
    match &step.step {
        Step::Pattern(Pattern::Flap { lasts, .. }) if step.after.is_some() => *lasts,
        Step::Pattern(Pattern::Swizzle { nodes, every }) if step.after.is_some() => {
            every.times(2 * nodes.len() as u64)
        }
        _ => Span::ZERO,
    }
}

/// The steps that are the faults.
fn steps(plan: &Plan) -> impl Iterator<Item = &PlannedStep> {
    plan.steps.iter().filter(|step| plan.source.piece(step.span.start).name == FAULT)
}

/// Whether the faults leave the network cut.
pub(super) fn stays_cut(plan: &Plan) -> bool {
    let mut is_cut = false;
    for step in steps(plan).filter(|step| step.lasts.is_none()) {
        if let Step::Disturb(faults) = &step.step {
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

/// Whether the faults end processes and do nothing else.
pub(super) fn only_kills(plan: &Plan) -> bool {
    use ProcessAction::{Kill, Segfault, Stop};
    steps(plan).all(|step| matches!(step.step, Step::Process(Kill | Segfault | Stop, _)))
}

/// The nodes that the faults take away for a while or for good.
pub(super) fn taken_away(plan: &Plan) -> Vec<NodeNo> {
    let nodes = steps(plan).filter_map(|step| match &step.step {
        Step::Process(ProcessAction::Start | ProcessAction::Resume, _) => None,
        Step::Process(_, nodes) => Some(nodes.iter().copied()),
        _ => None,
    });
    nodes.flatten().collect()
}

/// Whether all that the faults would end is down already.
pub(super) fn hit_the_dead(plan: &Plan) -> bool {
    steps(plan).all(|step| matches!(&step.step, Step::Process(_, nodes) if nodes.is_empty()))
}

/// Whether an operator could have planned all that happens: servers are ended, started again, or lose their power.
pub(super) fn could_be_planned(plan: &Plan) -> bool {
    steps(plan).all(|step| match step.step {
        Step::Process(action, _) => !matches!(
            action,
            ProcessAction::Pause | ProcessAction::Resume | ProcessAction::Segfault
        ),
        _ => false,
    })
}

/// The faults that words of a command line name. `kill host 10.0.0.5` is often typed without quotes: words of which
/// only the first begins a step are one fault.
#[must_use]
pub fn as_typed(words: &[String]) -> Vec<String> {
    let begins_a_step = |word: &String| {
        let first = word.split_whitespace().next().unwrap_or_default();
        step::verbs().any(|verb| verb == first)
    };
    let is_one_word = |word: &String| word.split_whitespace().count() == 1;
    let behind = match words {
        [first, ..] if !is_one_word(first) => return words.to_vec(),
        // The step begins behind the time at which it is due.
        [time, _, _, behind @ ..] if time == "after" || time == "at" => behind,
        [_, behind @ ..] => behind,
        [] => return Vec::new(),
    };
    match behind.iter().any(begins_a_step) {
        true => words.to_vec(),
        false => vec![words.join(" ")],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn typed(words: &[&str]) -> Vec<String> {
        as_typed(&words.iter().map(|&word| word.to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn a_fault_needs_no_quotes() {
        assert_eq!(typed(&["kill", "host", "10.0.0.5"]), ["kill host 10.0.0.5"]);
        assert_eq!(typed(&["after", "10s", "kill", "all"]), ["after 10s kill all"]);
        assert_eq!(typed(&["pause", "10.0.0.5:1", "for", "5s"]), ["pause 10.0.0.5:1 for 5s"]);
        assert_eq!(typed(&["hosts"]), ["hosts"]);
    }

    #[test]
    fn several_faults_stay_several() {
        let two = ["kill host 10.0.0.5", "after 5s start 10.0.0.5:1"];
        assert_eq!(typed(&two), two);
        assert_eq!(typed(&["heal", "kill all"]), ["heal", "kill all"]);
    }
}
