//! Implements [`DbHost`], which gives the store's data type commands access to the node.

use crate::clients::client::KeyChange;
use crate::clients::command::{CommandCall, CommandError};
use crate::effect::end::CrashCause;
use crate::effect::key_log::WriteOrigin;
use sim_core::resp3::Reply;
use sim_core::{Args, RngStream, Slot, SlotSet};
use sim_store::commands::{Db, DbHost, EventClass};
use sim_store::keys::{Key, Keyspace, StoredValue, StreamSettings};

impl CommandCall<'_, '_> {
    #[inline]
    pub(super) fn db(&mut self) -> Db<'_> {
        Db {
            name: self.spec.name,
            args: self.args,
            slot: self.slot,
            now: self.now(),
            release: self.release(),
            events: self.node.config.keyspace_events,
            server: self,
        }
    }

    /// Reports to observers that this command has written or removed a key.
    #[cold]
    pub(super) fn report_change(&mut self, key: &[u8]) {
        let is_copy = CommandCall::is_from_master(self) || self.spec.name == "restore-asking";
        let origin = if is_copy { WriteOrigin::Peer } else { WriteOrigin::Client };
        self.ctx.out.key_log.record_change(&self.node.keys, key, origin);
    }
}

impl DbHost for CommandCall<'_, '_> {
    fn keys(&self) -> &Keyspace {
        &self.node.keys
    }

    fn keys_mut(&mut self) -> &mut Keyspace {
        &mut self.node.keys
    }

    fn look_up(&mut self, key: Key<'_>) -> Option<&StoredValue> {
        // Only the master decides when a key expires, so its commands see every key.
        if self.node.replication.master.is_some() && CommandCall::is_from_master(self) {
            return self.node.look_up_live(self.ctx, key, false);
        }
        self.node.look_up(self.ctx, key)
    }

    fn expire_if_needed(&mut self, key: Key<'_>) -> bool {
        self.node.expire_if_needed(self.ctx, key)
    }

    fn check_database(&self, number: i32) -> Result<u32, CommandError> {
        self.node.check_database(number)
    }

    fn select(&mut self, number: u32) -> u32 {
        self.node.select_database(number)
    }

    fn hidden_slots(&self) -> SlotSet {
        self.node.hidden_slots()
    }

    fn is_hidden(&self, slot: Slot) -> bool {
        self.node.is_hidden(slot)
    }

    fn counts_hidden_keys(&self) -> bool {
        self.node.counts_hidden_keys()
    }

    fn touch(&mut self, key: &[u8], changes: usize) {
        if self.ctx.out.key_log.wants_writes {
            self.report_change(key);
        }
        self.node.clients.touch(key);
        self.add_dirty(changes);
    }

    fn touch_deleted(&mut self, key: &[u8]) {
        self.node.clients.signal_change(key, KeyChange::Deletion);
        self.add_dirty(1);
    }

    fn key_removed(&mut self, key: &[u8]) {
        if self.ctx.out.key_log.is_enabled {
            self.report_change(key);
        }
    }

    fn notify(&mut self, class: EventClass, event: &str, key: &[u8], fields: &[&[u8]]) {
        self.node.notify_fields(self.ctx, class, event, key, fields);
    }

    fn count_changes(&mut self, changes: usize) {
        self.add_dirty(changes);
    }

    fn signal_ready(&mut self, key: &[u8]) {
        self.node.clients.signal_ready(key);
    }

    fn propagate(&mut self, command: Args) {
        self.node.propagate(self.ctx, command);
    }

    fn propagate_instead(&mut self, command: Args) {
        self.rewritten.push(command);
    }

    fn reserve(&mut self, bytes: u64) -> Result<(), CommandError> {
        CommandCall::reserve(self, bytes)
    }

    fn check_buffer(&mut self, bytes: u64) -> Result<(), CommandError> {
        CommandCall::check_buffer(self, bytes)
    }

    fn charge_work(&mut self, bytes: u64) {
        self.ctx.out.memory.note_work(bytes);
    }

    fn rng(&mut self) -> &mut RngStream {
        &mut self.node.server.rng
    }

    fn fail_assertion(&mut self, condition: &'static str, location: &'static str) {
        self.node.crash(self.ctx, CrashCause::Assertion(condition, location));
    }

    fn stream_settings(&self) -> StreamSettings {
        let number = |name: &str| self.node.config.untyped.get(name)?.parse::<u64>().ok();
        let size =
            |name: &str| number(name).map(|size| usize::try_from(size).unwrap_or(usize::MAX));
        let default = StreamSettings::default();
        StreamSettings {
            node_entries: size("stream-node-max-entries").unwrap_or(default.node_entries),
            node_bytes: size("stream-node-max-bytes").unwrap_or(default.node_bytes),
            idmp_duration: number("stream-idmp-duration").unwrap_or(default.idmp_duration),
            idmp_max_size: number("stream-idmp-maxsize").unwrap_or(default.idmp_max_size),
        }
    }

    fn is_in_script(&self) -> bool {
        self.node.clients.scripts.is_running
    }

    fn uses_resp3(&self) -> bool {
        self.node.clients.get(self.client).is_some_and(|client| client.uses_resp3)
    }

    fn is_replica(&self) -> bool {
        self.node.replication.master.is_some()
    }

    fn is_from_master(&self) -> bool {
        CommandCall::is_from_master(self)
    }

    fn is_sharded(&self) -> bool {
        self.node.in_cluster_mode()
    }

    fn may_read_all_keys(&self) -> bool {
        super::acl::may_read_all_keys(self)
    }

    fn has_lfu_policy(&self) -> bool {
        self.node.config.get("maxmemory-policy").is_some_and(|policy| policy.ends_with("-lfu"))
    }

    fn may_block(&self) -> bool {
        !self.in_exec
    }

    fn help(&self) -> Reply {
        CommandCall::help(self)
    }

    fn unknown_subcommand(&self) -> CommandError {
        CommandCall::unknown_subcommand(self)
    }

    fn subcommand_syntax_error(&self) -> CommandError {
        CommandCall::subcommand_syntax_error(self)
    }
}
