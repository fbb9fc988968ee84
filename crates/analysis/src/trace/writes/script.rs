//! Follows the writes of the script's own commands.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::trace::clients::{ClientLoss, ClientTraffic};
use crate::trace::writes::copies::{CopySampler, DoubtfulWrite};
use crate::trace::writes::read_back::WrittenValues;
use crate::trace::writes::{AppliedWrite, HistoryTree, ShardLayout, WriteState, WriteStatus};
use sim_core::{Reply, SharedSort, Slot, Time};
use sim_engine::{
    ClientEvent, ClientNo, ClientOwner, NodeNo, RecordPayload, TrafficRecord, World, WriteLossCause,
};
use sim_node::Node;
use sim_node::clients::command::{keys_of_write, may_write, name_and_key};
use sim_node::config::Mode;
use sim_scenario::escape::Escaped;
use sim_scenario::step::quote_word;
use sim_store::keys::Value;

/// A command is quoted up to this many characters.
const QUOTED_CHARS_MAX: usize = 40;
/// A longer value is not kept for the comparison at the end of the run.
const VALUE_MAX: usize = 256;

/// The outcome of the script's acknowledged writes.
#[derive(Debug, Default)]
pub(in crate::trace) struct ScriptWrites {
    pub(in crate::trace) acknowledged: usize,
    /// The writes that are known to have survived.
    pub(in crate::trace) kept: usize,
    /// In the order in which they were sent.
    pub(in crate::trace) lost: Vec<LostScriptWrite>,
    /// The losses as they became apparent during the run. A write that was not sampled until the
    /// end has its final verdict here.
    pub(in crate::trace) lost_so_far: Vec<LostScriptWrite>,
    pub(in crate::trace) undecided: Vec<UndecidedWrite>,
    /// True after a write without a key, such as FLUSHALL, whose fate is not followed.
    pub(in crate::trace) is_incomplete: bool,
    /// In the order in which they were sent.
    pub(in crate::trace) histories: Vec<WriteHistory>,
}

/// An acknowledged write of the script, with its states over time.
#[derive(Debug, Clone)]
pub struct WriteHistory {
    /// The command with its arguments, which may be shortened.
    pub text: String,
    /// The node that executed the write.
    pub node: NodeNo,
    pub acknowledged_at: Time,
    /// Each change of the state. Only a loss is known unless deliveries were recorded.
    pub states: Vec<(Time, WriteState)>,
    /// The time and the cause of each change to [`WriteState::Lost`].
    pub losses: Vec<(Time, WriteLossCause)>,
    is_queued: bool,
}

impl WriteHistory {
    /// Marks the write as lost from `at` until a node serves it again, as a former master can after a
    /// restart. Does nothing if it is already lost by then, or has been saved in the meantime.
    pub(in crate::trace) fn mark_lost(&mut self, at: Time, loss: &LostScriptWrite) {
        let is_held = |state: &_| matches!(state, WriteState::Held(nodes) if !nodes.is_empty());
        let known_at = at.max(loss.found_at.unwrap_or(at));
        let next = self.states.partition_point(|&(since, _)| since <= known_at);
        if let Some((_, state)) = self.states[..next].last()
            && (*state == WriteState::Lost || is_held(state) && loss.found_at.is_some())
        {
            return;
        }

        let start = self.states.partition_point(|&(since, _)| since < at);
        let gone = self.states[next..].iter().take_while(|(_, state)| !is_held(state)).count();
        self.states.splice(start..next + gone, [(at, WriteState::Lost)]);
        self.losses.push((at, loss.cause));
    }

    /// Returns true if the reply to a command with these words can acknowledge the write.
    #[must_use]
    pub fn is_acknowledged_by(&self, args: &[Vec<u8>]) -> bool {
        match args.first() {
            None => false,
            Some(name) if self.is_queued => name.eq_ignore_ascii_case(b"exec"),
            Some(_) => format_command(args) == self.text,
        }
    }
}

/// A write that may or may not have survived.
#[derive(Debug)]
pub(in crate::trace) struct UndecidedWrite {
    pub(in crate::trace) text: String,
    pub(in crate::trace) keys: Vec<Vec<u8>>,
}

#[derive(Debug, Clone)]
pub(in crate::trace) struct LostScriptWrite {
    /// The index in [`ScriptWrites::histories`].
    pub(in crate::trace) history: usize,
    /// The command with its arguments, which may be shortened.
    pub(in crate::trace) text: String,
    name: &'static str,
    keys: Vec<Vec<u8>>,
    pub(in crate::trace) acknowledged: (Time, NodeNo),
    pub(in crate::trace) cause: WriteLossCause,
    /// The time of the promotion or restart that lost the write, if it followed the write.
    pub(in crate::trace) lost_at: Option<Time>,
    pub(in crate::trace) applied_at: Time,
    /// The time of the sample that showed the loss, or `None` for the verdict at the end.
    pub(in crate::trace) found_at: Option<Time>,
}

impl LostScriptWrite {
    pub(in crate::trace) fn slot(&self) -> Slot {
        Slot::of_key(&self.keys[0])
    }
}

/// The fate of a write, if the run ended now.
enum WriteVerdict {
    Kept,
    /// The fate is unknown, but a later write has replaced the value.
    Replaced,
    Undecided,
    Lost(LostScriptWrite),
}

/// An observer of the script's connections.
#[derive(Debug, Clone, Default)]
pub(in crate::trace) struct WriteLog {
    histories: HistoryTree,
    connections: BTreeMap<ClientNo, ScriptConnection>,
    writes: Vec<SentWrite>,
    values: WrittenValues,
    copies: CopySampler,
    /// The losses that samples have shown. `history` is still an index into `writes`.
    found_losses: Vec<LostScriptWrite>,
    /// The servers that are not in cluster mode. Their keys belong to no slot owner.
    standalone: BTreeSet<NodeNo>,
    has_keyless_write: bool,
}

/// The indices of the writes that one command executes. Only EXEC can have several.
type WriteIndices = Vec<usize>;

#[derive(Debug, Clone, Default)]
struct SentScriptCommand {
    writes: WriteIndices,
    /// The key of a read, if the script has written to it.
    read_key: Option<Vec<u8>>,
}

#[derive(Debug, Clone, Default)]
struct ScriptConnection {
    unanswered: VecDeque<SentScriptCommand>,
    /// The messages on their way to the client, each with the command that it answers, and the
    /// time and node of the answer.
    in_flight: VecDeque<(SentScriptCommand, Time, NodeNo)>,
    /// The writes since MULTI.
    transaction: Option<WriteIndices>,
}

#[derive(Debug, Clone)]
struct SentWrite {
    text: String,
    name: &'static str,
    /// All keys are in one slot, and there is at least one.
    keys: Vec<Vec<u8>>,
    /// The state in which the command leaves its keys, if the command or its reply shows that.
    result: Option<KeyState>,
    is_queued: bool,
    applied: Option<AppliedWrite>,
    acknowledged_at: Option<Time>,
    /// The write's place in the last dataset from which a step has read its value.
    read_back: Option<AppliedWrite>,
}

#[derive(Debug, Clone)]
enum KeyState {
    Missing,
    String(Vec<u8>),
}

impl WriteLog {
    pub(in crate::trace) fn record(&mut self, at: Time, payload: &RecordPayload<'_>) {
        self.histories.record(at, payload);
        self.copies.record(at, payload);
        match *payload {
            RecordPayload::Traffic(traffic) => self.record_traffic(at, traffic),
            RecordPayload::Started { node, mode: Mode::Standalone, .. } => {
                self.standalone.insert(node);
            }
            RecordPayload::Started { node, .. } => {
                self.standalone.remove(&node);
            }
            // A node does not answer an empty command.
            RecordPayload::ClientCommand { client, args } if !args.is_empty() => {
                self.record_command(client, args);
            }
            RecordPayload::ClientEvent { client, event } => self.record_reply(at, client, event),
            _ => {}
        }
    }

    /// Returns true if [`Self::sample_copies`] has work to do.
    pub(in crate::trace) fn follows_writes(&self) -> bool {
        self.copies.is_needed()
    }

    /// Returns true if the copies of a write may have changed since the last sample.
    pub(in crate::trace) fn needs_sample(&self) -> bool {
        self.copies.is_urgent()
    }

    /// Records which nodes have the recent writes, and judges those that their slot's owner may lack.
    pub(in crate::trace) fn sample_copies(&mut self, world: &World) {
        let doubtful = self.copies.sample(world, &self.histories);
        if doubtful.is_empty() {
            return;
        }

        let layout = ShardLayout::of(world);
        let values = self.final_values(&layout, world);
        let mut losses = Vec::new();
        for DoubtfulWrite { index, since } in doubtful {
            if let Some(WriteVerdict::Lost(loss)) = self.judge(index, world, &layout, &values) {
                losses.push(LostScriptWrite { found_at: Some(since), ..loss });
            }
        }
        self.found_losses.extend(losses);
    }

    fn record_traffic(&mut self, at: Time, record: TrafficRecord<'_>) {
        match record {
            TrafficRecord::Opened { client, owner: Some(ClientOwner::Cli(_)) | None, .. } => {
                self.connections.insert(client, ScriptConnection::default());
            }
            TrafficRecord::Opened { client, .. } | TrafficRecord::Closed(client) => {
                self.connections.remove(&client);
            }
            TrafficRecord::Replied { node, client, ends_command } => {
                let Some(connection) = self.connections.get_mut(&client) else { return };
                let command = if ends_command { connection.unanswered.pop_front() } else { None };
                connection.in_flight.push_back((command.unwrap_or_default(), at, node));
            }
            TrafficRecord::WriteApplied { node, client, offset } => {
                let Some(connection) = self.connections.get(&client) else { return };
                let Some(history) = self.histories.current(node) else { return };
                if self.standalone.contains(&node) {
                    return;
                }
                for &index in
                    connection.unanswered.front().into_iter().flat_map(|sent| &sent.writes)
                {
                    self.writes[index].applied = Some(AppliedWrite { at, node, history, offset });
                }
            }
            TrafficRecord::WritePredicted(..) | TrafficRecord::Dataset(..) => {}
        }
    }

    fn record_command(&mut self, client: ClientNo, args: &[Vec<u8>]) {
        let Some(connection) = self.connections.get_mut(&client) else { return };
        let (name, key) = name_and_key(args).unwrap_or(("", None));

        let mut indices = Vec::new();
        let mut read_key = None;
        match name {
            // After CLIENT REPLY, replies can no longer be matched with commands.
            "client" if args.get(1).is_some_and(|word| word.eq_ignore_ascii_case(b"reply")) => {
                self.connections.remove(&client);
                self.has_keyless_write = true;
                return;
            }
            "multi" => {
                connection.transaction.get_or_insert_default();
            }
            "exec" | "discard" | "reset" => {
                indices = connection.transaction.take().unwrap_or_default()
            }
            // MIGRATE moves data rather than changing it.
            "migrate" => {}
            _ if !may_write(args) => read_key = key.filter(|key| self.values.has_key(key)),
            _ => match SentWrite::of(name, args, connection.transaction.is_some()) {
                Some(write) => {
                    connection.transaction.as_mut().unwrap_or(&mut indices).push(self.writes.len());
                    if args.iter().all(|word| word.len() <= VALUE_MAX) {
                        self.values.insert(self.writes.len(), name, args);
                    }
                    self.writes.push(write);
                }
                None => self.has_keyless_write = true,
            },
        }
        let read_key = read_key.map(<[u8]>::to_vec);
        connection.unanswered.push_back(SentScriptCommand { writes: indices, read_key });
    }

    fn record_reply(&mut self, at: Time, client: ClientNo, event: &ClientEvent) {
        let Some(connection) = self.connections.get_mut(&client) else { return };
        let reply = match event {
            ClientEvent::Reply(reply) => reply,
            ClientEvent::Frame(frame) => &frame.reply.clone().into_resp2(),
            ClientEvent::Connected | ClientEvent::Refused | ClientEvent::Closed => return,
        };
        let Some((command, answered_at, node)) = connection.in_flight.pop_front() else { return };
        if reply.error().is_some() {
            return;
        }

        if let Some(key) = &command.read_key {
            for index in self.values.found_in(key, reply) {
                let write = &mut self.writes[index];
                write.read_back = write.applied.and_then(|applied| {
                    self.histories.position_of_read(applied, Slot::of_key(key), answered_at, node)
                });
            }
        }
        for index in command.writes {
            let write = &mut self.writes[index];
            write.acknowledged_at = Some(at);
            if let Some(applied) = write.applied {
                self.copies.follow(at, index, applied, Slot::of_key(&write.keys[0]));
            }

            // The reply of a counter is its new value.
            if let ("incr" | "incrby" | "decr" | "decrby", Reply::Int(value)) = (write.name, reply)
            {
                write.result = Some(KeyState::String(value.to_string().into_bytes()));
            }
        }
    }

    /// Judges each acknowledged write by the final state of the cluster.
    pub(in crate::trace) fn finish(self, world: &World) -> ScriptWrites {
        let layout = ShardLayout::of(world);
        let values = self.final_values(&layout, world);

        let mut outcome =
            ScriptWrites { is_incomplete: self.has_keyless_write, ..ScriptWrites::default() };
        let mut found_losses = self.found_losses.clone();
        found_losses.shared_sort_by_key(|loss| loss.history);
        let mut found_losses = found_losses.into_iter().peekable();

        for (index, write) in self.writes.iter().enumerate() {
            let (Some(applied), Some(acknowledged_at)) = (write.applied, write.acknowledged_at)
            else {
                continue;
            };
            let history = outcome.histories.len();
            outcome.acknowledged += 1;
            outcome.histories.push(WriteHistory {
                text: write.text.clone(),
                node: applied.node,
                acknowledged_at,
                states: self.copies.states_of(index).to_vec(),
                losses: Vec::new(),
                is_queued: write.is_queued,
            });
            while let Some(loss) = found_losses.next_if(|loss| loss.history == index) {
                outcome.lost_so_far.push(LostScriptWrite { history, ..loss });
            }

            match self.judge(index, world, &layout, &values) {
                Some(WriteVerdict::Kept) => outcome.kept += 1,
                Some(WriteVerdict::Undecided) => {
                    let (text, keys) = (write.text.clone(), write.keys.clone());
                    outcome.undecided.push(UndecidedWrite { text, keys });
                }
                Some(WriteVerdict::Lost(loss)) => {
                    let loss = LostScriptWrite { history, ..loss };
                    if !self.copies.follows(index) {
                        outcome.lost_so_far.push(loss.clone());
                    }
                    outcome.lost.push(loss);
                }
                Some(WriteVerdict::Replaced) | None => {}
            }
        }
        outcome
    }

    /// Judges a write by the current state of the cluster. Returns `None` unless it is acknowledged.
    fn judge(
        &self,
        index: usize,
        world: &World,
        layout: &ShardLayout,
        values: &BTreeMap<&[u8], FinalValue>,
    ) -> Option<WriteVerdict> {
        let write = &self.writes[index];
        let applied = write.applied?;
        let acknowledged_at = write.acknowledged_at?;

        let slot = Slot::of_key(&write.keys[0]);
        let lost = |cause, lost_at| {
            WriteVerdict::Lost(LostScriptWrite {
                history: index,
                text: write.text.clone(),
                name: write.name,
                keys: write.keys.clone(),
                acknowledged: (acknowledged_at, applied.node),
                cause,
                lost_at,
                applied_at: applied.at,
                found_at: None,
            })
        };

        // The data of a replaced master says nothing about the writes of its successor.
        if self.histories.has_only_replaced_owner(applied, slot, layout) {
            return Some(match self.histories.exit_of_last_copy(applied, world) {
                Some((at, node)) => lost(WriteLossCause::Exit(node), Some(at)),
                None => WriteVerdict::Undecided,
            });
        }

        let owner = layout.owner(slot).unwrap_or(applied.node);
        let value = values[write.keys[0].as_slice()];
        let is_rolled_back = index == value.last_write
            && write.result.is_some()
            && value
                .last_visible_write
                .is_some_and(|shown| shown < index && self.writes[shown].sets_string());

        let fork = match self.write_status(applied, write.read_back, slot, layout) {
            WriteStatus::Lost(fork) => fork,
            WriteStatus::Kept if !is_rolled_back => return Some(WriteVerdict::Kept),

            // A migration or a power loss hides the history, so the value decides.
            WriteStatus::Unknown if value.last_visible_write == Some(index) => {
                return Some(WriteVerdict::Kept);
            }
            WriteStatus::Unknown if value.last_visible_write > Some(index) => {
                return Some(WriteVerdict::Replaced);
            }
            _ if is_rolled_back && !self.has_keyless_write => {
                self.histories.possibly_lossy_restart(applied, owner)
            }
            _ => return Some(WriteVerdict::Undecided),
        };
        let lost_at = fork.map(|fork| fork.at).filter(|&at| at >= applied.at);
        Some(lost(self.histories.loss_cause(applied, fork, slot, layout), lost_at))
    }

    /// A read of the write's value settles the doubts about everything before the read.
    fn write_status(
        &self,
        applied: AppliedWrite,
        read_back: Option<AppliedWrite>,
        slot: Slot,
        layout: &ShardLayout,
    ) -> WriteStatus {
        let status = self.histories.write_status(applied, slot, layout);
        let since_read = read_back.map(|place| self.histories.write_status(place, slot, layout));
        match (status, since_read) {
            (WriteStatus::Unknown, Some(WriteStatus::Kept)) => WriteStatus::Kept,
            _ => status,
        }
    }

    fn final_values(&self, layout: &ShardLayout, world: &World) -> BTreeMap<&[u8], FinalValue> {
        let mut values: BTreeMap<&[u8], FinalValue> = BTreeMap::new();
        for (index, write) in
            self.writes.iter().enumerate().filter(|(_, write)| write.applied.is_some())
        {
            let owner =
                layout.owner(Slot::of_key(&write.keys[0])).and_then(|node| world.node(node));
            for key in &write.keys {
                let value = values.entry(key).or_default();
                value.last_write = index;
                if owner.is_some_and(|server| write.is_visible_on(server, key)) {
                    value.last_visible_write = Some(index);
                }
            }
        }
        values
    }
}

/// The writes to one key, by their indices.
#[derive(Clone, Copy, Default)]
struct FinalValue {
    last_write: usize,
    /// The last write whose result the key has at the end.
    last_visible_write: Option<usize>,
}

impl SentWrite {
    /// Returns `None` for a command without a key.
    fn of(name: &'static str, args: &[Vec<u8>], is_queued: bool) -> Option<SentWrite> {
        let mut keys = Vec::from_iter(keys_of_write(args).into_iter().map(<[u8]>::to_vec));
        if keys.is_empty() {
            // A script declares its keys, but not which of them it writes.
            keys.push(name_and_key(args)?.1?.to_vec());
        }

        // A queued command can still fail when it is executed.
        let result = match (name, args) {
            _ if is_queued => None,
            ("set", [_, _, value]) if value.len() <= VALUE_MAX => {
                Some(KeyState::String(value.clone()))
            }
            ("del" | "unlink", _) => Some(KeyState::Missing),
            _ => None,
        };
        Some(SentWrite {
            text: format_command(args),
            name,
            keys,
            result,
            is_queued,
            applied: None,
            acknowledged_at: None,
            read_back: None,
        })
    }

    /// A missing key is weaker evidence than a value, because it may have been flushed or evicted.
    fn sets_string(&self) -> bool {
        matches!(self.result, Some(KeyState::String(_)))
    }

    fn is_visible_on(&self, server: &Node, key: &[u8]) -> bool {
        match (&self.result, server.keys.get(key).map(|entry| &entry.value)) {
            (Some(KeyState::Missing), None) => true,
            (Some(KeyState::String(written)), Some(Value::String(stored))) => {
                written.as_slice() == &stored[..]
            }
            _ => false,
        }
    }
}

/// Formats a command as it could be typed, with its name in uppercase.
fn format_command(args: &[Vec<u8>]) -> String {
    let mut text = String::from_utf8_lossy(&args[0]).to_uppercase();
    for word in &args[1..] {
        let word = quote_word(&String::from_utf8_lossy(&word[..word.len().min(VALUE_MAX)]));
        let word = Escaped(&word).to_string();
        if text.len() + word.len() >= QUOTED_CHARS_MAX {
            return text + " …";
        }
        text = format!("{text} {word}");
    }
    text
}

impl ScriptWrites {
    /// Returns the first loss of each key.
    pub(in crate::trace) fn by_key(&self, end: Time) -> ClientTraffic {
        let mut traffic = ClientTraffic::default();
        let mut seen = BTreeSet::new();
        let text = |key: &Vec<u8>| String::from_utf8_lossy(key).into_owned();
        for write in &self.lost {
            for key in write.keys.iter().map(text) {
                if !seen.insert(key.clone()) {
                    continue;
                }
                traffic.losses.push(ClientLoss {
                    key,
                    command: write.name.to_uppercase(),
                    acknowledged: write.acknowledged,
                    cause: write.cause,
                    lost_at: write.lost_at.unwrap_or(end),
                });
            }
        }

        traffic.undecided_keys =
            self.undecided.iter().flat_map(|write| &write.keys).map(text).collect();
        traffic
    }
}
