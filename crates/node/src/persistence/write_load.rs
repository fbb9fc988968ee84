//! The rates of the writes that a cluster is assumed to receive, by master or by slot.

use std::sync::Arc;

use sim_core::{SLOTS, SlotSet};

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
    pub(crate) total: u64,
    /// The part of the total that is a guess.
    pub(crate) assumed: u64,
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

    pub(crate) fn of_slots(&self, slots: &SlotSet) -> SlotWrites {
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
