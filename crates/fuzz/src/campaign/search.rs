//! Looks for one particular finding, without shrinking every failure of a campaign.

use std::cell::Cell;

use crate::campaign::tally::Tally;
use crate::campaign::{Campaign, Finding, ShrinkCache};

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
        let findings = campaign.named_findings(tally, cache, |_| {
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

/// Returns true if an experiment has shown that the violation needs a defect or a rule override.
#[must_use]
pub fn needs_planted_bug(finding: &Finding) -> bool {
    finding.cause.is_planted()
}
