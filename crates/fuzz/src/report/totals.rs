//! Describes the totals of a campaign: its harm, its coverage and its exemptions.

use std::cmp::Reverse;

use crate::campaign::stats::CampaignStats;
use crate::faults::kind::FaultKind;
use crate::report::harm::{describe_permanent_faults, format_rounded};
use crate::report::{CampaignReport, comma_separated};
use crate::trial::coverage::CoveragePoint;
use crate::trial::harm::{HarmCount, HarmKind};
use sim_core::{SharedSort, Span};
use sim_engine::{Exemption, Invariant};
use sim_scenario::units::plural;

/// Returns a line for each kind of harm that occurred, with the seed of its worst test case.
pub(super) fn harm_lines(report: &CampaignReport<'_>) -> Vec<String> {
    let stats = report.stats;
    let mut lines: Vec<String> =
        stats.harm.iter().map(|(&kind, count)| harm_line(report, kind, count)).collect();

    // Older campaigns have the count, but no seed.
    let dual_masters = stats.dual_masters;
    if dual_masters.cases > 0 && !stats.harm.contains_key(&HarmKind::DualMasters) {
        let cases = plural(dual_masters.cases as usize, "case");
        let longest = format_rounded(Span(dual_masters.longest_us));
        lines.push(format!("two masters served a slot: {cases}, up to {longest}"));
    }
    lines
}

/// Returns the line on the acknowledged writes that were lost without a violation, if there were any.
pub(super) fn allowed_loss_line(report: &CampaignReport<'_>) -> Option<String> {
    let kind = HarmKind::AllowedLoss;
    Some(harm_line(report, kind, report.stats.harm.get(&kind)?))
}

fn harm_line(report: &CampaignReport<'_>, kind: HarmKind, count: &HarmCount) -> String {
    let HarmCount { cases, max, worst_seed } = *count;
    let (label, worst) = match kind {
        HarmKind::AllowedLoss => ("write loss that Redis allows", plural(max as usize, "write")),
        HarmKind::LostKeys => ("keys lost their last copy", plural(max as usize, "key")),
        HarmKind::UnreachableKeys => ("keys stranded at the end", plural(max as usize, "key")),
        HarmKind::DualMasters => ("two masters served a slot", format_rounded(Span(max))),
        HarmKind::OngoingOutage => ("still down at the end", format_rounded(Span(max))),
    };

    let mut example = format!("--show {worst_seed}");
    if kind == HarmKind::OngoingOutage
        && let Some(faults) = describe_permanent_faults(&report.replay_result_for_seed(worst_seed))
    {
        example += &format!(", where {faults}");
    }
    format!("{label}: {}, up to {worst} ({example})", plural(cases as usize, "case"))
}

/// States how many test cases exercised each of the four properties.
pub(super) fn describe_properties(stats: &CampaignStats) -> String {
    if stats.property_cases.is_empty() && stats.case_count > 0 {
        return "tested: this campaign predates the four properties".to_owned();
    }
    let count = |property: &Invariant| {
        format!("{property} {}", stats.property_cases.get(property).copied().unwrap_or(0))
    };
    format!("tested: {}", Invariant::PROPERTIES.iter().map(count).collect::<Vec<_>>().join(", "))
}

/// Names the properties that no test case exercised, if there are any.
pub(super) fn untested_properties(stats: &CampaignStats) -> Option<String> {
    let mut untested = Invariant::PROPERTIES.to_vec();
    untested.retain(|property| stats.property_cases.get(property).is_none_or(|&cases| cases == 0));
    (!untested.is_empty()).then(|| format!("never tested: {}", comma_separated(&untested)))
}

/// The parts of the protocol that a campaign never exercised. They are reported so that a lack of
/// findings is not mistaken for a proof of correctness.
pub(super) struct CoverageGaps {
    /// The four properties come first.
    pub(super) invariants: Vec<&'static str>,
    pub(super) faults: Vec<&'static str>,
    pub(super) paths: Vec<CoveragePoint>,
    /// The invariants and paths that were never observed, but may have been exercised.
    pub(super) unchecked_invariants: Vec<&'static str>,
    pub(super) unchecked_paths: Vec<CoveragePoint>,
}

impl CoverageGaps {
    pub(super) fn of(stats: &CampaignStats) -> CoverageGaps {
        let blind_spots = stats.blind_spots();
        let (unchecked, mut invariants): (Vec<_>, Vec<_>) = stats
            .untested_invariants()
            .partition(|invariant| blind_spots.invariants.contains(invariant));
        invariants.shared_sort_by_key(|invariant| !Invariant::PROPERTIES.contains(invariant));
        let faults =
            FaultKind::all().filter(|kind| !stats.fault_kinds.contains_key(&kind.as_classified()));
        let paths = CoveragePoint::ALL.into_iter().filter(|hit| !stats.coverage.contains_key(hit));
        let (unchecked_paths, paths) = paths.partition(|hit| blind_spots.paths.contains(hit));
        CoverageGaps {
            invariants: invariants.into_iter().map(Invariant::display_name).collect(),
            faults: faults.map(FaultKind::name).collect(),
            paths,
            unchecked_invariants: unchecked.into_iter().map(Invariant::display_name).collect(),
            unchecked_paths,
        }
    }
}

/// Returns the exemptions that applied and their numbers of test cases, most frequent first.
pub(super) fn exemptions(stats: &CampaignStats) -> Vec<(Exemption, u64)> {
    let mut all: Vec<_> =
        stats.exemptions.iter().map(|(&exemption, &cases)| (exemption, cases)).collect();
    all.shared_sort_by_key(|&(_, cases)| Reverse(cases));
    all
}
