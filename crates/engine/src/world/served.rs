//! The slots that have an acting master at one instant, for the Rust API. Reports use
//! [`crate::service`] instead.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::world::View;
use crate::world::view::NodeView;
use sim_core::{SLOTS, SlotSet, Time};
use sim_node::NodeRole;

/// The masters that have paused writes for a manual failover, with the start time of each pause.
pub(crate) type PausedMasters = BTreeMap<NodeNo, Time>;

/// Returns the slots that are being served, ignoring manual failover pauses.
pub fn served_ignoring_pauses(view: &View) -> SlotSet {
    served_slots(view, &PausedMasters::new(), Time::ZERO)
}

/// Returns the slots that are being served. A master serves its slots if it is responsive, its
/// cluster state is OK and it is not paused for a failover.
fn served_slots(view: &View, paused: &PausedMasters, now: Time) -> SlotSet {
    slots_of_acting_masters(view, |node, node_view| {
        let pause = node_view.timing().failover_pause().span();
        paused.get(&node).is_none_or(|&since| now >= since + pause)
    })
}

/// Returns the slots that are claimed by a master that is up and accepts clients.
fn slots_of_acting_masters(
    view: &View,
    accepts_clients: impl Fn(NodeNo, &NodeView) -> bool,
) -> SlotSet {
    let mut served = SlotSet::default();
    for (node, node_view) in view.nodes() {
        let is_acting_master = node_view.is_responsive()
            && node_view.state_ok()
            && accepts_clients(node, node_view)
            && node_view.role() == NodeRole::Master;
        if !is_acting_master {
            continue;
        }

        // A master serves the slots that it owns in its own view.
        for run in node_view.slots().runs() {
            if Some(run.owner) == node_view.id() {
                served.insert_run(run.first, run.last);
            }
        }
    }
    served
}

impl View {
    /// Returns true if every slot has a master that accepts reads and writes. The network is
    /// ignored, so an isolated master counts until it detects the partition.
    #[must_use]
    pub fn serves_all_slots(&self) -> bool {
        let served =
            slots_of_acting_masters(self, |_, node| !node.blocks_writes && !node.is_stalled);
        served.len() == SLOTS
    }
}
