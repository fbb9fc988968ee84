//! Finds the known weaknesses that may take part in a violation which none of them names.

use crate::causes::known::Weakness;
use crate::trial::change::with_change;
use crate::trial::signature::{Signature, property};
use crate::trial::{self, LoggedTrial};
use sim_scenario::file::ScenarioFile;

/// Returns the related weaknesses, at most one per root cause.
///
/// A weakness is related if its trigger precedes the violation, in any shard. It must also be able
/// to violate the invariant, or have a fix that ends the violation with this seed.
pub(crate) fn related_weaknesses(
    file: &ScenarioFile,
    target: &Signature,
) -> Vec<&'static Weakness> {
    let Ok(plan) = trial::load(file) else { return Vec::new() };
    let LoggedTrial { result, log, .. } = trial::judge_and_log(&plan, None);
    if !result.broken.contains(target) {
        return Vec::new();
    }

    let until = target.find_in(&result.report).map(|violation| violation.at);
    let in_any_shard = &[];
    let triggers = log.triggers(plan.nodes.len(), until, in_any_shard);
    let property = property(&plan, target);

    let mut related: Vec<&Weakness> = Vec::new();
    for weakness in Weakness::all() {
        let is_listed = related.iter().any(|listed| listed.cause().id == weakness.cause().id);
        if is_listed || weakness.triggers.is_disjoint(&triggers) {
            continue;
        }

        let fixed_plan = weakness.ends.and_then(|fix| with_change(&plan, fix));
        if fixed_plan.is_some_and(|fixed_plan| !trial::violates(&fixed_plan, target)) {
            // A fix that works is the stronger evidence, so list this weakness first.
            related.insert(0, weakness);
        } else if weakness.can_cause(target, property) {
            related.push(weakness);
        }
    }
    related
}
