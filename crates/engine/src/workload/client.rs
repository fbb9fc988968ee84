//! A simulated cluster client, with its connections, slot map and in-flight commands.

mod lookup;
mod probe;
mod replies;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::network::NodeNo;
use crate::workload::endpoints::EndpointNo;
use crate::workload::history::KeyNo;
use crate::workload::outage::WriteAttempt;
use crate::workload::settings::{Library, Pace, Settings};
use crate::workload::shared::Shared;
use crate::workload::slot_map::ClientSlotMap;
use crate::workload::transport::Transport;
use crate::world::{ClientNo, WorkloadClient};
use sim_store::rng::SmallStream;
use sim_store::time::{EventId, Span, Time};

#[derive(Debug)]
pub(crate) struct VirtualClient {
    number: u32,
    rng: SmallStream,
    map: ClientSlotMap,
    refresh: Refresh,
    /// The open connections, indexed by `EndpointNo`.
    connections: Vec<Option<ClientConnection>>,
    /// The in-flight commands, with one entry per pipeline position.
    commands: Vec<Option<ClientCommand>>,
    /// For each pipeline position, the nodes that have not been probed yet. This is only used when
    /// imitating redis-rb-cluster.
    untried: Vec<Vec<NodeNo>>,
    /// The number of slot map requests since the last successful one.
    refresh_attempts: u32,
    /// When the client lost contact with all nodes.
    disconnected_since: Option<Time>,
    /// The time at which the next command starts.
    due: Time,
    sent: u64,
    /// The event that delivered this client's most recent input. It is recorded as the cause of the
    /// client's next action.
    reason: EventId,
}

/// The state of the slot map refresh.
#[derive(Debug, Clone, Copy)]
enum Refresh {
    No,
    At(Time),
    /// A request was sent to this endpoint and times out at the given time.
    InFlight(EndpointNo, Time),
}

#[derive(Debug)]
struct ClientConnection {
    client: ClientNo,
    /// The replies expected on this connection, in order.
    awaited: VecDeque<ExpectedReply>,
}

#[derive(Debug, Clone, Copy)]
enum ExpectedReply {
    Slots,
    Asking,
    /// The reply to a command. The fields are the command's pipeline position and a sequence number
    /// that is used to detect stale replies.
    Command(usize, u64),
    Wait(usize, u64),
    /// The reply to a `PING` probe, which looks for a live node to send the command to.
    Pong(usize, u64),
}

#[derive(Debug, Clone, Copy)]
struct ClientCommand {
    key: KeyNo,
    is_read: bool,
    /// For a write, its sequence number in the workload.
    number: u64,
    /// The time of the last send, not counting redirections.
    sent: Time,
    /// Whether the command was routed by the slot map or a redirection, rather than retried on a
    /// random node.
    is_routed: bool,
    /// For a read, the key's known value when the read started. A lower result is a stale read.
    floor: u32,
    redirections: u32,
    retries: u32,
    /// The number of times the command has been sent.
    attempts: u32,
    stage: CommandStage,
}

#[derive(Debug, Clone, Copy)]
enum CommandStage {
    /// The command has not been sent yet.
    Fresh(Time),
    /// The command is waiting to be retried on a random node.
    BackingOff(Time),
    /// A `PING` is in flight to find a live node.
    Probing { number: u64, to: EndpointNo, until: Time },
    Sent {
        number: u64,
        to: EndpointNo,
        until: Time,
        /// The result of the write, which is kept here until the reply to `WAIT` arrives.
        value: Option<u32>,
    },
}

impl CommandStage {
    /// Returns the time at which the command should be sent or retried, or at which it times out.
    fn until(self) -> Time {
        match self {
            CommandStage::Fresh(until)
            | CommandStage::BackingOff(until)
            | CommandStage::Probing { until, .. }
            | CommandStage::Sent { until, .. } => until,
        }
    }
}

/// Why a command got no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FailedCommand {
    /// The connection could not be established.
    Unreachable,
    Lost,
}

impl VirtualClient {
    pub(crate) fn new(number: u32, mut rng: SmallStream, shared: &Shared) -> VirtualClient {
        let due = match shared.settings.pace {
            Pace::Every(span) => Time(rng.bits() % span.0.max(1)),
            Pace::Unbounded => Time::ZERO,
        };
        VirtualClient {
            number,
            rng,
            map: ClientSlotMap::default(),
            refresh: Refresh::At(Time::ZERO),
            connections: Vec::new(),
            commands: vec![None; shared.settings.pipeline as usize],
            untried: Vec::new(),
            refresh_attempts: 0,
            disconnected_since: None,
            due,
            sent: 0,
            reason: EventId::OUTSIDE,
        }
    }

    /// Starts the client. The initial value of `due` is treated as an offset from `now`.
    pub(crate) fn start(&mut self, now: Time) {
        self.due = now + Span(self.due.0);
    }

    /// Returns true if no commands are in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.commands.iter().all(Option::is_none)
    }

    /// Returns the time of the client's next timeout, retry or new command.
    pub(crate) fn alarm(&self, shared: &Shared) -> Option<Time> {
        let refresh = match self.refresh {
            Refresh::No => None,
            Refresh::At(time) | Refresh::InFlight(_, time) => {
                (shared.is_running || !self.is_idle()).then_some(time)
            }
        };
        let may_begin = shared.is_running && matches!(self.refresh, Refresh::No);
        let deadlines = self.commands.iter().filter_map(|command| match command {
            Some(command) => Some(command.stage.until()),
            None => may_begin.then_some(self.due),
        });
        deadlines.chain(refresh).min()
    }

    /// Handles any timeouts, retries and new commands that are due.
    pub(crate) fn advance(&mut self, net: &mut impl Transport, shared: &mut Shared) {
        let now = net.now();
        net.react_to(self.reason);
        match self.refresh {
            Refresh::At(at) if at <= now && (shared.is_running || !self.is_idle()) => {
                self.request_slots(net, shared);
            }
            Refresh::InFlight(to, until) if until <= now => self.time_out(net, shared, to),
            _ => {}
        }
        for position in 0..self.commands.len() {
            match self.commands[position].map(|command| command.stage) {
                Some(CommandStage::Fresh(_)) => self.send_first(net, shared, position),
                Some(CommandStage::BackingOff(until)) if until <= now => {
                    match shared.settings.library {
                        Library::Usual => {
                            let to = self.random_endpoint(net, shared);
                            self.send(net, shared, position, to, false);
                        }
                        Library::RedisRbCluster => self.probe_next(net, shared, position),
                    }
                }
                Some(
                    CommandStage::Sent { until, to, .. } | CommandStage::Probing { until, to, .. },
                ) if until <= now => {
                    self.time_out(net, shared, to);
                }
                None if shared.is_running
                    && self.due <= now
                    && matches!(self.refresh, Refresh::No) =>
                {
                    self.begin(net, shared, position);
                }
                _ => {}
            }
        }
    }

    fn begin(&mut self, net: &mut impl Transport, shared: &mut Shared, position: usize) {
        let now = net.now();
        if let Pace::Every(span) = shared.settings.pace {
            let next = self.due + span;
            self.due = if next < now { now + span } else { next };
            // Rate-limited commands are triggered by a timer, so do not attribute them to the
            // previous reply.
            net.react_to(EventId::OUTSIDE);
        }
        let keys = shared.settings.keys;
        let mut key = KeyNo(self.number * keys + self.rng.below(keys));
        // Allow only one command per key at a time, so that the value in a reply uniquely
        // identifies a write.
        while self.commands.iter().flatten().any(|command| command.key == key) {
            key = KeyNo(self.number * keys + (key.0 + 1) % keys);
        }
        let reads = shared.settings.reads_per_mille;
        let is_read = reads > 0 && self.rng.below(1_000) < u32::from(reads);
        self.put(now, shared, position, key, is_read || shared.settings.checks);
        self.send_first(net, shared, position);
        net.react_to(self.reason);
    }

    /// Queues a new command at the given pipeline position.
    fn put(&mut self, now: Time, shared: &mut Shared, position: usize, key: KeyNo, is_read: bool) {
        match is_read {
            true => shared.tally.reads += 1,
            false => shared.tally.writes += 1,
        }
        self.commands[position] = Some(ClientCommand {
            key,
            is_read,
            number: shared.tally.writes,
            sent: now,
            is_routed: true,
            floor: shared.history.value(key),
            redirections: 0,
            retries: 0,
            attempts: 0,
            stage: CommandStage::Fresh(now),
        });
    }

    /// Finishes a command. If it was the read for a consistency check, also queues the write that
    /// follows it.
    fn finish(&mut self, now: Time, shared: &mut Shared, position: usize) {
        let Some(command) = self.commands[position].take() else { return };
        if command.is_read && shared.settings.checks {
            self.put(now, shared, position, command.key, false);
        }
    }

    fn send_first(&mut self, net: &mut impl Transport, shared: &mut Shared, position: usize) {
        let Some(ClientCommand { key, .. }) = self.commands[position] else { return };
        let to = self.map.get(shared.history.slot(key));
        let to = to.unwrap_or_else(|| self.random_endpoint(net, shared));
        self.send(net, shared, position, to, false);
    }

    /// Returns the connection to an endpoint, opening it if necessary.
    fn connection(
        &mut self,
        net: &mut impl Transport,
        shared: &Shared,
        to: EndpointNo,
    ) -> &mut ClientConnection {
        let at = to.index();
        if at >= self.connections.len() {
            self.connections.resize_with(at + 1, || None);
        }
        let (workload, client) = (shared.number, self.number);
        let owner = WorkloadClient { workload, client, place: to.0 };
        self.connections[at].get_or_insert_with(|| {
            let (site, address) = (shared.settings.site, shared.endpoints.address(to));
            let client = net.connect_for(owner, site, address);
            ClientConnection { client, awaited: VecDeque::new() }
        })
    }

    fn send(
        &mut self,
        net: &mut impl Transport,
        shared: &mut Shared,
        position: usize,
        to: EndpointNo,
        asking: bool,
    ) {
        self.sent += 1;
        let number = self.sent;
        let until = net.now() + shared.settings.timeout;
        let Some(command) = &mut self.commands[position] else { return };
        if !matches!(command.stage, CommandStage::Sent { .. }) {
            command.sent = net.now();
        }
        command.stage = CommandStage::Sent { number, to, until, value: None };
        command.attempts += 1;
        let ClientCommand { key, is_read, number: write, .. } = *command;
        let words = match is_read {
            true => shared.commands.read(key, &shared.history),
            false => shared.commands.write(key, write, &shared.history),
        };
        let connection = self.connection(net, shared, to);
        if asking {
            connection.awaited.push_back(ExpectedReply::Asking);
            net.send(connection.client, Arc::clone(&shared.commands.asking));
        }
        connection.awaited.push_back(ExpectedReply::Command(position, number));
        net.send(connection.client, words);
        if let Some(wait) = shared.commands.wait.as_ref().filter(|_| !is_read) {
            connection.awaited.push_back(ExpectedReply::Wait(position, number));
            net.send(connection.client, Arc::clone(wait));
        }
    }

    /// Closes a connection after a timeout and fails its outstanding commands.
    fn time_out(&mut self, net: &mut impl Transport, shared: &mut Shared, on: EndpointNo) {
        if let Some(Some(connection)) = self.connections.get(on.index()) {
            net.close(connection.client);
        }
        self.disconnected(net, shared, on, FailedCommand::Lost);
    }

    /// Handles a lost connection by failing or retrying its outstanding commands.
    fn disconnected(
        &mut self,
        net: &impl Transport,
        shared: &mut Shared,
        from: EndpointNo,
        why: FailedCommand,
    ) {
        let connection = self.connections.get_mut(from.index()).and_then(Option::take);
        let Some(connection) = connection else { return };
        let now = net.now();
        if connection.awaited.iter().any(|awaited| matches!(awaited, ExpectedReply::Slots)) {
            self.handle_failed_refresh(net, shared);
        }
        let refreshes_on_disconnect = shared.settings.library == Library::Usual;
        if refreshes_on_disconnect && !matches!(self.refresh, Refresh::At(_)) {
            self.refresh = Refresh::At(now);
        }
        for awaited in connection.awaited {
            match awaited {
                ExpectedReply::Slots if refreshes_on_disconnect => {
                    self.refresh = Refresh::At(now + shared.settings.back_off);
                }
                ExpectedReply::Slots => self.refresh = Refresh::At(now),
                ExpectedReply::Pong(endpoint, number) => self.probe_failed(net, endpoint, number),
                ExpectedReply::Command(endpoint, number)
                | ExpectedReply::Wait(endpoint, number) => {
                    self.unanswered(now, shared, endpoint, number, why);
                }
                ExpectedReply::Asking => {}
            }
        }
    }

    fn unanswered(
        &mut self,
        now: Time,
        shared: &mut Shared,
        position: usize,
        number: u64,
        why: FailedCommand,
    ) {
        let Some((command, to)) = self.current(position, number) else { return };
        let ClientCommand { key, sent, is_routed: was_told, is_read, .. } = *command;
        let (pause, is_exhausted) = match shared.settings.library {
            Library::Usual => (
                shared.settings.retry_delay(command.retries),
                command.retries >= shared.settings.retries,
            ),
            Library::RedisRbCluster if command.attempts > Library::ATTEMPTS / 2 => {
                (Library::LATE_PAUSE, command.attempts >= Library::ATTEMPTS)
            }
            Library::RedisRbCluster => (Span::ZERO, false),
        };
        command.retries += 1;
        command.stage = CommandStage::BackingOff(now + pause);
        command.is_routed = false;
        if shared.settings.library == Library::RedisRbCluster {
            self.reset_probe_list(shared, position);
        }
        shared.record_failure(key, WriteAttempt { sent, to, is_routed: was_told }, is_read);
        if !is_read {
            match why {
                FailedCommand::Unreachable => shared.tally.unreachable += 1,
                FailedCommand::Lost => shared.tally.unanswered += 1,
            }
        }
        if is_exhausted {
            self.fail(now, shared, position);
        }
    }

    /// Abandons a command and counts it as failed.
    fn fail(&mut self, now: Time, shared: &mut Shared, position: usize) {
        match self.commands[position].is_some_and(|command| command.is_read) {
            true => shared.tally.failed_reads += 1,
            false => shared.tally.given_up += 1,
        }
        self.finish(now, shared, position);
    }

    /// Recovers from a livelock by abandoning all commands and reconnecting after a delay.
    pub(crate) fn start_over(&mut self, net: &mut impl Transport, shared: &mut Shared) {
        for command in self.commands.iter_mut().filter_map(Option::take) {
            match command.is_read {
                true => shared.tally.failed_reads += 1,
                false => shared.tally.given_up += 1,
            }
        }
        self.close(net);
        self.refresh = Refresh::At(net.now() + Settings::BACK_OFF_MAX);
    }

    /// Closes all connections. No commands may be in flight.
    pub(crate) fn close(&mut self, net: &mut impl Transport) {
        for connection in self.connections.iter_mut().filter_map(Option::take) {
            net.close(connection.client);
        }
        self.refresh = Refresh::At(Time::ZERO);
        self.due = Time::ZERO;
    }
}
