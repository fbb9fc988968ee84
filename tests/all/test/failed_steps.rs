//! Every command that runs a script reports each kind of failed step, and none for its twin.

use sim_runner::LiveSession;

use crate::support::project::{Project, unwrapped};
use crate::support::size::extended;

const HEADER: &str = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                      config = { cluster-node-timeout = 500, appendonly = true }\n\
                      script.auto-wait = true\n";

/// Each failing line, its harmless twin, and a text that every report has.
const FAILURES: [(&str, &str, &str); 8] = [
    ("redis-cli -p 7000 cluster forget abc", "redis-cli -p 7000 save", "Unknown node abc"),
    ("redis-cli -p 7000 set foo 1", "redis-cli -c -p 7000 set foo 1", "MOVED 12182"),
    ("stop 7004, on 7004 save, start 7004", "stop 7004, start 7004, on 7004 save", "refused"),
    ("redis-cli -t 5 -p 7000 save", "redis-cli -n 0 -p 7000 save", "Unrecognized option"),
    (
        "redis-cli --cluster del-node 127.0.0.1:7000 {7001.id}",
        "redis-cli --cluster rebalance 127.0.0.1:7000",
        "is not empty",
    ),
    (
        "redis-cli --cluster call 127.0.0.1:7000 config set nothing 1",
        "redis-cli --cluster call 127.0.0.1:7000 config set maxclients 99",
        "Unsupported CONFIG",
    ),
    (
        "rolling restart 7004 7005 without volume readiness cluster-ok",
        "rolling restart 7004 7005 readiness cluster-ok",
        "does not become ready",
    ),
    (
        "pause 7001 7002, failover 7003, wait 6s, resume 7001 7002",
        "wait 1s, failover 7003, wait 6s",
        "timed out",
    ),
];

/// Sound scripts, as the lines before and after the place of the failure.
const SCRIPTS: [(&[&str], &[&str]); 3] = [
    (&[], &[]),
    (&["set a 1", "restart 7005"], &["expect get a = 1"]),
    (&["# prepare", "cluster nodes"], &["failover 7005", "expect slots are served"]),
];

const READERS: [&str; 8] = [
    "run a.toml",
    "run --quiet a.toml",
    "test --update a.toml",
    "sweep a.toml --seeds 1..2 --measure packets",
    "timeline a.toml",
    "why a.toml",
    "page a.toml --output a.html",
    "fuzz a.toml --seeds 0..0 --profile partitions",
];

fn project(before: &[&str], line: &str, after: &[&str]) -> Project {
    let steps = [before, &[line], after].concat().join("\n");
    Project::with(&[("a.toml", &format!("{HEADER}script.steps = '''\n{steps}\n'''\n"))])
}

/// Returns what a command reports, without the transcript, which always has the error.
fn report(project: &Project, reader: &str) -> String {
    let finished = project.sim(reader);
    let text = match reader.split(' ').next() {
        Some("run") => finished.stderr,
        Some("page") => project.read("a.html"),
        _ => finished.stdout + &finished.stderr,
    };
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Returns the errors that `sim serve` and the pytest plugin would note.
fn served_failures(project: &Project) -> String {
    let load = |text: &str| sim_scenario::load("a.toml", text.as_bytes(), &[]);
    let file = sim_scenario::parse("a.toml", project.read("a.toml").as_bytes(), &[]).unwrap();
    let failures = LiveSession::begin(&file, &load).unwrap().take_failed_steps();
    failures.into_iter().map(|failure| failure.message).collect()
}

fn reports_failure(report: &str) -> bool {
    let phrases =
        ["no step checks", "` failed", " failed in the script", " failed, so", "timed out"];
    phrases.iter().any(|phrase| report.contains(phrase))
}

#[test]
#[ignore = "slow"]
fn each_kind_of_failure_is_in_every_report() {
    for (index, (failing, sound, text)) in FAILURES.into_iter().enumerate() {
        let scripts = SCRIPTS.into_iter().cycle().skip(index);
        for (before, after) in scripts.take(extended(1, SCRIPTS.len())) {
            let (failing, sound) = (project(before, failing, after), project(before, sound, after));
            assert!(served_failures(&failing).contains(text), "{}", failing.read("a.toml"));
            assert_eq!(served_failures(&sound), "");

            for reader in READERS {
                let found = report(&failing, reader);
                let context = format!("`sim {reader}` on\n{}", failing.read("a.toml"));
                assert!(reports_failure(&found) && found.contains(text), "{context}\n{found}");
                if reader.starts_with("fuzz") {
                    let line = format!("ine {} failed", 5 + before.len());
                    assert!(found.contains(&line), "{context}\n{found}");
                }

                // The code of the page has these phrases too.
                if !reader.starts_with("page") {
                    let found = report(&sound, reader);
                    assert!(!reports_failure(&found), "the twin of {context}\n{found}");
                }
            }
        }
    }
}

#[test]
fn a_timeline_says_when_a_write_was_refused() {
    let project = project(&["set b 1", "partition 7000 clients | rest"], "set b 2", &["heal"]);
    let opening = unwrapped(project.sim("timeline a.toml")).stdout;
    let position = |text| opening.find(text).unwrap_or_else(|| panic!("{opening}"));
    assert!(position("was split") < position("`set b 2` failed a"));
    assert!(position("CLUSTERDOWN The cluster is down.") < position("The partition healed"));
}

#[test]
fn an_outage_is_explained_by_the_missing_failover() {
    for (replica, master) in [("7003", "7000"), ("7004", "7001")] {
        let steps = format!("stop {replica}, kill {master}, wait 100ms");
        let project = project(&[], &steps, &["wait 5s", "expect slots are served"]);
        let reason = format!("{replica}, the only replica of {master}, does not take over");
        let error = project.sim("run a.toml").assert(1, &[]).stderr.clone();
        let error = Vec::from_iter(error.split_whitespace()).join(" ");
        assert!(error.contains(&reason) && !error.contains("is not running"), "{error}");
    }
}

#[test]
fn only_a_check_of_the_same_node_accepts_a_failover_that_timed_out() {
    let before = ["let other = replica of 7001", "let same = replica of 7000"];
    let line = "cut 7000 -> 7003 for 8s, on 7003 cluster failover, wait 20s";
    for (check, is_reported) in [
        ("expect {other} is replica", true),
        ("expect 7004 is replica", true),
        ("expect {same} is replica", false),
        ("expect 7003 is replica", false),
        ("let late = any master, expect {late} is master", true),
    ] {
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
             script.steps = {:?}",
            [&before[..], &[line, check]].concat()
        );
        let found = report(&Project::with(&[("a.toml", &text)]), "run a.toml");
        let note = "The manual failover of 7003 timed out";
        assert_eq!(found.contains(note), is_reported, "{check}: {found}");
    }
}
