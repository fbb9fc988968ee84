//! A simulated cluster client, with its connections, slot map and in-flight commands.

mod answers;
mod lookup;
mod probe;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::network::NodeNo;
use crate::workload::books::KeyNo;
use crate::workload::outage::WriteAttempt;
use crate::workload::places::PlaceNo;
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
    draws: SmallStream,
    map: ClientSlotMap,
    refresh: Refresh,
    /// The open connections, indexed by `PlaceNo`.
    connections: Vec<Option<ClientConnection>>,
    /// The in-flight commands, with one entry per pipeline position.
    commands: Vec<Option<ClientCommand>>,
    /// For each pipeline position, the nodes not yet probed. Only the redis-rb-cluster policy uses
    /// this.
    untried: Vec<Vec<NodeNo>>,
    /// The number of slot map requests since the last successful one.
    in_vain: u32,
    /// The time since which the client has been unable to reach any node.
    lost_since: Option<Time>,
    /// The time at which the next command starts.
    due: Time,
    sent: u64,
    /// The event that last delivered something to this client, recorded as the cause of its next
    /// action.
    reason: EventId,
}

/// The state of the slot map refresh.
#[derive(Debug, Clone, Copy)]
enum Refresh {
    No,
    At(Time),
    /// A request was sent to this endpoint and times out at the given time.
    Asked(PlaceNo, Time),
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
    /// A command's reply, with its pipeline position and the sequence number used to detect stale
    /// replies.
    Command(usize, u64),
    Wait(usize, u64),
    /// The reply to a probe for the command at this pipeline position.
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
    was_told: bool,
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
    Resting(Time),
    /// A `PING` is in flight to find a live node.
    Probing { number: u64, to: PlaceNo, until: Time },
    Sent {
        number: u64,
        to: PlaceNo,
        until: Time,
        /// The write's result, held while the `WAIT` reply is outstanding.
        value: Option<u32>,
    },
}

impl CommandStage {
    /// Returns the time at which the command next needs attention.
    fn until(self) -> Time {
        match self {
            CommandStage::Fresh(until)
            | CommandStage::Resting(until)
            | CommandStage::Probing { until, .. }
            | CommandStage::Sent { until, .. } => until,
        }
    }
}

/// The reason that a command got no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FailedCommand {
    /// The connection could not be established.
    Unreachable,
    Lost,
}

impl VirtualClient {
    pub(crate) fn new(number: u32, mut draws: SmallStream, shared: &Shared) -> VirtualClient {
        let due = match shared.settings.pace {
            Pace::Every(span) => Time(draws.bits() % span.0.max(1)),
            Pace::Unbounded => Time::ZERO,
        };
        VirtualClient {
            number,
            draws,
            map: ClientSlotMap::default(),
            refresh: Refresh::At(Time::ZERO),
            connections: Vec::new(),
            commands: vec![None; shared.settings.pipeline as usize],
            untried: Vec::new(),
            in_vain: 0,
            lost_since: None,
            due,
            sent: 0,
            reason: EventId::OUTSIDE,
        }
    }

    /// Starts the client, treating its initial due time as an offset from `now`.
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
            Refresh::At(time) | Refresh::Asked(_, time) => {
                (shared.begins || !self.is_idle()).then_some(time)
            }
        };
        let may_begin = shared.begins && matches!(self.refresh, Refresh::No);
        let places = self.commands.iter().filter_map(|command| match command {
            Some(command) => Some(command.stage.until()),
            None => may_begin.then_some(self.due),
        });
        places.chain(refresh).min()
    }

    /// Handles any timeouts, retries and new commands that are due.
    pub(crate) fn advance(&mut self, net: &mut impl Transport, shared: &mut Shared) {
        let now = net.now();
        net.react_to(self.reason);
        match self.refresh {
            Refresh::At(at) if at <= now && (shared.begins || !self.is_idle()) => {
                self.ask_for_slots(net, shared);
            }
            Refresh::Asked(to, until) if until <= now => self.give_up(net, shared, to),
            _ => {}
        }
        for place in 0..self.commands.len() {
            match self.commands[place].map(|command| command.stage) {
                Some(CommandStage::Fresh(_)) => self.send_first(net, shared, place),
                Some(CommandStage::Resting(until)) if until <= now => match shared.settings.library
                {
                    Library::Usual => {
                        let to = self.somebody(net, shared);
                        self.send(net, shared, place, to, false);
                    }
                    Library::RedisRbCluster => self.ask_next(net, shared, place),
                },
                Some(
                    CommandStage::Sent { until, to, .. } | CommandStage::Probing { until, to, .. },
                ) if until <= now => {
                    self.give_up(net, shared, to);
                }
                None if shared.begins && self.due <= now && matches!(self.refresh, Refresh::No) => {
                    self.begin(net, shared, place);
                }
                _ => {}
            }
        }
    }

    fn begin(&mut self, net: &mut impl Transport, shared: &mut Shared, place: usize) {
        let now = net.now();
        if let Pace::Every(span) = shared.settings.pace {
            let next = self.due + span;
            self.due = if next < now { now + span } else { next };
            // A paced command is caused by the clock, not by an earlier reply.
            net.react_to(EventId::OUTSIDE);
        }
        let keys = shared.settings.keys;
        let mut key = KeyNo(self.number * keys + self.draws.below(keys));
        // Allow only one command per key at a time, so that each reply identifies its write.
        while self.commands.iter().flatten().any(|command| command.key == key) {
            key = KeyNo(self.number * keys + (key.0 + 1) % keys);
        }
        let reads = shared.settings.reads_per_mille;
        let is_read = reads > 0 && self.draws.below(1_000) < u32::from(reads);
        self.put(now, shared, place, key, is_read || shared.settings.checks);
        self.send_first(net, shared, place);
        net.react_to(self.reason);
    }

    /// Creates an unsent command at a pipeline position.
    fn put(&mut self, now: Time, shared: &mut Shared, place: usize, key: KeyNo, is_read: bool) {
        match is_read {
            true => shared.tally.reads += 1,
            false => shared.tally.writes += 1,
        }
        self.commands[place] = Some(ClientCommand {
            key,
            is_read,
            number: shared.tally.writes,
            sent: now,
            was_told: true,
            floor: shared.books.value(key),
            redirections: 0,
            retries: 0,
            attempts: 0,
            stage: CommandStage::Fresh(now),
        });
    }

    /// Finishes a command. If it was the read of a consistency check, queues the corresponding
    /// write.
    fn conclude(&mut self, now: Time, shared: &mut Shared, place: usize) {
        let Some(command) = self.commands[place].take() else { return };
        if command.is_read && shared.settings.checks {
            self.put(now, shared, place, command.key, false);
        }
    }

    fn send_first(&mut self, net: &mut impl Transport, shared: &mut Shared, place: usize) {
        let Some(ClientCommand { key, .. }) = self.commands[place] else { return };
        let to = self.map.get(shared.books.slot(key));
        let to = to.unwrap_or_else(|| self.somebody(net, shared));
        self.send(net, shared, place, to, false);
    }

    /// Returns the connection to an endpoint, opening it if necessary.
    fn connection(
        &mut self,
        net: &mut impl Transport,
        shared: &Shared,
        to: PlaceNo,
    ) -> &mut ClientConnection {
        let at = to.index();
        if at >= self.connections.len() {
            self.connections.resize_with(at + 1, || None);
        }
        let (workload, client) = (shared.number, self.number);
        let owner = WorkloadClient { workload, client, place: to.0 };
        self.connections[at].get_or_insert_with(|| {
            let (site, address) = (shared.settings.site, shared.places.address(to));
            let client = net.connect_for(owner, site, address);
            ClientConnection { client, awaited: VecDeque::new() }
        })
    }

    fn send(
        &mut self,
        net: &mut impl Transport,
        shared: &mut Shared,
        place: usize,
        to: PlaceNo,
        asking: bool,
    ) {
        self.sent += 1;
        let number = self.sent;
        let until = net.now() + shared.settings.timeout;
        let Some(command) = &mut self.commands[place] else { return };
        if !matches!(command.stage, CommandStage::Sent { .. }) {
            command.sent = net.now();
        }
        command.stage = CommandStage::Sent { number, to, until, value: None };
        command.attempts += 1;
        let ClientCommand { key, is_read, number: write, .. } = *command;
        let words = match is_read {
            true => shared.phrases.read(key, &shared.books),
            false => shared.phrases.write(key, write, &shared.books),
        };
        let connection = self.connection(net, shared, to);
        if asking {
            connection.awaited.push_back(ExpectedReply::Asking);
            net.send(connection.client, Arc::clone(&shared.phrases.asking));
        }
        connection.awaited.push_back(ExpectedReply::Command(place, number));
        net.send(connection.client, words);
        if let Some(wait) = shared.phrases.wait.as_ref().filter(|_| !is_read) {
            connection.awaited.push_back(ExpectedReply::Wait(place, number));
            net.send(connection.client, Arc::clone(wait));
        }
    }

    /// Closes a connection after a timeout and fails its outstanding commands.
    fn give_up(&mut self, net: &mut impl Transport, shared: &mut Shared, on: PlaceNo) {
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
        from: PlaceNo,
        why: FailedCommand,
    ) {
        let connection = self.connections.get_mut(from.index()).and_then(Option::take);
        let Some(connection) = connection else { return };
        let now = net.now();
        if connection.awaited.iter().any(|awaited| matches!(awaited, ExpectedReply::Slots)) {
            self.learned_nothing(net, shared);
        }
        let looks_again = shared.settings.library == Library::Usual;
        if looks_again && !matches!(self.refresh, Refresh::At(_)) {
            self.refresh = Refresh::At(now);
        }
        for awaited in connection.awaited {
            match awaited {
                ExpectedReply::Slots if looks_again => {
                    self.refresh = Refresh::At(now + shared.settings.back_off);
                }
                ExpectedReply::Slots => self.refresh = Refresh::At(now),
                ExpectedReply::Pong(place, number) => self.not_found(net, place, number),
                ExpectedReply::Command(place, number) | ExpectedReply::Wait(place, number) => {
                    self.unanswered(now, shared, place, number, why);
                }
                ExpectedReply::Asking => {}
            }
        }
    }

    fn unanswered(
        &mut self,
        now: Time,
        shared: &mut Shared,
        place: usize,
        number: u64,
        why: FailedCommand,
    ) {
        let Some((command, to)) = self.current(place, number) else { return };
        let ClientCommand { key, sent, was_told, is_read, .. } = *command;
        let (pause, is_over) = match shared.settings.library {
            Library::Usual => {
                (shared.settings.pause(command.retries), command.retries >= shared.settings.retries)
            }
            Library::RedisRbCluster if command.attempts > Library::ATTEMPTS / 2 => {
                (Library::LATE_PAUSE, command.attempts >= Library::ATTEMPTS)
            }
            Library::RedisRbCluster => (Span::ZERO, false),
        };
        command.retries += 1;
        command.stage = CommandStage::Resting(now + pause);
        command.was_told = false;
        if shared.settings.library == Library::RedisRbCluster {
            self.look_for_any_node(shared, place);
        }
        shared.failed(key, WriteAttempt { sent, to, was_told }, is_read);
        if !is_read {
            match why {
                FailedCommand::Unreachable => shared.tally.unreachable += 1,
                FailedCommand::Lost => shared.tally.unanswered += 1,
            }
        }
        if is_over {
            self.fail(now, shared, place);
        }
    }

    /// Abandons a command and counts it as failed.
    fn fail(&mut self, now: Time, shared: &mut Shared, place: usize) {
        match self.commands[place].is_some_and(|command| command.is_read) {
            true => shared.tally.failed_reads += 1,
            false => shared.tally.given_up += 1,
        }
        self.conclude(now, shared, place);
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
