//! Keeps migrating and importing slots (§9.9) open across failovers and full resyncs, as Valkey
//! does.

use std::collections::BTreeMap;

use crate::bus::Bus;
use crate::table::PeerIx;
use sim_store::id::NodeIx;
use sim_store::keys::dump::OpenSlots;
use sim_store::rules::Rule;
use sim_store::slot::Slot;

impl Bus {
    /// Returns the open slots to send to a replica during a full resync.
    pub(crate) fn open_slots_to_send(&self) -> OpenSlots {
        if !self.rules.version.has(Rule::ReplicasKnowOpenSlots) {
            return OpenSlots::default();
        }
        let named = |open: &BTreeMap<Slot, PeerIx>| {
            open.iter().map(|(&slot, &other)| (slot, self.table.node(other))).collect()
        };
        OpenSlots {
            migrating: named(&self.slots.migrating),
            importing: named(&self.slots.importing),
        }
    }

    /// Applies the open slots received in a full resync, skipping those that refer to unknown
    /// nodes.
    pub(crate) fn open_slots_of_master(&mut self, open: &OpenSlots) {
        if !self.rules.version.has(Rule::ReplicasKnowOpenSlots) {
            return;
        }
        let Bus { slots, table, .. } = self;
        let known = |&(slot, other): &(Slot, NodeIx)| Some((slot, table.find(other)?));
        slots.migrating.extend(open.migrating.iter().filter_map(known));
        slots.importing.extend(open.importing.iter().filter_map(known));
    }

    /// Redirects open slots after a failover. If a slot's source or target has become a replica,
    /// its new master takes its place.
    pub(super) fn follow_open_slots(&mut self) {
        if !self.rules.version.has(Rule::ImportsFollowFailovers) {
            return;
        }
        let Bus { slots, table, .. } = self;
        for other in slots.importing.values_mut().chain(slots.migrating.values_mut()) {
            if let Some(master) = table.peer(*other).replica_of() {
                *other = master;
            }
        }
    }
}
