//! Tests that the header of a finding states only what happened in its run.

use sim_fuzz::report::replay;
use sim_fuzz::{Effort, Signature, shrink_and_classify, trial};

use super::causes::parse;

/// Returns the explanation of the violation `id` in a scenario, on one line.
fn header(name: &str, id: &str) -> String {
    let file = parse(&format!("tests/data/{name}"), &[]);
    let broken = trial::run_case(&trial::load(&file).unwrap()).violations;
    let target = broken.iter().find(|it| it.id() == id).unwrap_or_else(|| panic!("{broken:?}"));
    let text = replay::annotated_scenario(&file, target).replace('#', "");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "slow"]
fn missing_failover_is_explained_by_the_obstacle_that_lasts() {
    for (name, because) in [
        ("explained_findings/old_election", "its data was"),
        (
            "explained_findings/cleared_fail",
            "it got only 2 of the 3 votes needed, then cleared FAIL",
        ),
        ("finding_triggers/restarted_replica_is_too_old", "it had not synced since it started"),
        ("explained_findings/follows_a_replica", "it follows 7000, which has no slots"),
    ] {
        let text = header(name, "master-not-replaced");
        assert!(text.contains(&format!("does not take over, because {because}")), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn lost_write_is_traced_to_the_resync() {
    let text = header("explained_findings/wrong_sync", "dropped-by-winner");
    assert!(text.contains("loads an empty dataset in a full resync from 7002"), "{text}");
    assert_eq!(text.matches("full resync").count(), 1, "{text}");
    assert!(!text.contains("report from 7002"), "{text}");
}

#[test]
#[ignore = "slow"]
fn data_behind_a_partition_is_not_called_discarded() {
    let text = header("explained_findings/empty_winner_is_cut_off", "empty-replica-cut-off");
    assert!(!text.contains("discarded"), "{text}");
}

#[test]
fn peer_from_nodes_conf_is_not_blamed_on_the_blacklist() {
    let text = header("finding_triggers/power_loss_undoes_a_forget", "forgotten-node-reloaded");
    assert!(!text.contains("lost its blacklist"), "{text}");
}

#[test]
fn undetected_loss_of_an_id_has_the_outage_of_its_slots() {
    let file = parse("tests/data/explained_findings/lost_id", &[]);
    let report = trial::run_case(&trial::load(&file).unwrap()).report;
    let violation = report.violations().find(|it| Signature::of(it).id() == "never-pfail").unwrap();
    assert!(report.harm_of(violation).is_down);
}

#[test]
#[ignore = "slow"]
fn a_combination_of_weaknesses_shrinks_to_one() {
    let file = parse("tests/data/explained_findings/two_weaknesses", &[]);
    let target = trial::first_failure(&trial::load(&file).unwrap()).unwrap();
    let shrunk = shrink_and_classify(&file, &target, Effort::Thorough).unwrap();
    assert_eq!(shrunk.cause.known_issues()[0].cause().id, "master-fails-before-sync");
}

#[test]
#[ignore = "slow"]
fn lasting_states_are_explained_by_the_views() {
    for (name, id, expected) in [
        ("winner_counts_fewer_masters", "elected-with-stale-master-set", "2 votes, 2 needed"),
        ("quorum_after_healing", "fail-with-stale-master-set", "no master for 4096 slots"),
        ("last_replica_leaves", "no-replica-migrates", "since that master's last replica left"),
        ("spare_replica_restarts", "no-replica-migrates", "that is 7007"),
        ("promotion_after_the_deadline", "master-not-replaced", "after the deadline, at 61.266"),
        ("importing_slot_is_unassigned", "down-slots-unassigned", "7002 marks slot 0 as importing"),
        ("old_claim_returns", "moved-slot-reverted", "12288 with config epoch 4 as it starts"),
        ("joins_a_replaced_master", "follows-replica", "follows 7000, which is a replica of 7008"),
        ("lower_epoch_wins", "claim-without-higher-epoch", "epoch 7) to 7002 (config epoch 3)"),
        ("new_spare_misses_a_replica", "no-replica-migrates", "that is 7006"),
        ("meet_is_ignored", "one-sided-membership", "7000 has never added the current ID of 7003"),
    ] {
        let text = header(&format!("explained_findings/{name}"), id);
        assert!(text.contains(expected) && !text.contains("cause is unknown"), "{name}: {text}");
    }
}

#[test]
#[ignore = "slow"]
fn harm_and_name_describe_the_replay() {
    for (name, expected) in [
        ("spare_node_never_starts", "(7002 stays dead)"),
        ("promotion_after_the_deadline", "for clients that do not switch masters"),
        ("flapping_beside_a_cut_replica", "`: Several healthy masters"),
        ("quorum_after_healing", "`: During or just after a partition"),
    ] {
        let file = parse(&format!("tests/data/explained_findings/{name}"), &[]);
        let target = trial::first_failure(&trial::load(&file).unwrap()).unwrap();
        let text = replay::diagnosed_scenario(
            &shrink_and_classify(&file, &target, Effort::Campaign).unwrap(),
            &target,
        );
        assert!(text.contains(expected), "{name}: {text}");
    }
}

#[test]
fn offset_from_before_a_resync_does_not_count() {
    let file = parse("tests/data/explained_findings/resync_during_an_election", &[]);
    let broken = trial::run_case(&trial::load(&file).unwrap()).violations;
    assert!(broken.iter().all(|signature| signature.id() != "better-replica-waiting"));
}

#[test]
#[ignore = "slow"]
fn master_without_slots_does_not_count_itself_in_valkey() {
    let file = parse("tests/data/explained_findings/slotless_master_decides", &[]);
    let target = trial::first_failure(&trial::load(&file).unwrap()).unwrap();
    let text = header("explained_findings/slotless_master_decides", target.id());
    assert!(text.contains("(1 of 1)"), "{text}");
}
