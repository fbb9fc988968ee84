//! Tests that the fuzzer notices when a fix is removed from a version, even if known weaknesses
//! violate the same invariant.

use redis_cluster_sim::fuzz::campaign::{Campaign, ShrinkCache};
use redis_cluster_sim::fuzz::cause::{RuleChange, ViolationCause};
use redis_cluster_sim::fuzz::known::Weakness;
use redis_cluster_sim::fuzz::profile::Profile;
use redis_cluster_sim::fuzz::tally::Tally;
use redis_cluster_sim::rng::Seed;

const PLANS: u64 = 2_000;
const BATCH_SIZE: u64 = 250;

/// Rules that need a version other than Valkey 9.1, where newer rules would mask their removal.
const VERSION_OVERRIDES: [(&str, &str); 6] = [
    ("epochs-are-told", "redis-8.10"),
    ("followers-tell-all", "redis-8.10"),
    ("imports-follow-failovers", "valkey-8.1"),
    ("replicas-follow-masters", "redis-7.0"),
    ("replicas-load-no-epoch", "redis-7.0"),
    ("sole-master-decides", "redis-7.2"),
];

/// Rules that the default profile exercises too rarely to test.
const TOO_RARE: [&str; 4] =
    ["empty-masters-are-replaced", "refusals-explain", "ties-go-by-id", "winners-tell-later"];

fn removal_is_detected(fix: RuleChange) -> bool {
    let name = fix.rule.name();
    let elsewhere = VERSION_OVERRIDES.iter().find(|(rule, _)| *rule == name);
    let mut profile = Profile::default();
    profile.version = Some(elsewhere.map_or("valkey-9.1", |(_, version)| version));
    profile.rules = vec![RuleChange { has: false, ..fix }];
    if name == "sole-master-decides" {
        profile.masters = (1, 1);
    }
    let campaign = Campaign { profile, ground: None };
    let (mut tally, mut cut) = (Tally::default(), ShrinkCache::new());
    (0..PLANS).step_by(BATCH_SIZE as usize).any(|first| {
        let seeds: Vec<Seed> = (first..first + BATCH_SIZE).map(Seed).collect();
        tally.merge(&campaign.run(seeds).unwrap());
        // Shrink only the violations caused by the removed rule. Shrinking the known weaknesses too
        // would take most of the run time.
        let altered = Tally { altered: tally.altered.clone(), ..Tally::default() };
        let findings = campaign.findings(&altered, &mut cut, || true);
        findings.iter().any(|finding| finding.cause == ViolationCause::Altered(fix))
    })
}

#[test]
#[ignore = "runs tens of thousands of test cases: cargo test --profile ci --test all fuzz:: -- --ignored"]
fn removing_any_released_fix_is_detected() {
    let remedies = Weakness::all().iter().filter_map(|weakness| weakness.ends);
    let remedies = remedies.filter(|it| it.has && !it.versions().is_empty());
    let unnoticed =
        remedies.filter(|it| !TOO_RARE.contains(&it.rule.name()) && !removal_is_detected(*it));
    let unnoticed: Vec<&str> = unnoticed.map(|it| it.rule.name()).collect();
    assert!(unnoticed.is_empty(), "{unnoticed:?}");
}
