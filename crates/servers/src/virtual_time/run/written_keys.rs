//! Derives from the clients' traffic which keys should exist. Querying the servers instead would
//! change the run.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use sim_core::resp3::Reply;
use sim_core::text::number;
use sim_core::{Args, SlotSet};
use sim_engine::ClientNo;
use sim_node::KeyName;
use sim_node::clients::command::keys_of_write;

/// The state in which the clients have left a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyExpectation {
    Present,
    Deleted,
    /// A command may have deleted the key or given it a TTL.
    Uncertain,
}

/// The effect of a successful command on the existence of its keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WriteEffect {
    /// The keys exist, without a TTL.
    Sets,
    /// The keys exist, and keep any TTL.
    Updates,
    Deletes,
    Unknown,
}

impl WriteEffect {
    fn applied_to(self, before: Option<KeyExpectation>) -> KeyExpectation {
        match self {
            WriteEffect::Updates if before == Some(KeyExpectation::Uncertain) => {
                KeyExpectation::Uncertain
            }
            WriteEffect::Sets | WriteEffect::Updates => KeyExpectation::Present,
            WriteEffect::Deletes => KeyExpectation::Deleted,
            WriteEffect::Unknown => KeyExpectation::Uncertain,
        }
    }
}

#[derive(Default)]
pub(super) struct WrittenKeys {
    pub(super) expected: BTreeMap<KeyName, KeyExpectation>,
    /// Counters and lists whose value or length restarted at 1, which suggests an earlier loss.
    pub(super) reset_counters: BTreeSet<KeyName>,
    sessions: BTreeMap<ClientNo, ClientSession>,
}

#[derive(Default)]
struct ClientSession {
    database: u32,
    /// True once replies can no longer be matched to commands by their order.
    is_unordered: bool,
    unanswered: VecDeque<InFlightCommand>,
}

struct InFlightCommand {
    command: Arc<Args>,
    effect: WriteEffect,
    keys: Vec<KeyName>,
}

impl WrittenKeys {
    /// Notes the keys that a command may change, and queues it to be matched with its reply.
    /// `server_slots` returns the receiver's slots, or `None` if it is standalone.
    pub(super) fn on_command_sent(
        &mut self,
        client: ClientNo,
        command: &Arc<Args>,
        server_slots: impl FnOnce() -> Option<SlotSet>,
    ) {
        let name = word(command, 0);
        let session = self.sessions.entry(client).or_default();
        let database = session.database;
        if breaks_reply_order(&name, command) {
            session.is_unordered = true;
        }
        let is_unordered = session.is_unordered;

        let mut effect = effect_of(&name, command);
        let keys: Vec<KeyName> = match name.as_str() {
            "flushall" | "flushdb" => {
                let slots = server_slots();
                // Only the slots of a cluster node show which keys it certainly deletes.
                if slots.is_some() {
                    effect = WriteEffect::Deletes;
                }
                self.expected
                    .keys()
                    .filter(|key| name == "flushall" || key.database == database)
                    .filter(|key| slots.as_ref().is_none_or(|slots| slots.contains(key.slot)))
                    .cloned()
                    .collect()
            }
            "swapdb" => self.expected.keys().cloned().collect(),
            // With the same destination database, MIGRATE only moves keys to another node.
            "migrate" if integer(command, 4) == Some(database) => Vec::new(),
            _ => {
                keys_of_write(command).into_iter().map(|key| KeyName::new(database, key)).collect()
            }
        };

        // The server may execute the command even if no reply arrives, or if the reply cannot be
        // matched to it.
        if is_unordered || matches!(effect, WriteEffect::Deletes | WriteEffect::Unknown) {
            self.mark_uncertain(&keys);
        }
        if !is_unordered {
            let sent = InFlightCommand { command: Arc::clone(command), effect, keys };
            self.sessions.entry(client).or_default().unanswered.push_back(sent);
        }
    }

    /// Notes that `keys` may be removed, possibly after a write that is still unanswered.
    fn mark_uncertain(&mut self, keys: &[KeyName]) {
        if keys.is_empty() {
            return;
        }
        for key in keys {
            if let Some(state @ KeyExpectation::Present) = self.expected.get_mut(key) {
                *state = KeyExpectation::Uncertain;
            }
        }
        for sent in self.sessions.values_mut().flat_map(|session| &mut session.unanswered) {
            if sent.effect != WriteEffect::Deletes && sent.keys.iter().any(|key| keys.contains(key))
            {
                sent.effect = WriteEffect::Unknown;
            }
        }
    }

    /// Matches a reply with the client's oldest unanswered command, and applies its effect.
    pub(super) fn on_reply(&mut self, client: ClientNo, reply: &Reply) {
        let Some(session) = self.sessions.get_mut(&client) else { return };
        if matches!(reply, Reply::Push(_)) {
            return;
        }
        let Some(mut sent) = session.unanswered.pop_front() else { return };
        if reply.error().is_some() {
            return;
        }

        let name = word(&sent.command, 0);
        match name.as_str() {
            "select" => session.database = integer(&sent.command, 1).unwrap_or(session.database),
            "reset" => session.database = 0,
            "debug" if has_word_at(&sent.command, 1, "populate") => {
                sent.keys = populated_keys(&sent.command, session.database);
                sent.effect = WriteEffect::Updates;
            }
            _ => {}
        }

        // A command in a transaction may never be executed.
        if matches!(reply, Reply::Status(status) if status == "QUEUED") {
            sent.effect = WriteEffect::Unknown;
        }

        // If a counter or a list that should exist starts again at 1, it was probably lost.
        let starts_at_one =
            matches!(name.as_str(), "incr" | "lpush" | "rpush") && *reply == Reply::Int(1);
        for key in sent.keys {
            let before = self.expected.get(&key).copied();
            if starts_at_one && before == Some(KeyExpectation::Present) {
                self.reset_counters.insert(key.clone());
            }
            self.expected.insert(key, sent.effect.applied_to(before));
        }
    }

    /// Returns the databases that clients have written to.
    pub(super) fn databases(&self) -> BTreeSet<u32> {
        self.expected.keys().map(|key| key.database).collect()
    }

    pub(super) fn on_client_closed(&mut self, client: ClientNo) {
        self.sessions.remove(&client);
    }
}

/// Returns true for SUBSCRIBE, UNSUBSCRIBE and their variants for patterns and shards.
pub(super) fn changes_subscriptions(name: &[u8]) -> bool {
    name.to_ascii_lowercase().ends_with(b"subscribe")
}

/// Returns true if the connection no longer gets exactly one reply per command after this one.
fn breaks_reply_order(name: &str, command: &Args) -> bool {
    changes_subscriptions(name.as_bytes())
        || name == "monitor"
        || (name == "client" && has_word_at(command, 1, "reply"))
}

fn effect_of(name: &str, command: &Args) -> WriteEffect {
    match name {
        "set" if command.len() == 3 => WriteEffect::Sets,
        "mset" | "getset" => WriteEffect::Sets,
        "append" | "decr" | "decrby" | "hincrby" | "hincrbyfloat" | "hmset" | "hset" | "hsetnx"
        | "incr" | "incrby" | "incrbyfloat" | "lpush" | "pfadd" | "rpush" | "sadd" | "setbit"
        | "setnx" | "zincrby" => WriteEffect::Updates,
        "zadd" | "geoadd" if !has_word(command, "xx") => WriteEffect::Updates,
        "xadd" if !has_word(command, "nomkstream") => WriteEffect::Updates,
        "del" | "getdel" | "unlink" => WriteEffect::Deletes,
        _ => WriteEffect::Unknown,
    }
}

/// Returns the keys of `DEBUG POPULATE count [prefix]`.
fn populated_keys(command: &Args, database: u32) -> Vec<KeyName> {
    let prefix = command.get(3).map_or(b"key".as_slice(), Vec::as_slice);
    let name = |index| KeyName::new(database, &[prefix, format!(":{index}").as_bytes()].concat());
    (0..integer(command, 2).unwrap_or(0)).map(name).collect()
}

fn word(command: &Args, index: usize) -> String {
    command
        .get(index)
        .map_or_else(String::new, |word| String::from_utf8_lossy(word).to_ascii_lowercase())
}

pub(super) fn has_word_at(command: &Args, index: usize, wanted: &str) -> bool {
    command.get(index).is_some_and(|word| word.eq_ignore_ascii_case(wanted.as_bytes()))
}

fn has_word(command: &Args, wanted: &str) -> bool {
    command.iter().any(|word| word.eq_ignore_ascii_case(wanted.as_bytes()))
}

fn integer(command: &Args, index: usize) -> Option<u32> {
    u32::try_from(number::parse(command.get(index)?)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;

    /// Returns the state of the key `k` after commands with the given replies.
    fn state_after(exchanges: &[(&str, Option<Reply>)]) -> Option<KeyExpectation> {
        let mut keys = WrittenKeys::default();
        for (command, reply) in exchanges {
            keys.on_command_sent(ClientNo(0), &Arc::new(args(command.split(' '))), || {
                Some(SlotSet::full())
            });
            if let Some(reply) = reply {
                keys.on_reply(ClientNo(0), reply);
            }
        }
        keys.expected.get(&KeyName::new(0, b"k")).copied()
    }

    #[test]
    fn a_key_is_only_expected_if_no_command_can_have_removed_it() {
        use KeyExpectation::{Deleted, Present, Uncertain};
        let ok = |command| (command, Some(Reply::ok()));
        assert_eq!(state_after(&[ok("set k v"), ok("get k")]), Some(Present));
        assert_eq!(state_after(&[ok("set k v"), ok("migrate h 1 k 0 9")]), Some(Present));
        assert_eq!(state_after(&[ok("set k v"), ok("flushall")]), Some(Deleted));
        assert_eq!(state_after(&[ok("set k v"), ("del k", None)]), Some(Uncertain));
        assert_eq!(state_after(&[ok("set k 1 ex 5"), ok("incr k")]), Some(Uncertain));
        assert_eq!(
            state_after(&[("set k v", Some(Reply::Status("QUEUED".into())))]),
            Some(Uncertain)
        );
        assert_eq!(state_after(&[("set k v", Some(Reply::Error("MOVED".into())))]), None);
        assert_eq!(state_after(&[ok("select 1"), ok("set k v")]), None);
    }
}
