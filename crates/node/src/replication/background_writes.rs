//! The writes of clients that the simulation leaves out.
//!
//! They change no key. A master adds their bytes to its stream, where they advance the offsets, push
//! older commands out of the backlog, and fill the output buffers of replicas that are syncing.

use std::sync::Arc;

use crate::Node;
use crate::effect::Ctx;
use crate::wire::replication::StreamCommand;
use sim_core::{Millis, SLOTS, SlotSet};

/// Writes are added in batches of at most this fraction of the backlog, if the cron is fast enough.
/// A replica that misses part of a batch misses all of it.
const BATCHES_PER_BACKLOG: u64 = 10;
/// A process that has been blocked for longer has made its clients wait, so they have written less.
const LONGEST_BATCH: Millis = Millis(1_500);

/// The rate at which a master replicates writes that are not simulated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WriteRate {
    pub bytes_per_second: u64,
    /// True if the rate is a guess. It then overflows no output buffer, because whether it does
    /// depends on its exact value.
    pub is_assumed: bool,
}

impl WriteRate {
    /// The rate for a dataset whose size alone is known.
    pub const ASSUMED: WriteRate = WriteRate { bytes_per_second: 100 << 10, is_assumed: true };
}

/// The writes that a server receives while it is a master with slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteLoad {
    /// The same rate for any number of slots.
    PerMaster(WriteRate),
    /// A rate for each slot, as the sum over all lower slots.
    PerSlot(Arc<[SlotWrites]>),
}

/// The bytes per second that are written to some slots.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SlotWrites {
    total: u64,
    /// The part of the total that is a guess.
    assumed: u64,
}

impl Default for WriteLoad {
    fn default() -> WriteLoad {
        WriteLoad::PerMaster(WriteRate::default())
    }
}

impl WriteLoad {
    /// Spreads the rate of each shard evenly over its slots.
    #[must_use]
    pub fn of_shards(shards: &[(&SlotSet, WriteRate)]) -> WriteLoad {
        if shards.iter().all(|(_, rate)| rate.bytes_per_second == 0) {
            return WriteLoad::default();
        }

        let mut sums = vec![SlotWrites::default(); usize::from(SLOTS) + 1];
        for (slots, rate) in shards {
            // The remainders are carried over, so that the shard's slots add up to its rate.
            let count = u64::from(slots.len());
            let up_to = |slots: u64| rate.bytes_per_second * slots / count;
            for (index, slot) in (0..).zip(slots.iter()) {
                let total = up_to(index + 1) - up_to(index);
                let assumed = if rate.is_assumed { total } else { 0 };
                sums[slot.index() + 1] = SlotWrites { total, assumed };
            }
        }
        for index in 1..sums.len() {
            sums[index].total += sums[index - 1].total;
            sums[index].assumed += sums[index - 1].assumed;
        }
        WriteLoad::PerSlot(sums.into())
    }

    fn of_slots(&self, slots: &SlotSet) -> SlotWrites {
        match self {
            WriteLoad::PerMaster(WriteRate { bytes_per_second: total, is_assumed }) => {
                SlotWrites { total: *total, assumed: if *is_assumed { *total } else { 0 } }
            }
            WriteLoad::PerSlot(sums) => {
                let mut writes = SlotWrites::default();
                for (first, last) in slots.runs() {
                    writes.total += sums[last.index() + 1].total - sums[first.index()].total;
                    writes.assumed += sums[last.index() + 1].assumed - sums[first.index()].assumed;
                }
                writes
            }
        }
    }
}

impl Node {
    fn background_writes(&self) -> SlotWrites {
        self.process.host.writes.of_slots(&self.bus.table.peer(self.bus.myself).slots)
    }

    /// Returns true if one batch a second, from the replication cron, would be too coarse.
    pub(crate) fn has_frequent_background_writes(&self) -> bool {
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
