//! Describes the totals of a campaign: its harm, its coverage and its exemptions.

use std::cmp::Reverse;

use crate::campaign::tally::Tally;
use crate::faults::kind::FaultKind;
use crate::report::harm::{lasting_faults, rounded};
use crate::report::{CampaignReport, list};
use crate::trial::coverage::RuleHit;
use crate::trial::harm::{HarmCount, HarmKind};
use sim_engine::invariants::{Exemption, Invariant};
use sim_scenario::units::plural;
use sim_store::shared_sort::SharedSort;
use sim_store::time::Span;

/// Returns a line for each kind of harm that occurred, with the seed of its worst test case.
pub(super) fn harm(report: &CampaignReport<'_>) -> Vec<String> {
    let tally = report.tally;
    let mut lines: Vec<String> =
        tally.harm.iter().map(|(&kind, count)| harm_line(report, kind, count)).collect();

    // Older campaigns have the count, but no seed.
    let served_twice = tally.served_twice;
    if served_twice.plans > 0 && !tally.harm.contains_key(&HarmKind::TwoMasters) {
        let cases = plural(served_twice.plans as usize, "case");
        let longest = rounded(Span(served_twice.longest_us));
        lines.push(format!("two masters served a slot: {cases}, up to {longest}"));
    }
    lines
}

/// Returns the line on the acknowledged writes that were lost without a violation, if there were any.
pub(super) fn allowed_loss(report: &CampaignReport<'_>) -> Option<String> {
    let kind = HarmKind::AllowedLoss;
    Some(harm_line(report, kind, report.tally.harm.get(&kind)?))
}

fn harm_line(report: &CampaignReport<'_>, kind: HarmKind, count: &HarmCount) -> String {
    let HarmCount { cases, max, seed } = *count;
    let (label, worst) = match kind {
        HarmKind::AllowedLoss => ("write loss that Redis allows", plural(max as usize, "write")),
        HarmKind::LostKeys => ("keys lost their last copy", plural(max as usize, "key")),
        HarmKind::StrandedKeys => ("keys stranded at the end", plural(max as usize, "key")),
        HarmKind::TwoMasters => ("two masters served a slot", rounded(Span(max))),
        HarmKind::EndedDown => ("still down at the end", rounded(Span(max))),
    };

    let mut example = format!("--show {seed}");
    if kind == HarmKind::EndedDown
        && let Some(faults) = lasting_faults(&report.aftermath_of_seed(seed))
    {
        example += &format!(", where {faults}");
    }
    format!("{label}: {}, up to {worst} ({example})", plural(cases as usize, "case"))
}

/// States how many test cases exercised each of the four properties.
pub(super) fn properties(tally: &Tally) -> String {
    if tally.tested.is_empty() && tally.plans > 0 {
        return "tested: this campaign predates the four properties".to_owned();
    }
    let count = |property: &Invariant| {
        format!("{property} {}", tally.tested.get(property).copied().unwrap_or(0))
    };
    format!("tested: {}", Invariant::PROPERTIES.iter().map(count).collect::<Vec<_>>().join(", "))
}

/// Names the properties that no test case exercised, if there are any.
pub(super) fn untested_properties(tally: &Tally) -> Option<String> {
    let mut untested = Invariant::PROPERTIES.to_vec();
    untested.retain(|property| tally.tested.get(property).is_none_or(|&cases| cases == 0));
    (!untested.is_empty()).then(|| format!("never tested: {}", list(&untested)))
}

/// The parts of the protocol that a campaign never exercised. They are reported so that a lack of
/// findings is not mistaken for a proof of correctness.
pub(super) struct CoverageGaps {
    /// The four properties come first.
    pub(super) invariants: Vec<&'static str>,
    pub(super) faults: Vec<&'static str>,
    pub(super) paths: Vec<RuleHit>,
    /// The invariants and paths that were never observed, but may have been exercised.
    pub(super) unchecked_invariants: Vec<&'static str>,
    pub(super) unchecked_paths: Vec<RuleHit>,
}

impl CoverageGaps {
    pub(super) fn of(tally: &Tally) -> CoverageGaps {
        let blind_spots = tally.blind_spots();
        let (unchecked, mut invariants): (Vec<_>, Vec<_>) =
            tally.untested().partition(|invariant| blind_spots.invariants.contains(invariant));
        invariants.shared_sort_by_key(|invariant| !Invariant::PROPERTIES.contains(invariant));
        let faults = FaultKind::all().filter(|kind| !tally.kinds.contains_key(&kind.in_a_script()));
        let paths = RuleHit::ALL.into_iter().filter(|hit| !tally.reached.contains_key(hit));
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
pub(super) fn exemptions(tally: &Tally) -> Vec<(Exemption, u64)> {
    let mut all: Vec<_> =
        tally.exemptions.iter().map(|(&exemption, &cases)| (exemption, cases)).collect();
    all.shared_sort_by_key(|&(_, cases)| Reverse(cases));
    all
}
