//! External clients and servers, either live or replayed from a recording.
//!
//! An external action always runs last within its microsecond, which makes a replay identical to
//! the original session.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use crate::network::{ClientNo, Site};
use crate::world::remote::{RemoteAct, RemoteLink};
use crate::world::{ClientEvent, ClientOwner, World};
use sim_store::resp::Args;
use sim_store::time::Time;

/// An action by an external client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientAct {
    /// Connects to the given address, optionally from a specific source port.
    Connect(SocketAddr, Option<u16>),
    Send(Arc<Args>),
    Close,
}

/// An action by an external client or server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExternalAct {
    /// An action by the client with this ID. Each connection has its own ID.
    Client(u32, ClientAct),
    /// An action by a real server on the given link.
    Server(RemoteLink, RemoteAct),
}

impl ExternalAct {
    /// Returns the size of the payload in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            ExternalAct::Client(_, ClientAct::Send(words)) => words.iter().map(Vec::len).sum(),
            ExternalAct::Server(_, RemoteAct::Say(message)) => message.len(),
            _ => 0,
        }
    }
}

/// A timestamped action from a recorded session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedAct {
    pub at: Time,
    pub act: ExternalAct,
}

/// The external clients of a simulation.
#[derive(Debug, Default)]
pub struct ExternalClients {
    /// The recorded actions that have not been replayed yet, in time order.
    to_come: VecDeque<RecordedAct>,
    open: BTreeMap<u32, ClientNo>,
    /// Client events waiting to be consumed.
    heard: VecDeque<(u32, ClientEvent)>,
    /// Whether client events are queued. If false, they are discarded.
    is_heard: bool,
}

impl ExternalClients {
    /// Creates clients that replay a recording and discard their replies.
    #[must_use]
    pub fn recorded(acts: Vec<RecordedAct>) -> ExternalClients {
        ExternalClients { to_come: acts.into(), ..ExternalClients::default() }
    }

    /// Starts queueing client events for [`Self::take`].
    pub fn listen(&mut self) {
        self.is_heard = true;
    }

    /// Removes and returns the oldest queued client event.
    pub fn take(&mut self) -> Option<(u32, ClientEvent)> {
        self.heard.pop_front()
    }

    #[must_use]
    pub fn has_heard(&self) -> bool {
        !self.heard.is_empty()
    }

    #[must_use]
    pub fn heard(&self) -> usize {
        self.heard.len()
    }

    /// Returns true if there are no open connections and no pending actions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open.is_empty() && self.to_come.is_empty()
    }

    /// Queues an action for replay. Its time must be in the future and no earlier than any queued
    /// action.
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

    /// Replays the next recorded action.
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
