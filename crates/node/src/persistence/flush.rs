//! The time that it takes to free a large dataset, unless a background thread does that.

use crate::Node;
use crate::effect::notice::{DataTask, TaskStage};
use crate::effect::{Ctx, Effect, LinkId};
use crate::persistence::task_notices::report_task;
use crate::wire::replication::ReplMessage;
use sim_core::{Since, Span};
use sim_store::keys::Ballast;

/// A replica handles events while it flushes its old data, so it replies `-LOADING`.
const FLUSH_IS_PART_OF_LOAD: Since = Since::redis_only(8, 0);
const RESET_MAY_BE_LAZY: Since = Since::valkey(8, 1);
/// A replica that flushes its old data sends a newline to its master this often.
const KEEPALIVE_INTERVAL: Span = Span::secs(1);

impl Node {
    /// Blocks the process for the time that it takes to free `ballast`. Meanwhile, it sends
    /// keepalives on `master_link`.
    pub(crate) fn block_for_flush(
        ctx: &mut Ctx<'_>,
        ballast: Ballast,
        master_link: Option<LinkId>,
    ) {
        let time = ballast.flush_time();
        if time == Span::ZERO {
            return;
        }

        report_task(ctx, DataTask::Flush, TaskStage::Started, time);
        let mut remaining = time;
        while let Some(link) = master_link
            && remaining > KEEPALIVE_INTERVAL
        {
            ctx.out.effects.push(Effect::Sleep(KEEPALIVE_INTERVAL));
            ctx.out.effects.push(Effect::ReplSend(link, ReplMessage::Newline));
            remaining = Span(remaining.0 - KEEPALIVE_INTERVAL.0);
        }
        ctx.out.effects.push(Effect::Sleep(remaining));
        report_task(ctx, DataTask::Flush, TaskStage::Finished, time);
    }

    /// Blocks the process for the flush of CLUSTER RESET.
    pub(crate) fn block_for_reset(&self, ctx: &mut Ctx<'_>) {
        let may_be_lazy = RESET_MAY_BE_LAZY.is_in(self.config.version.release());
        if !may_be_lazy || !self.config.has_lazy_user_flush() {
            Node::block_for_flush(ctx, self.keys.ballast, None);
        }
    }

    /// Blocks a replica for the flush of `old_data`, unless the flush is lazy or part of the load.
    pub(crate) fn block_for_resync_flush(&self, ctx: &mut Ctx<'_>, old_data: Ballast) {
        let is_part_of_load = FLUSH_IS_PART_OF_LOAD.is_in(self.config.version.release());
        if !is_part_of_load && !self.config.has_lazy_replica_flush() {
            Node::block_for_flush(ctx, old_data, self.replication.upstream.link());
        }
    }

    /// Returns true during the load of a full resync that has had to wait for a flush.
    pub fn has_flushed_for_load(&self) -> bool {
        let Some(loading) = &self.loading else { return false };
        let (_, previous_keys) = loading.data();
        !previous_keys.ballast.is_empty() && self.config.flushes_before_load()
    }

    /// Returns the time that the flush of the current data adds to the load of a full resync.
    pub(crate) fn flush_time_in_load(&self) -> Span {
        let is_part_of_load = FLUSH_IS_PART_OF_LOAD.is_in(self.config.version.release());
        if !is_part_of_load || !self.config.flushes_before_load() {
            return Span::ZERO;
        }
        self.keys.ballast.flush_time()
    }
}
