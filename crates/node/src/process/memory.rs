//! A node's share of the [memory budget](crate::effect::memory).

use std::sync::Arc;

use crate::Node;
use crate::effect::Ctx;
use crate::effect::memory::MemoryExceeded;
use crate::process::BootStage;
use sim_store::keys::{Footprint, MemoryUsage};

/// Temporary buffers below this size are never refused, so that a node can still reply when the
/// budget is exhausted.
const SMALL_BUFFER: u64 = 64 << 10;

/// A node's share of the estimated memory use in `MemoryLedger`.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct MemoryShare {
    bytes: u64,
    /// True if nothing has been allocated since the last exact count.
    is_exact: bool,
}

impl Node {
    /// Counts the memory used by this node's data, and stores the total as the node's exact share.
    pub fn count_memory(&mut self) -> MemoryUsage {
        let mut usage = MemoryUsage::default();
        self.keys.add_usage_to(&mut usage);
        self.clients.add_usage_to(&mut usage);
        self.replication.add_usage_to(&mut usage);
        self.slot_migration.add_usage_to(&mut usage);

        let storage = &self.server.storage;
        let being_saved = storage.child.as_ref().and_then(|child| child.dump.as_ref());
        let (being_loaded, replaced_keys) =
            self.loading.as_ref().map(|loading| loading.data()).unzip();

        // The RDB file may be the same snapshot that is being saved or loaded.
        let mut dumps: Vec<_> =
            storage.rdb_file.iter().chain(being_saved).chain(being_loaded).collect();
        dumps.dedup_by(|dump, previous| Arc::ptr_eq(dump, previous));
        usage.add_all(dumps.into_iter().map(|dump| &dump.keys));
        usage.add_all(replaced_keys);
        usage.add_all(storage.retained_aof_keyspaces());

        self.memory = MemoryShare { bytes: usage.bytes, is_exact: true };
        usage
    }

    /// Replaces this node's estimated memory use with an exact count. The other nodes cannot be
    /// recounted here, because they are not accessible while this node is handling an input.
    #[cold]
    pub(crate) fn recount_memory(&mut self, ctx: &mut Ctx<'_>) {
        let estimate = self.memory.bytes;
        let mut usage = self.count_memory();
        usage.add_all(&ctx.out.effects);
        self.memory.bytes = usage.bytes;
        ctx.out.memory.replace_node_estimate(estimate, usage.bytes);
    }

    /// Records an allocation that cannot be refused.
    #[inline]
    pub(crate) fn charge_memory(&mut self, ctx: &mut Ctx<'_>, bytes: u64) {
        self.memory = MemoryShare { bytes: self.memory.bytes + bytes, is_exact: false };
        ctx.out.memory.charge(bytes);
    }

    /// Reserves memory for an allocation. Returns an error if the allocation would exceed the
    /// budget.
    #[inline]
    pub(crate) fn reserve_memory(
        &mut self,
        ctx: &mut Ctx<'_>,
        bytes: u64,
    ) -> Result<(), MemoryExceeded> {
        self.check_memory_budget(ctx, bytes)?;
        self.charge_memory(ctx, bytes);
        Ok(())
    }

    /// Checks that a temporary buffer fits within the memory budget.
    #[inline]
    pub(crate) fn check_buffer(
        &mut self,
        ctx: &mut Ctx<'_>,
        bytes: u64,
    ) -> Result<(), MemoryExceeded> {
        if bytes < SMALL_BUFFER { Ok(()) } else { self.check_memory_budget(ctx, bytes) }
    }

    #[inline]
    fn check_memory_budget(&mut self, ctx: &mut Ctx<'_>, bytes: u64) -> Result<(), MemoryExceeded> {
        if !ctx.out.memory.can_allocate(bytes) && !self.memory.is_exact {
            self.recount_memory(ctx);
        }
        if ctx.out.memory.can_allocate(bytes) {
            Ok(())
        } else {
            Err(ctx.out.memory.record_refusal())
        }
    }

    /// Reserves memory for replicated or loaded data. If the data exceeds the budget, crashes the
    /// process and returns false.
    ///
    /// There is no client to return an error to, and skipping the data would silently corrupt the
    /// node.
    #[inline]
    pub(crate) fn reserve_or_crash(&mut self, ctx: &mut Ctx<'_>, bytes: u64) -> bool {
        // Small writes do not need to be checked, because the master starts rejecting writes before
        // the budget is exceeded.
        if bytes <= ctx.out.memory.slack() {
            self.charge_memory(ctx, bytes);
        } else if self.reserve_memory(ctx, bytes).is_err() {
            self.crash_over_budget(ctx, bytes);
        }
        self.process.stage != BootStage::Ended
    }

    #[cold]
    pub(crate) fn crash_over_budget(&mut self, ctx: &mut Ctx<'_>, bytes: u64) {
        if self.process.stage != BootStage::Ended {
            let text = ctx.out.memory.exceeded_error().reply_text();
            warning!(self, ctx, "{text}");
            self.crash_out_of_memory(ctx, bytes);
        }
    }
}
