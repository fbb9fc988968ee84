//! The writes of clients that the simulation leaves out.
//!
//! They change no key. A master adds their bytes to its stream, where they advance the offsets, push
//! older commands out of the backlog, and fill the output buffers of replicas that are syncing.

use crate::Node;
use crate::effect::Ctx;
use crate::wire::replication::StreamCommand;
use sim_core::Millis;

/// Writes are added in batches of at most this fraction of the backlog, if the cron is fast enough.
/// A replica that misses part of a batch misses all of it.
const BATCHES_PER_BACKLOG: u64 = 10;
/// A process that has been blocked for longer has made its clients wait, so they have written less.
const LONGEST_BATCH: Millis = Millis(1_500);

impl Node {
    /// Returns true if one batch a second, from the replication cron, would be too coarse.
    pub(crate) fn has_frequent_background_writes(&self) -> bool {
        let rate = self.process.host.writes.bytes_per_second;
        rate > self.config.repl_backlog_size / BATCHES_PER_BACKLOG
            && self.replication.master.is_none()
    }

    /// Adds the writes since the previous call to the stream, if clients could have made them.
    pub(crate) fn feed_background_writes(&mut self, ctx: &mut Ctx<'_>) {
        let rate = self.process.host.writes.bytes_per_second;
        if rate == 0 {
            return;
        }

        let now = ctx.now.millis();
        let Some(previous) = self.replication.last_background_write.replace(now) else { return };
        let elapsed = (now - previous).min(LONGEST_BATCH).0.max(0).unsigned_abs();
        let bytes = rate * elapsed / 1_000;
        if bytes > 0 && self.accepts_writes() {
            self.feed(ctx, StreamCommand::Background(bytes));
        }
    }

    fn accepts_writes(&mut self) -> bool {
        let serves_slots =
            self.cluster().is_some_and(|bus| bus.state_ok && bus.owns_slots(bus.myself));
        serves_slots
            && self.replication.has_stream()
            && !self.lacks_good_replicas()
            && !self.clients_paused()
    }
}
