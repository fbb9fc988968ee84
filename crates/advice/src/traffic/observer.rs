//! Records each command, and matches it with its effect and its reply.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use crate::traffic::ancestry::HistoryTree;
use crate::traffic::command::{AppliedWrite, ReplyClass, SentCommand, digest};
use crate::traffic::effects::EffectLog;
use crate::traffic::kinds::{self, NameTable};
use crate::traffic::rewritten::IdWords;
use crate::traffic::subscriptions::Subscriptions;
use sim_engine::network::{ClientNo, NodeNo};
use sim_engine::world::traffic::TrafficRecord;
use sim_engine::world::{
    ClientEvent, ClientOwner, Fault, Observer, Record, RecordPayload, Wants, World,
};
use sim_node::clients::command::{may_block, may_write, name_and_key};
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
#[derive(Debug, Default)]
struct OpenTransaction {
    key: Option<(u32, Slot)>,
    digest: u64,
    ids: IdWords,
    operations: BTreeSet<String>,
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
    /// When either side closed the connection.
    pub(super) closed: Option<Time>,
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
    /// The keys and channels.
    pub(super) keys: NameTable,
    pub(super) operations: NameTable,
    pub(super) error_codes: NameTable,
    pub(super) subscriptions: Subscriptions,
    pub(super) effects: EffectLog,
    /// True if the effect of the last command should be measured.
    wants_rehearsal: bool,
    /// The write whose reply is in the next record.
    answered_write: Option<usize>,
    /// True once a fault or an error may have given the clients a reason to retry.
    pub(super) is_disturbed: bool,
    pub(super) has_last_wait_failed: bool,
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

    pub(super) fn real_commands(&self) -> impl DoubleEndedIterator<Item = &SentCommand> {
        self.commands.iter().filter(|command| self.connection_of(command).is_real)
    }

    fn connection(&mut self, client: ClientNo) -> Option<&mut AuditedConnection> {
        self.connections.get_mut(*self.numbers.get(&client)?)
    }

    fn sent(&mut self, at: Time, number: usize, args: &[Vec<u8>]) {
        let (name, key) = name_and_key(args).unwrap_or(("", None));
        let key = match name {
            // MIGRATE moves data rather than changing it.
            "migrate" => None,
            "publish" => args.get(1).map(Vec::as_slice),
            _ => key,
        };
        let mut key = key.map(|key| (self.keys.number(key), Slot::of_key(key)));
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

        let (mut operation, operands) = kinds::operation(name, args);
        let mut identity = digest((&operation, operands));
        let mut ids = IdWords::default();
        ids.extend(operands);
        match (name, &mut connection.transaction) {
            ("multi", None) => connection.transaction = Some(OpenTransaction::default()),
            ("exec", open) => {
                let transaction = open.take().unwrap_or_default();
                key = transaction.key;
                identity = transaction.digest;
                ids = transaction.ids;
                operation = format!("MULTI {}", Vec::from_iter(transaction.operations).join("+"));
            }
            ("discard" | "reset", open) => *open = None,
            (_, Some(open)) => {
                open.key = open.key.or(key);
                open.digest = digest((open.digest, identity));
                open.ids.extend(operands);
                open.operations.insert(operation.clone());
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
        connection.keyed.extend(key.map(|_| index));
        self.commands.push(SentCommand {
            name,
            connection: number as u32,
            key,
            digest: identity,
            ids,
            operation: self.operations.number(operation.as_bytes()),
            is_blocking: may_block(args),
            is_queued: connection.transaction.is_some(),
            sent: at,
            answered: None,
            received: None,
            inner_error: None,
            write: None,
            changes: 0,
            is_unconfirmed: false,
        });
        let command = &self.commands[index];
        if connection.is_real && command.is_work() && !command.is_blocking && may_write(args) {
            self.wants_rehearsal = self.plan_rehearsal(index);
        }
    }

    fn received(&mut self, at: Time, number: usize, event: &ClientEvent) {
        let connection = &mut self.connections[number];
        if connection.closed.is_some() || self.is_over {
            return;
        }
        let reply = match event {
            ClientEvent::Connected => return,
            ClientEvent::Refused | ClientEvent::Closed => {
                connection.dropped = Some(at);
                connection.closed = Some(at);
                return;
            }
            ClientEvent::Reply(reply) => Cow::Borrowed(reply),
            ClientEvent::Frame(frame) => Cow::Owned(frame.reply.clone().into_resp2()),
        };
        let index = connection.in_flight.pop_front().flatten();
        if connection.is_real {
            self.effects.client_received(&reply);
            if index.is_none_or(|index| self.commands[index].name.ends_with("subscribe")) {
                self.subscriptions.received(at, number, &reply, &mut self.keys);
            }
        }

        let Some(index) = index else { return };
        let command = &mut self.commands[index];
        command.received = Some((at, ReplyClass::of(reply.error(), &mut self.error_codes)));
        if let ("exec", Reply::Array(results)) = (command.name, &*reply)
            && let Some(error) = results.iter().find_map(Reply::error)
        {
            command.inner_error = Some(ReplyClass::of(Some(error), &mut self.error_codes));
        }
        if connection.is_real && command.key.is_some() {
            if command.is_served() {
                self.first_served.get_or_insert(at);
            } else {
                self.is_disturbed = true;
            }
        }

        if connection.waits.front().is_none_or(|wait| wait.command != index) {
            return;
        }
        let Some(wait) = connection.waits.pop_front() else { return };
        self.has_last_wait_failed = !reaches(&reply, &wait.wanted);
        for &covered in &connection.keyed[wait.covers] {
            self.commands[covered].is_unconfirmed = self.has_last_wait_failed;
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
            TrafficRecord::Closed(client) => {
                let connection = &mut self.connections[*self.numbers.get(&client)?];
                connection.closed.get_or_insert(at);
                for &index in connection.in_flight.iter().flatten() {
                    self.effects.reply_abandoned(self.commands[index].operation);
                }
            }
            TrafficRecord::Answered { client, ends_command, .. } => {
                let connection = self.connection(client)?;
                let index = ends_command.then(|| connection.unanswered.pop_front()).flatten();
                connection.in_flight.push_back(index);
                let index = index?;
                self.commands[index].answered = Some(at);
                if self.commands[index].write.is_some() {
                    self.answered_write = Some(index);
                    self.settle_retry(index);
                }
            }
            TrafficRecord::Wrote { node, client, offset } => {
                let index = *self.connection(client)?.unanswered.front()?;
                let history = self.histories.current(node)?;
                self.commands[index].write = Some(AppliedWrite { at, node, history, offset });
                self.commands[index].changes += 1;
            }
            TrafficRecord::Rehearsed(client, rehearsal) => {
                let index = *self.connection(client)?.unanswered.front()?;
                self.effects.rehearsed(index, *rehearsal);
            }
            TrafficRecord::Dataset(node, state) => self.histories.update(at, node, state),
        }
        Some(())
    }
}

/// Returns true if the reply to WAIT or WAITAOF has at least the wanted counts.
fn reaches(reply: &Reply, wanted: &[i64]) -> bool {
    let counts = match reply {
        Reply::Array(counts) => counts,
        count => std::slice::from_ref(count),
    };
    counts.iter().zip(wanted).all(|(count, wanted)| matches!(count, Reply::Int(n) if n >= wanted))
}

impl Observer for TrafficAudit {
    fn wants(&self) -> Wants {
        Wants { commands: true, faults: true, notices: true, ..Wants::default() }
    }

    fn wants_rehearsal(&self) -> bool {
        self.wants_rehearsal
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        self.wants_rehearsal = false;
        self.is_disturbed |= matches!(record.what, RecordPayload::Fault(_));
        match record.what {
            RecordPayload::Reply { reply, .. } => {
                if let Some(index) = self.answered_write.take() {
                    self.effects.write_returned(index, reply);
                }
            }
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
