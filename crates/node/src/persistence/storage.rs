//! What of a node's keys is on disk, and how it gets there (Appendix B.1, §12.4, §13.3).
//!
//! With `appendonly yes` every change is in the append-only file before any client or replica hears of it, so all
//! keys survive the process. Without, what survives is the last RDB file, written by SAVE, BGSAVE, a save point,
//! FLUSHALL, or at shutdown.
//!
//! What a failure of the power leaves is in [`append_only`], how a process
//! gets its keys back in [`loading`](crate::persistence::loading), and what child processes do in
//! [`child`](crate::persistence::child).

use std::sync::Arc;

use crate::Node;
use crate::config::Config;
use crate::effect::end::Death;
use crate::effect::{Ctx, Effect, Exit};
use crate::persistence::append_only::{self, Syncs};
use crate::persistence::child::{Child, ChildTask, LOGS_DUMP_SUMMARY};
use crate::persistence::loading::{Loading, key_delay};
use sim_store::keys::dump::Dump;
use sim_store::keys::keyspace::Keyspace;
use sim_store::keys::position::ReplicationId;
use sim_store::rules::{Rule, Since};
use sim_store::time::{Millis, Span};

const LOGS_CLEANING: Since = Since::valkey(9, 0);
const SAVES_NODES_CONF_AT_EXIT: Since = Since::valkey(8, 0);
const WAITS_FOR_REPLICAS_AT_EXIT: Since = Since::redis(7, 0);
pub(crate) const LUA_IS_A_MODULE: Since = Since::valkey(9, 1);

/// What is on disk and what is not yet.
#[derive(Debug, Clone, Default)]
pub struct Storage {
    /// Changes since the last save.
    pub dirty: u64,
    /// When the keys were last saved, in Unix seconds; at first the start of the process.
    pub last_save: i64,
    /// How long the last background save took, in seconds, if there was one.
    pub last_duration: Option<i64>,
    /// How long the last rewrite of the append-only file took, in seconds, if there was one.
    pub last_rewrite_duration: Option<i64>,
    /// The RDB file.
    pub(crate) file: Option<Arc<Dump>>,
    pub(crate) child: Option<Child>,
    pub(super) save_scheduled: bool,
    pub(crate) rewrite_scheduled: bool,
    /// When the append-only file was last rewritten, in Unix seconds, if it ever was.
    pub(super) rewritten_at: Option<i64>,
    pub(super) syncs: Syncs,
    pub(crate) append_only_size: append_only::Size,
    save_at_exit: bool,
    /// INFO's `avg_ttl` as of the last tick, in milliseconds.
    pub(crate) mean_ttl: i64,
}

/// What SHUTDOWN saves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WhatToSave {
    /// Everything, if save points are configured.
    Configured,
    /// SHUTDOWN SAVE
    Everything,
    /// SHUTDOWN NOSAVE
    Nothing,
}

/// What Valkey 9 says before it loads a data set.
pub(crate) const CLEANING: &str =
    "Cleaning slot migration log in anticipation of a load operation.";

/// What is said of a data set that was written, since Redis 8.4.
pub(crate) fn dump_is_done(dump: &Dump) -> String {
    let (keys, bytes) = (dump.keys.len(), dump.bytes());
    format!("BGSAVE done, {keys} keys saved, 0 keys skipped, {bytes} bytes written.")
}

impl Storage {
    /// Whether a child process is saving.
    pub(crate) fn is_saving(&self) -> bool {
        self.saving_since().is_some()
    }

    /// Since when a child process is saving, be it to a file or to replicas, if one does.
    pub(crate) fn saving_since(&self) -> Option<i64> {
        self.running(ChildTask::Save).or(self.running(ChildTask::Stream))
    }

    /// Since when a child process does this, if one does.
    pub(crate) fn running(&self, task: ChildTask) -> Option<i64> {
        self.child.as_ref().filter(|child| child.task == task).map(|child| child.started)
    }
}

impl Node {
    /// My keys as an RDB file.
    pub(crate) fn dump(&self, ctx: &Ctx<'_>) -> Dump {
        let mut keys = self.keys.without_journal();
        keys.saved_at = Some(ctx.now.secs());
        keys.position = self.replication.position_to_save();
        keys.copied_in = Some(self.replication.history.id);
        let mut dump = Dump::new(keys);
        dump.open_slots = self.bus.open_slots_to_send();
        dump
    }

    /// Takes over the keys that were found on disk, before the node answers any client (§13.3.11).
    pub(crate) fn load_dataset(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now.secs();
        self.server.storage.last_save = now;
        let Some(found) = self.process.disk.keys.take() else { return self.serve(ctx) };
        // Whose data a replica has, the disk does not say.
        let is_known = !self.config.version.has(Rule::EmptyReplicasWait)
            || !self.in_cluster_mode()
            || self.bus.is_master();
        self.replication.set_synced(is_known && !found.is_empty());
        let dump = Arc::new(Dump::new(found));
        if self.config.appendonly {
            self.server.storage.rewritten_at = dump.keys.saved_at;
            self.server.storage.append_only_size = append_only::Size::found(&dump);
            self.begin_append_only_file(ctx);
        } else {
            if LOGS_CLEANING.is_in(self.config.version.release()) {
                notice!(self, ctx, "{CLEANING}");
            }
            self.tell_of_file(ctx, dump.keys.saved_at.unwrap_or(now));
            self.server.storage.file = Some(Arc::clone(&dump));
        }
        self.load_at_start(ctx, dump);
    }

    /// An append-only file that was ever rewritten begins with an RDB file.
    pub(crate) fn begin_append_only_file(&self, ctx: &mut Ctx<'_>) {
        let Some(rewritten) = self.server.storage.rewritten_at else { return };
        notice!(self, ctx, "Reading RDB preamble from AOF file...");
        self.tell_of_file(ctx, rewritten);
        notice!(self, ctx, "RDB has an AOF tail");
        notice!(self, ctx, "Reading the remaining AOF tail...");
    }

    /// The keys that were found on disk are there.
    pub(crate) fn loaded_at_start(&mut self, ctx: &mut Ctx<'_>, dump: &Dump, took: Span) {
        let from = if self.config.appendonly { "append only file" } else { "disk" };
        let (seconds, millis) = (took.as_millis() / 1_000, took.as_millis() % 1_000);
        notice!(self, ctx, "DB loaded from {from}: {seconds}.{millis:03} seconds");
        if !self.config.appendonly {
            if let Some(position) = dump.keys.position.filter(|_| !self.is_master()) {
                self.resume_replication(ctx, position);
            }
            if self.is_master() {
                self.drop_dead_keys(ctx.now.millis());
            }
        }
        self.serve(ctx);
    }

    /// What an RDB file says of itself while it is being loaded.
    pub(crate) fn tell_of_file(&self, ctx: &mut Ctx<'_>, saved: i64) {
        let age = (ctx.now.secs() - saved).max(0);
        let version = self.config.version;
        notice!(self, ctx, "Loading RDB produced by version {version}");
        notice!(self, ctx, "RDB age {age} seconds");
        notice!(self, ctx, "RDB memory usage when created 2.58 Mb");
    }

    /// Puts the keys of the RDB file in the place of mine, if there is one (DEBUG RELOAD).
    pub(crate) fn load_file(&mut self, ctx: &mut Ctx<'_>) -> bool {
        self.empty_keys();
        let Some(file) = self.server.storage.file.clone() else { return false };
        self.tell_of_file(ctx, file.keys.saved_at.unwrap_or(ctx.now.secs()));
        self.keys = file.keys.loaded();
        self.keys.end_journal();
        if self.is_master() {
            self.drop_dead_keys(ctx.now.millis());
        }
        true
    }

    /// A master does not load keys from an RDB file whose time has come.
    fn drop_dead_keys(&mut self, now: Millis) {
        for key in self.dead_keys(now) {
            self.keys.remove(&key);
        }
    }

    fn dead_keys(&self, now: Millis) -> Vec<Vec<u8>> {
        let dead = self.keys.deadlines().take_while(|(deadline, _)| *deadline < now);
        dead.map(|(_, key)| key.to_vec()).collect()
    }

    /// Writes the RDB file while all clients wait (SAVE).
    pub(crate) fn save(&mut self, ctx: &mut Ctx<'_>) {
        let takes = key_delay(self.keys.len(), self.config.rdb_key_save_delay);
        if takes > Span::ZERO {
            ctx.out.effects.push(Effect::Sleep(takes));
        }
        self.write_file(ctx);
        let storage = &mut self.server.storage;
        storage.dirty = 0;
        storage.last_save = ctx.now.secs();
        notice!(self, ctx, "DB saved on disk");
    }

    fn write_file(&mut self, ctx: &Ctx<'_>) {
        self.server.storage.file = Some(Arc::new(self.dump(ctx)));
    }

    /// Deletes all keys, as clients notice that watch them; returns how many there were.
    pub(crate) fn empty_keys(&mut self) -> usize {
        self.touch_watched_keys();
        self.clients.tracked.note_flush();
        self.keys.clear()
    }

    /// All keys are about to go: clients that watch one notice it.
    pub(crate) fn touch_watched_keys(&mut self) {
        for key in self.clients.watched_keys() {
            if self.keys.get(&key).is_some() {
                self.clients.touch(&key);
            }
        }
    }

    /// FLUSHALL also empties the file, if there are save points.
    pub(crate) fn flush_file(&mut self, ctx: &mut Ctx<'_>) {
        self.kill_save();
        if !self.config.save.is_empty() {
            let dirty = self.server.storage.dirty;
            self.save(ctx);
            self.server.storage.dirty = dirty;
        }
    }

    /// Children that have ended, save points, and what was put off (§0.1.4).
    pub(crate) fn storage_cron(&mut self, ctx: &mut Ctx<'_>) {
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
            self.save_in_background(ctx, false);
        }
    }

    /// Whether `serverCron` has nothing to do for keys and files until a client sends something, or the keys are
    /// [saved](Node::next_save).
    pub(crate) fn keeps_files_as_they_are(&self) -> bool {
        let storage = &self.server.storage;
        !self.config.appendonly
            && storage.child.is_none()
            && !storage.rewrite_scheduled
            && !storage.save_scheduled
            && self.keys.expiring() == 0
            && self.server.stats.stale == 0
            && storage.mean_ttl == 0
    }

    /// When the first save point is reached, if no key is changed until then.
    pub(crate) fn next_save(&self) -> Millis {
        let storage = &self.server.storage;
        let reached = self.config.save.iter().filter(|point| storage.dirty >= point.changes);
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
            self.save_in_background(ctx, false);
        }
    }

    /// Deletes keys whose time has come, on a master. Redis deletes a sample at a time and may take
    /// some more ticks; here all go at once.
    pub(crate) fn active_expire(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now.millis();
        let expiring = self.keys.expiring();
        if self.server.active_expire && self.keys.has_dead_fields(now) && self.is_master() {
            self.expire_fields(ctx);
        }
        if !self.server.active_expire
            || (expiring == 0 && self.server.stats.stale == 0 && self.server.storage.mean_ttl == 0)
            // By its place in the cluster: right after its start a replica has no master to ask yet.
            || !self.is_master()
            || self.clients.is_paused(now)
        {
            return;
        }
        let dead = self.dead_keys(now);
        self.server.stats.note_stale(dead.len(), expiring);
        for key in dead {
            self.expire(ctx, &key);
        }
        let mean = self.keys.mean_deadline().map_or(0, |mean| (mean - now).0.max(0));
        self.server.storage.mean_ttl = mean;
    }

    /// Saves what is to be saved before the process ends (Appendix B.1).
    pub(crate) fn prepare_for_shutdown(&mut self, ctx: &mut Ctx<'_>, what: WhatToSave) {
        warning!(self, ctx, "User requested shutdown...");
        self.count_replicas_in_sync(ctx);
        if let Some(child) = self.server.storage.child.take() {
            let line = match child.task {
                ChildTask::Save | ChildTask::Stream | ChildTask::Slots => {
                    "There is a child saving an .rdb. Killing it!"
                }
                ChildTask::Rewrite => "There is a child rewriting the AOF. Killing it!",
            };
            warning!(self, ctx, "{line}");
        }
        if self.config.appendonly {
            notice!(self, ctx, "Calling fsync() on the AOF file.");
        }
        let release = self.config.version.release();
        let saves = match what {
            // What is not all there is not saved.
            _ if self.is_loading() => false,
            WhatToSave::Configured => !self.config.save.is_empty(),
            WhatToSave::Everything => true,
            WhatToSave::Nothing => false,
        };
        if saves {
            notice!(self, ctx, "Saving the final RDB snapshot before exiting.");
            if LOGS_DUMP_SUMMARY.is_in(release) {
                let text = dump_is_done(&self.dump(ctx));
                notice!(self, ctx, "{text}");
            }
            notice!(self, ctx, "DB saved on disk");
            self.server.storage.save_at_exit = true;
            self.keys.saved_at = Some(ctx.now.secs());
            self.keys.position = self.replication.position_to_save();
            self.keys.copied_in = Some(self.replication.history.id);
        }
        let kept = |name| self.config.get(name).unwrap_or_default();
        if kept("daemonize") == "yes" || !kept("pidfile").is_empty() {
            notice!(self, ctx, "Removing the pid file.");
        }
        self.appoint_successor(ctx);
        if self.in_cluster_mode() && SAVES_NODES_CONF_AT_EXIT.is_in(release) {
            notice!(self, ctx, "Saving the cluster configuration file before exiting.");
            self.bus.save_config(ctx, true);
        }
        if LUA_IS_A_MODULE.is_in(release) {
            notice!(self, ctx, "Module lua unloaded");
        }
        warning!(self, ctx, "Redis is now ready to exit, bye bye...");
    }

    /// Since Redis 7.0 a process that ends waits until its replicas have everything. That takes no time here.
    fn count_replicas_in_sync(&self, ctx: &mut Ctx<'_>) {
        let replicas = self.replication.replicas.len();
        if replicas > 0 && WAITS_FOR_REPLICAS_AT_EXIT.is_in(self.config.version.release()) {
            let online = self.replication.online().count();
            notice!(self, ctx, "{online} of {replicas} replicas are in sync when shutting down.");
        }
    }

    /// SIGTERM, at the next `serverCron` (Appendix B.1).
    pub(crate) fn terminate(&mut self, ctx: &mut Ctx<'_>) {
        self.prepare_for_shutdown(ctx, WhatToSave::Configured);
        ctx.out.effects.push(Effect::Exit(Exit::Shutdown));
    }

    /// The keys that the next process on the same disk will find, if this one ends in this way.
    #[must_use]
    pub fn surviving_keys(self, death: Death) -> Option<Keyspace> {
        if self.process.disk.keys.is_some() {
            // They were not even read.
            return self.process.disk.keys;
        }
        if self.config.appendonly {
            let copied_in = self.written_in();
            let written = match self.loading {
                Some(loading) => loading.into_surviving_keys(),
                None => self.keys,
            };
            let mut keys = match death {
                Death::PowerFailure(now) if !self.server.storage.syncs.is_written_back(now) => {
                    written.rolled_back()
                }
                _ => written,
            };
            keys.end_journal();
            keys.position = None;
            keys.copied_in = copied_in;
            keys.saved_at = self.server.storage.rewritten_at;
            return Some(keys);
        }
        if death == Death::Shutdown && self.server.storage.save_at_exit {
            return Some(self.keys);
        }
        self.server.storage.file.map(|file| Arc::unwrap_or_clone(file).keys)
    }

    /// The keys that a copy of my files would hold now.
    #[must_use]
    pub fn keys_on_disk(&self) -> Option<Keyspace> {
        let storage = &self.server.storage;
        if self.process.disk.keys.is_some() {
            return self.process.disk.keys.clone();
        }
        match self.config.appendonly {
            true => {
                let written = self.loading.as_ref().map_or(&self.keys, Loading::keys_on_disk);
                let mut keys = written.without_journal();
                keys.saved_at = storage.rewritten_at;
                keys.copied_in = self.written_in();
                Some(keys)
            }
            false => storage.file.as_ref().map(|file| file.keys.clone()),
        }
    }

    /// The replication history that the append-only file is of: mine, once I have loaded it.
    fn written_in(&self) -> Option<ReplicationId> {
        let at_start = self.loading.as_ref().filter(|loading| loading.is_at_start());
        match at_start {
            Some(loading) => loading.keys_on_disk().copied_in,
            None => Some(self.replication.history.id),
        }
    }

    /// The configuration file that the next process will read: the one that this process read, or
    /// what CONFIG REWRITE made of it.
    #[must_use]
    pub fn config_file(&self) -> &Config {
        &self.server.config_file
    }
}

#[cfg(test)]
mod tests;
