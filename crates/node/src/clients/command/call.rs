//! A command being carried out: what every command may use.

use crate::Node;
use crate::clients::command::error::{self, CommandError};
use crate::clients::command::later;
use crate::clients::command::spec::Spec;
use crate::effect::{Ctx, LinkId};
use sim_store::keys::footprint::Footprint;
use sim_store::keys::keyspace::{Key, StoredValue, Value};
use sim_store::resp::{Args, Reply, args};
use sim_store::rules::version::Release;
use sim_store::slot::Slot;
use sim_store::time::Millis;

/// A command being carried out.
pub(crate) struct CommandCall<'a, 'c> {
    pub(crate) node: &'a mut Node,
    pub(crate) ctx: &'a mut Ctx<'c>,
    /// The sender.
    pub(crate) client: LinkId,
    /// Its words, its name first.
    pub(crate) args: &'a [Vec<u8>],
    pub(crate) spec: &'static Spec,
    /// The slot of all its keys, if that is known already.
    pub(crate) slot: Option<Slot>,
    /// Whether it is part of a transaction that is being carried out.
    pub(crate) in_exec: bool,
    /// What goes to the replicas in its place.
    pub(crate) instead: Vec<Args>,
}

impl<'a> CommandCall<'a, '_> {
    /// The wall clock.
    pub(crate) fn now(&self) -> Millis {
        self.ctx.now.millis()
    }

    /// Carries another command out in place of this one, and lets it go to the replicas.
    pub(crate) fn carry_out_as(
        &mut self,
        words: Args,
        command: fn(&mut CommandCall<'_, '_>) -> Result<Reply, CommandError>,
    ) -> Result<Reply, CommandError> {
        let mut other = CommandCall {
            node: self.node,
            ctx: self.ctx,
            client: self.client,
            args: &words,
            spec: self.spec,
            slot: self.slot,
            in_exec: self.in_exec,
            instead: Vec::new(),
        };
        let reply = command(&mut other);
        self.instead.push(words);
        reply
    }

    /// A word. The caller has made sure that there are as many.
    pub(crate) fn word(&self, at: usize) -> &'a [u8] {
        &self.args[at]
    }

    /// A word that is one of its keys.
    pub(crate) fn key(&self, at: usize) -> Key<'a> {
        let bytes = self.word(at);
        self.slot.map_or_else(|| Key::from(bytes), |slot| Key { bytes, slot })
    }

    /// Whether a word is this keyword, in any case.
    pub(crate) fn is(&self, at: usize, keyword: &str) -> bool {
        self.args[at].eq_ignore_ascii_case(keyword.as_bytes())
    }

    /// A word that must be an integer.
    pub(crate) fn integer(&self, at: usize) -> Result<i64, CommandError> {
        error::integer(self.word(at))
    }

    /// Whether it comes from this node's master, which has checked it.
    pub(crate) fn is_from_master(&self) -> bool {
        self.node.clients.get(self.client).is_none()
    }

    /// Which server answers.
    pub(crate) fn release(&self) -> Release {
        self.node.config.version.release()
    }

    /// Whether the subcommand came with a later release than that of the server.
    pub(crate) fn comes_later(&self) -> bool {
        later::later(self.args).is_some_and(|(since, _)| !since.is_in(self.release()))
    }

    /// The error about a subcommand that does not understand its arguments.
    pub(crate) fn wrong_words(&self) -> CommandError {
        later::wrong_words(self.args, self.release())
    }

    /// The error about a subcommand that the server does not have, or not with so many arguments (§9.0.1).
    pub(crate) fn unknown_subcommand(&self) -> CommandError {
        later::unknown_subcommand(self.args, self.release())
    }

    /// The value of a key, for a command that reads. Counts as a hit or a miss.
    pub(crate) fn read<'k>(&mut self, key: impl Into<Key<'k>>) -> Option<&Value> {
        self.node.look_up(self.ctx, key).map(|entry| &entry.value)
    }

    /// The value of a key, for a command that writes.
    pub(crate) fn write<'k>(&mut self, key: impl Into<Key<'k>>) -> Option<&mut Value> {
        let key = key.into();
        self.node.expire_if_needed(self.ctx, key);
        self.node.keys.value_mut(key)
    }

    /// Whether a key is there, for a command that writes.
    pub(crate) fn exists<'k>(&mut self, key: impl Into<Key<'k>>) -> bool {
        self.write(key).is_some()
    }

    /// Gives a key a new value without a TTL, if the value fits into the memory budget.
    pub(crate) fn put<'k>(
        &mut self,
        key: impl Into<Key<'k>>,
        value: Value,
    ) -> Result<(), CommandError> {
        let key = key.into();
        self.reserve(value.footprint())?;
        self.node.keys.insert(key, value);
        self.persist(key);
        Ok(())
    }

    /// Gives a key a new string, without a time to die.
    pub(crate) fn put_string<'k>(&mut self, key: impl Into<Key<'k>>, string: &[u8]) {
        let key = key.into();
        self.node.keys.insert_string(key, string);
        self.persist(key);
    }

    fn persist(&mut self, key: Key<'_>) {
        if self.node.keys.expiring() > 0 {
            self.node.keys.set_expiry(key, None);
        }
        self.touched(&key);
    }

    /// Deletes a key; says whether it was there.
    pub(crate) fn delete<'k>(&mut self, key: impl Into<Key<'k>>) -> bool {
        let key = key.into();
        let deleted = self.node.keys.remove(key).is_some();
        if deleted {
            self.touched(&key);
        }
        deleted
    }

    /// A key was changed: it counts for save points, and the clients that watch it shall know.
    pub(crate) fn touched(&mut self, key: &[u8]) {
        self.node.clients.touch(key);
        self.node.server.storage.dirty += 1;
    }

    /// More than one change was made by one command to one key.
    pub(crate) fn also_changed(&mut self, times: usize) {
        self.node.server.storage.dirty += times as u64;
    }
}

impl Node {
    /// Looks a key up for a command that reads. Counts as a hit or a miss.
    pub(crate) fn look_up<'k>(
        &mut self,
        ctx: &mut Ctx<'_>,
        key: impl Into<Key<'k>>,
    ) -> Option<&StoredValue> {
        let key = key.into();
        let dead = self.expire_if_needed(ctx, key);
        let found = if dead { None } else { self.keys.get(key) };
        let stats = &mut self.server.stats;
        match found {
            Some(_) => stats.hits += 1,
            None => stats.misses += 1,
        }
        found
    }

    /// Whether a key's time to die has come. On a master it is deleted, unless a pause keeps the
    /// dataset as it is; a replica leaves that to its master.
    pub(crate) fn expire_if_needed<'k>(
        &mut self,
        ctx: &mut Ctx<'_>,
        key: impl Into<Key<'k>>,
    ) -> bool {
        let now = ctx.now.millis();
        if self.keys.has_dead_fields(now) {
            self.expire_fields(ctx);
        }
        if self.keys.expiring() == 0 {
            return false;
        }
        let key = key.into();
        let deadline = self.keys.get(key).and_then(|entry| entry.expires);
        if deadline.is_none_or(|deadline| now <= deadline) {
            return false;
        }
        if self.replication.master.is_none() && !self.clients.is_paused(now) {
            self.expire(ctx, &key);
        }
        true
    }

    /// Deletes the fields of hashes whose time has come, on a master, and the hashes that have no others.
    pub(crate) fn expire_fields(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now.millis();
        if self.replication.master.is_some() || self.clients.is_paused(now) {
            return;
        }
        while let Some((key, fields)) = self.keys.take_dead_fields(now) {
            if let Some(Value::Hash(hash)) = self.keys.value_mut(&key) {
                hash.fields.retain(|field, _| !fields.contains(field));
                fields.iter().for_each(|field| hash.set_deadline(field, None));
                if hash.fields.is_empty() {
                    self.keys.remove(&key);
                }
            }
            self.keys.note_field_deadline(&key);
            if !fields.is_empty() {
                self.clients.touch(&key);
                let words = [b"HDEL".to_vec(), key];
                self.propagate(ctx, words.into_iter().chain(fields).collect::<Args>());
            }
        }
    }

    /// Deletes a key because its time has come; my replicas must delete it, too.
    pub(crate) fn expire(&mut self, ctx: &mut Ctx<'_>, key: &[u8]) {
        self.keys.remove(key);
        self.clients.touch(key);
        self.server.stats.expired += 1;
        self.propagate(ctx, args([b"DEL", key]));
    }
}
