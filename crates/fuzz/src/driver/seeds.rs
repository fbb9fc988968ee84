//! Tracks which seeds each shard has tried, and finds the gaps.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use sim_scenario::units::plural;

/// One shard of a campaign. The seeds are distributed across the shards in round-robin order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeedShard {
    /// The zero-based shard index.
    #[serde(rename = "number")]
    pub index: u64,
    /// The total number of shards.
    #[serde(rename = "of")]
    pub total: u64,
}

impl SeedShard {
    /// The only shard of a campaign that is not split.
    pub const UNSHARDED: SeedShard = SeedShard { index: 0, total: 1 };
}

/// The seed range of one shard and its progress through that range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TriedSeeds {
    /// The first seed of the whole campaign.
    pub(super) first: u64,
    /// The shard that this process runs.
    #[serde(rename = "part")]
    pub(super) shard: SeedShard,
    /// The number of seeds that this shard has tried.
    pub(super) count: u64,
    /// The last seed of the whole campaign. `None` if the campaign has only a time limit or was
    /// started by an older build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last: Option<u64>,
}

impl TriedSeeds {
    pub(super) fn seed(self, index: u64) -> Option<u64> {
        let steps = index.checked_mul(self.shard.total)?.checked_add(self.shard.index)?;
        self.first.checked_add(steps)
    }

    /// Returns the distance from this shard's first seed, or `None` if `seed` precedes it.
    fn offset_of(self, seed: u64) -> Option<u64> {
        seed.checked_sub(self.first)?.checked_sub(self.shard.index)
    }

    fn includes(self, seed: u64) -> bool {
        let Some(offset) = self.offset_of(seed) else { return false };
        offset % self.shard.total == 0 && offset / self.shard.total < self.count
    }

    /// Returns this shard's first seed that none of the `shards` has tried.
    fn first_missing(self, shards: &[TriedSeeds]) -> Option<u64> {
        let mut untried = (self.count..).map_while(|index| self.seed(index));
        untried.find(|&seed| !shards.iter().any(|shard| shard.includes(seed)))
    }

    pub(super) fn overlaps(self, other: TriedSeeds) -> bool {
        let (few, many) = if self.count < other.count { (self, other) } else { (other, self) };
        few.seeds().any(|seed| many.includes(seed))
    }

    fn seeds(self) -> impl Iterator<Item = u64> {
        (0..self.count).filter_map(move |index| self.seed(index))
    }

    /// Returns the number of seeds in this shard up to and including `last`.
    pub(super) fn count_up_to(self, last: u64) -> u64 {
        self.offset_of(last).map_or(0, |offset| (offset / self.shard.total).saturating_add(1))
    }
}

/// A range of seeds that no shard has tried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeedGap {
    shard: SeedShard,
    /// The first missing seed.
    first_seed: u64,
    /// The number of missing seeds, or `None` if the campaign has only a time limit.
    count: Option<u64>,
}

impl std::fmt::Display for SeedGap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let SeedShard { index, total } = self.shard;
        match self.count {
            Some(count) => {
                write!(f, "{} starting at {}", plural(count as usize, "seed"), self.first_seed)?
            }
            None => write!(f, "all seeds")?,
        }
        if total > 1 { write!(f, " in shard {index}/{total}") } else { Ok(()) }
    }
}

/// The maximum number of gaps to report.
pub const GAPS_MAX: usize = 20;

/// Returns the seed ranges that none of the given shards has tried.
pub(super) fn gaps(tried: &[TriedSeeds]) -> Vec<SeedGap> {
    // Shards belong to the same campaign if they have the same first seed and shard count.
    let campaigns: BTreeSet<(u64, u64)> =
        tried.iter().map(|shard| (shard.first, shard.shard.total)).collect();
    let mut gaps = Vec::new();
    for (first, shard_count) in campaigns {
        add_campaign_gaps(tried, first, shard_count, &mut gaps);
    }
    gaps
}

/// Adds a gap for each unfinished shard of the campaign with this `first` seed and `shard_count`.
///
/// Shard `n` is responsible for every `shard_count`th seed from `first + n` on. A gap describes
/// those of its seeds that no entry of `tried` covers.
fn add_campaign_gaps(tried: &[TriedSeeds], first: u64, shard_count: u64, gaps: &mut Vec<SeedGap>) {
    let (campaign_shards, other_shards): (Vec<TriedSeeds>, Vec<TriedSeeds>) =
        tried.iter().partition(|shard| shard.first == first && shard.shard.total == shard_count);
    let last = campaign_shards.iter().filter_map(|shard| shard.last).max();

    // For each shard, count the seeds that other campaigns have tried in its place.
    let mut tried_elsewhere: BTreeMap<u64, u64> = BTreeMap::new();
    for seed in other_shards.into_iter().flat_map(TriedSeeds::seeds) {
        if seed >= first && last.is_some_and(|last| seed <= last) {
            *tried_elsewhere.entry((seed - first) % shard_count).or_default() += 1;
        }
    }

    for index in 0..shard_count {
        if gaps.len() == GAPS_MAX {
            return;
        }
        let part = SeedShard { index, total: shard_count };
        let stored = campaign_shards.iter().find(|shard| shard.shard == part);
        let shard = stored.copied().unwrap_or(TriedSeeds { first, shard: part, count: 0, last });

        let tried_by_others = tried_elsewhere.get(&index).copied().unwrap_or(0);
        let missing = last.map(|last| {
            let assigned = shard.count_up_to(last);
            assigned.saturating_sub(shard.count).saturating_sub(tried_by_others)
        });
        let has_gap = match missing {
            Some(count) => count > 0,
            // Without a last seed, any shard that has run at all is complete.
            None => stored.is_none(),
        };
        if has_gap {
            let first_seed = shard.first_missing(tried).unwrap_or(first);
            gaps.push(SeedGap { shard: part, first_seed, count: missing });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tried(first: u64, (index, total): (u64, u64), count: u64, last: Option<u64>) -> TriedSeeds {
        TriedSeeds { first, shard: SeedShard { index, total }, count, last }
    }

    fn describe_gaps(all: &[TriedSeeds]) -> Vec<String> {
        gaps(all).iter().map(SeedGap::to_string).collect()
    }

    #[test]
    fn untried_seeds_are_reported() {
        let part = |number, count| tried(0, (number, 4), count, Some(9));
        let whole = [part(0, 3), part(1, 3), part(2, 2), part(3, 2)];
        assert_eq!(describe_gaps(&whole), [""; 0]);
        assert_eq!(describe_gaps(&whole[..3]), ["2 seeds starting at 3 in shard 3/4"]);
        assert_eq!(
            describe_gaps(&[part(0, 1), part(1, 3), part(2, 2), part(3, 1)]),
            ["2 seeds starting at 4 in shard 0/4", "1 seed starting at 7 in shard 3/4"]
        );
        assert_eq!(describe_gaps(&[tried(5, (0, 1), 2, Some(9))]), ["3 seeds starting at 7"]);
    }

    #[test]
    fn other_campaigns_fill_gaps() {
        let interrupted = tried(0, (0, 1), 4, Some(9));
        assert_eq!(describe_gaps(&[interrupted, tried(4, (0, 1), 6, Some(9))]), [""; 0]);
        assert_eq!(
            describe_gaps(&[interrupted, tried(4, (0, 1), 2, None)]),
            ["4 seeds starting at 6"]
        );
    }

    #[test]
    fn time_limited_campaign_needs_every_shard() {
        let part = |number, count| tried(0, (number, 2), count, None);
        assert_eq!(describe_gaps(&[part(0, 900), part(1, 3)]), [""; 0]);
        assert_eq!(describe_gaps(&[part(0, 900)]), ["all seeds in shard 1/2"]);
    }
}
