//! A test fails by default if a warning shows that its script may not test what it says.

use redis_cluster_sim::{Cluster, load, transcript};
use sim_runner::warnings::{self, CollectOptions};
use sim_runner::{Options, Silence};
use sim_scenario::WarningKind::{
    self, CannotSucceed, EarlyCheck, IgnoredSetting, KnownDifference, Misparsed, UncheckedFailure,
    UndetectedFault, WeakCheck,
};

use crate::support::project::{Project, unwrapped};

const FLAWED: &str = "may not test what it says (1 warning)";
const ALLOW: &str = "test.deny-warnings = false";
const REFUSED_FAILOVER: &str = "on 7000 cluster failover; wait until cluster settles";

/// Each flawed script, and its harmless twin.
const FLAWS: [(WarningKind, &str, &str); 7] = [
    (Misparsed, "rpush a b, kill 7002", "rpush a b kill 7002"),
    (CannotSucceed, "cluster shards", "cluster shards; expect output contains ERR"),
    (UndetectedFault, "kill 7002; cluster info", "kill 7002; wait 3s; cluster info"),
    (
        UndetectedFault,
        "segfault 7002; cluster info; cluster nodes; restart 7002; cluster nodes",
        "segfault 7002; wait 3s; cluster info; cluster nodes; restart 7002; cluster nodes",
    ),
    (EarlyCheck, "kill 7002; wait until cluster is ok", "kill 7002; wait until cluster recovers"),
    (WeakCheck, "set a 10; expect get a contains 1", "set a 10; expect get a = 10"),
    (
        UncheckedFailure,
        REFUSED_FAILOVER,
        "on 7000 cluster failover; expect output contains ERR; wait until cluster settles",
    ),
];

fn scenario(script: &str) -> String {
    let steps = Vec::from_iter(script.split("; "));
    format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         config.cluster-node-timeout = 500\ntest.stable = true\nscript.steps = {steps:?}\n"
    )
}

fn kinds(text: &str) -> Vec<WarningKind> {
    let plan = load("a.toml", text.as_bytes(), &[]).unwrap();
    let (finished, found) = warnings::collect(&mut Silence, CollectOptions::default(), |sink| {
        sim_runner::run(&plan, &Options::default(), sink)
    });
    assert_eq!(finished.summary.failure, None, "{text}");
    let all = [plan.script_warnings(), plan.setting_warnings(), found.warnings].concat();
    all.iter().map(|warning| warning.kind).collect()
}

fn transcript_error(text: &str) -> Option<String> {
    let plan = load("a.toml", text.as_bytes(), &[]).unwrap();
    transcript(&plan).err().map(|error| error.to_string())
}

#[test]
fn each_kind_of_flaw_fails_a_transcript_unless_it_is_allowed() {
    for (kind, flawed, twin) in FLAWS {
        let text = scenario(flawed);
        assert_eq!(kinds(&text), [kind], "{flawed}");
        let error = transcript_error(&text).unwrap_or_else(|| panic!("{flawed}"));
        assert!(error.contains(FLAWED) && error.contains("`deny-warnings = false`"), "{error}");

        assert_eq!(transcript_error(&(text + ALLOW)), None, "{flawed}");
        assert_eq!(transcript_error(&scenario(twin)), None, "{twin}");
    }
}

#[test]
fn a_limit_of_the_model_fails_only_on_request() {
    for (kind, script) in [
        (IgnoredSetting, "on 7000 config set tcp-keepalive 60"),
        (
            KnownDifference,
            "upgrade 7003 to 7.0.15; upgrade 7004 to 7.2.0; restart 7003 7004; wait 10s",
        ),
    ] {
        let text = scenario(script);
        assert_eq!(kinds(&text), [kind]);
        assert_eq!(transcript_error(&text), None);
        let error = transcript_error(&(text + "test.deny-warnings = true")).unwrap();
        assert!(error.contains("`test.deny-warnings` is set") && !error.contains("hint:"));
    }
}

#[test]
fn only_a_test_fails_for_a_flaw_and_it_stores_nothing() {
    let text = scenario(REFUSED_FAILOVER);
    let project = Project::with(&[("a.toml", &text)]);
    for options in ["", "-u", "-u --seeds 0..1"] {
        unwrapped(project.sim(&format!("test a.toml --junit a.xml {options}")))
            .assert(1, &[FLAWED, "a.toml:4: this command failed", "`deny-warnings = false`"]);
        assert!(project.read("a.xml").contains(&format!(r#"<failure message="a.toml {FLAWED}">"#)));
    }
    assert!(!project.has("snapshots/a.snap") && !project.has("snapshots/a.snap.new"));

    project.sim("run a.toml").assert(0, &["(error) ERR", "warning: this command failed"]);
    project.sim("check a.toml").assert(0, &["warning: this command failed"]);
    Cluster::from_plan(&load("a.toml", text.as_bytes(), &[]).unwrap()).unwrap();
}

#[test]
fn a_matching_snapshot_does_not_excuse_a_flaw() {
    let text = scenario("kill 7002; cluster info");
    let project = Project::with(&[("a.toml", &format!("{text}{ALLOW}"))]);
    project.sim("test a.toml -u").assert(0, &["; 1 warning;"]);
    project.sim("test a.toml --deny-warnings").assert(1, &["`--deny-warnings` is set"]);

    let current = format!("revision: {}", sim_scenario::revision::MODEL_REVISION);
    let older = project.read("snapshots/a.snap").replace(&current, "revision: 3");
    project.write("snapshots/a.snap", &older);
    project.write("a.toml", &text);
    project.sim("test a.toml").assert(1, &[FLAWED]);
    project.sim("test a.toml --seeds 0..1").assert(1, &[FLAWED]);
    project.sim("test a.toml --set test.deny-warnings=false").assert(0, &[]);
}

#[test]
fn a_file_of_steps_is_told_how_to_allow_a_flaw() {
    let project = Project::with(&[("a.txt", "cluster shards")]);
    unwrapped(project.sim("test a.txt -u")).assert(1, &[FLAWED, "write the file as TOML"]);
}

#[test]
fn a_listing_during_a_deliberately_short_or_a_detected_fault_is_no_flaw() {
    for script in [
        "kill 7002; wait 0s; cluster nodes; restart 7002",
        "kill 7005; cluster nodes; restart 7005",
        "kill 7002; restart 7002; cluster nodes",
        "kill 7002; cluster nodes; wait 3s; cluster nodes; restart 7002",
        "pause 7002 for 100ms; cluster nodes; wait 200ms",
        "kill 7002; cluster nodes; after 3s restart 7002; wait 5s",
    ] {
        assert_eq!(kinds(&scenario(script)), [], "{script}");
    }

    let text = scenario("pause 7002; cluster nodes; wait 200ms; resume 7002");
    assert_eq!(kinds(&text), [UndetectedFault]);
    assert_eq!(kinds(&(text + "test.ends-before-detection = true")), []);
}
