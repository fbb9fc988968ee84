//! Tracks which seeds each shard has tried, and finds the gaps.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::cli::fuzz::part::SeedShard;
use sim_scenario::units::plural;

/// The seed range of one shard and its progress through that range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TriedSeeds {
    /// The first seed of the whole campaign.
    pub(super) first: u64,
    /// The shard that this process runs.
    pub(super) part: SeedShard,
    /// The number of seeds that this shard has tried.
    pub(super) count: u64,
    /// The last seed of the whole campaign. `None` if the campaign has only a time limit or was
    /// started by an older build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last: Option<u64>,
}

impl TriedSeeds {
    pub(super) fn seed(self, index: u64) -> Option<u64> {
        let steps = index.checked_mul(self.part.of)?.checked_add(self.part.number)?;
        self.first.checked_add(steps)
    }

    fn includes(self, seed: u64) -> bool {
        let steps =
            seed.checked_sub(self.first).and_then(|steps| steps.checked_sub(self.part.number));
        steps.is_some_and(|steps| steps % self.part.of == 0 && steps / self.part.of < self.count)
    }

    pub(super) fn overlaps(self, other: TriedSeeds) -> bool {
        let (few, many) = if self.count < other.count { (self, other) } else { (other, self) };
        few.seeds().any(|seed| many.includes(seed))
    }

    fn seeds(self) -> impl Iterator<Item = u64> {
        (0..self.count).filter_map(move |index| self.seed(index))
    }

    /// Returns the number of seeds in this shard up to and including `last`.
    pub(super) fn all(self, last: u64) -> u64 {
        let steps = last.checked_sub(self.first).and_then(|it| it.checked_sub(self.part.number));
        steps.map_or(0, |steps| (steps / self.part.of).saturating_add(1))
    }
}

/// A range of seeds that no shard has tried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Gap {
    part: SeedShard,
    /// The first missing seed.
    from: u64,
    /// The number of missing seeds, or `None` if the campaign has only a time limit.
    count: Option<u64>,
}

impl std::fmt::Display for Gap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let SeedShard { number, of } = self.part;
        match self.count {
            Some(count) => {
                write!(f, "{} starting at {}", plural(count as usize, "seed"), self.from)?
            }
            None => write!(f, "all seeds")?,
        }
        if of > 1 { write!(f, " in shard {number}/{of}") } else { Ok(()) }
    }
}

/// The maximum number of gaps to report.
pub(super) const GAPS_MAX: usize = 20;

/// Returns the seed ranges that none of the given shards has tried.
pub(super) fn gaps(tried: &[TriedSeeds]) -> Vec<Gap> {
    let campaigns: BTreeSet<(u64, u64)> = tried.iter().map(|it| (it.first, it.part.of)).collect();
    let mut gaps = Vec::new();
    for (first, of) in campaigns {
        let in_campaign = |it: &&TriedSeeds| (it.first, it.part.of) == (first, of);
        let last = tried.iter().filter(in_campaign).filter_map(|it| it.last).max();
        // Also count the seeds tried by campaigns with a different first seed or shard count.
        let mut others: BTreeMap<u64, u64> = BTreeMap::new();
        for seed in tried.iter().filter(|it| !in_campaign(it)).flat_map(|it| it.seeds()) {
            if seed >= first && last.is_some_and(|last| seed <= last) {
                *others.entry((seed - first) % of).or_default() += 1;
            }
        }
        for number in 0..of {
            if gaps.len() == GAPS_MAX {
                return gaps;
            }
            let part = SeedShard { number, of };
            let found = tried.iter().filter(in_campaign).find(|it| it.part == part);
            let own = found.copied().unwrap_or(TriedSeeds { first, part, count: 0, last });
            let missing = last.map(|last| {
                own.all(last)
                    .saturating_sub(own.count)
                    .saturating_sub(others.get(&number).copied().unwrap_or(0))
            });
            let is_missing = missing.map_or(found.is_none(), |count| count > 0);
            if is_missing {
                let mut seeds = (own.count..).map_while(|index| own.seed(index));
                let from = seeds.find(|seed| !tried.iter().any(|other| other.includes(*seed)));
                gaps.push(Gap { part, from: from.unwrap_or(first), count: missing });
            }
        }
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tried(first: u64, (number, of): (u64, u64), count: u64, last: Option<u64>) -> TriedSeeds {
        TriedSeeds { first, part: SeedShard { number, of }, count, last }
    }

    fn describe_gaps(all: &[TriedSeeds]) -> Vec<String> {
        gaps(all).iter().map(Gap::to_string).collect()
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
