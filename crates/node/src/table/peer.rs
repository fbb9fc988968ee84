//! What a process knows of one node (§2.1).

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::table::PeerIx;
use crate::wire::link::LinkId;
use crate::wire::packet::Epoch;
use sim_store::slot::SlotSet;
use sim_store::time::Millis;

/// What a packet of a node, or to it, touches: one cache line.
#[derive(Debug, Clone)]
#[repr(align(64))]
pub struct Peer {
    /// When the oldest unanswered ping left; never = none is pending.
    pub(super) ping_sent: Millis,
    /// When it last answered me.
    pub(super) answered: Millis,
    /// When anything last came from it, on any link (§5.1.4).
    pub data_received: Millis,
    /// When my outbound link to it was made.
    pub link_ctime: Millis,
    /// Its configEpoch.
    pub config_epoch: Epoch,
    /// The replication offset it last announced.
    pub repl_offset: u64,
    /// The slots I assign to it.
    pub slots: Arc<SlotSet>,
    /// The connection that is my outbound link to it, or `NO_LINK`; and `REPORTED` if any report says that it fails
    /// (see [`PeerHistory::fail_reports`]).
    link: u32,
    /// Its master; `NOBODY` = it has none, or I do not know it.
    replica_of: u16,
    /// How many slots I assign to it; see [`set_slot_count`](super::Table::set_slot_count).
    pub slot_count: u16,
}

/// What is seldom needed.
#[derive(Debug, Clone)]
pub struct PeerHistory {
    /// When this record was made.
    pub ctime: Millis,
    /// When it was marked FAIL.
    pub fail_time: Millis,
    /// When I last voted for a replica of it.
    pub voted_time: Millis,
    /// Since when it has no working replica (§8.7).
    pub orphaned_time: Millis,
    /// Its replicas, in the order in which they were added (§2.4).
    pub(super) replicas: Vec<PeerIx>,
    /// The nodes that report its failure, in order of arrival (§6.4).
    pub(super) fail_reports: Vec<FailReport>,
}

/// A master's word that a node fails (§6.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FailReport {
    /// The reporter.
    pub reporter: PeerIx,
    /// When it last said so.
    pub time: Millis,
}

/// What is seldom needed of all nodes: kept only for those that have something to tell.
#[derive(Debug, Clone)]
pub(super) struct Histories {
    /// That of all others.
    usual: PeerHistory,
    told: BTreeMap<PeerIx, PeerHistory>,
}

const REPORTED: u32 = 1 << 31;
const NO_LINK: u32 = REPORTED - 1;
const NOBODY: u16 = u16::MAX;

impl Peer {
    pub(super) fn new(no_slots: Arc<SlotSet>) -> Peer {
        Peer {
            ping_sent: Millis::NEVER,
            answered: Millis::NEVER,
            data_received: Millis::NEVER,
            link_ctime: Millis::NEVER,
            config_epoch: Epoch(0),
            repl_offset: 0,
            slots: no_slots,
            link: NO_LINK,
            replica_of: NOBODY,
            slot_count: 0,
        }
    }

    #[inline]
    pub(super) fn link(&self) -> Option<LinkId> {
        let connection = self.link & !REPORTED;
        (connection != NO_LINK).then_some(LinkId(connection << 1))
    }

    pub(super) fn set_link(&mut self, link: Option<LinkId>) {
        debug_assert!(link.is_none_or(LinkId::is_opener), "I have opened my outbound links");
        let connection = link.map_or(NO_LINK, |link| link.0 >> 1);
        self.link = self.link & REPORTED | connection;
    }

    #[inline]
    pub(super) fn is_reported(&self) -> bool {
        self.link & REPORTED != 0
    }

    pub(super) fn set_reported(&mut self, reported: bool) {
        self.link = self.link & !REPORTED | if reported { REPORTED } else { 0 };
    }

    /// Its master, if it is a replica and its master is known.
    #[must_use]
    #[inline]
    pub fn replica_of(&self) -> Option<PeerIx> {
        (self.replica_of != NOBODY).then_some(PeerIx(self.replica_of))
    }

    /// Notes its master, or that it has none.
    pub fn set_replica_of(&mut self, master: Option<PeerIx>) {
        self.replica_of = master.map_or(NOBODY, |ix| ix.0);
    }
}

impl PeerHistory {
    pub(super) fn new(now: Millis) -> PeerHistory {
        PeerHistory {
            ctime: now,
            fail_time: Millis::NEVER,
            voted_time: Millis::NEVER,
            orphaned_time: Millis::NEVER,
            replicas: Vec::new(),
            fail_reports: Vec::new(),
        }
    }
}

impl Histories {
    /// No node is known yet; most nodes will be as of this time.
    pub(super) fn new(now: Millis) -> Histories {
        Histories { usual: PeerHistory::new(now), told: BTreeMap::new() }
    }

    /// A record is made.
    pub(super) fn begin(&mut self, ix: PeerIx, now: Millis) {
        self.told.remove(&ix);
        if now != self.usual.ctime {
            self.told.insert(ix, PeerHistory::new(now));
        }
    }

    pub(super) fn get(&self, ix: PeerIx) -> &PeerHistory {
        self.told.get(&ix).unwrap_or(&self.usual)
    }

    /// To note something that is worth it.
    pub(super) fn get_mut(&mut self, ix: PeerIx) -> &mut PeerHistory {
        self.told.entry(ix).or_insert_with(|| self.usual.clone())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_peer_fits_into_a_cache_line() {
        assert_eq!(std::mem::size_of::<super::Peer>(), 64);
    }
}
