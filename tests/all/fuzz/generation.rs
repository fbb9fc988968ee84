//! Tests of fuzzing profiles, and that each seed keeps its test case within a revision of the
//! generator.

use sim_core::Seed;
use sim_fuzz::report::replay;
use sim_fuzz::{Campaign, FaultKind, GENERATOR_REVISION, Profile, trial};

use crate::support::size::sample;

/// The default profile from version 0.1.0, which did not support adding nodes or changing settings.
const EARLIER_PROFILE: &str = include_str!("../../data/campaign/profile.toml");
/// The test cases of the default profile for seeds 0 to 50.
const PLANS: &str = include_str!("../../data/campaign/plans.txt");

fn campaign(profile: &str) -> Campaign {
    let profile = Profile::read("profile.toml", profile.as_bytes()).unwrap();
    Campaign { profile, base: None }
}

#[test]
fn seeds_keep_their_test_cases_until_the_generator_is_raised() {
    assert_eq!(GENERATOR_REVISION, 8, "store the new generator's test cases in plans.txt");
    let campaign = campaign("");
    let plan = |seed| replay::text(&campaign.generate_case(Seed(seed)));
    let plans: String = (0..=50).map(plan).collect();
    for (now, before) in plans.lines().zip(PLANS.lines()) {
        assert_eq!(now, before, "a change to the test cases must raise `GENERATOR`");
    }
    assert_eq!(plans, PLANS);
}

#[test]
fn profile_round_trips_through_toml() {
    for profile in [
        Profile::default(),
        Profile::named("partitions").unwrap(),
        campaign(EARLIER_PROFILE).profile,
    ] {
        assert_eq!(campaign(&profile.to_toml()).profile, profile);
    }
}

#[test]
fn omitted_weights_keep_their_defaults() {
    let profile = campaign("[weights]\nkill = 3").profile;
    let is_usual = |kind: &FaultKind| profile.weight(*kind) == kind.default_weight();
    assert_eq!(
        FaultKind::all().filter(|kind| !is_usual(kind)).collect::<Vec<_>>(),
        [FaultKind::Kill]
    );
    assert_eq!(profile.settings, Profile::default().settings);
}

#[test]
#[ignore = "slow"]
fn every_generated_test_case_loads() {
    let campaign = campaign("");
    for seed in sample(15, (0..300).map(Seed)) {
        if let Err(rejected) = trial::load(&campaign.generate_case(seed)) {
            panic!("{seed:?}: {}", rejected.render());
        }
    }
}

#[test]
fn permanent_kills_leave_each_shard_a_node() {
    let mut campaign = campaign("masters = 3\nreplicas-per-master = 2\nsteps = 20");
    for kind in FaultKind::all() {
        campaign.profile.set_weight(kind, 0);
    }
    campaign.profile.set_weight(FaultKind::KillForGood, 1);
    let mut most = 0;
    for seed in sample(20, (0..200).map(Seed)) {
        let text = replay::text(&campaign.generate_case(seed));
        let names = text.lines().filter_map(|line| line.split_once(" kill ")?.1.split('"').next());
        let dead: Vec<u32> = names.map(|name| name.parse::<u32>().unwrap() - 7000).collect();
        for shard in 0..3 {
            assert!(dead.iter().filter(|node| **node % 3 == shard).count() < 3, "{text}");
        }
        most = most.max(dead.len());
    }
    assert_eq!(most, 3);
}

#[test]
#[ignore = "slow"]
fn generated_settings_differ_from_the_defaults() {
    let drawn = |version: &str| {
        let lines = "[settings]\nrepl-diskless-sync = [\"no\", \"yes\"]\nappendonly = [\"no\"]";
        let campaign = campaign(&format!("version = \"{version}\"\n{lines}"));
        let plans = (0..50).map(|seed| replay::text(&campaign.generate_case(Seed(seed))));
        plans.collect::<String>()
    };
    for (version, usual, other) in [("6.2.3", "false", "true"), ("valkey-9.1", "true", "false")] {
        let plans = drawn(version);
        assert!(plans.contains(&format!("repl-diskless-sync = {other}")), "{version}");
        assert!(!plans.contains("appendonly"), "{version}");
        // Skip test cases that start on an older version and upgrade, because the older version may
        // have a different default.
        let version = format!("version = \"{version}\"");
        let is_own = |plan: &&str| plan.contains(&version);
        let own: Vec<&str> = plans.split("title = ").filter(is_own).collect();
        assert!(!own.is_empty());
        let has_usual = |plan: &&str| plan.contains(&format!("repl-diskless-sync = {usual}"));
        assert!(!own.iter().any(has_usual));
    }
}

#[test]
fn manual_shows_the_default_profile() {
    const PAGE: &str = include_str!("../../../docs/tables/fuzz-profiles.md");
    let blocks = PAGE.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let is_profile = |block: &&str| block.contains("[settings]");
    let profiles: Vec<Profile> =
        blocks.filter(is_profile).map(|block| campaign(block).profile).collect();
    assert_eq!(profiles.len(), 2);
    assert_eq!(profiles[0].max_permanent_kills, 2);
    assert_eq!(profiles[1], Profile::default());
}
