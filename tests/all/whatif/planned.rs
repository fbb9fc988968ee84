//! Tests the `sim whatif` report for planned maintenance and host-level faults.

use std::path::Path;

use sim_advice::whatif::{Advice, WhatifQuestion};
use sim_core::Span;
use sim_scenario::draft;

use super::{A_DEAD_PROCESS, THREE_HOSTS, answer, hit, question, render};
use crate::support::process::sim_command;

/// Builds a question with a node timeout of two seconds to keep the run short.
fn of(listing: &str, fault: &str) -> WhatifQuestion<'static> {
    let cluster = draft::cluster("nodes.txt", listing.as_bytes()).unwrap();
    let overrides = vec!["config.cluster-node-timeout=2000".to_owned()];
    WhatifQuestion { cluster, overrides, ..question(fault, 1) }
}

/// Returns the printed answer with its whitespace collapsed.
fn printed(listing: &str, fault: &str) -> String {
    let question = of(listing, fault);
    render(&question, &answer(&question)).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "slow"]
fn restart_and_reboot_advise_a_prior_failover() {
    let restart = printed(THREE_HOSTS, "restart host 10.0.0.1");
    assert!(restart.contains("sim whatif nodes.txt 'reboot host 10.0.0.1'"), "{restart}");
    let reboot = printed(THREE_HOSTS, "reboot host 10.0.0.1 for 20s");
    assert!(!reboot.contains("To simulate a reboot"), "{reboot}");
    for text in [restart, reboot] {
        let before = "Before For planned maintenance, fail over to a replica first: Stop unless INFO on 10.0.0.";
        assert!(text.contains(before) && text.contains("cluster failover"), "{text}");
    }
}

/// A reboot takes minutes, and a master without a live replica cannot be replaced in the meantime.
#[test]
#[ignore = "slow"]
fn a_reboot_takes_minutes_where_the_only_replica_is_down() {
    let down = THREE_HOSTS.replace("10.0.0.2:6380@16380 slave", "10.0.0.2:6380@16380 slave,fail");
    let question = of(&down, "reboot host 10.0.0.1");
    let answer = answer(&question);
    assert_eq!(hit(&answer), ["10.0.0.1:6379"]);
    let minutes = answer.trial.outage(&answer.affected_masters).worst().as_millis() / 60_000;
    assert_eq!(minutes, 3, "{:?}", answer.trial.outage(&answer.affected_masters));
    let text = render(&question, &answer);
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(words.contains("below): Redis recovers as soon as 10.0.0.1:6379 is back"), "{text}");
}

#[test]
#[ignore = "slow"]
fn one_of_three_masters_is_not_a_quorum() {
    let text = printed(A_DEAD_PROCESS, "kill host 10.0.0.2");
    assert!(text.contains("reaches only 1 of 3 masters, and the quorum is 2"), "{text}");
}

/// With only half of the masters left, promoting a replica requires TAKEOVER. The simulation must
/// use the current epoch from the listing, or the other nodes would reject the new config epoch.
#[test]
#[ignore = "slow"]
fn a_takeover_is_advised_for_either_of_two_masters_8_5_1() {
    let two = "\
        1111111111111111111111111111111111111111 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-8191\n\
        2222222222222222222222222222222222222222 10.0.0.2:6379@16379 master - 0 0 3 connected 8192-16383\n\
        3333333333333333333333333333333333333333 10.0.0.3:6379@16379 slave 1111111111111111111111111111111111111111 0 0 1 connected\n\
        4444444444444444444444444444444444444444 10.0.0.4:6379@16379 slave 2222222222222222222222222222222222222222 0 0 3 connected\n\
        vars currentEpoch 6 lastVoteEpoch 0\n";
    for fault in ["kill 10.0.0.1:6379", "kill 10.0.0.2:6379"] {
        let answer = answer(&of(two, fault));
        assert_eq!(super::stuck_for(&answer), ["no majority"]);
        let first = answer.advice.first();
        std::assert_matches!(first, Some(Advice::TakeOver { .. }), "{fault}: {:?}", answer.advice);
    }
}

/// Checks that the fault can be split across several arguments, and that a host with a dead node
/// can still be analysed.
#[test]
#[ignore = "slow"]
fn each_host_gets_an_answer_although_a_process_is_dead() {
    let listing = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/whatif/a-dead-process.txt");
    let options = ["--runs", "1", "--set", "config.cluster-node-timeout=2000"];
    let output = sim_command()
        .args(["whatif", listing, "kill", "each", "host"])
        .args(options)
        .output()
        .unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    for host in ["10.0.0.1 ", "10.0.0.2 ", "10.0.0.3 "] {
        assert!(stdout.lines().any(|line| line.starts_with(host)), "{host}: {stdout}");
    }
}

/// Writes the listing to a file, runs `sim whatif` on it, and returns stdout with its whitespace
/// collapsed.
fn run_whatif(name: &str, listing: &str, faults: &[&str]) -> String {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::write(&path, listing).unwrap();
    let output = sim_command()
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
#[ignore = "slow"]
fn nofailover_replica_needs_failover_force() {
    let never =
        THREE_HOSTS.replace("10.0.0.2:6380@16380 slave", "10.0.0.2:6380@16380 slave,nofailover");
    let question = of(&never, "kill 10.0.0.1:6379");
    let answer = answer(&question);
    assert_eq!(super::stuck_for(&answer), ["failover disabled"]);
    std::assert_matches!(answer.advice[..], [Advice::ForceFailover { .. }, ..]);
    let text = render(&question, &answer).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("10.0.0.2:6380 is configured not to fail over"), "{text}");
    assert!(text.contains("redis-cli -h 10.0.0.2 -p 6380 cluster failover force"), "{text}");
}

#[test]
#[ignore = "slow"]
fn data_loss_on_restart_advises_aof() {
    let answer = answer(&of(THREE_HOSTS, "kill 10.0.0.1:6379 for 1s"));
    assert!(answer.trial.lost_writes().median() > 0);
    let advice = answer.advice.last();
    std::assert_matches!(advice, Some(Advice::Reconfigure { remedy, lost }) if remedy.to_string().contains("appendonly yes") && lost.worst() == 0);
}

#[test]
fn a_recovery_is_counted_from_the_fault() {
    let question = of(THREE_HOSTS, "after 3s kill 10.0.0.1:6379");
    let answer = answer(&question);
    let all: Vec<usize> =
        answer.affected_masters.iter().chain(&answer.unaffected_masters).copied().collect();
    let (duration, over) =
        (answer.trial.outage(&all).worst(), answer.trial.recovered_after(&all).worst());
    assert!(over > duration + Span::secs(1), "{over:?} {duration:?}");
    let text = render(&question, &answer).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("During that time, 1/3 of the slots are unavailable for"), "{text}");
}

#[test]
#[ignore = "slow"]
fn rolling_reboot_can_lose_the_quorum() {
    let faults = [
        "reboot host 10.0.0.1 for 20s",
        "after 40s reboot host 10.0.0.2 for 20s",
        "after 80s reboot host 10.0.0.3 for 20s",
    ];
    let text = run_whatif("rolling.txt", THREE_HOSTS, &faults);
    assert!(text.contains("No majority: 10.0.0.1:6379 reaches only 1 of 3 masters"), "{text}");
}

/// If a master shares a host with its only replica, their slots are unavailable until the host is
/// back.
#[test]
#[ignore = "slow"]
fn recovery_by_reboot_does_not_count_as_survival() {
    let together = THREE_HOSTS
        .replace("10.0.0.2:6380@16380", "10.0.0.9:6380@16380")
        .replace("10.0.0.1:6380@16380", "10.0.0.2:6380@16380")
        .replace("10.0.0.9:6380@16380", "10.0.0.1:6380@16380");
    let text = run_whatif("together.txt", &together, &["reboot each host"]);
    let headline = "Redis survives the loss of 2 of 3 hosts. Without 10.0.0.1, ";
    assert!(text.contains(headline) && text.contains("unavailable until it is back"), "{text}");
    assert!(text.contains("'reboot host 10.0.0.1'"), "{text}");
}

#[test]
fn a_slot_without_an_owner_is_an_outage_already() {
    let hole = THREE_HOSTS.replace(" 0-5460", " 0-99 101-5460");
    let text = run_whatif("hole.txt", &hole, &["kill", "host", "10.0.0.1"]);
    assert!(text.starts_with("Redis is already down"), "{text}");
    assert!(text.contains("Slot 100 is unavailable") && text.contains("addslots 100"), "{text}");
}

#[test]
#[ignore = "slow"]
fn redis_conf_path_may_contain_spaces() {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("my redis.conf");
    std::fs::write(&path, "cluster-node-timeout 1234\n").unwrap();
    let config = [path.to_str().unwrap(), "kill", "10.0.0.1:6379"];
    let text = run_whatif("blank.txt", THREE_HOSTS, &config);
    assert!(!text.contains("node timeout 15 s"), "{text}");
}
