//! The interface between the bus and the rest of the node. The bus gets read-only state and returns
//! [`Decision`]s.
//!
//! The node applies decisions after the bus has returned, whereas Redis applies them mid-function.
//! The order is observable: once a node becomes a replica, its log lines show a different role and
//! its packets carry a different offset. After any call that may make a decision, the remaining
//! code must therefore be wrapped in [`Bus::after_decisions`], which defers it until the decision has been
//! applied.

use std::borrow::Borrow;
use std::ops::{Deref, DerefMut};

use crate::bus::Bus;
use crate::config::Config;
use crate::effect::Ctx;
use crate::effect::end::CrashCause;
use sim_core::text::Level;
use sim_core::{Endpoint, Millis, SlotSet};

/// A change that the bus asks the node to make.
#[derive(Debug)]
pub(crate) enum Decision {
    /// Keep the same master, but connect to it at this address.
    UpdateMasterAddress(Endpoint),
    /// Replicate a different master. The cached replication state is discarded unless
    /// `keeps_history` is true.
    SwitchMaster { master: Endpoint, keeps_history: bool },
    /// Stop replicating and start a new replication history.
    BecomeMaster,
    /// Stop treating the dataset as synced, because it belongs to another shard.
    InvalidateData,
    /// Treat the dataset of this demoted master as synced.
    MarkDataSynced,
    /// Makes the replica count as never having been connected to its master.
    ForgetLastContact,
    /// Delete all keys.
    FlushKeys,
    /// Overwrite the RDB file after a flush, as FLUSHALL does.
    FlushRdbFile,
    /// Release slots that another node has taken over. If this node is becoming a replica, it keeps
    /// the keys in those slots until it resyncs.
    ReleaseSlots { slots: Box<SlotSet>, keeps_keys: bool },
    /// Check the keys against the slot assignments, as at startup.
    VerifyKeys,
    /// Cancel the running atomic slot migration with the given reason.
    CancelMigration(&'static str),
    /// Clean up the atomic slot migrations that the replaced master left unfinished.
    AbortInheritedMigrations,
    /// Pause writes until this time.
    PauseWrites(Millis),
    /// Lift the pause if it has expired.
    ExpirePause,
    /// Lift the pause now.
    EndPause,
    /// Crash in the same way as the real server.
    Crash(CrashCause),
}

/// The parts of the replication state that the bus depends on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReplicationStatus {
    /// Whether a master is configured. This can lag behind the role on the bus (§7.5).
    pub(crate) has_master: bool,
    pub(crate) is_connected: bool,
    /// True if this node has ever synced with its current shard.
    pub(crate) has_synced: bool,
    /// The Unix time of the last contact with the master (§8.2.2).
    pub(crate) last_contact: i64,
    /// The offset of this node's own replication stream.
    pub(crate) offset: u64,
    /// The offset up to which the master's stream has been applied.
    pub(crate) processed_offset: u64,
    /// The replication offset that a replica announces, which determines its election rank (§8.3).
    pub(crate) rank_offset: u64,
}

/// The remainder of a bus function, postponed until a decision has been applied.
pub(crate) type BusContinuation = Box<dyn FnOnce(&mut Bus, &mut BusCtx<'_>)>;

/// A step that the bus returns for the node to execute. Steps are executed in order.
pub(crate) enum BusStep {
    Apply(Decision),
    Resume(BusContinuation),
}

/// The context for one call into the bus. It allocates only when a decision is made.
pub(crate) struct BusCtx<'a> {
    base: Ctx<'a>,
    pub(super) config: &'a Config,
    /// The cached clock, equivalent to `server.mstime` (§0.3.2).
    pub(super) cached_time: Millis,
    replication: ReplicationStatus,
    steps: Vec<BusStep>,
    /// The length of the effect list when the first decision was made.
    effects_at_decision: usize,
}

impl<'a> BusCtx<'a> {
    #[inline]
    pub(crate) fn new(
        ctx: &'a mut Ctx<'_>,
        config: &'a Config,
        cached_time: Millis,
        replication: ReplicationStatus,
    ) -> BusCtx<'a> {
        let base = Ctx { now: ctx.now, ids: ctx.ids, out: ctx.out };
        BusCtx { base, config, cached_time, replication, steps: Vec::new(), effects_at_decision: 0 }
    }

    /// Ends the call and returns the work that is left for the node.
    #[inline]
    pub(crate) fn finish(self) -> Vec<BusStep> {
        debug_assert!(
            !self.has_pending_decision() || self.out.effects.len() == self.effects_at_decision,
            "an effect overtook a decision: use `Bus::then`"
        );
        self.steps
    }

    #[inline]
    pub(super) fn replication(&self) -> &ReplicationStatus {
        debug_assert!(
            !self.has_pending_decision(),
            "a pending decision may change this: use `Bus::then`"
        );
        &self.replication
    }

    /// Returns true if `loglevel` allows messages at `level` and an observer has subscribed to
    /// them.
    #[inline]
    pub(super) fn is_log_enabled(&self, level: Level) -> bool {
        level >= self.config.loglevel && self.out.is_log_enabled(level)
    }

    #[cold]
    pub(super) fn push_decision(&mut self, decision: Decision) {
        if !self.has_pending_decision() {
            self.effects_at_decision = self.out.effects.len();
        }
        self.steps.push(BusStep::Apply(decision));
    }

    /// Returns true if a decision is pending.
    #[inline(always)]
    pub(super) fn has_pending_decision(&self) -> bool {
        !self.steps.is_empty()
    }
}

impl<'a> Deref for BusCtx<'a> {
    type Target = Ctx<'a>;

    #[inline(always)]
    fn deref(&self) -> &Ctx<'a> {
        &self.base
    }
}

impl DerefMut for BusCtx<'_> {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.base
    }
}

impl Bus {
    /// Runs `rest` after the node has applied all pending decisions. If no decision is pending,
    /// which is the usual case, `rest` is called immediately.
    #[inline(always)]
    pub(super) fn after_decisions(
        &mut self,
        ctx: &mut BusCtx<'_>,
        rest: impl FnOnce(&mut Bus, &mut BusCtx<'_>) + 'static,
    ) {
        if ctx.has_pending_decision() {
            ctx.steps.push(BusStep::Resume(Box::new(rest)))
        } else {
            rest(self, ctx)
        }
    }

    /// Like [`after_decisions`](Bus::after_decisions), but also passes `input` to `rest`. The input is cloned only if the
    /// call has to be postponed.
    #[inline(always)]
    pub(super) fn after_decisions_with<T: ToOwned<Owned: 'static> + ?Sized + 'static>(
        &mut self,
        ctx: &mut BusCtx<'_>,
        input: &T,
        rest: impl FnOnce(&mut Bus, &mut BusCtx<'_>, &T) + 'static,
    ) {
        if !ctx.has_pending_decision() {
            return rest(self, ctx, input);
        }
        let input = input.to_owned();
        self.after_decisions(ctx, move |bus, ctx| rest(bus, ctx, input.borrow()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bus::BusLine;
    use crate::lab::{Lab, endpoint};

    #[test]
    fn continuations_run_in_order_after_decisions() {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.clear_records();
        lab.on_bus(0, |bus, ctx| {
            ctx.push_decision(Decision::UpdateMasterAddress(endpoint(1)));
            bus.after_decisions(ctx, |bus, ctx| {
                assert!(ctx.replication().has_master);
                bus.log(ctx, BusLine::ClusterDown);
                ctx.push_decision(Decision::BecomeMaster);
            });
            bus.after_decisions(ctx, |bus, ctx| {
                assert!(!ctx.replication().has_master);
                bus.log(ctx, BusLine::ClusterUp);
            });
        });
        let order = [
            "Connecting to MASTER",
            "Cluster state changed: fail",
            "Setting secondary replication ID",
            "Cluster state changed: ok",
        ]
        .map(|start| lab.lines.iter().position(|line| line.text.starts_with(start)).unwrap());
        assert!(order.is_sorted(), "{order:?}");
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "an effect overtook a decision")]
    fn an_effect_may_not_overtake_a_decision() {
        Lab::formed(3, 0, 3_000).on_bus(0, |bus, ctx| {
            ctx.push_decision(Decision::BecomeMaster);
            bus.save_config(ctx);
        });
    }
}
