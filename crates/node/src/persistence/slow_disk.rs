//! The fsyncs of RDB files and of the AOF manifest. They take time only on a slow disk.

use std::sync::Arc;

use crate::Node;
use crate::effect::{Ctx, Effect};
use crate::persistence::storage::{AOF_IS_MULTI_PART, AOF_RECORDS_OFFSET, Storage};
use sim_core::{Since, Span};
use sim_store::keys::Dump;

/// These releases sync the directory after they have renamed an RDB file.
const SYNCS_RDB_DIRECTORY: Since = Since::redis(7, 0);
/// The manifest is synced and renamed, and then its directory is synced.
const FSYNCS_PER_MANIFEST: u64 = 2;

impl Storage {
    /// Returns the RDB file that a restart would find.
    pub(super) fn rdb_on_disk(&self) -> Option<&Arc<Dump>> {
        self.outgoing_rdb_files.front().unwrap_or(&self.rdb_file).as_ref()
    }
}

impl Node {
    pub(super) fn has_slow_disk(&self) -> bool {
        self.process.slow_fsync > Span::ZERO
    }

    /// Replaces the RDB file from the main thread. The old file stays until the new one is synced.
    pub(crate) fn replace_rdb_file(&mut self, ctx: &mut Ctx<'_>, file: Arc<Dump>) {
        let previous = self.server.storage.rdb_file.replace(file);
        if !self.has_slow_disk() {
            return;
        }

        self.server.storage.outgoing_rdb_files.push_back(previous);
        self.block_for_fsyncs(ctx, 1);
        ctx.out.effects.push(Effect::RenameRdb);
        self.block_for_fsyncs(ctx, self.rdb_directory_fsyncs());
    }

    /// Completes an [`Effect::RenameRdb`].
    pub fn finish_rdb_rename(&mut self) {
        self.server.storage.outgoing_rdb_files.pop_front();
    }

    /// Blocks for the fsync that closes an enabled append-only file before an RDB file is written.
    pub(crate) fn block_for_closing_aof(&self, ctx: &mut Ctx<'_>) {
        self.block_for_fsyncs(ctx, u64::from(self.config.appendonly));
    }

    /// Blocks for the manifest that records the replication offset at the end of a closed file.
    pub(crate) fn block_for_aof_end_offset(&self, ctx: &mut Ctx<'_>) {
        if self.config.appendonly && AOF_RECORDS_OFFSET.is_in(self.config.version.release()) {
            self.block_for_manifests(ctx, 1);
        }
    }

    /// Blocks for the manifest that lists the incremental file of a new rewrite.
    pub(super) fn block_for_new_incremental_file(&self, ctx: &mut Ctx<'_>) {
        if self.is_aof_open() {
            self.block_for_manifests(ctx, 1);
        }
    }

    /// Blocks for the manifest that lists a new base file. If that replaces older files, another
    /// manifest records their deletion.
    pub(super) fn block_for_new_base_file(&self, ctx: &mut Ctx<'_>) {
        let has_older_files = self.is_aof_open() || self.server.storage.closed_aof.is_some();
        self.block_for_manifests(ctx, if has_older_files { 2 } else { 1 });
    }

    /// Returns the time that a child spends in `count` fsyncs.
    pub(super) fn child_fsync_time(&self, ctx: &mut Ctx<'_>, count: u64) -> Span {
        if self.has_slow_disk() {
            ctx.out.effects.push(Effect::SlowSync);
        }
        self.fsync_time(count)
    }

    pub(super) fn rdb_directory_fsyncs(&self) -> u64 {
        u64::from(SYNCS_RDB_DIRECTORY.is_in(self.config.version.release()))
    }

    fn block_for_manifests(&self, ctx: &mut Ctx<'_>, count: u64) {
        if AOF_IS_MULTI_PART.is_in(self.config.version.release()) {
            self.block_for_fsyncs(ctx, count * FSYNCS_PER_MANIFEST);
        }
    }

    fn block_for_fsyncs(&self, ctx: &mut Ctx<'_>, count: u64) {
        let duration = self.fsync_time(count);
        if duration > Span::ZERO {
            ctx.out.effects.extend([Effect::SlowSync, Effect::Sleep(duration)]);
        }
    }

    fn fsync_time(&self, count: u64) -> Span {
        Span(self.process.slow_fsync.0.saturating_mul(count))
    }
}
