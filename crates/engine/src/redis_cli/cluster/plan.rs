//! Selects the slots to move in `reshard` and `rebalance` (cli §9.2).

use super::{ClusterManager, MemberIx};
use crate::redis_cli::numbers::to_int;
use sim_core::{SharedSort, Slot};

/// One entry in a reshard plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PlannedMove {
    pub(super) source: MemberIx,
    pub(super) slot: Slot,
}

impl<H> ClusterManager<'_, H> {
    /// Selects `count` slots from the sources, in proportion to the number of slots that each
    /// source owns. The share of the largest source is rounded up and the other shares are rounded
    /// down. The plan may therefore contain fewer than `count` slots, but never more.
    pub(super) fn plan(&self, sources: &[MemberIx], count: i32) -> Vec<PlannedMove> {
        let mut sorted = sources.to_vec();
        sorted.shared_sort_by_key(|&source| std::cmp::Reverse(self[source].slot_count));
        let total: i32 = sources.iter().map(|&source| self[source].slot_count).sum();
        let mut plan = Vec::new();
        for (index, &source) in sorted.iter().enumerate() {
            let member = &self[source];
            let share = count as f32 / total as f32 * member.slot_count as f32;
            let share = to_int(if index == 0 { share.ceil() } else { share.floor() });
            let left = usize::try_from(count).unwrap_or(0).saturating_sub(plan.len());
            let take = usize::try_from(share).unwrap_or(0).min(left);
            plan.extend(member.slots.iter().take(take).map(|slot| PlannedMove { source, slot }));
        }
        plan
    }
}
