//! Samples the part of a node's state that a CLUSTER command prints.

use crate::interpreter::ClusterView;
use crate::interpreter::settling::NodeState;
use sim_core::{NodeId, Slot};
use sim_engine::NodeNo;
use sim_scenario::plan::Plan;
use sim_scenario::step::RedisCli;

#[derive(Clone)]
pub(crate) struct ListingSample {
    pub(crate) subcommand: &'static str,
    pub(crate) node: NodeNo,
    state: NodeState,
    info: String,
    slots: Vec<(Slot, Slot, NodeId)>,
}

impl ListingSample {
    /// Returns `None` unless `cli` prints a listing.
    pub(crate) fn of(
        view: &dyn ClusterView,
        cli: &RedisCli,
        node: NodeNo,
    ) -> Option<ListingSample> {
        let command = cli.command().join(" ").to_lowercase();
        let mut known = ["nodes", "info", "slots", "shards"].into_iter();
        let subcommand = known.find(|&known| command.strip_prefix("cluster ") == Some(known))?;
        Some(ListingSample::new(view, subcommand, node))
    }

    fn new(view: &dyn ClusterView, subcommand: &'static str, node: NodeNo) -> ListingSample {
        let state = NodeState::of(view, node, true);
        let info = view.info(node).unwrap_or_default();
        ListingSample { subcommand, node, state, info, slots: view.slot_ranges(node) }
    }

    pub(crate) fn refresh(&mut self, view: &dyn ClusterView) {
        *self = ListingSample::new(view, self.subcommand, self.node);
    }

    /// Samples the node again, and describes the change if it shows in the listing.
    pub(crate) fn update(&mut self, plan: &Plan, view: &dyn ClusterView) -> Option<String> {
        let change = self.state.update(view, self.node)?;
        let is_listed = match self.subcommand {
            "nodes" => change.is_in_table(),
            "info" => return self.changed_field(&view.info(self.node)?),
            _ => view.slot_ranges(self.node) != self.slots,
        };
        is_listed.then(|| change.describe(plan, view))
    }

    /// Describes the first field of CLUSTER INFO that differs, other than a counter of traffic.
    fn changed_field(&self, info: &str) -> Option<String> {
        let is_counter =
            |line: &&str| line.starts_with("cluster_stats_") || line.starts_with("total_");
        let mut fields = info.lines().filter(|line| !is_counter(line));
        let changed = fields.find(|line| !self.info.lines().any(|earlier| earlier == *line))?;
        let (name, value) = changed.split_once(':')?;
        Some(format!("{name} becomes {value}"))
    }
}
