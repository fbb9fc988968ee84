//! Connections from replicas that have not sent PSYNC yet. Their messages are ordinary commands and
//! are subject to client pauses (§8.5.3).

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

use crate::Node;
use crate::clients::client::Registration;
use crate::clients::command::DEFAULT_USER;
use crate::effect::{Ctx, LinkEnd, LinkId};
use crate::replication::Replication;
use crate::replication::downstream::command_of;
use crate::wire::replication::ReplMessage;
use sim_core::Release;

/// A connection from a replica that has not sent PSYNC yet.
#[derive(Debug, Clone)]
pub(crate) struct PendingReplica {
    pub(crate) ip: IpAddr,
    /// The address from `REPLCONF ip-address`, if any.
    pub(crate) announced_address: Option<Arc<str>>,
    /// The port from `REPLCONF listening-port`, or 0 until it arrives.
    pub(crate) port: u16,
    /// The release from `REPLCONF version`, which only Valkey sends.
    pub(crate) release: Option<Release>,
    /// True after a successful `AUTH`.
    pub(crate) is_authenticated: bool,
    /// The user of that `AUTH`, or else the default user.
    pub(crate) user: Vec<u8>,
    /// The connection's `CLIENT LIST` entry.
    pub(crate) registration: Registration,
    /// Messages queued behind a client pause.
    pub(crate) postponed: VecDeque<ReplMessage>,
}

impl PendingReplica {
    pub(super) fn new(ip: IpAddr, registration: Registration) -> PendingReplica {
        PendingReplica {
            ip,
            announced_address: None,
            port: 0,
            release: None,
            is_authenticated: false,
            user: DEFAULT_USER.to_vec(),
            registration,
            postponed: VecDeque::new(),
        }
    }
}

impl Replication {
    /// Registers a new connection from a replica that has not sent PSYNC yet.
    pub(crate) fn add_pending_replica(&mut self, end: LinkEnd, registration: Registration) {
        self.pending_replicas.insert(end.id, PendingReplica::new(end.remote_ip, registration));
    }
}

impl Node {
    /// Returns true if the server on this inbound link has logged in, or does not need to.
    pub(crate) fn is_link_authenticated(&self, link: LinkId) -> bool {
        self.clients.acl.allows_anonymous()
            || self
                .replication
                .pending_replicas
                .get(&link)
                .is_none_or(|pending_replica| pending_replica.is_authenticated)
    }

    /// Handles a message from a connected or pending replica.
    pub(crate) fn replica_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        message: ReplMessage,
    ) {
        // After PSYNC, a replica is no longer subject to client pauses.
        let Some(pending) = self.replication.pending_replicas.get_mut(&link) else {
            self.execute_replica_command(ctx, link, message);
            return;
        };

        let is_blocked = !pending.postponed.is_empty();
        pending.postponed.push_back(message);
        if !is_blocked {
            self.process_pending_replica(ctx, link);
        }
    }

    /// Processes a pending replica's queued messages, stopping at the first one that is blocked by
    /// a pause.
    pub(super) fn process_pending_replica(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        while let Some(pending_replica) = self.replication.pending_replicas.get_mut(&link)
            && let Some(message) = pending_replica.postponed.pop_front()
        {
            if let Some(spec) = command_of(&message) {
                pending_replica.registration.last_command = spec.name;
                // The `LOADING` check takes precedence over a pause.
                if !self.is_loading() && self.is_paused_for(link, spec.flags) {
                    self.requeue_paused(link, message);
                    return;
                }
            }
            self.execute_replica_command(ctx, link, message);
        }
    }

    fn requeue_paused(&mut self, link: LinkId, message: ReplMessage) {
        if let Some(pending_replica) = self.replication.pending_replicas.get_mut(&link) {
            pending_replica.postponed.push_front(message);
            self.clients.blocked_order.push(link);
        }
    }
}
