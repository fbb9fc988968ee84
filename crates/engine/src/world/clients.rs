//! Client connections, which originate outside the simulated machines.
//!
//! By default, clients are at [`Site::Clients`] and are unaffected by partitions between nodes. A
//! client at [`Site::Beside`] is on the same side of every partition as its node.
//!
//! Events on a connection with a [`ClientOwner`] are routed to that owner. Other connections queue
//! their events for [`World::take_client_event`].

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

pub(crate) use crate::network::ClientNo;

use crate::network::message::{LinkKind, Message};
use crate::network::{ConnectRequest, NodeNo, ProbeOutcome, Site, TcpReachability};
use crate::world::fingerprint::{EventTag, ExternalTag};
use crate::world::traffic::TrafficRecord;
use crate::world::{BudgetSpent, Program, RecordPayload, World};
use sim_core::resp3::Frame;
use sim_core::{Args, ConnectionMap, EventId, Reply, Time};
use sim_node::LinkId;
use sim_store::keys::Footprint;

/// An event on a client connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientEvent {
    Connected,
    /// The connection attempt failed.
    Refused,
    Reply(Reply),
    /// A RESP3 reply or an out-of-band message. Only redis-cli and external clients receive these;
    /// other clients get the RESP2 form as a `Reply`.
    Frame(Box<Frame>),
    Closed,
}

/// Identifies a `redis-cli` process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CliId(pub usize);

/// Identifies one connection of a workload client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkloadClient {
    pub workload: u32,
    /// The client's index within the workload.
    pub(crate) client: u32,
    /// The endpoint index: the server's position in the workload's endpoint table.
    pub(crate) endpoint: u32,
}

/// The actor that receives a connection's events. [`Simulation`](crate::simulation::Simulation) does the routing,
/// so it must handle every variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientOwner {
    Cli(CliId),
    Workload(WorkloadClient),
    /// An external client with the given ID.
    External(u32),
}

/// A client event waiting to be delivered to the connection's owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientNotification {
    pub client: ClientNo,
    pub event: ClientEvent,
    /// The simulation event that caused this client event. The owner passes it to
    /// [`World::set_cause`] before responding.
    pub cause: EventId,
}

/// The clients that have an open connection or unread events.
#[derive(Debug, Clone, Default)]
pub(crate) struct OpenClients {
    clients: ConnectionMap<ClientNo, OpenClient>,
    /// The total number of clients created.
    opened_count: u32,
    /// The undelivered events of connections that have a `ClientOwner`.
    notifications: VecDeque<(ClientOwner, ClientNotification)>,
    /// The event to record as the cause of client actions, and when it was set. It expires when
    /// time advances.
    cause: (Time, EventId),
}

#[derive(Debug, Clone)]
struct OpenClient {
    /// The client's end of the connection, or `None` once it is closed.
    link: Option<LinkId>,
    /// The real source port of an external client.
    port: Option<u16>,
    sink: ClientEventSink,
}

impl OpenClient {
    /// Returns true if the connection is closed and all of its events have been consumed.
    fn is_finished(&self) -> bool {
        let is_drained = match &self.sink {
            ClientEventSink::Mailbox(events) => events.is_empty(),
            ClientEventSink::Owner(_) => true,
        };
        self.link.is_none() && is_drained
    }
}

impl OpenClients {
    /// Updates a client, then removes it if it has finished.
    #[inline]
    fn update<T>(
        &mut self,
        client: ClientNo,
        action: impl FnOnce(&mut OpenClient) -> Option<T>,
    ) -> Option<T> {
        let state = self.clients.get_mut(&client)?;
        let outcome = action(state);
        if state.is_finished() {
            self.clients.remove(&client);
        }
        outcome
    }
}

/// The destination of a client's events.
#[derive(Debug, Clone)]
enum ClientEventSink {
    /// Events are queued for `take_client_event`, along with the ID of the simulation event that caused
    /// them.
    Mailbox(VecDeque<(EventId, ClientEvent)>),
    /// Events are routed to an owner.
    Owner(ClientOwner),
}

impl<P: Program> World<P> {
    /// Opens a client connection. Commands are buffered until the connection is established. The
    /// connection's events are queued for [`World::take_client_event`].
    pub fn client_connect(&mut self, ip: IpAddr, port: u16) -> ClientNo {
        self.client_connect_at(Site::Clients, ip, port)
    }

    /// Like [`World::client_connect`], but from a specific site.
    pub fn client_connect_at(&mut self, from: Site, ip: IpAddr, port: u16) -> ClientNo {
        self.open_client(from, ip, port, ClientEventSink::Mailbox(VecDeque::new()))
    }

    /// Opens a client connection from a site, routing its events to `owner`.
    pub(crate) fn client_connect_from(
        &mut self,
        from: Site,
        address: SocketAddr,
        owner: ClientOwner,
    ) -> ClientNo {
        self.open_client(from, address.ip(), address.port(), ClientEventSink::Owner(owner))
    }

    /// Registers a client and starts its TCP handshake. Its events are delivered to `sink`.
    fn open_client(
        &mut self,
        from: Site,
        ip: IpAddr,
        port: u16,
        sink: ClientEventSink,
    ) -> ClientNo {
        let client = ClientNo(self.clients.opened_count);
        self.clients.opened_count += 1;

        self.begin_client_action(ExternalTag::ClientConnect, client);
        if self.observers.subscription.commands {
            self.record_open(client, SocketAddr::new(ip, port), &sink);
        }

        let link = self.outbox.new_link();
        self.clients.clients.insert(client, OpenClient { link: Some(link), port: None, sink });
        self.dial(ConnectRequest {
            link,
            kind: LinkKind::Client(client),
            from,
            to_ip: ip,
            to_port: port,
        });
        client
    }

    fn record_open(&mut self, client: ClientNo, to: SocketAddr, sink: &ClientEventSink) {
        self.record(RecordPayload::ClientConnecting { client, to });

        let owner = match *sink {
            ClientEventSink::Owner(owner) => Some(owner),
            ClientEventSink::Mailbox(_) => None,
        };
        let node = (0..self.node_count() as u32).map(NodeNo).find(|&node| self.address(node) == to);
        self.record(RecordPayload::Traffic(TrafficRecord::Opened { client, owner, node }));
    }

    /// Overrides a client's source port, so that the server reports the port of the client's real
    /// socket.
    pub(crate) fn client_set_source_port(&mut self, client: ClientNo, port: u16) {
        if let Some(client) = self.clients.clients.get_mut(&client) {
            client.port = Some(port);
        }
    }

    pub(super) fn port_of(&self, client: ClientNo) -> Option<u16> {
        self.clients.clients.get(&client)?.port
    }

    /// Returns the site that a client's open connection leads to.
    pub(crate) fn client_peer(&self, client: ClientNo) -> Option<Site> {
        let link = self.clients.clients.get(&client)?.link?;
        self.network.peer_site(link)
    }

    /// Sends a command. It is silently dropped if the connection is closed.
    pub fn client_send(&mut self, client: ClientNo, args: impl Into<Arc<Args>>) {
        self.begin_client_action(ExternalTag::ClientSend, client);
        let Some(link) = self.clients.clients.get(&client).and_then(|state| state.link) else {
            return;
        };

        let args = args.into();
        if self.observers.subscription.commands {
            self.record(RecordPayload::ClientCommand { client, args: &args });
            if self.observers.wants_predicted_write() {
                self.outbox.predictions.insert(&args);
            }
        }

        self.outbox.memory.charge(args.footprint());
        self.transmit(link, Message::Request(args));
        self.enforce_memory_budget();
    }

    /// Begins a new event for a client action. Its cause is `World::current_cause`.
    fn begin_client_action(&mut self, tag: ExternalTag, client: ClientNo) {
        let reason = self.current_cause();
        self.begin_external(tag, client.0);
        self.cause = reason;
    }

    /// Returns the event that is recorded as the cause of client actions. It is set when
    /// [`World::set_cause`] is called or a client event is dequeued, and cleared when time advances.
    #[must_use]
    pub(crate) fn current_cause(&self) -> EventId {
        let (at, event) = self.clients.cause;
        if at == self.now { event } else { EventId::EXTERNAL }
    }

    /// Sets the event that is recorded as the cause of client actions. If a client responds later
    /// or interleaves several connections, it should save the [reason](World::current_cause) and restore
    /// it with this method.
    pub(crate) fn set_cause(&mut self, event: EventId) {
        self.clients.cause = (self.now, event);
    }

    /// Returns the number of clients that are connecting, connected or have unread events.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn client_count(&self) -> usize {
        self.clients.clients.len()
    }

    /// Returns the outcome of a keepalive probe on a client's connection. Returns `ProbeOutcome::Answered`
    /// if the connection is already closed.
    #[must_use]
    pub(crate) fn client_probe(&self, client: ClientNo) -> ProbeOutcome {
        let link = self.clients.clients.get(&client).and_then(|state| state.link);
        link.map_or(ProbeOutcome::Answered, |link| self.network.probe(self.now, link))
    }

    /// Returns what happens to the segments that a client sends, or `None` if its connection is
    /// closed.
    pub(crate) fn client_reachability(&self, client: ClientNo) -> Option<TcpReachability> {
        Some(self.network.reachability(self.now, self.clients.clients.get(&client)?.link?))
    }

    /// Pops a client's next event. Returns `None` if the client has a `ClientOwner`.
    pub fn take_client_event(&mut self, client: ClientNo) -> Option<ClientEvent> {
        let (during, event) = self.clients.update(client, |state| match &mut state.sink {
            ClientEventSink::Mailbox(events) => events.pop_front(),
            ClientEventSink::Owner(_) => None,
        })?;
        self.set_cause(during);
        Some(event)
    }

    /// Removes and returns the next event of any client that has a `ClientOwner`.
    #[inline]
    pub(crate) fn take_notification(&mut self) -> Option<(ClientOwner, ClientNotification)> {
        self.clients.notifications.pop_front()
    }

    pub(crate) fn has_notifications(&self) -> bool {
        !self.clients.notifications.is_empty()
    }

    /// Runs until a `ClientOwner` has an event or a node emits a notice. View changes do not count.
    /// If neither happens, advances the clock to `limit` and returns false.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    #[inline(never)]
    pub(crate) fn run_until_notification(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let before = self.notice_count;
        while self.step_until(limit)? {
            if !self.clients.notifications.is_empty() || self.notice_count != before {
                return Ok(true);
            }
        }
        self.advance_clock(limit);
        Ok(false)
    }

    /// Closes a client's connection. Events that are already queued can still be taken.
    pub fn client_close(&mut self, client: ClientNo) {
        self.begin_client_action(ExternalTag::ClientClose, client);
        if let Some(link) = self.clients.update(client, |state| state.link.take()) {
            self.record_close(client);
            self.close(link);
        }
    }

    /// Drops a client's connection without notifying either side, as after a keepalive failure.
    pub(crate) fn client_abort(&mut self, client: ClientNo) {
        self.begin_client_action(ExternalTag::ClientClose, client);
        if let Some(link) = self.clients.update(client, |state| state.link.take()) {
            self.record_close(client);
            self.drop_silently(link);
        }
    }

    /// Queues an event in a client's mailbox, or for the owner of its connection.
    pub(super) fn client_event(&mut self, client: ClientNo, event: ClientEvent) {
        self.fingerprint.mix_event(EventTag::Client, client.0);
        if self.observers.subscription.commands {
            self.record(RecordPayload::ClientEvent { client, event: &event });
        }

        let Some(state) = self.clients.clients.get_mut(&client) else { return };
        if matches!(event, ClientEvent::Refused | ClientEvent::Closed) {
            state.link = None;
        }

        match &mut state.sink {
            ClientEventSink::Mailbox(events) => events.push_back((self.current_event, event)),
            ClientEventSink::Owner(owner) => {
                let notification = ClientNotification { client, event, cause: self.current_event };
                self.clients.notifications.push_back((*owner, notification));
            }
        }

        if state.is_finished() {
            self.clients.clients.remove(&client);
        }
    }

    /// Returns the owner of a client's connection.
    pub(super) fn owner_of(&self, link: LinkId) -> Option<ClientOwner> {
        let LinkKind::Client(client) = self.network.connection(link).kind else { return None };
        let ClientEventSink::Owner(owner) = self.clients.clients.get(&client)?.sink else {
            return None;
        };
        Some(owner)
    }

    /// Delivers an incoming message to a client.
    pub(super) fn client_message(&mut self, link: LinkId, message: Message) {
        let LinkKind::Client(client) = self.network.connection(link).kind else { return };
        match message {
            Message::Reply(reply) => {
                let reply = self.spare_replies.unpack(reply, Reply::Nil);
                self.client_event(client, ClientEvent::Reply(reply));
            }
            Message::Frame(frame) => self.client_event(client, ClientEvent::Frame(frame)),
            Message::Replication(_) | Message::Bytes(_) => {}
            Message::Close | Message::Reset => {
                self.forget_end(link);
                self.client_event(client, ClientEvent::Closed);
            }
            Message::Established
            | Message::Packet(_)
            | Message::SharedPacket(_)
            | Message::Request(_) => {}
        }
    }
}
