//! A compact record of the changes to single slots, of which a reshard makes tens of thousands.
//!
//! They are not events, so they have no captions. `web/viewer/slot-changes.js` decodes them.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::page::selection::ShownNodes;
use sim_analysis::trace::{OpenSlotChange, SlotMark, Trace};
use sim_core::Time;
use sim_engine::NodeNo;

#[derive(Serialize, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "kebab-case")]
pub(super) enum SlotChangeKind {
    /// The peer becomes the owner in the node's view. An event repeats this change later.
    Owner,
    Migrating,
    Importing,
    NotMigrating,
    NotImporting,
}

pub(super) struct SlotChange {
    pub(super) at: Time,
    pub(super) node: NodeNo,
    pub(super) slot: u16,
    pub(super) kind: SlotChangeKind,
    pub(super) peer: Option<NodeNo>,
}

/// Times in ascending order, each stored as the difference from its predecessor.
#[derive(Serialize, Default)]
#[serde(transparent)]
pub(super) struct TimeGaps {
    gaps: Vec<u64>,
    #[serde(skip)]
    last: u64,
}

impl TimeGaps {
    pub(super) fn push(&mut self, at: Time) {
        self.gaps.push(at.0 - self.last);
        self.last = at.0;
    }
}

/// The same change to consecutive slots.
#[derive(Serialize)]
pub(super) struct SlotSeries {
    node: u32,
    is: SlotChangeKind,
    peer: Option<u32>,
    first: u16,
    times: TimeGaps,
}

impl SlotSeries {
    /// Encodes the changes of owners in `changes`, together with the open slots of the run.
    pub(super) fn all(
        trace: &Trace<'_>,
        selected: &ShownNodes,
        mut changes: Vec<SlotChange>,
    ) -> Vec<SlotSeries> {
        changes.extend(mark_changes(trace, selected));

        let mut all: Vec<SlotSeries> = Vec::new();
        let mut expected = BTreeMap::new();
        for SlotChange { at, node, slot, kind, peer } in changes {
            let index = expected.remove(&(node, kind, peer, slot)).unwrap_or(all.len());
            if index == all.len() {
                let peer = peer.map(|peer| peer.0);
                let times = TimeGaps::default();
                all.push(SlotSeries { node: node.0, is: kind, peer, first: slot, times });
            }
            all[index].times.push(at);
            expected.insert((node, kind, peer, slot + 1), index);
        }
        all
    }
}

/// Returns only the last change of a mark at each instant, because the series lose their order.
fn mark_changes(trace: &Trace<'_>, selected: &ShownNodes) -> impl Iterator<Item = SlotChange> {
    let mut changes = BTreeMap::new();
    for &OpenSlotChange { at, node, slot, mark, is_open, peer } in &trace.open_slot_changes {
        if !selected.contains(node) {
            continue;
        }
        let kind = match mark {
            SlotMark::Migrating if is_open => SlotChangeKind::Migrating,
            SlotMark::Migrating => SlotChangeKind::NotMigrating,
            SlotMark::Importing if is_open => SlotChangeKind::Importing,
            SlotMark::Importing => SlotChangeKind::NotImporting,
        };
        let peer = peer.and_then(|id| trace.node(id));
        changes.insert(
            (at, node, slot, mark),
            SlotChange { at, node, slot: slot.number(), kind, peer },
        );
    }
    changes.into_values()
}
