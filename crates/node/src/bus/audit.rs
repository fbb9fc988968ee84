//! Checks the bus's caches and its references into the node table.

use crate::bus::Bus;
use crate::wire::flags::Flags;
use sim_core::Ids;

impl Bus {
    pub(crate) fn audit(&self, ids: &Ids) {
        self.table.audit(ids);
        assert!(self.table.flags(self.myself).any(Flags::MYSELF), "`myself` is another node");
        self.audit_slots();
        self.audit_replica_counts();
        self.audit_published_view();
        self.audit_shard_origins(ids);

        // Indices are reused, so a dangling one would later refer to an unrelated node.
        let open_slots = self.slots.migrating.values().chain(self.slots.importing.values());
        for &ix in open_slots.chain(&self.meet_targets).chain(&self.manual_failover.replica) {
            assert!(self.table.contains(ix), "reference to a removed node");
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::table::PeerIx;

    #[test]
    fn detects_wrong_references() {
        let mut lab = crate::lab::Lab::converged();
        lab.assert_audit_detects(0, "another node", |node| {
            node.bus.myself = PeerIx(1);
        });
        lab.assert_audit_detects(0, "removed node", |node| {
            node.bus.meet_targets.push(PeerIx(9));
        });
    }
}
