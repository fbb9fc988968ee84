//! Tests that `sim diagnose` finds the problems of a cluster and suggests remedies that work.

use crate::support::capture::{capture, read_for_analysis};
use sim_advice::diagnosis::{Diagnosis, DiagnosisFinding, Problem, RemedyKind};
use sim_advice::report::diagnosis::DiagnosisReport;

/// Three masters with a replica each on three hosts.
const HEALTHY: &str = "\
1111111111111111111111111111111111111111 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-5460
2222222222222222222222222222222222222222 10.0.0.2:6379@16379 master - 0 1 2 connected 5461-10922
3333333333333333333333333333333333333333 10.0.0.3:6379@16379 master - 0 1 3 connected 10923-16383
aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 10.0.0.2:6380@16380 slave 1111111111111111111111111111111111111111 0 1 1 connected
bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb 10.0.0.3:6380@16380 slave 2222222222222222222222222222222222222222 0 1 2 connected
cccccccccccccccccccccccccccccccccccccccc 10.0.0.1:6380@16380 slave 3333333333333333333333333333333333333333 0 1 3 connected
";

fn diagnosis(texts: &[&str]) -> Diagnosis {
    Diagnosis::read(&capture(texts)).unwrap_or_else(|mistakes| panic!("{mistakes:?}"))
}

/// Applies replacements to `HEALTHY`. Panics if a pattern does not occur.
fn changed(changes: &[(&str, &str)]) -> String {
    changes.iter().fold(HEALTHY.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to)
    })
}

/// Moves the `myself` flag to the node at `address`, as if that node had produced the listing.
fn as_listed_by(text: &str, address: &str) -> String {
    let flags = format!("{address} ");
    text.replace("myself,", "").replace(&flags, &format!("{flags}myself,"))
}

fn printed(diagnosis: &Diagnosis, findings: &[DiagnosisFinding]) -> String {
    let mut out = Vec::new();
    DiagnosisReport { diagnosis, findings }.text(&mut out).unwrap();
    let text = String::from_utf8(out).unwrap();
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    text
}

fn in_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Asserts that there is exactly one finding, and returns its problem, its remedy and the printed
/// report.
fn only_finding(text: &str) -> (Problem, RemedyKind, String) {
    let diagnosis = diagnosis(&[text]);
    let mut findings = diagnosis.findings();
    let report = printed(&diagnosis, &findings);
    assert_eq!(findings.len(), 1, "{report}");
    let finding = findings.remove(0);
    let kind = finding.remedy.unwrap_or_else(|| panic!("no remedy: {report}")).kind;
    (finding.problem, kind, report)
}

const DOWN: (&str, &str) =
    ("16379 master - 0 1 2 connected", "16379 master,fail - 1 1 2 disconnected");

#[test]
fn a_healthy_report_names_what_was_not_checked() {
    let diagnosis = diagnosis(&[HEALTHY, &as_listed_by(HEALTHY, "10.0.0.2:6379@16379")]);
    assert_eq!(diagnosis.findings(), []);
    let report = in_one_line(&printed(&diagnosis, &[]));
    assert!(report.starts_with("Healthy as far as checked"), "{report}");
    assert!(report.contains("whether replicas are in sync"), "{report}");
}

#[test]
#[ignore = "slow"]
fn a_dead_master_without_replicas_has_to_start_again() {
    let text = changed(&[DOWN, ("16380 slave 2222", "16380 slave,fail 2222")]);
    let diagnosis = diagnosis(&[&text]);
    let findings = diagnosis.findings();
    let report = printed(&diagnosis, &findings);
    std::assert_matches!(findings[0].problem, Problem::NoLiveReplica(_), "{report}");
    assert_eq!(findings[0].remedy.as_ref().map(|remedy| remedy.kind), Some(RemedyKind::Start));
    assert!(
        in_one_line(&report).contains(
            "1. Slots 5461-10922 are unavailable: 10.0.0.2:6379 and 10.0.0.3:6380 are down (a master and its \
             replica). -> Fix for 1: Back up"
        ),
        "{report}"
    );
}

#[test]
#[ignore = "slow"]
fn without_a_majority_a_replica_is_promoted_by_force() {
    let third = ("16379 master - 0 1 3 connected", "16379 master,fail - 1 1 3 disconnected");
    let (problem, kind, report) = only_finding(&changed(&[DOWN, third]));
    std::assert_matches!(problem, Problem::NoMajority { total: 3, .. }, "{report}");
    assert_eq!(kind, RemedyKind::TakeOver);
    assert!(report.contains("redis-cli -h 10.0.0.3 -p 6380 cluster failover takeover"), "{report}");
}

#[test]
fn a_dead_master_with_a_replica_is_replaced() {
    let (problem, kind, _) = only_finding(&changed(&[DOWN]));
    std::assert_matches!(problem, Problem::FailoverPending(_));
    assert_eq!(kind, RemedyKind::Wait);
}

#[test]
fn slots_without_an_owner_go_back_to_their_master() {
    let (problem, kind, report) = only_finding(&changed(&[("5461-10922", "5461-8000 8002-10922")]));
    std::assert_matches!(problem, Problem::UnownedSlots(slots) if slots.len() == 1);
    assert_eq!(kind, RemedyKind::AddSlots);
    assert!(report.contains("-h 10.0.0.2 -p 6379 cluster addslots 8001"), "{report}");
}

#[test]
fn interrupted_migration_is_fixed() {
    let to = "0-5460 [93->-2222222222222222222222222222222222222222]";
    let (problem, kind, report) = only_finding(&changed(&[("0-5460", to)]));
    std::assert_matches!(problem, Problem::OpenSlots(moves) if moves.len() == 1);
    assert_eq!(kind, RemedyKind::ClusterFix);
    assert!(report.contains("from 10.0.0.1:6379 to 10.0.0.2:6379"), "{report}");
}

#[test]
fn masters_are_spread_over_hosts() {
    // Move the second master to the host of the first.
    let text = changed(&[("10.0.0.2:6379@16379", "10.0.0.1:6381@16381")]);
    let (problem, kind, report) = only_finding(&text);
    std::assert_matches!(problem, Problem::MastersOnOneHost { total: 3, .. }, "{report}");
    assert_eq!(kind, RemedyKind::FailOver);
}

#[test]
#[ignore = "slow"]
fn a_master_gets_a_replica() {
    let gone: String = HEALTHY
        .lines()
        .filter(|line| !line.contains("slave 2222"))
        .map(|line| format!("{line}\n"))
        .collect();
    let (problem, kind, report) = only_finding(&gone);
    std::assert_matches!(problem, Problem::NoReplica(masters) if masters.len() == 1, "{report}");
    assert_eq!(kind, RemedyKind::AddNode);
    let spare =
        "dddddddddddddddddddddddddddddddddddddddd 10.0.0.4:6379@16379 master - 0 1 0 connected\n";
    let diagnosis = diagnosis(&[&(gone + spare)]);
    let findings = diagnosis.findings();
    assert_eq!(findings[0].remedy.as_ref().map(|remedy| remedy.kind), Some(RemedyKind::Replicate));
    assert!(
        matches!(findings[1].problem, Problem::EmptyMasters(_)),
        "{}",
        printed(&diagnosis, &findings)
    );
}

#[test]
fn nodes_that_have_gone_are_forgotten() {
    let gone = "dddddddddddddddddddddddddddddddddddddddd :0@0 slave,noaddr - 1 1 0 disconnected\n";
    let (problem, kind, report) = only_finding(&(HEALTHY.to_owned() + gone));
    std::assert_matches!(problem, Problem::StaleEntries(_));
    assert_eq!(kind, RemedyKind::Forget);
    assert!(report.contains("--cluster call 10.0.0.1:6379 cluster forget"), "{report}");
}

#[test]
#[ignore = "slow"]
fn listings_that_disagree_are_compared() {
    let old = as_listed_by(HEALTHY, "10.0.0.3:6379@16379");
    let new = changed(&[
        ("16379 master - 0 1 2 connected 5461-10922", "16379 master - 0 1 2 connected"),
        (
            "16380 slave 2222222222222222222222222222222222222222 0 1 2 connected",
            "16380 master - 0 1 7 connected 5461-10922",
        ),
    ]);
    let problems = diagnosis(&[&new, &old]).problems();
    let Problem::ConflictingOwners { claims, slots } = &problems[0] else { panic!("{problems:?}") };
    assert_eq!((claims.len(), slots.len()), (2, 5_462));
    assert!(claims.iter().all(|(_, believers)| believers.len() == 1));
    let without: String = old
        .lines()
        .filter(|line| !line.starts_with("aaaa"))
        .map(|line| format!("{line}\n"))
        .collect();
    let diagnosis = diagnosis(&[HEALTHY, &without]);
    let findings = diagnosis.findings();
    assert!(
        matches!(&findings[0].problem, Problem::MissingPeers { unknown, .. } if unknown.len() == 1)
    );
    assert_eq!(
        findings[0].remedy.as_ref().map(|remedy| remedy.kind),
        Some(RemedyKind::Meet),
        "{}",
        printed(&diagnosis, &findings)
    );
}

/// Returns the commands that a finding suggests.
fn commands(finding: &DiagnosisFinding) -> &[String] {
    finding.remedy.as_ref().map_or(&[], |remedy| &remedy.commands)
}

#[test]
fn the_owner_of_disputed_slots_claims_them_anew() {
    let other = as_listed_by(HEALTHY, "10.0.0.2:6379@16379")
        .replace("0-5460", "0-92 94-5460")
        .replace("10923-16383", "93 10923-16383");
    let diagnosis = diagnosis(&[HEALTHY, &other]);
    let findings = diagnosis.findings();
    let report = printed(&diagnosis, &findings);
    assert!(
        matches!(
            &findings[..],
            [DiagnosisFinding { problem: Problem::ConflictingOwners { .. }, .. }]
        ),
        "{report}"
    );
    assert_eq!(commands(&findings[0]), ["redis-cli -h 10.0.0.1 -p 6379 cluster bumpepoch"]);
    assert!(report.contains("owner of slot 93"), "{report}");
}

#[test]
fn each_cause_of_trouble_is_named() {
    // The second and third masters are down, and so is the second master's only replica.
    let third = ("16379 master - 0 1 3 connected", "16379 master,fail - 1 1 3 disconnected");
    let replica = ("16380 slave 2222", "16380 slave,fail 2222");
    let lost = diagnosis(&[&changed(&[DOWN, third, replica])]);
    let problems = lost.problems();
    let [Problem::NoMajority { down, total: 3 }, Problem::NoLiveReplica(stuck), ..] = &problems[..]
    else {
        panic!("{problems:?}")
    };
    assert_eq!((down.len(), stuck.len()), (2, 1));
    // One slot is unassigned and another is migrating.
    let open = ("0-5460", "0-5460 [93->-2222222222222222222222222222222222222222]");
    let text = changed(&[("5461-10922", "5461-8000 8002-10922"), open]);
    let problems = diagnosis(&[&text]).problems();
    assert!(
        matches!(&problems[..], [Problem::UnownedSlots(_), Problem::OpenSlots(_)]),
        "{problems:?}"
    );
}

#[test]
fn spreading_masters_uses_the_fewest_failovers() {
    // After a failover of the first shard, its new master shares a host with the second master.
    let text = changed(&[
        (
            "16379 myself,master - 0 0 1 connected 0-5460",
            "16379 myself,slave aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 0 0 4 connected",
        ),
        (
            "16380 slave 1111111111111111111111111111111111111111 0 1 1 connected",
            "16380 master - 0 1 4 connected 0-5460",
        ),
    ]);
    let findings = diagnosis(&[&text]).findings();
    assert_eq!(commands(&findings[0]), ["redis-cli -h 10.0.0.1 -p 6379 cluster failover"]);
}

/// Formats one shard as redis-cli prints it in a raw CLUSTER SHARDS reply.
fn shard(slots: &str, nodes: [(char, &str, &str); 2], health: &str) -> String {
    let node = |(digit, host, port): (char, &str, &str), role| {
        let id = digit.to_string().repeat(40);
        format!(
            "id\n{id}\nport\n{port}\nip\n{host}\nendpoint\n{host}\nrole\n{role}\nreplication-offset\n7\n\
             health\n{health}\n"
        )
    };
    format!("slots\n{slots}\nnodes\n{}{}", node(nodes[0], "master"), node(nodes[1], "replica"))
}

#[test]
#[ignore = "slow"]
fn a_shard_whose_nodes_have_all_failed_has_to_start_again() {
    let [first, second, third] = [
        [('1', "10.0.0.1", "6379"), ('a', "10.0.0.2", "6380")],
        [('2', "10.0.0.2", "6379"), ('b', "10.0.0.3", "6380")],
        [('3', "10.0.0.3", "6379"), ('c', "10.0.0.1", "6380")],
    ];
    let first = shard("0\n5460", first, "online");
    // Redis 8 lists no slots for a shard whose nodes have all failed.
    let one = first.clone() + &shard("5461\n10922", second, "online") + &shard("", third, "fail");
    let (problem, kind, report) = only_finding(&one);
    std::assert_matches!(problem, Problem::NoLiveReplica(masters) if masters.len() == 1, "{report}");
    assert_eq!(kind, RemedyKind::Start);
    assert!(
        in_one_line(&report).contains(
            "1. Slots 10923-16383 are unavailable: 10.0.0.3:6379 and 10.0.0.1:6380 are down (a master and its \
             replica). -> Fix for 1: Back up"
        ),
        "{report}"
    );
    let two = first + &shard("", second, "fail") + &shard("", third, "fail");
    let problems = diagnosis(&[&two]).problems();
    let [Problem::NoMajority { total: 3, .. }, Problem::NoLiveReplica(masters)] = &problems[..]
    else {
        panic!("{problems:?}")
    };
    assert_eq!(masters.len(), 2);
}

/// Returns the output of `redis-cli --cluster check` when the nodes in `away` are unreachable.
fn check_without(away: &[&str]) -> String {
    let mut text = String::new();
    for address in away {
        text += &format!("Could not connect to Redis at {address}: Connection refused\n");
    }
    text += ">>> Performing Cluster Check (using node 10.0.0.1:6379)\n";
    for line in HEALTHY.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let address = words[1].split('@').next().unwrap();
        if away.contains(&address) {
            continue;
        }
        text += &match words.get(8) {
            Some(slots) => {
                format!("M: {} {address}\n   slots:[{slots}] (5461 slots) master\n", words[0])
            }
            None => format!(
                "S: {} {address}\n   slots: (0 slots) slave\n   replicates {}\n",
                words[0], words[3]
            ),
        };
    }
    text
}

#[test]
#[ignore = "slow"]
fn nodes_that_redis_cli_could_not_reach_need_a_full_listing() {
    let (problem, kind, report) = only_finding(&check_without(&["10.0.0.1:6380", "10.0.0.3:6379"]));
    std::assert_matches!(problem, Problem::NoLiveReplica(masters) if masters.len() == 1, "{report}");
    assert_eq!(kind, RemedyKind::CollectNodeIds);
    assert!(report.contains("10.0.0.1:6380") && report.contains("10.0.0.3:6379"), "{report}");
    let (problem, kind, report) = only_finding(&check_without(&["10.0.0.1:6380"]));
    std::assert_matches!(problem, Problem::Down(nodes) if nodes.len() == 1, "{report}");
    assert_eq!(kind, RemedyKind::CollectNodeIds);
    assert!(
        report.contains("10.0.0.1:6380 is down, which leaves 10.0.0.3:6379 without a replica"),
        "{report}"
    );
    // Two addresses are unreachable, and the output does not show which one is the missing replica.
    // The unreachable master is only mentioned in its own replica's entry.
    let text = check_without(&["10.0.0.3:6379", "10.0.0.3:6380"]);
    let findings = diagnosis(&[&text]).findings();
    let bare = findings.iter().find(|it| matches!(it.problem, Problem::NoReplica(_))).unwrap();
    assert_eq!(bare.remedy.as_ref().map(|remedy| remedy.kind), Some(RemedyKind::CollectListing));
    // Connection errors from an earlier, unrelated command are ignored.
    let elsewhere = "$ redis-cli --cluster check 10.9.9.9:6379\nCould not connect to Redis at 10.9.9.9:6379: \
                     Connection refused\n$ redis-cli --cluster check 10.0.0.1:6379\n";
    assert_eq!(diagnosis(&[&(elsewhere.to_owned() + &check_without(&[]))]).problems(), []);
}

#[test]
fn node_flagged_pfail_by_one_peer_is_not_assumed_dead() {
    let suspicion = ("16379 master - 0 1 2 connected", "16379 master,fail? - 1 1 2 connected");
    let text = changed(&[suspicion]);
    let (problem, kind, report) = only_finding(&text);
    assert!(
        matches!(problem, Problem::Suspected { suspects, .. } if suspects.len() == 1),
        "{report}"
    );
    assert_eq!(kind, RemedyKind::CollectListing);
    assert!(report.contains("redis-cli -h 10.0.0.3 -p 6379 cluster nodes"), "{report}");
    assert!(!report.contains("takeover"), "{report}");
    let other = as_listed_by(HEALTHY, "10.0.0.3:6379@16379");
    let problems = diagnosis(&[&text, &other]).problems();
    std::assert_matches!(&problems[..], [Problem::BrokenBusLink { .. }]);
    let now = read_for_analysis(&text).unwrap();
    assert!(now.nodes.iter().all(|node| node.is_up));
    assert!(now.notes.iter().any(|note| note.contains("10.0.0.2:6379")), "{:?}", now.notes);
}

#[test]
fn pfail_in_all_listings_means_a_lost_majority() {
    let suspected = |id: u8| {
        let from = format!("16379 master - 0 1 {id} connected");
        (from, format!("16379 master,fail? - 1 1 {id} connected"))
    };
    let (second, third) = (suspected(2), suspected(3));
    let text = changed(&[(&second.0, &second.1), (&third.0, &third.1)]);
    let (problem, kind, report) = only_finding(&text);
    assert!(
        matches!(problem, Problem::Suspected { suspects, .. } if suspects.len() == 2),
        "{report}"
    );
    assert_eq!(kind, RemedyKind::CollectListing);
    let problems = diagnosis(&[&text, &as_listed_by(&text, "10.0.0.2:6380@16380")]).problems();
    std::assert_matches!(&problems[..], [Problem::NoMajority { total: 3, .. }]);
}

const NO_FAILOVER: (&str, &str) = ("16380 slave 2222", "16380 slave,nofailover 2222");

#[test]
fn nofailover_replica_is_reported() {
    let (problem, kind, report) = only_finding(&changed(&[NO_FAILOVER]));
    std::assert_matches!(problem, Problem::NoFailover(masters) if masters.len() == 1, "{report}");
    assert_eq!(kind, RemedyKind::EnableFailover);
    assert!(report.contains("1. 10.0.0.3:6380 has automatic failover disabled"), "{report}");
    assert!(
        report.contains("-h 10.0.0.3 -p 6380 config set cluster-replica-no-failover no"),
        "{report}"
    );
}

#[test]
#[ignore = "slow"]
fn nofailover_replica_of_a_dead_master_is_promoted() {
    let (problem, kind, report) = only_finding(&changed(&[NO_FAILOVER, DOWN]));
    assert!(
        matches!(problem, Problem::FailoverDisabled(masters) if masters.len() == 1),
        "{report}"
    );
    assert_eq!(kind, RemedyKind::Promote);
    assert!(report.contains("redis-cli -h 10.0.0.3 -p 6380 cluster failover force"), "{report}");
}

#[test]
fn cluster_slots_does_not_show_which_nodes_are_down() {
    let range = |from: u16, to: u16, master: (u8, char), replica: (u8, char)| {
        let node = |(host, id): (u8, char), port| {
            format!("[\"10.0.0.{host}\",{port},\"{}\",[]]", id.to_string().repeat(40))
        };
        format!("[{from},{to},{},{}]", node(master, 6_379), node(replica, 6_380))
    };
    let ranges = [
        range(0, 5_460, (1, '1'), (2, 'a')),
        range(5_461, 10_922, (2, '2'), (3, 'b')),
        range(10_923, 16_383, (3, '3'), (1, 'c')),
    ];
    let text = format!("[{}]", ranges.join(","));
    let slots = diagnosis(&[&text]);
    let report = printed(&slots, &slots.findings());
    assert!(report.starts_with("CLUSTER SLOTS does not show which nodes are down"), "{report}");
    assert!(!report.contains("Healthy"), "{report}");
    // Remove the replica of the second master. CLUSTER SLOTS omits failed replicas, so the replica
    // may still exist and merely be down.
    let replica = format!(",[\"10.0.0.3\",6380,\"{}\",[]]", "b".repeat(40));
    assert!(text.contains(&replica));
    let (_, kind, report) = only_finding(&text.replace(&replica, ""));
    assert_eq!(kind, RemedyKind::CollectListing, "{report}");
    let with_nodes = diagnosis(&[&text, HEALTHY]);
    assert!(printed(&with_nodes, &with_nodes.findings()).starts_with("Healthy"));
}

#[test]
fn a_remedy_that_cannot_be_tested_is_not_reported_as_useless() {
    // A simulated node cannot use this port, because its bus port would be out of range.
    let text = changed(&[DOWN, ("10.0.0.1:6380@16380", "10.0.0.1:60000@16380")]);
    let diagnosis = diagnosis(&[&text]);
    let findings = diagnosis.findings();
    let report = in_one_line(&printed(&diagnosis, &findings));
    assert!(findings[0].remedy.is_none() && findings[0].error.is_some(), "{report}");
    assert!(
        report.contains("No fix could be tested") && report.contains("out of range"),
        "{report}"
    );
}

#[test]
#[ignore = "slow"]
fn master_is_named_once_if_several_of_its_replicas_are_down() {
    let master = "3".repeat(40);
    let failed_replica = format!("slave,fail {master} 1 1 3 disconnected");
    let mut text = changed(&[(&format!("slave {master} 0 1 3 connected"), &failed_replica)]);
    text += &format!("{} 10.0.0.2:6381@16381 {failed_replica}\n", "d".repeat(40));

    let (_, _, report) = only_finding(&text);
    let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(report.contains("are down, which leaves 10.0.0.3:6379 without a replica."), "{report}");
}
