//! Fsync policy for the append-only file, which determines what survives a power failure.
//!
//! A write reaches the file before any client or replica sees it, so it survives a process crash,
//! unless a slow background fsync has postponed it. Only synced data survives a power failure:
//!
//! - `always`: every write is synced.
//! - `everysec`: the first event loop iteration in each wall-clock second syncs the file.
//! - `no`: only what the kernel has written back by itself survives.

mod size;
mod slow_fsync;

pub(crate) use size::AofSize;

use crate::Node;
use crate::config::setting::AppendFsync;
use crate::effect::end::Termination;
use crate::effect::{Ctx, Effect};
use crate::persistence::append_only::slow_fsync::SlowFsync;
use sim_core::{Span, Wall};
use sim_store::keys::{Dump, Keyspace};

/// The age at which the kernel writes dirty pages back to disk (`vm.dirty_expire_centisecs` on
/// Linux).
pub const WRITE_BACK_AGE: Span = Span::secs(30);

/// The fsync state of the append-only file.
#[derive(Debug, Clone, Default)]
pub(crate) struct AofSyncState {
    /// The Unix time of the last fsync, in seconds.
    last_fsync: i64,
    /// The time of the oldest write that has not reached the disk.
    dirty_since: Option<Wall>,
    slow_fsync: Option<Box<SlowFsync>>,
}

impl Node {
    /// Returns false if `flush_append_only_file` would do nothing.
    #[inline]
    pub(crate) fn has_append_only_work(&self) -> bool {
        if !self.config.appendonly {
            return self.keys.has_journal();
        }
        !self.keys.has_journal()
            || self.keys.is_changed()
            || self.server.storage.aof_sync.slow_fsync.is_some()
    }

    /// Syncs the append-only file at the end of an event loop iteration, if the policy requires it.
    #[inline(always)]
    pub(crate) fn flush_append_only_file(&mut self, ctx: &mut Ctx<'_>) {
        // The journal records the unsynced writes, so it is only needed while the file is enabled.
        if !self.config.appendonly {
            if self.keys.has_journal() {
                self.keys.end_journal();
            }
            return;
        }

        self.advance_slow_fsync(ctx.now);
        if !self.keys.has_journal() {
            // The file has just been enabled, or the keys have just been loaded.
            self.mark_synced(ctx.now);
            self.server.storage.fsynced_offset = self.replication.history.offset;
        } else if self.keys.is_changed() && self.server.storage.aof_sync.slow_fsync.is_none() {
            self.sync_if_due(ctx);
        }
    }

    /// Returns the replication offset up to which the append-only file is synced, for WAITAOF.
    pub(crate) fn fsynced_offset(&self) -> Option<u64> {
        if !self.is_aof_open() || !self.keys.has_journal() {
            return None;
        }

        // Without unsynced writes, the file also covers the pings in the stream since the fsync.
        let is_synced =
            !self.keys.is_changed() && self.server.storage.aof_sync.slow_fsync.is_none();
        if is_synced && self.config.append_fsync != AppendFsync::No {
            Some(self.replication.history.offset)
        } else {
            Some(self.server.storage.fsynced_offset)
        }
    }

    /// Applies the `appendfsync` policy to a file that has unsynced writes.
    fn sync_if_due(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now;
        let sync_state = &mut self.server.storage.aof_sync;
        sync_state.dirty_since.get_or_insert(now);

        let policy = self.config.append_fsync;
        let calls_fsync = match policy {
            // Only a disk that ignores fsync leaves writes in the journal that need no further one.
            AppendFsync::Always => self.keys.take_touched() || self.process.honours_fsync,
            AppendFsync::EverySecond => now.secs() > sync_state.last_fsync,
            AppendFsync::No => false,
        };
        let is_slow = self.process.honours_fsync && self.process.slow_fsync > Span::ZERO;
        if calls_fsync && is_slow && policy == AppendFsync::EverySecond {
            self.begin_slow_fsync(ctx);
            return;
        }
        if calls_fsync {
            self.server.storage.fsynced_offset = self.replication.history.offset;
            // Only `always` makes the replies wait for the fsync.
            if policy == AppendFsync::Always {
                ctx.out.effects.push(Effect::FsyncAof);
            }
        }

        // The writes become durable through the kernel's writeback, or through an fsync that the
        // disk honours.
        if sync_state.is_written_back(now) || (calls_fsync && self.process.honours_fsync) {
            self.mark_synced(now);
        }
    }

    /// Records that the whole file has reached the disk.
    fn mark_synced(&mut self, now: Wall) {
        self.server.storage.aof_sync =
            AofSyncState { last_fsync: now.secs(), dirty_since: None, slow_fsync: None };
        self.keys.begin_journal();
    }

    /// Makes the RDB file of a full resync the base of the append-only file, which avoids a rewrite.
    pub(crate) fn adopt_aof_base(&mut self, ctx: &mut Ctx<'_>, file: &Dump) {
        self.block_for_new_base_file(ctx);
        let storage = &mut self.server.storage;
        storage.rdb_file = None;
        storage.rewritten_at = file.keys.saved_at;
        storage.aof_base = file.keys.format;
        storage.append_only_size = AofSize::from_dump(file);
        self.replace_aof(None);
        notice!(self, ctx, "Reused RDB file from primary sync as AOF base file");
    }

    /// Records a completed AOF rewrite. The new file is synced and contains every write so far.
    pub(crate) fn aof_rewrite_done(&mut self, now: Wall) {
        if self.keys.has_journal() && self.process.honours_fsync {
            self.mark_synced(now);
        }
    }
}

impl AofSyncState {
    /// Returns what a file retains after `termination`, if `keys` includes all of its writes.
    pub(super) fn surviving_keys(&self, keys: &Keyspace, termination: Termination) -> Keyspace {
        if let Some(earlier) =
            self.slow_fsync.as_ref().and_then(|fsync| fsync.surviving_keys(termination))
        {
            return earlier.clone();
        }
        match termination {
            Termination::PowerFailure(now) if !self.is_written_back(now) => {
                keys.clone().rolled_back()
            }
            _ => keys.without_journal(),
        }
    }

    pub(super) fn end_slow_fsync(&mut self) {
        self.slow_fsync = None;
    }

    pub(super) fn retained_keyspaces(&self) -> impl Iterator<Item = &Keyspace> {
        self.slow_fsync.iter().flat_map(|fsync| [&fsync.durable_keys, &fsync.written_keys])
    }

    /// Returns true if the unsynced writes are old enough for the kernel to have written them back.
    pub(crate) fn is_written_back(&self, now: Wall) -> bool {
        self.dirty_since.is_some_and(|since| now >= since + WRITE_BACK_AGE)
    }
}

#[cfg(test)]
mod tests {
    use crate::config::Config;
    use crate::effect::Effect;
    use crate::lab::Lab;
    use crate::process::{Boot, Disk, Termination};
    use sim_core::Span;
    use sim_store::keys::Keyspace;

    fn alone(appendfsync: &str, disk_syncs: bool) -> Lab {
        let mut config = Config::default();
        config.set("appendonly", "yes").unwrap();
        config.set("appendfsync", appendfsync).unwrap();
        let mut lab =
            Lab::start(1, |_| Disk { ignores_syncs: !disk_syncs, ..Disk::default() }, config);
        let slots: Vec<String> = (0..16_384).map(|slot| slot.to_string()).collect();
        lab.ask(0, &format!("CLUSTER ADDSLOTS {}", slots.join(" ")));
        lab.run(6_000);
        lab
    }

    /// Writes two keys with a gap of `between` ms, waits `after` ms and then cuts the power.
    /// Returns the surviving keys.
    fn survivors(mut lab: Lab, between: u64, after: u64) -> Vec<String> {
        lab.ask(0, "SET first v");
        lab.run(between);
        lab.ask(0, "SET last v");
        lab.run(after);
        let node = lab.nodes[0].take().unwrap();
        let keys = node.surviving_keys(Termination::PowerFailure(lab.now)).unwrap();
        let mut names: Vec<String> =
            keys.iter().map(|(key, _)| String::from_utf8_lossy(key).into_owned()).collect();
        names.sort();
        names
    }

    #[test]
    fn synced_writes_survive_power_failure() {
        assert_eq!(survivors(alone("always", true), 10, 0), ["first", "last"]);
        assert_eq!(survivors(alone("everysec", true), 10, 0), ["first"]);
        assert_eq!(survivors(alone("everysec", true), 10, 1_200), ["first", "last"]);
        assert_eq!(survivors(alone("no", true), 10, 20_000), [""; 0]);
        assert_eq!(survivors(alone("no", true), 10, 30_200), ["first", "last"]);
        assert_eq!(survivors(alone("no", true), 31_000, 5_000), ["first"]);
    }

    #[test]
    fn disk_that_ignores_fsync_relies_on_writeback() {
        for policy in ["always", "everysec"] {
            assert_eq!(survivors(alone(policy, false), 10, 5_000), [""; 0], "{policy}");
            assert_eq!(survivors(alone(policy, false), 10, 30_200), ["first", "last"], "{policy}");
        }
    }

    #[test]
    fn writeback_happens_while_process_is_idle() {
        for (seconds, keys) in [(29, 0), (31, 1)] {
            let mut lab = alone("no", true);
            lab.ask(0, "SET k v");
            let node = lab.nodes[0].take().unwrap();
            let later = Termination::PowerFailure(lab.now + Span::secs(seconds));
            assert_eq!(node.surviving_keys(later).unwrap().len(), keys);
        }
    }

    #[test]
    fn a_rewritten_file_is_synced() {
        let mut lab = alone("no", true);
        lab.ask(0, "SET k v");
        lab.ask(0, "BGREWRITEAOF");
        lab.run(2_000);
        assert_eq!(survivors(lab, 10, 10), ["k"]);
    }

    #[test]
    fn each_write_is_synced_once_even_if_ignored() {
        let mut lab = alone("always", false);
        lab.ask(0, "SET k v");
        let is_sync = |effect: &Effect| matches!(effect, Effect::FsyncAof);
        for writes in [true, false, true] {
            lab.act(0, |node, ctx| {
                if writes {
                    node.keys.insert_string(b"k", b"w");
                }
                node.flush_append_only_file(ctx);
                assert_eq!(ctx.out.effects.iter().any(is_sync), writes);
            });
        }
    }

    #[test]
    fn unsynced_writes_survive_a_kill() {
        let mut lab = alone("no", true);
        lab.ask(0, "SET k v");
        let keys = lab.nodes[0].take().unwrap().surviving_keys(Termination::Killed).unwrap();
        assert_eq!(keys.len(), 1);
    }

    #[test]
    fn kill_before_loading_keeps_keys_on_disk() {
        let mut found = Keyspace::default();
        found.insert_string(b"k", b"v");
        for appendonly in [false, true] {
            let mut lab = Lab::alone(1);
            let boot = Boot {
                config: Config { appendonly, ..Config::default() },
                disk: Disk { keys: Some(found.clone()), ..Disk::default() },
                ..lab.boot_of(0)
            };
            let started = lab.starting(boot);
            assert_eq!(started.keys_on_disk(), Some(found.clone()));
            assert_eq!(started.surviving_keys(Termination::Killed), Some(found.clone()));
        }
    }

    #[test]
    fn enabling_aof_includes_existing_keys() {
        let mut lab = alone("no", true);
        lab.ask(0, "CONFIG SET appendonly no");
        lab.ask(0, "SET k v");
        lab.ask(0, "CONFIG SET appendonly yes");
        assert!(lab.node(0).keys_on_disk().unwrap().is_empty(), "the rewrite is unfinished");
        lab.run(300);
        assert_eq!(survivors(lab, 10, 10), ["k"]);
    }

    #[test]
    fn only_appendfsync_always_delays_replies() {
        for (policy, waits) in [("always", true), ("everysec", false)] {
            let mut lab = alone(policy, true);
            lab.ask(0, "SET k v");
            let is_sync = |effect: &Effect| matches!(effect, Effect::FsyncAof);
            lab.act(0, |node, ctx| {
                node.keys.insert_string(b"k", b"w");
                node.flush_append_only_file(ctx);
                assert_eq!(ctx.out.effects.iter().any(is_sync), waits, "{policy}");
            });
        }
    }
}
