//! The event loop of `sim serve`: advances virtual time, reads requests and writes replies.

mod commands;
mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use mio::event::Event;
use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token};

use crate::live::LiveSession;
use crate::live::clock::{Speed, VirtualClock};
use crate::live::connection::RealConnection;
use crate::live::control;
use crate::live::peers::RealPeers;
use crate::live::ports::{PortState, RealPort};
use crate::live::server::requests::{ControlQueue, ControlRequest};
use sim_engine::network::NodeNo;
use sim_engine::stage::external::ClientAction;
use sim_engine::world::{ClientEvent, ProcessStatus};
use sim_runner::runner::session::SessionCondition;
use sim_scenario::diagnostic::Rejected;
use sim_store::resp::{Args, Reply};
use sim_store::resp3::Frame;
use sim_store::time::{Span, Time};
use sim_tools::real::allowlist::NotAllowed;

/// How far virtual time may run ahead of the wall clock while a client waits for a reply.
const LEAD: Span = Span::millis(5);
/// The poll timeout when no client is waiting. The simulation may fall behind by this much, which
/// is harmless because no client can observe it between polls.
const IDLE: Duration = Duration::from_millis(100);
/// The maximum amount of virtual time to simulate between polls when the cluster includes real
/// servers. This limits the latency that those servers see.
const PEERS: Span = Span::millis(20);
/// The interval at which watched conditions are evaluated.
const WATCHES: Duration = Duration::from_millis(5);
/// The server stops reading from a control connection that has this many unanswered requests.
const PIPELINE_MAX: usize = 1_024;
const CONTROL: Token = Token(0);

/// An instruction from the program that runs the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServeControl {
    /// Keep serving.
    Continue,
    /// Keep serving, but cancel the running step if it is a wait.
    CancelWait,
    /// Stop serving, even if a step is running.
    Stop,
}

/// An error that prevents a cluster from being served.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// A port could not be bound.
    #[error("cannot listen on port {} of {}: {source}", .address.port(), .address.ip())]
    Port { address: SocketAddr, source: io::Error },
    /// A node's address does not belong to this machine.
    #[error("node {0} does not have a local address")]
    Elsewhere(SocketAddr),
    /// A node would be reachable from other machines, and `--bind` was not given.
    #[error("node {0} would be reachable from other machines")]
    Exposed(SocketAddr),
    /// Two nodes would listen on the same address.
    #[error("two nodes use port {0}")]
    Shared(u16),
    /// A virtual node tried to send a disallowed message to a real server.
    #[error("{0}: {reason}", reason = .0.reason)]
    NotAllowed(#[from] NotAllowed),
    /// A system call failed.
    #[error(transparent)]
    System(#[from] io::Error),
}

/// The kind of peer on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConnectionKind {
    Control,
    /// A client of the cluster, with its ID in the session.
    Client(u32),
}

/// A pending `SIM WATCH` command, or a `wait` step that runs in real time.
#[derive(Debug)]
struct PendingWatch {
    connection: Token,
    /// The condition and its source text, or `None` for a plain delay.
    condition: Option<(SessionCondition, String)>,
    since: Time,
    until: Option<Time>,
}

/// A virtual cluster that is served on real TCP ports.
pub struct LiveCluster<'a> {
    session: LiveSession<'a>,
    begin: &'a dyn Fn() -> Result<LiveSession<'a>, Box<Rejected>>,
    began: Time,
    poll: Poll,
    launched: Instant,
    clock: VirtualClock,
    ports: Vec<RealPort>,
    control: TcpListener,
    peers: RealPeers,
    connections: BTreeMap<Token, (ConnectionKind, RealConnection)>,
    clients: BTreeMap<u32, Token>,
    next_token: usize,
    /// Connections that need to be flushed or closed.
    touched: Vec<Token>,
    /// Listeners whose last `accept` failed and must be retried.
    unaccepted: BTreeSet<Token>,
    /// Connections that may still have data to read.
    unread: BTreeSet<Token>,
    /// The total number of replies that clients are waiting for.
    awaited: usize,
    watches: Vec<PendingWatch>,
    queue: ControlQueue,
    buffer: Vec<u8>,
    /// A reusable buffer for the commands read from one connection.
    commands: Vec<Args>,
    is_over: bool,
}

impl<'a> LiveCluster<'a> {
    /// Opens the ports of a cluster. `begin` creates a fresh session for each `SIM RESET`.
    ///
    /// # Errors
    /// Returns an error if a port cannot be bound.
    pub fn open(
        session: LiveSession<'a>,
        begin: &'a dyn Fn() -> Result<LiveSession<'a>, Box<Rejected>>,
        control: SocketAddr,
        speed: Speed,
    ) -> Result<LiveCluster<'a>, ServerError> {
        LiveCluster::open_at(None, session, begin, control, speed)
    }

    /// Like [`LiveCluster::open`], but every node listens on `bind`, each on its own port. If
    /// `bind` is `None`, nodes listen on their cluster addresses, which must be loopback addresses.
    ///
    /// # Errors
    /// Returns an error if an address is not allowed or a port cannot be bound.
    pub fn open_at(
        bind: Option<IpAddr>,
        session: LiveSession<'a>,
        begin: &'a dyn Fn() -> Result<LiveSession<'a>, Box<Rejected>>,
        control: SocketAddr,
        speed: Speed,
    ) -> Result<LiveCluster<'a>, ServerError> {
        let poll = Poll::new()?;
        let mut listener = TcpListener::bind(control)
            .map_err(|source| ServerError::Port { address: control, source })?;
        poll.registry().register(&mut listener, CONTROL, Interest::READABLE)?;
        let mut taken = BTreeSet::new();
        let nodes = session.plan().nodes.iter().enumerate();
        let ports = nodes.map(|(at, node)| {
            let port = node.address.port();
            let is_local = node.address.ip().is_loopback();
            let address = match bind {
                // Clients follow redirections to the announced address, so it must belong to this
                // machine.
                Some(_) if !is_local && !is_local_address(node.address.ip()) => {
                    return Err(ServerError::Elsewhere(node.address));
                }
                Some(_) if !taken.insert(port) => return Err(ServerError::Shared(port)),
                Some(ip) => SocketAddr::new(ip, port),
                None if is_local => node.address,
                None => return Err(ServerError::Exposed(node.address)),
            };
            Ok(RealPort::closed(address, Token(at + 1)))
        });
        let ports = ports.collect::<Result<Vec<RealPort>, ServerError>>()?;
        let peers = RealPeers::of(&session, ports.len() + 1);
        #[expect(clippy::disallowed_methods, reason = "real clients run on the wall clock")]
        let launched = Instant::now();
        let mut server = LiveCluster {
            began: session.now(),
            clock: VirtualClock::new(speed, session.now(), Duration::ZERO),
            session,
            begin,
            poll,
            launched,
            next_token: 2 * ports.len() + 1,
            ports,
            peers,
            control: listener,
            connections: BTreeMap::new(),
            clients: BTreeMap::new(),
            touched: Vec::new(),
            unaccepted: BTreeSet::new(),
            unread: BTreeSet::new(),
            awaited: 0,
            watches: Vec::new(),
            queue: ControlQueue::default(),
            buffer: vec![0; 64 << 10],
            commands: Vec::new(),
            is_over: false,
        };
        server.session.listen();
        server.set_ports()?;
        Ok(server)
    }

    /// Returns the current session.
    #[must_use]
    pub fn session(&self) -> &LiveSession<'a> {
        &self.session
    }

    /// Serves clients until `SIM SHUTDOWN`, or until `should_continue` returns false.
    ///
    /// # Errors
    /// Returns an error if a system call fails.
    pub fn serve(&mut self, mut should_continue: impl FnMut() -> bool) -> Result<(), ServerError> {
        self.serve_with(
            || if should_continue() { ServeControl::Continue } else { ServeControl::Stop },
        )
    }

    /// Serves clients until `SIM SHUTDOWN`, or until `control` returns [`ServeControl::Stop`]. `control` is also called
    /// every few milliseconds during a long step.
    ///
    /// # Errors
    /// Returns an error if a system call fails, or if a virtual node tries to send a disallowed
    /// message to a real server.
    pub fn serve_with(
        &mut self,
        mut control: impl FnMut() -> ServeControl,
    ) -> Result<(), ServerError> {
        let mut events = Events::with_capacity(1024);
        while !self.is_over && control() != ServeControl::Stop {
            self.turn(&mut events, self.poll_timeout())?;
            self.run_steps(&mut events, &mut control)?;
            self.write_all()?;
        }
        Ok(())
    }

    /// Polls the sockets and handles their input. If a step is running, this does not advance
    /// virtual time.
    fn turn(&mut self, events: &mut Events, timeout: Duration) -> Result<(), ServerError> {
        match self.poll.poll(events, Some(timeout)) {
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(()),
            outcome => outcome?,
        }
        self.advance_time();
        self.deliver_client_events();
        for event in &*events {
            self.handle(event)?;
        }
        for token in std::mem::take(&mut self.unaccepted) {
            self.accept(token)?;
        }
        self.resume_reads();
        self.dispatch()?;
        self.exchange_with_peers()?;
        self.run_ahead_for_replies();
        self.poll_watches();
        self.exchange_with_peers()?;
        self.set_ports()
    }

    /// Advances the simulation to the current time. If the cluster includes real servers, time
    /// advances in small increments so that they can keep up.
    fn advance_time(&mut self) {
        let now = self.session.now();
        let mut due = self.clock.due(now, self.launched.elapsed());
        if !self.peers.is_empty() {
            due = due.min(now + PEERS);
        }
        if due > now && !self.session.is_in_step() {
            self.session.pass(due);
        }
    }

    fn exchange_with_peers(&mut self) -> Result<(), ServerError> {
        if !self.peers.is_empty() && !self.session.is_in_step() {
            let (session, registry) = (&mut self.session, self.poll.registry());
            self.peers.resume_reads(session, registry, &mut self.next_token)?;
            self.peers.forward(session, registry, &mut self.next_token)?;
        }
        Ok(())
    }

    /// Returns the timeout for the next poll.
    fn poll_timeout(&self) -> Duration {
        let has_input = self.unread.iter().any(|&token| self.can_be_read(token));
        if has_input || self.peers.has_unread() || self.queue.has_step() {
            return Duration::ZERO;
        }
        let is_idle = self.watches.is_empty() && self.queue.replays.is_empty();
        let idle = if is_idle { IDLE } else { WATCHES };
        let next = self.session.next_event().unwrap_or(Time(u64::MAX));
        match self.awaited > 0 || self.clock.speed == Speed::Max || !self.peers.is_empty() {
            true => self.clock.until(next, self.launched.elapsed()).min(idle),
            false => idle,
        }
    }

    fn can_be_read(&self, token: Token) -> bool {
        self.connections.get(&token).is_some_and(|(end, connection)| {
            connection.has_room()
                && (*end != ConnectionKind::Control || connection.pending < PIPELINE_MAX)
        })
    }

    /// Runs `act` on a connection, updates the count of pending replies and queues the connection
    /// for flushing.
    fn with(&mut self, token: Token, act: impl FnOnce(&mut RealConnection)) {
        if let Some((end, connection)) = self.connections.get_mut(&token) {
            let before = connection.pending;
            act(connection);
            if *end != ConnectionKind::Control {
                self.awaited = self.awaited + connection.pending - before;
            }
            if !std::mem::replace(&mut connection.is_touched, true) {
                self.touched.push(token);
            }
        }
    }

    fn handle(&mut self, event: &Event) -> Result<(), ServerError> {
        let token = event.token();
        if token.0 <= self.ports.len() {
            return self.accept(token);
        }
        let (session, registry) = (&mut self.session, self.poll.registry());
        if self.peers.handle(token, session, registry, &mut self.next_token)? {
            return Ok(());
        }
        if event.is_read_closed() || event.is_error() {
            self.with(token, |connection| connection.has_hung_up = true);
        }
        self.read(token);
        Ok(())
    }

    fn accept(&mut self, token: Token) -> Result<(), ServerError> {
        loop {
            let listener = match token {
                CONTROL => Some(&self.control),
                Token(port) => self.ports[port - 1].listener(),
            };
            let (mut stream, from) = match listener.map(TcpListener::accept) {
                Some(Ok((stream, from))) => (stream, from.port()),
                Some(Err(error)) if error.kind() != ErrorKind::WouldBlock => {
                    // Retry on the next event loop iteration. The usual cause is running out of
                    // file descriptors.
                    self.unaccepted.insert(token);
                    return Ok(());
                }
                _ => return Ok(()),
            };
            // Ignore errors. Without TCP_NODELAY, replies are slower but still correct.
            let _ = stream.set_nodelay(true);
            let stream_token = Token(self.next_token);
            self.next_token += 1;
            let interest = Interest::READABLE | Interest::WRITABLE;
            self.poll.registry().register(&mut stream, stream_token, interest)?;
            let peer = match token {
                CONTROL => ConnectionKind::Control,
                Token(port) => {
                    let client = self.session.new_client();
                    self.clients.insert(client, stream_token);
                    let node = self.session.plan().nodes[port - 1].address;
                    self.session.act(client, ClientAction::Connect(node, Some(from)));
                    ConnectionKind::Client(client)
                }
            };
            self.connections.insert(stream_token, (peer, RealConnection::new(stream)));
        }
    }

    fn read(&mut self, token: Token) {
        let Some((peer, _)) = self.connections.get(&token) else { return };
        if !self.can_be_read(token) {
            self.unread.insert(token);
            // Still flush, since the socket may have become writable.
            return self.with(token, |_| {});
        }
        let peer = *peer;
        let (mut commands, mut buffer) =
            (std::mem::take(&mut self.commands), std::mem::take(&mut self.buffer));
        let (mut error, mut is_unread) = (None, false);
        self.with(token, |connection| {
            error = connection.read(&mut buffer, &mut commands);
            is_unread = connection.has_unread;
        });
        if is_unread {
            self.unread.insert(token);
        } else {
            self.unread.remove(&token);
        }
        self.take_commands(token, peer, commands.drain(..));
        (self.commands, self.buffer) = (commands, buffer);
        let Some(reply) = error.map(|error| Reply::err(error.to_string())) else { return };
        // Replies to earlier commands must be written first.
        if peer == ConnectionKind::Control {
            self.queue.push(token, self.launched.elapsed(), ControlRequest::Malformed(reply));
        } else {
            self.run_ahead_for_replies();
            self.reply(token, reply);
            self.close_after_output(token);
        }
    }

    fn take_commands(
        &mut self,
        token: Token,
        peer: ConnectionKind,
        commands: impl Iterator<Item = Args>,
    ) {
        for command in commands.map(Arc::new) {
            if is_http_request(&command) {
                return self.close_after_output(token);
            }
            self.with(token, |connection| connection.pending += 1);
            let ConnectionKind::Client(client) = peer else {
                let request = match control::parse(&command) {
                    Ok(command) => ControlRequest::Command(command),
                    Err(message) => ControlRequest::Invalid(Reply::Error(message)),
                };
                self.queue.push(token, self.launched.elapsed(), request);
                continue;
            };
            match self.peers.refusal(&self.session, &command) {
                Some(why) => {
                    // Replies to earlier commands must be written first.
                    self.run_ahead_for_replies();
                    self.reply(token, Reply::err(why));
                }
                None => self.session.act(client, ClientAction::Send(command)),
            }
        }
    }

    /// Resumes reading from connections that reached their per-turn limit.
    fn resume_reads(&mut self) {
        for token in std::mem::take(&mut self.unread) {
            if self.can_be_read(token) {
                self.read(token);
            } else if self.connections.contains_key(&token) {
                self.unread.insert(token);
            }
        }
    }

    fn close_after_output(&mut self, token: Token) {
        self.with(token, |connection| connection.close_after_flush = true);
    }

    fn reply(&mut self, token: Token, reply: impl Into<Frame>) {
        self.with(token, |connection| connection.take_reply(reply.into()));
    }

    /// Forwards replies and disconnections from the session to the real clients.
    fn deliver_client_events(&mut self) {
        while let Some((client, event)) = self.session.take_client_event() {
            let Some(&token) = self.clients.get(&client) else { continue };
            match event {
                ClientEvent::Connected => {}
                ClientEvent::Reply(reply) => self.reply(token, reply),
                ClientEvent::Frame(frame) => self.reply(token, *frame),
                ClientEvent::Refused | ClientEvent::Closed => {
                    self.clients.remove(&client);
                    self.with(token, |connection| connection.pending = 0);
                    self.close_after_output(token);
                }
            }
        }
    }

    /// Runs slightly ahead of the wall clock, so that waiting clients get their replies
    /// immediately.
    fn run_ahead_for_replies(&mut self) {
        if self.awaited == 0 || self.session.is_in_step() {
            return;
        }
        let now = self.session.now();
        let wall = match self.clock.speed {
            Speed::Real => self.clock.due(now, self.launched.elapsed()),
            Speed::Max | Speed::Step => now,
        };
        let limit = wall + LEAD;
        while self.awaited > 0 && self.session.now() < limit {
            // This also counts events that are not replies, but at worst the call returns early.
            self.session.advance_until_client_events(self.awaited, limit);
            self.deliver_client_events();
        }
    }

    /// Updates each real port to match the state of its virtual node.
    fn set_ports(&mut self) -> Result<(), ServerError> {
        self.peers.set_ports(&self.session, self.poll.registry())?;
        for (at, port) in self.ports.iter_mut().enumerate() {
            let node = NodeNo(at as u32);
            if self.peers.has(node) {
                continue;
            }
            let state = match self.session.status(node) {
                _ if !self.session.is_reachable(node) => PortState::Silent,
                ProcessStatus::Down | ProcessStatus::Starting => PortState::Refusing,
                _ => PortState::Open,
            };
            port.set(state, self.poll.registry())
                .map_err(|source| ServerError::Port { address: port.address, source })?;
        }
        Ok(())
    }

    fn write_all(&mut self) -> Result<(), ServerError> {
        for token in std::mem::take(&mut self.touched) {
            let Some((_, connection)) = self.connections.get_mut(&token) else { continue };
            connection.is_touched = false;
            if connection.write() {
                continue;
            }
            self.with(token, |connection| connection.pending = 0);
            self.unread.remove(&token);
            let Some((peer, mut connection)) = self.connections.remove(&token) else { continue };
            self.poll.registry().deregister(&mut connection.stream)?;
            self.watches.retain(|watch| watch.connection != token);
            if let ConnectionKind::Client(client) = peer
                && self.clients.remove(&client).is_some()
            {
                self.session.act(client, ClientAction::Close);
            }
        }
        Ok(())
    }
}

/// Returns true if `ip` is a local address, by trying to bind it.
fn is_local_address(ip: IpAddr) -> bool {
    std::net::TcpListener::bind((ip, 0)).is_ok()
}

/// Returns true if the command looks like an HTTP request. A web page can make a browser send HTTP
/// requests to any port, so we close such connections, as Redis does.
fn is_http_request(command: &Args) -> bool {
    command.first().is_some_and(|word| {
        word.eq_ignore_ascii_case(b"post") || word.eq_ignore_ascii_case(b"host:")
    })
}
