//! The event loop of `sim serve`: advances virtual time, reads requests and writes replies.

mod commands;
mod failures;
mod hangups;
mod reachability;
mod requests;
mod sockets;
mod steps;
mod time;
mod watches;

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token};

use crate::live::LiveSession;
use crate::live::clock::{Speed, VirtualClock};
use crate::live::connection::RealConnection;
use crate::live::listeners::NodeListeners;
use crate::live::peers::RealPeers;
use crate::live::server::requests::ControlQueue;
use crate::live::server::watches::PendingWatch;
#[cfg(feature = "tls")]
use crate::live::tls::CertificateAuthority;
use sim_core::{Args, ConnectionMap, Time};
use sim_node::UnmodelledRequests;
use sim_scenario::diagnostic::Rejected;
use sim_servers::process::NotAllowed;

const CONTROL_TOKEN: Token = Token(0);

/// An instruction from the program that runs the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServeControl {
    /// Keep serving.
    Continue,
    /// Keep serving, but cancel the running step if it is a wait.
    CancelWait,
    /// Stop serving, even if a step is running.
    Stop,
}

/// An error that prevents a cluster from being served.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServerError {
    /// A port could not be bound.
    #[error("cannot listen on port {} of {}: {source}", .address.port(), .address.ip())]
    Bind { address: SocketAddr, source: io::Error },
    /// A node's address does not belong to this machine.
    #[error("node {0} does not have a local address")]
    NonLocalAddress(SocketAddr),
    /// A node would be reachable from other machines, and `--bind` was not given.
    #[error("node {0} would be reachable from other machines")]
    Exposed(SocketAddr),
    /// Two nodes would listen on the same address.
    #[error("two nodes use port {0}")]
    DuplicateAddress(u16),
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

/// A virtual cluster that is served on real TCP ports.
pub(crate) struct LiveCluster<'a> {
    session: LiveSession<'a>,
    new_session: &'a dyn Fn() -> Result<LiveSession<'a>, Box<Rejected>>,
    started_at: Time,
    poll: Poll,
    launched_at: Instant,
    clock: VirtualClock,
    listeners: NodeListeners,
    control: TcpListener,
    peers: RealPeers,
    #[cfg(feature = "tls")]
    tls: Option<CertificateAuthority>,
    connections: ConnectionMap<Token, (ConnectionKind, RealConnection)>,
    clients: ConnectionMap<u32, Token>,
    next_token: usize,
    /// Connections that need to be flushed or closed.
    needs_flush: Vec<Token>,
    /// Listeners whose last `accept` failed and must be retried.
    accept_retries: BTreeSet<Token>,
    /// Connections that may still have data to read.
    unread: BTreeSet<Token>,
    /// The total number of replies that clients are waiting for.
    pending_replies: usize,
    hung_up: hangups::HungUpClients,
    watches: Vec<PendingWatch>,
    queue: ControlQueue,
    buffer: Vec<u8>,
    /// A reusable buffer for the commands read from one connection.
    commands: Vec<Args>,
    /// The requests for unmodelled features before the last `SIM RESET`.
    earlier_unmodelled: UnmodelledRequests,
    /// The elapsed wall-clock time at which all connections are next compared with the simulation.
    next_sweep: Duration,
    on_note: Option<fn(&str)>,
    has_checked_drop_support: bool,
    is_finished: bool,
}

impl<'a> LiveCluster<'a> {
    /// Opens the ports of a cluster. `new_session` creates a fresh session for each `SIM RESET`.
    ///
    /// With `bind`, every node listens on that address, each on its own port. If
    /// `bind` is `None`, nodes listen on their cluster addresses, which must be loopback addresses.
    ///
    /// # Errors
    /// Returns an error if an address is not allowed or a port cannot be bound.
    pub(crate) fn open(
        bind: Option<IpAddr>,
        session: LiveSession<'a>,
        new_session: &'a dyn Fn() -> Result<LiveSession<'a>, Box<Rejected>>,
        control: SocketAddr,
        speed: Speed,
    ) -> Result<LiveCluster<'a>, ServerError> {
        let poll = Poll::new()?;
        let mut listener = TcpListener::bind(control)
            .map_err(|source| ServerError::Bind { address: control, source })?;
        poll.registry().register(&mut listener, CONTROL_TOKEN, Interest::READABLE)?;
        let listeners = NodeListeners::new(bind, &session)?;

        // One token per node is reserved for its bus port.
        let first_bus_token = CONTROL_TOKEN.0 + 1;
        let peers = RealPeers::of(&session, first_bus_token);
        let next_token = first_bus_token + session.plan().nodes.len();

        #[expect(clippy::disallowed_methods, reason = "real clients run on the wall clock")]
        let launched_at = Instant::now();
        let mut server = LiveCluster {
            started_at: session.now(),
            clock: VirtualClock::new(speed, session.now(), Duration::ZERO),
            session,
            new_session,
            poll,
            launched_at,
            next_token,
            listeners,
            peers,
            #[cfg(feature = "tls")]
            tls: None,
            control: listener,
            connections: ConnectionMap::default(),
            clients: ConnectionMap::default(),
            needs_flush: Vec::new(),
            accept_retries: BTreeSet::new(),
            unread: BTreeSet::new(),
            pending_replies: 0,
            hung_up: hangups::HungUpClients::default(),
            watches: Vec::new(),
            queue: ControlQueue::default(),
            buffer: vec![0; 64 << 10],
            commands: Vec::new(),
            earlier_unmodelled: UnmodelledRequests::default(),
            next_sweep: Duration::ZERO,
            on_note: None,
            has_checked_drop_support: false,
            is_finished: false,
        };
        server.session.queue_client_events();
        server.set_ports()?;
        Ok(server)
    }

    /// Sets the function that reports a failed step, or a fault that this system cannot fully apply to
    /// real sockets.
    pub(crate) fn on_note(&mut self, report: fn(&str)) {
        self.on_note = Some(report);
    }

    /// Requires TLS on the nodes' ports, with a certificate from `authority`. The control port is
    /// not affected.
    #[cfg(feature = "tls")]
    pub(crate) fn require_tls(&mut self, authority: CertificateAuthority) {
        self.tls = Some(authority);
    }

    /// Returns the current session.
    #[must_use]
    pub(crate) fn session(&self) -> &LiveSession<'a> {
        &self.session
    }

    /// Returns the unmodelled features that clients have requested, across all resets.
    #[must_use]
    pub(crate) fn unmodelled(&self) -> UnmodelledRequests {
        let mut all = self.earlier_unmodelled.clone();
        all.merge(self.session.unmodelled_features());
        all
    }

    pub(crate) fn session_mut(&mut self) -> &mut LiveSession<'a> {
        &mut self.session
    }

    /// Serves clients until `SIM SHUTDOWN`, until `control` returns [`ServeControl::Stop`], or until
    /// `drive` returns `Break`. `drive` gets the session between steps, and `control` is also called
    /// every few milliseconds during a long step.
    ///
    /// # Errors
    /// Returns an error if a system call fails, or if a virtual node tries to send a disallowed
    /// message to a real server.
    pub(crate) fn serve(
        &mut self,
        mut control: impl FnMut() -> ServeControl,
        mut drive: impl FnMut(&mut LiveSession<'a>) -> ControlFlow<()>,
    ) -> Result<(), ServerError> {
        let mut events = Events::with_capacity(1024);
        while !self.is_finished && control() != ServeControl::Stop {
            self.note_failed_steps();
            let before = self.session.fingerprint();
            if drive(&mut self.session).is_break() {
                break;
            }
            // `drive` may have started or stopped nodes.
            if self.session.fingerprint() != before {
                self.set_ports()?;
            }

            self.poll_once(&mut events, self.poll_timeout())?;
            self.run_steps(&mut events, &mut control)?;
            self.write_all()?;
        }
        self.note_failed_steps();
        Ok(())
    }

    /// Polls the sockets and handles their input. If a step is running, this does not advance
    /// virtual time.
    fn poll_once(&mut self, events: &mut Events, timeout: Duration) -> Result<(), ServerError> {
        match self.poll.poll(events, Some(timeout)) {
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(()),
            outcome => outcome?,
        }

        // Catch up with the clock, so that the input arrives at the current time.
        self.advance_time();
        self.deliver_client_events();

        // Read the new input, and any that earlier turns have left over.
        for event in &*events {
            self.handle(event)?;
        }
        for token in std::mem::take(&mut self.accept_retries) {
            self.accept(token)?;
        }
        self.resume_reads();

        // Produce the replies. Real servers are served both before and after time runs ahead.
        self.dispatch()?;
        self.exchange_with_peers()?;
        self.run_ahead_for_replies();
        self.close_hung_up_clients();
        self.poll_watches();
        self.exchange_with_peers()?;
        self.set_ports()
    }

    fn exchange_with_peers(&mut self) -> Result<(), ServerError> {
        if !self.peers.is_empty() && !self.session.is_in_step() {
            let session = &mut self.session;
            let registry = self.poll.registry();
            self.peers.resume_reads(session, registry, &mut self.next_token)?;
            self.peers.forward(session, registry, &mut self.next_token)?;
        }
        Ok(())
    }
}
