//! The share of the [ballast](Ballast) that each slot has, and its migration.
//!
//! Ballast is spread evenly over a set of slots. A slot's share migrates like one large key, which
//! exists only for the commands that move it: they list its [name](SlotShare::key_name), and RESTORE
//! receives its size as the payload.

use std::sync::Arc;

use crate::keys::ballast::Ballast;
use crate::keys::hash_tag::hash_tag;
use crate::keys::keyspace::Keyspace;
use sim_core::{Slot, SlotSet};

/// Starts a payload. No DUMP payload starts like this, because the first byte is not a value type.
const PAYLOAD_MARK: &[u8] = b"share:";

/// The ballast of one slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SlotShare {
    pub slot: Slot,
    pub ballast: Ballast,
}

impl SlotShare {
    /// Returns the name under which the share of `slot` migrates.
    #[must_use]
    pub fn key_name(slot: Slot) -> String {
        format!("data:{{{}}}:rest", hash_tag(slot))
    }

    /// Returns the payload for RESTORE.
    #[must_use]
    pub fn payload(self) -> Vec<u8> {
        let Ballast { bytes, save_speed, load_speed, is_nominal } = self.ballast;
        let fields = [bytes, save_speed, load_speed, is_nominal.into()];
        [PAYLOAD_MARK, fields.map(u64::to_be_bytes).as_flattened()].concat()
    }

    /// Parses the arguments of RESTORE. Returns `None` for an ordinary key.
    #[must_use]
    pub fn parse(key: &[u8], payload: &[u8]) -> Option<SlotShare> {
        let (fields, []) = payload.strip_prefix(PAYLOAD_MARK)?.as_chunks() else { return None };
        let fields = <[[u8; 8]; 4]>::try_from(fields).ok()?;
        let [bytes, save_speed, load_speed, is_nominal] = fields.map(u64::from_be_bytes);

        // Any client can send a payload.
        let speeds = Ballast::SPEED_MIN..=Ballast::SPEED_MAX;
        let is_valid = bytes <= Ballast::BYTES_MAX
            && speeds.contains(&save_speed)
            && speeds.contains(&load_speed);
        let ballast = Ballast { bytes, save_speed, load_speed, is_nominal: is_nominal != 0 };
        is_valid.then_some(SlotShare { slot: Slot::of_key(key), ballast })
    }
}

impl Keyspace {
    /// Replaces the ballast, and spreads it evenly over `slots`.
    pub fn spread_ballast(&mut self, ballast: Ballast, slots: &SlotSet) {
        self.ballast = ballast;
        self.ballast_slots = (!ballast.is_empty()).then(|| Arc::new(slots.clone()));
        self.journal.set_ballast(self.ballast, self.ballast_slots.clone());
    }

    /// Returns true if the ballast was set without its slots.
    #[must_use]
    pub fn has_unspread_ballast(&self) -> bool {
        !self.ballast.is_empty() && self.ballast_slots.is_none()
    }

    /// Returns true if a slot has a share of the ballast, or a key in any database.
    #[must_use]
    pub fn has_data_in(&self, slot: Slot) -> bool {
        self.total_in_slot(slot) > 0 || self.has_share(slot)
    }

    #[must_use]
    pub fn has_share(&self, slot: Slot) -> bool {
        self.ballast_slots.as_ref().is_some_and(|slots| slots.contains(slot))
    }

    #[must_use]
    pub fn share_of(&self, slot: Slot) -> Option<SlotShare> {
        let slots = self.ballast_slots.as_ref().filter(|slots| slots.contains(slot))?;
        let bytes = self.ballast.bytes / u64::from(slots.len());
        Some(SlotShare { slot, ballast: Ballast { bytes, ..self.ballast } })
    }

    /// Returns the share that migrates under the name `key`. Shares belong to database 0.
    #[must_use]
    pub fn share_named(&self, key: &[u8]) -> Option<SlotShare> {
        if self.ballast_slots.is_none() || self.selected() != 0 {
            return None;
        }
        self.share_of(Slot::of_key(key))
            .filter(|share| SlotShare::key_name(share.slot).as_bytes() == key)
    }

    /// Adds a share, unless the slot has one. The first share brings its speeds along.
    pub fn add_share(&mut self, share: SlotShare) {
        if self.has_share(share.slot) {
            return;
        }
        let bytes = (self.ballast.bytes + share.ballast.bytes).min(Ballast::BYTES_MAX);
        let kind = if self.ballast.is_empty() { share.ballast } else { self.ballast };
        self.ballast = Ballast { bytes, ..kind };
        Arc::make_mut(self.ballast_slots.get_or_insert_default()).insert(share.slot);
        self.journal.record_ballast_change();
    }

    /// Removes the share of a slot, and returns true if there was one.
    pub fn remove_share(&mut self, slot: Slot) -> bool {
        let Some(share) = self.share_of(slot) else { return false };
        self.ballast.bytes -= share.ballast.bytes;
        Arc::make_mut(self.ballast_slots.get_or_insert_default()).remove(slot);
        self.journal.record_ballast_change();
        true
    }

    pub(super) fn clear_ballast(&mut self) {
        self.ballast = Ballast::default();
        self.ballast_slots = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_ballast(bytes: u64, slots: &[u16]) -> Keyspace {
        let mut keys = Keyspace::default();
        let slots = slots.iter().copied().filter_map(Slot::new).collect();
        keys.spread_ballast(Ballast { bytes, save_speed: 7 << 20, ..Ballast::default() }, &slots);
        keys
    }

    #[test]
    fn moving_every_share_conserves_the_size() {
        let mut source = with_ballast(1_000, &[1, 2, 3]);
        let mut target = Keyspace::default();
        for slot in Slot::all().take(5) {
            let Some(share) = source.share_of(slot) else { continue };
            let name = SlotShare::key_name(slot);
            assert_eq!(source.share_named(name.as_bytes()), Some(share));
            let received = SlotShare::parse(name.as_bytes(), &share.payload()).unwrap();
            // A retry adds nothing.
            target.add_share(received);
            target.add_share(received);
            source.delete_slot(slot);
            assert!(target.has_data_in(slot) && !source.has_data_in(slot));
        }
        assert_eq!((source.ballast.bytes, target.ballast.bytes), (0, 1_000));
        assert_eq!(target.ballast.save_speed, 7 << 20);
    }

    #[test]
    fn a_rollback_undoes_a_move() {
        let mut keys = with_ballast(1_000, &[1, 2]);
        let slot = Slot::new(1).unwrap();
        keys.begin_journal();
        keys.remove_share(slot);
        assert!(keys.is_changed() && keys.take_touched());
        assert_eq!(keys.rolled_back().share_of(slot).unwrap().ballast.bytes, 500);
    }

    #[test]
    fn a_payload_without_a_speed_is_not_a_share() {
        let ballast = Ballast { bytes: 1, load_speed: 0, ..Ballast::default() };
        let payload = SlotShare { slot: Slot::LAST, ballast }.payload();
        assert_eq!(SlotShare::parse(b"key", &payload), None);
        assert_eq!(SlotShare::parse(b"key", &payload[..20]), None);
    }
}
