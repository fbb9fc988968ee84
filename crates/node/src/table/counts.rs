//! Setters that maintain the table's derived state: the [`PeerCounts`] and each peer's `HEALTHY`
//! and `ELIGIBLE` bits.

use std::sync::Arc;

use crate::table::marks::{
    AWAITS_TIMEOUT, HAS_SLOTS, IN_BASELINE, NEEDS_LINK, PARKED, PING_PENDING, REPORTED,
};
use crate::table::reports::FailReport;
use crate::table::{PeerIx, Table, whole_seconds};
use crate::wire::flags::Flags;
use crate::wire::link::LinkId;
use sim_core::{Millis, SlotSet};

/// Node counts that let the cron check for pending work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct PeerCounts {
    /// The number of nodes that need an outbound link (§3.1).
    pub(crate) unlinked: u32,
    /// The number of nodes in handshake.
    pub(crate) handshakes: u32,
    /// The number of PFAIL nodes with a known address (§7.2).
    pub(crate) pfail: u32,
}

/// Counts of the nodes that own slots (§6.6).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct OwnerCounts {
    pub(crate) masters: u32,
    pub(crate) reachable: u32,
    /// The owners that are marked as FAIL, even if they are flagged as replicas.
    pub(crate) failed: u32,
}

impl OwnerCounts {
    pub(super) fn add(&mut self, flags: Flags) {
        self.masters += u32::from(flags.is_master());
        self.reachable += u32::from(flags.is_master() && !flags.is_failing());
        self.failed += u32::from(flags.any(Flags::FAIL));
    }

    pub(super) fn remove(&mut self, flags: Flags) {
        self.masters -= u32::from(flags.is_master());
        self.reachable -= u32::from(flags.is_master() && !flags.is_failing());
        self.failed -= u32::from(flags.any(Flags::FAIL));
    }
}

/// The cron never connects to nodes with any of these flags (§3.1).
const NO_CONNECT_FLAGS: Flags = Flags(Flags::MYSELF.0 | Flags::NOADDR.0);

const FAILING: Flags = Flags(Flags::PFAIL.0 | Flags::FAIL.0);

#[inline]
fn is_eligible(flags: Flags, has_link_or_slots: bool) -> bool {
    has_link_or_slots & !flags.any(Flags::MYSELF | Flags::PFAIL | Flags::HANDSHAKE | Flags::NOADDR)
}

impl PeerCounts {
    pub(super) fn for_peer(flags: Flags, linked: bool) -> PeerCounts {
        let hidden = flags.any(NO_CONNECT_FLAGS);
        PeerCounts {
            unlinked: u32::from(!hidden && !linked),
            handshakes: u32::from(flags.any(Flags::HANDSHAKE)),
            pfail: u32::from(!hidden && flags.any(Flags::PFAIL)),
        }
    }

    pub(super) fn replace(&mut self, old: PeerCounts, new: PeerCounts) {
        self.unlinked = self.unlinked - old.unlinked + new.unlinked;
        self.handshakes = self.handshakes - old.handshakes + new.handshakes;
        self.pfail = self.pfail - old.pfail + new.pfail;
    }
}

impl Table {
    /// Returns the node counts that the cron uses to check for pending work.
    #[must_use]
    #[inline]
    pub(crate) fn counts(&self) -> PeerCounts {
        self.counts
    }

    pub(crate) fn owners(&self) -> OwnerCounts {
        self.owners
    }

    pub(crate) fn set_flags(&mut self, ix: PeerIx, flags: Flags) {
        self.change_flags(ix, self.flags(ix) | flags);
    }

    pub(crate) fn clear_flags(&mut self, ix: PeerIx, flags: Flags) {
        self.change_flags(ix, self.flags(ix).without(flags));
    }

    /// Sets or clears the outbound link to a node.
    #[inline(always)]
    pub fn set_link(&mut self, ix: PeerIx, link: Option<LinkId>) {
        if self.marks[ix.index()].has(PARKED) {
            self.unpark(ix);
        }

        let flags = self.flags(ix);
        let needs_link = link.is_none() && !flags.any(NO_CONNECT_FLAGS);
        let marks = &mut self.marks[ix.index()];
        self.counts.unlinked =
            self.counts.unlinked - u32::from(marks.has(NEEDS_LINK)) + u32::from(needs_link);
        marks.set(NEEDS_LINK, needs_link);
        marks.set(IN_BASELINE, false);

        self.refresh_eligible(ix, link.is_some());
        self.peers[ix.index()].set_link(link);
        if link.is_some() {
            self.note_silence_of(ix);
        }
    }

    #[inline(always)]
    pub(super) fn refresh_eligible(&mut self, ix: PeerIx, has_link: bool) {
        let has_slots = self.marks[ix.index()].has(HAS_SLOTS);
        self.hot_state.set_eligible(ix, is_eligible(self.flags(ix), has_link | has_slots));
    }

    /// Initialises a node's link and last pong time to their steady-state values.
    pub(crate) fn init_steady_state(
        &mut self,
        ix: PeerIx,
        link: Option<LinkId>,
        pong_time: Millis,
    ) {
        self.set_link(ix, link);
        self.set_pong_received(ix, pong_time);
        self.peer_mut(ix).data_received = pong_time;
    }

    pub(super) fn store_flags(&mut self, ix: PeerIx, flags: Flags) {
        let has_initial_flags = !self.shares_names || self.names.initial_flags(ix) == Some(flags);
        self.hot_state.set_flags(ix, flags, has_initial_flags);
        self.require_peer_checks();
        let needs_link = !self.has_ordinary_link(ix) && !flags.any(NO_CONNECT_FLAGS);
        let marks = &mut self.marks[ix.index()];
        marks.set(NEEDS_LINK, needs_link);
        marks.set(AWAITS_TIMEOUT, false);
        if marks.has(PARKED) && !needs_link {
            self.parked.invalidate();
        }
    }

    fn change_flags(&mut self, ix: PeerIx, flags: Flags) {
        let before = self.flags(ix);
        let linked = self.has_ordinary_link(ix);
        self.store_flags(ix, flags);
        self.counts
            .replace(PeerCounts::for_peer(before, linked), PeerCounts::for_peer(flags, linked));
        if self.peer(ix).slot_count > 0 {
            self.owners.remove(before);
            self.owners.add(flags);
        }
        if before != flags {
            self.topology_revision += 1;
            self.failure_changes += u64::from(before.without(FAILING) == flags.without(FAILING));
            if (before | flags).any(Flags::PFAIL) {
                self.invalidate_suspect(ix);
            }
        }
        self.hot_state.set_status(ix, self.compute_eligible(ix), self.compute_healthy(ix));
    }

    /// Returns true if a node can be included in gossip (§4.4).
    #[inline]
    pub(crate) fn is_eligible(&self, ix: PeerIx) -> bool {
        self.hot_state.is_eligible(ix)
    }

    /// Computes whether a node can be included in gossip, bypassing the cached bit.
    #[inline]
    pub(super) fn compute_eligible(&self, ix: PeerIx) -> bool {
        is_eligible(self.flags(ix), self.link(ix).is_some() || self.peer(ix).slot_count > 0)
    }

    /// Computes the value that [`Table::is_healthy`] caches.
    #[inline]
    pub(super) fn compute_healthy(&self, ix: PeerIx) -> bool {
        !self.marks[ix.index()].has(PING_PENDING | REPORTED) && !self.flags(ix).is_failing()
    }

    #[inline]
    pub(super) fn refresh_healthy(&mut self, ix: PeerIx) {
        self.hot_state.set_healthy(ix, self.compute_healthy(ix));
    }

    /// Sets the time of the pending ping, or clears it with `Millis::NEVER`.
    #[inline(always)]
    pub(crate) fn set_ping_sent(&mut self, ix: PeerIx, time: Millis) {
        self.note_ping_or_pong(ix);
        self.peers[ix.index()].ping_sent = time;
        self.ping_secs[ix.index()] = whole_seconds(time);
        let marks = &mut self.marks[ix.index()];
        marks.set(PING_PENDING, !time.is_never());
        marks.set(IN_BASELINE | AWAITS_TIMEOUT, false);
        self.refresh_healthy(ix);
        self.note_silence(if time.is_never() { self.pong_received(ix) } else { time });
    }

    /// Records a pong received directly from a node.
    #[inline(always)]
    pub(crate) fn set_pong_received(&mut self, ix: PeerIx, time: Millis) {
        self.note_ping_or_pong(ix);
        self.peer_mut(ix).direct_pong_time = time;
        self.hot_state.set_pong(ix, whole_seconds(time));
        self.note_silence(time);
    }

    /// Updates a node's pong time with a value from gossip, if that value is more recent (§5.9.2).
    #[inline]
    pub(crate) fn advance_pong(&mut self, ix: PeerIx, seconds: u32) {
        self.note_ping_or_pong(ix);
        self.hot_state.advance_pong(ix, seconds);
    }

    /// Returns true if a node has any failure reports, including expired ones that have not been
    /// purged yet (§6.4).
    #[must_use]
    #[inline]
    pub(crate) fn is_reported(&self, ix: PeerIx) -> bool {
        self.marks[ix.index()].has(REPORTED)
    }

    /// Returns the failure reports about a node in order of arrival, including expired ones that
    /// have not been purged yet (§6.4).
    #[must_use]
    pub fn fail_reports(&self, ix: PeerIx) -> Vec<FailReport> {
        self.reports.list(ix, |_| true)
    }

    /// Returns the [reports](Self::fail_reports) about a node from the selected reporters.
    pub(crate) fn reports_from(
        &self,
        ix: PeerIx,
        is_selected: impl Fn(PeerIx) -> bool,
    ) -> Vec<FailReport> {
        self.reports.list(ix, is_selected)
    }

    /// Returns the number of [reports](Self::fail_reports) about a node.
    #[inline]
    pub(crate) fn report_count(&self, ix: PeerIx) -> u32 {
        self.reports.count(ix)
    }

    /// Adds or refreshes a failure report. Returns true if it is new.
    #[inline]
    pub(crate) fn put_report(&mut self, ix: PeerIx, report: FailReport) -> bool {
        let is_new = self.reports.upsert(ix, report);
        if is_new && !self.is_reported(ix) {
            self.refresh_reported(ix);
        }
        is_new
    }

    /// Removes a failure report. Returns true if there was one.
    #[inline]
    pub(crate) fn remove_report(&mut self, ix: PeerIx, reporter: PeerIx) -> bool {
        if !self.is_reported(ix) {
            return false;
        }
        let was_stored = self.reports.remove(ix, reporter);
        if was_stored && self.report_count(ix) == 0 {
            self.refresh_reported(ix);
        }
        was_stored
    }

    /// Removes and returns the reports about a node that are older than `cutoff`.
    #[inline]
    pub(crate) fn expire_reports(&mut self, ix: PeerIx, cutoff: Millis) -> Vec<FailReport> {
        if !self.reports.may_have_older(ix, cutoff) {
            return Vec::new();
        }
        let expired = self.reports.remove_older(ix, cutoff);
        self.refresh_reported(ix);
        expired
    }

    fn refresh_reported(&mut self, ix: PeerIx) {
        let is_reported = self.report_count(ix) > 0;
        self.marks[ix.index()].set(REPORTED, is_reported);
        self.refresh_healthy(ix);
    }

    #[inline]
    pub(crate) fn has_slots(&self, ix: PeerIx) -> bool {
        self.marks[ix.index()].has(HAS_SLOTS)
    }

    /// Sets a node's slots and their count.
    pub(crate) fn set_slots(&mut self, ix: PeerIx, slots: Arc<SlotSet>, count: u16) {
        self.peer_mut(ix).slots = slots;
        self.set_slot_count(ix, count);
    }

    /// Sets the number of slots that a node owns.
    pub fn set_slot_count(&mut self, ix: PeerIx, count: u16) {
        let old = std::mem::replace(&mut self.peer_mut(ix).slot_count, count);
        if (old == 0) != (count == 0) {
            self.marks[ix.index()].set(HAS_SLOTS, count > 0);
            let flags = self.flags(ix);
            if count == 0 {
                self.owners.remove(flags);
            } else {
                self.owners.add(flags);
            }
            self.topology_revision += 1;
            self.hot_state.set_eligible(ix, self.compute_eligible(ix));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::Lab;
    use crate::table::tests::filled;

    #[test]
    fn counts_follow_flags_and_links() {
        let (mut table, _, peers) = filled(3, 1);
        assert_eq!(table.counts(), PeerCounts { unlinked: 3, handshakes: 0, pfail: 0 });
        table.set_flags(peers[0], Flags::MYSELF);
        table.set_link(peers[1], Some(LinkId(4)));
        table.set_flags(peers[1], Flags::PFAIL | Flags::HANDSHAKE);
        assert_eq!(table.counts(), PeerCounts { unlinked: 1, handshakes: 1, pfail: 1 });
        table.set_flags(peers[1], Flags::NOADDR);
        table.set_link(peers[1], None);
        assert_eq!(table.counts(), PeerCounts { unlinked: 1, handshakes: 1, pfail: 0 });
        table.remove(peers[2]);
        table.clear_flags(peers[1], Flags::NOADDR | Flags::HANDSHAKE);
        assert_eq!(table.counts(), PeerCounts { unlinked: 1, handshakes: 0, pfail: 1 });
    }

    #[test]
    fn gossip_overrides_pong_only_with_later_second_5_9_2() {
        let (mut table, _, peers) = filled(1, 1);
        table.set_pong_received(peers[0], Millis(7_654));
        table.advance_pong(peers[0], 7);
        assert_eq!(table.pong_received(peers[0]), Millis(7_654));
        table.advance_pong(peers[0], 8);
        assert_eq!(table.pong_received(peers[0]), Millis(8_000));
        table.set_pong_received(peers[0], Millis(7_700));
        assert_eq!(
            table.pong_received(peers[0]),
            Millis(7_700),
            "a direct pong should override gossip"
        );
    }

    #[test]
    fn pinged_reported_or_failing_node_is_not_healthy() {
        let (mut table, _, peers) = filled(1, 1);
        let ix = peers[0];
        assert!(table.is_healthy(ix));
        table.set_ping_sent(ix, Millis(5));
        assert!(!table.is_healthy(ix));
        table.set_ping_sent(ix, Millis::NEVER);
        table.set_flags(ix, Flags::FAIL);
        assert!(!table.is_healthy(ix));
        table.clear_flags(ix, Flags::FAIL);
        table.put_report(ix, FailReport { reporter: ix, time: Millis(1) });
        assert!(!table.is_healthy(ix));
        table.remove_report(ix, ix);
        assert!(table.is_healthy(ix));
    }

    #[test]
    fn audit_detects_stale_master_counts() {
        Lab::converged().assert_audit_detects(0, "wrong counts of slot owners", |node| {
            node.bus.table.owners.masters += 1;
        });
    }

    #[test]
    fn gossip_eligibility_needs_link_or_slots_4_4() {
        let (mut table, _, peers) = filled(1, 1);
        let ix = peers[0];
        assert!(!table.hot_state.is_eligible(ix));
        table.set_link(ix, Some(LinkId(2)));
        assert!(table.hot_state.is_eligible(ix));
        table.set_link(ix, None);
        table.set_slot_count(ix, 1);
        assert!(table.hot_state.is_eligible(ix));
        table.set_slot_count(ix, 0);
        assert!(!table.hot_state.is_eligible(ix));
        table.set_link(ix, Some(LinkId(2)));
        for flag in [Flags::MYSELF, Flags::PFAIL, Flags::HANDSHAKE, Flags::NOADDR] {
            table.set_flags(ix, flag);
            assert!(!table.hot_state.is_eligible(ix));
            table.clear_flags(ix, flag);
        }
        table.set_flags(ix, Flags::FAIL);
        assert!(table.hot_state.is_eligible(ix), "FAIL nodes should be eligible");
    }
}
