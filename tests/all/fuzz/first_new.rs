//! Runs a campaign until it reports a planted bug as new.

use sim_core::Seed;
use sim_fuzz::{
    Campaign, CampaignStats, Finding, KnownIssue, Profile, ShrinkCache, first_finding, needs_defect,
};

/// The sizes of the campaign at which its findings are examined.
const SIZES: [u64; 4] = [10, 50, 400, 2_000];

/// Returns the first new finding that the profile's defects or rule overrides cause, and the number
/// of test cases that were run, starting with the seed `first`.
pub(crate) fn first_new(profile: Profile, first: u64) -> Option<(Finding, u64)> {
    let campaign = Campaign { profile, base: None };
    let (mut stats, mut cache) = (CampaignStats::default(), ShrinkCache::new());
    for size in SIZES {
        let seeds: Vec<Seed> = (stats.case_count..size).map(|index| Seed(first + index)).collect();
        stats.merge(&campaign.run(seeds).expect("generated test cases are valid"));
        let mut is_wanted =
            |finding: &Finding| KnownIssue::of(finding).is_none() && needs_defect(finding);
        if let Some(finding) = first_finding(&campaign, &stats, &mut cache, &mut is_wanted) {
            return Some((finding, size));
        }
    }
    None
}
