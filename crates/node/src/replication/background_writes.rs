//! The writes of clients that the simulation leaves out.
//!
//! They change no key. A master adds their bytes to its stream, where they advance the offsets, push
//! older commands out of the backlog, and fill the output buffers of replicas that are syncing.

use std::sync::Arc;

use crate::Node;
use crate::effect::Ctx;
use crate::persistence::write_load::{SlotWrites, WriteLoad};
use crate::wire::replication::StreamCommand;
use sim_core::Millis;

/// Writes are added in batches of at most this fraction of the backlog, if the cron is fast enough.
/// A replica that misses part of a batch misses all of it.
const BATCHES_PER_BACKLOG: u64 = 10;
/// A process that has been blocked for longer has made its clients wait, so they have written less.
const LONGEST_BATCH: Millis = Millis(1_500);

impl Node {
    fn background_writes(&mut self) -> SlotWrites {
        let slots = &self.bus.table.peer(self.bus.myself).slots;
        match &self.replication.background_rate {
            Some((measured, rate)) if Arc::ptr_eq(measured, slots) => *rate,
            _ => {
                let rate = self.process.host.writes.of_slots(slots);
                self.replication.background_rate = Some((Arc::clone(slots), rate));
                rate
            }
        }
    }

    pub(crate) fn set_background_writes(&mut self, writes: WriteLoad) {
        self.process.host.writes = writes;
        self.replication.background_rate = None;
    }

    /// Returns true if one batch a second, from the replication cron, would be too coarse.
    pub(crate) fn has_frequent_background_writes(&mut self) -> bool {
        self.process.host.writes != WriteLoad::default()
            && self.replication.master.is_none()
            && self.background_writes().total > self.config.repl_backlog_size / BATCHES_PER_BACKLOG
    }

    /// Adds the writes since the previous call to the stream, if clients could have made them.
    pub(crate) fn feed_background_writes(&mut self, ctx: &mut Ctx<'_>) {
        if self.process.host.writes == WriteLoad::default() {
            return;
        }

        let now = ctx.now.millis();
        let Some(previous) = self.replication.last_background_write.replace(now) else { return };
        let elapsed = (now - previous).min(LONGEST_BATCH).0.max(0).unsigned_abs();
        let rate = self.background_writes();
        let bytes = rate.total * elapsed / 1_000;
        if bytes == 0 || !self.accepts_writes() {
            return;
        }

        self.feed(ctx, StreamCommand::Background(bytes));
        for replica in &mut self.replication.replicas {
            replica.output.assumed_bytes += rate.assumed * elapsed / 1_000;
        }
    }

    fn accepts_writes(&mut self) -> bool {
        let serves_slots =
            self.cluster().is_some_and(|bus| bus.state_ok && bus.owns_slots(bus.myself));
        serves_slots
            && self.replication.has_stream()
            && !self.lacks_good_replicas()
            && !self.clients_paused()
            && (self.config.maxmemory == 0 || !self.update_memory_limit())
    }
}
