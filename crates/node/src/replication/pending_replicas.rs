//! Connections from replicas that have not sent PSYNC yet. Their messages are ordinary commands and
//! are subject to client pauses (§8.5.3).

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

use crate::Node;
use crate::clients::client::Registration;
use crate::clients::command;
use crate::clients::command::DEFAULT_USER;
use crate::effect::{Ctx, LinkEnd, LinkId};
use crate::replication::Replication;
use crate::wire::replication::ReplMessage;
use sim_store::rules::version::Release;

/// A connection from a replica that has not sent PSYNC yet.
#[derive(Debug, Clone)]
pub struct PendingReplica {
    pub ip: IpAddr,
    /// The address from `REPLCONF ip-address`, if any.
    pub announced: Option<Arc<str>>,
    /// The port from `REPLCONF listening-port`, or 0 until it arrives.
    pub port: u16,
    /// The release from `REPLCONF version`, which only Valkey sends.
    pub release: Option<Release>,
    /// True after a successful `AUTH`.
    pub has_logged_in: bool,
    /// The user of that `AUTH`, or else the default user.
    pub(crate) user: Vec<u8>,
    /// The connection's `CLIENT LIST` entry.
    pub registration: Registration,
    /// Messages queued behind a client pause.
    pub held_back: VecDeque<ReplMessage>,
}

impl PendingReplica {
    pub(super) fn new(ip: IpAddr, registration: Registration) -> PendingReplica {
        PendingReplica {
            ip,
            announced: None,
            port: 0,
            release: None,
            has_logged_in: false,
            user: DEFAULT_USER.to_vec(),
            registration,
            held_back: VecDeque::new(),
        }
    }
}

impl Replication {
    /// Registers a new connection from a replica that has not sent PSYNC yet.
    pub(crate) fn add_pending_replica(&mut self, end: LinkEnd, registration: Registration) {
        self.callers.insert(end.id, PendingReplica::new(end.remote_ip, registration));
    }
}

impl Node {
    /// Returns true if the server on this inbound link has logged in, or does not need to.
    pub(crate) fn is_link_authenticated(&self, link: LinkId) -> bool {
        self.clients.acl.is_open()
            || self.replication.callers.get(&link).is_none_or(|caller| caller.has_logged_in)
    }

    /// Handles a message from a connected or pending replica.
    pub(crate) fn replica_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        message: ReplMessage,
    ) {
        // After PSYNC, a replica is no longer subject to client pauses.
        let Some(pending) = self.replication.callers.get_mut(&link) else {
            self.execute_replica_command(ctx, link, message);
            return;
        };

        let is_blocked = !pending.held_back.is_empty();
        pending.held_back.push_back(message);
        if !is_blocked {
            self.process_pending_replica(ctx, link);
        }
    }

    /// Processes a pending replica's queued messages, stopping at the first one that is blocked by
    /// a pause.
    pub(super) fn process_pending_replica(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        while let Some(caller) = self.replication.callers.get_mut(&link)
            && let Some(message) = caller.held_back.pop_front()
        {
            if let Some(name) = message.command() {
                caller.registration.last_command = name;
                // The `LOADING` check takes precedence over a pause.
                if !self.is_loading() && self.is_paused_for(link, command::known(name).flags) {
                    self.requeue_paused(link, message);
                    return;
                }
            }
            self.execute_replica_command(ctx, link, message);
        }
    }

    fn requeue_paused(&mut self, link: LinkId, message: ReplMessage) {
        if let Some(caller) = self.replication.callers.get_mut(&link) {
            caller.held_back.push_front(message);
            self.clients.waiting.push(link);
        }
    }
}
