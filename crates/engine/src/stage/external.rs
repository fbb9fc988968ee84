//! Clients and servers from outside: real ones that a program lets in, or those of a recorded session.
//!
//! What they do is the last thing that happens in its microsecond. So a session goes the same when it is done again
//! from its recording.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use crate::network::{ClientNo, Site};
use crate::world::remote::{RemoteAct, RemoteLink};
use crate::world::{ClientEvent, ClientOwner, World};
use sim_store::resp::Args;
use sim_store::time::Time;

/// Something that a client does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientAct {
    /// It opens its connection to this address, from this port if that is known.
    Connect(SocketAddr, Option<u16>),
    /// It sends a command.
    Send(Arc<Args>),
    /// It closes its connection.
    Close,
}

/// Something that a client or a server does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExternalAct {
    /// The client with this number does something. Each connection has its own.
    Client(u32, ClientAct),
    /// A real server does something on this connection.
    Server(RemoteLink, RemoteAct),
}

impl ExternalAct {
    /// How many bytes are said.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            ExternalAct::Client(_, ClientAct::Send(words)) => words.iter().map(Vec::len).sum(),
            ExternalAct::Server(_, RemoteAct::Say(message)) => message.len(),
            _ => 0,
        }
    }
}

/// Something that was done in a recorded session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedAct {
    /// When.
    pub at: Time,
    /// What.
    pub act: ExternalAct,
}

/// The clients from outside.
#[derive(Debug, Default)]
pub struct ExternalClients {
    /// What those of a recording are still to do, in order of time.
    to_come: VecDeque<RecordedAct>,
    /// The connections that are open.
    open: BTreeMap<u32, ClientNo>,
    /// What they have experienced that was not taken yet.
    heard: VecDeque<(u32, ClientEvent)>,
    /// Whether anything takes it.
    is_heard: bool,
}

impl ExternalClients {
    /// The clients of a recording. What they experience is of no interest.
    #[must_use]
    pub fn recorded(acts: Vec<RecordedAct>) -> ExternalClients {
        ExternalClients { to_come: acts.into(), ..ExternalClients::default() }
    }

    /// From now on a program takes what they experience.
    pub fn listen(&mut self) {
        self.is_heard = true;
    }

    /// The next thing that a client has experienced.
    pub fn take(&mut self) -> Option<(u32, ClientEvent)> {
        self.heard.pop_front()
    }

    /// Whether a client has experienced something that was not taken yet.
    #[must_use]
    pub fn has_heard(&self) -> bool {
        !self.heard.is_empty()
    }

    /// How many such things there are.
    #[must_use]
    pub fn heard(&self) -> usize {
        self.heard.len()
    }

    /// Whether there are none, and none will come.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open.is_empty() && self.to_come.is_empty()
    }

    /// Queues an action as if it had been recorded. It must be later than the present, and not before any queued one.
    pub fn enqueue(&mut self, act: RecordedAct) {
        self.to_come.push_back(act);
    }

    /// Returns the time of the last queued action.
    #[must_use]
    pub fn last(&self) -> Option<Time> {
        self.to_come.back().map(|last| last.at)
    }

    pub(super) fn next(&self) -> Option<Time> {
        self.to_come.front().map(|next| next.at)
    }

    /// Does the next thing that was recorded.
    pub(super) fn do_next(&mut self, world: &mut World) {
        if let Some(RecordedAct { act, .. }) = self.to_come.pop_front() {
            self.act(world, act);
        }
    }

    pub(super) fn hear(&mut self, client: u32, event: ClientEvent) {
        if matches!(event, ClientEvent::Refused | ClientEvent::Closed) {
            self.open.remove(&client);
        }
        if self.is_heard {
            self.heard.push_back((client, event));
        }
    }

    pub(super) fn act(&mut self, world: &mut World, act: ExternalAct) {
        match act {
            ExternalAct::Client(client, act) => self.act_as_client(world, client, act),
            ExternalAct::Server(link, act) => world.remote_act(link, act),
        }
    }

    fn act_as_client(&mut self, world: &mut World, client: u32, act: ClientAct) {
        match act {
            ClientAct::Connect(to, port) => {
                let owner = ClientOwner::External(client);
                let connection = world.client_connect_from(Site::Clients, to, owner);
                if let Some(port) = port {
                    world.client_comes_from(connection, port);
                }
                self.open.insert(client, connection);
            }
            ClientAct::Send(args) => {
                if let Some(&connection) = self.open.get(&client) {
                    world.client_send(connection, args);
                }
            }
            ClientAct::Close => {
                if let Some(connection) = self.open.remove(&client) {
                    world.client_close(connection);
                }
            }
        }
    }
}
