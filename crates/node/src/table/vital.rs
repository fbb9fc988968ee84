//! The per-peer state that gossip and the cron scan, stored in compact parallel arrays.
//!
//! In a 1,000-node cluster, every packet describes 100 peers and every node checks all its peers
//! ten times a second. Simulation speed therefore depends on keeping this state small and scanning
//! it sequentially.
//!
//! Almost all peers are on the fast path: gossip can only advance their pong time, and the cron
//! only has to ping them. These are processed in bulk. The remaining peers are kept in a list and
//! processed one at a time.

use std::collections::BTreeMap;

use crate::table::PeerIx;
use crate::table::chance::{Chance, Chances};
use crate::table::traits::{BUCKET_MAX, CALM, FIT, ODD, SETTLED, Trait, USUAL};
use crate::wire::flags::Flags;
use crate::wire::section::{Briefs, Gossip, NEVER_SEEN};

/// The granularity of the base time for pong offsets. When an offset overflows a byte, the base
/// moves to the second most recent multiple of this value, so nodes with similar clocks almost
/// always share a base.
const BASE_STEP: u32 = 128;

/// The hot state of all peers in a table.
#[derive(Debug, Clone, Default)]
pub(super) struct Vitals {
    traits: Vec<Trait>,
    /// Each peer's last pong, in seconds after `base`. A value up to [`NEVER_SEEN`] means that the
    /// pong is older than the base or never happened.
    pulses: Vec<u8>,
    /// The Unix time, in seconds, that pong offsets are relative to.
    base: u32,
    flags: Vec<Flags>,
    /// Pong times from before `base`, in seconds. This is almost always empty.
    old: BTreeMap<PeerIx, u32>,
    /// The slow-path peers. A peer that was added only because of an old pong may still be listed
    /// after a newer one.
    odd: Vec<PeerIx>,
    /// Each slow-path peer's position in the slow-path list.
    places: Vec<u16>,
    /// A lower bound on the pong times of all fast-path peers, in seconds.
    earliest: u32,
    /// Scratch space for the pong offsets that a bulk operation has to restore.
    kept: Vec<u8>,
    /// The probability of each fast-path peer being selected in the bulk pass.
    chances: Chances,
}

impl Vitals {
    /// Resets a peer's state, growing the arrays if the index is new.
    pub(super) fn reset(&mut self, ix: PeerIx) {
        let at = ix.index();
        if at == self.traits.len() {
            self.traits.push(Trait::default());
            self.pulses.push(0);
            self.flags.push(Flags::NONE);
            self.places.push(0);
            self.chances.push();
            // Reserve now, so that moving a peer to the slow path never allocates.
            let peers = self.traits.len();
            self.odd.reserve(peers - self.odd.len());
            self.kept.reserve(peers - self.kept.len());
        }
        self.pulses[at] = 0;
        self.old.remove(&ix);
        self.change(ix, |own| own.set(SETTLED, false));
    }

    /// Returns the Unix time that pong offsets are relative to.
    #[inline]
    pub(super) fn base(&self) -> u32 {
        self.base
    }

    /// Modifies a peer's bits and moves it between the fast and slow paths as needed.
    #[inline(always)]
    fn change(&mut self, ix: PeerIx, change: impl FnOnce(&mut Trait)) {
        let at = ix.index();
        let own = &mut self.traits[at];
        let before = *own;
        change(own);
        let settled = own.is_settled();
        if before.has(ODD) && own.bucket_len() > 0 && !settled {
            return;
        }
        let tells = self.pulses[at] > NEVER_SEEN || !self.old.contains_key(&ix);
        own.set(ODD, own.bucket_len() > 0 && !(settled && tells));
        let after = *own;
        if before.is_plain() != after.is_plain() {
            self.chances.set(ix, after.is_plain().then_some(after.bucket_len()));
            self.earliest = self.earliest.min(self.pulse(ix));
        }
        if before.has(ODD) != after.has(ODD) {
            self.list(ix, after.has(ODD));
        }
    }

    /// Adds a peer to the slow-path list or removes it.
    fn list(&mut self, ix: PeerIx, odd: bool) {
        if odd {
            self.places[ix.index()] = self.odd.len() as u16;
            self.odd.push(ix);
            return;
        }
        let place = self.places[ix.index()];
        self.odd.swap_remove(usize::from(place));
        if let Some(moved) = self.odd.get(usize::from(place)) {
            self.places[moved.index()] = place;
        }
    }

    #[inline]
    pub(super) fn flags(&self, ix: PeerIx) -> Flags {
        self.flags[ix.index()]
    }

    /// Sets a peer's flags. `usual` is false if they differ from those that compact gossip implies.
    pub(super) fn set_flags(&mut self, ix: PeerIx, flags: Flags, usual: bool) {
        self.flags[ix.index()] = flags;
        self.change(ix, |own| own.set(USUAL, usual));
    }

    #[inline]
    pub(super) fn is_calm(&self, ix: PeerIx) -> bool {
        self.traits[ix.index()].has(CALM)
    }

    #[inline]
    pub(super) fn set_calm(&mut self, ix: PeerIx, calm: bool) {
        self.change(ix, |own| own.set(CALM, calm));
    }

    #[inline]
    pub(super) fn is_fit(&self, ix: PeerIx) -> bool {
        self.traits[ix.index()].has(FIT)
    }

    /// Sets a peer's eligible and healthy bits together.
    #[inline]
    pub(super) fn settle(&mut self, ix: PeerIx, fit: bool, calm: bool) {
        self.change(ix, |own| {
            own.set(FIT, fit);
            own.set(CALM, calm);
        });
    }

    #[inline]
    pub(super) fn set_fit(&mut self, ix: PeerIx, fit: bool) {
        self.change(ix, |own| own.set(FIT, fit));
    }

    /// Sets a peer's bucket length, where 0 means that it is not in the table. The length saturates
    /// at 15, which does not happen in practice with a load factor of at most 1.
    pub(super) fn set_bucket_len(&mut self, ix: PeerIx, bucket_len: usize) {
        debug_assert!(bucket_len <= usize::from(BUCKET_MAX), "the hash chain is too long");
        let bucket_len = u8::try_from(bucket_len).unwrap_or(BUCKET_MAX).min(BUCKET_MAX);
        self.chances.start_over();
        self.change(ix, |own| own.set_bucket_len(bucket_len));
    }

    /// Returns the time of a peer's last pong in whole seconds.
    #[inline]
    pub(super) fn pulse(&self, ix: PeerIx) -> u32 {
        match self.pulses[ix.index()] {
            0..=NEVER_SEEN => self.old.get(&ix).copied().unwrap_or(0),
            pulse => self.base + u32::from(pulse),
        }
    }

    /// Converts a Unix time to a pong offset, or returns `None` if it is out of range.
    #[inline]
    fn after_base(&self, seconds: u32) -> Option<u8> {
        u8::try_from(seconds.wrapping_sub(self.base)).ok().filter(|&pulse| pulse > NEVER_SEEN)
    }

    pub(super) fn set_pulse(&mut self, ix: PeerIx, seconds: u32) {
        if seconds > self.base.saturating_add(u32::from(u8::MAX)) {
            self.move_base((seconds & !(BASE_STEP - 1)).saturating_sub(BASE_STEP));
        }
        self.put_pulse(ix, seconds);
    }

    fn put_pulse(&mut self, ix: PeerIx, seconds: u32) {
        let pulse = self.after_base(seconds);
        self.earliest = self.earliest.min(seconds);
        self.pulses[ix.index()] = pulse.unwrap_or(0);
        if pulse.is_none() && seconds > 0 {
            self.old.insert(ix, seconds);
        } else if !self.old.is_empty() {
            self.old.remove(&ix);
        }
        self.change(ix, |_| {});
    }

    /// Advances a peer's pong time. Earlier times are ignored.
    #[inline]
    pub(super) fn advance_pulse(&mut self, ix: PeerIx, seconds: u32) {
        if let Some(pulse) = self.after_base(seconds) {
            let own = &mut self.pulses[ix.index()];
            *own = pulse.max(*own);
        } else if seconds > self.pulse(ix) {
            self.set_pulse(ix, seconds);
        }
    }

    #[cold]
    fn move_base(&mut self, base: u32) {
        let before = std::mem::replace(&mut self.base, base);
        for at in 0..self.pulses.len() {
            let seconds = match self.pulses[at] {
                0..=NEVER_SEEN => self.old.get(&PeerIx(at as u16)).copied().unwrap_or(0),
                pulse => before + u32::from(pulse),
            };
            self.put_pulse(PeerIx(at as u16), seconds);
        }
    }

    /// Returns the bits and pong offsets of all peers, for sampling.
    #[inline]
    pub(super) fn lots(&self) -> (&[Trait], &[u8]) {
        (&self.traits, &self.pulses)
    }

    #[inline]
    pub(super) fn all_flags(&self) -> &[Flags] {
        &self.flags
    }

    /// Returns a peer's pong offset, or `None` if it is on the slow path.
    #[inline]
    pub(super) fn plain_pulse(&self, ix: PeerIx) -> Option<u8> {
        self.traits[ix.index()].is_plain().then(|| self.pulses[ix.index()])
    }

    /// Computes the selection probabilities for a sample of `wanted` peers, unless they are cached.
    #[inline]
    pub(super) fn weigh(&mut self, wanted: usize) {
        if !self.chances.are_for(wanted) {
            self.chances.work_out(wanted, &self.traits);
        }
    }

    /// Returns the selection probability of each peer. Slow-path peers have zero.
    #[inline]
    pub(super) fn chances(&self) -> &[Chance] {
        self.chances.all()
    }

    /// Iterates over the slow-path peers and their selection probabilities.
    #[inline]
    pub(super) fn odd_chances(&self) -> impl Iterator<Item = (PeerIx, Chance)> + '_ {
        self.odd
            .iter()
            .map(|&ix| (ix, self.chances.of_bucket_len(self.traits[ix.index()].bucket_len())))
    }

    /// Returns the highest pong offset that corresponds to `second` or earlier.
    #[inline]
    pub(super) fn latest_pulse(&self, second: u32) -> u8 {
        second.saturating_sub(self.base).clamp(u32::from(NEVER_SEEN), 255) as u8
    }

    /// Returns the slow-path peers.
    #[inline]
    pub(super) fn odd(&self) -> &[PeerIx] {
        &self.odd
    }

    /// Returns true if all fast-path peers are known to have replied after `second`.
    #[inline]
    pub(super) fn none_before(&self, second: u32) -> bool {
        second < self.earliest
    }

    /// Recomputes the oldest pong time among fast-path peers. It stays valid as a lower bound,
    /// because pong times only advance.
    pub(super) fn look_for_earliest(&mut self) {
        self.kept.clear();
        for &ix in &self.odd {
            self.kept.push(std::mem::replace(&mut self.pulses[ix.index()], u8::MAX));
        }
        let earliest = self.pulses.iter().fold(u8::MAX, |earliest, &pulse| earliest.min(pulse));
        for (&ix, &kept) in self.odd.iter().zip(&self.kept) {
            self.pulses[ix.index()] = kept;
        }
        self.earliest = match earliest {
            0..=NEVER_SEEN => 0,
            pulse => self.base + u32::from(pulse),
        };
    }

    /// Returns true if [`silent_since`](Vitals::silent_since) would include this peer.
    #[inline]
    pub(super) fn is_silent(&self, ix: PeerIx, latest: u8) -> bool {
        self.pulses[ix.index()] <= latest || self.traits[ix.index()].has(ODD)
    }

    /// Collects the slow-path peers and the peers whose last pong was at or before `second`.
    #[inline]
    pub(super) fn silent_since(&mut self, second: u32, silent: &mut Vec<PeerIx>) {
        silent.clear();
        silent.extend_from_slice(&self.odd);
        let limit = self.latest_pulse(second);
        for (run, pulses) in self.pulses.chunks(RUN).enumerate() {
            if pulses.iter().fold(u8::MAX, |earliest, &pulse| earliest.min(pulse)) > limit {
                continue;
            }
            let places = (run * RUN..).map(|at| PeerIx(at as u16)).zip(pulses);
            let early = places.filter(|(_, pulse)| **pulse <= limit).map(|(ix, _)| ix);
            silent.extend(early.filter(|ix| self.traits[ix.index()].is_plain()));
        }
    }

    /// Merges entries about healthy peers, stopping at the first one that needs the slow path.
    /// Returns the number merged. Pong times after `limit` are ignored.
    #[inline]
    pub(super) fn merge(&mut self, by_node: &[u16], gossip: &[Gossip], limit: u32) -> usize {
        for (merged, entry) in gossip.iter().enumerate() {
            let Some(&at) = by_node.get(entry.node.0 as usize) else { return merged };
            let Some(pulse) = self.after_base(entry.pong_received) else { return merged };
            let calm = self.traits.get(usize::from(at)).is_some_and(|own| own.has(CALM));
            if !calm || entry.flags.is_failing() {
                return merged;
            }
            let own = &mut self.pulses[usize::from(at)];
            *own = if entry.pong_received <= limit { pulse.max(*own) } else { *own };
        }
        gossip.len()
    }

    /// Merges compact gossip that uses this table's indices. Entries that need the slow path are
    /// appended to `rest`. Pong times after `limit` are ignored.
    #[inline]
    pub(super) fn merge_briefs(&mut self, briefs: &Briefs, limit: u32, rest: &mut Vec<Gossip>) {
        if briefs.base != self.base || briefs.base + u32::from(briefs.newest) > limit {
            rest.extend(briefs.iter());
            return;
        }
        self.kept.clear();
        for &ix in &self.odd {
            self.kept.push(self.pulses[ix.index()]);
        }
        for (own, told) in self.pulses.iter_mut().zip(&briefs.pulses) {
            *own = (*told).max(*own);
        }
        for (&ix, &kept) in self.odd.iter().zip(&self.kept) {
            if !self.traits[ix.index()].has(CALM) {
                self.pulses[ix.index()] = kept;
                rest.extend(briefs.entry(ix));
            }
        }
    }
}

/// The number of pong offsets scanned per chunk.
pub(super) const RUN: usize = 64;

#[cfg(test)]
mod tests;
