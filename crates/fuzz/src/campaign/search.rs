//! Looks for one particular finding, without shrinking every failure of a campaign.

use std::cell::Cell;

use crate::campaign::tally::Tally;
use crate::campaign::{Campaign, Finding, ShrinkCache};
use crate::trial;
use sim_store::rng::Seed;

/// Shrinks the failures in `tally` until one of the findings is wanted.
pub fn first_finding(
    campaign: &Campaign,
    tally: &Tally,
    cache: &mut ShrinkCache,
    is_wanted: &mut dyn FnMut(&Finding) -> bool,
) -> Option<Finding> {
    loop {
        // Allow one expensive step per round. The earlier steps are repeated from the cache.
        cache.reset_findings();
        let requested_steps = Cell::new(0);
        let findings = campaign.findings(tally, cache, || {
            requested_steps.set(requested_steps.get() + 1);
            requested_steps.get() == 1
        });

        if let Some(wanted) = findings.into_iter().find(&mut *is_wanted) {
            return Some(wanted);
        }

        let has_work_left = requested_steps.get() > 1;
        if !has_work_left {
            return None;
        }
    }
}

/// Returns true if the violation disappears without the cluster's defects and rule overrides.
#[must_use]
pub fn needs_planted_bug(finding: &Finding) -> bool {
    let mut file = finding.shrunk.file.clone();
    if let Some(cluster) = &mut file.cluster {
        cluster.value.defects = None;
        cluster.value.rules = None;
    }
    let Ok(mut plan) = trial::load(&file) else { return false };

    // Try several seeds, because removing the bug also shifts unrelated races.
    for seed in std::iter::once(plan.header.seed).chain((1..8).map(Seed)) {
        plan.header.seed = seed;
        if trial::judge(&plan).broken.contains(&finding.signature) {
            return false;
        }
    }
    true
}
