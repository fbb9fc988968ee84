//! Checks the table's counters, cached bits and indexes against its records.

use crate::table::marks::{HAS_SLOTS, NEEDS_LINK};
use crate::table::{OwnerCounts, PeerCounts, PeerIx, Table};
use sim_core::Ids;

impl Table {
    /// Returns true if an index refers to a node that has not been removed.
    pub(crate) fn contains(&self, ix: PeerIx) -> bool {
        ix.index() < self.capacity() && self.find(self.node(ix)) == Some(ix)
    }

    /// Asserts that the table's counters and caches agree with its peer records.
    pub(crate) fn audit(&self, ids: &Ids) {
        self.order.audit();
        self.hot_state.audit();
        assert_eq!(
            self.len() + self.free_indices.len(),
            self.capacity(),
            "wrong list of free indices"
        );

        // Recompute the counters from the records.
        let mut counts = PeerCounts::default();
        let mut replicas = 0;
        let mut owners = OwnerCounts::default();
        for &ix in self.order() {
            self.audit_peer(ix);
            counts.replace(
                PeerCounts::default(),
                PeerCounts::for_peer(self.flags(ix), self.has_ordinary_link(ix)),
            );
            replicas += self.replicas(ix).len();
            if self.peer(ix).slot_count > 0 {
                owners.add(self.flags(ix));
            }
        }
        assert_eq!(self.counts, counts, "wrong peer counts");
        assert_eq!(self.owners, owners, "wrong counts of slot owners");
        assert_eq!(self.replicas as usize, replicas, "wrong replica count");

        self.audit_suspects();

        // Check the cached node list, if it has been built.
        let Some(listed) = self.node_entries.get() else { return };
        assert_eq!(listed.len(), self.len(), "stale node list");
        for (entry, &ix) in listed.iter().zip(self.order()) {
            let current = (ix, ids.id(self.node(ix)), ids.endpoint(self.endpoint(ix)));
            assert_eq!((entry.ix, entry.id, entry.at), current, "stale node list");
        }
    }

    fn audit_peer(&self, ix: PeerIx) {
        assert!(self.contains(ix), "a node cannot be found by its ID");

        let unlinked = PeerCounts::for_peer(self.flags(ix), self.has_ordinary_link(ix)).unlinked;
        let marks = self.marks[ix.index()];
        assert_eq!(marks.has(HAS_SLOTS), self.peer(ix).slot_count > 0, "stale HAS_SLOTS bit");
        assert_eq!(marks.has(NEEDS_LINK), unlinked == 1, "stale need of a link");
        assert_eq!(self.is_ping_pending(ix), !self.ping_sent(ix).is_never(), "stale ping time");
        self.audit_baseline(ix);
        self.reports.audit(ix);
        let reports = self.fail_reports(ix);
        assert_eq!(self.is_reported(ix), !reports.is_empty(), "stale REPORTED bit");
        assert_eq!(self.is_healthy(ix), self.compute_healthy(ix), "stale HEALTHY bit");
        assert_eq!(self.is_eligible(ix), self.compute_eligible(ix), "stale ELIGIBLE bit");
        let (bits, _) = self.hot_state.sampling_arrays();
        let bucket_len = usize::from(bits[ix.index()].bucket_len());
        assert_eq!(bucket_len, self.order.bucket(ix).count(), "stale bucket length");

        for report in reports {
            assert!(self.contains(report.reporter), "failure report from a removed node");
        }
        // The converse does not hold: as in Redis, a nodes.conf can put a node in two lists.
        if let Some(master) = self.peer(ix).replica_of() {
            assert!(self.replicas(master).contains(&ix), "a master does not list its replica");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_corrupted_tables() {
        let mut lab = crate::lab::Lab::converged();
        lab.assert_audit_detects(0, "wrong peer counts", |node| {
            node.bus.table.counts.pfail += 1;
        });
        lab.assert_audit_detects(0, "wrong replica count", |node| {
            node.bus.table.replicas += 1;
        });
        lab.assert_audit_detects(0, "free indices", |node| {
            node.bus.table.free_indices.push(PeerIx(1));
        });
        lab.assert_audit_detects(0, "stale node list", |node| {
            node.bus.table.node_entries = std::sync::Arc::<[_]>::from([]).into();
        });
        lab.assert_audit_detects(0, "found by its ID", |node| {
            node.bus.table.names_mut().forget(PeerIx(1));
        });
        lab.assert_audit_detects(0, "REPORTED", |node| {
            node.bus.table.marks[1].set(crate::table::marks::REPORTED, true);
        });
        lab.assert_audit_detects(0, "HEALTHY", |node| {
            node.bus.table.hot_state.set_healthy(PeerIx(0), false);
        });
        lab.assert_audit_detects(0, "ELIGIBLE", |node| {
            node.bus.table.hot_state.set_eligible(PeerIx(1), false);
        });
        lab.assert_audit_detects(0, "bucket length", |node| {
            node.bus.table.hot_state.set_bucket_len(PeerIx(1), 9);
        });
        lab.assert_audit_detects(0, "list its replica", |node| {
            node.bus.table.take_replicas(PeerIx(0));
        });
    }
}
