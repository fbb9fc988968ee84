//! A sparse two-level table from slots to their keys.

use std::sync::Arc;

use crate::keys::keyspace::slot_keys::SlotKeys;
use crate::slot::Slot;

/// The number of slots per page.
const PAGE_SLOTS: usize = 64;

/// A page of consecutive slots. Each slot's keys are copy-on-write, so clones of a keyspace share
/// unchanged slots.
type SlotPage = [Option<Arc<SlotKeys>>; PAGE_SLOTS];

/// The keys of every slot. Pages are allocated on first use.
#[derive(Debug, Clone, Default)]
pub(super) struct SlotKeyTable(Vec<Option<Box<SlotPage>>>);

impl SlotKeyTable {
    #[inline]
    pub(super) fn slot(&self, slot: Slot) -> Option<&SlotKeys> {
        let page = self.0.get(slot.index() / PAGE_SLOTS)?.as_ref()?;
        page[slot.index() % PAGE_SLOTS].as_deref()
    }

    #[inline]
    pub(super) fn entry_mut(&mut self, slot: Slot) -> Option<&mut Option<Arc<SlotKeys>>> {
        let page = self.0.get_mut(slot.index() / PAGE_SLOTS)?.as_mut()?;
        Some(&mut page[slot.index() % PAGE_SLOTS])
    }

    /// Returns a mutable reference to a slot's keys. Creates the slot if it does not exist, and
    /// copies it first if it is shared with a clone.
    pub(super) fn slot_or_new(&mut self, slot: Slot) -> &mut SlotKeys {
        let at = slot.index() / PAGE_SLOTS;
        if at >= self.0.len() {
            self.0.resize_with(at + 1, || None);
        }
        let page = self.0[at].get_or_insert_with(|| Box::new([const { None }; PAGE_SLOTS]));
        Arc::make_mut(page[slot.index() % PAGE_SLOTS].get_or_insert_default())
    }

    /// Iterates over the non-empty slots and their keys in ascending order.
    pub(super) fn occupied(&self) -> impl Iterator<Item = (Slot, &SlotKeys)> {
        let shelves = (0..).step_by(PAGE_SLOTS).zip(&self.0);
        shelves.filter_map(|(first, shelf)| Some((first, shelf.as_ref()?))).flat_map(
            |(first, shelf)| {
                let keys = (first..).zip(shelf.iter());
                keys.filter_map(|(slot, keys)| Some((Slot::new(slot)?, keys.as_deref()?)))
            },
        )
    }

    /// Iterates mutably over the keys of each non-empty slot.
    pub(super) fn occupied_mut(&mut self) -> impl Iterator<Item = &mut Arc<SlotKeys>> {
        self.0.iter_mut().flatten().flat_map(|shelf| shelf.iter_mut()).flatten()
    }
}
