//! Snapshots of the per-node state that `nodes.conf` and `CLUSTER NODES` show.
//!
//! A change of topology makes a node save its table after almost every packet, although few records
//! change in between. Snapshots therefore share a baseline, and copy only the records that have been
//! modified since it was taken.

use std::sync::Arc;

use crate::table::hot_state::HotSnapshot;
use crate::table::marks::{IN_BASELINE, MARKS_PER_VECTOR, PeerMarks};
use crate::table::{PeerIx, Table, pong_time};
use crate::wire::flags::Flags;
use crate::wire::packet::Epoch;
use sim_core::Millis;

/// With fewer modified records, a new baseline saves too little.
const MIN_REBASE_RECORDS: usize = 8;

/// The listed fields of a [`Peer`](super::Peer).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PeerSnapshot {
    pub(crate) ping_sent: Millis,
    direct_pong_time: Millis,
    pub(crate) epoch: Epoch,
    pub(crate) master: Option<PeerIx>,
    has_link: bool,
    ix: PeerIx,
}

impl PeerSnapshot {
    #[inline]
    fn new(table: &Table, ix: PeerIx) -> PeerSnapshot {
        let peer = table.peer(ix);
        PeerSnapshot {
            ping_sent: peer.ping_sent,
            direct_pong_time: peer.direct_pong_time,
            epoch: peer.config_epoch,
            master: peer.replica_of(),
            has_link: table.has_ordinary_link(ix),
            ix,
        }
    }
}

/// The states that the snapshots of a table share.
#[derive(Debug, Clone, Default)]
pub(super) struct Baseline {
    /// Indexed by `PeerIx`.
    states: Arc<Vec<PeerSnapshot>>,
    /// The number of records that saves have copied since the baseline was taken.
    copied_records: usize,
}

#[derive(Debug)]
pub(crate) struct TableSnapshot {
    baseline: Arc<Vec<PeerSnapshot>>,
    /// The states that override the baseline, sorted by index.
    modified: Vec<PeerSnapshot>,
    /// The parked peers that have a link, sorted by index.
    dialling: Vec<PeerIx>,
    hot: HotSnapshot,
}

impl TableSnapshot {
    pub(crate) fn capacity(&self) -> usize {
        self.hot.flags.len()
    }

    pub(crate) fn state(&self, ix: PeerIx) -> &PeerSnapshot {
        match self.modified.binary_search_by_key(&ix, |snapshot| snapshot.ix) {
            Ok(position) => &self.modified[position],
            Err(_) => &self.baseline[ix.index()],
        }
    }

    pub(crate) fn has_link(&self, ix: PeerIx) -> bool {
        self.state(ix).has_link || self.dialling.binary_search(&ix).is_ok()
    }

    pub(crate) fn flags(&self, ix: PeerIx) -> Flags {
        self.hot.flags[ix.index()]
    }

    pub(crate) fn pong_received(&self, ix: PeerIx) -> Millis {
        pong_time(self.state(ix).direct_pong_time, self.hot.pong_secs(ix))
    }
}

impl Table {
    pub(crate) fn snapshot(&self) -> TableSnapshot {
        let mut modified = Vec::with_capacity(MARKS_PER_VECTOR);
        for (group, marks) in self.marks.chunks(MARKS_PER_VECTOR).enumerate() {
            let mut mask = PeerMarks::mask_without(marks, IN_BASELINE);
            while mask != 0 {
                let index = group * MARKS_PER_VECTOR + mask.trailing_zeros() as usize;
                modified.push(PeerSnapshot::new(self, PeerIx(index as u16)));
                mask &= mask - 1;
            }
        }
        let baseline = Arc::clone(&self.baseline.states);
        TableSnapshot {
            baseline,
            modified,
            dialling: self.dialling_peers(),
            hot: self.hot_state.snapshot(),
        }
    }

    /// Takes a snapshot for a save. Replaces the baseline once saves have copied a quarter as many
    /// records as the table holds, since scattered records cost more than a sequential copy.
    pub(crate) fn next_snapshot(&mut self) -> TableSnapshot {
        let mut snapshot = self.snapshot();
        self.baseline.copied_records += snapshot.modified.len();
        if self.baseline.copied_records < self.capacity() / 4
            || snapshot.modified.len() < MIN_REBASE_RECORDS
        {
            return snapshot;
        }

        let mut snapshots = self.baseline.states.to_vec();
        for state in std::mem::take(&mut snapshot.modified) {
            self.marks[state.ix.index()].set(IN_BASELINE, true);
            match snapshots.get_mut(state.ix.index()) {
                Some(old) => *old = state,
                None => snapshots.push(state),
            }
        }
        self.baseline = Baseline { states: Arc::new(snapshots), copied_records: 0 };
        snapshot.baseline = Arc::clone(&self.baseline.states);
        snapshot
    }

    /// Asserts that no listed field of a record has changed without clearing its mark.
    pub(super) fn audit_baseline(&self, ix: PeerIx) {
        if self.marks[ix.index()].has(IN_BASELINE) {
            let current = PeerSnapshot::new(self, ix);
            assert_eq!(self.baseline.states[ix.index()], current, "stale baseline");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::Lab;

    #[test]
    fn snapshots_keep_the_state_of_their_time() {
        let mut lab = Lab::formed(10, 10, 1_000);
        let mut saved = Vec::new();
        for round in 0..60 {
            if round == 10 {
                lab.kill(1);
            }
            lab.run(70);
            let table = &mut lab.node(0).bus.table;
            saved.push((table.next_snapshot(), table.clone()));
        }

        for (snapshot, table) in &saved {
            for &ix in table.order() {
                assert_eq!(*snapshot.state(ix), PeerSnapshot::new(table, ix));
                assert_eq!(snapshot.flags(ix), table.flags(ix));
                assert_eq!(snapshot.pong_received(ix), table.pong_received(ix));
            }
        }
    }

    #[test]
    fn a_save_copies_only_the_modified_records() {
        let mut lab = Lab::formed(20, 0, 15_000);
        let table = &mut lab.node(0).bus.table;
        table.next_snapshot();
        table.set_config_epoch(PeerIx(3), Epoch(77));
        assert_eq!(table.next_snapshot().modified.len(), 1);

        lab.assert_audit_detects(0, "stale baseline", |node| {
            node.bus.table.peers[4].config_epoch = Epoch(78);
        });
    }
}
