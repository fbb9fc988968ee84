//! Clients: connections that are opened from outside the simulated machines.
//!
//! Most clients are at one place of the network. Partitions between nodes do not separate them from any node; cutting
//! the path between [`Site::Clients`] and a node does. Clients can also sit beside a node ([`Site::Beside`]), on its
//! side of every partition.
//!
//! redis-cli and workloads own their clients: a [`ClientOwner`] says which of them is told what a client experiences.
//! A client without an owner keeps that until the program that has opened it [takes](World::client_take) it.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

pub use crate::network::ClientNo;

use crate::network::message::{Kind, Message};
use crate::network::{Dial, Probe, Site};
use crate::world::fingerprint::{EventTag, OutsideTag};
use crate::world::{BudgetSpent, Program, What, World};
use sim_node::effect::LinkId;
use sim_store::keys::footprint::Footprint;
use sim_store::resp::{Args, Reply};
use sim_store::resp3::Frame;
use sim_store::time::{EventId, Time};

/// What a client experiences.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientEvent {
    /// Its connection is established.
    Connected,
    /// No process listens there.
    Refused,
    /// An answer came.
    Reply(Reply),
    /// A RESP3 reply or an out-of-band message came. Only redis-cli and external clients get this event; all others get
    /// the RESP2 form as a `Reply`.
    Frame(Box<Frame>),
    /// The server closed the connection.
    Closed,
}

/// A run of redis-cli.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ToolNo(pub usize);

/// A client of a workload, and which of its connections is meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkloadClient {
    /// The number of the workload.
    pub workload: u32,
    /// The number of the client among those of the workload.
    pub client: u32,
    /// The number that the workload gives to the address at the other end.
    pub place: u32,
}

/// The owner of a client's connection: what the client experiences is handed to it. A [`Stage`](crate::stage::Stage)
/// does that, and has to know each kind of owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientOwner {
    /// redis-cli.
    Tool(ToolNo),
    /// A workload.
    Workload(WorkloadClient),
    /// Nothing in the simulation: it comes from outside, and has this number there.
    External(u32),
}

/// Something that a client has experienced and that its owner is still to be told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct News {
    /// The client.
    pub client: ClientNo,
    /// What it has experienced.
    pub event: ClientEvent,
    /// The event during which it did. Whatever the owner does about it is a [reaction](World::react_to) to that.
    pub during: EventId,
}

/// All clients whose connection is open, or that have experienced something that was not taken yet.
#[derive(Debug, Clone, Default)]
pub(crate) struct OpenClients {
    present: BTreeMap<ClientNo, OpenClient>,
    /// How many there ever were.
    opened: u32,
    /// What those have experienced that have an owner.
    news: VecDeque<(ClientOwner, News)>,
    /// The event because of which clients do what they do at this time.
    reason: (Time, EventId),
    /// How many events clients have had.
    events: u64,
}

#[derive(Debug, Clone)]
struct OpenClient {
    /// Its end, as long as that is open.
    link: Option<LinkId>,
    /// The port that it has outside of the simulation.
    port: Option<u16>,
    kept: Kept,
}

impl OpenClient {
    /// Whether nothing more will ever come of it.
    fn is_over(&self) -> bool {
        let is_told = match &self.kept {
            Kept::Mailbox(events) => events.is_empty(),
            Kept::News(_) => true,
        };
        self.link.is_none() && is_told
    }
}

impl OpenClients {
    /// Lets something happen to a client, and forgets it if nothing more will.
    #[inline]
    fn touch<T>(
        &mut self,
        client: ClientNo,
        what: impl FnOnce(&mut OpenClient) -> Option<T>,
    ) -> Option<T> {
        let its = self.present.get_mut(&client)?;
        let outcome = what(its);
        if its.is_over() {
            self.present.remove(&client);
        }
        outcome
    }
}

/// What becomes of what a client experiences.
#[derive(Debug, Clone)]
enum Kept {
    /// It waits here until it is taken, with the event during which it happened.
    Mailbox(VecDeque<(EventId, ClientEvent)>),
    /// It is handed to the owner.
    News(ClientOwner),
}

impl<P: Program> World<P> {
    /// Opens a client's connection to an address. What is sent before it is established waits, and what the client
    /// experiences until it is [taken](World::client_take).
    pub fn client_connect(&mut self, ip: IpAddr, port: u16) -> ClientNo {
        self.client_connect_at(Site::Clients, ip, port)
    }

    /// The same for one that sits at a certain place.
    pub fn client_connect_at(&mut self, from: Site, ip: IpAddr, port: u16) -> ClientNo {
        self.open_client(from, ip, port, Kept::Mailbox(VecDeque::new()))
    }

    /// Opens the connection of a client that sits at a certain place and has an owner, which is told what the client
    /// experiences.
    pub fn client_connect_from(
        &mut self,
        from: Site,
        address: SocketAddr,
        owner: ClientOwner,
    ) -> ClientNo {
        self.open_client(from, address.ip(), address.port(), Kept::News(owner))
    }

    fn open_client(&mut self, from: Site, ip: IpAddr, port: u16, kept: Kept) -> ClientNo {
        let client = ClientNo(self.clients.opened);
        self.clients.opened += 1;
        self.begin_client_act(OutsideTag::ClientConnect, client);
        if self.observers.wants.commands {
            self.record(What::ClientDials { client, to: SocketAddr::new(ip, port) });
        }
        let link = self.out.new_link();
        self.clients.present.insert(client, OpenClient { link: Some(link), port: None, kept });
        self.dial(Dial { link, kind: Kind::Client(client), from, to_ip: ip, to_port: port });
        client
    }

    /// A client that has just begun to connect has this port outside of the simulation. Its node will tell of that one.
    pub fn client_comes_from(&mut self, client: ClientNo, port: u16) {
        if let Some(client) = self.clients.present.get_mut(&client) {
            client.port = Some(port);
        }
    }

    pub(super) fn port_of(&self, client: ClientNo) -> Option<u16> {
        self.clients.present.get(&client)?.port
    }

    /// Sends a command. If the connection is lost, the command is, too.
    pub fn client_send(&mut self, client: ClientNo, args: impl Into<Arc<Args>>) {
        self.begin_client_act(OutsideTag::ClientSend, client);
        if let Some(link) = self.clients.present.get(&client).and_then(|its| its.link) {
            let args = args.into();
            if self.observers.wants.commands {
                self.record(What::ClientSends { client, args: &args });
            }
            self.out.memory.charge(args.footprint());
            self.transmit(link, Message::Request(args));
            self.enforce_memory_budget();
        }
    }

    /// Begins something that a client does.
    fn begin_client_act(&mut self, tag: OutsideTag, client: ClientNo) {
        let reason = self.reason();
        self.begin_outside(tag, client.0);
        self.cause = reason;
    }

    /// The event that what clients do now has as its cause: the last experience that was taken, or
    /// what was [named](World::react_to) since. It means nothing any more when time has passed.
    #[must_use]
    pub fn reason(&self) -> EventId {
        let (at, event) = self.clients.reason;
        if at == self.now { event } else { EventId::OUTSIDE }
    }

    /// Names the event that what clients do now has as its cause. A client that waits between an experience and the
    /// reaction to it, or keeps several conversations apart, remembers the [reason](World::reason) meanwhile.
    pub fn react_to(&mut self, event: EventId) {
        self.clients.reason = (self.now, event);
    }

    /// How many clients are connected, on their way to be, or have experienced something that was not
    /// taken yet. Nothing is kept of the others.
    #[must_use]
    pub fn client_count(&self) -> usize {
        self.clients.present.len()
    }

    /// What would come of a segment that the kernel under a client sends on its connection now. Of one
    /// that the other side has closed, nothing more is to be found out.
    #[must_use]
    pub fn client_probe(&self, client: ClientNo) -> Probe {
        let link = self.clients.present.get(&client).and_then(|its| its.link);
        link.map_or(Probe::Answered, |link| self.network.probe(self.now, link))
    }

    /// The next thing that a client without an owner has experienced and that was not taken yet.
    pub fn client_take(&mut self, client: ClientNo) -> Option<ClientEvent> {
        let (during, event) = self.clients.touch(client, |its| match &mut its.kept {
            Kept::Mailbox(events) => events.pop_front(),
            Kept::News(_) => None,
        })?;
        self.react_to(during);
        Some(event)
    }

    /// The next experience of a client that has an owner, which is to be told.
    #[inline]
    pub fn client_news(&mut self) -> Option<(ClientOwner, News)> {
        self.clients.news.pop_front()
    }

    /// The next experience of a client that redis-cli owns. That of others stays.
    pub(crate) fn tool_news(&mut self) -> Option<(ToolNo, News)> {
        let tool = |(at, (owner, _)): (usize, &(ClientOwner, News))| match *owner {
            ClientOwner::Tool(tool) => Some((at, tool)),
            ClientOwner::Workload(_) | ClientOwner::External(_) => None,
        };
        let (at, tool) = self.clients.news.iter().enumerate().find_map(tool)?;
        Some((tool, self.clients.news.remove(at)?.1))
    }

    /// Lets time pass until an owner of clients has to be told something, or a node has reached a turn that observers
    /// are told of, but not beyond `limit`. Says whether there was any; if not, it is `limit` now.
    ///
    /// # Errors
    /// When the budget of events is used up.
    pub(crate) fn run_until_news(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let before = self.notices;
        while self.step_or_pass(limit)? {
            if !self.clients.news.is_empty() || self.notices != before {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Closes a client's connection. What it has experienced can still be taken.
    pub fn client_close(&mut self, client: ClientNo) {
        self.begin_client_act(OutsideTag::ClientClose, client);
        if let Some(link) = self.clients.touch(client, |its| its.link.take()) {
            self.close(link);
        }
    }

    /// The kernel under a client gives its connection up, and the client is not told.
    pub fn client_give_up(&mut self, client: ClientNo) {
        self.begin_client_act(OutsideTag::ClientClose, client);
        if let Some(link) = self.clients.touch(client, |its| its.link.take()) {
            self.vanish(link);
        }
    }

    /// Lets time pass until any client experiences something new, but not beyond `limit`. Says
    /// whether one did; if not, it is `limit` now. Programs use this that have a world without a stage.
    ///
    /// # Errors
    /// When the budget of events is used up.
    #[doc(hidden)]
    pub fn run_until_client_event(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let before = self.clients.events;
        while self.step_or_pass(limit)? {
            if self.clients.events != before {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) fn client_event(&mut self, client: ClientNo, event: ClientEvent) {
        self.fingerprint.absorb_event(EventTag::Client, client.0);
        self.clients.events += 1;
        if self.observers.wants.commands {
            self.record(What::ClientHears { client, event: &event });
        }
        let during = self.current;
        let news = self.clients.touch(client, |its| {
            if matches!(event, ClientEvent::Refused | ClientEvent::Closed) {
                its.link = None;
            }
            match &mut its.kept {
                Kept::Mailbox(events) => {
                    events.push_back((during, event));
                    None
                }
                &mut Kept::News(owner) => Some((owner, News { client, event, during })),
            }
        });
        self.clients.news.extend(news);
    }

    /// Returns the owner of a client's connection.
    pub(super) fn owner_of(&self, link: LinkId) -> Option<ClientOwner> {
        let Kind::Client(client) = self.network.connection(link).kind else { return None };
        let Kept::News(owner) = self.clients.present.get(&client)?.kept else { return None };
        Some(owner)
    }

    /// Something comes back to a client.
    pub(super) fn client_message(&mut self, link: LinkId, message: Message) {
        let Kind::Client(client) = self.network.connection(link).kind else { return };
        match message {
            Message::Reply(reply) => {
                let reply = self.spare_replies.unpack(reply, Reply::Nil);
                self.client_event(client, ClientEvent::Reply(reply));
            }
            Message::Frame(frame) => self.client_event(client, ClientEvent::Frame(frame)),
            Message::Replication(_) => {}
            Message::Close | Message::Reset => {
                self.forget_end(link);
                self.client_event(client, ClientEvent::Closed);
            }
            Message::Established | Message::Packet(_) | Message::Request(_) => {}
        }
    }
}
