//! Reads the campaigns that earlier releases have stored.
//!
//! Results of an older format or of a retired generator cannot be compared with new ones, so they are
//! never extended. They can still be reported, and merged with each other. Resuming the campaign moves
//! them aside and starts again.
//!
//! | formats | difference from the current one |
//! |---|---|
//! | 1 | violations are identified by message (see `trial::legacy`) |
//! | up to 3 | the end of a fault also ends the faults that overlap it |
//! | up to 4 | convergence ignores replication, and downtime ignores refused and held writes |
//! | up to 5 | several checks have false alarms, and a finding has the harm of its whole run |
//! | up to 7 | clients stop with the last fault, and promises are not counted |
//! | up to 14 | the scenarios have the passwords that the user has spelled out |
//! | up to 15 | a write that WAIT does not confirm ends an outage |
//!
//! The format does not imply the generator, because releases up to 0.1.0 kept the generator of a
//! campaign when they resumed it.

use serde_json::Value;

use crate::Signature;
use crate::base::BaseScenario;
use crate::base::script::LineRole;
use crate::campaign::Campaign;
use crate::campaign::stats::CampaignStats;
use crate::campaign::verdict::CampaignVerdict;
use crate::causes::{self, ViolationCause};
use crate::driver::state::CampaignState;
use crate::exhaustive::{PartitionDuration, SearchBounds};
use crate::faults::kind::FaultKind;
use crate::profile::{GENERATOR_REVISION, Profile};
use crate::trial::{self, BlindSpots};
use sim_analysis::domains::DomainKind;
use sim_scenario::{ScenarioFile, without_passwords};

/// The last release that has the generators 1 to 6 and the numberings of all older formats.
pub const LAST_RELEASE_WITH_ALL_GENERATORS: &str = "sim 0.1.0 (commit c99497dd)";
const LAST_RELEASE_WITH_GENERATOR_7: &str = "sim at commit 69b092f3";

/// The last format whose exhaustive searches ignore shard sizes and node IDs.
const LAST_FORMAT_WITHOUT_SHARD_SIZES: u32 = 5;
/// The last format in which each address and hostname of a node counts as a host.
const LAST_FORMAT_WITH_HOST_ALIASES: u32 = 10;
/// The last format whose verdict counts an exposure of less than a second.
const LAST_FORMAT_WITH_ANY_EXPOSURE: u32 = 13;
/// The last format that measures the outages of a procedure only once.
const LAST_FORMAT_WITH_ONE_KIND_OF_CLIENT: u32 = 14;

pub(super) const LAST_FORMAT_WITH_PASSWORDS: u32 = 14;

/// The note on a report of earlier results.
pub const STORED_RESULTS_NOTE: [&str; 2] = [
    "These are the stored results of an earlier version of sim.",
    "To check the test cases again, rerun the campaign's command.",
];

/// The reason why the numbers of a campaign stand for test cases that this build cannot generate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RetiredCases {
    #[error(
        "the profile is for generator {0}, and this version only has generator {GENERATOR_REVISION}"
    )]
    Generator(u32),
    #[error("the campaign is in format {0}, whose numbering of schedules is retired")]
    Numbering(u32),
}

impl RetiredCases {
    /// Checks the generator that the profile of `campaign` names.
    #[must_use]
    pub fn of_profile(campaign: &Campaign) -> Option<RetiredCases> {
        let bounds = campaign.profile.exhaustive.as_ref().map(|space| space.bounds());
        let generator = equivalent_generator(campaign, bounds);
        (generator != GENERATOR_REVISION).then_some(RetiredCases::Generator(generator))
    }

    /// Checks a campaign that is stored in `format`, with the `bounds` of its exhaustive search.
    pub(super) fn of_stored(
        campaign: &Campaign,
        bounds: Option<&SearchBounds>,
        format: u32,
    ) -> Option<RetiredCases> {
        let generator = equivalent_generator(campaign, bounds);
        if generator != GENERATOR_REVISION {
            return Some(RetiredCases::Generator(generator));
        }

        let bounds = bounds?;
        let has_hosts =
            bounds.unit == DomainKind::Host || bounds.survival_units.contains(&DomainKind::Host);
        let last_retired =
            if has_hosts { LAST_FORMAT_WITH_HOST_ALIASES } else { LAST_FORMAT_WITHOUT_SHARD_SIZES };
        (format <= last_retired).then_some(RetiredCases::Numbering(format))
    }

    /// Returns the last release that generates these test cases.
    #[must_use]
    pub fn last_release(self) -> &'static str {
        match self {
            RetiredCases::Generator(7) => LAST_RELEASE_WITH_GENERATOR_7,
            RetiredCases::Generator(_) | RetiredCases::Numbering(_) => {
                LAST_RELEASE_WITH_ALL_GENERATORS
            }
        }
    }
}

/// Gives a stored search of a scenario the time scale that it had before generator 8.
pub(super) fn restore_time_scale(campaign: &mut Campaign) {
    if let Some(base) = campaign.base.as_ref().filter(|_| campaign.profile.generator_revision < 8) {
        campaign.profile.time_scales = vec![base.timeout];
    }
}

/// Returns the generator that the profile names, or the latest one with the same test cases for this
/// search. Each of the generators 3 to 8 changed only some kinds of search.
pub(super) fn equivalent_generator(campaign: &Campaign, bounds: Option<&SearchBounds>) -> u32 {
    let is_survival = bounds.is_some_and(|bounds| !bounds.survival_units.is_empty());
    let has_operation = |base: &BaseScenario| base.has_procedure() || base.is_procedure();
    let last_change = match &campaign.base {
        Some(base) if is_survival && has_operation(base) => 7,
        Some(base) if is_survival && base.has_line_with_role(LineRole::Setup) => 5,
        Some(base) if is_survival || base.has_outage_limit() => 4,
        Some(base) if base.has_script() || base.has_promises() => 3,
        _ if campaign.profile.has_explicit_faults => 3,
        _ => 2,
    };

    let generator = campaign.profile.generator_revision;
    if generator < last_change {
        return generator;
    }
    let has_other_scale = |base: &BaseScenario| campaign.profile.time_scales != [base.timeout];
    let is_rescaled = bounds.is_none() && campaign.base.iter().any(has_other_scale);
    generator.max(if is_rescaled { 7 } else { 8 })
}

/// Returns a number that is equal for formats with comparable results. Formats 1 and 2 differ only in
/// their encoding.
pub(super) fn generation(format: u32) -> u32 {
    format.max(2)
}

/// Returns true if the command that has written the profile `stored` now selects `requested`.
///
/// The same command can now select another model with other rules. They are not compared, which is
/// safe because none of the stored results is reused.
pub(super) fn has_same_faults(stored: &Profile, requested: &Profile) -> bool {
    if matches_stored(stored, requested) {
        return true;
    }
    // Up to format 13, a scenario got the profile `default`, and not `incidents`.
    let mut former_default = requested.clone();
    for kind in FaultKind::all().filter(|kind| kind.needs_operator()) {
        if requested.weight(kind) > 0 {
            return false;
        }
        former_default.set_weight(kind, kind.default_weight());
    }
    matches_stored(stored, &former_default)
}

fn matches_stored(stored: &Profile, requested: &Profile) -> bool {
    let mut expected = requested.clone();
    expected.generator_revision = stored.generator_revision;
    expected.version = stored.version;
    expected.rules.clone_from(&stored.rules);
    expected.exhaustive = None;
    if stored.generator_revision < 8 {
        expected.time_scales.clone_from(&stored.time_scales);
    }
    if stored.generator_revision < 3 {
        expected.has_explicit_faults = stored.has_explicit_faults;
    }
    if stored.generator_revision > 1 {
        return expected == *stored;
    }

    // The first generator lacked these features, and its first release lacked more.
    expected.long_cut_percent = stored.long_cut_percent;
    expected.bridged_cut_percent = stored.bridged_cut_percent;
    expected.permanent_cut_percent = stored.permanent_cut_percent;
    expected.domain_fault_percent = stored.domain_fault_percent;
    if expected == *stored {
        return true;
    }
    expected.disable_newer_features();
    expected == *stored
}

/// Returns true if the command that has written the bounds `stored` and `profile` now selects
/// `requested`, although they differ.
pub(super) fn has_same_bounds(
    profile: &Profile,
    stored: Option<&SearchBounds>,
    requested: Option<&SearchBounds>,
) -> bool {
    let (Some(stored), Some(requested)) = (stored, requested) else { return false };
    let mut expected = requested.clone();
    let is_survival = !stored.survival_units.is_empty();

    expected.adds_promise = stored.adds_promise;
    // Before generator 4, `--survive` ignored `--shapes` and `--runs`.
    if profile.generator_revision < 4 && is_survival {
        expected.shapes.clone_from(&stored.shapes);
        expected.grids.clone_from(&stored.grids);
    }
    // Before generator 3, no partition was permanent if a promise checked the nodes.
    if profile.generator_revision < 3 {
        for (grid, stored_grid) in expected.grids.iter_mut().zip(&stored.grids) {
            if !stored_grid.durations.contains(&PartitionDuration::Forever) {
                grid.durations.remove(&PartitionDuration::Forever);
            }
        }
    }
    expected == *stored
}

/// Limits `verdict` to the promises that the stored campaign has checked.
pub(super) fn restore_promises(state: &CampaignState, verdict: &mut CampaignVerdict) {
    verdict.use_stored_promises(&state.stats, state.version);
    verdict.has_retired_cases = state.retired_cases.is_some();
    verdict.reports_any_exposure = state.version <= LAST_FORMAT_WITH_ANY_EXPOSURE;

    // The first generator ignored the script, so its verdict does not depend on those promises.
    if state.retired_cases == Some(RetiredCases::Generator(1)) {
        verdict.promises.retain(|promise| !promise.is_untested());
    }
}

/// Names the cause of a shrunk test case that was stored without one.
pub(super) fn missing_cause(file: &ScenarioFile, signature: &Signature) -> ViolationCause {
    match trial::load(file) {
        Ok(plan) => causes::classify(&plan, signature),
        Err(_) => ViolationCause::Unknown,
    }
}

/// Converts the results of an earlier format, so that they are read like the current ones.
pub(super) fn convert(state: &mut CampaignState) {
    // The first release stored only the shrunk test cases.
    let cache = &mut state.shrink_cache;
    if cache.findings.is_empty() {
        cache.findings.extend(cache.shrunk.keys().map(|key| (key.clone(), Vec::new())));
    }
    if state.version <= LAST_FORMAT_WITH_ONE_KIND_OF_CLIENT {
        convert_stats(&mut state.stats);
    }
}

fn convert_stats(stats: &mut CampaignStats) {
    // Early campaigns on real servers have results, but no decisions.
    if stats.coverage.is_empty() && !stats.invariant_checks.is_empty() {
        stats.recorded_blind_spots.get_or_insert_with(BlindSpots::whole_protocol);
    }

    // A procedure's outages were measured for only one kind of client.
    if let Some(harm) = stats.fault_free_runs.as_mut().and_then(|runs| runs.harm.as_mut()) {
        harm.switching_outage_us = harm.longest_outage_us;
    }
    if let Some(slow) = stats.existing_keys.as_mut().and_then(|keys| keys.slow_load.as_mut()) {
        slow.switching_outage_us = slow.longest_outage_us;
    }
}

/// Replaces the passwords of every scenario in a stored campaign, so that no new report has them.
pub(super) fn hide_passwords(stored: &mut Value) {
    match stored {
        Value::String(text) if text.contains("[script]\n") => {
            if let Ok(hidden) = without_passwords(text) {
                *text = hidden;
            }
        }
        Value::Array(entries) => entries.iter_mut().for_each(hide_passwords),
        Value::Object(fields) => fields.values_mut().for_each(hide_passwords),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial::CoveragePoint;
    use sim_engine::Invariant;

    #[test]
    fn a_stored_campaign_without_decisions_has_not_checked_the_protocol() {
        let mut on_server = CampaignStats {
            case_count: 1,
            invariant_checks: [(Invariant::Durability, 1)].into(),
            ..CampaignStats::default()
        };
        let mut on_model =
            CampaignStats { coverage: [(CoveragePoint::Elected, 1)].into(), ..on_server.clone() };
        convert_stats(&mut on_server);
        convert_stats(&mut on_model);
        assert_eq!(on_model.blind_spots(), BlindSpots::default());
        assert_eq!(on_server.blind_spots(), BlindSpots::whole_protocol());

        on_server.merge(&CampaignStats {
            recorded_blind_spots: Some(BlindSpots::default()),
            ..on_model
        });
        assert_eq!(on_server.blind_spots(), BlindSpots::whole_protocol());
    }
}
