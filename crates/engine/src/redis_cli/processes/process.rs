//! The driver for one `redis-cli` process. The driver executes the process's requests and resumes
//! the process with the results.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU32;
use std::rc::Rc;

use super::journal::{CliTask, InputJournal, spawn};
use super::keepalive::Keepalive;
use super::mailbox::{CliMailbox, CliResponse, Request};
use super::stdin::Stdin;
use super::{BlockedOn, CliStatus, CliTransport, Invocation, SentRequest};
use crate::network::Site;
use crate::redis_cli::cluster::JOIN_WAIT_MESSAGE;
use crate::redis_cli::host::{Address, Connection, ConnectionLost, Echo};
use crate::world::{CliId, ClientEvent, ClientNo, ClientNotification};
use sim_core::{Args, EventId, Release, Seed, Span, Time};

/// The kernel's connect timeout. This is the sum of seven SYN timeouts, starting at one second and
/// doubling each time.
const CONNECT_TIMEOUT: Span = Span::secs(127);
const TIMED_OUT: &str = "Connection timed out";

const NEVER: Time = Time(u64::MAX);

/// A `redis-cli` process.
pub(super) struct CliProcess {
    id: CliId,
    /// The process's future, or `None` once it has terminated.
    task: Option<CliTask>,
    /// Copies share it until one of them goes on.
    pub(super) journal: Option<Rc<InputJournal>>,
    mailbox: Rc<RefCell<CliMailbox>>,
    suspension: Suspension,
    end: Option<CliStatus>,
    /// The open connections. Each handle's number matches its `ClientNo` in the world.
    open: BTreeMap<Connection, OpenConnection>,
    /// Connection events that the process has not consumed yet.
    unread: Vec<ClientNotification>,
    /// A lower bound on the time of the next keepalive probe or retransmission.
    next_probe: Time,
    /// The number of commands sent so far.
    requests: u32,
    last_sent: Option<SentRequest>,
    kill_after: Option<NonZeroU32>,
    site: Site,
    /// The event recorded as the cause of the tool's next action.
    cause: EventId,
}

#[derive(Debug, Clone)]
struct OpenConnection {
    client: ClientNo,
    to: Address,
    keepalive: Keepalive,
}

/// The operation that a suspended tool is waiting for.
#[derive(Debug, Clone)]
enum Suspension {
    /// The tool is not suspended, because it is running or has not started.
    None,
    /// Waiting for a connection attempt that started at the given time.
    Connect(ClientNo, Address, Time),
    Reply(Connection, ClientNo),
    /// Waiting for a reply on a connection that the kernel has dropped.
    LostReply,
    Sleep(Time),
    Input(usize, Echo),
}

impl fmt::Debug for CliProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tool").field("waiting", &self.suspension).field("end", &self.end).finish()
    }
}

impl CliProcess {
    pub(super) fn new(
        id: CliId,
        seed: Seed,
        release: Release,
        databases: u32,
        site: Site,
        invocation: Invocation,
    ) -> CliProcess {
        let Invocation { args, shell, stdin_lines, kill_after_requests } = invocation;
        let mut stdin = Stdin::new(shell.stdin_is_terminal);
        for line in &stdin_lines {
            stdin.push_line(line);
        }

        let mailbox = Rc::new(RefCell::new(CliMailbox::new(seed, release, databases, stdin)));
        CliProcess {
            id,
            task: Some(spawn(&mailbox, shell, args)),
            journal: None,
            mailbox,
            suspension: Suspension::None,
            end: None,
            open: BTreeMap::new(),
            unread: Vec::new(),
            next_probe: NEVER,
            requests: 0,
            last_sent: None,
            kill_after: kill_after_requests,
            site,
            cause: EventId::EXTERNAL,
        }
    }

    pub(super) fn duplicate(&self) -> CliProcess {
        let mailbox = Rc::new(RefCell::new(self.mailbox.borrow().clone()));
        let mut task = None;
        if self.task.is_some() {
            let journal = self.journal.as_ref().expect("a running redis-cli needs a journal");
            task = Some(journal.replay(&mailbox));
        }
        CliProcess {
            task,
            journal: self.journal.clone(),
            mailbox,
            suspension: self.suspension.clone(),
            end: self.end.clone(),
            open: self.open.clone(),
            unread: self.unread.clone(),
            last_sent: self.last_sent.clone(),
            ..*self
        }
    }

    pub(super) fn mailbox(&self) -> RefMut<'_, CliMailbox> {
        self.mailbox.borrow_mut()
    }

    pub(super) fn status(&self) -> CliStatus {
        match (&self.end, &self.suspension) {
            (Some(end), _) => end.clone(),
            (None, Suspension::Input(..)) => {
                CliStatus::WaitingForInput { question: self.mailbox().unfinished_line() }
            }
            (None, _) => CliStatus::Running,
        }
    }

    pub(super) fn has_terminated(&self) -> bool {
        self.end.is_some()
    }

    pub(super) fn requests(&self) -> u32 {
        self.requests
    }

    pub(super) fn last_sent(&self) -> Option<&SentRequest> {
        self.last_sent.as_ref()
    }

    pub(super) fn blocked_on(&self) -> Option<BlockedOn> {
        if self.end.is_some() {
            return None;
        }
        if self.mailbox().has_line_not_followed_by(JOIN_WAIT_MESSAGE, ">>>") {
            return Some(BlockedOn::Join);
        }
        match &self.suspension {
            Suspension::Connect(_, to, _) => Some(BlockedOn::Connection(to.clone())),
            Suspension::Reply(..) => self.last_sent.clone().map(BlockedOn::Reply),
            _ => None,
        }
    }

    /// Returns the time at which the tool's sleep or connection attempt ends, or its next keepalive
    /// timer fires.
    pub(super) fn wakes_at(&self) -> Option<Time> {
        let waits_until = match self.suspension {
            Suspension::Sleep(until) => until,
            Suspension::Connect(_, _, started_at) => self.connect_deadline(started_at),
            _ => NEVER,
        };
        let wakes_at = waits_until.min(self.next_probe);
        (self.end.is_none() && wakes_at != NEVER).then_some(wakes_at)
    }

    /// Returns the time at which `-t` ends a connection attempt.
    fn connect_deadline(&self, started_at: Time) -> Time {
        self.mailbox.borrow().connect_timeout.map_or(NEVER, |timeout| started_at + timeout)
    }

    pub(super) fn launch(&mut self, net: &mut dyn CliTransport) {
        net.set_cause(self.cause);
        let answer = self.resume(net, None);
        self.run_until_blocked(net, answer);
    }

    /// Queues a connection event for the process to consume.
    pub(super) fn deliver(&mut self, event: ClientNotification) {
        if self.end.is_none() {
            self.unread.push(event);
        }
    }

    /// Fires any due keepalive timers and resumes the process if it is ready.
    pub(super) fn advance(&mut self, net: &mut dyn CliTransport) {
        net.set_cause(self.cause);
        if self.next_probe <= net.now() {
            self.probe(net);
        }
        self.run_until_blocked(net, None);
    }

    /// Sends the keepalive probes that are due, and drops the connections that have failed.
    fn probe(&mut self, net: &mut dyn CliTransport) {
        let now = net.now();
        let awaited = match self.suspension {
            Suspension::Reply(connection, _) => Some(connection),
            _ => None,
        };

        for (&connection, open) in &mut self.open {
            let awaits_reply = awaited == Some(connection);
            if open.keepalive.next_probe_at() <= now {
                let probe = net.probe(open.client);
                open.keepalive.on_probe_result(now, probe, awaits_reply);
            }

            if let Some(loss) = open.keepalive.loss() {
                net.abort(open.client);
                self.mailbox.borrow_mut().losses.insert(connection, loss);
                if awaits_reply {
                    self.suspension = Suspension::LostReply;
                }
            }
        }

        self.open.retain(|_, open| open.keepalive.loss().is_none());
        let timers = self.open.values().map(|open| open.keepalive.next_probe_at());
        self.next_probe = timers.min().unwrap_or(NEVER);
    }

    fn run_until_blocked(&mut self, net: &mut dyn CliTransport, mut ready: Option<CliResponse>) {
        while self.end.is_none() {
            if ready.is_none() {
                ready = self.take_response(net);
            }
            let Some(answer) = ready else { break };
            ready = self.resume(net, Some(answer));
        }
        self.cause = net.current_cause();
    }

    /// Returns the response to the pending request, if it is available.
    fn take_response(&mut self, net: &mut dyn CliTransport) -> Option<CliResponse> {
        match self.suspension {
            Suspension::None => None,
            Suspension::Connect(client, ref to, started_at) => {
                let Some(event) = next_event(&mut self.unread, client, net) else {
                    if net.now() < self.connect_deadline(started_at) {
                        return None;
                    }
                    net.close(client);
                    return Some(CliResponse::Connected(Err(TIMED_OUT.to_owned())));
                };
                let outcome = if matches!(event, ClientEvent::Connected) {
                    Ok(self.add_connection(client, to.clone(), net.now()))
                } else if net.now().elapsed_since(started_at) >= CONNECT_TIMEOUT {
                    Err(TIMED_OUT.to_owned())
                } else {
                    Err("Connection refused".to_owned())
                };
                Some(CliResponse::Connected(outcome))
            }
            Suspension::Reply(connection, client) => self.take_reply(net, connection, client),
            Suspension::LostReply => Some(CliResponse::Reply(Err(ConnectionLost))),
            Suspension::Sleep(until) if net.now() < until => None,
            Suspension::Sleep(_) => Some(CliResponse::SleepEnded),
            Suspension::Input(limit, echo) => {
                self.mailbox().stdin.read(limit, echo).map(CliResponse::Read)
            }
        }
    }

    fn add_connection(&mut self, client: ClientNo, to: Address, now: Time) -> Connection {
        let connection = Connection(client.0);
        let keepalive = Keepalive::after_receive(now);
        self.next_probe = self.next_probe.min(keepalive.next_probe_at());
        self.open.insert(connection, OpenConnection { client, to, keepalive });
        connection
    }

    /// Returns the reply or the loss of the connection, or `None` if neither has arrived.
    fn take_reply(
        &mut self,
        net: &mut dyn CliTransport,
        connection: Connection,
        client: ClientNo,
    ) -> Option<CliResponse> {
        let response = loop {
            match next_event(&mut self.unread, client, net)? {
                ClientEvent::Reply(reply) => break CliResponse::Reply(Ok(reply)),
                ClientEvent::Frame(frame) if frame.ends_command => {
                    break CliResponse::TypedReply(frame.reply);
                }
                // Push messages are discarded.
                ClientEvent::Frame(_) => {}
                // Any other event ends the connection.
                _ => {
                    self.open.remove(&connection);
                    return Some(CliResponse::Reply(Err(ConnectionLost)));
                }
            }
        };

        let Some(open) = self.open.get_mut(&connection) else {
            return Some(CliResponse::Reply(Err(ConnectionLost)));
        };
        open.keepalive = Keepalive::after_receive(net.now());
        Some(response)
    }

    /// Resumes the process and starts executing its next request. Returns the response if it is
    /// available immediately.
    fn resume(
        &mut self,
        net: &mut dyn CliTransport,
        answer: Option<CliResponse>,
    ) -> Option<CliResponse> {
        self.suspension = Suspension::None;
        if let Some(journal) = &mut self.journal {
            Rc::make_mut(journal).record(net.now(), net.wall(), answer.clone());
        }
        self.mailbox().prepare_resume(net.now(), net.wall(), answer);
        // The task runs until it either exits or posts a request to the mailbox.
        let exit = self.task.as_mut()?.run();

        let (closed, request) = self.mailbox().collect();
        for connection in closed {
            if let Some(open) = self.open.remove(&connection) {
                net.close(open.client);
            }
        }

        match (exit, request) {
            (Some(Ok(code)), _) => self.finish(net, CliStatus::Exited(code)),
            (Some(Err(stuck)), _) => self.finish(net, CliStatus::Unsupported(stuck)),
            (None, Some(request)) => return self.begin(net, request),
            (None, None) => unreachable!("tool suspended without posting a request"),
        }
        None
    }

    /// Starts a request. Returns a response only if the request completes immediately.
    fn begin(&mut self, net: &mut dyn CliTransport, request: Request) -> Option<CliResponse> {
        match request {
            Request::Connect(to) => {
                let address = match resolve(&to) {
                    Ok(address) => address,
                    Err(error) => return Some(CliResponse::Connected(Err(error.to_owned()))),
                };
                let client = net.connect(self.id, self.site, address.into());
                self.suspension = Suspension::Connect(client, to, net.now());
            }
            Request::Call(connection, command) => {
                if let Err(lost) = self.send_command(net, connection, command) {
                    return Some(CliResponse::Reply(Err(lost)));
                }
            }
            Request::AllowsDebug(server) => {
                let is_refused = resolve(&server).is_ok_and(|to| !net.allows_debug(to.into()));
                return Some(CliResponse::AllowsDebug(!is_refused));
            }
            Request::Sleep(span) => self.suspension = Suspension::Sleep(net.now() + span),
            Request::Read { limit, echo } => self.suspension = Suspension::Input(limit, echo),
        }
        None
    }

    /// Sends a command and suspends the process until the reply. If this is request number
    /// `kill_after`, the process is killed instead, which simulates an interrupted tool.
    fn send_command(
        &mut self,
        net: &mut dyn CliTransport,
        connection: Connection,
        command: Args,
    ) -> Result<(), ConnectionLost> {
        let open = self.open.get_mut(&connection).ok_or(ConnectionLost)?;
        let client = open.client;
        self.last_sent = Some(SentRequest { to: open.to.clone(), command: command.clone() });
        self.requests += 1;

        open.keepalive.on_send(net.now(), net.probe(client));
        self.next_probe = self.next_probe.min(open.keepalive.next_probe_at());
        net.send(client, command);

        if self.kill_after.is_some_and(|limit| self.requests >= limit.get()) {
            self.interrupt(net);
        } else {
            self.suspension = Suspension::Reply(connection, client);
        }
        Ok(())
    }

    pub(super) fn interrupt(&mut self, net: &mut dyn CliTransport) {
        if self.end.is_none() {
            net.set_cause(self.cause);
            self.finish(net, CliStatus::Interrupted);
        }
    }

    /// Terminates the process and closes its connections.
    fn finish(&mut self, net: &mut dyn CliTransport, end: CliStatus) {
        self.task = None;
        self.journal = None;
        self.end = Some(end);
        self.unread.clear();
        if let Suspension::Connect(client, ..) = self.suspension {
            net.close(client);
        }
        for open in std::mem::take(&mut self.open).into_values() {
            net.close(open.client);
        }
    }
}

/// Pops a client's oldest queued event and records it as the cause of the client's next actions.
fn next_event(
    unread: &mut Vec<ClientNotification>,
    client: ClientNo,
    net: &mut dyn CliTransport,
) -> Option<ClientEvent> {
    let index = unread.iter().position(|notification| notification.client == client)?;
    let notification = unread.remove(index);
    net.set_cause(notification.cause);
    Some(notification.event)
}

/// Resolves an address, returning a `getaddrinfo` error message on failure. The only known host
/// name is `localhost`.
pub fn resolve(address: &Address) -> Result<(IpAddr, u16), &'static str> {
    let ip = match address.host.as_str() {
        "localhost" => IpAddr::V4(Ipv4Addr::LOCALHOST),
        host => host.parse().map_err(|_| "Name or service not known")?,
    };
    let port = u16::try_from(address.port).map_err(|_| "Servname not supported for ai_socktype")?;
    Ok((ip, port))
}
