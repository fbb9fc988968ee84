//! Tests that the fuzzer finds each injected defect within the number of test cases stated in the
//! manual.

use redis_cluster_sim::fuzz::campaign::{Campaign, ShrinkCache};
use redis_cluster_sim::fuzz::known::Weakness;
use redis_cluster_sim::fuzz::profile::Profile;
use redis_cluster_sim::node::config::Defect;
use redis_cluster_sim::rng::Seed;

use crate::common;

/// How many extra seeds to try, because a change to the simulator can shift which seed exposes a
/// defect.
const NEAR: u64 = 60;

/// The kind of violation that each defect must cause. The manual lists only the invariant.
const VIOLATION_IDS: &[(&str, &str)] = &[
    ("half-is-a-majority", "elected-by-minority"),
    ("minorities-serve", "serves-in-minority"),
    ("rejoining-masters-serve-at-once", "served-early-after-minority"),
    ("restarted-masters-serve-at-once", "served-early-after-start"),
    ("pfail-is-fail", "fail-by-minority"),
    ("reports-never-expire", "expired-reports-counted"),
    ("replicas-report-failures", "replica-reports-counted"),
    ("fail-is-not-told", "denied-master-up"),
    ("fail-never-ends", "down-owner-failing"),
    ("elections-keep-the-epoch", "winner-not-above-master"),
    ("elections-are-not-saved", "vote-request-sent-unsaved"),
    ("no-ranks", "better-replica-waiting"),
    ("votes-are-not-saved", "vote-sent-unsaved"),
    ("two-votes-in-an-epoch", "voted-twice"),
    ("epochs-are-not-learned", "accepted-failover-missing"),
    ("assigned-epochs-are-forgotten", "winner-not-above-master"),
    ("bumps-are-not-saved", "config-epoch-sent-unsaved"),
    ("imports-keep-the-epoch", "owner-differs-on-replicas"),
    ("old-epochs-are-believed", "peer-epoch-decreased"),
    ("collisions-stay", "epoch-collision"),
    ("claims-ignore-epochs", "claim-without-higher-epoch"),
    ("replicas-claim-slots", "owner-differs-on-replicas"),
    ("old-masters-stay-masters", "stays-empty-master"),
    ("manual-failovers-do-not-wait", "new-master-lacks-writes"),
    ("meetings-are-one-sided", "isolation-detected-late"),
    ("forgotten-nodes-return", "readded-by-gossip"),
    ("pings-introduce", "handshake-without-meet"),
];

#[test]
#[ignore = "runs hundreds of test cases: cargo test --profile ci --test all fuzz:: -- --ignored"]
fn each_defect_is_found_as_the_manual_states() {
    let manual = std::fs::read_to_string(common::path("docs/invariants.md")).unwrap();
    let mut found = Vec::new();
    for line in manual.lines() {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let [_, name, _, _, breaks, plans, _, _] = cells[..] else { continue };
        let Ok(plans) = plans.parse::<u64>() else { continue };
        let defect = Defect::named(name.trim_matches('`')).unwrap();
        let mut profile = Profile::default();
        profile.defects = vec![defect];
        let campaign = Campaign { profile, ground: None };
        let (_, id) = VIOLATION_IDS.iter().find(|(known, _)| *known == defect.name()).unwrap();
        let expected = format!("{}: {id}", breaks.trim_matches('`'));
        let shows = |seed| {
            let tally = campaign.run([Seed(seed)]).unwrap();
            tally
                .broken
                .keys()
                .any(|signature| format!("{}: {}", signature.invariant, signature.id()) == expected)
        };
        assert!((plans - 1..plans + NEAR).any(shows), "{name} does not violate {expected}");
        found.push(defect);
    }
    assert_eq!(found, Defect::ALL);
}

#[test]
#[ignore = "shrinking is slow: cargo test --profile ci --test all fuzz:: -- --ignored"]
fn injected_defect_is_not_a_known_weakness() {
    let mut profile = Profile::default();
    profile.defects = vec![Defect::named("elections-keep-the-epoch").unwrap()];
    let campaign = Campaign { profile, ground: None };
    let tally = campaign.run([Seed(3)]).unwrap();
    let findings = campaign.findings(&tally, &mut ShrinkCache::new(), || true);
    assert!(!findings.is_empty() && findings.iter().all(|it| Weakness::of(it).is_none()));
}
