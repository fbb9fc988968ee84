//! Tests that a finding is attributed to the version rule that fixes it.

use redis_cluster_sim::fuzz::campaign::{Campaign, ShrinkCache};
use redis_cluster_sim::fuzz::cause::{RuleChange, ViolationCause, ViolationOrigin};
use redis_cluster_sim::fuzz::known::Weakness;
use redis_cluster_sim::fuzz::profile::Profile;
use redis_cluster_sim::fuzz::trial;
use redis_cluster_sim::rng::Seed;
use redis_cluster_sim::runner::record::Ending;
use redis_cluster_sim::scenario;

use crate::common;

/// Returns the origin of a scenario's violation. Prefers the violation named in the title, and
/// falls back to the first one that the scenario checks for.
fn origin(folder: &str, name: &str, overrides: &[String]) -> ViolationOrigin {
    let bytes = std::fs::read(common::path(&format!("{folder}/{name}.toml"))).unwrap();
    let file = scenario::parse(name, &bytes, overrides).unwrap();
    let plan = trial::load(&file).unwrap();
    let expected = trial::expected(&plan);
    let broken = trial::judge_to_the_end(&plan).broken;
    let title = file.title.as_ref().map(|title| title.value.clone()).unwrap_or_default();
    let named = broken.iter().find(|broken| broken.to_string() == title);
    let first = || broken.iter().find(|broken| expected.contains(&broken.invariant));
    let target = named.or_else(first).unwrap();
    ViolationOrigin::of(&file, target)
}

#[test]
#[ignore = "runs each weakness hundreds of times: cargo test --profile ci --test all fuzz:: -- --ignored"]
fn every_collected_weakness_has_a_known_cause() {
    let mut unknown = Vec::new();
    for entry in std::fs::read_dir(common::path("scenarios/found")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        let cause = origin("scenarios/found", &name, &[]).cause;
        if !matches!(cause, ViolationCause::Known(_)) {
            unknown.push(format!("{name}: {cause}"));
        }
    }
    assert!(unknown.is_empty(), "{unknown:#?}");
}

#[test]
#[ignore = "runs each case hundreds of times: cargo test --profile ci --test all fuzz:: -- --ignored"]
fn rare_and_competing_causes_are_attributed() {
    for (name, fix) in [
        ("data_of_another_node", "+replicas-know-their-master"),
        // This depends on timing. If 7001 restarted later, it would already be down when it is
        // replaced in the same epoch.
        ("epoch_dies_with_its_master", "+epochs-are-told"),
        ("epoch_of_a_running_election", "+elections-come-first"),
        // This also affects newer versions, in which replicas track open slots.
        ("imported_slots_go_back", "+imports-are-defended"),
        ("moved_without_new_writes", "+imports-come-from-owners"),
        // Reproduces with about one seed in 600.
        ("old_message_from_another_shard", "+left-slots-wait"),
        // 7003 accepts its peer's role from a stale message. Dropping the whole message would also
        // fix this, but no version does that.
        ("old_message_hides_a_master", "+old-roles-are-dropped"),
        // Broadcasting the role change immediately would also fix this.
        ("own_messages", "+own-messages-are-dropped"),
        // A shorter cooldown between votes would also fix this, because the candidate would get a
        // majority in time.
        ("vote_from_before_a_restart", "+votes-need-a-request"),
        // Other seeds trigger this violation through different causes.
        ("replica_of_a_dead_node", "+old-roles-are-dropped"),
        ("vote_of_a_replaced_master", "+minorities-do-not-vote"),
        ("rival_in_a_planned_failover", "+candidates-have-voted"),
        ("replica_leaves_behind_a_partition", "+disconnected-replicas-stay"),
        ("known_epoch_of_a_dead_rival", "+dead-owners-are-told-of"),
        ("old_votes_after_a_takeover", "+elections-restart"),
        ("two_takeovers_at_once", "+old-roles-are-dropped"),
        ("old_message_and_a_clock", "+clocks-are-steady"),
        ("dead_successor", "+claimed-slots-are-handed-over"),
        ("voter_misses_a_failure", "+failed-owners-are-gossiped"),
        ("equal_offsets", "+planned-failovers-need-a-link"),
        ("successor_long_before_the_end", "+replaced-heirs-get-nothing"),
        ("fix_during_a_failover", "+replicas-change-no-slots"),
        ("old_master_has_the_greater_offset", "+old-offsets-do-not-count"),
        ("clock_ends_a_pause", "+clocks-are-steady"),
    ] {
        let cause = origin("tests/data/causes", name, &[]).cause;
        assert_eq!(cause.to_string(), format!("known {fix}"), "{name}");
    }
}

#[test]
fn allowed_behaviour_violates_no_invariant() {
    for entry in std::fs::read_dir(common::path("tests/data/allowed")).unwrap() {
        let name = entry.unwrap().file_name().to_string_lossy().into_owned();
        let plan = common::load(&format!("tests/data/allowed/{name}"), &[]);
        let result = trial::judge_to_the_end(&plan);
        assert_eq!(result.ending, Ending::Done, "{name}: {:?}", result.broken);
    }
}

#[test]
fn takeover_is_blamed_even_if_its_winner_is_replaced() {
    let plan = common::load("tests/data/causes/takeover_wins_and_is_replaced.toml", &[]);
    let broken = trial::judge_to_the_end(&plan).broken;
    assert!(broken.iter().any(|it| it.to_string() == plan.header.title), "{broken:?}");
}

#[test]
fn key_lost_in_migration_is_a_known_weakness() {
    let plan = common::load("tests/data/causes/key_goes_to_a_replaced_master.toml", &[]);
    let broken = trial::judge_to_the_end(&plan).broken;
    assert!(broken.iter().any(|it| it.to_string() == plan.header.title), "{broken:?}");
    assert!(broken.iter().all(|it| Weakness::limitation_for(it).is_some()), "{broken:?}");
}

#[test]
fn protocol_limits_are_recognised_by_their_violation() {
    for name in ["failover_undoes_a_migration", "all_nodes_move"] {
        let plan = common::load(&format!("tests/data/causes/{name}.toml"), &[]);
        let broken = trial::judge_to_the_end(&plan).broken;
        let named = broken.iter().find(|it| it.to_string() == plan.header.title);
        assert!(named.and_then(Weakness::limitation_for).is_some(), "{name}: {broken:?}");
    }
}

#[test]
#[ignore = "runs a weakness hundreds of times: cargo test --profile ci --test all fuzz:: -- --ignored"]
fn violation_from_a_removed_rule_is_reported_as_new() {
    let overrides = ["cluster.version=redis-7.0", "cluster.rules=[\"-slots-go-to-masters\"]"];
    let found = origin("scenarios/found", "replica_gets_slots", &overrides.map(str::to_owned));
    assert_eq!(
        found.cause,
        ViolationCause::Altered(RuleChange::named("+slots-go-to-masters").unwrap())
    );
    assert_eq!(found.versions, ["6.2.3"]);
}

#[test]
#[ignore = "runs a weakness hundreds of times: cargo test --profile ci --test all fuzz:: -- --ignored"]
fn protocol_limit_is_known_despite_an_unrelated_removed_rule() {
    let overrides = ["cluster.version=redis-7.2", "cluster.rules=[\"-forget-travels\"]"];
    let overrides = overrides.map(str::to_owned);
    let found = origin("tests/data/causes", "key_goes_to_a_replaced_master", &overrides);
    assert!(
        matches!(found.cause, ViolationCause::Known(limit) if limit.ends.is_none()),
        "{found:?}"
    );
}

#[test]
#[ignore = "shrinks test cases: cargo test --profile ci --test all fuzz:: -- --ignored"]
fn enabling_all_fixes_removes_most_known_findings() {
    let find = |rules: Vec<RuleChange>| {
        let mut profile = Profile::default();
        profile.rules = rules;
        let campaign = Campaign { profile, ground: None };
        let tally = campaign.run((0..60).map(Seed).collect::<Vec<_>>()).unwrap();
        let findings = campaign.findings(&tally, &mut ShrinkCache::new(), || true);
        let known =
            findings.iter().filter(|it| matches!(it.cause, ViolationCause::Known(_))).count();
        (known, tally.broken.values().map(|hits| hits.count).sum::<u64>())
    };
    let ((known, violations), (known_left, violations_left)) =
        (find(Vec::new()), find(RuleChange::fixes(Default::default())));
    assert!(
        known_left * 3 < known && violations_left * 3 < violations,
        "{known}, {violations}; {known_left}, {violations_left}"
    );
}
