//! Extends the faults of a finished schedule to whole hosts and zones.

use crate::generate::cuts::single_fault;
use crate::generate::schedule::ScheduleBuilder;
use crate::generate::{chance, choose};
use sim_core::{SmallRngStream, Span};
use sim_engine::{Fault, NodeNo};
use sim_scenario::step::ProcessAction::{Kill, PowerOff};
use sim_scenario::step::{Step, TimedStep};

impl ScheduleBuilder<'_> {
    /// Extends `percent` of the kills, power failures and partitions to a host or zone of
    /// the affected node.
    pub(super) fn extend_faults_to_domains(&mut self, percent: u32, mut rng: SmallRngStream) {
        let domains: Vec<Vec<NodeNo>> =
            self.nodes.domains().iter().map(|domain| self.nodes.numbers(domain)).collect();

        for index in 0..self.steps.len() {
            let mut extended = self.steps[index].clone();
            let stops_processes = matches!(extended.step, Step::Process(..));
            let Some(nodes) = affected_nodes(&mut extended) else { continue };

            let Some(domain) = pick_domain(&domains, nodes[0], percent, &mut rng) else { continue };

            // A step that finds one of its nodes already down would be skipped.
            if stops_processes && self.may_be_down(domain, index) {
                continue;
            }
            nodes.clone_from(domain);
            self.steps[index] = extended;
        }

        self.extend_kill_to_domain(&domains, percent, &mut rng);
    }

    /// Extends a permanent kill to a host or zone of its node, in `percent` of the schedules that
    /// have exactly one. A further death could defeat even a well-placed cluster.
    fn extend_kill_to_domain(
        &mut self,
        domains: &[Vec<NodeNo>],
        percent: u32,
        rng: &mut SmallRngStream,
    ) {
        let [death] = self.permanent_kills.as_slice() else { return };
        let kill = self.process_step(Kill, death.node);
        let is_permanent_kill = |timed: &TimedStep| timed.step == kill && timed.duration.is_none();
        let Some(index) = self.steps.iter().position(is_permanent_kill) else { return };

        let node = self.nodes.number(death.node);
        let Some(domain) = pick_domain(domains, node, percent, rng) else { return };
        if !self.may_be_down(domain, index) {
            self.steps[index].step = Step::Process(Kill, domain.clone());
        }
    }

    /// Returns true if another step may have stopped one of `nodes` when the step at `index` starts.
    fn may_be_down(&self, nodes: &[NodeNo], index: usize) -> bool {
        let start = self.steps[index].after;
        self.steps
            .iter()
            .enumerate()
            .filter(|&(other_index, other)| other_index != index && other.after <= start)
            .any(|(_, earlier)| self.may_still_be_down(earlier, nodes, start))
    }

    /// Returns true if one of `nodes` may still be down at `time` because of the `earlier` step.
    fn may_still_be_down(&self, earlier: &TimedStep, nodes: &[NodeNo], time: Option<Span>) -> bool {
        match &earlier.step {
            Step::Process(_, stopped) => {
                // Allow extra time, because a process restarts only after writing its crash report.
                let is_over = match (earlier.after, earlier.duration, time) {
                    (Some(start), Some(duration), Some(time)) => {
                        start + duration + self.scale.unit < time
                    }
                    _ => false,
                };
                !is_over && stopped.iter().any(|node| nodes.contains(node))
            }
            Step::Faults(faults) => {
                matches!(faults[..], [Fault::Arm(node, _)] if nodes.contains(&node))
            }
            // `del-node` shuts a node down.
            Step::Command(_) => self.nodes.has_removed(),
            _ => false,
        }
    }
}

/// Picks one of the domains that contain `node`, with a probability of `percent`.
fn pick_domain<'a>(
    domains: &'a [Vec<NodeNo>],
    node: NodeNo,
    percent: u32,
    rng: &mut SmallRngStream,
) -> Option<&'a Vec<NodeNo>> {
    let enclosing: Vec<_> = domains.iter().filter(|domain| domain.contains(&node)).collect();
    if enclosing.is_empty() {
        return None;
    }
    chance(rng, percent).then(|| choose(rng, &enclosing))
}

/// Returns the nodes of a temporary fault that can affect a whole host or zone.
fn affected_nodes(timed: &mut TimedStep) -> Option<&mut Vec<NodeNo>> {
    timed.duration?;
    if matches!(timed.step, Step::Faults(_)) {
        let Fault::Partition(groups) = single_fault(timed)? else { return None };
        let [side] = groups.as_mut_slice() else { return None };
        return Some(side);
    }
    let Step::Process(Kill | PowerOff, nodes) = &mut timed.step else { return None };
    Some(nodes)
}
