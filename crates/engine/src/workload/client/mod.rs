//! A simulated cluster client, with its connections, slot map and in-flight commands.

mod lookup;
mod probe;
mod replies;
mod rounds;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::network::NodeNo;
use crate::workload::client::rounds::ShardRounds;
use crate::workload::endpoints::EndpointNo;
use crate::workload::history::KeyNo;
use crate::workload::outage::WriteAttempt;
use crate::workload::settings::{ClientLibrary, Pace, WorkloadSettings};
use crate::workload::shared::SharedClientState;
use crate::workload::slot_map::{ClientSlotMap, Redirection};
use crate::workload::transport::Transport;
use crate::world::{ClientNo, WorkloadClient};
use sim_core::{EventId, SmallRngStream, Span, Time, args};

#[derive(Debug, Clone)]
pub(crate) struct VirtualClient {
    number: u32,
    rng: SmallRngStream,
    slot_map: ClientSlotMap,
    refresh: RefreshState,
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
    next_command_at: Time,
    rounds: ShardRounds,
    /// The sequence number of the last command or probe that was sent.
    last_sequence: u64,
    /// The event that delivered this client's most recent input. It is recorded as the cause of the
    /// client's next action.
    cause: EventId,
}

/// The state of the slot map refresh.
#[derive(Debug, Clone, Copy)]
enum RefreshState {
    Idle,
    Scheduled(Time),
    /// A request was sent to this endpoint and times out at the given time.
    InFlight {
        to: EndpointNo,
        until: Time,
    },
}

#[derive(Debug, Clone)]
struct ClientConnection {
    client: ClientNo,
    /// The replies expected on this connection, in order.
    expected_replies: VecDeque<ExpectedReply>,
}

#[derive(Debug, Clone, Copy)]
enum ExpectedReply {
    Auth,
    Slots,
    Asking,
    /// The reply to a command. The fields are the command's pipeline position and a sequence number
    /// that is used to detect stale replies.
    Command {
        position: usize,
        sequence: u64,
    },
    Wait {
        position: usize,
        sequence: u64,
    },
    /// The reply to a `PING` probe, which looks for a live node to send the command to.
    Pong {
        position: usize,
        sequence: u64,
    },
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
    min_expected_value: u32,
    redirections: u32,
    retries: u32,
    /// The number of times the command has been sent.
    attempts: u32,
    stage: CommandStage,
}

impl ClientCommand {
    fn attempt(&self, to: EndpointNo) -> WriteAttempt {
        let is_executed = matches!(self.stage, CommandStage::Sent { value: Some(_), .. });
        WriteAttempt { sent: self.sent, to, is_routed: self.is_routed, is_executed }
    }

    fn retry_delay(&self, settings: &WorkloadSettings) -> Span {
        match settings.library {
            ClientLibrary::Generic => settings.retry_delay(self.retries),
            ClientLibrary::RedisRbCluster if self.attempts > ClientLibrary::ATTEMPTS_MAX / 2 => {
                ClientLibrary::LATE_RETRY_DELAY
            }
            ClientLibrary::RedisRbCluster => Span::ZERO,
        }
    }

    fn may_retry(&self, settings: &WorkloadSettings) -> bool {
        match settings.library {
            ClientLibrary::Generic => self.retries < settings.retries,
            ClientLibrary::RedisRbCluster => self.attempts < ClientLibrary::ATTEMPTS_MAX,
        }
    }

    fn may_follow_redirect(&self, redirection: Redirection, settings: &WorkloadSettings) -> bool {
        match settings.library {
            ClientLibrary::Generic => self.redirections < settings.redirections,
            ClientLibrary::RedisRbCluster => {
                redirection != Redirection::TryAgain && self.attempts < ClientLibrary::ATTEMPTS_MAX
            }
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum CommandStage {
    /// The command has not been sent yet.
    Unsent(Time),
    /// The command is waiting to be retried on a random node.
    BackingOff(Time),
    /// A `PING` is in flight to find a live node.
    Probing { sequence: u64, to: EndpointNo, until: Time },
    Sent {
        sequence: u64,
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
            CommandStage::Unsent(until)
            | CommandStage::BackingOff(until)
            | CommandStage::Probing { until, .. }
            | CommandStage::Sent { until, .. } => until,
        }
    }
}

/// Why a command got no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CommandFailure {
    /// The connection could not be established.
    Unreachable,
    ConnectionLost,
}

impl VirtualClient {
    pub(crate) fn new(
        number: u32,
        mut rng: SmallRngStream,
        shared: &SharedClientState,
    ) -> VirtualClient {
        // Spread the clients' first commands over one interval.
        let next_command_at = match shared.settings.pace {
            Pace::Interval(span) => Time(rng.next_u64() % span.0.max(1)),
            Pace::Unbounded => Time::ZERO,
        };
        VirtualClient {
            number,
            rng,
            slot_map: ClientSlotMap::default(),
            refresh: RefreshState::Scheduled(Time::ZERO),
            connections: Vec::new(),
            commands: vec![None; shared.settings.pipeline as usize],
            untried: Vec::new(),
            refresh_attempts: 0,
            disconnected_since: None,
            next_command_at,
            rounds: ShardRounds::default(),
            last_sequence: 0,
            cause: EventId::EXTERNAL,
        }
    }

    /// Starts the client. The initial value of `due` is treated as an offset from `now`.
    pub(crate) fn start(&mut self, now: Time) {
        self.next_command_at = now + Span(self.next_command_at.0);
    }

    /// Returns true if no commands are in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.commands.iter().all(Option::is_none)
    }

    /// Returns the time of the client's next timeout, retry or new command.
    pub(crate) fn next_deadline(&self, shared: &SharedClientState) -> Option<Time> {
        let refresh = match self.refresh {
            RefreshState::Scheduled(time) | RefreshState::InFlight { until: time, .. }
                if self.needs_slot_map(shared) =>
            {
                Some(time)
            }
            _ => None,
        };

        let may_begin = self.may_begin_command(shared);
        let due =
            self.rounds.due().map_or(self.next_command_at, |round| round.min(self.next_command_at));
        let deadlines = self.commands.iter().filter_map(|command| match command {
            Some(command) => Some(command.stage.until()),
            None if may_begin => Some(due),
            None => None,
        });
        deadlines.chain(refresh).min()
    }

    #[inline]
    fn needs_slot_map(&self, shared: &SharedClientState) -> bool {
        shared.is_running || !self.is_idle()
    }

    /// Returns false while the workload is stopped or the slot map is out of date.
    #[inline]
    fn may_begin_command(&self, shared: &SharedClientState) -> bool {
        shared.is_running && matches!(self.refresh, RefreshState::Idle)
    }

    /// Handles any timeouts, retries and new commands that are due.
    pub(crate) fn advance(&mut self, net: &mut impl Transport, shared: &mut SharedClientState) {
        let now = net.now();
        // Attribute the following actions to the client's most recent input.
        net.set_cause(self.cause);

        match self.refresh {
            RefreshState::Scheduled(due) if due <= now && self.needs_slot_map(shared) => {
                self.request_slots(net, shared);
            }
            RefreshState::InFlight { to, until } if until <= now => self.time_out(net, shared, to),
            _ => {}
        }

        for position in 0..self.commands.len() {
            // A free pipeline position can take a new command.
            let Some(command) = &self.commands[position] else {
                if self.may_begin_command(shared) {
                    self.begin_due_command(net, shared, position);
                }
                continue;
            };

            match command.stage {
                CommandStage::Unsent(_) => self.send_first_attempt(net, shared, position),
                CommandStage::BackingOff(until) => {
                    if until <= now {
                        self.retry(net, shared, position);
                    }
                }
                CommandStage::Sent { until, to, .. } | CommandStage::Probing { until, to, .. } => {
                    if until <= now {
                        self.time_out(net, shared, to);
                    }
                }
            }
        }
    }

    fn retry(&mut self, net: &mut impl Transport, shared: &mut SharedClientState, position: usize) {
        match shared.settings.library {
            ClientLibrary::Generic => {
                let to = self.random_endpoint(net, shared);
                self.send(net, shared, position, to, false);
            }
            ClientLibrary::RedisRbCluster => self.probe_next(net, shared, position),
        }
    }

    /// Sends the next write of a round from a free pipeline position, or else a random command, if
    /// one of them is due.
    #[inline]
    fn begin_due_command(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        position: usize,
    ) {
        let now = net.now();
        let round_key = self.take_round_key(now, shared);
        if let Some(key) = round_key {
            net.set_cause(EventId::EXTERNAL);
            self.enqueue(now, shared, position, key, shared.settings.checks);
            self.send_first_attempt(net, shared, position);
            net.set_cause(self.cause);
        } else if self.next_command_at <= now {
            self.begin_command(net, shared, position);
        }
    }

    /// Sends a new random command from a free pipeline position.
    fn begin_command(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        position: usize,
    ) {
        let now = net.now();
        if let Pace::Interval(interval) = shared.settings.pace {
            // Missed intervals are skipped.
            let next = self.next_command_at + interval;
            self.next_command_at = if next < now { now + interval } else { next };
            // Rate-limited commands are triggered by a timer, so do not attribute them to the
            // previous reply.
            net.set_cause(EventId::EXTERNAL);
        }

        let key = self.pick_key(shared.settings.keys);
        let reads_per_mille = u32::from(shared.settings.reads_per_mille);
        let is_random_read = reads_per_mille > 0 && self.rng.below(1_000) < reads_per_mille;
        // With consistency checks, every write begins with a read.
        let is_read = is_random_read || shared.settings.checks;

        self.enqueue(now, shared, position, key, is_read);
        self.send_first_attempt(net, shared, position);
        // Restore the attribution for the client's other actions.
        net.set_cause(self.cause);
    }

    /// Picks one of this client's keys that has no command in flight, so that the value in a reply
    /// uniquely identifies a write.
    #[inline]
    fn pick_key(&mut self, keys_per_client: u32) -> KeyNo {
        let first_key = self.number * keys_per_client;
        let mut key = KeyNo(first_key + self.rng.below(keys_per_client));
        while self.is_in_flight(key) {
            key = KeyNo(first_key + (key.0 + 1) % keys_per_client);
        }
        key
    }

    #[inline]
    fn is_in_flight(&self, key: KeyNo) -> bool {
        self.commands.iter().flatten().any(|command| command.key == key)
    }

    /// Queues a new command at the given pipeline position.
    fn enqueue(
        &mut self,
        now: Time,
        shared: &mut SharedClientState,
        position: usize,
        key: KeyNo,
        is_read: bool,
    ) {
        if is_read {
            shared.stats.reads += 1;
        } else {
            shared.stats.writes += 1;
        }

        self.commands[position] = Some(ClientCommand {
            key,
            is_read,
            number: shared.stats.writes,
            sent: now,
            is_routed: true,
            // A read that returns less than this is stale.
            min_expected_value: shared.history.value(key),
            redirections: 0,
            retries: 0,
            attempts: 0,
            stage: CommandStage::Unsent(now),
        });
    }

    /// Finishes a command. If it was the read for a consistency check, also queues the write that
    /// follows it.
    fn finish(&mut self, now: Time, shared: &mut SharedClientState, position: usize) {
        let Some(command) = self.commands[position].take() else { return };
        if command.is_read && shared.settings.checks {
            self.enqueue(now, shared, position, command.key, false);
        }
    }

    fn send_first_attempt(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        position: usize,
    ) {
        let Some(ClientCommand { key, .. }) = self.commands[position] else { return };
        let to = match self.slot_map.get(shared.history.slot(key)) {
            Some(owner) => owner,
            None => self.random_endpoint(net, shared),
        };
        self.send(net, shared, position, to, false);
    }

    /// Returns the connection to an endpoint, opening it if necessary.
    fn connection(
        &mut self,
        net: &mut impl Transport,
        shared: &SharedClientState,
        to: EndpointNo,
    ) -> &mut ClientConnection {
        let index = to.index();
        if index >= self.connections.len() {
            self.connections.resize_with(index + 1, || None);
        }

        let owner = WorkloadClient { workload: shared.number, client: self.number, endpoint: to.0 };
        self.connections[index].get_or_insert_with(|| {
            let client = net.connect_for(owner, shared.settings.site, shared.endpoints.address(to));
            let mut expected_replies = VecDeque::new();
            if let Some(password) = &shared.settings.password {
                expected_replies.push_back(ExpectedReply::Auth);
                net.send(client, Arc::new(args(["AUTH", password.as_str()])));
            }
            ClientConnection { client, expected_replies }
        })
    }

    /// Sends the command at a pipeline position, with `ASKING` before it and `WAIT` after it if
    /// they are needed.
    fn send(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        position: usize,
        to: EndpointNo,
        asking: bool,
    ) {
        self.last_sequence += 1;
        let sequence = self.last_sequence;
        let until = net.now() + shared.settings.timeout;

        let Some(command) = &mut self.commands[position] else { return };
        let is_redirected = matches!(command.stage, CommandStage::Sent { .. });
        if !is_redirected {
            command.sent = net.now();
        }
        command.stage = CommandStage::Sent { sequence, to, until, value: None };
        command.attempts += 1;

        let is_read = command.is_read;
        let args = if is_read {
            shared.commands.read(command.key, &shared.history)
        } else {
            shared.commands.write(command.key, command.number, &shared.history)
        };

        let connection = self.connection(net, shared, to);
        if asking {
            connection.expected_replies.push_back(ExpectedReply::Asking);
            net.send(connection.client, Arc::clone(&shared.commands.asking));
        }
        connection.expected_replies.push_back(ExpectedReply::Command { position, sequence });
        net.send(connection.client, args);
        if !is_read && let Some(wait) = &shared.commands.wait {
            connection.expected_replies.push_back(ExpectedReply::Wait { position, sequence });
            net.send(connection.client, Arc::clone(wait));
        }
    }

    /// Closes a connection after a timeout and fails its outstanding commands.
    fn time_out(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
        on: EndpointNo,
    ) {
        if let Some(Some(connection)) = self.connections.get(on.index()) {
            net.close(connection.client);
        }
        self.disconnected(net, shared, on, CommandFailure::ConnectionLost);
    }

    /// Handles a lost connection by failing or retrying its outstanding commands.
    fn disconnected(
        &mut self,
        net: &impl Transport,
        shared: &mut SharedClientState,
        from: EndpointNo,
        failure: CommandFailure,
    ) {
        let connection = self.connections.get_mut(from.index()).and_then(Option::take);
        let Some(connection) = connection else { return };
        let now = net.now();

        // Every client repeats a failed slot map refresh. A typical client also starts one after
        // any other disconnect, unless one is already scheduled.
        let was_refreshing =
            connection.expected_replies.iter().any(|reply| matches!(reply, ExpectedReply::Slots));
        let library = shared.settings.library;
        if was_refreshing {
            self.handle_failed_refresh(net, shared);
            self.refresh = match library {
                ClientLibrary::Generic => RefreshState::Scheduled(now + shared.settings.back_off),
                ClientLibrary::RedisRbCluster => RefreshState::Scheduled(now),
            };
        } else if library == ClientLibrary::Generic
            && !matches!(self.refresh, RefreshState::Scheduled(_))
        {
            self.refresh = RefreshState::Scheduled(now);
        }

        for awaited in connection.expected_replies {
            match awaited {
                ExpectedReply::Pong { position, sequence } => {
                    self.probe_failed(net, position, sequence)
                }
                ExpectedReply::Command { position, sequence }
                | ExpectedReply::Wait { position, sequence } => {
                    self.retry_or_fail(now, shared, position, sequence, failure);
                }
                ExpectedReply::Auth | ExpectedReply::Slots | ExpectedReply::Asking => {}
            }
        }
    }

    /// Handles a command that got no reply. It is retried later, unless it has no retries left.
    fn retry_or_fail(
        &mut self,
        now: Time,
        shared: &mut SharedClientState,
        position: usize,
        sequence: u64,
        failure: CommandFailure,
    ) {
        let Some((command, to)) = self.in_flight(position, sequence) else { return };

        shared.record_failure(command.key, command.attempt(to), command.is_read);
        if !command.is_read {
            match failure {
                CommandFailure::Unreachable => shared.stats.unreachable += 1,
                CommandFailure::ConnectionLost => shared.stats.unanswered += 1,
            }
        }

        // The decision and the delay use the retry count from before this failure.
        let may_retry = command.may_retry(&shared.settings);
        command.stage = CommandStage::BackingOff(now + command.retry_delay(&shared.settings));
        command.retries += 1;
        command.is_routed = false;
        if shared.settings.library == ClientLibrary::RedisRbCluster {
            self.reset_probe_list(shared, position);
        }

        if !may_retry {
            self.fail(now, shared, position);
        }
    }

    /// Abandons a command and counts it as failed.
    fn fail(&mut self, now: Time, shared: &mut SharedClientState, position: usize) {
        let is_read = self.commands[position].is_some_and(|command| command.is_read);
        shared.stats.count_abandoned(is_read);
        self.finish(now, shared, position);
    }

    /// Recovers from a livelock by abandoning all commands and reconnecting after a delay.
    pub(crate) fn reset_after_livelock(
        &mut self,
        net: &mut impl Transport,
        shared: &mut SharedClientState,
    ) {
        for command in self.commands.iter_mut().filter_map(Option::take) {
            shared.stats.count_abandoned(command.is_read);
        }
        self.close(net);
        self.refresh = RefreshState::Scheduled(net.now() + WorkloadSettings::BACK_OFF_MAX);
    }

    /// Closes all connections. No commands may be in flight.
    pub(crate) fn close(&mut self, net: &mut impl Transport) {
        for connection in self.connections.iter_mut().filter_map(Option::take) {
            net.close(connection.client);
        }
        self.refresh = RefreshState::Scheduled(Time::ZERO);
        self.next_command_at = Time::ZERO;
    }
}
