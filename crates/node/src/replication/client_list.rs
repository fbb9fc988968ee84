//! The `CLIENT LIST` entries for replication links.

use crate::Node;
use crate::clients::command::client_list::{ClientLine, PeerKind, ephemeral_port, own_address};
use crate::effect::LinkId;
use crate::replication::downstream::Replica;
use crate::replication::pending_replicas::PendingReplica;
use crate::replication::upstream::MasterLinkState;

impl Node {
    /// Returns one entry for each replication link.
    pub(crate) fn replication_lines(&self) -> impl Iterator<Item = ClientLine<'_>> {
        let replication = &self.replication;
        let pending_replicas = replication
            .pending_replicas
            .iter()
            .map(|(link, pending_replica)| self.line_of_pending_replica(*link, pending_replica));
        let replicas = replication.replicas.iter().filter(|replica| !replica.is_client);
        pending_replicas
            .chain(replicas.map(|replica| self.line_of_replica(replica)))
            .chain(self.line_of_master())
    }

    fn line_of_pending_replica(
        &self,
        link: LinkId,
        pending_replica: &PendingReplica,
    ) -> ClientLine<'_> {
        let is_import = self.slot_migration.is_import_link(link);
        ClientLine {
            link,
            kind: if is_import { PeerKind::SlotImport } else { PeerKind::Normal },
            registration: pending_replica.registration,
            last_seen: pending_replica.registration.connected_at,
            address: format!("{}:{}", pending_replica.ip, ephemeral_port(link)),
            local_address: own_address(self),
            is_blocked: !pending_replica.postponed.is_empty(),
            queued: None,
            client: None,
        }
    }

    pub(super) fn line_of_replica(&self, replica: &Replica) -> ClientLine<'_> {
        ClientLine {
            link: replica.link,
            kind: PeerKind::Replica,
            registration: replica.registration,
            last_seen: replica.ack_time,
            address: format!("{}:{}", replica.ip, ephemeral_port(replica.link)),
            local_address: own_address(self),
            is_blocked: false,
            queued: None,
            client: None,
        }
    }

    /// Returns the master's entry. The master counts as a client only once the sync is complete.
    fn line_of_master(&self) -> Option<ClientLine<'_>> {
        let MasterLinkState::Connected { link, last_io, .. } = self.replication.upstream else {
            return None;
        };
        let master = self.replication.master?;
        Some(ClientLine {
            link,
            kind: PeerKind::Master,
            registration: self.replication.master_client,
            last_seen: last_io,
            address: format!("{}:{}", master.ip_text(), master.port),
            local_address: format!("{}:{}", self.process.ip, ephemeral_port(link)),
            is_blocked: self.replication.incoming.is_paused(),
            queued: self.replication.incoming.queued(),
            client: None,
        })
    }
}
