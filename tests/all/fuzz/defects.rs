//! Tests that a campaign fails for an injected defect, without being told of the defect.

use rayon::prelude::*;
use sim_core::{Defect, Seed};
use sim_fuzz::{
    Campaign, CampaignStats, Finding, Profile, ShrinkCache, ViolationCause, first_finding, trial,
};

use crate::support::size::extended;

/// The first seed of the campaigns in the table of defects.
const FIRST_SEED: u64 = 63_000_000;
/// The sizes of a campaign at which its findings are examined.
const SIZES: [u64; 3] = [50, 400, 2_000];
/// The defects that a plain run looks for. Each takes less than a second.
const CHEAP: [&str; 2] = ["pfail-is-fail", "votes-are-not-saved"];

/// Returns the documented size of the campaign that finds a defect, or `None` if none does.
fn documented_size(defect: Defect) -> Option<u64> {
    let table = include_str!("../../../docs/tables/defects.md");
    let start = format!("| `{}` |", defect.name());
    let row = table.lines().find(|line| line.starts_with(&start)).unwrap();
    row.split('|').nth(5).unwrap().trim().replace(',', "").parse().ok()
}

/// Returns true if the campaign's verdict on `finding` is new, and the defect is the reason.
fn is_detection(finding: &Finding) -> bool {
    if !matches!(finding.cause, ViolationCause::Unknown | ViolationCause::FixedByRule(_)) {
        return false;
    }

    // Only this check knows of the defect. It can reject a new finding, but not make one new.
    let mut plan = trial::load(&finding.shrunk.file).unwrap();
    for node in &mut plan.nodes {
        node.config.defects = sim_core::Defects::default();
    }
    !trial::run_case_to_end(&plan).violations.contains(&finding.signature)
}

/// Returns the first detection of a defect within `limit` test cases, and the size of the campaign.
fn detect(defect: Defect, limit: u64) -> Option<(Finding, u64)> {
    let mut profile = Profile::default().blind_to_defects();
    profile.defects = vec![defect];
    let campaign = Campaign { profile, base: None };

    let mut stats = CampaignStats::default();
    let mut cache = ShrinkCache::new();
    for size in SIZES.into_iter().filter(|&size| size <= limit) {
        let seeds = Vec::from_iter((stats.case_count..size).map(|index| Seed(FIRST_SEED + index)));
        stats.merge(&campaign.run(seeds).expect("generated test cases are valid"));
        if let Some(finding) = first_finding(&campaign, &stats, &mut cache, &mut is_detection) {
            return Some((finding, size));
        }
    }
    None
}

#[test]
#[ignore = "slow"]
fn defects_fail_a_campaign_of_the_documented_size() {
    let mut documented = Vec::new();
    for &defect in Defect::ALL.iter() {
        documented.extend(documented_size(defect).map(|size| (defect, size)));
    }
    assert!(documented.len() >= 24, "only {} defects are found", documented.len());

    documented.retain(|(defect, _)| extended(CHEAP.contains(&defect.name()), true));
    let is_missed = |&(defect, size): &(Defect, u64)| {
        let Some((finding, cases)) = detect(defect, size) else { return true };
        let invariant = finding.signature.invariant;
        let steps = finding.shrunk.file.script.value.steps.len();
        println!("| `{}` | `{invariant}` | {cases} | {steps} |", defect.name());
        false
    };
    let missed: Vec<_> = documented.into_par_iter().filter(is_missed).collect();
    assert_eq!(missed, []);
}
