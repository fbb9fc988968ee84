//! The context in which a data-type command runs.

use crate::commands::error::{self, CommandError, CommandResult};
use crate::keys::footprint::{ELEMENT_BYTES, Footprint};
use crate::keys::keyspace::{Key, Keyspace, StoredValue, Value};
use crate::resp::{Args, args};
use crate::resp3::Reply;
use crate::rng::Stream;
use crate::rules::version::Release;
use crate::slot::{Slot, SlotSet};
use crate::time::Millis;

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
    /// Returns the slots that are hidden from KEYS, SCAN, RANDOMKEY and DBSIZE.
    fn hidden_slots(&self) -> SlotSet;
    /// Returns true if DBSIZE currently includes the keys in hidden slots after all.
    fn counts_hidden_keys(&self) -> bool {
        false
    }

    /// Notifies the clients that are watching, tracking or blocked on the key, and adds `changes`
    /// to the dirty counter. A command that makes no changes is not propagated.
    fn touch(&mut self, key: &[u8], changes: usize);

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
    fn note_work(&mut self, bytes: u64);
    /// Returns the random number generator for commands such as SPOP.
    fn rng(&mut self) -> &mut Stream;
    /// Crashes the server as a failed `serverAssert` would.
    fn fail_assertion(&mut self, condition: &'static str, location: &'static str);

    /// Returns true if the server is a replica.
    fn is_replica(&self) -> bool;
    /// Returns true if the command comes from the replication stream.
    fn is_from_master(&self) -> bool;
    /// Returns true if a command may only access keys in one slot of database 0.
    fn is_sharded(&self) -> bool;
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
}

impl<'a> Db<'a> {
    /// Returns the argument at index `at`. Panics if the index is out of bounds.
    pub(super) fn arg(&self, at: usize) -> &'a [u8] {
        &self.args[at]
    }

    /// Returns the argument at index `at` as a key.
    pub(super) fn key(&self, at: usize) -> Key<'a> {
        let bytes = self.arg(at);
        self.slot.map_or_else(|| Key::from(bytes), |slot| Key { bytes, slot })
    }

    /// Returns true if the argument at index `at` equals `keyword`, ignoring case.
    pub(super) fn is(&self, at: usize, keyword: &str) -> bool {
        error::is_keyword(&self.args[at], keyword)
    }

    pub(super) fn integer(&self, at: usize) -> Result<i64, CommandError> {
        error::integer(self.arg(at))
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
    pub fn put<'k>(&mut self, key: impl Into<Key<'k>>, value: Value) -> Result<(), CommandError> {
        let key = key.into();
        self.server.reserve(value.footprint())?;
        let keys = self.keys_mut();
        keys.insert(key, value);
        persist(keys, key);
        self.touched(&key);
        Ok(())
    }

    /// Stores `value`, which has `len` elements, and replies with `len`. If the value is empty,
    /// deletes the key instead.
    pub(super) fn store(&mut self, key: Key<'_>, len: usize, value: Value) -> CommandResult {
        if len == 0 {
            self.delete(key);
        } else {
            self.put(key, value)?;
        }
        Ok(Reply::Int(len as i64))
    }

    /// Sets a key to a string value and clears its TTL.
    pub(super) fn put_string<'k>(&mut self, key: impl Into<Key<'k>>, string: &[u8]) {
        let (key, keys) = (key.into(), self.keys_mut());
        keys.insert_string(key, string);
        persist(keys, key);
        self.touched(&key);
    }

    /// Deletes a key, and returns true if it existed.
    pub fn delete<'k>(&mut self, key: impl Into<Key<'k>>) -> bool {
        let key = key.into();
        let deleted = self.keys_mut().remove(key).is_some();
        if deleted {
            self.touched(&key);
        }
        deleted
    }

    /// Records a single modification of a key.
    pub(super) fn touched(&mut self, key: &[u8]) {
        self.server.touch(key, 1);
    }

    /// Records `changes` modifications of a key. Does nothing if `changes` is zero.
    pub(super) fn changed(&mut self, key: &[u8], changes: usize) {
        if changes > 0 {
            self.server.touch(key, changes);
        }
    }

    /// Records modifications of a set or sorted set, and deletes the key if it is now empty.
    pub(super) fn set_changed(&mut self, key: Key<'_>, changes: usize) {
        if changes > 0 {
            self.remove_if_empty(key);
            self.server.touch(&key, changes);
        }
    }

    /// Deletes the key if it holds an empty list, set or sorted set.
    pub(super) fn remove_if_empty(&mut self, key: Key<'_>) {
        let is_empty = match self.keys().get(key).map(|entry| &entry.value) {
            Some(Value::List(list)) => list.is_empty(),
            Some(Value::Set(set)) => set.is_empty(),
            Some(Value::SortedSet(set)) => set.is_empty(),
            _ => false,
        };
        if is_empty {
            self.keys_mut().remove(key);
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
    if keys.expiring() > 0 {
        keys.set_expiry(key, None);
    }
}
