//! The TCP state machine: connecting, sending, buffering, retransmitting and timing out.

mod dial;
mod probe;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasherDefault;
use std::net::IpAddr;

use indexmap::IndexMap;

use crate::network::addresses::{AddressIx, AddressTable};
use crate::network::connection::{EndState, TcpConnection};
use crate::network::delivery::{PeerSocket, SendContext, SendDecision};
use crate::network::graph::{Path, Paths, SiteHasher};
use crate::network::kernel::{RetransmitSchedule, Segmentation, TimerWheel};
use crate::network::latencies::Latencies;
use crate::network::message::{LinkKind, Message};
use crate::network::nagle::LoopIteration;
use crate::network::ports::{PortListener, Ports};
use crate::network::send_buffers::{SendBuffer, SendBufferSlab};
use crate::network::{NetworkConfig, NodeNo, Retransmission, SendOutcome, Site};
use sim_core::{EventId, RngPurpose, Seed, Span, Time};
use sim_node::{LinkEnd, LinkId};

/// The time of first use of each impaired path since the last network change. Each connection
/// records its own first use, and the latest one is kept.
type PathHitTimes = IndexMap<(Site, Site), Time, BuildHasherDefault<SiteHasher>>;

/// The connections and network paths.
#[derive(Debug, Clone)]
pub(crate) struct Network {
    config: NetworkConfig,
    latencies: Latencies,
    wheel: TimerWheel,
    paths: Paths,
    connections: Vec<TcpConnection>,
    /// The [`site_tag`] of each connection end. A search reads these instead of the connections.
    site_tags: Vec<[u16; 2]>,
    addresses: AddressTable,
    /// The address of each node, indexed by node number.
    node_addresses: Vec<AddressIx>,
    /// The address of clients that are not colocated with a node.
    clients_address: AddressIx,
    ports: Ports,
    held: SendBufferSlab,
    /// The send time of the first unacknowledged message for each sender whose return path is cut.
    unacked_since: BTreeMap<LinkId, Time>,
    /// The nodes whose machines are powered off.
    powered_off: BTreeSet<NodeNo>,
    path_hits: PathHitTimes,
    /// The connection ends that may not send until `resume` is called.
    stopped: BTreeSet<LinkId>,
}

impl Network {
    /// Creates a healthy network for nodes with the given addresses.
    #[must_use]
    pub(crate) fn new(
        config: NetworkConfig,
        seed: Seed,
        nodes: impl IntoIterator<Item = IpAddr>,
    ) -> Network {
        let mut addresses = AddressTable::default();
        let clients_address = addresses.intern(config.client_ip);
        let node_addresses: Vec<AddressIx> =
            nodes.into_iter().map(|ip| addresses.intern(ip)).collect();

        // Randomise the timer wheel's phase, as if the machines had been up for a while.
        let phase = seed.stream(RngPurpose::Timers, 0, 0).span(Span::ZERO, Span::secs(60));

        Network {
            config,
            latencies: Latencies::new(seed),
            wheel: TimerWheel { phase },
            paths: Paths::new(node_addresses.len() as u32),
            connections: Vec::new(),
            site_tags: Vec::new(),
            addresses,
            node_addresses,
            clients_address,
            ports: Ports::default(),
            held: SendBufferSlab::default(),
            unacked_since: BTreeMap::new(),
            powered_off: BTreeSet::new(),
            path_hits: PathHitTimes::default(),
            stopped: BTreeSet::new(),
        }
    }

    #[must_use]
    pub(crate) fn config(&self) -> &NetworkConfig {
        &self.config
    }

    #[must_use]
    pub(crate) fn paths(&self) -> &Paths {
        &self.paths
    }

    /// Returns true if every path is intact and no message has been buffered for longer than a
    /// delayed ACK would take.
    pub(crate) fn is_healthy(&self, now: Time) -> bool {
        let acknowledged_by = Time(now.0.saturating_sub(Span::millis(100).0));
        self.paths.all_intact()
            && self.stopped.is_empty()
            && self.held.all_sent_after(acknowledged_by)
    }

    #[inline]
    pub(crate) fn connection(&self, link: LinkId) -> &TcpConnection {
        &self.connections[link.connection()]
    }

    #[inline]
    pub(crate) fn connection_mut(&mut self, link: LinkId) -> &mut TcpConnection {
        &mut self.connections[link.connection()]
    }

    /// Returns the connection ends at a site, in ascending order.
    pub(crate) fn ends_at(&self, site: Site) -> Vec<LinkId> {
        const CHUNK_LEN: usize = 128;

        let tag = site_tag(site);
        let mut links = Vec::new();
        for (group, tags) in self.site_tags.as_flattened().chunks(CHUNK_LEN).enumerate() {
            if !tags.contains(&tag) {
                continue;
            }
            for (index, _) in tags.iter().enumerate().filter(|&(_, &other)| other == tag) {
                let link = LinkId((group * CHUNK_LEN + index) as u32);
                if self.connection(link).end(link).site() == Some(site) {
                    links.push(link);
                }
            }
        }
        links
    }

    /// Returns the local and remote addresses of a connection end.
    #[inline]
    pub(crate) fn link_end(&self, link: LinkId) -> LinkEnd {
        let connection = self.connection(link);
        let opener_ip = self.addresses.ip(connection.source_ip);
        let dialled = self.ports.get(connection.destination);

        if link.is_initiator() {
            let peer = match connection.kind {
                LinkKind::Bus(peer) => Some(peer),
                LinkKind::Replication | LinkKind::Client(_) | LinkKind::Call => None,
            };
            LinkEnd {
                id: link,
                peer,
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
                remote_port: connection.source_port,
            }
        }
    }

    /// Returns the site at the other end of a link, or `None` if no node owns the dialled port.
    #[inline(always)]
    pub(crate) fn peer_site(&self, link: LinkId) -> Option<Site> {
        self.connection(link).end(link.other()).site()
    }

    #[inline(always)]
    pub(crate) fn state(&self, link: LinkId) -> EndState {
        self.connection(link).end(link).state
    }

    /// Reserves capacity for `count` more connections.
    pub(crate) fn reserve_connections(&mut self, count: usize) {
        self.connections.reserve_exact(count);
    }

    /// Returns all messages buffered in sender kernels.
    pub(crate) fn held_messages(&self) -> impl Iterator<Item = &Message> {
        self.held.messages()
    }

    /// Returns the process that is currently listening on a connection's destination port.
    #[inline]
    pub(crate) fn listener(&self, link: LinkId) -> Option<PortListener> {
        let connection = self.connection(link);
        self.ports.get(connection.destination).listener(connection.kind)
    }

    pub(crate) fn ports(&self) -> &Ports {
        &self.ports
    }

    pub(crate) fn ports_mut(&mut self) -> &mut Ports {
        &mut self.ports
    }

    /// Sends a message from one end of a connection. `sent_by` is the event that caused the send.
    #[inline(always)]
    pub(crate) fn send(
        &mut self,
        iteration: LoopIteration,
        sent_by: EventId,
        from: LinkId,
        message: Message,
    ) -> SendOutcome {
        let now = iteration.at;
        let connection = &mut self.connections[from.connection()];
        debug_assert!(!connection.retired, "send on a released connection");
        if connection.end(from).state == EndState::Connecting {
            self.hold(now, sent_by, from, message);
            return SendOutcome::Held;
        }

        // Look up the path only if a fault affects this connection.
        let mut path = Path::INTACT;
        let mut unanswered_since = None;
        if connection.end(from).impaired {
            path = path_of(&self.paths, connection, from);
            if connection.end(from).return_blocked {
                // This entry is removed when the return path reopens.
                let first_unacked = self.unacked_since.entry(from).or_insert(now);
                unanswered_since = Some(*first_unacked);
            }
            // Record the connection's first use of the impaired path.
            if path != Path::INTACT && !connection.end(from).has_recorded_hit {
                connection.end_mut(from).has_recorded_hit = true;
                record_path_hit(&mut self.path_hits, connection, from, now);
            }
        }

        let peer = connection.end(from.other());
        let socket = match peer.state {
            EndState::Connecting | EndState::Open => PeerSocket::Open,
            // The peer has lost its socket without sending a FIN or RST.
            EndState::PoweredOff => PeerSocket::StateLost,
            EndState::Absent | EndState::Closed => PeerSocket::Closed,
        };
        // A powered-off machine sends no ACKs, so it behaves like a cut path.
        if socket == PeerSocket::StateLost && is_powered_off(&self.powered_off, peer.site()) {
            path.cut = true;
        }

        let context = SendContext {
            now,
            path,
            latency: connection.latency(from, &mut self.latencies),
            unanswered_since,
            receiver: socket,
            has_queued_data: !connection.held(from).is_empty(),
            retransmit_schedule: retransmit_schedule(&self.config, self.wheel, connection, from),
        };
        match context.decide(self.config.message_latency(connection, from)) {
            SendDecision::Deliver(delay) => {
                // Nagle's algorithm can delay data, but not a FIN or RST.
                let may_send_at = connection.may_send_at(from, iteration);
                if may_send_at > now && !matches!(message, Message::Close | Message::Reset) {
                    self.hold(now, sent_by, from, message);
                    return SendOutcome::HeldUntil(may_send_at);
                }
                let arrival = connection.record_send(from, iteration, delay, self.wheel);
                SendOutcome::Arrives(arrival, message)
            }
            SendDecision::Drop => SendOutcome::Lost(message),
            SendDecision::Reject(delay) => SendOutcome::Rejected(now + delay, message),
            SendDecision::Hold => {
                self.hold(unanswered_since.unwrap_or(now), sent_by, from, message);
                SendOutcome::Held
            }
        }
    }

    /// Opens the accepting end of a connection. The connecting end opens when the SYN-ACK arrives.
    pub(crate) fn accept(&mut self, opener: LinkId, at: Site) {
        let acceptor = opener.other();
        let end = self.connection_mut(acceptor).end_mut(acceptor);
        debug_assert!(!end.state.is_in_use(), "the connection was already accepted");
        end.set_site(Some(at));
        end.state = EndState::Open;
        self.site_tags[acceptor.connection()][acceptor.side()] = site_tag(at);
        self.refresh_both_ends(opener);
    }

    /// Marks the connecting end as established. Returns false if it was closed during the
    /// handshake.
    pub(crate) fn establish(&mut self, opener: LinkId) -> bool {
        let end = self.connection_mut(opener).end_mut(opener);
        let is_connecting = end.state == EndState::Connecting;
        if is_connecting {
            end.state = EndState::Open;
        }
        is_connecting
    }

    #[inline]
    pub(crate) fn is_open(&self, link: LinkId) -> bool {
        self.connection(link).end(link).state == EndState::Open
    }

    /// Buffers a message until the path or the connection opens.
    pub(crate) fn hold(&mut self, now: Time, by: EventId, from: LinkId, mut message: Message) {
        // A partition can leave a packet on each of a million links.
        if let Message::Packet(packet) = &mut message {
            packet.gossip.shrink();
        }
        let buffer = self.connections[from.connection()].held_mut(from);
        self.held.push(buffer, now, by, message);
    }

    /// Stops sending on a connection end. Messages stay in the send buffer until `resume` is
    /// called.
    pub(crate) fn stop(&mut self, from: LinkId) {
        self.stopped.insert(from);
    }

    /// Resumes sending on a connection end after `stop`.
    pub(crate) fn resume(&mut self, from: LinkId) {
        self.stopped.remove(&from);
    }

    /// Returns true if a connection end might be stopped or have buffered messages. This check is
    /// fast, but can return false positives.
    #[inline]
    pub(crate) fn may_be_buffering(&self, from: LinkId) -> bool {
        !self.stopped.is_empty() || !self.connection(from).held(from).is_empty()
    }

    /// Returns true if outgoing messages are on hold at this end of the connection.
    #[inline]
    pub(crate) fn is_stopped(&self, from: LinkId) -> bool {
        !self.stopped.is_empty() && self.stopped.contains(&from)
    }

    /// Returns the stopped connection ends on the path from one site to another.
    pub(crate) fn stopped_between(&self, from: Site, to: Site) -> Vec<LinkId> {
        let mut links = Vec::new();
        for &link in &self.stopped {
            let site = self.connection(link).end(link).site();
            if site == Some(from) && self.peer_site(link) == Some(to) {
                links.push(link);
            }
        }
        links
    }

    /// Returns true if a message sent now would be buffered because the connection is still being
    /// established, is on hold or is cut.
    pub(crate) fn would_buffer(&self, from: LinkId) -> bool {
        let is_connecting = self.connection(from).end(from).state == EndState::Connecting;
        is_connecting || self.is_stopped(from) || self.is_closed_in_any_direction(from)
    }

    fn is_closed_in_any_direction(&self, from: LinkId) -> bool {
        self.path(from).is_closed() || self.path(from.other()).is_closed()
    }

    /// Takes the send buffer of a connection end, leaving it empty.
    pub(crate) fn take_held(&mut self, from: LinkId) -> SendBuffer {
        std::mem::take(self.connection_mut(from).held_mut(from))
    }

    /// Pops the next message from a buffer returned by `take_held`, along with the event that sent
    /// the message.
    pub(crate) fn next_held(&mut self, buffer: &mut SendBuffer) -> Option<(EventId, Message)> {
        self.held.pop(buffer)
    }

    /// Returns the time at which the kernel discards the unsent data of a closed socket, or `None`
    /// if there is no unsent data.
    pub(crate) fn orphan_deadline(&self, closed: LinkId) -> Option<Time> {
        let since = self.held.oldest(self.connection(closed).held(closed))?;
        let orphan_timeout = if self.config.delivers_orphaned_data {
            self.config.orphan_timeout
        } else {
            Span::ZERO
        };
        Some(since + orphan_timeout)
    }

    /// Returns the next retransmission, or `None` if there is nothing to send or the peer is
    /// unreachable.
    fn next_retransmission(&self, now: Time, from: LinkId) -> Option<Retransmission> {
        let connection = self.connection(from);
        let since = self.held.oldest(connection.held(from))?;
        if self.is_powered_off(self.peer_site(from)) || self.would_buffer(from) {
            return None;
        }

        let schedule = retransmit_schedule(&self.config, self.wheel, connection, from);
        Some(Retransmission { link: from, at: schedule.next(since, now), since })
    }

    /// Returns true if the data that was buffered at time `since` is still waiting and can be sent.
    pub(crate) fn should_retransmit(&self, now: Time, from: LinkId, since: Time) -> bool {
        self.next_retransmission(now, from).is_some_and(|next| next.since == since)
    }

    /// Modifies the paths, and returns the retransmissions that can now get through.
    pub(crate) fn change_paths(
        &mut self,
        now: Time,
        change: impl FnOnce(&mut Paths),
    ) -> Vec<Retransmission> {
        change(&mut self.paths);

        let mut retransmissions = Vec::new();
        for index in 0..self.connections.len() as u32 {
            let opener = LinkId(index * 2);
            self.refresh_paths(opener);
            for link in [opener, opener.other()] {
                if let Some(retransmission) = self.next_retransmission(now, link) {
                    retransmissions.push(retransmission);
                }
            }
        }
        retransmissions
    }

    pub(crate) fn power_off(&mut self, node: NodeNo) {
        self.powered_off.insert(node);
    }

    /// Powers a machine on, and returns the retransmissions that can now reach it.
    pub(crate) fn power_on(&mut self, now: Time, node: NodeNo) -> Vec<Retransmission> {
        let was_off = self.powered_off.remove(&node);
        if !was_off {
            return Vec::new();
        }

        let mut retransmissions = Vec::new();
        for link in (0..self.connections.len() as u32 * 2).map(LinkId) {
            let peer = self.connection(link).end(link.other());
            if peer.state == EndState::PoweredOff && peer.site() == Some(Site::Node(node)) {
                retransmissions.extend(self.next_retransmission(now, link));
            }
        }
        retransmissions
    }

    /// Routes the given ports to `node`. If its machine is off, its previous address stays silent,
    /// like that of a deleted pod.
    pub(crate) fn move_ports(&mut self, ip: std::net::IpAddr, ports: [u16; 2], node: NodeNo) {
        if !self.has_power(node) {
            self.ports.silence(node);
        }
        self.ports.move_to(ip, ports, node);
    }

    pub(crate) fn has_power(&self, node: NodeNo) -> bool {
        !self.powered_off.contains(&node)
    }

    fn is_powered_off(&self, site: Option<Site>) -> bool {
        is_powered_off(&self.powered_off, site)
    }

    fn record_path_hit(&mut self, now: Time, from: LinkId, path: Path) {
        if path != Path::INTACT {
            record_path_hit(&mut self.path_hits, &self.connections[from.connection()], from, now);
        }
    }

    /// Returns the impaired paths that have carried traffic, each with a timestamp.
    pub(crate) fn path_hits(&self) -> impl Iterator<Item = (Site, Site, Time)> {
        self.path_hits.iter().map(|(&(from, to), &at)| (from, to, at))
    }

    /// Initialises the cached path state for both ends of a new connection.
    fn refresh_both_ends(&mut self, link: LinkId) {
        if !self.paths.all_intact() || !self.unacked_since.is_empty() {
            self.refresh_paths(link);
        }
    }

    fn refresh_paths(&mut self, link: LinkId) {
        let forward = self.path(link);
        let back = self.path(link.other());
        let is_impaired = forward != Path::INTACT || back != Path::INTACT;
        self.refresh_end(link, is_impaired, back);
        self.refresh_end(link.other(), is_impaired, forward);
    }

    fn refresh_end(&mut self, from: LinkId, is_impaired: bool, back: Path) {
        let end = self.connection_mut(from).end_mut(from);
        end.impaired = is_impaired;
        end.return_blocked = back.is_closed();
        end.has_recorded_hit = false;
        if !end.return_blocked && !self.unacked_since.is_empty() {
            self.unacked_since.remove(&from);
        }
    }

    fn path(&self, from: LinkId) -> Path {
        path_of(&self.paths, self.connection(from), from)
    }

    /// Iterates over all connections, including released ones, with their connecting ends.
    pub(crate) fn connections(&self) -> impl ExactSizeIterator<Item = (LinkId, &TcpConnection)> {
        self.connections
            .iter()
            .enumerate()
            .map(|(index, connection)| (LinkId(index as u32 * 2), connection))
    }

    /// Asserts that the cached path states and the send buffers are consistent.
    pub(crate) fn audit(&self) {
        self.paths.audit();

        let mut buffered = 0;
        for (opener, connection) in self.connections() {
            if connection.retired {
                assert!(connection.is_finished(), "a released connection is still in use");
                continue;
            }
            for link in [opener, opener.other()] {
                let end = connection.end(link);
                let back = self.path(link.other());
                let is_impaired = self.path(link) != Path::INTACT || back != Path::INTACT;
                assert_eq!(end.impaired, is_impaired, "stale path state");
                assert_eq!(end.return_blocked, back.is_closed(), "stale return path state");
                buffered += self.held.len_of(connection.held(link));
            }
        }
        assert_eq!(self.held.in_use(), buffered, "a buffered message belongs to no connection");
    }
}

/// Returns a number that is the same for equal sites, and rarely for others.
#[inline]
fn site_tag(site: Site) -> u16 {
    site.node().map_or(u16::MAX, |node| node.0 as u16)
}

/// Returns the retransmission schedule for one end of a connection.
#[inline]
fn retransmit_schedule(
    config: &NetworkConfig,
    wheel: TimerWheel,
    connection: &TcpConnection,
    from: LinkId,
) -> RetransmitSchedule {
    let segmentation = match connection.end(from).state {
        // The FIN counts as an extra segment.
        EndState::Closed => Segmentation::Multiple,
        _ => connection.segments,
    };
    RetransmitSchedule { wheel, back_off: config.back_off, segments: segmentation }
}

#[inline]
fn path_of(paths: &Paths, connection: &TcpConnection, from: LinkId) -> Path {
    if paths.all_intact() { Path::INTACT } else { path_between(paths, connection, from) }
}

/// The slow path of `path_of`, used when some path is impaired.
fn path_between(paths: &Paths, connection: &TcpConnection, from: LinkId) -> Path {
    let Some(sender) = connection.end(from).site() else { return Path::INTACT };
    let Some(receiver) = connection.end(from.other()).site() else { return Path::INTACT };

    // A colocated client can always reach its own node.
    if sender.routing_site() == receiver.routing_site() {
        return Path::INTACT;
    }
    paths.between(sender.routing_site(), receiver.routing_site())
}

/// Records that a connection sent traffic over an impaired path.
fn record_path_hit(hits: &mut PathHitTimes, connection: &TcpConnection, from: LinkId, now: Time) {
    if let Some(sender) = connection.end(from).site()
        && let Some(receiver) = connection.end(from.other()).site()
    {
        hits.insert((sender, receiver), now);
    }
}

fn is_powered_off(powered_off: &BTreeSet<NodeNo>, site: Option<Site>) -> bool {
    site.and_then(Site::node).is_some_and(|node| powered_off.contains(&node))
}
