//! A fast path for refused bus connections, of which each dead peer causes ten a second.

use crate::Node;
use crate::effect::Ctx;
use crate::process::BootStage;
use crate::table::PeerIx;
use sim_core::text::Level;

impl Node {
    /// Handles a refused connection to `peer` if that only removes the link. If this returns false,
    /// the caller must deliver [`Input::LinkLost`](crate::effect::Input::LinkLost).
    #[inline(always)]
    pub fn try_drop_refused_link(&mut self, peer: PeerIx, ctx: &mut Ctx<'_>) -> bool {
        if !self.has_no_work_on_refusal() || self.is_log_enabled(ctx, Level::Verbose) {
            return false;
        }
        if ctx.out.wants_views && !self.is_state_published(ctx) {
            return false;
        }

        self.bus.table.set_link(peer, None);
        self.bus.take_queued_flag();
        if cfg!(debug_assertions) {
            self.end_iteration(ctx);
            assert!(ctx.out.effects.is_empty(), "a refusal has skipped the work of beforeSleep");
        }
        true
    }

    #[inline(always)]
    pub(super) fn has_no_work_on_refusal(&self) -> bool {
        self.process.stage == BootStage::Running
            && !self.is_loading()
            && !self.has_work_before_sleep()
    }

    /// Returns false if repeating the last `end_iteration` would do nothing, even at a later time.
    #[inline(always)]
    fn has_work_before_sleep(&self) -> bool {
        self.bus.has_deferred_work()
            || !self.slot_migration.is_idle()
            || !self.clients.blocked_order.is_empty()
            || self.replication.acks_wanted
            || self.has_append_only_work()
    }

    #[inline]
    fn is_state_published(&self, ctx: &Ctx<'_>) -> bool {
        let master_link = self.replication.upstream.is_connected();
        self.bus.is_view_published(ctx, master_link) && !self.clients.admission.is_stale
    }
}
