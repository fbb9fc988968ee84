//! What the kernels at both ends of connections do: open, send, hold, send again, give up.

mod dial;
mod probe;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasherDefault;
use std::net::IpAddr;

use indexmap::IndexMap;

use crate::network::addresses::{AddressBook, AddressIx};
use crate::network::connection::{EndState, TcpConnection};
use crate::network::fate::{Receiver, Rule, SendFate};
use crate::network::graph::{Path, Paths, SiteHasher};
use crate::network::held::{Held, HeldList};
use crate::network::kernel::{Resending, Segments, TimerWheel};
use crate::network::latencies::Latencies;
use crate::network::message::{Kind, Message};
use crate::network::nagle::Pass;
use crate::network::ports::{PortOwner, Ports};
use crate::network::{NetworkConfig, NodeNo, Sent, Site};
use sim_node::effect::{LinkEnd, LinkId};
use sim_store::rng::{Purpose, Seed};
use sim_store::time::{EventId, Span, Time};

/// When something met with what is wrong with a path, for the first time on some connection since the
/// paths last changed.
type FirstHits = IndexMap<(Site, Site), Time, BuildHasherDefault<SiteHasher>>;

/// All connections, and the paths they run over.
#[derive(Debug, Clone)]
pub struct Network {
    config: NetworkConfig,
    /// How long the ways are between all places.
    latencies: Latencies,
    wheel: TimerWheel,
    paths: Paths,
    connections: Vec<TcpConnection>,
    addresses: AddressBook,
    /// The address of each node.
    node_addresses: Vec<AddressIx>,
    /// The address of the clients that sit beside no node.
    clients_address: AddressIx,
    ports: Ports,
    held: Held,
    /// When the first message was sent of those whose acknowledgements cannot come back, by the
    /// sender's end.
    unanswered: BTreeMap<LinkId, Time>,
    /// Nodes whose machines have no power.
    without_power: BTreeSet<NodeNo>,
    hits: FirstHits,
    /// Ends that send nothing of what they hold until they are told to go on.
    stopped: BTreeSet<LinkId>,
}

impl Network {
    /// An undisturbed network between nodes with these addresses and the clients.
    #[must_use]
    pub fn new(
        config: NetworkConfig,
        seed: Seed,
        nodes: impl IntoIterator<Item = IpAddr>,
    ) -> Network {
        let mut addresses = AddressBook::default();
        let clients_address = addresses.number(config.client_ip);
        let node_addresses: Vec<AddressIx> =
            nodes.into_iter().map(|ip| addresses.number(ip)).collect();
        // The kernels have been up for some time.
        let phase = seed.stream(Purpose::Timers, 0, 0).span(Span::ZERO, Span::secs(60));
        Network {
            config,
            latencies: Latencies::new(seed),
            wheel: TimerWheel { phase },
            paths: Paths::new(node_addresses.len() as u32),
            connections: Vec::new(),
            addresses,
            node_addresses,
            clients_address,
            ports: Ports::default(),
            held: Held::default(),
            unanswered: BTreeMap::new(),
            without_power: BTreeSet::new(),
            hits: FirstHits::default(),
            stopped: BTreeSet::new(),
        }
    }

    /// How it behaves when nothing is wrong.
    #[must_use]
    pub fn config(&self) -> &NetworkConfig {
        &self.config
    }

    /// What is wrong with its paths.
    #[must_use]
    pub fn paths(&self) -> &Paths {
        &self.paths
    }

    /// Whether every path is intact, and kernels hold nothing but what waits for the next acknowledgement.
    pub(crate) fn is_undisturbed(&self, now: Time) -> bool {
        let acknowledged_by = Time(now.0.saturating_sub(Span::millis(100).0));
        self.paths.all_intact()
            && self.stopped.is_empty()
            && self.held.is_younger_than(acknowledged_by)
    }

    /// A connection.
    #[inline]
    pub(crate) fn connection(&self, link: LinkId) -> &TcpConnection {
        &self.connections[link.connection()]
    }

    #[inline]
    pub(crate) fn connection_mut(&mut self, link: LinkId) -> &mut TcpConnection {
        &mut self.connections[link.connection()]
    }

    /// The ends that are open at a site or on their way to be, lowest number first.
    pub(crate) fn ends_at(&self, site: Site) -> Vec<LinkId> {
        (0..self.connections.len() as u32 * 2)
            .map(LinkId)
            .filter(|&link| {
                let end = self.connection(link).end(link);
                end.site() == Some(site) && end.state.is_in_use()
            })
            .collect()
    }

    /// A connection's end as the process that holds it sees it.
    #[inline]
    pub(crate) fn link_end(&self, link: LinkId) -> LinkEnd {
        let connection = self.connection(link);
        let opener_ip = self.addresses.ip(connection.opener_ip);
        let dialled = self.ports.get(connection.dialled);
        if link.is_opener() {
            LinkEnd {
                id: link,
                peer: match connection.kind {
                    Kind::Bus(peer) => Some(peer),
                    Kind::Replication | Kind::Client(_) | Kind::Call => None,
                },
                local_ip: opener_ip,
                remote_ip: dialled.ip,
                remote_port: dialled.number,
            }
        } else {
            LinkEnd {
                id: link,
                peer: None,
                local_ip: dialled.ip,
                remote_ip: opener_ip,
                remote_port: connection.opener_port,
            }
        }
    }

    /// Makes room for the records of so many more connections.
    pub(crate) fn expect_connections(&mut self, count: usize) {
        self.connections.reserve_exact(count);
    }

    /// Returns the messages that wait in the kernels of their senders.
    pub(crate) fn held_messages(&self) -> impl Iterator<Item = &Message> {
        self.held.messages()
    }

    /// The process that listens now where a connection is to be opened to.
    #[inline]
    pub(crate) fn listener(&self, link: LinkId) -> Option<PortOwner> {
        let connection = self.connection(link);
        self.ports.get(connection.dialled).listener(connection.kind)
    }

    /// All ports, to look at.
    pub(crate) fn ports(&self) -> &Ports {
        &self.ports
    }

    /// All ports.
    pub(crate) fn ports_mut(&mut self) -> &mut Ports {
        &mut self.ports
    }

    /// Sends a message from an open end, which its process writes in this pass, or has written during
    /// the event `by`.
    #[inline]
    pub(crate) fn send(&mut self, pass: Pass, by: EventId, from: LinkId, message: Message) -> Sent {
        let now = pass.at;
        let connection = &mut self.connections[from.connection()];
        if connection.end(from).state == EndState::Connecting {
            self.hold(now, by, from, message);
            return Sent::Held;
        }
        let (mut path, mut unanswered_since) = (Path::INTACT, None);
        if connection.end(from).impaired {
            path = path_of(&self.paths, connection, from);
            if connection.end(from).deaf {
                // There is one at most as long as the way back is closed.
                unanswered_since = Some(*self.unanswered.entry(from).or_insert(now));
            }
            if path != Path::INTACT && !connection.end(from).hit {
                connection.end_mut(from).hit = true;
                note_hit(&mut self.hits, connection, from, now);
            }
        }
        let other = connection.end(from.other());
        let receiver = match other.state {
            state if state.is_in_use() => Receiver::There,
            EndState::Vanished => Receiver::Forgetful,
            _ => Receiver::Gone,
        };
        // A machine without power acknowledges nothing: it is asked again and again until it does.
        path.cut |=
            receiver == Receiver::Forgetful && lacks_power(&self.without_power, other.site());
        let may_send_at = connection.may_send_at(from, pass);
        let rule = Rule {
            now,
            path,
            latency: connection.latency(from, &mut self.latencies),
            unanswered_since,
            receiver,
            behind_others: !connection.held(from).is_empty(),
            resending: resending(&self.config, self.wheel, connection, from),
        };
        match rule.judge(&self.config) {
            SendFate::Deliver(_)
                if may_send_at > now && !matches!(message, Message::Close | Message::Reset) =>
            {
                self.hold(now, by, from, message);
                Sent::HeldUntil(may_send_at)
            }
            SendFate::Deliver(delay) => {
                let arrival = connection.in_order(from, now + delay);
                if connection.holds_back() {
                    let received = connection.last_arrival(from.other());
                    match from.is_opener() {
                        // An acknowledgement takes as long as the message.
                        true => connection.nagle.sent(pass, arrival, delay, self.wheel),
                        false => connection.nagle.answered(now, received, arrival),
                    }
                }
                Sent::Arrives(arrival, message)
            }
            SendFate::Drop => Sent::Lost(message),
            SendFate::Reject(delay) => Sent::Rejected(now + delay, message),
            SendFate::Hold => {
                self.hold(unanswered_since.unwrap_or(now), by, from, message);
                Sent::Held
            }
        }
    }

    /// A host accepts a connection. The opener learns it a hop later.
    pub(crate) fn accept(&mut self, opener: LinkId, at: Site) {
        let acceptor = opener.other();
        let end = self.connection_mut(acceptor).end_mut(acceptor);
        end.set_site(Some(at));
        end.state = EndState::Open;
        self.look_at_paths(opener);
    }

    /// The opener learns that its connection was accepted. Says whether it still wants it.
    pub(crate) fn establish(&mut self, opener: LinkId) -> bool {
        let end = self.connection_mut(opener).end_mut(opener);
        let waits = end.state == EndState::Connecting;
        if waits {
            end.state = EndState::Open;
        }
        waits
    }

    /// Whether messages can be sent and received at an end.
    #[inline]
    pub(crate) fn is_open(&self, link: LinkId) -> bool {
        self.connection(link).end(link).state == EndState::Open
    }

    /// Keeps a message until the path or the connection is open.
    pub(crate) fn hold(&mut self, now: Time, by: EventId, from: LinkId, message: Message) {
        let list = self.connections[from.connection()].held_mut(from);
        self.held.push(list, now, by, message);
    }

    /// From now on an end sends nothing of what it holds.
    pub(crate) fn stop(&mut self, from: LinkId) {
        self.stopped.insert(from);
    }

    /// An end may send what it holds.
    pub(crate) fn go_on(&mut self, from: LinkId) {
        self.stopped.remove(&from);
    }

    /// Whether an end may hold anything, or be stopped.
    #[inline]
    pub(crate) fn may_hold(&self, from: LinkId) -> bool {
        !self.stopped.is_empty() || !self.connection(from).held(from).is_empty()
    }

    /// Whether an end sends nothing of what it holds.
    #[inline]
    pub(crate) fn is_stopped(&self, from: LinkId) -> bool {
        !self.stopped.is_empty() && self.stopped.contains(&from)
    }

    /// The ends between two sites that send nothing of what they hold.
    pub(crate) fn stopped_between(&self, from: Site, to: Site) -> Vec<LinkId> {
        let is_there = |link: &&LinkId| {
            let connection = self.connection(**link);
            connection.end(**link).site() == Some(from)
                && connection.end(link.other()).site() == Some(to)
        };
        self.stopped.iter().filter(is_there).copied().collect()
    }

    /// Whether what an end sends now would be held because of what is wrong with the path, with the
    /// connection or with what is in front of it.
    pub(crate) fn is_held_back(&self, from: LinkId) -> bool {
        let waits = self.connection(from).end(from).state == EndState::Connecting;
        waits || self.is_stopped(from) || self.is_closed_either_way(from)
    }

    fn is_closed_either_way(&self, from: LinkId) -> bool {
        self.path(from).is_closed() || self.path(from.other()).is_closed()
    }

    /// Takes everything that the kernel at an end holds.
    pub(crate) fn take_held(&mut self, from: LinkId) -> HeldList {
        std::mem::take(self.connection_mut(from).held_mut(from))
    }

    /// The next message of what was taken, with the event during which it was sent.
    pub(crate) fn next_held(&mut self, list: &mut HeldList) -> Option<(EventId, Message)> {
        self.held.pop(list)
    }

    /// When the kernel gives up what a closed end holds, if it holds anything.
    pub(crate) fn gives_up_at(&self, closed: LinkId) -> Option<Time> {
        let since = self.held.oldest(self.connection(closed).held(closed))?;
        let life = if self.config.orphans { self.config.orphan_life } else { Span::ZERO };
        Some(since + life)
    }

    /// When the kernel at an end sends again what it holds, if it holds anything and the path is
    /// open; and since when it has held it.
    pub(crate) fn resends_at(&self, now: Time, from: LinkId) -> Option<(Time, Time)> {
        let connection = self.connection(from);
        let since = self.held.oldest(connection.held(from))?;
        let waits = connection.end(from).state == EndState::Connecting;
        let is_asleep = self.lacks_power(connection.end(from.other()).site());
        if waits || is_asleep || self.is_stopped(from) || self.is_closed_either_way(from) {
            return None;
        }
        Some((resending(&self.config, self.wheel, connection, from).next(since, now), since))
    }

    /// Changes what is wrong with the paths. Says which ends now wait for a retransmission, with
    /// its time and the time since when they hold.
    pub(crate) fn change_paths(
        &mut self,
        now: Time,
        change: impl FnOnce(&mut Paths),
    ) -> Vec<(LinkId, Time, Time)> {
        change(&mut self.paths);
        let mut resends = Vec::new();
        for link in (0..self.connections.len() as u32 * 2).map(LinkId) {
            self.look_at_path(link);
            if let Some((at, since)) = self.resends_at(now, link) {
                resends.push((link, at, since));
            }
        }
        resends
    }

    /// A machine loses its power.
    pub(crate) fn power_off(&mut self, node: NodeNo) {
        self.without_power.insert(node);
    }

    /// A machine has power, maybe again. Says which ends have something for it, when their kernels send that
    /// again, and since when they hold it.
    pub(crate) fn power_on(&mut self, now: Time, node: NodeNo) -> Vec<(LinkId, Time, Time)> {
        if !self.without_power.remove(&node) {
            return Vec::new();
        }
        let links = (0..self.connections.len() as u32 * 2).map(LinkId);
        let is_to_it = |link: &LinkId| {
            let other = self.connection(*link).end(link.other());
            other.state == EndState::Vanished && other.site() == Some(Site::from(node))
        };
        let resends = links.filter(is_to_it).filter_map(|link| {
            let (at, since) = self.resends_at(now, link)?;
            Some((link, at, since))
        });
        resends.collect()
    }

    /// Whether a machine has power.
    pub(crate) fn has_power(&self, node: NodeNo) -> bool {
        !self.without_power.contains(&node)
    }

    fn lacks_power(&self, site: Option<Site>) -> bool {
        lacks_power(&self.without_power, site)
    }

    fn note_hit(&mut self, now: Time, from: LinkId, path: Path) {
        if path != Path::INTACT {
            note_hit(&mut self.hits, &self.connections[from.connection()], from, now);
        }
    }

    /// All paths that something has met with trouble on, and when it did so on some connection for the
    /// first time since the paths last changed.
    pub(crate) fn hits(&self) -> impl Iterator<Item = (Site, Site, Time)> {
        self.hits.iter().map(|(&(from, to), &at)| (from, to, at))
    }

    /// The ends of a new connection learn how their paths are, if there is anything to learn.
    fn look_at_paths(&mut self, link: LinkId) {
        if !self.paths.all_intact() || !self.unanswered.is_empty() {
            self.look_at_path(link);
            self.look_at_path(link.other());
        }
    }

    fn look_at_path(&mut self, from: LinkId) {
        let (way, back) = (self.path(from), self.path(from.other()));
        let end = self.connection_mut(from).end_mut(from);
        end.impaired = way != Path::INTACT || back != Path::INTACT;
        end.deaf = back.is_closed();
        end.hit = false;
        if !end.deaf && !self.unanswered.is_empty() {
            self.unanswered.remove(&from);
        }
    }

    fn path(&self, from: LinkId) -> Path {
        path_of(&self.paths, self.connection(from), from)
    }
}

/// When the kernel at an end sends again what is not acknowledged.
#[inline]
fn resending(
    config: &NetworkConfig,
    wheel: TimerWheel,
    connection: &TcpConnection,
    from: LinkId,
) -> Resending {
    let segments = match connection.end(from).state {
        // The close of the connection is a segment of its own.
        EndState::Closed => Segments::Several,
        _ => connection.segments,
    };
    Resending { wheel, back_off: config.back_off, segments }
}

/// The path that an end's messages take.
#[inline]
fn path_of(paths: &Paths, connection: &TcpConnection, from: LinkId) -> Path {
    match paths.all_intact() {
        true => Path::INTACT,
        false => path_between(paths, connection, from),
    }
}

/// The path that an end's messages take, where not all paths are intact.
fn path_between(paths: &Paths, connection: &TcpConnection, from: LinkId) -> Path {
    match (connection.end(from).site(), connection.end(from.other()).site()) {
        // A client and the node that it sits beside are never apart.
        (Some(from), Some(to)) => match (from.gate(), to.gate()) {
            (from, to) if from == to => Path::INTACT,
            (from, to) => paths.between(from, to),
        },
        _ => Path::INTACT,
    }
}

/// Something meets with what is wrong with its path.
fn note_hit(hits: &mut FirstHits, connection: &TcpConnection, from: LinkId, now: Time) {
    let ends = (connection.end(from).site(), connection.end(from.other()).site());
    if let (Some(from), Some(to)) = ends {
        hits.insert((from, to), now);
    }
}

fn lacks_power(without_power: &BTreeSet<NodeNo>, site: Option<Site>) -> bool {
    site.and_then(Site::node).is_some_and(|node| without_power.contains(&node))
}
