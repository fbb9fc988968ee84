//! Tests that a finding is named after a weakness only if that weakness occurs in its run.

use sim_core::Seed;
use sim_fuzz::{
    Campaign, EvidenceDepth, ExperimentResults, Profile, RuleChange, ShrinkCache, ViolationCause,
    trial,
};
use sim_scenario::ScenarioFile;

use crate::common;
use crate::support::size::extended;

pub(super) fn parse(path: &str, overrides: &[&str]) -> ScenarioFile {
    let bytes = std::fs::read(common::path(&format!("{path}.toml"))).unwrap();
    let overrides: Vec<String> = overrides.iter().map(|&it| it.to_owned()).collect();
    sim_scenario::parse(path, &bytes, &overrides).unwrap()
}

/// Returns the cause of the first failure that a scenario checks for, if it fails.
fn cause(path: &str, overrides: &[&str]) -> Option<ViolationCause> {
    let file = parse(path, overrides);
    let target = trial::first_failure(&trial::load(&file).unwrap())?;
    Some(ExperimentResults::gather(&file, &target, EvidenceDepth::Cause)?.cause)
}

/// Returns the ID of a known weakness, or else a description of the cause.
fn name(path: &str, overrides: &[&str]) -> String {
    match cause(path, overrides) {
        Some(ViolationCause::KnownIssue(issue)) => issue.id.clone(),
        Some(other) => format!("new: {other}"),
        None => "no violation".to_owned(),
    }
}

/// Returns the names of the scenarios in a folder, in alphabetical order.
fn scenarios(folder: &str) -> Vec<String> {
    let paths = std::fs::read_dir(common::path(folder)).unwrap().map(|it| it.unwrap().path());
    let mut names: Vec<_> =
        paths.map(|it| it.file_stem().unwrap().to_string_lossy().into()).collect();
    names.sort();
    names
}

#[test]
#[ignore = "slow"]
fn every_collected_weakness_has_a_known_cause() {
    for file in scenarios("scenarios/found") {
        let cause = cause(&format!("scenarios/found/{file}"), &[]);
        std::assert_matches!(cause, Some(ViolationCause::KnownIssue(_)), "{file}: {cause:?}");
    }
}

/// The weakness that each scenario in `tests/data/finding_triggers` shows. In most of them, the fix for some
/// other weakness also ends the violation.
const CAUSES: &[(&str, &str)] = &[
    ("all_nodes_move", "all-addresses-change"),
    ("assignment_costs_a_vote", "assignment-without-epoch"),
    ("assignment_strands_a_replica", "assignment-without-epoch"),
    ("bump_during_a_manual_failover", "epoch-bump-beats-election"),
    ("clock_ends_a_pause", "clock-jumps"),
    ("clock_hastens_an_election", "clock-jumps"),
    ("cut_replica_is_too_old", "replica-data-too-old"),
    ("data_ages_over_lost_elections", "replica-data-too-old"),
    ("data_of_another_node", "quick-restart-loses-data"),
    ("dead_successor", "dead-successor-gets-slots"),
    ("demoted_master_is_the_only_replica", "demoted-master-is-only-candidate"),
    ("demoted_master_keeps_a_slot", "handover-skipped"),
    ("demotion_in_another_shard", "failover-unassigns-slots"),
    ("epoch_dies_with_its_master", "epoch-bump-unannounced"),
    ("epoch_of_a_running_election", "epoch-bump-beats-election"),
    ("equal_offsets", "equal-offsets-differ"),
    ("fail_flag_is_not_cleared", "fail-outlasts-partition"),
    ("fail_flag_stops_a_master", "fail-outlasts-partition"),
    ("failover_undoes_a_migration", "migration-during-failover"),
    ("fix_during_a_failover", "addslots-on-replica"),
    ("flapping_master_is_replaced", "replaced-master-diverges"),
    ("force_loses_a_replicated_write", "forced-failover"),
    ("force_without_data", "repointed-replica-promoted"),
    ("imported_slots_go_back", "migration-in-minority"),
    ("known_epoch_of_a_dead_rival", "takeover-ties-dead-master"),
    ("last_replica_is_reassigned", "emptied-master-is-no-orphan"),
    ("lost_slot_comes_back", "replica-keeps-lost-keys"),
    ("manual_failover_is_never_heard", "stale-replica-offsets"),
    ("master_ignores_a_failover", "failover-request-ignored"),
    ("master_is_cut_off_from_a_successor", "master-misses-a-failover"),
    ("master_is_upgraded_first", "master-upgraded-before-replica"),
    ("master_loads_without_a_quorum", "quick-restart-loses-data"),
    ("master_moves_behind_a_cut", "replica-keeps-old-address"),
    ("master_restarts_during_its_pause", "pause-lost-in-restart"),
    ("master_resumes_after_the_election", "replaced-master-diverges"),
    ("migrated_replica_is_elected", "migrated-replica-elected"),
    ("minority_merges_its_masters", "majority-counts-former-masters"),
    ("new_replica_of_a_dead_empty_master", "empty-shard-has-no-candidate"),
    ("offset_precedes_the_end_of_the_stream", "stale-replica-offsets"),
    ("old_master_has_the_greater_offset", "old-master-ranks-first"),
    ("old_message_and_a_clock", "clock-jumps"),
    ("old_message_from_another_shard", "stale-message-after-partition"),
    ("old_message_hides_a_master", "stale-demotion-accepted"),
    ("old_message_lowers_an_epoch", "stale-message-after-partition"),
    ("old_votes_after_a_takeover", "stale-votes-reused"),
    ("own_messages", "node-receives-own-message"),
    ("owner_is_forgotten_before_its_claim", "master-forgotten-before-failover"),
    ("partial_partition", "partial-partition"),
    ("paused_replica_restarts", "pause-outlasts-failover"),
    ("power_loss_undoes_a_forget", "unsynced-forget-lost"),
    ("replaced_master_outlives_its_successor", "replaced-master-is-only-claimant"),
    ("replaced_master_restarts_after_force", "forced-failover"),
    ("replica_misses_the_failure_of_its_master", "replica-misses-fail"),
    ("replicate_names_a_replaced_master", "empty-master-not-replaced"),
    ("restarted_master_is_cut_off", "replaced-master-restarts"),
    ("restarted_replica_is_too_old", "unsynced-replica-never-takes-over"),
    ("rival_in_a_planned_failover", "winner-votes-for-rival"),
    ("sibling_is_cut_off", "stale-replica-offsets"),
    ("skipped_handover_lasts", "handover-skipped"),
    ("slot_assigned_during_a_failover", "assignment-without-epoch"),
    ("stale_chain_after_a_sync", "stale-chain-crosses-shards"),
    ("successor_long_before_the_end", "first-successor-becomes-master"),
    ("successor_votes_again", "successor-votes-again"),
    ("takeover_ties_with_an_election", "takeovers-collide"),
    ("takeover_wins_and_is_replaced", "takeovers-collide"),
    ("two_reshards_without_a_crash", "concurrent-reshards"),
    ("two_takeovers_at_once", "stale-demotion-accepted"),
    ("undercount_after_a_failover", "failover-unassigns-slots"),
    ("vote_from_before_a_restart", "late-vote-counted"),
    ("vote_is_sent_unsaved", "new: unknown"),
    ("voter_misses_a_failure", "voter-misses-fail"),
    ("winner_is_forgotten", "election-winner-forgotten"),
    ("winner_restarts_and_votes", "winner-votes-for-rival"),
    ("wiped_master_rejoins", "newcomer-undercounts-masters"),
    ("wiped_node_in_a_partial_partition", "partial-partition"),
    ("wiped_replica_is_elected", "keys-claim-slots"),
];

#[test]
#[ignore = "slow"]
fn competing_causes_are_told_apart() {
    assert_eq!(
        Vec::from_iter(CAUSES.iter().map(|it| it.0)),
        scenarios("tests/data/finding_triggers")
    );
    let named = CAUSES
        .iter()
        .step_by(extended(4, 1))
        .map(|&(file, id)| (file, id, name(&format!("tests/data/finding_triggers/{file}"), &[])));
    let wrong: Vec<_> = named.filter(|(_, expected, actual)| expected != actual).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
#[ignore = "slow"]
fn weakness_that_the_release_has_fixed_is_new() {
    let path = "scenarios/found/replica_gets_slots";
    assert_eq!(name(path, &[]), "setslot-to-replica");
    let regression = ["cluster.version=redis-7.0", "cluster.rules=[\"-slots-go-to-masters\"]"];
    assert_eq!(name(path, &regression), "new: altered +slots-go-to-masters");
    let regression = ["cluster.version=valkey-9.1", "cluster.rules=[\"-refusals-explain\"]"];
    assert_eq!(
        name("scenarios/found/refused_for_ever", &regression),
        "new: altered +refusals-explain"
    );
}

#[test]
#[ignore = "slow"]
fn a_weakness_that_masks_another_is_named_with_it() {
    let Some(ViolationCause::MultipleIssues(issues)) =
        cause("tests/data/two_stacked_weaknesses", &[])
    else {
        panic!("the violation is not attributed to two weaknesses");
    };
    let ids = Vec::from_iter(issues.iter().map(|issue| issue.id.as_str()));
    assert_eq!(ids, ["stale-demotion-accepted", "demoted-master-data-age"]);
}

#[test]
#[ignore = "slow"]
fn unrelated_defect_does_not_change_a_name() {
    let path = "scenarios/found/restarted_master_is_empty";
    assert_eq!(name(path, &["cluster.defects=[\"pings-introduce\"]"]), "quick-restart-loses-data");
}

#[test]
#[ignore = "slow"]
fn enabling_all_fixes_leaves_only_limitations_known() {
    let mut profile = Profile::default();
    let violations = |profile: &Profile| {
        let campaign = Campaign { profile: profile.clone(), base: None };
        let stats = campaign.run((0..40).map(Seed).collect::<Vec<_>>()).unwrap();
        (stats.violations.values().map(|cases| cases.count).sum::<u64>(), campaign, stats)
    };
    let (before, ..) = violations(&profile);
    profile.rules = RuleChange::fixes(Default::default());
    let (after, campaign, stats) = violations(&profile);
    assert!(after * 3 < before, "{before}, {after}");
    for finding in campaign.classified_findings(&stats, &mut ShrinkCache::new(), || true) {
        assert!(
            !matches!(finding.cause, ViolationCause::KnownIssue(it) if it.fix.is_some()),
            "{finding:?}"
        );
    }
}
