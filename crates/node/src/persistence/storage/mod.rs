//! RDB saves, and the choice of a file at startup (Appendix B.1, §12.4, §13.3).
//!
//! An RDB file is written by `SAVE`, `BGSAVE`, a save point, `FLUSHALL` or a shutdown.
//!
//! See [`append_only`] for power failures, [`loading`](crate::persistence::loading) for loading and
//! [`child`](crate::persistence::child) for background saves.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::Node;
use crate::config::Config;
use crate::config::ConfigError;
use crate::config_file::ConfigEdit;
use crate::effect::exit_reason::FatalError;
use crate::effect::key_log::{DropCause, WriteOrigin};
use crate::effect::notice::{DataTask, TaskStage};
use crate::effect::{Ctx, Effect};
use crate::persistence::append_only::{self, AofSyncState};
use crate::persistence::child::{Child, ChildTask, LOGS_DUMP_SUMMARY};
use crate::persistence::files::ClosedAof;
use crate::persistence::loading::key_delay;
use crate::persistence::task_notices::report_task;
use sim_core::{ByRelease, Millis, Rule, Since, Slot, Span, args};
use sim_store::keys::rdb::{LoadError, RdbFormat};
use sim_store::keys::{Ballast, Dump, Keyspace, USED_MEM_AT_CREATION};

const LOGS_CLEANING: Since = Since::valkey(9, 0);
/// A key that active expiry deletes counts towards the save points.
const COUNTS_EXPIRY_AS_CHANGE: Since = Since::valkey(9, 2);
const VERSION_LABEL: ByRelease<&str> = ByRelease("version", &[(Since::VALKEY, "Valkey version")]);
pub(super) const AOF_IS_MULTI_PART: Since = Since::redis(7, 0);
pub(super) const AOF_RECORDS_OFFSET: Since = Since::redis(8, 0);
const FATAL_LOAD_ERROR: ByRelease<&str> = ByRelease(
    "Fatal error loading the DB: Invalid argument. Exiting.",
    &[(Since::redis(7, 2), "Fatal error loading the DB, check server logs. Exiting.")],
);
pub(crate) const LUA_IS_A_MODULE: Since = Since::valkey(9, 1);
/// A foreground save is charged for the size of its file only from this many bytes, or 10 ms.
const MIN_TIMED_SAVE_BYTES: u64 = 1_000_000;
const MEGABYTE: u64 = 1 << 20;

/// A node's persistence state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Storage {
    /// The number of changes since the last save.
    pub(crate) dirty: u64,
    /// The Unix time of the last save, in seconds. This is initially the startup time.
    pub(crate) last_save: i64,
    /// The duration of the last background save, in seconds.
    pub(crate) last_duration: Option<i64>,
    /// The duration of the last AOF rewrite, in seconds.
    pub(crate) last_rewrite_duration: Option<i64>,
    /// The RDB file.
    pub(crate) rdb_file: Option<Arc<Dump>>,
    /// The files that stay on a slow disk until their successors have been synced, oldest first.
    pub(super) outgoing_rdb_files: VecDeque<Option<Arc<Dump>>>,
    /// The append-only file, while writes are not appended to it.
    pub(super) closed_aof: Option<Box<ClosedAof>>,
    pub(crate) child: Option<Child>,
    pub(crate) save_scheduled: bool,
    pub(crate) rewrite_scheduled: bool,
    /// The Unix time of the last AOF rewrite, in seconds.
    pub(super) rewritten_at: Option<i64>,
    /// The format of the RDB at the start of the append-only file, if it has one.
    pub(super) aof_base: Option<RdbFormat>,
    /// True until the first rewrite after the append-only file was enabled or reopened has
    /// completed (`AOF_WAIT_REWRITE`).
    pub(crate) awaits_first_rewrite: bool,
    /// True if the RDB file was written for a full resync.
    pub(crate) is_file_for_replicas: bool,
    pub(super) aof_sync: AofSyncState,
    /// The replication offset at the last fsync, even if the disk ignored it.
    pub(super) fsynced_offset: u64,
    pub(crate) append_only_size: append_only::AofSize,
    pub(crate) save_at_exit: bool,
    /// The `avg_ttl` for `INFO` as of the last cron run, in milliseconds.
    pub(crate) mean_ttl: i64,
}

/// The line that Valkey 9 logs before loading a dataset.
pub(crate) const CLEANING_LOG_LINE: &str =
    "Cleaning slot migration log in anticipation of a load operation.";

/// Returns the summary that Redis 8.4 and later log after writing an RDB.
pub(crate) fn dump_summary(dump: &Dump) -> String {
    let keys = dump.keys.total_len();
    let bytes = dump.file_size();
    format!("BGSAVE done, {keys} keys saved, 0 keys skipped, {bytes} bytes written.")
}

impl Storage {
    /// Returns true if a child is writing an RDB.
    pub(crate) fn is_saving(&self) -> bool {
        self.saving_since().is_some()
    }

    /// Returns the start time of the running RDB save or diskless transfer, if any.
    pub(crate) fn saving_since(&self) -> Option<i64> {
        self.child_start_time(ChildTask::Save).or(self.child_start_time(ChildTask::Stream))
    }

    /// Returns the start time of the child that is running `task`, if any.
    pub(crate) fn child_start_time(&self, task: ChildTask) -> Option<i64> {
        self.child.as_ref().filter(|child| child.task == task).map(|child| child.started)
    }
}

impl Node {
    /// Takes an RDB snapshot of the keys.
    pub(crate) fn dump(&self, ctx: &Ctx<'_>) -> Dump {
        let mut keys = self.keys.without_journal();
        self.add_snapshot_metadata(ctx, &mut keys);
        let mut dump = Dump::new(keys);
        dump.open_slots = self.bus.open_slots_to_send();
        dump
    }

    /// Records the metadata of an RDB file in `keys`.
    fn add_snapshot_metadata(&self, ctx: &Ctx<'_>, keys: &mut Keyspace) {
        keys.saved_at = Some(ctx.now.secs());
        keys.format = Some(self.config.rdb_format());
        keys.is_multi_part = false;
        keys.position = self.replication.position_to_save();
        keys.imports = self.slot_migration.imports_to_save();
        keys.snapshot_replid = Some(self.replication.history.id);
    }

    /// Checks whether this server can load a file with these keys.
    pub(crate) fn check_format(&self, keys: &Keyspace) -> Result<(), LoadError> {
        keys.format.map_or(Ok(()), |format| self.config.rdb_loader().check_file(format, keys))
    }

    /// Exits at startup because the file on disk is unreadable. The file is left unchanged.
    fn exit_on_load_error(&mut self, ctx: &mut Ctx<'_>, found: Keyspace, error: LoadError) {
        let line = if self.config.appendonly {
            "Error reading the RDB base file of the AOF, AOF loading aborted"
        } else {
            FATAL_LOAD_ERROR.get(self.config.version.release())
        };
        warning!(self, ctx, "{error}");
        warning!(self, ctx, "{line}");
        self.process.disk.keys = Some(found);
        let is_aof = self.config.appendonly;
        self.exit_at_startup(ctx, FatalError::UnreadableData { is_aof, error });
    }

    /// Loads the keys found on disk, before the node serves any client (§13.3.11).
    pub(crate) fn load_dataset(&mut self, ctx: &mut Ctx<'_>) {
        self.server.storage.last_save = ctx.now.secs();
        self.keep_unused_file();

        // Older releases do not look into the directory that holds a multi-part append-only file.
        let uses_multi_part = AOF_IS_MULTI_PART.is_in(self.config.version.release());
        let ignored = self.process.disk.keys.take_if(|keys| keys.is_multi_part && !uses_multi_part);
        if let Some(ignored) = ignored {
            ctx.out.key_log.record_replacement(DropCause::FileIgnored, || ignored);
        }

        let Some(keys) = self.process.disk.keys.take() else {
            // A multi-part file starts with a base, even if there are no keys.
            self.server.storage.aof_base =
                if uses_multi_part { self.config.aof_base_format() } else { None };
            self.start_serving(ctx);
            return;
        };
        if let Err(error) = self.check_format(&keys) {
            self.exit_on_load_error(ctx, keys, error);
            return;
        }
        self.replication.set_synced(self.trusts_data_on_disk() && !keys.is_empty());

        let dump = Arc::new(Dump::new(keys));
        if self.config.appendonly {
            self.open_aof_at_start(ctx, &dump);
        } else {
            self.open_rdb_at_start(ctx, &dump);
        }
        self.load_at_startup(ctx, dump);
    }

    /// Returns true if the data on disk is assumed to belong to this node's shard. The files do not
    /// record which shard a replica's data came from.
    fn trusts_data_on_disk(&self) -> bool {
        !self.config.version.has(Rule::NoFailoverBeforeSync)
            || !self.in_cluster_mode()
            || self.bus.is_master()
    }

    fn open_aof_at_start(&mut self, ctx: &mut Ctx<'_>, dump: &Dump) {
        let storage = &mut self.server.storage;
        storage.rewritten_at = dump.keys.saved_at;
        storage.aof_base = dump.keys.format;
        storage.append_only_size = append_only::AofSize::from_dump(dump);

        if AOF_RECORDS_OFFSET.is_in(self.config.version.release()) {
            // The ID is not recorded, so the offset only affects the rank in an election.
            self.replication.history.offset = dump.keys.aof_offset;
        }
        self.begin_append_only_file(ctx, dump.ballast);
    }

    fn open_rdb_at_start(&mut self, ctx: &mut Ctx<'_>, dump: &Arc<Dump>) {
        self.log_start_of_load(ctx);
        self.log_rdb_metadata(ctx, &dump.keys);
        self.server.storage.rdb_file = Some(Arc::clone(dump));
    }

    fn log_start_of_load(&self, ctx: &mut Ctx<'_>) {
        if LOGS_CLEANING.is_in(self.config.version.release()) {
            notice!(self, ctx, "{CLEANING_LOG_LINE}");
        }
    }

    /// Logs the start of loading the append-only file.
    pub(crate) fn begin_append_only_file(&self, ctx: &mut Ctx<'_>, ballast: Ballast) {
        self.log_start_of_load(ctx);

        // The RDB preamble is present only after a rewrite.
        let Storage { rewritten_at, aof_base, .. } = self.server.storage;
        if rewritten_at.is_none() || aof_base.is_none() {
            return;
        }
        notice!(self, ctx, "Reading RDB preamble from AOF file...");
        self.log_rdb_header(ctx, rewritten_at, aof_base, ballast);
        notice!(self, ctx, "RDB has an AOF tail");
        notice!(self, ctx, "Reading the remaining AOF tail...");
    }

    /// Completes startup after the dataset has been loaded. The duration is that on the wall clock, so
    /// Redis logs a negative one if the clock was set back during the load.
    pub(crate) fn finish_startup_load(
        &mut self,
        ctx: &mut Ctx<'_>,
        dump: &Dump,
        elapsed_micros: i64,
    ) {
        let from = if self.config.appendonly { "append only file" } else { "disk" };
        let sign = if elapsed_micros < 0 { "-" } else { "" };
        let seconds = elapsed_micros.unsigned_abs() / 1_000_000;
        let millis = elapsed_micros.unsigned_abs() / 1_000 % 1_000;
        notice!(self, ctx, "DB loaded from {from}: {sign}{seconds}.{millis:03} seconds");

        let is_rdb = !self.config.appendonly;
        if is_rdb {
            if let Some(position) = dump.keys.position {
                self.resume_replication(ctx, position);
            }
            if self.is_master() {
                // Replicas that resync partially still have the keys that expired in the meantime.
                self.in_each_database(&mut |node| {
                    for key in node.drop_expired_keys(ctx) {
                        node.propagate_to_replicas(ctx, args([b"DEL".as_slice(), &key]));
                    }
                });
            }
        }
        self.start_serving(ctx);
    }

    /// Logs the metadata of an RDB file that is being loaded.
    pub(crate) fn log_rdb_metadata(&self, ctx: &mut Ctx<'_>, file: &Keyspace) {
        self.log_rdb_header(ctx, file.saved_at, file.format, file.ballast);
    }

    fn log_rdb_header(
        &self,
        ctx: &mut Ctx<'_>,
        saved_at: Option<i64>,
        format: Option<RdbFormat>,
        ballast: Ballast,
    ) {
        let age = saved_at.map_or(0, |saved_at| (ctx.now.secs() - saved_at).max(0));
        let version = format.map_or(self.config.version.release(), |format| format.release);
        let label = VERSION_LABEL.get(self.config.version.release());
        notice!(self, ctx, "Loading RDB produced by {label} {version}");
        notice!(self, ctx, "RDB age {age} seconds");
        let hundredths = (100 * (USED_MEM_AT_CREATION + ballast.bytes) + MEGABYTE / 2) / MEGABYTE;
        notice!(
            self,
            ctx,
            "RDB memory usage when created {}.{:02} Mb",
            hundredths / 100,
            hundredths % 100
        );
    }

    /// Replaces the keys with those in the RDB file (`DEBUG RELOAD`). Returns false if there is no
    /// file.
    pub(crate) fn load_file(&mut self, ctx: &mut Ctx<'_>) -> bool {
        self.end_jobs_for_reload(ctx);
        self.drop_dataset(ctx, DropCause::Reload);
        let Some(file) = self.server.storage.rdb_file.clone() else { return false };
        self.log_rdb_metadata(ctx, &file.keys);
        self.load_imports(ctx, &file.keys.imports);
        self.keys = file.keys.after_load();
        self.keys.end_journal();
        if self.is_master() {
            self.in_each_database(&mut |node| drop(node.drop_expired_keys(ctx)));
        }
        true
    }

    /// Removes and returns the expired keys, because a master skips them when it loads an RDB file.
    fn drop_expired_keys(&mut self, ctx: &mut Ctx<'_>) -> Vec<Vec<u8>> {
        let expired = self.expired_keys(ctx.now.millis());
        for key in &expired {
            self.keys.remove(key);
            ctx.out.key_log.record_change(&self.keys, key, WriteOrigin::Client);
        }
        expired
    }

    fn expired_keys(&self, now: Millis) -> Vec<Vec<u8>> {
        let past_deadline = self.keys.deadlines().take_while(|(deadline, _)| *deadline < now);
        past_deadline.map(|(_, key)| key.to_vec()).collect()
    }

    /// Writes the RDB file synchronously (`SAVE`).
    pub(crate) fn save(&mut self, ctx: &mut Ctx<'_>) {
        let dump = self.dump(ctx);
        self.block_for_save(ctx, &dump, DataTask::Save);
        self.replace_rdb_file(ctx, Arc::new(dump));

        let storage = &mut self.server.storage;
        storage.dirty = 0;
        storage.last_save = ctx.now.secs();
        notice!(self, ctx, "DB saved on disk");
    }

    /// Blocks the process for the time that it takes to write `dump` in the foreground.
    fn block_for_save(&self, ctx: &mut Ctx<'_>, dump: &Dump, task: DataTask) {
        let mut save_time = key_delay(dump.keys.total_len(), self.config.rdb_key_save_delay);
        if dump.file_size() >= MIN_TIMED_SAVE_BYTES || !dump.ballast.is_empty() {
            save_time = save_time + dump.ballast.time_to_save(dump.file_size());
        }
        if save_time > Span::ZERO {
            report_task(ctx, task, TaskStage::Started, save_time);
            ctx.out.effects.push(Effect::Sleep(save_time));
            report_task(ctx, task, TaskStage::Finished, save_time);
        }
    }

    /// Deletes all keys and returns how many there were. Watched and tracked keys are invalidated.
    pub(crate) fn empty_databases(&mut self) -> usize {
        self.touch_watched_keys();
        self.signal_flush();
        self.keys.clear()
    }

    /// Deletes all keys although no client has asked for it.
    pub(crate) fn drop_dataset(&mut self, ctx: &mut Ctx<'_>, cause: DropCause) {
        ctx.out.key_log.record_replacement(cause, || self.keys.clone());
        self.empty_databases();
    }

    /// Deletes the keys of a slot that this shard does not own, and returns how many there were.
    pub(crate) fn drop_slot(&mut self, ctx: &mut Ctx<'_>, slot: Slot) -> usize {
        ctx.out.key_log.record_slot_drop(&self.keys, slot, ctx.now.millis());
        self.keys.delete_slot(slot)
    }

    /// Like [`Node::empty_databases`], for the selected database only.
    pub(crate) fn empty_selected_db(&mut self) -> usize {
        self.touch_watched_keys_in_db();
        self.signal_flush();
        self.keys.clear_selected()
    }

    fn signal_flush(&mut self) {
        self.signal_group_consumers(|_, _, _| true);
        self.clients.invalidate_all();
        self.clients.memory_limit = None;
    }

    /// Marks all watched keys that exist as modified. Called before the dataset is flushed.
    pub(crate) fn touch_watched_keys(&mut self) {
        self.in_each_database(&mut Node::touch_watched_keys_in_db);
    }

    pub(crate) fn touch_watched_keys_in_db(&mut self) {
        for key in self.clients.watched_keys() {
            if self.keys.get(&key).is_some() {
                self.clients.touch_flushed_key(&key);
            }
        }
    }

    /// Saves the empty dataset after `FLUSHALL`, if save points are configured.
    pub(crate) fn flush_file(&mut self, ctx: &mut Ctx<'_>) {
        self.kill_save();
        if !self.config.save.is_empty() {
            let dirty = self.server.storage.dirty;
            self.save(ctx);
            self.server.storage.dirty = dirty;
        }
    }

    /// Reaps children, checks the save points and starts scheduled background jobs (§0.1.4).
    pub(crate) fn storage_cron(&mut self, ctx: &mut Ctx<'_>) {
        if self.has_abandoned_aof() {
            self.start_append_only(ctx);
        }
        if self.server.storage.child.is_none() && self.server.storage.rewrite_scheduled {
            self.server.storage.rewrite_scheduled = false;
            self.rewrite_append_only_file(ctx);
        } else if self.server.storage.child.is_some() {
            self.reap_child(ctx);
        } else {
            self.check_save_points(ctx);
        }
        if self.server.storage.child.is_none() && self.server.storage.save_scheduled {
            self.server.storage.save_scheduled = false;
            self.save_in_background(ctx);
        }
    }

    /// Returns true if `serverCron` has no persistence or expiry work until the next command or
    /// [save point](Node::next_save).
    pub(crate) fn is_storage_idle(&self) -> bool {
        let storage = &self.server.storage;
        let awaits_cron = match &storage.child {
            Some(child) => !child.is_running(),
            None => storage.rewrite_scheduled || storage.save_scheduled,
        };
        !awaits_cron
            && !self.has_abandoned_aof()
            && self.keys.expiring_count() == 0
            && !self.keys.has_field_deadlines()
            && !self.keys.uses_databases()
            && self.server.stats.expired_stale_ratio == 0
            && storage.mean_ttl == 0
    }

    /// Returns the time at which the next save point triggers, assuming no further changes.
    pub(crate) fn next_save(&self) -> Millis {
        let storage = &self.server.storage;
        let points = if storage.child.is_none() { &self.config.save[..] } else { &[] };
        let reached = points.iter().filter(|point| storage.dirty >= point.changes);
        let seconds = reached
            .map(|point| storage.last_save.saturating_add(point.seconds).saturating_add(1))
            .min();
        seconds.map_or(Millis(i64::MAX), |seconds| Millis(seconds.saturating_mul(1_000)))
    }

    fn check_save_points(&mut self, ctx: &mut Ctx<'_>) {
        let storage = &self.server.storage;
        let since = ctx.now.secs() - storage.last_save;
        let points = &self.config.save;
        let due = points
            .iter()
            .find(|point| storage.dirty >= point.changes && since > point.seconds)
            .copied();
        if let Some(point) = due {
            notice!(self, ctx, "{} changes in {} seconds. Saving...", point.changes, point.seconds);
            self.save_in_background(ctx);
        }
    }

    /// Deletes expired keys on a master. Redis samples keys and may need several cycles, whereas
    /// the simulator deletes all expired keys at once.
    pub(crate) fn active_expire(&mut self, ctx: &mut Ctx<'_>) {
        self.in_each_database(&mut |node| node.expire_selected_db(ctx));
    }

    /// Deletes the expired hash fields and keys of the selected database.
    fn expire_selected_db(&mut self, ctx: &mut Ctx<'_>) {
        if !self.server.active_expire {
            return;
        }
        let now = ctx.now.millis();
        let keys_with_ttl = self.keys.expiring_count();

        if self.keys.has_expired_fields(now) && self.is_master() {
            self.expire_fields(ctx);
        }

        // After the last TTL is gone, the cycle continues until its statistics have reached zero.
        if keys_with_ttl == 0
            && self.server.stats.expired_stale_ratio == 0
            && self.server.storage.mean_ttl == 0
        {
            return;
        }
        // Use the cluster role, because a replica that has just started does not have a master
        // configured yet.
        if !self.is_master() || self.clients.is_paused(now) {
            return;
        }

        let mut expired = self.expired_keys(now);
        expired.retain(|key| !self.is_incoming(Slot::of_key(key)));
        self.server.stats.update_stale_ratio(expired.len(), keys_with_ttl);
        if COUNTS_EXPIRY_AS_CHANGE.is_in(self.config.version.release()) {
            self.server.storage.dirty += expired.len() as u64;
        }
        for key in expired {
            self.expire(ctx, &key);
        }

        // The mean TTL is only tracked for database 0.
        if self.keys.selected() == 0 {
            self.server.storage.mean_ttl =
                self.keys.mean_deadline().map_or(0, |deadline| (deadline - now).0.max(0));
        }
    }

    /// Writes the RDB file just before the process exits (Appendix B.1).
    pub(crate) fn save_final_snapshot(&mut self, ctx: &mut Ctx<'_>) {
        notice!(self, ctx, "Saving the final RDB snapshot before exiting.");

        // The keys no longer change, so they serve as the file without being copied.
        let mut keys = std::mem::take(&mut self.keys);
        self.add_snapshot_metadata(ctx, &mut keys);
        let dump = Dump::new(keys);
        self.block_for_save(ctx, &dump, DataTask::FinalSave);
        if self.has_slow_disk() {
            // The process may be killed after the rename, and before it exits.
            self.replace_rdb_file(ctx, Arc::new(Dump::new(dump.keys.without_journal())));
        }

        if LOGS_DUMP_SUMMARY.is_in(self.config.version.release()) {
            notice!(self, ctx, "{}", dump_summary(&dump));
        }
        notice!(self, ctx, "DB saved on disk");
        self.server.storage.save_at_exit = true;
        self.keys = dump.keys;
    }

    /// Deletes the RDB file of a full resync if `rdb-del-sync-files` applies. `purpose` is the part
    /// of the log line that describes the file.
    pub(crate) fn delete_sync_file(&mut self, ctx: &mut Ctx<'_>, purpose: &str) {
        if self.config.deletes_sync_files() && self.server.storage.rdb_file.is_some() {
            self.server.storage.rdb_file = None;
            notice!(self, ctx, "Removing the RDB file {purpose}");
        }
    }

    /// Returns the config file that the next process will read, including any `CONFIG REWRITE`
    /// changes.
    #[must_use]
    pub fn config_file(&self) -> &Config {
        &self.server.config_file
    }

    /// Edits the config file, which does not affect this process.
    ///
    /// # Errors
    /// See [`Config::edit_file`].
    pub fn edit_config_file(&mut self, edit: &ConfigEdit) -> Result<(), ConfigError> {
        let file = &mut self.server.config_file;
        file.edit_file(edit)?;
        if edit.is_for("appendonly") {
            self.server.edited_appendonly = Some(file.appendonly);
        }

        // CONFIG REWRITE starts from the lines that are on disk.
        self.config.lines.clone_from(&file.lines);
        Ok(())
    }

    /// Returns the reason why the next process will load another data file than this one writes.
    #[must_use]
    pub fn data_file_switch(&self) -> Option<DropCause> {
        if self.config.appendonly == self.config_file().appendonly {
            None
        } else if self.server.edited_appendonly == Some(self.config_file().appendonly) {
            Some(DropCause::ConfigEdited)
        } else {
            Some(DropCause::ConfigNotRewritten)
        }
    }
}

#[cfg(test)]
mod tests;
