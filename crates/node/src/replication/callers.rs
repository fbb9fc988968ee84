//! Connections that may become replicas. Until they do, what comes on them is a command as any other, and a
//! pause of the clients holds it back as any other (§8.5.3).

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

use crate::Node;
use crate::clients::client::Registration;
use crate::clients::command;
use crate::effect::{Ctx, LinkEnd, LinkId};
use crate::replication::Replication;
use crate::wire::replication::ReplMessage;

/// A connection whose other end has not asked for synchronization yet.
#[derive(Debug, Clone)]
pub struct Caller {
    /// Its address.
    pub ip: IpAddr,
    /// What it wants to be called instead, if it has said so.
    pub announced: Option<Arc<str>>,
    /// The port that it listens on, once it has said so.
    pub port: u16,
    /// It has said a right password.
    pub has_logged_in: bool,
    /// What CLIENT LIST tells of the connection.
    pub registration: Registration,
    /// What a pause holds back, and what has come behind that.
    pub held_back: VecDeque<ReplMessage>,
}

impl Caller {
    /// One that has said nothing yet.
    pub(super) fn new(ip: IpAddr, registration: Registration) -> Caller {
        Caller {
            ip,
            announced: None,
            port: 0,
            has_logged_in: false,
            registration,
            held_back: VecDeque::new(),
        }
    }
}

impl Replication {
    /// A node that may become a replica has connected.
    pub(crate) fn add_caller(&mut self, end: LinkEnd, registration: Registration) {
        self.callers.insert(end.id, Caller::new(end.remote_ip, registration));
    }
}

impl Node {
    /// A message from a replica or caller.
    pub(crate) fn replica_message(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        message: ReplMessage,
    ) {
        if let Some(caller) = self.replication.callers.get_mut(&link) {
            let waits = !caller.held_back.is_empty();
            caller.held_back.push_back(message);
            if !waits {
                self.answer_caller(ctx, link);
            }
        } else {
            self.answer_replica(ctx, link, message);
        }
    }

    /// Answers a caller, as far as no pause holds back what it says.
    pub(super) fn answer_caller(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        while let Some(caller) = self.replication.callers.get_mut(&link)
            && let Some(message) = caller.held_back.pop_front()
        {
            if let Some(name) = message.command() {
                caller.registration.last_command = name;
                // A process that loads refuses, which comes before a pause.
                if !self.is_loading() && self.holds_back(link, command::known(name).traits) {
                    self.keep_back(link, message);
                    return;
                }
            }
            self.answer_replica(ctx, link, message);
        }
    }

    fn keep_back(&mut self, link: LinkId, message: ReplMessage) {
        if let Some(caller) = self.replication.callers.get_mut(&link) {
            caller.held_back.push_front(message);
            self.clients.waiting.push(link);
        }
    }
}
