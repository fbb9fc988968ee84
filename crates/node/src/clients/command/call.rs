//! The execution context for commands that need node state. This module also implements lazy key
//! expiry.

use crate::Node;
use crate::clients::client::KeyChange;
use crate::clients::command::spec::Spec;
use crate::clients::command::{help, lookup, unknown};
use crate::effect::key_log::WriteOrigin;
use crate::effect::{Ctx, LinkId};
use sim_core::resp3::Reply;
use sim_core::{Args, Millis, Release, Slot, args};
use sim_store::commands::{CommandError, error};
use sim_store::commands::{EventClass, hash_expiry};
use sim_store::keys::{Key, StoredValue, Value};

pub(crate) struct CommandCall<'a, 'c> {
    pub(crate) node: &'a mut Node,
    pub(crate) ctx: &'a mut Ctx<'c>,
    pub(crate) client: LinkId,
    /// The arguments, starting with the command name.
    pub(crate) args: &'a [Vec<u8>],
    pub(crate) spec: &'static Spec,
    /// The slot of the command's keys, if known.
    pub(crate) slot: Option<Slot>,
    /// True inside a transaction or a script.
    pub(crate) in_exec: bool,
    /// The commands to propagate in place of this one.
    pub(crate) rewritten: Vec<Args>,
}

impl<'a> CommandCall<'a, '_> {
    /// Returns the wall-clock time.
    pub(crate) fn now(&self) -> Millis {
        self.ctx.now.millis()
    }

    /// Returns the argument at index `at`. Panics if the index is out of bounds.
    pub(crate) fn arg(&self, at: usize) -> &'a [u8] {
        &self.args[at]
    }

    /// Returns true if the argument at index `at` equals `keyword`, ignoring case.
    pub(crate) fn arg_equals(&self, at: usize, keyword: &str) -> bool {
        error::is_keyword(&self.args[at], keyword)
    }

    /// Parses an integer argument.
    pub(crate) fn integer(&self, at: usize) -> Result<i64, CommandError> {
        error::parse_integer(self.arg(at))
    }

    /// Returns true if the command comes from the replication stream.
    pub(crate) fn is_from_master(&self) -> bool {
        self.node.clients.get(self.client).is_none()
    }

    /// Returns the release whose behaviour is modelled.
    pub(crate) fn release(&self) -> Release {
        self.node.config.version.release()
    }

    /// Returns true if the subcommand is newer than the release that this node runs.
    pub(crate) fn is_from_later_release(&self) -> bool {
        lookup::find_newer(self.args).is_some_and(|(since, _)| !since.is_in(self.release()))
    }

    /// Returns the error for a variadic subcommand with invalid arguments.
    pub(crate) fn subcommand_syntax_error(&self) -> CommandError {
        unknown::syntax_error(self.args, self.release())
    }

    /// Returns the error for an unknown subcommand, or one with the wrong number of arguments (§9.0.1).
    pub(crate) fn unknown_subcommand(&self) -> CommandError {
        unknown::subcommand(self.args, self.release())
    }

    /// Returns the reply to the HELP subcommand.
    pub(crate) fn help(&self) -> Reply {
        help::reply(self.spec.name, self.release())
    }

    /// Increments the dirty counter. A command is only propagated if it increments this counter.
    pub(crate) fn add_dirty(&mut self, times: usize) {
        self.node.server.storage.dirty += times as u64;
    }
}

impl Node {
    /// Looks up a key for reading and records a keyspace hit or miss.
    pub(crate) fn look_up<'k>(
        &mut self,
        ctx: &mut Ctx<'_>,
        key: impl Into<Key<'k>>,
    ) -> Option<&StoredValue> {
        let key = key.into();
        let expired = self.expire_if_needed(ctx, key);
        self.look_up_live(ctx, key, expired)
    }

    /// Returns a key unless it has `expired`, and records a keyspace hit or miss.
    #[inline]
    pub(super) fn look_up_live(
        &mut self,
        ctx: &mut Ctx<'_>,
        key: Key<'_>,
        expired: bool,
    ) -> Option<&StoredValue> {
        if self.config.keyspace_events.intersects(EventClass::KEY_MISS)
            && (expired || self.keys.get(key).is_none())
        {
            self.notify(ctx, EventClass::KEY_MISS, "keymiss", &key);
        }

        let found = if expired { None } else { self.keys.get(key) };
        let stats = &mut self.server.stats;
        match found {
            Some(_) => stats.hits += 1,
            None => stats.misses += 1,
        }
        found
    }

    /// Returns true if a key has expired. A master also deletes the key, unless writes are paused.
    /// A replica keeps the key until its master sends a DEL.
    pub(crate) fn expire_if_needed<'k>(
        &mut self,
        ctx: &mut Ctx<'_>,
        key: impl Into<Key<'k>>,
    ) -> bool {
        let now = ctx.now.millis();
        if self.keys.has_expired_fields(now) {
            self.expire_fields(ctx);
        }

        if self.keys.expiring_count() == 0 {
            return false;
        }
        let key = key.into();
        let has_expired = self.keys.get(key).is_some_and(|entry| entry.has_expired(now));
        if !has_expired || self.is_incoming(key.slot) {
            return false;
        }

        if self.replication.master.is_none() && !self.clients.is_paused(now) {
            self.expire(ctx, &key);
        }
        true
    }

    /// On a master, deletes expired hash fields, along with any hashes that become empty.
    pub(crate) fn expire_fields(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now.millis();
        if self.replication.master.is_some() || self.clients.is_paused(now) {
            return;
        }

        let mut imported = Vec::new();
        while let Some((key, fields)) = self.keys.take_expired_fields(now) {
            if self.slot_migration.imports_key(&key) {
                imported.push(key);
                continue;
            }

            if !fields.is_empty() {
                let fields: Vec<&[u8]> = fields.iter().map(Vec::as_slice).collect();
                let class = hash_expiry::expiry_class(self.config.version.release());
                self.notify_fields(ctx, class, "hexpired", &key, &fields);
            }

            if let Some(Value::Hash(hash)) = self.keys.value_mut(&key) {
                for field in &fields {
                    hash.remove(field);
                }
                if hash.fields.is_empty() {
                    self.keys.remove(&key);
                    ctx.out.key_log.record_change(&self.keys, &key, WriteOrigin::Client);
                    self.notify(ctx, EventClass::GENERIC, "del", &key);
                }
            }
            self.keys.note_field_deadline(&key);

            // Replicas do not expire fields themselves, so the deletion is propagated.
            if !fields.is_empty() {
                self.clients.touch(&key);
                let words = [b"HDEL".to_vec(), key];
                self.propagate(ctx, words.into_iter().chain(fields).collect::<Args>());
            }
        }

        // These fields expire after the import, unless the source changes their TTLs first.
        for key in &imported {
            self.keys.note_field_deadline(key);
        }
    }

    /// Deletes an expired key and propagates the deletion.
    pub(crate) fn expire(&mut self, ctx: &mut Ctx<'_>, key: &[u8]) {
        self.keys.remove(key);
        ctx.out.key_log.record_change(&self.keys, key, WriteOrigin::Client);
        self.clients.signal_change(key, KeyChange::Expiry);
        self.server.stats.expired += 1;
        self.notify(ctx, EventClass::EXPIRED, "expired", key);
        self.propagate(ctx, args([b"DEL", key]));
    }
}
