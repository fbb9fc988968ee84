//! Forked children that save the dataset in the background, one at a time.
//!
//! A child works on a snapshot taken at the fork. It logs its final lines when it exits, and the
//! next `serverCron` reaps it (§0.1.4). A saved RDB is then sent to any replicas that are waiting
//! for it (A.9).

use std::sync::Arc;

use crate::Node;
use crate::effect::{Ctx, Effect};
use crate::persistence::loading::key_delay;
use crate::persistence::storage::{AOF_IS_MULTI_PART, dump_summary};
use sim_core::text::{Level, Role};
use sim_core::{ByRelease, Since, Span};
use sim_store::keys::Dump;
use sim_store::keys::rdb::RdbFormat;

pub(super) const LOGS_DUMP_SUMMARY: Since = Since::redis(8, 4);
const STREAM_TARGET: ByRelease<&str> = ByRelease(
    "",
    &[
        (Since::redis(8, 0), " to replica socket"),
        (Since::valkey(8, 0), " to pipe through parent process"),
    ],
);
const SAVE_CHILD_MEMORY: ByRelease<&str> = ByRelease(
    "RDB: 0 MB of memory used by copy-on-write",
    &[(Since::redis(7, 0), "Fork CoW for RDB: current 0 MB, peak 0 MB, average 0 MB")],
);
const REWRITE_CHILD_MEMORY: ByRelease<&str> = ByRelease(
    "AOF rewrite: 0 MB of memory used by copy-on-write",
    &[(Since::redis(7, 0), "Fork CoW for AOF rewrite: current 0 MB, peak 0 MB, average 0 MB")],
);
const SLOTS_CHILD_MEMORY: ByRelease<&str> = ByRelease(
    "Fork CoW for RDB: current 0 MB, peak 0 MB, average 0 MB",
    &[(Since::VALKEY, "Fork CoW for Slot migration: current 0 MB, peak 0 MB, average 0 MB")],
);

/// A child process that is running or has not been reaped yet.
#[derive(Debug, Clone)]
pub(crate) struct Child {
    pid: u32,
    pub(crate) task: ChildTask,
    /// The Unix time of the fork, in seconds.
    pub(crate) started: i64,
    dirty_at_start: u64,
    /// The snapshot that the child is saving, or `None` if it rewrites an enabled AOF.
    pub(crate) dump: Option<Arc<Dump>>,
    end: Option<ChildStatus>,
}

impl Child {
    pub(crate) fn pid(&self) -> u32 {
        self.pid
    }

    pub(crate) fn is_running(&self) -> bool {
        self.end.is_none()
    }
}

/// The exit status of a child that has not been reaped yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ChildStatus {
    /// The child completed its task.
    Done,
    /// The parent killed the child.
    Killed,
}

/// The task of a child process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChildTask {
    /// Writes an RDB file.
    Save,
    /// Streams an RDB to replicas for a diskless sync.
    Stream,
    /// Streams the keys of some slots for an atomic slot migration.
    Slots,
    /// Rewrites the append-only file.
    Rewrite,
}

/// Whether a background job was started, scheduled or rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartOutcome {
    Started,
    Scheduled,
    Rejected,
}

/// The minimum and maximum fixed cost of a background save, measured with an empty dataset.
const SAVE_BASE_COST: (Span, Span) = (Span::micros(1_200), Span::micros(2_600));
/// The minimum and maximum fixed cost of an AOF rewrite, based on measurements. This includes the
/// 20 ms that the child spends waiting for the last changes from the parent.
const REWRITE_BASE_COST: (Span, Span) = (Span::millis(25), Span::millis(30));
/// The time that a streaming child takes to exit after it has sent everything.
const CHILD_EXIT_DELAY: Span = Span::micros(300);

impl Node {
    fn fork(&mut self, ctx: &mut Ctx<'_>, task: ChildTask) -> u32 {
        let dump = Arc::new(self.dump(ctx));
        self.fork_with(ctx, task, dump).0
    }

    /// Forks a child for an atomic slot migration. Returns its PID and its startup time.
    pub(crate) fn fork_for_slots(&mut self, ctx: &mut Ctx<'_>, dump: Arc<Dump>) -> (u32, Span) {
        self.fork_with(ctx, ChildTask::Slots, dump)
    }

    /// Forks a child that writes `dump`. Returns its PID and its startup time.
    fn fork_with(&mut self, ctx: &mut Ctx<'_>, task: ChildTask, dump: Arc<Dump>) -> (u32, Span) {
        let is_rewrite = task == ChildTask::Rewrite;
        let (min_startup, max_startup) =
            if is_rewrite { REWRITE_BASE_COST } else { SAVE_BASE_COST };
        let startup_time = self.process.loop_rng.span(min_startup, max_startup);
        let mut write_time = dump.ballast.time_to_save(dump.file_size())
            + key_delay(dump.keys.total_len(), self.config.rdb_key_save_delay);
        if is_rewrite {
            write_time = write_time + self.child_fsync_time(ctx, 1);
        } else if task == ChildTask::Save {
            write_time = write_time + self.child_fsync_time(ctx, 1 + self.rdb_directory_fsyncs());
        }

        self.server.stats.forks += 1;
        self.process.forks += 1;
        let pid = self.process.pid + self.process.forks;

        let storage = &mut self.server.storage;
        if is_rewrite {
            storage.append_only_size.begin_rewrite(&dump, self.replication.history.offset);
        }
        storage.child = Some(Child {
            pid,
            task,
            started: ctx.now.secs(),
            dirty_at_start: storage.dirty,
            dump: if is_rewrite && self.config.appendonly { None } else { Some(dump) },
            end: None,
        });

        match task {
            ChildTask::Save | ChildTask::Rewrite => {
                ctx.out.effects.push(Effect::Fork { pid, duration: startup_time + write_time });
            }
            ChildTask::Stream => self.begin_stream(ctx, startup_time),
            // The slot migration schedules the child's output itself.
            ChildTask::Slots => {}
        }
        (pid, startup_time)
    }

    /// Forks a child that streams the dataset to replicas in the given format.
    pub(crate) fn stream_in_background(&mut self, ctx: &mut Ctx<'_>, format: RdbFormat) {
        let mut dump = self.dump(ctx);
        dump.keys.format = Some(format);
        let (pid, _) = self.fork_with(ctx, ChildTask::Stream, Arc::new(dump));
        let target = STREAM_TARGET.get(self.config.version.release());
        notice!(self, ctx, "Background RDB transfer started by pid {pid}{target}");

        // An older format may have no encoding for some of the keys.
        if format != self.config.rdb_format() && !format.can_store(&self.keys) {
            let text = format!("Can't store key (db 0) in RDB version {}", format.version);
            self.child_log(ctx, pid, &text);
            self.kill_save();
        }
    }

    /// Lets the streaming child exit once it has sent the whole dataset.
    pub(crate) fn release_stream_child(&mut self, ctx: &mut Ctx<'_>) {
        let Some(child) = self.server.storage.child.as_ref() else { return };
        let pid = child.pid;
        if let Some(dump) = &child.dump
            && LOGS_DUMP_SUMMARY.is_in(self.config.version.release())
        {
            self.child_log(ctx, pid, &dump_summary(dump));
        }
        self.child_log(ctx, pid, SAVE_CHILD_MEMORY.get(self.config.version.release()));
        ctx.out.effects.push(Effect::Fork { pid, duration: CHILD_EXIT_DELAY });
    }

    /// Lets the slot migration child exit once it has sent all keys.
    pub(crate) fn release_slots_child(&mut self, ctx: &mut Ctx<'_>) {
        let Some(child) = self.server.storage.child.as_ref() else { return };
        let pid = child.pid;
        self.child_log(ctx, pid, SLOTS_CHILD_MEMORY.get(self.config.version.release()));
        ctx.out.effects.push(Effect::Fork { pid, duration: CHILD_EXIT_DELAY });
    }

    /// Starts a `BGSAVE`, or queues it if another child is running.
    pub(crate) fn save_or_schedule(&mut self, ctx: &mut Ctx<'_>) -> StartOutcome {
        if self.server.storage.child.is_some() {
            self.server.storage.save_scheduled = true;
            return StartOutcome::Scheduled;
        }
        self.save_in_background(ctx)
    }

    /// Starts a `BGSAVE`, unless another child is running.
    pub(crate) fn save_in_background(&mut self, ctx: &mut Ctx<'_>) -> StartOutcome {
        if self.server.storage.child.is_some() {
            return StartOutcome::Rejected;
        }
        let pid = self.fork(ctx, ChildTask::Save);
        notice!(self, ctx, "Background saving started by pid {pid}");
        StartOutcome::Started
    }

    /// Starts a `BGREWRITEAOF`, or schedules it if a save is running.
    pub(crate) fn rewrite_append_only_file(&mut self, ctx: &mut Ctx<'_>) -> StartOutcome {
        match self.server.storage.child.as_ref().map(|child| child.task) {
            Some(ChildTask::Rewrite) => return StartOutcome::Rejected,
            Some(ChildTask::Save | ChildTask::Stream | ChildTask::Slots) => {
                self.server.storage.rewrite_scheduled = true;
                return StartOutcome::Scheduled;
            }
            None => {}
        }
        if AOF_IS_MULTI_PART.is_in(self.config.version.release()) {
            self.write_postponed();
        }
        self.block_for_new_incremental_file(ctx);
        let pid = self.fork(ctx, ChildTask::Rewrite);
        notice!(self, ctx, "Background append only file rewriting started by pid {pid}");
        StartOutcome::Started
    }

    /// Starts the rewrite that creates the append-only file (`startAppendOnly`).
    pub(crate) fn start_append_only(&mut self, ctx: &mut Ctx<'_>) {
        // A rewrite that began while the file was disabled lacks the writes since then.
        self.kill_rewrite(ctx);
        self.server.storage.awaits_first_rewrite = true;
        self.rewrite_append_only_file(ctx);
    }

    /// Closes an enabled append-only file, and cancels its rewrite (`stopAppendOnly`).
    pub(crate) fn stop_append_only(&mut self, ctx: &mut Ctx<'_>) {
        self.close_aof();
        self.server.storage.awaits_first_rewrite = false;
        self.server.storage.rewrite_scheduled = false;
        self.kill_rewrite(ctx);
    }

    /// Handles a child's exit by committing its file and writing its final log lines.
    pub(crate) fn child_exit(&mut self, ctx: &mut Ctx<'_>, pid: u32) {
        // Ignore the scheduled exit of a child that has been killed in the meantime.
        let Some(child) = &mut self.server.storage.child else { return };
        if child.pid != pid || !child.is_running() {
            return;
        }
        child.end = Some(ChildStatus::Done);

        match child.task {
            ChildTask::Save => {
                self.server.storage.rdb_file.clone_from(&child.dump);
                self.child_log(ctx, pid, "DB saved on disk");
                self.child_log(ctx, pid, SAVE_CHILD_MEMORY.get(self.config.version.release()));
            }
            // These children already logged their final lines when they finished sending.
            ChildTask::Stream | ChildTask::Slots => {}
            ChildTask::Rewrite => {
                self.server.storage.rewritten_at = Some(child.started);
                self.server.storage.aof_base = self.config.aof_base_format();
                self.aof_rewrite_done(ctx.now);
                notice!(self, ctx, "AOF rewrite child asks to stop sending diffs.");
                for text in [
                    "Parent agreed to stop sending diffs. Finalizing AOF...",
                    "Concatenating 0.00 MB of AOF diff received from parent.",
                    "SYNC append only file rewrite performed",
                    REWRITE_CHILD_MEMORY.get(self.config.version.release()),
                ] {
                    self.child_log(ctx, pid, text);
                }
            }
        }
    }

    fn child_log(&self, ctx: &mut Ctx<'_>, pid: u32, text: &str) {
        self.log_as(ctx, Role::Fork(pid), Level::Notice, format_args!("{text}"));
    }

    /// Reaps a child that has exited, and starts any save that was waiting for it.
    pub(crate) fn reap_child(&mut self, ctx: &mut Ctx<'_>) {
        let Some(child) = self.server.storage.child.take_if(|child| !child.is_running()) else {
            return;
        };

        match child.task {
            ChildTask::Save => self.save_ended(ctx, child),
            ChildTask::Stream => self.stream_ended(ctx, &child),
            ChildTask::Slots => self.slots_child_ended(ctx, child.end == Some(ChildStatus::Done)),
            ChildTask::Rewrite => self.rewrite_ended(ctx, &child),
        }
        self.start_pending_save(ctx);
    }

    fn save_ended(&mut self, ctx: &mut Ctx<'_>, child: Child) {
        let now = ctx.now.secs();
        let storage = &mut self.server.storage;
        storage.last_duration = Some(now - child.started);
        if child.end == Some(ChildStatus::Killed) {
            warning!(self, ctx, "Background saving terminated by signal 10");
            self.drop_replicas_without_dump(ctx);
            return;
        }

        // The changes since the fork are not in the file.
        storage.dirty = storage.dirty.saturating_sub(child.dirty_at_start);
        storage.last_save = now;
        notice!(self, ctx, "Background saving terminated with success");
        if let Some(dump) = child.dump {
            self.send_dump(ctx, &dump);
        }
    }

    fn stream_ended(&mut self, ctx: &mut Ctx<'_>, child: &Child) {
        self.server.storage.last_duration = Some(ctx.now.secs() - child.started);
        if child.end == Some(ChildStatus::Killed) {
            warning!(self, ctx, "Background transfer terminated by signal 10");
            return self.drop_replicas_without_dump(ctx);
        }
        notice!(self, ctx, "Background RDB transfer terminated with success");
        self.await_first_acks(ctx);
    }

    fn rewrite_ended(&mut self, ctx: &mut Ctx<'_>, child: &Child) {
        self.server.storage.last_rewrite_duration = Some(ctx.now.secs() - child.started);
        self.server.storage.append_only_size.end_rewrite();
        notice!(self, ctx, "Background AOF rewrite terminated with success");
        self.block_for_new_base_file(ctx);
        self.replace_aof(child.dump.as_deref());
        for line in [
            "Residual parent diff successfully flushed to the rewritten AOF (0.00 MB)",
            "Background AOF rewrite finished successfully",
        ] {
            notice!(self, ctx, "{line}");
        }
    }

    /// Kills the child that is saving the dataset, if it is still running. The next cron run reaps
    /// the child as usual.
    pub(crate) fn kill_save(&mut self) {
        let child = self.server.storage.child.as_mut();
        if let Some(child) = child.filter(|child| child.task != ChildTask::Rewrite) {
            child.end.get_or_insert(ChildStatus::Killed);
        }
    }

    /// Kills and reaps the AOF rewrite child, if there is one.
    pub(crate) fn kill_rewrite(&mut self, ctx: &mut Ctx<'_>) {
        let killed = self.server.storage.child.take_if(|child| child.task == ChildTask::Rewrite);
        if let Some(child) = killed {
            notice!(self, ctx, "Killing running AOF rewrite child: {}", child.pid);
        }
    }

    /// Kills a running `BGSAVE`, because the dataset being saved is about to be replaced with the
    /// master's dataset (A.9).
    pub(crate) fn kill_save_before_load(&mut self, ctx: &mut Ctx<'_>) {
        let Some(child) = &self.server.storage.child else { return };
        if child.task != ChildTask::Save {
            return;
        }

        let pid = child.pid;
        let master = self.master_term().lower;
        notice!(
            self,
            ctx,
            "Replica is about to load the RDB file received from the {master}, but there is a \
             pending RDB child running. Killing process {pid} and removing its temp file to \
             avoid any race"
        );
        self.kill_save();
    }
}
