//! The slot ownership map in one node's view (§2.7).
//!
//! Only this module modifies the slot-to-owner map and the per-node slot sets, which keeps the two
//! consistent. Both are shared copy-on-write between simulated nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::bus::{Bus, later};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use sim_core::{Owners, Slot, SlotSet};

/// The owner of each slot, plus the migrating and importing slots.
#[derive(Debug, Clone, Default)]
pub struct SlotMap {
    owners: Arc<Owners<PeerIx>>,
    assigned: u16,
    /// Incremented on every ownership change.
    revision: u64,
    /// Migrating slots and their target nodes (§9.9).
    pub migrating: BTreeMap<Slot, PeerIx>,
    /// Importing slots and their source nodes (§9.9).
    pub importing: BTreeMap<Slot, PeerIx>,
}

impl SlotMap {
    #[must_use]
    #[inline]
    pub fn owner(&self, slot: Slot) -> Option<PeerIx> {
        self.owners.owner(slot)
    }

    /// Iterates over the maximal ranges of slots with the same owner, in ascending order.
    pub fn ranges(&self) -> impl Iterator<Item = (Slot, Slot, PeerIx)> {
        self.owners.runs().iter().map(|run| (run.first, run.last, run.owner))
    }

    #[must_use]
    pub fn assigned(&self) -> u16 {
        self.assigned
    }

    /// Returns a counter that is incremented on every ownership change.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Clears all migrating and importing states.
    pub(crate) fn close_all(&mut self) {
        self.migrating.clear();
        self.importing.clear();
    }

    pub(super) fn assign(&mut self, slot: Slot, owner: Option<PeerIx>) {
        self.assign_range((slot, slot), owner);
    }

    /// Splits a slot range into subranges that each have a single owner, or none.
    pub(crate) fn split_by_owner(
        &self,
        (first, last): (Slot, Slot),
    ) -> impl Iterator<Item = ((Slot, Slot), Option<PeerIx>)> {
        let mut owned = self.owners.within(first, last).peekable();
        let mut next_start = first.number();
        std::iter::from_fn(move || {
            let start = Slot::new(next_start).filter(|&start| start <= last)?;
            let run = owned.next_if(|run| run.first == start);
            let end = match (run, owned.peek()) {
                (Some(run), _) => run.last,
                (None, Some(after_gap)) => Slot::new(after_gap.first.number() - 1)?,
                (None, None) => last,
            };
            next_start = end.number() + 1;
            Some(((start, end), run.map(|run| run.owner)))
        })
    }

    /// Assigns a range of slots to a node, or unassigns it if `to` is `None`.
    pub(super) fn assign_range(&mut self, (first, last): (Slot, Slot), to: Option<PeerIx>) {
        if Arc::strong_count(&self.owners) > 1 {
            self.owners = Arc::new(self.owners.copy_for_update());
        }

        self.revision += 1;
        self.assigned -= self.assigned_in(first, last);
        if to.is_some() {
            self.assigned += first.up_to(last).len() as u16;
        }
        Arc::make_mut(&mut self.owners).assign(first, last, to);
    }

    /// Returns the number of slots in a range that have an owner.
    fn assigned_in(&self, first: Slot, last: Slot) -> u16 {
        self.owners.within(first, last).map(|run| run.first.up_to(run.last).len() as u16).sum()
    }
}

impl Bus {
    /// Assigns an unassigned slot. Returns false if it already has an owner (`clusterAddSlot`,
    /// §2.7).
    pub fn add_slot(&mut self, slot: Slot, to: PeerIx) -> bool {
        if self.slots.owner(slot).is_some() {
            return false;
        }
        let peer = self.table.peer_mut(to);
        debug_assert!(!peer.slots.contains(slot), "an unassigned slot is in a bitmap");
        Arc::make_mut(&mut peer.slots).insert(slot);
        let count = peer.slot_count + 1;
        self.table.set_slot_count(to, count);
        if count == 1 && self.table.masters_have_replicas() {
            self.table.set_flags(to, Flags::MIGRATE_TO);
        }
        self.slots.assign(slot, Some(to));
        later::remove_from_unclaimed(self, |unclaimed| unclaimed.remove(slot));
        true
    }

    /// Unassigns a slot. Returns false if it had no owner (`clusterDelSlot`, §2.7).
    pub fn del_slot(&mut self, slot: Slot) -> bool {
        let Some(owner) = self.slots.owner(slot) else { return false };
        let peer = self.table.peer_mut(owner);
        debug_assert!(peer.slots.contains(slot), "a slot is missing from its owner's bitmap");
        Arc::make_mut(&mut peer.slots).remove(slot);
        let count = peer.slot_count - 1;
        self.table.set_slot_count(owner, count);
        self.slots.assign(slot, None);
        later::remove_from_unclaimed(self, |unclaimed| unclaimed.remove(slot));
        true
    }

    /// Assigns a slot to a node, like `del_slot` followed by `add_slot`.
    pub(super) fn reassign_slot(&mut self, slot: Slot, to: PeerIx) {
        // In a reshard, most nodes already know the new owner. A node with a single slot takes the
        // slow path, because adding its first slot can set MIGRATE_TO.
        if self.slots.owner(slot) == Some(to) && self.table.peer(to).slot_count > 1 {
            self.slots.revision += 1;
            later::remove_from_unclaimed(self, |unclaimed| unclaimed.remove(slot));
            return;
        }
        self.del_slot(slot);
        self.add_slot(slot, to);
    }

    /// Reassigns many slots at once. This is equivalent to calling `del_slot` and `add_slot` for
    /// each of them (§2.7).
    pub(crate) fn take_slots(&mut self, taken: &SlotSet, to: PeerIx) {
        later::remove_from_unclaimed(self, |unclaimed| unclaimed.subtract(taken));

        // Update the owner map, and count the slots that each node loses.
        let mut losses: SmallVec<[(PeerIx, u16); 4]> = SmallVec::new();
        let mut taken_count = 0;
        for run in taken.runs() {
            for ((first, last), owner) in self.slots.split_by_owner(run) {
                let count = first.up_to(last).len() as u16;
                taken_count += count;
                let Some(owner) = owner else { continue };
                match losses.iter_mut().find(|(loser, _)| *loser == owner) {
                    Some((_, lost)) => *lost += count,
                    None => losses.push((owner, count)),
                }
            }
            self.slots.assign_range(run, Some(to));
        }

        // Move the slots from their bitmaps to the new owner's.
        for (owner, lost) in losses {
            let remaining = self.table.peer(owner).slot_count - lost;
            if remaining == 0 {
                self.table.set_slots(owner, self.table.empty_slot_set(), 0);
            } else {
                Arc::make_mut(&mut self.table.peer_mut(owner).slots).subtract(taken);
                self.table.set_slot_count(owner, remaining);
            }
        }
        let new_owner = self.table.peer_mut(to);
        Arc::make_mut(&mut new_owner.slots).union_with(taken);
        let old_count = new_owner.slot_count;
        let new_count = old_count + taken_count;
        self.table.set_slot_count(to, new_count);

        // With its first slots, a master becomes a target for replica migration (§2.3).
        if old_count == 0 && new_count > 0 && self.table.masters_have_replicas() {
            self.table.set_flags(to, Flags::MIGRATE_TO);
        }
    }

    /// Assigns the unassigned slots in `wanted`. This is equivalent to calling `add_slot` for each
    /// slot (§2.7).
    pub(super) fn take_free_slots(&mut self, wanted: &SlotSet, to: PeerIx) {
        let mut free = SlotSet::default();
        for ((first, last), owner) in wanted.runs().flat_map(|run| self.slots.split_by_owner(run)) {
            if owner.is_none() {
                free.insert_run(first, last);
            }
        }
        if !free.is_empty() {
            self.take_slots(&free, to);
        }
    }

    /// Unassigns all of a node's slots and returns how many there were (§2.7).
    pub(crate) fn del_node_slots(&mut self, of: PeerIx) -> u16 {
        let peer = self.table.peer(of);
        let count = peer.slot_count;
        if count > 0 {
            let slots = Arc::clone(&peer.slots);
            self.table.set_slots(of, self.table.empty_slot_set(), 0);
            for run in slots.runs() {
                self.slots.assign_range(run, None);
            }
            later::remove_from_unclaimed(self, |unclaimed| unclaimed.subtract(&slots));
        }
        count
    }

    /// Asserts that each node's slot count, its bitmap and the owner map agree.
    pub(super) fn audit_slots(&self) {
        let assigned = self.slots.assigned_in(Slot::FIRST, Slot::LAST);
        assert_eq!(self.slots.assigned, assigned, "wrong number of assigned slots");

        let no_slots = self.table.empty_slot_set();
        let mut owned = 0;
        for &ix in self.table.order() {
            let peer = self.table.peer(ix);
            if peer.slot_count == 0 && peer.slots == no_slots {
                continue;
            }
            let mut count = 0;
            for run @ (first, last) in peer.slots.runs() {
                let mapped = self.slots.split_by_owner(run).next();
                assert_eq!(mapped, Some((run, Some(ix))), "a bitmap differs from the owner map");
                count += last.number() - first.number() + 1;
            }
            assert_eq!(peer.slot_count, count, "a slot count differs from its bitmap");
            owned += count;
        }
        assert_eq!(self.slots.assigned, owned, "an assigned slot is in no bitmap");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{Lab, share, slot};
    use sim_core::SLOTS;

    #[test]
    fn add_slot_fails_if_assigned_2_7() {
        let mut lab = Lab::formed(2, 0, 3_000);
        let (me, other) = (lab.peer(0, 0), lab.peer(0, 1));
        let bus = &mut lab.node(0).bus;
        assert!(!bus.add_slot(slot(0), other));
        assert!(bus.del_slot(slot(0)), "del_slot should work for any owner");
        assert!(!bus.del_slot(slot(0)));
        assert!(bus.add_slot(slot(0), other));
        assert_eq!(bus.slots.owner(slot(0)), Some(other));
        assert_eq!(
            (bus.table.peer(me).slot_count, bus.table.peer(other).slot_count),
            (8_191, 8_193)
        );
        assert_eq!(bus.slots.assigned(), SLOTS);
    }

    #[test]
    fn take_slots_matches_slot_by_slot_2_7() {
        let taken: SlotSet = (4_000..9_000).map(slot).collect();
        let take = |at_once: bool| {
            let mut lab = Lab::formed(4, 0, 3_000);
            let to = lab.peer(0, 3);
            let bus = &mut lab.node(0).bus;
            bus.del_node_slots(to);
            bus.del_slot(slot(4_500));
            if at_once {
                bus.take_slots(&taken, to);
            } else {
                for slot in taken.iter() {
                    bus.del_slot(slot);
                    bus.add_slot(slot, to);
                }
            }
            let owners: Vec<_> = Slot::all().map(|slot| bus.slots.owner(slot)).collect();
            let peers = bus.table.order().iter().map(|&ix| {
                let peer = bus.table.peer(ix);
                (ix, peer.slot_count, peer.slots.clone(), bus.table.flags(ix))
            });
            (owners, bus.slots.assigned(), peers.collect::<Vec<_>>())
        };
        assert_eq!(take(true), take(false));
    }

    #[test]
    fn reassigning_a_slot_to_its_owner_matches_deleting_and_adding_it() {
        for count in [1, 2] {
            let mut lab = Lab::formed(2, 1, 3_000);
            let owner = lab.peer(0, 1);
            let bus = &mut lab.node(0).bus;
            let slots: SlotSet = (0..count).map(slot).collect();
            bus.del_node_slots(owner);
            bus.take_slots(&slots, owner);
            bus.table.clear_flags(owner, Flags::MIGRATE_TO);
            bus.unclaimed_slots.get_or_insert_default().insert(slot(0));

            bus.reassign_slot(slot(0), owner);
            assert_eq!(*bus.table.peer(owner).slots, slots);
            assert!(bus.unclaimed_slots.is_none());
            assert_eq!(bus.table.flags(owner).any(Flags::MIGRATE_TO), count == 1);
        }
    }

    #[test]
    fn slot_sets_match_the_map_2_7() {
        let mut lab = Lab::formed(2, 0, 3_000);
        let other = lab.peer(0, 1);
        let bus = &mut lab.node(0).bus;
        assert_eq!(bus.del_node_slots(other), 8_192);
        assert_eq!(bus.slots.assigned(), 8_192);
        assert!(bus.table.peer(other).slots.is_empty());
        assert!(bus.add_slot(slot(9_000), other));
        let expected: SlotSet = [slot(9_000)].into_iter().collect();
        assert_eq!(*bus.table.peer(other).slots, expected);
    }

    #[test]
    fn a_change_of_a_shared_set_is_not_seen_by_others() {
        let mut lab = Lab::formed(2, 0, 3_000);
        let here = lab.peer(0, 1);
        lab.node(0).bus.del_slot(slot(16_000));
        let remote = lab.peer(1, 1);
        assert_eq!(lab.node(0).bus.table.peer(here).slots.len(), 8_191);
        assert_eq!(lab.node(1).bus.table.peer(remote).slots, share(1, 2));
    }

    #[test]
    fn members_share_the_map_until_one_of_them_changes_it() {
        let mut lab = Lab::formed(2, 0, 3_000);
        let shared = |lab: &mut Lab| {
            let maps = [0, 1].map(|node| lab.node(node).bus.slots.owners.clone());
            Arc::ptr_eq(&maps[0], &maps[1])
        };
        assert!(shared(&mut lab));
        lab.node(0).bus.del_slot(slot(16_000));
        assert!(!shared(&mut lab));
        assert_eq!(lab.node(0).bus.slots.owner(slot(16_000)), None);
        assert!(lab.node(1).bus.slots.owner(slot(16_000)).is_some());
    }

    #[test]
    fn first_slot_sets_migrate_to_if_replicas_exist_2_3() {
        for replicas in [0, 1] {
            let mut lab = Lab::formed(2, replicas, 3_000);
            let other = lab.peer(0, 1);
            let bus = &mut lab.node(0).bus;
            bus.del_node_slots(other);
            bus.table.clear_flags(other, Flags::MIGRATE_TO);
            bus.add_slot(slot(9_000), other);
            assert_eq!(bus.table.flags(other).any(Flags::MIGRATE_TO), replicas > 0);
        }
    }

    #[test]
    fn audit_detects_corrupted_slots() {
        let mut lab = Lab::converged();
        lab.assert_audit_detects(0, "slot count differs", |node| {
            node.bus.table.set_slot_count(PeerIx(1), 7);
        });
        lab.assert_audit_detects(0, "from the owner map", |node| {
            node.bus.slots.assign(Slot::LAST, None);
        });
        lab.assert_audit_detects(0, "in no bitmap", |node| {
            node.bus.table.set_slots(PeerIx(1), Arc::default(), 0);
        });
        lab.assert_audit_detects(0, "number of assigned", |node| {
            node.bus.slots.assigned -= 1;
        });
    }

    #[test]
    fn parts_include_the_gaps() {
        let mut map = SlotMap::default();
        map.assign_range((slot(5), slot(9)), Some(PeerIx(1)));
        map.assign_range((slot(10), slot(12)), Some(PeerIx(2)));
        let parts = |first, last| -> Vec<_> {
            map.split_by_owner((slot(first), slot(last)))
                .map(|((first, last), owner)| (first.number(), last.number(), owner.map(|ix| ix.0)))
                .collect()
        };
        assert_eq!(
            parts(0, 16_383),
            [(0, 4, None), (5, 9, Some(1)), (10, 12, Some(2)), (13, 16_383, None)]
        );
        assert_eq!(parts(9, 10), [(9, 9, Some(1)), (10, 10, Some(2))]);
        assert_eq!(parts(1, 3), [(1, 3, None)]);
    }
}
