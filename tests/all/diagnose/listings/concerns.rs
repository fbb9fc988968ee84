//! Tests that `sim diagnose` gives no all-clear while any part of its input speaks against one.

use serde_json::Value;
use sim_advice::diagnosis::{Diagnosis, Problem};
use sim_advice::report::diagnosis::DiagnosisReport;

use crate::support::capture::capture;
use crate::support::project::Project;
use crate::support::size::sample;

pub(super) const HEALTHY: &str = "\
1111111111111111111111111111111111111111 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-5460
2222222222222222222222222222222222222222 10.0.0.2:6379@16379 master - 0 1 2 connected 5461-10922
3333333333333333333333333333333333333333 10.0.0.3:6379@16379 master - 0 1 3 connected 10923-16383
aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 10.0.0.4:6379@16379 slave 1111111111111111111111111111111111111111 0 1 1 connected
bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb 10.0.0.5:6379@16379 slave 2222222222222222222222222222222222222222 0 1 2 connected
cccccccccccccccccccccccccccccccccccccccc 10.0.0.6:6379@16379 slave 3333333333333333333333333333333333333333 0 1 3 connected
";

/// Returns the text and the JSON for a cluster whose listings show no problem.
fn report(texts: &[&str]) -> (String, Value) {
    let diagnosis =
        Diagnosis::read(&capture(texts)).unwrap_or_else(|errors| panic!("{texts:?}: {errors:?}"));
    assert_eq!(diagnosis.problems(), [], "{texts:?}");

    let report = DiagnosisReport { diagnosis: &diagnosis, findings: &[] };
    let mut text = Vec::new();
    let mut json = Vec::new();
    report.text(&mut text).unwrap();
    report.json(&mut json).unwrap();
    (String::from_utf8(text).unwrap(), serde_json::from_slice(&json).unwrap())
}

fn assert_concerns(texts: &[&str], expected: &[&str]) {
    let (text, json) = report(texts);
    let concerns = json["concerns"].as_array().unwrap();
    let kinds = Vec::from_iter(concerns.iter().map(|it| it["kind"].as_str().unwrap()));
    assert_eq!(kinds, expected, "{texts:?}\n{text}");
    assert_eq!(json["healthy"], expected.is_empty());
    assert_eq!(text.contains("Healthy"), expected.is_empty(), "{text}");
}

#[test]
fn warnings_beside_a_healthy_listing_rule_out_an_all_clear() {
    let cases = [
        ("cluster_state:fail", "cluster-down"),
        ("10.0.0.2:6379: cluster_state:fail", "cluster-down"),
        ("{\"cluster_state\": \"fail\", \"cluster_size\": 3}", "cluster-down"),
        ("(error) CLUSTERDOWN The cluster is down", "cluster-down"),
        ("cluster_slots_pfail:5461", "contradiction"),
        ("cluster_slots_assigned:16383", "contradiction"),
        ("cluster_known_nodes:7", "contradiction"),
        ("cluster_size:4", "contradiction"),
        ("[ERR] Nodes don't agree about configuration!", "contradiction"),
        ("[ERR] Not all 16384 slots are covered by nodes.", "contradiction"),
        ("[WARNING] The following slots are open: 7.", "contradiction"),
        ("Could not connect to Valkey at 10.0.0.4:6379: Connection refused", "connection-failed"),
        ("NOAUTH Authentication required.", "command-rejected"),
        ("[ERR] Something that no release prints", "not-understood"),
        ("(error) MISCONF Errors writing to the AOF file", "not-understood"),
        ("io.lettuce.core.RedisException: gave up", "not-understood"),
        ("fatal: [cache-2]: UNREACHABLE!", "not-understood"),
        ("Half of our keys are gone", "not-understood"),
        ("Segfault", "not-understood"),
        ("Writes failed on this node:", "not-understood"),
        ("No node for slot 7 has been discovered yet, see CLUSTER NODES", "not-understood"),
        ("cluster_known_nodes:6\ncluster_stats_messages_received:0", "silent-bus"),
        ("Waiting for the cluster to join\n...", "join-pending"),
        ("aof_last_write_status:err", "persistence-error"),
        ("master_link_status:down", "not-in-sync"),
        ("role:master\nconnected_slaves:0", "not-in-sync"),
        ("role:master\nslave0:ip=10.0.0.4,port=6379,state=wait_bgsave,lag=0", "not-in-sync"),
        ("role:master\nmin_slaves_good_slaves:0", "writes-blocked"),
        ("used_memory:9\nmaxmemory:8\nmaxmemory_policy:noeviction", "writes-blocked"),
        ("$ redis-cli -h 10.0.0.4 info\nrole:master", "contradiction"),
        (
            "$ redis-cli -h 10.0.0.4 info\nrole:slave\nmaster_host:10.0.0.9\nmaster_port:6379",
            "contradiction",
        ),
    ];
    for (lines, kind) in cases {
        assert_concerns(&[&format!("{HEALTHY}{lines}\n")], &[kind]);
    }
    assert_concerns(&[HEALTHY, "cluster_state:fail\r\ncluster_size:3\r\n"], &["cluster-down"]);
}

#[test]
fn a_replica_with_unexpected_errors_rules_out_an_all_clear() {
    let skipped = include_str!("../../../data/listings/replica-skipped.txt");
    assert_concerns(&[skipped], &["unexpected-errors"]);
    assert!(report(&[skipped]).0.contains("192.0.2.16:6379: unexpected_error_replies:40"));
    assert_concerns(&[&skipped.replace("replies:40", "replies:0")], &[]);

    let stats = |host: &str| {
        format!("{HEALTHY}$ redis-cli -h {host} info stats\nunexpected_error_replies:1\n")
    };
    assert_concerns(&[&stats("10.0.0.4")], &["unexpected-errors"]);
    assert_concerns(&[&stats("10.0.0.1")], &[]);
}

#[test]
fn routine_output_keeps_the_all_clear() {
    let before = "$ redis-cli cluster nodes
Could not connect to Redis at 127.0.0.1:6379: Connection refused
$ redis-cli -h 10.0.0.1 cluster nodes
NOAUTH Authentication required.
# This failed without the password.
$ redis-cli -h 10.0.0.1 -a secret cluster nodes
Warning: Using a password with '-a' or '-u' option on the command line interface may not be safe.
";
    let after = "cluster_state:ok
cluster_slots_assigned:16384
cluster_slots_fail:0
cluster_known_nodes:6
cluster_size:3
cluster_stats_messages_fail_received:2
role:master
connected_slaves:1
errorstat_CLUSTERDOWN:count=3
rdb_last_bgsave_status:ok
";
    assert_concerns(&[&format!("{before}{HEALTHY}{after}")], &[]);
}

const PROMPTS: [&str; 4] = [
    "$ redis-cli -h 10.0.0.1",
    "root@db1:~# valkey-cli",
    "kubectl exec cache-0 -- redis-cli",
    "10.0.0.1:6379>",
];

#[test]
fn the_output_of_other_commands_is_skipped() {
    let exchanges = [
        "dbsize\n100",
        "DBSIZE\n(integer) 100",
        "cluster myid\n1111111111111111111111111111111111111111",
        "config get cluster-node-timeout\ncluster-node-timeout\n5000",
        "config get *\nlogfile\n\ntimeout\n0\nsave\n3600 1",
        "config get timeout\n1) \"timeout\"\n2) \"0\"",
        "role\nmaster\n9000\n10.0.0.4\n6379\n9000\n10.0.0.5\n6379\n9000",
        "keys *\nuser:1\nfailed",
        "bgsave\nBackground saving started",
        "client info\nid=1 name= cmd=client|info",
        "config get *\nmaxmemory-clients\n10%\ntimeout\n0",
    ];
    let mut sessions = vec![
        "bash-5.1$ date\nTue Mar  3 08:00:00 UTC 2026\n".to_owned(),
        "$ grep node-timeout redis.conf\ncluster-node-timeout 5000\n".to_owned(),
        "$ redis-cli --cluster call a:1 dbsize\n>>> Calling dbsize\n10.0.0.1:6379: 7\n".to_owned(),
    ];
    for prompt in PROMPTS {
        sessions.extend(exchanges.map(|exchange| format!("{prompt} {exchange}\n")));
    }
    for session in sample(4, sessions) {
        assert_concerns(&[&format!("{session}{HEALTHY}{session}")], &[]);
    }
    assert_concerns(&[HEALTHY, "$ redis-cli dbsize\n100\n"], &[]);
}

#[test]
fn errors_and_evidence_after_another_command_are_kept() {
    let cases = [
        ("(error) ERR unknown command", "not-understood"),
        ("WRONGTYPE Operation against a key", "not-understood"),
        ("bash: redis-cli: command not found", "not-understood"),
        ("Error from server (NotFound): no such pod", "not-understood"),
        ("command terminated with exit code 137", "not-understood"),
        ("NOAUTH Authentication required.", "command-rejected"),
        ("CLUSTERDOWN The cluster is down", "cluster-down"),
        ("1\ncluster_state:fail", "cluster-down"),
        ("1\naof_last_write_status:err", "persistence-error"),
        ("1\n2026-03-03 08:00:40 no route for slot 7", "not-understood"),
        ("Unable to connect to the server: EOF", "not-understood"),
        ("Segmentation fault", "not-understood"),
        ("Killed", "not-understood"),
        ("1\nHalf of our keys are gone", "not-understood"),
    ];
    for prompt in sample(1, PROMPTS) {
        for (reply, kind) in cases {
            assert_concerns(&[&format!("{HEALTHY}{prompt} get a\n{reply}\n")], &[kind]);
        }
    }
    for output in ["connection refused", "MOVED 1 a:1", "2026-03-03 08:00:40 no route"] {
        assert_concerns(&[&format!("{HEALTHY}$ ./check\n{output}\n")], &["not-understood"]);
    }
}

#[test]
fn unknown_lines_are_listed_with_counts() {
    let (text, json) = report(&[&format!("{HEALTHY}Any ideas?\n[ERR] Odd\n[ERR] Odd\n")]);
    assert!(text.contains("2x [ERR] Odd") && text.contains("1x Any ideas?"), "{text}");
    assert_eq!(json["concerns"][1]["count"], 2);
    assert_eq!(json["ignored_lines"][0]["quote"], "Any ideas?");
}

#[test]
fn only_the_pods_and_workers_of_the_cluster_must_be_ready() {
    let mut tables = "NAME READY STATUS RESTARTS AGE IP NODE\n".to_owned();
    for number in 1..=6 {
        tables += &format!("cache-{number} 1/1 Running 0 2d 10.0.0.{number} w{number}\n");
    }
    tables += "web-0 0/1 Pending 0 2d <none> <none>\nNAME STATUS ROLES AGE VERSION\n";
    tables += "w1 Ready <none> 2d v1.31.0\nw9 NotReady <none> 2d v1.31.0\n";
    assert_concerns(&[HEALTHY, &tables], &[]);

    let changes = [
        ("cache-2 1/1 Running", "cache-2 0/1 CrashLoopBackOff", "pod-not-ready"),
        ("cache-2 1/1 Running", "cache-2 1/2 Running", "pod-not-ready"),
        ("cache-2 1/1 Running", "cache-2 1/1 Terminating", "pod-not-ready"),
        ("web-0", "cache-7", "pod-not-ready"),
        ("w1 Ready", "w1 NotReady,SchedulingDisabled", "worker-not-ready"),
    ];
    for (from, to, kind) in changes {
        assert_concerns(&[HEALTHY, &tables.replace(from, to)], &[kind]);
    }

    let with_restarts = |cells: &str| {
        tables.replace("cache-2 1/1 Running 0 2d", &format!("cache-2 1/1 Running {cells}"))
    };
    for cells in ["41 (2m ago) 13h", "3 (59m10s ago) 1y20d", "41 (3h5m ago) 2d", "41 13h"] {
        assert_concerns(&[HEALTHY, &with_restarts(cells)], &["pod-restarts"]);
    }
    for cells in ["2 (2m ago) 13h", "41 (5d ago) 6d", "5 (3h ago) 40d", "41 200d", "9 (é ago) 9"] {
        assert_concerns(&[HEALTHY, &with_restarts(cells)], &[]);
    }
    let other_pod = tables.replace("web-0 0/1 Pending 0", "web-0 1/1 Running 41 (2m ago)");
    assert_concerns(&[HEALTHY, &other_pod], &[]);
}

#[test]
fn listings_that_differ_are_not_said_to_agree() {
    let second = HEALTHY.replace("myself,", "").replace("master - 0 1 2", "myself,master - 0 0 2");
    assert_concerns(&[HEALTHY, &second], &[]);

    let other_master =
        second.replace(&format!("slave {}", "3".repeat(40)), &format!("slave {}", "1".repeat(40)));
    assert_concerns(&[HEALTHY, HEALTHY, &other_master], &["contradiction"]);
    assert_concerns(&[HEALTHY, &second.replace("0-5460", "1-5460")], &["contradiction"]);
    assert_concerns(
        &[&HEALTHY.replace("2 connected 5461", "2 disconnected 5461")],
        &["disconnected"],
    );
}

#[test]
fn a_problem_accounts_for_its_symptoms() {
    let listing = HEALTHY.replace("master - 0 1 2 connected", "master,fail - 1 1 2 disconnected");
    let text = format!(
        "{listing}cluster_state:fail\ncluster_slots_fail:5462\n\
         Could not connect to Redis at 10.0.0.2:6379: Connection refused\n"
    );
    let diagnosis = Diagnosis::read(&capture(&[&text])).unwrap();
    assert_eq!(diagnosis.concerns(&diagnosis.problems()), []);
}

#[test]
fn disagreement_in_a_cluster_check_fails_the_command() {
    let project = Project::with(&[(
        "check.txt",
        include_str!("../../../data/diagnose/nodes-do-not-agree.txt"),
    )]);
    project
        .sim("diagnose check.txt")
        .assert(1, &["disagree", "CLUSTER NODES"])
        .assert_lacks("Healthy");
}

#[test]
fn link_states_in_a_nodes_conf_are_outdated() {
    let saved =
        HEALTHY.replace(" 2 connected", " 2 disconnected") + "vars currentEpoch 3 lastVoteEpoch 0";
    assert_concerns(&[&saved], &["state-unknown"]);
    assert_concerns(&[&saved, HEALTHY], &[]);
    assert_concerns(&[&(saved + "\ncluster_state:fail")], &["state-unknown", "cluster-down"]);
}

#[test]
#[ignore = "slow"]
fn whatif_warns_of_a_node_that_is_loading() {
    let text = format!("{HEALTHY}$ redis-cli -h 10.0.0.4 info\nrole:slave\nloading:1\n");
    Project::with(&[("nodes.txt", &text)])
        .sim("whatif nodes.txt kill 10.0.0.5:6379 --runs 1")
        .assert(0, &["too optimistic", "10.0.0.4:6379: loading:1"]);
}

#[test]
#[ignore = "slow"]
fn nodes_that_a_filter_may_have_dropped_are_not_reported_as_missing() {
    for pattern in ["master", "1111", "myself"] {
        let lines =
            Vec::from_iter(HEALTHY.lines().filter(|line| line.contains(pattern))).join("\n");
        let text = format!("$ redis-cli cluster nodes | grep {pattern}\n{lines}");
        let project = Project::with(&[("nodes.txt", &text)]);
        project.sim("diagnose nodes.txt").assert(2, &["was filtered", "nodes.txt:1:1"]);
        project.sim("whatif nodes.txt kill 10.0.0.1:6379").assert(2, &[]);
    }
    assert_concerns(&[&format!("$ redis-cli cluster nodes | grep connected\n{HEALTHY}")], &[]);
}

#[test]
fn open_slots_are_read_from_the_warnings_of_redis_trib() {
    let text = format!("{HEALTHY}[WARNING] Node 10.0.0.1:6379 has slots in migrating state (7,8).");
    let diagnosis = Diagnosis::read(&capture(&[&text])).unwrap();
    let problems = diagnosis.problems();
    assert!(
        matches!(&problems[..], [Problem::OpenSlots(slots)] if slots.len() == 2),
        "{problems:?}"
    );
    assert_eq!(diagnosis.concerns(&problems), []);
}

#[test]
fn a_warning_in_a_log_rules_out_an_all_clear_for_the_listing() {
    let log = "1:M 03 Mar 2026 08:00:40.000 # A message that no release prints\n";
    let project = Project::with(&[("nodes.txt", HEALTHY), ("a.log", log)]);
    project
        .sim("diagnose nodes.txt a.log")
        .assert(1, &["may not be healthy"])
        .assert_lacks("Healthy");
    project.sim("diagnose nodes.txt a.log --format json").assert(1, &["\"healthy\":false"]);
}

#[test]
fn a_listing_is_read_amid_markdown_and_the_log_of_a_client() {
    let bold = format!("**{}", HEALTHY.replace("0-5460", "0-5460**"));
    assert_concerns(&[&bold], &[]);
    let logged = format!("2026-03-03 08:00:40 WARN no route for [0-5460]\n{HEALTHY}");
    assert_concerns(&[&logged], &["not-understood"]);
}

#[test]
fn one_entry_of_a_peer_is_not_taken_for_a_lone_node() {
    assert!(Diagnosis::read(&capture(&[HEALTHY.lines().nth(1).unwrap()])).is_err());
}

#[test]
fn guessed_roles_are_called_guesses() {
    let project =
        Project::with(&[("check.txt", include_str!("../../../data/diagnose/invented-id.txt"))]);
    project.sim("diagnose check.txt").assert(1, &["does not show the role or slots"]);
}
