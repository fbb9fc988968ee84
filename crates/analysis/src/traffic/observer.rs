//! Records each command, and matches it with its effect and its reply.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use crate::trace::writes::{AppliedWrite, HistoryTree};
use crate::traffic::command::{ReplyClass, SentCommand, digest};
use crate::traffic::conditional_writes::{ConditionalWrite, ConditionalWriteLog};
use crate::traffic::effects::EffectLog;
use crate::traffic::kinds::{self, NameTable};
use crate::traffic::rewritten::IdWords;
use crate::traffic::subscriptions::SubscriptionLog;
use sim_core::text::number;
use sim_core::{Ids, Reply, Slot, Time};
use sim_engine::{
    ClientEvent, ClientNo, ClientOwner, NodeNo, Observer, RecordPayload, Subscription,
    TrafficRecord, World, WorldRecord,
};
use sim_node::clients::command::{may_block, may_write, name_and_key};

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
    conditional_write: Option<ConditionalWrite>,
}

impl OpenTransaction {
    fn into_signature(self) -> CommandSignature {
        let operation = format!("MULTI {}", Vec::from_iter(self.operations).join("+"));
        CommandSignature {
            key: self.key,
            digest: self.digest,
            ids: self.ids,
            operation,
            conditional_write: self.conditional_write,
        }
    }
}

/// The parts of a [`SentCommand`] by which it is compared with other commands.
struct CommandSignature {
    key: Option<(u32, Slot)>,
    digest: u64,
    ids: IdWords,
    operation: String,
    conditional_write: Option<ConditionalWrite>,
}

/// A WAIT or WAITAOF whose reply has not arrived.
#[derive(Debug)]
struct PendingWaitCommand {
    command: usize,
    /// The counts that the reply must reach.
    required_acks: Vec<i64>,
    /// The commands that it confirms, as a range of [`AuditedConnection::keyed_commands`].
    covered_commands: Range<usize>,
}

#[derive(Debug, Default)]
pub(super) struct AuditedConnection {
    /// True for a real client, and false for the script's commands.
    pub(super) is_real: bool,
    pub(super) node: Option<NodeNo>,
    pub(super) opened_at: Time,
    /// When the connection was refused, or closed by the node.
    pub(super) dropped_at: Option<Time>,
    /// When either side closed the connection.
    pub(super) closed_at: Option<Time>,
    /// True after CLIENT REPLY, because replies can then no longer be matched with commands.
    has_replies_off: bool,
    /// The commands that the node has not answered yet.
    unanswered: VecDeque<usize>,
    /// The messages on their way to the client, each with the command that it answers.
    in_flight: VecDeque<Option<usize>>,
    transaction: Option<OpenTransaction>,
    /// The commands with keys.
    keyed_commands: Vec<usize>,
    /// The length of `keyed_commands` at the last WAIT.
    last_wait_index: usize,
    waits: VecDeque<PendingWaitCommand>,
}

impl AuditedConnection {
    /// Applies CLIENT SETNAME and CLIENT REPLY.
    fn apply_client_command(&mut self, args: &[Vec<u8>]) {
        if arg_is(args, 1, "setname") && arg_is(args, 2, OPERATOR_NAME) {
            self.is_real = false;
        }
        if arg_is(args, 1, "reply") && !arg_is(args, 2, "on") {
            self.has_replies_off = true;
        }
    }

    /// Registers the WAIT or WAITAOF that is about to be appended to `commands`. The commands since
    /// the previous one are unconfirmed until its reply arrives.
    fn begin_wait(&mut self, args: &[Vec<u8>], commands: &mut [SentCommand]) {
        // The counts are between the command's name and the timeout.
        let counts = args.iter().take(args.len() - 1).skip(1);
        let required_acks = counts.filter_map(|count| number::parse(count)).collect();

        let covered_commands = self.last_wait_index..self.keyed_commands.len();
        self.last_wait_index = covered_commands.end;
        for &covered in &self.keyed_commands[covered_commands.clone()] {
            commands[covered].is_unconfirmed = true;
        }
        self.waits.push_back(PendingWaitCommand {
            command: commands.len(),
            required_acks,
            covered_commands,
        });
    }

    /// Follows MULTI blocks, and returns the signature under which a command is recorded. EXEC gets
    /// that of its whole transaction.
    fn track_transaction(
        &mut self,
        name: &str,
        key: Option<(u32, Slot)>,
        args: &[Vec<u8>],
    ) -> CommandSignature {
        let (operation, operands) = kinds::operation(name, args);
        let command_digest = digest((&operation, operands));
        let mut conditional_write = key.and_then(|(key, _)| ConditionalWrite::of(name, key, args));

        match name {
            "exec" => return self.transaction.take().unwrap_or_default().into_signature(),
            "multi" if self.transaction.is_none() => {
                self.transaction = Some(OpenTransaction::default())
            }
            "discard" | "reset" => self.transaction = None,
            _ => {
                if let Some(transaction) = &mut self.transaction {
                    transaction.key = transaction.key.or(key);
                    transaction.conditional_write =
                        transaction.conditional_write.or(conditional_write.take());
                    transaction.digest = digest((transaction.digest, command_digest));
                    transaction.ids.extend(operands);
                    transaction.operations.insert(operation.clone());
                }
            }
        }

        let mut ids = IdWords::default();
        ids.extend(operands);
        CommandSignature { key, digest: command_digest, ids, operation, conditional_write }
    }
}

/// An observer of all clients except workloads, which have their own audit.
#[derive(Debug, Default)]
pub struct TrafficAudit {
    pub(super) connections: Vec<AuditedConnection>,
    connection_indices: BTreeMap<ClientNo, usize>,
    pub(super) commands: Vec<SentCommand>,
    /// The keys and channels.
    pub(super) keys: NameTable,
    pub(super) operations: NameTable,
    pub(super) error_codes: NameTable,
    pub(super) subscriptions: SubscriptionLog,
    pub(super) effects: EffectLog,
    pub(super) conditional_writes: ConditionalWriteLog,
    /// True if the effect of the last command should be measured.
    wants_prediction: bool,
    /// The write whose reply is in the next record.
    answered_write: Option<usize>,
    /// True once a fault or an error may have given the clients a reason to retry.
    pub(super) may_have_retries: bool,
    pub(super) has_last_wait_failed: bool,
    pub(super) histories: HistoryTree,
    /// The number of commands that were not examined because of CLIENT REPLY.
    pub(super) skipped_commands: u64,
    first_served: Option<Time>,
    /// True once the real clients have exited, so that later replies reach nobody.
    have_clients_exited: bool,
}

impl TrafficAudit {
    /// Creates an audit for a simulation that is already running.
    #[must_use]
    pub fn for_running_simulation(world: &World) -> TrafficAudit {
        let mut audit = TrafficAudit::default();
        for node in (0..world.node_count() as u32).map(NodeNo) {
            match world.node(node).map(|server| server.dataset_state()) {
                Some(state) if state.is_serving => {
                    audit.histories.update(world.now(), node, &state)
                }
                _ => audit.histories.record_start(node),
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
    pub fn mark_clients_exited(&mut self) {
        self.have_clients_exited = true;
    }

    pub(super) fn connection_of(&self, command: &SentCommand) -> &AuditedConnection {
        &self.connections[command.connection as usize]
    }

    pub(super) fn real_commands(&self) -> impl DoubleEndedIterator<Item = &SentCommand> {
        self.commands.iter().filter(|command| self.connection_of(command).is_real)
    }

    fn connection(&mut self, client: ClientNo) -> Option<&mut AuditedConnection> {
        self.connections.get_mut(*self.connection_indices.get(&client)?)
    }

    /// Records a command that a client has sent on connection `connection_index`.
    fn on_command_sent(&mut self, at: Time, connection_index: usize, args: &[Vec<u8>]) {
        let (name, key) = name_and_audited_key(args);
        let key = key.map(|key| (self.keys.number(key), Slot::of_key(key)));

        let connection = &mut self.connections[connection_index];
        if name == "client" {
            connection.apply_client_command(args);
        }
        if connection.has_replies_off {
            // After CLIENT REPLY, replies cannot be matched with commands, so these are only
            // counted.
            if key.is_some() {
                self.skipped_commands += 1;
            }
            return;
        }
        if matches!(name, "wait" | "waitaof") && connection.transaction.is_none() {
            connection.begin_wait(args, &mut self.commands);
        }
        let signature = connection.track_transaction(name, key, args);

        let index = self.commands.len();
        connection.unanswered.push_back(index);
        if signature.key.is_some() {
            connection.keyed_commands.push(index);
        }
        if let Some(write) = signature.conditional_write {
            self.conditional_writes.sent(index, write);
        }
        self.commands.push(SentCommand {
            name,
            connection: connection_index as u32,
            key: signature.key,
            digest: signature.digest,
            ids: signature.ids,
            operation: self.operations.number(signature.operation.as_bytes()),
            is_blocking: may_block(args),
            is_queued: connection.transaction.is_some(),
            sent_at: at,
            replied_at: None,
            received_at: None,
            inner_error: None,
            write: None,
            changes: 0,
            is_unconfirmed: false,
        });

        // A real client's write may be a retry, whose effect is measured on a copy of the node.
        let command = &self.commands[index];
        if connection.is_real
            && command.is_application_work()
            && !command.is_blocking
            && may_write(args)
        {
            self.wants_prediction = self.request_prediction(index);
        }
    }

    /// Records an event that has reached the client of connection `connection_index`.
    fn on_client_event(&mut self, at: Time, connection_index: usize, event: &ClientEvent) {
        let connection = &mut self.connections[connection_index];
        if connection.closed_at.is_some() || self.have_clients_exited {
            return;
        }
        let reply = match event {
            ClientEvent::Connected => return,
            ClientEvent::Refused | ClientEvent::Closed => {
                connection.dropped_at = Some(at);
                connection.closed_at = Some(at);
                return;
            }
            ClientEvent::Reply(reply) => Cow::Borrowed(reply),
            ClientEvent::Frame(frame) => Cow::Owned(frame.reply.clone().into_resp2()),
        };

        // A pushed message answers no command, so it has no index.
        let command_index = connection.in_flight.pop_front().flatten();
        if connection.is_real {
            self.effects.client_received(&reply);
            if command_index.is_none_or(|command_index| {
                self.commands[command_index].name.ends_with("subscribe")
            }) {
                self.subscriptions.received(at, connection_index, &reply, &mut self.keys);
            }
        }

        if let Some(command_index) = command_index {
            self.record_reply(at, command_index, &reply);
            self.finish_wait(connection_index, command_index, &reply);
        }
    }

    /// Records the reply to the command at `index`.
    fn record_reply(&mut self, at: Time, index: usize, reply: &Reply) {
        let command = &mut self.commands[index];
        command.received_at = Some((at, ReplyClass::of(reply.error(), &mut self.error_codes)));
        if command.name == "exec"
            && let Reply::Array(results) = reply
            && let Some(error) = results.iter().find_map(Reply::error)
        {
            command.inner_error = Some(ReplyClass::of(Some(error), &mut self.error_codes));
        }

        let connection = &self.connections[command.connection as usize];
        if connection.is_real
            && let Some((key, _)) = command.key
        {
            self.conditional_writes.client_received(index, key, reply);
            if command.is_served() {
                self.first_served.get_or_insert(at);
            } else {
                self.may_have_retries = true;
            }
        }
    }

    /// If the command at `index` is a WAIT, applies its result to the commands that it covers.
    fn finish_wait(&mut self, number: usize, index: usize, reply: &Reply) {
        let connection = &mut self.connections[number];
        if connection.waits.front().is_none_or(|wait| wait.command != index) {
            return;
        }
        let Some(wait) = connection.waits.pop_front() else { return };
        self.has_last_wait_failed = !has_required_acks(reply, &wait.required_acks);
        for &covered in &connection.keyed_commands[wait.covered_commands] {
            self.commands[covered].is_unconfirmed = self.has_last_wait_failed;
        }
    }

    /// Updates the audit with a connection, reply, write or dataset change from the simulation.
    fn record_traffic(&mut self, at: Time, record: TrafficRecord<'_>) {
        match record {
            // Workloads have their own audit.
            TrafficRecord::Opened { owner: Some(ClientOwner::Workload(_)), .. } => {}
            TrafficRecord::Opened { client, owner, node } => {
                let is_real = matches!(owner, Some(ClientOwner::External(_)));
                self.connection_indices.insert(client, self.connections.len());
                self.connections.push(AuditedConnection {
                    is_real,
                    node,
                    opened_at: at,
                    ..AuditedConnection::default()
                });
            }
            TrafficRecord::Closed(client) => self.on_connection_closed(at, client),
            TrafficRecord::Replied { client, ends_command, .. } => {
                self.on_reply_sent(at, client, ends_command)
            }
            TrafficRecord::WriteApplied { node, client, offset } => {
                let Some(index) = self.executing_command(client) else { return };
                let Some(history) = self.histories.current(node) else { return };
                self.commands[index].write = Some(AppliedWrite { at, node, history, offset });
                self.commands[index].changes += 1;
            }
            TrafficRecord::WritePredicted(client, prediction) => {
                if let Some(index) = self.executing_command(client) {
                    self.effects.record_prediction(index, *prediction);
                }
            }
            TrafficRecord::Dataset(..) => {}
        }
    }

    /// Returns the index of the command that a node is executing for `client`.
    fn executing_command(&self, client: ClientNo) -> Option<usize> {
        let &number = self.connection_indices.get(&client)?;
        self.connections[number].unanswered.front().copied()
    }

    fn on_connection_closed(&mut self, at: Time, client: ClientNo) {
        let Some(&number) = self.connection_indices.get(&client) else { return };
        let connection = &mut self.connections[number];
        connection.closed_at.get_or_insert(at);
        for &index in connection.in_flight.iter().flatten() {
            self.effects.reply_abandoned(self.commands[index].operation);
        }
    }

    /// Records that a node has sent a message to `client`.
    fn on_reply_sent(&mut self, at: Time, client: ClientNo, ends_command: bool) {
        let Some(connection) = self.connection(client) else { return };
        let index = if ends_command { connection.unanswered.pop_front() } else { None };
        connection.in_flight.push_back(index);

        let Some(index) = index else { return };
        self.commands[index].replied_at = Some(at);
        if self.commands[index].write.is_some() {
            self.answered_write = Some(index);
            self.resolve_retry(index);
        }
    }
}

/// Returns the name of a command, and the key or channel under which it is audited.
fn name_and_audited_key(args: &[Vec<u8>]) -> (&'static str, Option<&[u8]>) {
    let (name, key) = name_and_key(args).unwrap_or(("", None));
    match name {
        // MIGRATE moves data rather than changing it.
        "migrate" => (name, None),
        "publish" => (name, args.get(1).map(Vec::as_slice)),
        _ => (name, key),
    }
}

fn arg_is(args: &[Vec<u8>], index: usize, word: &str) -> bool {
    args.get(index).is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))
}

/// Returns true if the reply to WAIT or WAITAOF has at least the wanted counts.
fn has_required_acks(reply: &Reply, wanted: &[i64]) -> bool {
    let counts = match reply {
        Reply::Array(counts) => counts,
        count => std::slice::from_ref(count),
    };
    counts.iter().zip(wanted).all(|(count, wanted)| matches!(count, Reply::Int(n) if n >= wanted))
}

impl Observer for TrafficAudit {
    fn subscription(&self) -> Subscription {
        Subscription { commands: true, faults: true, notices: true, ..Subscription::default() }
    }

    fn wants_predicted_write(&self) -> bool {
        self.wants_prediction
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        // A rehearsal request only applies to the record that caused it.
        self.wants_prediction = false;
        if matches!(record.payload, RecordPayload::Fault(_)) {
            self.may_have_retries = true;
        }
        self.histories.record(record.at, &record.payload);

        match record.payload {
            RecordPayload::Reply { reply, .. } => {
                if let Some(index) = self.answered_write.take() {
                    self.effects.write_returned(index, reply);
                }
            }
            RecordPayload::Traffic(traffic) => self.record_traffic(record.at, traffic),
            // A node does not answer an empty command.
            RecordPayload::ClientCommand { client, args } if !args.is_empty() => {
                if let Some(&connection) = self.connection_indices.get(&client) {
                    self.on_command_sent(record.at, connection, args);
                }
            }
            RecordPayload::ClientEvent { client, event } => {
                if let Some(&connection) = self.connection_indices.get(&client) {
                    self.on_client_event(record.at, connection, event);
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;

    /// Returns the audit of a real client that sends `commands` and gets `1` for each of them.
    fn audit_of(commands: &[&str]) -> TrafficAudit {
        let mut audit = TrafficAudit::default();
        audit.connection_indices.insert(ClientNo(0), 0);
        audit.connections.push(AuditedConnection { is_real: true, ..Default::default() });
        for command in commands {
            audit.on_command_sent(Time::ZERO, 0, &args(command.split(' ')));
            audit.on_reply_sent(Time::ZERO, ClientNo(0), true);
            audit.on_client_event(Time::ZERO, 0, &ClientEvent::Reply(Reply::Int(1)));
        }
        audit
    }

    #[test]
    fn a_transaction_is_one_unit_of_work() {
        let audit = audit_of(&["MULTI", "SET a 1", "INCR b", "EXEC"]);
        let work: Vec<_> =
            audit.commands.iter().filter(|command| command.is_application_work()).collect();
        assert_eq!(work.len(), 1);
        assert_eq!(work[0].key, Some((0, Slot::of_key(b"a"))));
        assert_eq!(audit.operations.names()[work[0].operation as usize], "MULTI INCR+SET");
    }

    #[test]
    fn a_failed_wait_leaves_the_writes_since_the_previous_wait_in_doubt() {
        let audit = audit_of(&["INCR a", "WAIT 1 50", "INCR b", "WAIT 2 50"]);
        assert!(!audit.commands[0].is_in_doubt());
        assert!(audit.commands[2].is_in_doubt());
        assert!(audit.has_last_wait_failed);
    }

    #[test]
    fn muted_commands_are_only_counted() {
        let audit = audit_of(&["CLIENT REPLY OFF", "INCR a", "PING"]);
        assert!(audit.commands.is_empty());
        assert_eq!(audit.skipped_commands, 1);
    }

    #[test]
    fn the_operator_is_not_a_real_client() {
        assert_eq!(audit_of(&["CLIENT SETNAME app"]).connection_count(), 1);
        assert_eq!(audit_of(&["CLIENT SETNAME sim-faults"]).connection_count(), 0);
    }
}
