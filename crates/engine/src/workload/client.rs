//! One virtual client: its connections, its map of the slots, and the commands it has under way.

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

/// A virtual client.
#[derive(Debug)]
pub(crate) struct VirtualClient {
    number: u32,
    draws: SmallStream,
    map: ClientSlotMap,
    refresh: Refresh,
    /// By place.
    connections: Vec<Option<ClientConnection>>,
    /// Places for commands under way.
    commands: Vec<Option<ClientCommand>>,
    /// The nodes that may still be asked for another one, for each place, if it looks for nodes so.
    untried: Vec<Vec<NodeNo>>,
    /// How often it has asked in vain for the map of the slots, since it last got it.
    in_vain: u32,
    /// Since when it has reached no node that could tell it where to write.
    lost_since: Option<Time>,
    /// When it begins its next command.
    due: Time,
    sent: u64,
    /// The event during which it last heard anything.
    reason: EventId,
}

/// Whether the map of the slots is looked up again.
#[derive(Debug, Clone, Copy)]
enum Refresh {
    No,
    At(Time),
    /// The node at this place was asked, which has time until then.
    Asked(PlaceNo, Time),
}

#[derive(Debug)]
struct ClientConnection {
    client: ClientNo,
    /// The answers that are to come, in their order.
    awaited: VecDeque<ExpectedReply>,
}

#[derive(Debug, Clone, Copy)]
enum ExpectedReply {
    Slots,
    Asking,
    /// To the command in this place, if that is still the one that was sent with this number.
    Command(usize, u64),
    Wait(usize, u64),
    /// From a node that was looked for on behalf of the command in this place.
    Pong(usize, u64),
}

#[derive(Debug, Clone, Copy)]
struct ClientCommand {
    key: KeyNo,
    is_read: bool,
    /// For a write: which one of the workload it is.
    number: u64,
    /// When it was last sent, be it that it was redirected since.
    sent: Time,
    /// Whether the client was told that its slot is where it was sent to, and does not ask any node.
    was_told: bool,
    /// For a read: how far the key had been counted before.
    floor: u32,
    redirections: u32,
    retries: u32,
    /// How often it was sent.
    attempts: u32,
    stage: CommandStage,
}

#[derive(Debug, Clone, Copy)]
enum CommandStage {
    /// It was not sent yet.
    Fresh(Time),
    /// It is sent once more then, to a random node.
    Resting(Time),
    /// It was asked whether a node is there.
    Probing { number: u64, to: PlaceNo, until: Time },
    Sent {
        number: u64,
        to: PlaceNo,
        until: Time,
        /// The answer to the write; the one to WAIT is still to come.
        value: Option<u32>,
    },
}

impl CommandStage {
    /// When something is to be done about it.
    fn until(self) -> Time {
        match self {
            CommandStage::Fresh(until)
            | CommandStage::Resting(until)
            | CommandStage::Probing { until, .. }
            | CommandStage::Sent { until, .. } => until,
        }
    }
}

/// Why there is no answer to a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FailedCommand {
    /// It was not even sent.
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

    /// Begins again now.
    pub(crate) fn start(&mut self, now: Time) {
        self.due = now + Span(self.due.0);
    }

    /// Whether it waits for nothing.
    pub(crate) fn is_idle(&self) -> bool {
        self.commands.iter().all(Option::is_none)
    }

    /// When it has to go on, whatever it hears until then.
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

    /// Does what is due.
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
            // It is time, whatever was heard.
            net.react_to(EventId::OUTSIDE);
        }
        let keys = shared.settings.keys;
        let mut key = KeyNo(self.number * keys + self.draws.below(keys));
        // A key has one command under way at a time, so that every reply can be told apart.
        while self.commands.iter().flatten().any(|command| command.key == key) {
            key = KeyNo(self.number * keys + (key.0 + 1) % keys);
        }
        let reads = shared.settings.reads_per_mille;
        let is_read = reads > 0 && self.draws.below(1_000) < u32::from(reads);
        self.put(now, shared, place, key, is_read || shared.settings.checks);
        self.send_first(net, shared, place);
        net.react_to(self.reason);
    }

    /// Puts a command into a place. It is not sent yet.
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

    /// A command is over, for better or worse. If it was the look before a write, that comes next.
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

    /// The connection to a place, which is opened if there is none.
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

    /// A node has not answered in time: its connection is closed, and nothing more is read from it.
    fn give_up(&mut self, net: &mut impl Transport, shared: &mut Shared, on: PlaceNo) {
        if let Some(Some(connection)) = self.connections.get(on.index()) {
            net.close(connection.client);
        }
        self.disconnected(net, shared, on, FailedCommand::Lost);
    }

    /// The connection to a place is gone, and with it all answers that were to come.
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

    /// The command in a place is given up.
    fn fail(&mut self, now: Time, shared: &mut Shared, place: usize) {
        match self.commands[place].is_some_and(|command| command.is_read) {
            true => shared.tally.failed_reads += 1,
            false => shared.tally.given_up += 1,
        }
        self.conclude(now, shared, place);
    }

    /// The client does not get on: whatever it has under way is given up, and it begins again a little later.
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

    /// Closes all connections. Nothing is under way any more.
    pub(crate) fn close(&mut self, net: &mut impl Transport) {
        for connection in self.connections.iter_mut().filter_map(Option::take) {
            net.close(connection.client);
        }
        self.refresh = Refresh::At(Time::ZERO);
        self.due = Time::ZERO;
    }
}
