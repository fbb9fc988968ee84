//! External clients and servers, either live or replayed from a recording.
//!
//! An external action always runs after all other events in the same microsecond. This makes a
//! replay identical to the original session.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::network::{ClientNo, Site, TcpReachability};
use crate::world::remote::{RemoteAction, RemoteLink};
use crate::world::{ClientEvent, ClientOwner, World};
use sim_core::{Args, ConnectionMap, Span, Time};

/// An action by an external client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientAction {
    /// Connects to the given address, optionally from a specific source port.
    Connect(SocketAddr, Option<u16>),
    Send(Arc<Args>),
    Close,
}

/// An action by an external client or server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExternalAction {
    /// An action by the client with this ID. Each connection has its own ID.
    Client(u32, ClientAction),
    /// An action by a real server on the given link.
    Server(RemoteLink, RemoteAction),
}

impl ExternalAction {
    /// Returns the size of the payload in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            ExternalAction::Client(_, ClientAction::Send(words)) => {
                words.iter().map(Vec::len).sum()
            }
            ExternalAction::Server(_, RemoteAction::Send(message)) => message.len(),
            _ => 0,
        }
    }
}

/// A timestamped action from a recorded session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedAction {
    pub at: Time,
    pub action: ExternalAction,
}

/// The external clients of a simulation.
#[derive(Debug, Default)]
pub struct ExternalClients {
    /// The recorded actions that have not been replayed yet, in time order.
    pending: VecDeque<RecordedAction>,
    /// How long after its recorded time each action is replayed.
    delay: Span,
    /// The recorded time after which actions wait for [`Self::resume`].
    held_after: Option<Time>,
    open: ConnectionMap<u32, ClientNo>,
    /// Client events waiting to be consumed.
    events: VecDeque<(u32, ClientEvent)>,
    /// Whether client events are queued. If false, they are discarded.
    collects_events: bool,
}

impl ExternalClients {
    /// Creates clients that replay a recording and discard their replies.
    #[must_use]
    pub fn from_recording(actions: Vec<RecordedAction>) -> ExternalClients {
        ExternalClients { pending: actions.into(), ..ExternalClients::default() }
    }

    /// Starts queueing client events for [`Self::take`].
    pub fn collect_events(&mut self) {
        self.collects_events = true;
    }

    /// Removes and returns the oldest queued client event.
    pub fn take(&mut self) -> Option<(u32, ClientEvent)> {
        self.events.pop_front()
    }

    #[must_use]
    pub fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    #[must_use]
    pub fn event_count(&self) -> usize {
        self.events.len()
    }

    /// Returns true if there are no open connections and no pending actions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open.is_empty() && self.pending.is_empty()
    }

    /// Returns what happens to the segments that a client sends, or `None` if it has no connection.
    #[must_use]
    pub fn reachability(&self, world: &World, client: u32) -> Option<TcpReachability> {
        world.client_reachability(*self.open.get(&client)?)
    }

    /// Queues an action for replay. Its time must be in the future, and actions must be queued in
    /// time order.
    pub fn enqueue(&mut self, action: RecordedAction) {
        self.pending.push_back(action);
    }

    /// Prepares a client's node for commands that it is about to receive. This only affects speed.
    pub fn prefetch(&self, world: &World, client: u32, commands: &[Args]) {
        let peer = self.open.get(&client).and_then(|&connection| world.client_peer(connection));
        if let Some(Site::Node(node)) = peer
            && let Some(node) = world.node(node)
        {
            node.keys.prefetch(commands);
        }
    }

    /// Returns the time of the last queued action.
    #[must_use]
    pub fn last_action_at(&self) -> Option<Time> {
        self.pending.back().map(|last| last.at + self.delay)
    }

    pub(super) fn next_action_at(&self) -> Option<Time> {
        let recorded = self.pending.front()?.at;
        if self.held_after.is_some_and(|last| recorded > last) {
            return None;
        }
        Some(recorded + self.delay)
    }

    /// Returns the recorded times of the remaining actions.
    pub fn recorded_times(&self) -> impl Iterator<Item = Time> {
        self.pending.iter().map(|action| action.at)
    }

    /// Holds the actions that were recorded after `time`.
    pub fn hold_after(&mut self, time: Time) {
        self.held_after = Some(time);
    }

    /// Replays the remaining actions `delay` after their recorded times, which must not put any of
    /// them in the past.
    pub fn resume(&mut self, delay: Span) {
        self.held_after = None;
        self.delay = delay;
    }

    /// Copies the connections, and the actions that were recorded up to `end`.
    #[must_use]
    pub fn fork_until(&self, end: Time) -> ExternalClients {
        ExternalClients {
            pending: self.pending.iter().take_while(|action| action.at <= end).cloned().collect(),
            delay: self.delay,
            open: self.open.clone(),
            ..ExternalClients::default()
        }
    }

    /// Replays the next recorded action.
    pub(super) fn replay_next(&mut self, world: &mut World) {
        if let Some(RecordedAction { action, .. }) = self.pending.pop_front() {
            self.apply_action(world, action);
        }
    }

    pub(super) fn deliver(&mut self, client: u32, event: ClientEvent) {
        if matches!(event, ClientEvent::Refused | ClientEvent::Closed) {
            self.open.remove(&client);
        }
        if self.collects_events {
            self.events.push_back((client, event));
        }
    }

    pub(super) fn apply_action(&mut self, world: &mut World, action: ExternalAction) {
        match action {
            ExternalAction::Client(client, action) => {
                self.apply_client_action(world, client, action)
            }
            ExternalAction::Server(link, action) => world.apply_remote_action(link, action),
        }
    }

    fn apply_client_action(&mut self, world: &mut World, client: u32, action: ClientAction) {
        match action {
            ClientAction::Connect(to, source_port) => {
                let owner = ClientOwner::External(client);
                let connection = world.client_connect_from(Site::Clients, to, owner);
                if let Some(source_port) = source_port {
                    world.client_set_source_port(connection, source_port);
                }
                self.open.insert(client, connection);
            }
            ClientAction::Send(args) => {
                if let Some(&connection) = self.open.get(&client) {
                    world.client_send(connection, args);
                }
            }
            ClientAction::Close => {
                if let Some(connection) = self.open.remove(&client) {
                    world.client_close(connection);
                }
            }
        }
    }
}
