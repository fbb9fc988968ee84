//! The background fsync of `appendfsync everysec` on a slow disk. On other disks, it is immediate.

use std::ops::Range;

use crate::Node;
use crate::config::setting::AppendFsync;
use crate::effect::end::Termination;
use crate::effect::{Ctx, Effect};
use crate::persistence::append_only::WRITE_BACK_AGE;
use crate::persistence::storage::Storage;
use sim_core::{Since, Span, Wall};
use sim_store::keys::Keyspace;

/// Writing to the file could block during an fsync, so the server buffers writes for this long.
const POSTPONEMENT_SECONDS: i64 = 2;
/// Other releases compare whole seconds.
const POSTPONES_IN_MILLISECONDS: Since = Since::redis(7, 4).and_valkey(8, 0);

/// An fsync in progress.
#[derive(Debug, Clone)]
pub(super) struct SlowFsync {
    period: Range<Wall>,
    /// The replication offset that is durable once the fsync has ended.
    offset: u64,
    /// The keys as of the previous fsync.
    pub(super) durable_keys: Keyspace,
    /// The keys without the buffered writes.
    pub(super) written_keys: Keyspace,
    /// The time of the oldest buffered write.
    postponed_since: Option<Wall>,
}

impl SlowFsync {
    /// Returns the keys in the file after `termination`, or `None` if the fsync makes no difference.
    pub(super) fn surviving_keys(&self, termination: Termination) -> Option<&Keyspace> {
        let durable_at = self.period.end.min(self.period.start + WRITE_BACK_AGE);
        match termination {
            Termination::PowerFailure(now) if now < durable_at => Some(&self.durable_keys),
            Termination::Killed => Some(&self.written_keys),
            Termination::PowerFailure(_) | Termination::Shutdown => None,
        }
    }
}

impl Storage {
    pub(crate) fn has_postponed_writes(&self) -> bool {
        self.aof_sync.slow_fsync.as_ref().is_some_and(|fsync| fsync.postponed_since.is_some())
    }
}

impl Node {
    /// Sets the duration of later background fsyncs. Zero restores a normal disk.
    pub fn set_slow_fsync(&mut self, duration: Span) {
        self.process.slow_fsync = duration;
    }

    #[cold]
    pub(super) fn begin_slow_fsync(&mut self, ctx: &mut Ctx<'_>) {
        let fsync = SlowFsync {
            period: ctx.now..ctx.now + self.process.slow_fsync,
            offset: self.replication.history.offset,
            durable_keys: self.keys.clone().rolled_back(),
            written_keys: self.keys.without_journal(),
            postponed_since: None,
        };
        self.mark_synced(ctx.now);
        self.server.storage.aof_sync.slow_fsync = Some(Box::new(fsync));
        ctx.out.effects.push(Effect::SlowSync);
    }

    /// Ends the fsync when it is due, or else writes a buffer that has waited long enough.
    pub(super) fn advance_slow_fsync(&mut self, now: Wall) {
        let storage = &mut self.server.storage;
        let Some(fsync) = &mut storage.aof_sync.slow_fsync else { return };
        if !fsync.period.contains(&now) || self.config.append_fsync == AppendFsync::Always {
            storage.fsynced_offset = fsync.offset;
            storage.aof_sync.end_slow_fsync();
            return;
        }

        let has_new_writes = self.keys.take_touched();
        if has_new_writes {
            fsync.postponed_since.get_or_insert(now);
        }

        let Some(since) = fsync.postponed_since else { return };
        let waited = if POSTPONES_IN_MILLISECONDS.is_in(self.config.version.release()) {
            (now.millis() - since.millis()).secs()
        } else {
            now.secs() - since.secs()
        };
        if waited >= POSTPONEMENT_SECONDS || self.config.append_fsync == AppendFsync::No {
            self.write_postponed();
        }
    }

    /// Appends the buffered writes to the file without waiting for the fsync.
    pub(crate) fn write_postponed(&mut self) {
        if let Some(fsync) = &mut self.server.storage.aof_sync.slow_fsync {
            fsync.written_keys = self.keys.without_journal();
            fsync.postponed_since = None;
        }
    }
}
