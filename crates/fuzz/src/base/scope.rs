//! Decides which promises a test case can check.
//!
//! A promise never removes a fault. Instead, a test case leaves out a promise that one of its faults
//! would break trivially, as a permanent kill of 7000 breaks `expect 7000 running`.

use crate::base::promises::concerns_data;
use crate::base::script::{LineRole, ScriptLine};
use sim_engine::{Fault, NodeNo};
use sim_scenario::condition::Condition;
use sim_scenario::query::QueryTarget;
use sim_scenario::step::{ProcessAction, Step, TimedStep};

/// The lasting effects of a schedule. The default admits every promise.
#[derive(Debug, Clone, Default)]
pub(crate) struct PromiseScope {
    /// The nodes that are killed for good.
    pub(crate) killed_nodes: Vec<NodeNo>,
    /// Whether a running node may end up cut off, erased or removed from the cluster.
    pub(crate) may_exclude_nodes: bool,
    /// Whether a node joins. It reports that the cluster is down until it has done so.
    pub(crate) adds_nodes: bool,
    /// Whether the schedule is only meant to test the safety of data.
    pub(crate) is_data_only: bool,
    /// Whether a cut lasts until the clients stop, so that service must return while it does.
    pub(crate) has_unhealed_cut: bool,
    /// Whether the test case does not wait for the redis-cli in the background, because that hangs.
    pub(crate) skips_cli_wait: bool,
}

impl PromiseScope {
    /// Finds the permanent kills and cuts in a schedule that is sorted by time.
    pub(crate) fn of(faults: &[TimedStep]) -> PromiseScope {
        let mut scope = PromiseScope::default();
        for timed in faults.iter().filter(|timed| timed.duration.is_none()) {
            match &timed.step {
                Step::Process(ProcessAction::Kill, nodes) => scope.killed_nodes.extend(nodes),
                Step::Faults(faults) => match faults[..] {
                    [Fault::Partition(_) | Fault::Cut(_), ..] => scope.may_exclude_nodes = true,
                    [Fault::Heal] => scope.may_exclude_nodes = false,
                    _ => {}
                },
                _ => {}
            }
        }
        scope
    }

    /// Returns true if a test case includes this promise, or this command whose output one reads.
    pub(crate) fn includes(&self, line: &ScriptLine) -> bool {
        let keeps_all_nodes = self.killed_nodes.is_empty() && !self.may_exclude_nodes;
        let step = match &line.step {
            Some(planned) if line.role == LineRole::Promise => &planned.step,
            _ => return keeps_all_nodes,
        };
        if self.is_data_only && !concerns_data(step) {
            return false;
        }

        match step {
            Step::ExpectWorkload(..) => true,
            Step::Expect(condition) if self.skips_cli_wait && condition.reads_output() => false,
            Step::ExpectAlways(_) if self.adds_nodes => false,
            _ if self.may_exclude_nodes => false,
            Step::Expect(condition) | Step::ExpectAlways(condition) => {
                keeps_all_nodes || condition.elementary_parts().into_iter().all(skips_dead_nodes)
            }
            Step::ExpectReply(query) => match query.target {
                QueryTarget::AnyNode => true,
                QueryTarget::Cluster(node) => !self.killed_nodes.contains(&node),
                QueryTarget::Nodes(_) | QueryTarget::Running => keeps_all_nodes,
            },
            _ => keeps_all_nodes,
        }
    }
}

fn skips_dead_nodes(condition: &Condition) -> bool {
    matches!(
        condition,
        Condition::Cluster(_) | Condition::Healthy | Condition::Served | Condition::NodesAgree
    )
}
