//! Records each command, and matches it with its effect and its reply.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use crate::traffic::ancestry::HistoryTree;
use crate::traffic::command::{AppliedWrite, RepeatEffect, ReplyClass, SentCommand, digest};
use sim_engine::network::{ClientNo, NodeNo};
use sim_engine::world::traffic::TrafficRecord;
use sim_engine::world::{
    ClientEvent, ClientOwner, Fault, Observer, Record, RecordPayload, Wants, World,
};
use sim_node::clients::command::name_and_key;
use sim_node::effect::Notice;
use sim_store::id::Ids;
use sim_store::resp::Reply;
use sim_store::slot::Slot;
use sim_store::text::number;
use sim_store::time::Time;

/// The name (CLIENT SETNAME) of the connections on which `sim serve --faults` administers the
/// cluster. They are recorded like those of real clients, but do not count as such.
pub const OPERATOR_NAME: &str = "sim-faults";

/// A transaction whose EXEC has not been sent yet.
#[derive(Debug, Clone, Copy)]
struct OpenTransaction {
    key: Option<(u32, Slot)>,
    digest: u64,
    repeat: RepeatEffect,
}

/// A WAIT or WAITAOF whose reply has not arrived.
#[derive(Debug)]
struct PendingWait {
    command: usize,
    /// The counts that the reply must reach.
    wanted: Vec<i64>,
    /// The commands that it confirms, as a range of [`AuditedConnection::keyed`].
    covers: Range<usize>,
}

#[derive(Debug, Default)]
pub(super) struct AuditedConnection {
    /// True for a real client, and false for the script's commands.
    pub(super) is_real: bool,
    pub(super) node: Option<NodeNo>,
    pub(super) opened: Time,
    /// When the connection was refused, or closed by the node.
    pub(super) dropped: Option<Time>,
    pub(super) is_closed: bool,
    /// True after CLIENT REPLY, because replies can then no longer be matched with commands.
    is_muted: bool,
    /// The commands that the node has not answered yet.
    unanswered: VecDeque<usize>,
    /// The messages on their way to the client, each with the command that it answers.
    in_flight: VecDeque<Option<usize>>,
    transaction: Option<OpenTransaction>,
    /// The commands with keys.
    keyed: Vec<usize>,
    /// The length of `keyed` at the last WAIT.
    waited: usize,
    waits: VecDeque<PendingWait>,
}

/// An observer of all clients except workloads, which have their own audit.
#[derive(Debug, Default)]
pub struct TrafficAudit {
    pub(super) connections: Vec<AuditedConnection>,
    numbers: BTreeMap<ClientNo, usize>,
    pub(super) commands: Vec<SentCommand>,
    key_numbers: BTreeMap<Vec<u8>, u32>,
    pub(super) histories: HistoryTree,
    /// The number of commands that were not examined because of CLIENT REPLY.
    pub(super) muted: u64,
    first_served: Option<Time>,
    /// True once the real clients have exited, so that later replies reach nobody.
    is_over: bool,
}

impl TrafficAudit {
    /// Creates an audit for a simulation that is already running.
    #[must_use]
    pub fn joining(world: &World) -> TrafficAudit {
        let mut audit = TrafficAudit::default();
        for node in (0..world.node_count() as u32).map(NodeNo) {
            match world.node(node).map(|server| server.dataset_state()) {
                Some(state) if state.is_serving => {
                    audit.histories.update(world.now(), node, &state)
                }
                _ => audit.histories.started(node),
            }
        }
        audit
    }

    /// Returns when a real client first received the result of a command with a key.
    #[must_use]
    pub fn first_served(&self) -> Option<Time> {
        self.first_served
    }

    /// Returns the number of connections that real clients have opened.
    #[must_use]
    pub fn connection_count(&self) -> usize {
        self.connections.iter().filter(|connection| connection.is_real).count()
    }

    /// Ignores all further replies, because the clients have exited.
    pub fn end_clients(&mut self) {
        self.is_over = true;
    }

    pub(super) fn connection_of(&self, command: &SentCommand) -> &AuditedConnection {
        &self.connections[command.connection as usize]
    }

    pub(super) fn real_commands(&self) -> impl Iterator<Item = &SentCommand> {
        self.commands.iter().filter(|command| self.connection_of(command).is_real)
    }

    /// Returns the names of the keys, by index.
    pub(super) fn key_names(&self) -> Vec<&[u8]> {
        let mut names = vec![&[][..]; self.key_numbers.len()];
        self.key_numbers.iter().for_each(|(name, &number)| names[number as usize] = name);
        names
    }

    fn key_number(&mut self, key: &[u8]) -> u32 {
        self.key_numbers.get(key).copied().unwrap_or_else(|| {
            let number = self.key_numbers.len() as u32;
            self.key_numbers.insert(key.to_vec(), number);
            number
        })
    }

    fn connection(&mut self, client: ClientNo) -> Option<&mut AuditedConnection> {
        self.connections.get_mut(*self.numbers.get(&client)?)
    }

    fn sent(&mut self, at: Time, number: usize, args: &[Vec<u8>]) {
        let (name, key) = name_and_key(args).unwrap_or(("", None));
        // MIGRATE moves data rather than changing it.
        let key = key.filter(|_| name != "migrate");
        let key = key.map(|key| (self.key_number(key), Slot::of_key(key)));
        let (index, connection) = (self.commands.len(), &mut self.connections[number]);
        let is = |at: usize, word: &str| {
            args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))
        };
        if name == "client" {
            connection.is_real &= !(is(1, "setname") && is(2, OPERATOR_NAME));
            connection.is_muted |= is(1, "reply") && !is(2, "on");
        }
        if connection.is_muted {
            self.muted += u64::from(key.is_some());
            return;
        }
        let repeat = key.map_or(RepeatEffect::Harmless, |_| RepeatEffect::of(name, args));
        let mut own = OpenTransaction { key, digest: digest(0, args), repeat };
        match (name, &mut connection.transaction) {
            ("multi", None) => connection.transaction = Some(own),
            ("exec", open) => own = open.take().unwrap_or(own),
            ("discard" | "reset", open) => *open = None,
            (_, Some(open)) => {
                open.key = open.key.or(key);
                open.digest = digest(open.digest, args);
                open.repeat = open.repeat.max(repeat);
            }
            ("wait" | "waitaof", None) => {
                let counts = args.iter().take(args.len() - 1).skip(1);
                let wanted = counts.filter_map(|count| number::parse(count)).collect();
                let covers = connection.waited..connection.keyed.len();
                connection.waited = covers.end;
                for &covered in &connection.keyed[covers.clone()] {
                    self.commands[covered].is_unconfirmed = true;
                }
                connection.waits.push_back(PendingWait { command: index, wanted, covers });
            }
            _ => {}
        }
        connection.unanswered.push_back(index);
        connection.keyed.extend(own.key.map(|_| index));
        self.commands.push(SentCommand {
            name,
            connection: number as u32,
            key: own.key,
            digest: own.digest,
            repeat: own.repeat,
            sent: at,
            answered: None,
            received: None,
            write: None,
            is_unconfirmed: false,
        });
    }

    fn received(&mut self, at: Time, number: usize, event: &ClientEvent) {
        let connection = &mut self.connections[number];
        if connection.is_closed || self.is_over {
            return;
        }
        let error = match event {
            ClientEvent::Connected => return,
            ClientEvent::Refused | ClientEvent::Closed => {
                (connection.dropped, connection.is_closed) = (Some(at), true);
                return;
            }
            ClientEvent::Reply(reply) => reply.error(),
            ClientEvent::Frame(frame) => frame.reply.error(),
        };
        let Some(index) = connection.in_flight.pop_front().flatten() else { return };
        let command = &mut self.commands[index];
        command.received = Some((at, ReplyClass::of(error)));
        if connection.is_real && command.key.is_some() && error.is_none() {
            self.first_served.get_or_insert(at);
        }
        if connection.waits.front().is_some_and(|wait| wait.command == index)
            && let Some(wait) = connection.waits.pop_front()
            && reaches(event, &wait.wanted)
        {
            for &covered in &connection.keyed[wait.covers] {
                self.commands[covered].is_unconfirmed = false;
            }
        }
    }

    fn follow(&mut self, at: Time, record: TrafficRecord<'_>) -> Option<()> {
        match record {
            TrafficRecord::Opened { owner: Some(ClientOwner::Workload(_)), .. } => {}
            TrafficRecord::Opened { client, owner, node } => {
                let is_real = matches!(owner, Some(ClientOwner::External(_)));
                self.numbers.insert(client, self.connections.len());
                let new = AuditedConnection::default();
                self.connections.push(AuditedConnection { is_real, node, opened: at, ..new });
            }
            TrafficRecord::Closed(client) => self.connection(client)?.is_closed = true,
            TrafficRecord::Answered { node, client, ends_command } => {
                let connection = self.connection(client)?;
                let index = ends_command.then(|| connection.unanswered.pop_front()).flatten();
                connection.in_flight.push_back(index);
                self.commands[index?].answered = Some((at, self.histories.is_master(node)));
            }
            TrafficRecord::Wrote { node, client, offset } => {
                let index = *self.connection(client)?.unanswered.front()?;
                let history = self.histories.current(node)?;
                self.commands[index].write = Some(AppliedWrite { at, node, history, offset });
            }
            TrafficRecord::Dataset(node, state) => self.histories.update(at, node, state),
        }
        Some(())
    }
}

/// Returns true if the reply to WAIT or WAITAOF has at least the wanted counts.
fn reaches(event: &ClientEvent, wanted: &[i64]) -> bool {
    let counts = match event {
        ClientEvent::Reply(reply) => reply.clone(),
        ClientEvent::Frame(frame) => frame.reply.clone().into_resp2(),
        _ => return false,
    };
    let counts = if let Reply::Array(counts) = counts { counts } else { vec![counts] };
    counts.iter().zip(wanted).all(|(count, wanted)| matches!(count, Reply::Int(n) if n >= wanted))
}

impl Observer for TrafficAudit {
    fn wants(&self) -> Wants {
        Wants { commands: true, faults: true, notices: true, ..Wants::default() }
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        match record.what {
            RecordPayload::Traffic(traffic) => drop(self.follow(record.at, traffic)),
            // A node does not answer an empty command.
            RecordPayload::ClientSends { client, args } if !args.is_empty() => {
                if let Some(&number) = self.numbers.get(&client) {
                    self.sent(record.at, number, args);
                }
            }
            RecordPayload::ClientHears { client, event } => {
                if let Some(&number) = self.numbers.get(&client) {
                    self.received(record.at, number, event);
                }
            }
            RecordPayload::Started { node, .. } => self.histories.started(node),
            RecordPayload::Fault(Fault::PowerOff(node)) => self.histories.lost_power(*node),
            RecordPayload::Notice { node, notice: Notice::Promoted { epoch, .. } } => {
                self.histories.promoted(node, epoch.0);
            }
            _ => {}
        }
    }
}
