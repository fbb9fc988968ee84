//! The global state of a run, which all checks share.

mod faults;
mod known_slots;
mod operator;
mod ownership;
mod trigger;

pub(super) use ownership::ShardNo;

use crate::invariants::state::faults::ActiveFaults;
use crate::invariants::state::known_slots::KnownSlots;
use crate::invariants::state::operator::OperatorActions;
use crate::invariants::state::ownership::Ownership;
use crate::invariants::state::trigger::{NoticeTrigger, NoticeTriggers};
use crate::network::NodeNo;
use crate::network::graph::Paths;
use crate::world::View;
use crate::world::observe::RecordPayload;
use sim_core::Time;
use sim_node::NodeRole;
use sim_node::config::Config;

/// The state of all nodes and faults, reconstructed from records.
#[derive(Debug, Clone)]
pub(super) struct ObservedState {
    pub(super) view: View,
    pub(super) faults: ActiveFaults,
    pub(super) ownership: Ownership,
    pub(super) operator: OperatorActions,
    pub(super) known_slots: KnownSlots,
    /// The cause of the last record, if it was a notice.
    pub(super) trigger: NoticeTrigger,
    triggers: NoticeTriggers,
}

impl ObservedState {
    pub(super) fn new<'a>(
        paths: Paths,
        configs: impl Iterator<Item = &'a Config>,
    ) -> ObservedState {
        ObservedState {
            view: View::default(),
            faults: ActiveFaults::new(paths),
            ownership: Ownership::new(configs),
            operator: OperatorActions::default(),
            known_slots: KnownSlots::default(),
            trigger: NoticeTrigger::default(),
            triggers: NoticeTriggers::default(),
        }
    }

    /// Applies a record. Returns true if the slots that some node serves may have changed.
    pub(super) fn apply(&mut self, at: Time, payload: &RecordPayload<'_>) -> bool {
        self.view.apply(payload);
        self.trigger = self.triggers.of(payload);
        self.faults.apply(at, payload);
        self.operator.apply(payload, &self.view);
        self.known_slots.apply(payload, self.trigger);
        self.ownership.apply(at, payload, self.trigger, &self.view)
    }

    /// Returns true if a node is a master that accepts commands.
    pub(super) fn is_serving(&self, node: NodeNo) -> bool {
        let view = self.view.node(node);
        view.is_responsive() && view.state_ok() && view.role() == NodeRole::Master
    }

    /// Returns true if each of two nodes has the other in its node table.
    pub(super) fn are_mutual_peers(&self, node: NodeNo, peer: NodeNo) -> bool {
        self.knows(node, peer) && self.knows(peer, node)
    }

    #[inline]
    fn knows(&self, node: NodeNo, peer: NodeNo) -> bool {
        self.view.node(peer).id().is_some_and(|id| self.view.node(node).knows(id))
    }
}
