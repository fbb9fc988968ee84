//! Tests that INFO and credentials reach the simulated cluster, and that the advice respects them.

use serde_json::Value;
use sim_advice::diagnosis::Diagnosis;
use sim_advice::report::diagnosis::DiagnosisReport;
use sim_advice::report::diagnosis::concerns::write_unsimulated;
use sim_advice::report::whatif::{WhatifCaseResult, json};
use sim_advice::whatif::{Advice, FaultOutcome, Prediction, TargetKind};
use sim_analysis::trial::{self, TrialRunner};
use sim_core::Seed;
use sim_scenario::{Directive, Directives};

use super::pool;
use super::state::{SHORT_TIMEOUT, SIX_HOSTS, ask, assert_contains, report};
use crate::support::capture::capture;
use crate::support::project::Project;
use crate::support::size::sample;

/// Redis 8.10.2 with `requirepass` and no `masterauth`. Two masters share a host.
const UNSYNCED: &str = include_str!("../../data/whatif/unsynced.txt");
/// A healthy Redis 8.10.2 cluster with AOF on every node.
const AOF: &str = include_str!("../../data/whatif/aof.txt");

/// The first shard of `SIX_HOSTS`.
const MASTER: &str = "10.1.0.11";
const REPLICA: &str = "10.1.0.14";
const KILL_MASTER: &str = "kill 10.1.0.11:6379";
const KILL_TWO_MASTERS: &str = "kill 10.1.0.11:6379 10.1.1.12:6379";

fn with_info(replies: &[(&str, &str)]) -> String {
    let mut text = SIX_HOSTS.to_owned();
    for (host, fields) in replies {
        text += &format!("$ redis-cli -h {host} info\n{fields}\n");
    }
    text
}

fn link_down(seconds: i64, keys: u32) -> String {
    format!(
        "role:slave\nmaster_link_status:down\nmaster_link_down_since_seconds:{seconds}\n\
         # Keyspace\ndb0:keys={keys},expires=0"
    )
}

fn predict(listing: &str, fault: &str) -> (Prediction, String) {
    report(&ask(listing, &[fault], &[SHORT_TIMEOUT]))
}

fn record(prediction: Prediction) -> Value {
    let mut out = Vec::new();
    json(&[WhatifCaseResult { name: String::new(), prediction }], &mut out).unwrap();
    serde_json::from_slice(&out).unwrap()
}

#[test]
#[ignore = "slow"]
fn replica_that_never_synced_does_not_replace_its_master() {
    let (prediction, text) = predict(UNSYNCED, "kill 127.0.0.13:26112");
    assert_contains(&text, &["does NOT recover", "promotion loses ALL KEYS of slots 10923-16383"]);
    assert!(!text.contains("cluster failover") && !text.contains("masterauth"), "{text}");

    let record = record(prediction);
    assert_eq!(record["verdict"], "stuck");
    assert_eq!(record["observed"][1], "no AOF on 6 nodes");
}

#[test]
fn only_evidence_that_is_not_simulated_gets_a_warning() {
    let absent = with_info(&[(MASTER, "role:master\nconnected_slaves:0")]);
    let lag = "role:master\nconnected_slaves:1\nslave0:ip=10.1.0.14,port=6379,state=online,lag=50";
    let lagging = with_info(&[(MASTER, lag)]);
    for (text, is_simulated) in [(UNSYNCED, true), (&*absent, true), (&*lagging, false)] {
        let mut out = Vec::new();
        write_unsimulated(&Diagnosis::read(&capture(&[text])).unwrap(), &mut out).unwrap();
        assert_eq!(out.is_empty(), is_simulated, "{}", String::from_utf8_lossy(&out));
    }
}

#[test]
#[ignore = "slow"]
fn recently_disconnected_replica_is_elected_without_the_data_that_it_missed() {
    let (prediction, text) = predict(&with_info(&[(REPLICA, &link_down(15, 9))]), KILL_MASTER);
    assert_eq!(prediction.verdict, FaultOutcome::Recovers);
    assert!(
        prediction.trial.lost_writes().median() > 0 && prediction.trial.kept_keys().median() == 12,
        "{text}"
    );
    assert_contains(&text, &["LOSES every write", "for 15 s", "2 other replicas in sync"]);
    assert!(!text.contains("cluster failover"), "{text}");

    let (prediction, text) = predict(&with_info(&[(REPLICA, &link_down(5, 0))]), KILL_MASTER);
    assert_eq!(prediction.trial.shards_losing_keys(), [0], "{text}");
    assert_contains(&text, &["An empty replica is promoted"]);
}

#[test]
#[ignore = "slow"]
fn any_evidence_of_an_old_copy_prevents_the_failover() {
    let syncing = "role:master\nconnected_slaves:1\nslave0:ip=10.1.0.14,port=6379,state=send_bulk";
    for listing in [
        // The limit is 32 s: the ping period and eleven node timeouts.
        with_info(&[(REPLICA, &link_down(35, 9))]),
        with_info(&[(REPLICA, &link_down(-1, 9))]),
        with_info(&[(REPLICA, &link_down(i64::MAX, 9))]),
        with_info(&[(REPLICA, "master_link_status:down")]),
        with_info(&[(MASTER, "role:master\nconnected_slaves:0")]),
        with_info(&[(MASTER, syncing)]),
        with_info(&[(MASTER, "# Keyspace\ndb0:keys=9"), (REPLICA, "# Keyspace")]),
    ] {
        let (prediction, text) = predict(&listing, KILL_MASTER);
        assert_eq!(super::stuck_for(&prediction), ["data too old"], "{listing}{text}");
        assert!(!text.contains("cluster failover"), "{listing}{text}");
    }
}

#[test]
#[ignore = "slow"]
fn replica_at_an_unlisted_address_leaves_the_link_unknown() {
    let fields = "role:master\nconnected_slaves:1\nslave0:ip=172.17.0.1,port=6379,state=online";
    let (_, text) = predict(&with_info(&[(MASTER, fields)]), KILL_MASTER);
    assert_contains(&text, &["recovers on its own", ", replicas in sync"]);
}

#[test]
#[ignore = "slow"]
fn takeover_is_not_advised_if_it_lets_a_stale_replica_win() {
    let (prediction, text) = predict(&with_info(&[(REPLICA, &link_down(1, 9))]), KILL_TWO_MASTERS);
    assert_eq!(super::stuck_for(&prediction), ["no majority"], "{text}");
    assert!(!text.contains("cluster failover"), "{text}");
}

#[test]
#[ignore = "slow"]
fn manual_failover_needs_evidence_or_a_check() {
    let (prediction, text) = predict(SIX_HOSTS, KILL_TWO_MASTERS);
    assert_contains(
        &text,
        &[
            "`sim diagnose` on the real state: the next step can erase a copy of the data. Do If",
            "10.1.0.14:6379 had master_link_status:up until the fault. redis-cli -h 10.1.0.14",
            "10.1.1.15:6379 shows master_link_status:up. redis-cli -h 10.1.1.15",
        ],
    );
    assert_eq!(text.matches("Stop unless").count(), text.matches("cluster failover").count());
    assert_eq!(record(prediction)["advice"][0]["checks"].as_array().unwrap().len(), 2);

    let (_, text) = predict(&with_info(&[(REPLICA, "master_link_status:up")]), KILL_MASTER);
    assert!(text.contains("cluster failover") && !text.contains("Stop unless"), "{text}");
}

#[test]
#[ignore = "slow"]
fn observed_aof_applies_unless_it_is_overridden() {
    let crash = ["kill 127.0.0.11:26020 for 2s"];
    let (prediction, text) = report(&ask(AOF, &crash, &[]));
    assert_eq!(prediction.trial.lost_writes().worst(), 0);
    assert_contains(&text, &["Observed: 3 replicas connected; AOF on 6 nodes."]);
    assert!(!text.contains("no AOF") && !text.contains("appendonly"), "{text}");

    for (set, loses_writes, stated) in [
        ("config.appendonly=no", true, "no AOF,"),
        ("node.26020.config.appendonly=no", true, "no AOF on 1 other node"),
        ("node.26021.config.appendonly=no", false, "AOF on 5 nodes"),
    ] {
        let (prediction, text) = report(&ask(AOF, &crash, &[set]));
        assert_eq!(prediction.trial.lost_writes().worst() > 0, loses_writes, "{set}");
        assert_contains(&text, &[stated]);
    }
}

#[test]
#[ignore = "slow"]
fn writes_lost_despite_aof_are_not_blamed_on_a_snapshot() {
    let mut question = ask(AOF, &["power-off 26020 26021"], &[SHORT_TIMEOUT]);
    question.rate = Some(200);
    let (_, text) = report(&question);
    assert!(text.contains("an AOF can lack the last writes") && !text.contains("RDB"), "{text}");
}

#[test]
#[ignore = "slow"]
fn aof_is_advised_if_info_shows_that_it_is_off() {
    let listing = with_info(&[(MASTER, "aof_enabled:0")]);
    let (prediction, text) = report(&ask(&listing, &["kill 10.1.0.11:6379 for 1s"], &[]));
    std::assert_matches!(prediction.advice.last(), Some(Advice::Reconfigure { .. }), "{text}");
    assert_contains(&text, &["`appendonly yes`"]);
}

#[test]
fn shards_in_different_states_do_not_share_their_runs() {
    // One master's AOF would hold for all, so the others show that they have none.
    let aof =
        [(MASTER, "aof_enabled:1"), ("10.1.1.12", "aof_enabled:0"), ("10.1.2.13", "aof_enabled:0")];
    for replies in sample(1, [&[(REPLICA, "master_link_status:down")][..], &aof]) {
        let question = ask(&with_info(replies), &["kill each master"], &[SHORT_TIMEOUT]);
        let cases = question.cases(TargetKind::Master).unwrap();
        let predictions = question
            .predict_cases(&cases, &TrialRunner { pool: &pool(), on_run_done: &|| () })
            .unwrap();
        let shared: Vec<_> =
            predictions.iter().map(|prediction| prediction.equivalent_case.as_ref()).collect();
        assert_eq!(shared, [None, None, Some(&cases[1].name)]);
    }
}

#[test]
fn a_scenario_file_reproduces_the_starting_state() {
    let listing = with_info(&[
        (MASTER, "aof_enabled:1"),
        (REPLICA, &link_down(9, 9)),
        ("10.1.1.15", &link_down(-1, 0)),
    ]);
    let question = ask(&listing, &[KILL_MASTER], &[SHORT_TIMEOUT]);
    let mut generated = question.plan().unwrap();
    generated.workloads.clear();

    let steps: Vec<String> = generated.steps.iter().flat_map(|step| step.lines()).collect();
    let text = format!(
        "cluster.nodes = {:?}\nscript.steps = {steps:?}\nnode = [\n\
         {{ ip = '{MASTER}', port = 6379, member = true, config.appendonly = true }},\n\
         {{ ip = '10.1.1.15', port = 6379, member = true, config.masterauth = 'link-is-down' }},\n]",
        question.cluster.to_string()
    );
    let saved = sim_scenario::load("saved.toml", text.as_bytes(), &question.overrides).unwrap();

    let (run, world) = trial::run(&generated, Seed(1));
    assert!(run.failure.is_none() && run.shards[0].promoted.is_some());
    assert_eq!(trial::run(&saved, Seed(1)).1.fingerprint(), world.fingerprint());
}

#[test]
fn managed_service_gets_no_commands() {
    let (prediction, text) = predict(&SIX_HOSTS.replace("@16379", "@1122"), KILL_TWO_MASTERS);
    assert!(prediction.advice.is_empty() && !text.contains("redis-cli"), "{text}");
    assert_contains(&text, &["the support of Amazon ElastiCache"]);
}

#[test]
#[ignore = "slow"]
fn both_commands_check_the_credentials_unless_the_links_are_up() {
    let project = Project::with(&[
        ("bare.txt", SIX_HOSTS),
        ("info.txt", AOF),
        ("redis.conf", "requirepass sesame\n"),
        ("split.conf", "requirepass sesame\ninclude auth.conf\n"),
        ("auth.conf", "masterauth sesame\n"),
    ]);
    project
        .sim("diagnose bare.txt redis.conf --format json")
        .assert(1, &["replicas cannot sync", "\"credentials\""])
        .assert_lacks("sesame");
    project.sim("whatif bare.txt redis.conf kill all").assert(2, &["cannot sync"]);

    project.sim("diagnose bare.txt split.conf").assert(0, &[]);
    project.sim("diagnose info.txt redis.conf").assert(0, &[]);
    project.sim("whatif info.txt redis.conf pause 26023 for 1s --runs 1").assert(0, &["No impact"]);
}

#[test]
fn diagnose_does_not_fail_over_to_an_empty_or_stale_replica() {
    let stale = UNSYNCED.replace("seconds:-1", "seconds:5\ndb0:keys=9");
    let connected = stale.replace("status:down", "status:up");
    for (listing, fails_over) in [(UNSYNCED, false), (&*stale, false), (&*connected, true)] {
        let mut diagnosis = Diagnosis::read(&capture(&[listing])).unwrap();
        diagnosis.set_directives(Directives(vec![Directive::new("cluster-node-timeout", "2000")]));
        let findings = diagnosis.findings();

        let mut out = Vec::new();
        DiagnosisReport { diagnosis: &diagnosis, findings: &findings }.text(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert_eq!(text.contains("cluster failover"), fails_over, "{text}");
    }
}

#[test]
fn a_count_of_victims_is_refused() {
    let project = Project::with(&[("nodes.txt", include_str!("../../../examples/nodes.txt"))]);
    project.sim("whatif nodes.txt kill 2 masters").assert(2, &["needs named nodes"]);
}

#[test]
#[ignore = "slow"]
fn a_restart_without_an_aof_loses_every_write_since_the_snapshot() {
    let project =
        Project::with(&[("nodes.txt", include_str!("../../data/diagnose/unsaved-writes.txt"))]);
    let command = "whatif nodes.txt kill 10.0.25.1:22560 for 5s --runs 2";
    // The duration has a worst case, but the loss must have no such figure.
    let stdout = project.sim(command).stdout;
    let text = Vec::from_iter(stdout.lines().filter(|line| !line.starts_with("Time "))).join(" ");
    assert!(
        text.contains("every write since the last snapshot") && !text.contains("worst case"),
        "{text}"
    );
    project.sim(&format!("{command} --set config.appendonly=yes")).assert_lacks("snapshot");
}

#[test]
#[ignore = "slow"]
fn a_fault_that_ends_an_earlier_outage_does_not_hide_it() {
    let project =
        Project::with(&[("nodes.txt", include_str!("../../data/diagnose/host-may-return.txt"))]);
    let finished = project.sim("whatif nodes.txt start host 10.0.25.1 --runs 1");
    finished.assert(0, &["already down", "Slots 0-10921 are unavailable"]).assert_lacks("0 %");
}

#[test]
#[ignore = "slow"]
fn a_paused_master_without_replicas_is_resumed() {
    let listing = include_str!("../../data/diagnose/plain-failover.txt");
    let project = Project::with(&[("nodes.txt", listing)]);
    for (fault, advice) in [("pause", "Resume 127.0.25.4"), ("kill", "Restart 127.0.25.4")] {
        let finished = project.sim(&format!("whatif nodes.txt {fault} 127.0.25.4:22510 --runs 1"));
        finished.assert(0, &[advice]).assert_lacks("not tested");
    }
}

#[test]
fn failover_to_a_replica_with_unexpected_errors_needs_a_check() {
    for count in sample(1, [40, 0]) {
        let fields = format!("role:slave\nmaster_link_status:up\nunexpected_error_replies:{count}");
        let listing = with_info(&[(REPLICA, &fields)]);
        let mut warning = Vec::new();
        write_unsimulated(&Diagnosis::read(&capture(&[&listing])).unwrap(), &mut warning).unwrap();
        assert_eq!(warning.is_empty(), count == 0);

        let (prediction, text) = predict(&listing, "stop 10.1.0.11:6379");
        assert_contains(&text, &["cluster failover"]);
        assert_eq!(text.contains("may have skipped"), count > 0, "{text}");
        assert_eq!(
            record(prediction)["advice"].to_string().contains("may have skipped"),
            count > 0
        );
    }
}
