//! Drives the cluster bus and applies its decisions to replication, clients, keys and slot
//! migrations.

use crate::Node;
use crate::bus::{Bus, BusCtx, BusStep, Decision, Publication};
use crate::effect::end::CrashCause;
use crate::effect::key_log::DropCause;
use crate::effect::{Ctx, Effect, LinkEnd, Notice};
use crate::replication::upstream::HistoryPolicy;
use crate::wire::packet::{MessageType, Packet};
use sim_core::{ByRelease, Rule, Since, Slot, SlotSet};

const ASSERTS_NO_DELETION_IN_PAUSE: ByRelease<bool> =
    ByRelease(false, &[(Since::redis(7, 2), true), (Since::valkey(8, 1), false)]);
/// The assertion of `propagateNow` in those releases, and its source line.
const PAUSE_ASSERTION: &str =
    "!(isPausedActions(PAUSE_ACTION_REPLICA) && (!server.client_pause_in_transaction))";
const PAUSE_ASSERTION_LINE: ByRelease<&str> = ByRelease(
    "server.c:3253",
    &[
        (Since::redis_only(7, 4), "server.c:3302"),
        (Since::redis_only(8, 0), "server.c:3481"),
        (Since::redis_only(8, 4), "server.c:3600"),
        (Since::redis_only(8, 8), "server.c:3689"),
        (Since::redis_only(8, 10), "server.c:3750"),
    ],
);

/// A switch to another shard also discards the history that a broken link has left.
const DISCARDS_EARLIER_HISTORY: Since = Since::redis(8, 12);

impl Node {
    /// Runs `action` on the bus, then applies any `Decision`s that the bus made.
    #[inline(always)]
    pub(crate) fn with_bus<T>(
        &mut self,
        ctx: &mut Ctx<'_>,
        action: impl FnOnce(&mut Bus, &mut BusCtx<'_>) -> T,
    ) -> T {
        let replication = self.replication.status();
        let mut bus_ctx = BusCtx::new(ctx, &self.config, self.process.cached_time, replication);
        let result = action(&mut self.bus, &mut bus_ctx);

        let steps = bus_ctx.finish();
        if steps.is_empty() {
            // The vector is empty and has not allocated, so it is safe to forget. This saves a
            // destructor call on every input.
            std::mem::forget(steps);
        } else {
            self.run_bus_steps(ctx, steps);
        }
        result
    }

    /// Handles a bus packet.
    #[inline(always)]
    pub(crate) fn receive(&mut self, ctx: &mut Ctx<'_>, end: &LinkEnd, packet: &Packet) {
        // A PING is answered with a heartbeat.
        let table = &self.bus.table;
        if table.is_large()
            && packet.kind == MessageType::Ping
            && let Some(sender) = table.find(packet.sender)
        {
            table.prefetch_heartbeat(self.bus.myself, sender);
        }

        match self.with_bus(ctx, |bus, ctx| bus.receive(ctx, end, packet)) {
            Some(Publication::Global { channel, message }) => self.deliver(ctx, channel, message),
            Some(Publication::Sharded { channel, message }) => {
                self.deliver_in_shard(ctx, channel, message)
            }
            None => return,
        };
    }

    /// Runs the work that the bus has deferred (§0.4).
    ///
    /// Queuing a message wakes the event loop, so newly deferred work runs immediately if any
    /// messages are queued. Otherwise it waits for the next input.
    #[inline(always)]
    pub(crate) fn before_sleep(&mut self, ctx: &mut Ctx<'_>) {
        if self.bus.has_deferred_work() {
            self.run_deferred_passes(ctx);
        } else {
            self.bus.take_queued_flag();
        }
    }

    fn run_deferred_passes(&mut self, ctx: &mut Ctx<'_>) {
        loop {
            self.with_bus(ctx, Bus::run_deferred_work);
            let has_queued_messages = self.bus.take_queued_flag();
            if !has_queued_messages || !self.bus.has_deferred_work() {
                return;
            }
            ctx.out.effects.push(Effect::EndOfIteration);
        }
    }

    #[cold]
    fn run_bus_steps(&mut self, ctx: &mut Ctx<'_>, steps: Vec<BusStep>) {
        self.note_bus_decision();
        for step in steps {
            match step {
                BusStep::Apply(decision) => self.apply_decision(ctx, decision),
                BusStep::Resume(rest) => self.with_bus(ctx, rest),
            }
        }
    }

    /// Deletes the keys of a slot that another node owns (`delKeysInSlot`).
    pub(crate) fn delete_lost_keys(&mut self, ctx: &mut Ctx<'_>, slot: Slot) {
        if self.bus.rules.version.has(Rule::ReplicateLostSlotDeletions) {
            self.delete_keys_of(ctx, slot);
        } else {
            self.drop_slot(ctx, slot);
        }
    }

    /// Handles the loss of slots to another node, and deletes their keys.
    fn discard_slots(&mut self, ctx: &mut Ctx<'_>, slots: &SlotSet) {
        for (first, last) in slots.runs() {
            ctx.out.notice(Notice::SlotsDiscarded { first, last });
        }

        // An atomic migration deletes the keys of its slots itself.
        let is_trimmed_later = self.slots_lost(ctx, slots);
        if is_trimmed_later {
            return;
        }

        for slot in slots.iter() {
            if self.keys.has_data_in(slot) {
                self.with_bus(ctx, |bus, ctx| bus.log_dirty_slot(ctx, slot));
                if self.deletion_fails_assertion() {
                    let location = PAUSE_ASSERTION_LINE.get(self.config.version.release());
                    self.crash(ctx, CrashCause::Assertion(PAUSE_ASSERTION, location));
                    return;
                }
                self.delete_lost_keys(ctx, slot);
            }
        }
    }

    /// Returns true if deleting the keys of a lost slot would propagate a command during a pause.
    fn deletion_fails_assertion(&self) -> bool {
        ASSERTS_NO_DELETION_IN_PAUSE.get(self.config.version.release())
            && self.bus.rules.version.has(Rule::ReplicateLostSlotDeletions)
            && self.clients.effective_pause().is_some()
            && self.must_propagate()
    }

    /// Applies a decision of the cluster bus to the rest of the node, such as replication and the
    /// keys.
    fn apply_decision(&mut self, ctx: &mut Ctx<'_>, decision: Decision) {
        let version = self.bus.rules.version;
        match decision {
            Decision::UpdateMasterAddress(master) => self.set_master(ctx, master),
            Decision::SwitchMaster { master, keeps_history } => {
                let history =
                    if keeps_history { HistoryPolicy::Keep } else { HistoryPolicy::Discard };
                self.set_master_with(ctx, master, history);
                if !keeps_history && DISCARDS_EARLIER_HISTORY.is_in(version.release()) {
                    self.discard_cached_master(ctx);
                }
                self.replication.set_offset_stale(version.has(Rule::ZeroOffsetUntilSynced));
            }
            Decision::BecomeMaster => {
                self.unset_master(ctx);
                self.fail_imports(ctx, "A failover occurred during slot import");
            }
            Decision::InvalidateData => self.replication.set_synced(false),
            Decision::MarkDataSynced => {
                self.replication.set_synced(true);
                if version.has(Rule::ResetDataAgeOnDemotion) {
                    self.replication.down_since = self.unix_now();
                }
            }
            Decision::ForgetLastContact => self.replication.down_since = 0,
            Decision::FlushKeys => {
                self.block_for_reset(ctx);
                self.drop_dataset(ctx, DropCause::Reset);
            }
            Decision::FlushRdbFile => self.flush_file(ctx),
            Decision::ReleaseSlots { slots, keeps_keys } => {
                if keeps_keys {
                    self.slots_lost(ctx, &slots);
                } else {
                    self.discard_slots(ctx, &slots);
                }
            }
            Decision::VerifyKeys => self.verify_keys(ctx),
            Decision::CancelMigration(reason) => {
                self.cancel_migration(ctx, reason);
                self.slot_migration.note_reconfiguration();
            }
            Decision::AbortInheritedMigrations => self.end_master_task(ctx),
            Decision::PauseWrites(until) => self.pause_writes(until),
            Decision::ExpirePause => {
                // Checking for a pause also ends one whose time is up.
                self.clients_paused();
            }
            Decision::EndPause => self.clients.end_pause(),
            Decision::Crash(bug) => self.crash(ctx, bug),
        }
    }
}
