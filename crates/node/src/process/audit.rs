//! Checks the bookkeeping of a whole process between two inputs.

use crate::Node;
use crate::process::BootStage;
use crate::replication::upstream::MasterLinkState;
use sim_core::Ids;

impl Node {
    /// Panics if a counter, a cache or an index differs from the state that it is derived from.
    pub fn audit(&self, ids: &Ids) {
        // A crash can interrupt an update.
        if self.process.stage == BootStage::Ended {
            return;
        }

        self.keys.audit();
        self.clients.audit();
        // The table is empty on a standalone server, and until nodes.conf has been read.
        if self.cluster().is_some() {
            self.bus.audit(ids);
            self.audit_admission(ids);
            self.bus.audit_published_settings(&self.config);
        }

        let is_idle = matches!(self.replication.upstream, MasterLinkState::Idle);
        assert_eq!(is_idle, self.replication.master.is_none(), "wrong state of the master link");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_a_master_link_without_a_master() {
        let mut lab = crate::lab::Lab::converged();
        lab.assert_audit_detects(0, "master link", |node| {
            node.replication.upstream = MasterLinkState::Waiting;
        });
    }
}
