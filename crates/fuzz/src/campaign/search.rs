//! Looks for one particular finding, without shrinking every failure of a campaign.

use std::cell::Cell;

use crate::campaign::dedup::{self, discard_if_cancelled};
use crate::campaign::stats::CampaignStats;
use crate::campaign::{Campaign, Finding, ShrinkCache};
use crate::trial::PhaseProgress;
use crate::trial::signature::Signature;

/// Shrinks the failures in `stats` until one of the findings is wanted.
pub fn first_finding(
    campaign: &Campaign,
    stats: &CampaignStats,
    cache: &mut ShrinkCache,
    is_wanted: &mut dyn FnMut(&Finding) -> bool,
) -> Option<Finding> {
    loop {
        // Allow one expensive step per round. The earlier steps are repeated from the cache.
        cache.reset_findings();
        let requested_steps = Cell::new(0);
        let findings = campaign.classified_findings(stats, cache, || {
            requested_steps.set(requested_steps.get() + 1);
            requested_steps.get() == 1
        });

        for candidate in findings {
            if !is_wanted(&candidate) {
                continue;
            }
            // Another failure with the same violation may yet replace the candidate.
            let settled = findings_of(&candidate.signature, campaign, stats, cache);
            if let Some(wanted) = settled.into_iter().find(&mut *is_wanted) {
                return Some(wanted);
            }
        }

        let has_work_left = requested_steps.get() > 1;
        if !has_work_left {
            return None;
        }
    }
}

/// Returns all findings for one violation.
fn findings_of(
    violation: &Signature,
    campaign: &Campaign,
    stats: &CampaignStats,
    cache: &mut ShrinkCache,
) -> Vec<Finding> {
    let shrink =
        |seed, target: &Signature| discard_if_cancelled(campaign.shrink_and_classify(seed, target));
    cache.reset_findings();
    dedup::findings(
        stats,
        cache,
        &|(signature, _)| signature == violation,
        &shrink,
        &|| true,
        &PhaseProgress::default(),
    )
}

/// Returns true if an experiment has shown that the violation needs a defect or a rule override.
#[must_use]
pub fn needs_defect(finding: &Finding) -> bool {
    finding.cause.is_injected()
}
