//! Runs a campaign until it reports a planted bug as new. `examples/defects.rs` shares this file.

use std::cell::Cell;

use redis_cluster_sim::fuzz::campaign::{Campaign, Finding, ShrinkCache};
use redis_cluster_sim::fuzz::known::Weakness;
use redis_cluster_sim::fuzz::profile::Profile;
use redis_cluster_sim::fuzz::tally::Tally;
use redis_cluster_sim::fuzz::trial;
use redis_cluster_sim::rng::Seed;

/// The sizes of the campaign at which its findings are examined.
const SIZES: [u64; 3] = [50, 400, 2_000];

/// Returns the first new finding that the profile's defects or rule overrides cause, and the number
/// of test cases that were run, starting with the seed `first`.
///
/// The campaign is an ordinary one, which never looks at the planted bug. Only this function does,
/// so that an unrelated new finding does not count.
pub(crate) fn first_new(profile: Profile, first: u64) -> Option<(Finding, u64)> {
    let campaign = Campaign { profile, ground: None };
    let (mut tally, mut cache) = (Tally::default(), ShrinkCache::new());
    for size in SIZES {
        let seeds: Vec<Seed> = (tally.plans..size).map(|index| Seed(first + index)).collect();
        tally.merge(&campaign.run(seeds).expect("generated test cases are valid"));
        // Take one expensive step at a time, to stop before all known weaknesses have been shrunk.
        loop {
            cache.reset_findings();
            let steps = Cell::new(0);
            let findings =
                campaign.findings(&tally, &mut cache, || steps.replace(steps.get() + 1) == 0);
            let is_wanted = |it: &Finding| Weakness::of(it).is_none() && needs_planted_bug(it);
            if let Some(finding) = findings.into_iter().find(is_wanted) {
                return Some((finding, size));
            }
            if steps.get() < 2 {
                break;
            }
        }
    }
    None
}

fn needs_planted_bug(finding: &Finding) -> bool {
    let mut file = finding.shrunk.file.clone();
    if let Some(cluster) = &mut file.cluster {
        (cluster.value.defects, cluster.value.rules) = (None, None);
    }
    let Ok(mut plan) = trial::load(&file) else { return false };
    // Try several seeds, because removing the bug also shifts unrelated races.
    std::iter::once(plan.header.seed).chain((1..8).map(Seed)).all(|seed| {
        plan.header.seed = seed;
        !trial::judge(&plan).broken.contains(&finding.signature)
    })
}
