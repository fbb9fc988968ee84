//! Tests the `sim whatif` report for planned maintenance and host-level faults.

use std::path::Path;
use std::process::Command;

use redis_cluster_sim::scenario::draft;
use redis_cluster_sim::time::Span;
use redis_cluster_sim::whatif::{Advice, FaultOutcome, Reason, WhatifQuestion};

use super::{A_DEAD_PROCESS, THREE_HOSTS, answer, hit, question, said};

/// Builds a question with a node timeout of two seconds to keep the run short.
fn of(listing: &str, fault: &str) -> WhatifQuestion<'static> {
    let cluster = draft::cluster("nodes.txt", listing.as_bytes()).unwrap();
    let set = vec!["config.cluster-node-timeout=2000".to_owned()];
    WhatifQuestion { cluster, set, ..question(fault, 1) }
}

/// Returns the printed answer with its whitespace collapsed.
fn printed(listing: &str, fault: &str) -> String {
    let question = of(listing, fault);
    said(&question, &answer(&question)).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_restart_of_a_host_names_the_reboot_and_both_name_the_failover_before() {
    let restart = printed(THREE_HOSTS, "restart host 10.0.0.1");
    assert!(restart.contains("sim whatif nodes.txt \"reboot host 10.0.0.1\""), "{restart}");
    let reboot = printed(THREE_HOSTS, "reboot host 10.0.0.1 for 20s");
    assert!(!reboot.contains("To simulate a reboot"), "{reboot}");
    for said in [restart, reboot] {
        let before =
            "Before For planned maintenance, fail over to a replica first: redis-cli -h 10.0.0.";
        assert!(said.contains(before) && said.contains("cluster failover"), "{said}");
    }
}

/// A reboot takes minutes, and a master without a live replica cannot be replaced in the meantime.
#[test]
fn a_reboot_takes_minutes_where_the_only_replica_is_down() {
    let down = THREE_HOSTS.replace("10.0.0.2:6380@16380 slave", "10.0.0.2:6380@16380 slave,fail");
    let question = of(&down, "reboot host 10.0.0.1");
    let answer = answer(&question);
    assert_eq!(hit(&answer), ["10.0.0.1:6379"]);
    let minutes = answer.trial.outage(&answer.hit).worst().as_millis() / 60_000;
    assert_eq!(minutes, 3, "{:?}", answer.trial.outage(&answer.hit));
    let said = said(&question, &answer);
    assert!(said.starts_with("Redis recovers as soon as 10.0.0.1:6379 is back"), "{said}");
}

#[test]
fn one_master_that_is_left_of_three_is_no_majority() {
    let said = printed(A_DEAD_PROCESS, "kill host 10.0.0.2");
    assert!(said.contains("The remaining master cannot form a quorum, so there is no failover."), "{said}");
}

/// With only half of the masters left, a replica needs TAKEOVER. The current epoch from the listing
/// ensures that the other nodes accept its new config epoch.
#[test]
fn a_takeover_is_advised_for_either_of_two_masters_8_5_1() {
    let two = "\
        1111111111111111111111111111111111111111 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-8191\n\
        2222222222222222222222222222222222222222 10.0.0.2:6379@16379 master - 0 0 3 connected 8192-16383\n\
        3333333333333333333333333333333333333333 10.0.0.3:6379@16379 slave 1111111111111111111111111111111111111111 0 0 1 connected\n\
        4444444444444444444444444444444444444444 10.0.0.4:6379@16379 slave 2222222222222222222222222222222222222222 0 0 3 connected\n\
        vars currentEpoch 6 lastVoteEpoch 0\n";
    for fault in ["kill 10.0.0.1:6379", "kill 10.0.0.2:6379"] {
        let answer = answer(&of(two, fault));
        assert_eq!(answer.verdict, FaultOutcome::Stuck(Reason::NoMajority { left: 1, of: 2 }));
        let first = answer.advice.first();
        assert!(matches!(first, Some(Advice::TakeOver { .. })), "{fault}: {:?}", answer.advice);
    }
}

/// The fault can be given as separate arguments, and a host can be analysed even if one of its
/// nodes is already down.
#[test]
fn each_host_gets_an_answer_although_a_process_is_dead() {
    let listing = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/whatif/a-dead-process.txt");
    let options = ["--runs", "1", "--set", "config.cluster-node-timeout=2000"];
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(["whatif", listing, "kill", "each", "host"])
        .args(options)
        .output()
        .unwrap();
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    for host in ["10.0.0.1 ", "10.0.0.2 ", "10.0.0.3 "] {
        assert!(said.lines().any(|line| line.starts_with(host)), "{host}: {said}");
    }
}

/// Writes the listing to a file, runs `sim whatif` on it, and returns stdout with its whitespace
/// collapsed.
fn asked(name: &str, listing: &str, faults: &[&str]) -> String {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::write(&path, listing).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .arg("whatif")
        .arg(path)
        .args(faults)
        .args(["--runs", "1", "--set", "config.cluster-node-timeout=2000"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_replica_that_never_takes_over_by_itself_is_promoted_by_order() {
    let never =
        THREE_HOSTS.replace("10.0.0.2:6380@16380 slave", "10.0.0.2:6380@16380 slave,nofailover");
    let question = of(&never, "kill 10.0.0.1:6379");
    let answer = answer(&question);
    assert!(matches!(&answer.verdict, FaultOutcome::Stuck(Reason::NoHeir(all)) if all.len() == 1));
    assert!(matches!(answer.advice[..], [Advice::Force { .. }, ..]), "{:?}", answer.advice);
    let said = said(&question, &answer).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.contains("its only replica has automatic failover disabled"), "{said}");
    assert!(said.contains("redis-cli -h 10.0.0.2 -p 6380 cluster failover force"), "{said}");
}

#[test]
fn a_master_that_starts_again_without_its_last_writes_needs_an_append_only_file() {
    let answer = answer(&of(THREE_HOSTS, "kill 10.0.0.1:6379 for 1s"));
    assert!(answer.trial.lost().median() > 0);
    let advice = answer.advice.last();
    assert!(matches!(advice, Some(Advice::AppendOnly { lost }) if lost.worst() == 0), "{advice:?}");
}

/// The outage starts later than the fault, because a partition is only detected after the node
/// timeout.
#[test]
fn a_recovery_is_counted_from_the_fault() {
    let question = of(THREE_HOSTS, "partition 10.0.0.1:6379 10.0.0.2:6379 | rest");
    let answer = answer(&question);
    let all: Vec<usize> = answer.hit.iter().chain(&answer.others).copied().collect();
    let (lasts, over) = (answer.trial.outage(&all).worst(), answer.trial.over_after(&all).worst());
    assert!(over > lasts + Span::secs(1), "{over:?} {lasts:?}");
    let said = said(&question, &answer).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.contains("During that time, all slots are unavailable for"), "{said}");
}

#[test]
fn hosts_that_reboot_one_after_another_may_leave_no_majority_for_a_while() {
    let faults = [
        "reboot host 10.0.0.1 for 20s",
        "after 40s reboot host 10.0.0.2 for 20s",
        "after 80s reboot host 10.0.0.3 for 20s",
    ];
    let said = asked("rolling.txt", THREE_HOSTS, &faults);
    assert!(said.contains("until enough masters are back to form a quorum"), "{said}");
}

/// If a master shares a host with its only replica, their slots are unavailable until the host is
/// back.
#[test]
#[ignore = "slow: cargo test --profile ci --test all whatif:: -- --ignored"]
fn a_host_that_has_to_come_back_is_no_host_whose_loss_is_survived() {
    let together = THREE_HOSTS
        .replace("10.0.0.2:6380@16380", "10.0.0.9:6380@16380")
        .replace("10.0.0.1:6380@16380", "10.0.0.2:6380@16380")
        .replace("10.0.0.9:6380@16380", "10.0.0.1:6380@16380");
    let said = asked("together.txt", &together, &["reboot each host"]);
    let headline = "Redis survives the loss of 2 of 3 hosts. Without 10.0.0.1, ";
    assert!(said.starts_with(headline) && said.contains("unavailable until it is back"), "{said}");
    assert!(said.contains("\"reboot host 10.0.0.1\""), "{said}");
}

#[test]
fn a_slot_without_an_owner_is_an_outage_already() {
    let hole = THREE_HOSTS.replace(" 0-5460", " 0-99 101-5460");
    let said = asked("hole.txt", &hole, &["kill", "host", "10.0.0.1"]);
    assert!(said.starts_with("Redis is already down"), "{said}");
    assert!(said.contains("Slot 100 is unavailable") && said.contains("addslots 100"), "{said}");
}

#[test]
fn the_name_of_a_redis_conf_may_have_blanks() {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("my redis.conf");
    std::fs::write(&path, "cluster-node-timeout 1234\n").unwrap();
    let config = ["kill", "10.0.0.1:6379", "--config", path.to_str().unwrap()];
    let said = asked("blank.txt", THREE_HOSTS, &config);
    assert!(!said.contains("node timeout 15 s"), "{said}");
}
