//! The context in which a data-type command runs.

use crate::commands::EventClass;
use crate::commands::error::{self, CommandError, CommandResult};
use crate::keys::footprint::{ELEMENT_BYTES, Footprint};
use crate::keys::keyspace::{Key, Keyspace, StoredValue, Value};
use crate::keys::stream::StreamSettings;
use sim_core::resp3::Reply;
use sim_core::{Args, Millis, Release, RngStream, Since, Slot, SlotSet, args};

pub(super) const QUOTES_COMMAND_NAME: Since = Since::redis(7, 0);
/// Before Redis 7.0, the sources of a command that stores its result count no hits or misses.
const SOURCES_ARE_READS: Since = Since::redis(7, 0);
/// Valkey reports `expired` instead of `del` when a command sets a deadline in the past.
const PAST_DEADLINE_EXPIRES: Since = Since::valkey(8, 1);

/// The services that a command needs from the server that executes it.
pub trait DbHost {
    /// Returns the keyspace, including keys that have expired but are not deleted yet.
    fn keys(&self) -> &Keyspace;
    /// Returns the keyspace for writing. The caller reports its changes with [`DbHost::touch`].
    fn keys_mut(&mut self) -> &mut Keyspace;
    /// Looks up a key for reading, and counts a hit or a miss.
    fn look_up(&mut self, key: Key<'_>) -> Option<&StoredValue>;
    /// Returns true if the key has expired. On a master, this also deletes the key.
    fn expire_if_needed(&mut self, key: Key<'_>) -> bool;
    /// Returns a database index, or an error if the server has no such database.
    fn check_database(&self, number: i32) -> Result<u32, CommandError>;
    /// Selects a database, and returns the number of the previous one.
    fn select(&mut self, number: u32) -> u32;
    /// Returns the slots that are hidden from KEYS, SCAN, RANDOMKEY and DBSIZE.
    fn hidden_slots(&self) -> SlotSet;
    /// Returns true if `slot` is one of the [hidden slots](DbHost::hidden_slots).
    fn is_hidden(&self, slot: Slot) -> bool {
        self.hidden_slots().contains(slot)
    }
    /// Returns true if DBSIZE currently includes the keys in hidden slots after all.
    fn counts_hidden_keys(&self) -> bool {
        false
    }

    /// Notifies the clients that are watching, tracking or blocked on the key, and adds `changes`
    /// to the dirty counter. A command that makes no changes is not propagated.
    fn touch(&mut self, key: &[u8], changes: usize);
    /// Like [`DbHost::touch`], for the deletion of a key.
    fn touch_deleted(&mut self, key: &[u8]);
    /// Reports to observers that the command has removed a key.
    fn key_removed(&mut self, _key: &[u8]) {}
    /// Adds `changes` to the dirty counter without notifying any client.
    fn count_changes(&mut self, changes: usize);
    /// Notifies only the clients that are blocked on the key.
    fn signal_ready(&mut self, key: &[u8]);
    /// Publishes a keyspace notification. `fields` are the hash fields that the event affected.
    fn notify(&mut self, class: EventClass, event: &str, key: &[u8], fields: &[&[u8]]);

    /// Propagates a command immediately.
    fn propagate(&mut self, command: Args);
    /// Propagates a command in place of the current command. If this is called more than once, the
    /// commands are wrapped in a transaction.
    fn propagate_instead(&mut self, command: Args);

    /// Reserves memory for stored data.
    fn reserve(&mut self, bytes: u64) -> Result<(), CommandError>;
    /// Checks that a temporary buffer or a reply fits into the memory budget.
    fn check_buffer(&mut self, bytes: u64) -> Result<(), CommandError>;
    /// Charges the calling script for the equivalent of a `bytes`-byte allocation.
    fn charge_work(&mut self, bytes: u64);
    /// Returns the random number generator for commands such as SPOP.
    fn rng(&mut self) -> &mut RngStream;
    /// Crashes the server as a failed `serverAssert` would.
    fn fail_assertion(&mut self, condition: &'static str, location: &'static str);

    /// Returns the `stream-*` directives.
    fn stream_settings(&self) -> StreamSettings;
    /// Returns true if a script has issued the command.
    fn is_in_script(&self) -> bool;
    /// Returns true if the client uses RESP3.
    fn uses_resp3(&self) -> bool;
    /// Returns true if the server is a replica.
    fn is_replica(&self) -> bool;
    /// Returns true if the command comes from the replication stream.
    fn is_from_master(&self) -> bool;
    /// Returns true if a command may only access keys in one slot.
    fn is_sharded(&self) -> bool;
    /// Returns true if the client's ACL user may read keys that the command does not name.
    fn may_read_all_keys(&self) -> bool;
    /// Returns true if `maxmemory-policy` is an LFU policy.
    fn has_lfu_policy(&self) -> bool;
    /// Returns true if the command may block. Blocking is not allowed in transactions or scripts.
    fn may_block(&self) -> bool;

    /// Returns the reply to the HELP subcommand.
    fn help(&self) -> Reply;
    /// Returns the error for an unknown subcommand, or one with the wrong number of arguments.
    fn unknown_subcommand(&self) -> CommandError;
    /// Returns the error for a variadic subcommand with invalid arguments.
    fn subcommand_syntax_error(&self) -> CommandError;
}

/// The command being executed and the database that it operates on.
pub struct Db<'a> {
    pub server: &'a mut dyn DbHost,
    /// The name of the command, in lowercase.
    pub name: &'static str,
    /// The arguments, starting with the name.
    pub args: &'a [Vec<u8>],
    /// The slot of the command's keys, if known. This avoids hashing the keys again.
    pub slot: Option<Slot>,
    /// The wall-clock time.
    pub now: Millis,
    /// The release whose behaviour is modelled.
    pub release: Release,
    /// The enabled keyspace notifications.
    pub events: EventClass,
}

impl<'a> Db<'a> {
    /// Returns the argument at `index`. Panics if the index is out of bounds.
    pub(super) fn arg(&self, index: usize) -> &'a [u8] {
        &self.args[index]
    }

    /// Returns the argument at `index` as a key.
    pub(super) fn key(&self, index: usize) -> Key<'a> {
        let bytes = self.arg(index);
        self.slot.map_or_else(|| Key::from(bytes), |slot| Key { bytes, slot })
    }

    /// Returns true if the argument at `index` equals `keyword`, ignoring case.
    pub(super) fn arg_matches(&self, index: usize, keyword: &str) -> bool {
        error::is_keyword(&self.args[index], keyword)
    }

    pub(super) fn integer_arg(&self, index: usize) -> Result<i64, CommandError> {
        error::parse_integer(self.arg(index))
    }

    /// Returns the error for a TTL that is out of range.
    pub(super) fn invalid_expire_time(&self) -> CommandError {
        let name = self.name;
        if QUOTES_COMMAND_NAME.is_in(self.release) {
            CommandError::err(format_args!("invalid expire time in '{name}' command"))
        } else {
            CommandError::err(format_args!("invalid expire time in {name}"))
        }
    }

    pub(super) fn keys(&self) -> &Keyspace {
        self.server.keys()
    }

    pub(super) fn keys_mut(&mut self) -> &mut Keyspace {
        self.server.keys_mut()
    }

    pub(super) fn expire_if_needed<'k>(&mut self, key: impl Into<Key<'k>>) -> bool {
        self.server.expire_if_needed(key.into())
    }

    /// Returns the value of a key for reading, and counts a hit or a miss.
    pub fn read<'k>(&mut self, key: impl Into<Key<'k>>) -> Option<&Value> {
        self.server.look_up(key.into()).map(|entry| &entry.value)
    }

    /// Returns the value of an input key of a command that `stores` its result or replies with it.
    pub(super) fn read_source(&mut self, key: Key<'_>, stores: bool) -> Option<&Value> {
        if stores { self.read_source_for_store(key) } else { self.read(key) }
    }

    /// Returns the value of an input key of a command that stores its result.
    pub(super) fn read_source_for_store(&mut self, key: Key<'_>) -> Option<&Value> {
        if !SOURCES_ARE_READS.is_in(self.release) {
            self.expire_if_needed(key);
            return self.keys().get(key).map(|entry| &entry.value);
        }
        self.read(key)
    }

    /// Returns the value of a key for writing.
    pub(super) fn write<'k>(&mut self, key: impl Into<Key<'k>>) -> Option<&mut Value> {
        let key = key.into();
        self.expire_if_needed(key);
        self.keys_mut().value_mut(key)
    }

    /// Returns true if a key exists, without counting a keyspace hit or miss.
    pub fn exists<'k>(&mut self, key: impl Into<Key<'k>>) -> bool {
        self.write(key).is_some()
    }

    /// Sets a key and clears its TTL. Fails if the value does not fit in the memory budget.
    pub(super) fn put<'k>(
        &mut self,
        key: impl Into<Key<'k>>,
        value: Value,
    ) -> Result<(), CommandError> {
        let key = key.into();
        self.server.reserve(value.footprint())?;
        self.prepare_to_set(key, value.type_name());
        let keys = self.keys_mut();
        keys.insert(key, value);
        persist(keys, key);
        self.record_change(&key);
        Ok(())
    }

    /// Expires a key that is about to be set to a value of type `new`, and reports its creation or
    /// replacement.
    fn prepare_to_set(&mut self, key: Key<'_>, new: &str) {
        self.expire_if_needed(key);
        if self.events.intersects(EventClass::REPLACEMENTS) {
            match self.type_at(key) {
                None => self.notify_created(&key),
                old => self.notify_overwritten(&key, old, new),
            }
        }
    }

    /// Deletes a key and recreates it with `entry`, as RENAME, COPY and RESTORE do. `events` are
    /// the generic events to report, with their keys.
    pub fn recreate(&mut self, key: Key<'_>, entry: StoredValue, events: &[(&str, &[u8])]) {
        let old = self.type_at(key);
        let new = entry.value.type_name();
        self.keys_mut().remove(key);
        self.keys_mut().insert_entry(&key, entry);
        self.notify_created(&key);
        self.record_change(&key);
        for (event, key) in events {
            self.notify(EventClass::GENERIC, event, key);
        }
        self.notify_overwritten(&key, old, new);
    }

    /// Stores `value`, which has `len` elements, and replies with `len`. If the value is empty,
    /// deletes the key instead.
    pub(super) fn store(&mut self, key: Key<'_>, len: usize, value: Value) -> CommandResult {
        if len == 0 {
            self.delete(key);
            return Ok(Reply::Int(0));
        }

        let class = match value {
            Value::List(_) => EventClass::LIST,
            Value::Set(_) => EventClass::SET,
            _ => EventClass::SORTED_SET,
        };
        let event = match self.name {
            "sort" => "sortstore",
            "georadius" | "georadiusbymember" => "georadiusstore",
            name => name,
        };

        self.put(key, value)?;
        self.notify(class, event, &key);
        Ok(Reply::Int(len as i64))
    }

    /// Sets a key to a string value, clears its TTL and reports a `set` event.
    pub(super) fn put_string<'k>(&mut self, key: impl Into<Key<'k>>, string: &[u8]) {
        let key = key.into();
        self.replace_string(key, string);
        self.notify(EventClass::STRING, "set", &key);
    }

    /// Sets a key to a string value and clears its TTL.
    #[inline]
    pub(super) fn replace_string(&mut self, key: Key<'_>, string: &[u8]) {
        if self.events.intersects(EventClass::REPLACEMENTS) || self.keys().expiring_count() > 0 {
            self.prepare_to_set(key, "string");
        }
        let keys = self.keys_mut();
        keys.insert_string(key, string);
        persist(keys, key);
        self.record_change(&key);
    }

    /// Stores the modified value of a string, which may be new, and keeps its TTL.
    pub(super) fn update_string(&mut self, key: Key<'_>, string: &[u8]) {
        if self.events.intersects(EventClass::REPLACEMENTS) && self.type_at(key).is_none() {
            self.notify_created(&key);
        }
        self.keys_mut().insert_string(key, string);
    }

    /// Returns the time at which a key expires.
    pub(super) fn deadline_of(&self, key: Key<'_>) -> Option<Millis> {
        self.keys().get(key).and_then(|entry| entry.expires_at)
    }

    /// Sets the TTL of a key and reports an `expire` event.
    pub(super) fn expire_at(&mut self, key: Key<'_>, deadline: Millis) {
        self.keys_mut().set_expiry(key, Some(deadline));
        self.notify(EventClass::GENERIC, "expire", &key);
    }

    /// Returns true if a key with this deadline has to be deleted at once. A replica waits for its
    /// master instead, and the target of an atomic migration for the source.
    pub fn is_already_expired(&self, deadline: Millis) -> bool {
        deadline <= self.now && !self.server.is_replica() && !self.server.is_from_master()
    }

    /// Removes a key without notifying any client.
    pub fn remove(&mut self, key: Key<'_>) -> Option<StoredValue> {
        let entry = self.keys_mut().remove(key)?;
        self.server.key_removed(&key);
        Some(entry)
    }

    /// Deletes a key because the command gave it a deadline in the past.
    pub(super) fn expire_now(&mut self, key: Key<'_>) {
        if self.remove(key).is_none() {
            return;
        }

        if PAST_DEADLINE_EXPIRES.is_in(self.release) {
            self.notify(EventClass::EXPIRED, "expired", &key);
        } else {
            self.notify(EventClass::GENERIC, "del", &key);
        }
        self.record_change(&key);
        self.propagate_instead([b"DEL", key.bytes]);
    }

    /// Deletes a key and reports a `del` event. Returns true if the key existed.
    pub fn delete<'k>(&mut self, key: impl Into<Key<'k>>) -> bool {
        let key = key.into();
        let deleted = self.remove(key).is_some();
        if deleted {
            self.server.touch_deleted(&key);
            self.notify(EventClass::GENERIC, "del", &key);
        }
        deleted
    }

    /// Records a single modification of a key.
    pub(super) fn record_change(&mut self, key: &[u8]) {
        self.server.touch(key, 1);
    }

    /// Records `changes` modifications of a key. Does nothing if `changes` is zero.
    pub(super) fn record_changes(&mut self, key: &[u8], changes: usize) {
        if changes > 0 {
            self.server.touch(key, changes);
        }
    }

    /// Records a single modification of a key and reports it as `event`.
    #[inline]
    pub(super) fn notify_modified(&mut self, key: &[u8], class: EventClass, event: &str) {
        self.record_change(key);
        self.notify(class, event, key);
    }

    /// Records `changes` modifications of a collection and reports them as `event`. Deletes the key
    /// if it is now empty. Does nothing if `changes` is zero.
    pub(super) fn notify_collection_modified(
        &mut self,
        key: Key<'_>,
        class: EventClass,
        event: &str,
        changes: usize,
    ) {
        if changes > 0 {
            self.notify(class, event, &key);
            self.remove_if_empty(key);
            self.server.touch(&key, changes);
        }
    }

    /// Deletes the key if it holds an empty list, set or sorted set, and reports a `del` event.
    pub(super) fn remove_if_empty(&mut self, key: Key<'_>) {
        let is_empty = match self.keys().get(key).map(|entry| &entry.value) {
            Some(Value::List(list)) => list.is_empty(),
            Some(Value::Set(set)) => set.is_empty(),
            Some(Value::SortedSet(set)) => set.is_empty(),
            _ => false,
        };
        if is_empty {
            self.remove(key);
            self.notify(EventClass::GENERIC, "del", &key);
        }
    }

    /// Signals that a key was modified, without incrementing the dirty counter.
    pub(super) fn touch(&mut self, key: &[u8]) {
        self.server.touch(key, 0);
    }

    /// Propagates the given command in place of the current one.
    pub fn propagate_instead<W: AsRef<[u8]>>(&mut self, words: impl IntoIterator<Item = W>) {
        self.server.propagate_instead(args(words));
    }

    /// Executes and propagates a different command in place of the current one.
    pub(super) fn execute_as(
        &mut self,
        words: Args,
        command: fn(&mut Db<'_>) -> CommandResult,
    ) -> CommandResult {
        let reply = command(&mut Db { server: self.server, args: &words, ..*self });
        self.server.propagate_instead(words);
        reply
    }

    /// Reserves memory for assigning stream entries to a consumer. Each entry is added to the
    /// pending list and propagated as an XCLAIM, so it needs its own copies of the key, group and
    /// consumer names.
    pub(super) fn reserve_claims(
        &mut self,
        entries: usize,
        names: [&[u8]; 3],
    ) -> Result<(), CommandError> {
        let each = 2 * names.iter().map(|name| name.footprint()).sum::<u64>();
        self.server.reserve(each.saturating_mul(entries as u64))
    }

    /// Reserves the memory needed to grow the string at `key` to `length` bytes.
    pub(super) fn reserve_string(&mut self, key: &[u8], length: usize) -> Result<(), CommandError> {
        let present = match self.keys().get(key).map(|entry| &entry.value) {
            Some(Value::String(bytes)) => bytes.len(),
            _ => 0,
        };
        match length.checked_sub(present) {
            Some(growth @ 1..) => self.server.reserve(growth as u64),
            _ => Ok(()),
        }
    }

    /// Checks that a reply with `count` elements of at most `longest` bytes each fits in the memory
    /// budget.
    pub(super) fn check_elements(
        &mut self,
        count: u64,
        longest: usize,
    ) -> Result<(), CommandError> {
        self.server.check_buffer(count.saturating_mul(longest as u64 + ELEMENT_BYTES))
    }
}

fn persist(keys: &mut Keyspace, key: Key<'_>) {
    if keys.expiring_count() > 0 {
        keys.set_expiry(key, None);
    }
}
