//! Extends the faults of a finished schedule to whole hosts and zones.

use crate::generate::cuts::sole_fault;
use crate::generate::pick;
use crate::generate::schedule::ScheduleBuilder;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_scenario::step::ProcessAction::{Kill, PowerOff};
use sim_scenario::step::{Step, TimedStep};
use sim_store::rng::SmallStream;

impl ScheduleBuilder<'_> {
    /// Extends `percent` of the temporary kills, power failures and partitions to a host or zone of
    /// the affected node.
    pub(super) fn fail_domains(&mut self, percent: u32, mut rng: SmallStream) {
        let domains: Vec<Vec<NodeNo>> =
            self.nodes.domains().iter().map(|domain| self.nodes.numbers(domain)).collect();
        for at in 0..self.steps.len() {
            let mut timed = self.steps[at].clone();
            let is_process = matches!(timed.step, Step::Process(..));
            let Some(nodes) = affected_nodes(&mut timed) else { continue };
            let own: Vec<_> = domains.iter().filter(|it| it.contains(&nodes[0])).collect();
            if own.is_empty() || rng.below(100) >= percent {
                continue;
            }
            nodes.clone_from(own[pick(&mut rng, own.len())]);
            // A step that finds one of its nodes already down would be skipped.
            if !is_process || !self.may_be_down(nodes, at) {
                self.steps[at] = timed;
            }
        }
    }

    /// Returns true if another step may have stopped one of `nodes` when the step at index `at`
    /// starts.
    fn may_be_down(&self, nodes: &[NodeNo], at: usize) -> bool {
        let start = self.steps[at].after;
        let stops = |other: &TimedStep| match &other.step {
            Step::Process(_, stopped) => {
                let end = other.after.zip(other.lasts).map(|(start, lasts)| start + lasts);
                // A crashed process restarts only after it has written its crash report.
                let is_over = end.is_some_and(|end| Some(end + self.timeout) < start);
                !is_over && stopped.iter().any(|node| nodes.contains(node))
            }
            Step::Disturb(faults) => {
                matches!(faults[..], [Fault::Arm(node, _)] if nodes.contains(&node))
            }
            // `del-node` shuts a node down.
            Step::Command(_) => self.nodes.has_removed(),
            _ => false,
        };
        let mut others = self.steps.iter().enumerate().filter(|&(index, _)| index != at);
        others.any(|(_, other)| other.after <= start && stops(other))
    }
}

/// Returns the nodes of a temporary fault that can affect a whole host or zone.
fn affected_nodes(timed: &mut TimedStep) -> Option<&mut Vec<NodeNo>> {
    timed.lasts?;
    if matches!(timed.step, Step::Disturb(_)) {
        let Fault::Partition(groups) = sole_fault(timed)? else { return None };
        let [side] = groups.as_mut_slice() else { return None };
        return Some(side);
    }
    let Step::Process(Kill | PowerOff, nodes) = &mut timed.step else { return None };
    Some(nodes)
}
