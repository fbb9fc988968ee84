//! Parked peers: dead peers that the cron redials in bulk.
//!
//! The cron redials every dead peer on every run (§3.1), and each attempt is refused within a round
//! trip. A parked peer keeps one link ID for all of its attempts, and only a mark says whether one is
//! in flight. The rest of the node sees the same links as it would without parking.

use crate::table::marks::{
    AWAITS_TIMEOUT, DIALLING, HAS_SLOTS, IN_BASELINE, NEEDS_LINK, PARKED, PING_PENDING,
};
use crate::table::prefetch::prefetch_slice;
use crate::table::{PeerIx, Table};
use crate::wire::link::LinkId;
use sim_core::{Millis, Span};

/// The engine's name for a port that refuses connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClosedPort(pub u32);

/// A connection attempt to a parked peer that has not been refused yet.
#[derive(Debug, Clone, Copy)]
pub struct Redial {
    pub peer: PeerIx,
    pub link: LinkId,
    pub port: ClosedPort,
    /// The position among the parked peers. They are dialled in this order.
    pub position: u16,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ParkedPeers {
    /// In iteration order.
    peers: Vec<ParkedPeer>,
    /// True if the order or an address has changed, so that the peers must not be dialled in bulk.
    is_stale: bool,
    /// The attempts in flight, which all began at `dialled_at`.
    attempts: Vec<Attempt>,
    dialled_at: Millis,
    /// A lower bound on the ping times of the unflagged peers that have [`AWAITS_TIMEOUT`].
    earliest_ping: Option<Millis>,
}

#[derive(Debug, Clone, Copy)]
struct ParkedPeer {
    ix: PeerIx,
    link: LinkId,
    port: ClosedPort,
    link_ctime: Millis,
}

#[derive(Debug, Clone, Copy)]
struct Attempt {
    position: u16,
    ix: PeerIx,
    /// The time until the refusal in microseconds, once it has been computed.
    round_trip: Option<u16>,
}

impl ParkedPeers {
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.peers.len()
    }

    #[inline]
    pub(super) fn dialled_at(&self) -> Millis {
        self.dialled_at
    }

    #[inline]
    pub(super) fn invalidate(&mut self) {
        self.is_stale = !self.peers.is_empty();
    }
}

impl Table {
    #[inline]
    pub(crate) fn parked_count(&self) -> usize {
        self.parked.len()
    }

    /// Returns true if the parked peers are exactly those that need a link.
    #[inline]
    pub(crate) fn are_unlinked_peers_parked(&self) -> bool {
        !self.parked.is_stale && self.parked.len() == self.counts.unlinked as usize
    }

    /// Parks a peer that needs a link. Call this in iteration order, starting with no parked peers.
    pub(crate) fn park(&mut self, ix: PeerIx, link: LinkId, port: ClosedPort) {
        let peer = &mut self.peers[ix.index()];
        peer.set_link(Some(link));
        self.parked.peers.push(ParkedPeer { ix, link, port, link_ctime: peer.link_ctime });
        self.marks[ix.index()].set(PARKED, true);
    }

    /// Unparks all peers. Returns the attempts in flight, whose links become ordinary ones, and adds
    /// the connections of the other peers to `free_connections`.
    pub(crate) fn unpark_all(&mut self, free_connections: &mut Vec<u32>) -> Vec<Redial> {
        let ParkedPeers { peers, attempts, .. } = std::mem::take(&mut self.parked);
        let mut attempts = attempts.iter().peekable();
        let mut in_flight = Vec::new();

        for (position, &parked) in (0..).zip(&peers) {
            self.restore_record(parked);
            let ParkedPeer { ix: peer, link, port, .. } = parked;
            if attempts.next_if(|attempt| attempt.position == position).is_some() {
                in_flight.push(Redial { peer, link, port, position });
            } else {
                free_connections.push(link.connection() as u32);
            }
        }
        in_flight
    }

    pub(crate) fn redial_on(&self, link: LinkId) -> Option<Redial> {
        let position = self.parked.peers.iter().position(|parked| parked.link == link)?;
        let ParkedPeer { ix: peer, port, .. } = self.parked.peers[position];
        Some(Redial { peer, link, port, position: position as u16 })
    }

    /// Unparks one peer, so that its link can be changed.
    #[cold]
    pub(super) fn unpark(&mut self, ix: PeerIx) {
        self.parked.invalidate();
        if let Some(&parked) = self.parked.peers.iter().find(|parked| parked.ix == ix) {
            self.restore_record(parked);
        }
    }

    fn restore_record(&mut self, ParkedPeer { ix, link_ctime, .. }: ParkedPeer) {
        let marks = &mut self.marks[ix.index()];
        if !marks.has(PARKED) {
            return;
        }

        let peer = &mut self.peers[ix.index()];
        peer.link_ctime = link_ctime;
        if marks.has(DIALLING) {
            self.counts.unlinked -= u32::from(marks.has(NEEDS_LINK));
            marks.set(NEEDS_LINK | IN_BASELINE, false);
        } else {
            peer.set_link(None);
        }
        marks.set(PARKED | DIALLING | AWAITS_TIMEOUT, false);
    }

    /// Dials the parked peers for which `should_dial`, given the time of the last attempt, returns
    /// true. Returns the number of attempts.
    #[inline]
    pub(crate) fn redial_parked(
        &mut self,
        now: Millis,
        mut should_dial: impl FnMut(PeerIx, Millis) -> bool,
    ) -> usize {
        let mut attempts = std::mem::take(&mut self.parked.attempts);
        debug_assert!(attempts.is_empty(), "the last attempts are still in flight");
        prefetch_slice(&self.parked.peers);
        self.prefetch_peer_states();

        for (position, parked) in self.parked.peers.iter_mut().enumerate() {
            if should_dial(parked.ix, parked.link_ctime) {
                parked.link_ctime = now;
                attempts.push(Attempt {
                    position: position as u16,
                    ix: parked.ix,
                    round_trip: None,
                });
            }
        }
        for attempt in &attempts {
            self.set_dialling(attempt.ix, true);
        }

        if !attempts.is_empty() {
            self.require_peer_checks();
        }
        self.parked.dialled_at = now;
        self.parked.attempts = attempts;
        self.parked.attempts.len()
    }

    #[inline(always)]
    fn set_dialling(&mut self, ix: PeerIx, is_dialling: bool) {
        let marks = &mut self.marks[ix.index()];
        marks.set(DIALLING, is_dialling);

        // With slots, a peer needs no link to be gossiped about.
        if !marks.has_all(HAS_SLOTS | PING_PENDING) {
            self.refresh_eligible(ix, is_dialling);
        }
    }

    /// Ends the attempts for which `is_refused` returns true, given their round trip and position.
    /// Returns true if any are left.
    #[inline]
    pub(crate) fn end_redials(
        &mut self,
        round_trip: impl Fn(ClosedPort) -> u16,
        is_refused: impl Fn(Span, u16) -> bool,
    ) -> bool {
        let mut attempts = std::mem::take(&mut self.parked.attempts);
        for attempt in attempts.iter_mut().filter(|attempt| attempt.round_trip.is_none()) {
            let port = self.parked.peers[usize::from(attempt.position)].port;
            attempt.round_trip = Some(round_trip(port));
        }

        let mut in_order = Vec::new();
        attempts.retain(|&attempt| {
            let elapsed = Span(attempt.round_trip.unwrap_or_default().into());
            if !is_refused(elapsed, attempt.position) {
                return true;
            }
            if self.is_order_significant(attempt.ix) {
                in_order.push(attempt);
            } else {
                self.set_dialling(attempt.ix, false);
            }
            false
        });

        in_order.sort_unstable_by_key(|attempt| (attempt.round_trip, attempt.position));
        for attempt in in_order {
            self.set_dialling(attempt.ix, false);
        }
        self.parked.attempts = attempts;
        !self.parked.attempts.is_empty()
    }

    /// Ends all attempts. Round trips are only computed where the order of the refusals matters.
    #[inline]
    pub(crate) fn end_all_redials(&mut self, round_trip: impl Fn(ClosedPort) -> u16) {
        let mut attempts = std::mem::take(&mut self.parked.attempts);
        attempts.retain(|attempt| {
            let is_significant = self.is_order_significant(attempt.ix);
            if !is_significant {
                self.set_dialling(attempt.ix, false);
            }
            is_significant
        });
        self.parked.attempts = attempts;
        self.end_redials(round_trip, |_, _| true);
    }

    /// Returns true if losing its link may move a peer to or from the list of slow-path peers. The
    /// order of that list affects the gossip samples.
    #[inline(always)]
    fn is_order_significant(&self, ix: PeerIx) -> bool {
        let marks = self.marks[ix.index()];
        if marks.has(PING_PENDING) {
            return false;
        }
        let stays_on_fast_path =
            marks.has(HAS_SLOTS) && self.hot_state.fast_path_offset(ix).is_some();
        self.is_healthy(ix) && !stays_on_fast_path
    }

    /// Returns the parked peers that have a link at the moment, sorted by index.
    pub(super) fn dialling_peers(&self) -> Vec<PeerIx> {
        let peers = self.parked.attempts.iter().map(|attempt| attempt.ix);
        let mut peers = Vec::from_iter(peers.filter(|ix| self.marks[ix.index()].has(DIALLING)));
        peers.sort_unstable();
        peers
    }

    /// Records that the cron has checked a peer. The cron can skip a parked peer with a pending ping
    /// until that ping times out: a refused link is never old enough to be reconnected (§7.4).
    #[inline]
    pub(crate) fn note_checked(&mut self, ix: PeerIx) {
        let marks = &mut self.marks[ix.index()];
        if !marks.has_all(PARKED | PING_PENDING) {
            return;
        }
        marks.set(AWAITS_TIMEOUT, true);

        if !self.flags(ix).is_failing() {
            let ping_sent = self.ping_sent(ix);
            let earliest = self.parked.earliest_ping.get_or_insert(ping_sent);
            *earliest = ping_sent.min(*earliest);
        }
    }

    /// Removes the parked peers that need no check. Pings before `timeout_cutoff` have timed out.
    #[inline]
    pub(super) fn remove_waiting_peers(&mut self, timeout_cutoff: Millis, peers: &mut Vec<PeerIx>) {
        if self.parked.peers.is_empty() {
            return;
        }
        if self.parked.earliest_ping.take_if(|earliest| *earliest < timeout_cutoff).is_some() {
            for parked in &self.parked.peers {
                if !self.hot_state.flags(parked.ix).is_failing() {
                    self.marks[parked.ix.index()].set(AWAITS_TIMEOUT, false);
                }
            }
        }

        // Without a link, a peer cannot be pinged either.
        peers.retain(|ix| {
            let marks = self.marks[ix.index()];
            let is_idle = marks.has(PARKED) & !marks.has(DIALLING | PING_PENDING);
            !(marks.has(AWAITS_TIMEOUT) | is_idle)
        });
    }
}
