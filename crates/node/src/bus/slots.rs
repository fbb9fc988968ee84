//! The slot ownership map in one node's view (§2.7).
//!
//! Only this module modifies the slot-to-owner map and the per-node slot sets, which keeps the two
//! consistent. Both are shared copy-on-write between simulated nodes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, LazyLock};

use smallvec::SmallVec;

use crate::bus::Bus;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use sim_store::slot::{SLOTS, Slot, SlotSet};

/// The owner of each slot, plus the migrating and importing slots.
#[derive(Debug, Clone)]
pub struct SlotMap {
    /// The owner of each slot, or `NO_OWNER` if the slot is unassigned. The array is split into
    /// chunks so that a write only has to copy one chunk.
    owner: [Arc<OwnerChunk>; CHUNKS],
    /// The slots at which a new range starts, because the previous slot has a different owner.
    /// They are in ascending order.
    boundaries: Arc<Vec<Slot>>,
    assigned: u16,
    /// Incremented on every ownership change.
    changes: u64,
    /// Migrating slots and their target nodes (§9.9).
    pub migrating: BTreeMap<Slot, PeerIx>,
    /// Importing slots and their source nodes (§9.9).
    pub importing: BTreeMap<Slot, PeerIx>,
}

/// The owners of one chunk of consecutive slots.
type OwnerChunk = [u16; CHUNK_LEN];
const CHUNKS: usize = 8;
const CHUNK_LEN: usize = SLOTS as usize / CHUNKS;

const NO_OWNER: u16 = u16::MAX;

/// A chunk in which every slot is unassigned. All new maps share it.
static UNASSIGNED: LazyLock<Arc<OwnerChunk>> = LazyLock::new(|| Arc::new([NO_OWNER; CHUNK_LEN]));
static NO_BOUNDARIES: LazyLock<Arc<Vec<Slot>>> = LazyLock::new(Arc::default);

impl Default for SlotMap {
    fn default() -> SlotMap {
        SlotMap {
            owner: std::array::from_fn(|_| Arc::clone(&UNASSIGNED)),
            boundaries: Arc::clone(&NO_BOUNDARIES),
            assigned: 0,
            changes: 0,
            migrating: BTreeMap::new(),
            importing: BTreeMap::new(),
        }
    }
}

impl SlotMap {
    #[must_use]
    #[inline]
    pub fn owner(&self, slot: Slot) -> Option<PeerIx> {
        let owner = self.owner_at(slot.index());
        (owner != NO_OWNER).then_some(PeerIx(owner))
    }

    #[inline]
    fn owner_at(&self, slot_index: usize) -> u16 {
        self.owner[slot_index / CHUNK_LEN][slot_index % CHUNK_LEN]
    }

    /// Iterates over the maximal ranges of slots with the same owner, in ascending order.
    pub fn runs(&self) -> impl Iterator<Item = (Slot, Slot, PeerIx)> {
        self.parts_of(0..usize::from(SLOTS))
            .filter_map(|((first, last), owner)| Some((first, last, owner?)))
    }

    /// Splits a range of slot indices into inclusive subranges that each have a single owner.
    fn parts_of(
        &self,
        slots: Range<usize>,
    ) -> impl Iterator<Item = ((Slot, Slot), Option<PeerIx>)> {
        let mut next_start = slots.start;
        let mut boundaries = self.boundaries[self.boundaries_up_to(slots.start)..].iter().copied();
        std::iter::from_fn(move || {
            let start = next_start;
            if start >= slots.end {
                return None;
            }
            let end = boundaries.next().map_or(slots.end, Slot::index).min(slots.end);
            next_start = end;

            let first = Slot::new(start as u16)?;
            let last = Slot::new((end - 1) as u16)?;
            Some(((first, last), self.owner(first)))
        })
    }

    /// Returns the number of boundaries at or before the slot at index `slot_index`.
    fn boundaries_up_to(&self, slot_index: usize) -> usize {
        self.boundaries.partition_point(|boundary| boundary.index() <= slot_index)
    }

    /// Recomputes whether the slot at index `slot_index` starts a new range.
    fn update_boundary(&mut self, slot_index: usize) {
        if slot_index == 0 {
            return;
        }
        let Some(slot) = Slot::new(slot_index as u16) else { return };
        let is_boundary = self.owner_at(slot_index) != self.owner_at(slot_index - 1);
        match self.boundaries.binary_search(&slot) {
            Err(index) if is_boundary => Arc::make_mut(&mut self.boundaries).insert(index, slot),
            Ok(index) if !is_boundary => {
                Arc::make_mut(&mut self.boundaries).remove(index);
            }
            _ => {}
        }
    }

    #[must_use]
    pub fn assigned(&self) -> u16 {
        self.assigned
    }

    /// Returns a counter that is incremented on every ownership change.
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Clears all migrating and importing states.
    pub fn close_all(&mut self) {
        self.migrating.clear();
        self.importing.clear();
    }

    pub(super) fn assign(&mut self, slot: Slot, owner: Option<PeerIx>) {
        self.changes += 1;
        let new = owner.map_or(NO_OWNER, |ix| ix.0);
        let part = Arc::make_mut(&mut self.owner[slot.index() / CHUNK_LEN]);
        let old = std::mem::replace(&mut part[slot.index() % CHUNK_LEN], new);
        self.assigned = self.assigned - u16::from(old != NO_OWNER) + u16::from(new != NO_OWNER);
        self.update_boundary(slot.index());
        self.update_boundary(slot.index() + 1);
    }

    /// Splits a slot range into subranges that each have a single owner.
    pub(crate) fn parts(
        &self,
        (first, last): (Slot, Slot),
    ) -> impl Iterator<Item = ((Slot, Slot), Option<PeerIx>)> {
        self.parts_of(first.index()..last.index() + 1)
    }

    /// Assigns a range of slots to a node, or unassigns it if `to` is `None`.
    pub(super) fn assign_run(&mut self, run: (Slot, Slot), to: Option<PeerIx>) {
        let (first, last) = run;
        self.changes += 1;
        self.assigned -= self.assigned_in(run);
        if to.is_some() {
            self.assigned += first.up_to(last).len() as u16;
        }

        // Write the new owner, one chunk of the array at a time.
        let owner = to.map_or(NO_OWNER, |peer| peer.0);
        let end = last.index() + 1;
        let mut index = first.index();
        while index < end {
            let chunk = Arc::make_mut(&mut self.owner[index / CHUNK_LEN]);
            let tail = &mut chunk[index % CHUNK_LEN..];
            let len = tail.len().min(end - index);
            tail[..len].fill(owner);
            index += len;
        }

        // The range now has a single owner, so it can only have boundaries at its two ends.
        self.update_boundary(first.index());
        self.update_boundary(end);
        let inner_boundaries =
            self.boundaries_up_to(first.index())..self.boundaries_up_to(last.index());
        if !inner_boundaries.is_empty() {
            Arc::make_mut(&mut self.boundaries).drain(inner_boundaries);
        }
    }

    /// Returns the number of slots in a range that have an owner.
    fn assigned_in(&self, run: (Slot, Slot)) -> u16 {
        let owned = self.parts(run).filter(|(_, owner)| owner.is_some());
        owned.map(|((first, last), _)| first.up_to(last).len() as u16).sum()
    }

    /// Asserts that the boundaries and the number of assigned slots match the owner array.
    fn audit(&self) {
        let mut assigned = 0;
        for ((first, last), owner) in self.parts_of(0..usize::from(SLOTS)) {
            let mut slot_index = first.index();
            let end = last.index() + 1;
            let expected = self.owner_at(slot_index);
            assert!(
                slot_index == 0 || self.owner_at(slot_index - 1) != expected,
                "stale range boundary"
            );
            if owner.is_some() {
                assigned += end - slot_index;
            }

            while slot_index < end {
                let chunk = &self.owner[slot_index / CHUNK_LEN][slot_index % CHUNK_LEN..];
                let len = chunk.len().min(end - slot_index);
                // Comparing slices is fast even in unoptimised builds, unlike a loop over slots.
                let is_uniform = chunk[1..len] == chunk[..len - 1];
                assert!(chunk[0] == expected && is_uniform, "missing range boundary");
                slot_index += len;
            }
        }
        assert_eq!(usize::from(self.assigned), assigned, "wrong number of assigned slots");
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
        self.remove_from_unclaimed(|unclaimed| unclaimed.remove(slot));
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
        self.remove_from_unclaimed(|unclaimed| unclaimed.remove(slot));
        true
    }

    /// Reassigns many slots at once. This is equivalent to calling `del_slot` and `add_slot` for
    /// each of them (§2.7).
    pub(crate) fn take_slots(&mut self, taken: &SlotSet, to: PeerIx) {
        self.remove_from_unclaimed(|unclaimed| unclaimed.subtract(taken));

        // Update the owner map, and collect the nodes that lose slots.
        let mut old_owners: SmallVec<[PeerIx; 4]> = SmallVec::new();
        for run in taken.runs() {
            for owner in self.slots.parts(run).filter_map(|(_, owner)| owner) {
                if !old_owners.contains(&owner) {
                    old_owners.push(owner);
                }
            }
            self.slots.assign_run(run, Some(to));
        }

        // Move the slots from their bitmaps to the new owner's.
        for owner in old_owners {
            let slots = &mut self.table.peer_mut(owner).slots;
            Arc::make_mut(slots).subtract(taken);
            let remaining = slots.len();
            self.table.set_slot_count(owner, remaining);
        }
        let new_owner = self.table.peer_mut(to);
        Arc::make_mut(&mut new_owner.slots).union_with(taken);
        let old_count = new_owner.slot_count;
        let new_count = old_count + taken.len();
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
        for ((first, last), owner) in wanted.runs().flat_map(|run| self.slots.parts(run)) {
            if owner.is_none() {
                free.insert_run(first, last);
            }
        }
        if !free.is_empty() {
            self.take_slots(&free, to);
        }
    }

    /// Unassigns all of a node's slots and returns how many there were (§2.7).
    pub fn del_node_slots(&mut self, of: PeerIx) -> u16 {
        let peer = self.table.peer(of);
        let count = peer.slot_count;
        if count > 0 {
            let slots = Arc::clone(&peer.slots);
            self.table.set_slots(of, self.table.no_slots(), 0);
            for run in slots.runs() {
                self.slots.assign_run(run, None);
            }
            self.remove_from_unclaimed(|unclaimed| unclaimed.subtract(&slots));
        }
        count
    }

    /// Asserts that each node's slot count, its bitmap and the owner map agree.
    pub(super) fn audit_slots(&self) {
        self.slots.audit();

        let no_slots = self.table.no_slots();
        let mut owned = 0;
        for &ix in self.table.order() {
            let peer = self.table.peer(ix);
            if peer.slot_count == 0 && peer.slots == no_slots {
                continue;
            }
            let mut count = 0;
            for run @ (first, last) in peer.slots.runs() {
                let mapped = self.slots.parts(run).next();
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
            let maps = [0, 1].map(|node| lab.node(node).bus.slots.owner.clone());
            maps[0].iter().zip(&maps[1]).filter(|(one, other)| Arc::ptr_eq(one, other)).count()
        };
        assert_eq!(shared(&mut lab), CHUNKS);
        lab.node(0).bus.del_slot(slot(16_000));
        assert_eq!(shared(&mut lab), CHUNKS - 1, "only the modified chunk should be copied");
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
        lab.assert_audit_detects(0, "missing range boundary", |node| {
            Arc::make_mut(&mut node.bus.slots.owner[1])[5] = 2;
        });
        lab.assert_audit_detects(0, "stale range boundary", |node| {
            Arc::make_mut(&mut node.bus.slots.boundaries).push(Slot::LAST);
        });
    }
}
