//! Connection setup: creating the connection state and sending SYNs.

use std::net::IpAddr;

use crate::network::addresses::AddressIx;
use crate::network::connection::{TcpConnection, site_number};
use crate::network::graph::{Path, Paths};
use crate::network::kernel::SYN_ATTEMPTS_NO_BACKOFF;
use crate::network::latencies::Latencies;
use crate::network::message::LinkKind;
use crate::network::ports::PortIx;
use crate::network::transport::{Network, path_of};
use crate::network::{ConnectOutcome, ConnectRequest, NetworkConfig, NodeNo, Site};
use crate::network::{RefusedConnect, delivery};
use sim_core::{Endpoint, Span, Time};
use sim_node::{ClosedPort, LinkId};

impl Network {
    /// Changes a node's IP address.
    pub(crate) fn set_address(&mut self, node: NodeNo, ip: IpAddr) {
        self.node_addresses[node.index()] = self.addresses.intern(ip);
    }

    /// Returns the source address for connections opened at a site.
    #[inline]
    fn address_of(&self, site: Site) -> AddressIx {
        match site {
            Site::Node(node) | Site::Beside(node) => self.node_addresses[node.index()],
            Site::Clients => self.clients_address,
        }
    }

    /// Creates the state for a new connection without sending anything.
    pub(crate) fn dial(&mut self, now: Time, request: ConnectRequest) {
        let dialled = self.ports.index(request.to_ip, request.to_port);
        let to = self.ports.get(dialled).owner.map(Site::Node);
        let opener_ip = self.address_of(request.from);
        let mut connection =
            TcpConnection::new(request.kind, Some(request.from), to, opener_ip, dialled);

        let rng = connection.latency(request.link, &mut self.latencies).stream_at(now);
        connection.pick_source_port(rng);
        if matches!(request.kind, LinkKind::Bus(_)) {
            let is_same_host = self.addresses.ip(opener_ip) == request.to_ip;
            connection.segments = self.config.bus_segments(is_same_host);
        }

        self.insert_connection(request.link.connection(), connection);
        self.site_tags[request.link.connection()][request.link.side()] =
            super::site_tag(request.from);
        self.refresh_both_ends(request.link);
    }

    #[inline(always)]
    fn insert_connection(&mut self, index: usize, connection: TcpConnection) {
        if self.connections.len() < index {
            self.connections.resize_with(index, TcpConnection::placeholder);
        }
        match self.connections.get_mut(index) {
            None => {
                self.connections.push(connection);
                self.site_tags.resize(self.connections.len(), [u16::MAX; 2]);
            }
            Some(existing) => {
                assert!(existing.retired, "connection ID reused while still in use");
                *existing = connection;
            }
        }
    }

    /// Predicts the result of `dial` and `attempt` for a bus link to a node whose port is closed.
    /// Returns `None` for any other destination, or if the path is impaired or slow.
    #[inline(always)]
    pub(crate) fn predict_refusal(
        &mut self,
        now: Time,
        from: NodeNo,
        link: LinkId,
        to: &Endpoint,
    ) -> Option<RefusedConnect> {
        // A link without state is recognised by the retired connection that has its ID.
        if link.connection() >= self.connections.len() || !self.stopped.is_empty() {
            return None;
        }
        let port = self.closed_port(from, to)?;
        let (syn, rst) = self.handshake_delays(now, from, PortIx(port.0));
        Some(RefusedConnect {
            port: PortIx(port.0),
            syn_delay: syn.0.try_into().ok()?,
            rst_delay: rst.0.try_into().ok()?,
        })
    }

    /// Returns the bus port of `to`, if it is a node's closed port and the path is not impaired.
    #[inline(always)]
    pub(crate) fn closed_port(&mut self, from: NodeNo, to: &Endpoint) -> Option<ClosedPort> {
        let port = self.ports.index(to.ip?, to.cport);
        let owner = self.ports.get(port).refusing_node()?;
        let has_faults = !self.paths.all_intact() || !self.powered_off.is_empty();
        if has_faults && !self.is_unimpaired(from, owner) {
            return None;
        }
        Some(ClosedPort(port.0))
    }

    #[inline(always)]
    pub(crate) fn owner_of(&self, port: ClosedPort) -> NodeNo {
        self.ports.get(PortIx(port.0)).owner.expect("a closed port has an owner")
    }

    /// Returns the delays of a SYN to a [closed port](Network::closed_port), and of its RST.
    #[inline(always)]
    fn handshake_delays(&self, now: Time, from: NodeNo, port: PortIx) -> (Span, Span) {
        let owner = self.owner_of(ClosedPort(port.0));
        let opener = site_number(Site::Node(from));
        let acceptor = site_number(Site::Node(owner));
        let forward = self.latencies.compute(opener, acceptor);
        let back = self.latencies.compute(acceptor, opener);
        let bounds = self.config.handshake_latency();
        let syn = delivery::one_way_delay(Path::INTACT, bounds, forward, now);
        let rst = delivery::one_way_delay(Path::INTACT, bounds, back, now + syn);
        (syn, rst)
    }

    /// Returns the longest time until an attempt on an unimpaired path is refused. The next two
    /// methods need it to fit in 16 bits.
    pub(crate) fn longest_refusal(&self) -> Span {
        let (low, high) = self.config.handshake_latency();
        low.max(high).times(2)
    }

    /// Describes an attempt that began at `dialled_at`.
    #[inline(always)]
    pub(crate) fn refusal_of(
        &self,
        dialled_at: Time,
        from: NodeNo,
        port: ClosedPort,
    ) -> RefusedConnect {
        let (syn, rst) = self.handshake_delays(dialled_at, from, PortIx(port.0));
        RefusedConnect { port: PortIx(port.0), syn_delay: syn.0 as u16, rst_delay: rst.0 as u16 }
    }

    /// Returns a function from a closed port to the microseconds until it refuses an attempt.
    #[inline(always)]
    pub(crate) fn refusal_times(
        &self,
        dialled_at: Time,
        from: NodeNo,
    ) -> impl Fn(ClosedPort) -> u16 {
        move |port| self.refusal_of(dialled_at, from, port).round_trip().0 as u16
    }

    /// Adds retired connections, so that every number below `count` has one.
    pub(crate) fn add_retired_connections(&mut self, count: u32) {
        if self.connections.len() < count as usize {
            self.connections.resize_with(count as usize, TcpConnection::placeholder);
            self.site_tags.resize(count as usize, [u16::MAX; 2]);
        }
    }

    fn is_unimpaired(&self, from: NodeNo, to: NodeNo) -> bool {
        self.has_power(to)
            && self.paths.between(Site::Node(from), Site::Node(to)) == Path::INTACT
            && self.paths.between(Site::Node(to), Site::Node(from)) == Path::INTACT
    }

    /// Creates the connection state for an attempt that `predict_refusal` has described.
    pub(crate) fn dial_refused(
        &mut self,
        refused_at: Time,
        from: NodeNo,
        link: LinkId,
        kind: LinkKind,
        refused: RefusedConnect,
    ) {
        let port = self.ports.get(refused.port);
        let request = ConnectRequest {
            link,
            kind,
            from: Site::Node(from),
            to_ip: port.ip,
            to_port: port.number,
        };
        let dialled_at = Time(refused_at.0 - refused.round_trip().0);
        self.dial(dialled_at, request);

        let connection = self.connection_mut(link);
        connection.ordered_arrival(link, dialled_at + Span(refused.syn_delay.into()));
        connection.ordered_arrival(link.other(), refused_at);
    }

    /// Sends a SYN. `attempt` is zero for the first one.
    pub(crate) fn attempt_connect(
        &mut self,
        now: Time,
        link: LinkId,
        attempt: u32,
    ) -> ConnectOutcome {
        let destination = self.ports.get(self.connection(link).destination);
        if destination.is_silent {
            return self.syn_lost(now, attempt);
        }

        let has_faults = !self.paths.all_intact() || !self.powered_off.is_empty();
        if has_faults {
            let is_answered = self.exchange_syn(now, link);
            if !is_answered {
                return self.syn_lost(now, attempt);
            }
        }
        self.syn_arrives(now, link)
    }

    /// Computes the outcome of a SYN that gets no reply.
    fn syn_lost(&self, now: Time, attempt: u32) -> ConnectOutcome {
        let kernel = self.config.kernel;
        let backs_off = self.config.syn_back_off;
        let timeout = if backs_off { kernel.connect_retry(attempt) } else { Span::secs(1) };
        let max_attempts =
            if backs_off { kernel.connect_attempts() } else { SYN_ATTEMPTS_NO_BACKOFF };

        let expiry = self.wheel.fires_at(now, timeout);
        if attempt + 1 < max_attempts {
            ConnectOutcome::RetryAt(expiry)
        } else {
            ConnectOutcome::FailsAt(expiry)
        }
    }

    /// Records the impaired paths that a SYN and its reply use. Returns true if both are delivered.
    fn exchange_syn(&mut self, now: Time, link: LinkId) -> bool {
        let forward = self.path(link);
        self.record_path_hit(now, link, forward);
        if forward.is_closed() {
            return false;
        }

        let back = self.path(link.other());
        self.record_path_hit(now, link.other(), back);
        if back.is_closed() || self.is_powered_off(self.peer_site(link)) {
            return false;
        }

        let connection = &self.connections[link.connection()];
        let mut rng = connection.latency(link, &mut self.latencies).stream_at(now);
        !delivery::is_lost(forward, &mut rng) && !delivery::is_lost(back, &mut rng)
    }

    /// Computes the outcome of a SYN that reaches the remote host.
    #[inline]
    fn syn_arrives(&mut self, now: Time, link: LinkId) -> ConnectOutcome {
        let Network { paths, config, latencies, .. } = self;
        let connection = &mut self.connections[link.connection()];

        let arrival = handshake_arrival(paths, config, latencies, connection, link, now);
        if self.ports.get(connection.destination).listener(connection.kind).is_some() {
            return ConnectOutcome::Arrives(arrival);
        }

        let refusal =
            handshake_arrival(paths, config, latencies, connection, link.other(), arrival);
        ConnectOutcome::Refused(refusal)
    }

    /// Returns the time at which the SYN-ACK or RST reaches the connecting side.
    pub(crate) fn syn_reply_arrival(&mut self, now: Time, opener: LinkId) -> Time {
        let Network { paths, config, latencies, .. } = self;
        let connection = &mut self.connections[opener.connection()];
        handshake_arrival(paths, config, latencies, connection, opener.other(), now)
    }

    /// Returns the arrival time of a message that is neither buffered nor lost.
    pub(crate) fn arrival_time(&mut self, now: Time, from: LinkId) -> Time {
        let connection = &mut self.connections[from.connection()];
        let path = path_of(&self.paths, connection, from);
        let latency = connection.latency(from, &mut self.latencies);
        let bounds = self.config.message_latency(connection, from);
        let arrival = now + delivery::one_way_delay(path, bounds, latency, now);
        connection.ordered_arrival(from, arrival)
    }
}

/// Returns the arrival time of a handshake segment.
#[inline(always)]
fn handshake_arrival(
    paths: &Paths,
    config: &NetworkConfig,
    latencies: &mut Latencies,
    connection: &mut TcpConnection,
    from: LinkId,
    now: Time,
) -> Time {
    let path = path_of(paths, connection, from);
    let latency = connection.latency(from, latencies);
    let bounds = config.client_latency_of(connection, from).unwrap_or(config.handshake_latency());
    let arrival = now + delivery::one_way_delay(path, bounds, latency, now);
    connection.ordered_arrival(from, arrival)
}
