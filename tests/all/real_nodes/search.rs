//! `sim fuzz --on-server`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use sim_engine::Invariant;
use sim_fuzz::{FuzzedServer, Signature, SignatureKind, trial};

use crate::real_nodes::run::with_fake_server;
use crate::real_nodes::servers;
use crate::support::project::Project;

const SMALL: &str = "\
    config = { cluster-node-timeout = 1000, repl-diskless-sync = 'no' }\n\
    cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
    script.steps = []\n";

/// Writes the profile `p.toml`, whose test cases have `steps` faults of the given kinds.
fn write_profile(project: &Project, steps: u32, kinds: &[&str]) {
    project.write("p.toml", &format!("steps = {steps}\nrest = '20s'\n{}", weights(kinds)));
}

/// Returns the table of a profile that has only these kinds of faults.
fn weights(kinds: &[&str]) -> String {
    let all = sim_fuzz::FaultKind::all().map(|kind| kind.name());
    let weights: String =
        all.map(|name| format!("{name} = {}\n", u32::from(kinds.contains(&name)))).collect();
    format!("[weights]\n{weights}")
}

pub fn write_wrapper(project: &Project, name: &str, command: &str) {
    project.write(name, &format!("#!/bin/sh\n{command}\n"));
    fs::set_permissions(project.path(name), fs::Permissions::from_mode(0o755)).unwrap();
}

/// Writes a program that runs a real server with `options`, which override the scenario's settings.
pub fn write_mutant(project: &Project, name: &str, options: &str) {
    let server = fs::canonicalize(servers().last().unwrap()).unwrap();
    let exec = format!("exec '{}' \"$@\"", server.display());
    write_wrapper(project, name, &format!("[ \"$1\" = --version ] && {exec}\n{exec} {options}"));
}

/// Creates `./no-aof`, which ignores `appendonly`, and a profile `p.toml` that relies on the AOF.
pub fn with_aof_mutant() -> Project {
    let project = Project::with(&[]);
    write_mutant(&project, "no-aof", "--appendonly no");
    let profile = "\
        masters = 1\nreplicas-per-master = 1\nsteps = 1\nnode-timeouts = ['1s']\n\
        permanent-cuts = 0\nsettings = { appendonly = ['yes'], appendfsync = ['always'] }\n";
    project.write("p.toml", &format!("{profile}{}", weights(&["kill"])));
    project
}

#[test]
#[ignore = "real servers"]
fn a_new_bug_is_not_shrunk_to_a_known_weakness() {
    let project = with_aof_mutant();
    let search = "fuzz --on-server ./no-aof --profile p.toml --seeds 3..3 -j1 --full";
    project.sim(search).assert(1, &["1 new, 0 known", "appendonly = ", "appendfsync = "]);

    // Without the settings, the model loses the same writes.
    project.write("p.toml", &project.read("p.toml").replace("['yes']", "['no']"));
    project.sim(search).assert(0, &["0 new, 1 known"]);
}

#[test]
fn runs_without_a_result_are_counted_and_do_not_pass() {
    let project = with_fake_server(SMALL);
    let search = "fuzz a.toml --on-server ./fake --seeds 3..4 --out hunt";
    let texts = ["Redis 7.0.15", "2 test cases could not be completed", "seed 3", "did not start"];
    project.sim(search).assert(4, &texts).assert(4, &["hold-message"]);

    write_wrapper(&project, "other", &format!("exec '{}' \"$@\"", project.path("fake").display()));
    let refusal = ["hunt contains a campaign that ran on Redis 7.0.15"];
    project.sim(&search.replace("./fake", "./other")).assert(2, &refusal);
    project.sim("fuzz a.toml --seeds 3..4 --out hunt").assert(2, &["not on the model"]);
    project.sim("fuzz merge hunt").assert(2, &["--on-server"]);
}

#[test]
fn options_that_change_the_model_are_refused() {
    let project = with_fake_server(SMALL);
    project.write("defect.toml", "defects = ['half-is-a-majority']");
    write_profile(&project, 1, &["crash-point"]);
    for (options, text) in [
        ("--as valkey-9.1", "--as"),
        ("--without known", "--without"),
        ("--server ./fake --out hunt", "--server"),
        ("--profile defect.toml", "`defects` is not supported"),
        ("--profile p.toml", "none of the profile's faults"),
    ] {
        project.sim(&format!("fuzz --on-server ./fake {options}")).assert(2, &[text]);
    }
}

#[test]
#[ignore = "real servers"]
fn a_bug_of_the_server_is_found_shrunk_and_replayed_however_the_search_is_split() {
    let project = Project::with(&[("a.toml", SMALL)]);
    write_profile(&project, 1, &["kill-for-good"]);
    // The model does not know that this server never fails over.
    write_mutant(&project, "broken", "--cluster-replica-no-failover yes");

    let search = "fuzz a.toml --profile p.toml --on-server ./broken --seeds 0..1 --full";
    let single = project.sim(&format!("{search} --out all"));
    single.assert(3, &["failover-completes", "the model does not reproduce it"]);
    let gaps = [
        "never reached: a replica is elected",
        "not checked: whether an election times out",
        "not checked: whether a replica migrates",
    ];
    single.assert(3, &gaps);
    assert!(!single.stdout.contains("a quorum of failure reports turns PFAIL into FAIL"));
    let finding = single.stdout.lines().find(|line| line.ends_with("scenario.toml")).unwrap();
    let path = finding.split(' ').next_back().unwrap();
    project.sim(&format!("run {path} --server ./broken")).assert(1, &["was violated"]);
    project.sim(&format!("run {path}")).assert(0, &[]);

    for part in 0..2 {
        project.sim(&format!("{search} --shard {part}/2 --out part{part}"));
    }
    let merged = project.sim("fuzz merge part0 part1 --on-server ./broken --full --out merged");
    assert_eq!(merged.stdout.replace("merged", "all"), single.stdout);
}

#[test]
#[ignore = "real servers"]
fn an_exit_during_the_final_queries_fails_the_run() {
    let project = Project::with(&[("a.toml", &SMALL.replace("[]", "['set b 1', 'wait 1s']"))]);
    // The script never sends READONLY, so the server exits only when its keys are read back.
    write_mutant(
        &project,
        "exits",
        "--rename-command readonly x --rename-command shutdown readonly",
    );
    project
        .sim("run a.toml --check --server ./exits")
        .assert(1, &["while the final state was read"]);
}

#[test]
#[ignore = "real servers"]
fn a_replay_without_evidence_does_not_refute_a_finding() {
    let server = FuzzedServer::probe(servers().last().unwrap()).unwrap();
    let target = Signature {
        invariant: Invariant::FailRequiresQuorum,
        kind: SignatureKind::Text(String::new()),
    };
    let text = SMALL.replace("[]", "['kill 7005', 'wait 3s']");

    for (level, expected) in [("notice", Some(0)), ("warning", None)] {
        let overrides = [format!("config.loglevel='{level}'")];
        let file = sim_scenario::parse("a.toml", text.as_bytes(), &overrides).unwrap();
        let plan = trial::load(&file).unwrap();
        assert_eq!(server.try_count_reproductions(&plan, &target, 1).unwrap(), expected);
    }
}

#[test]
#[ignore = "real servers"]
fn a_replica_that_keeps_a_removed_ttl_has_diverged() {
    let steps = "['set b 1 ex 999', 'persist b', 'wait 20s']";
    let project = Project::with(&[("a.toml", &SMALL.replace("[]", steps))]);
    let only_on_replica = "$(case $* in (*7003*) echo --rename-command persist x;; esac)";
    write_mutant(&project, "correct", "");
    write_mutant(&project, "no-persist", only_on_replica);

    project.sim("run a.toml --check --server ./correct").assert(0, &[]);
    project.sim("run a.toml --check --server ./no-persist").assert(3, &["data differs"]);
}
