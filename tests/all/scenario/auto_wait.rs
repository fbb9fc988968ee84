//! With `auto-wait`, a script without waits gives the result that a person at the terminal sees.

use redis_cluster_sim::{Cluster, load, transcript};
use sim_runner::report::snapshot;
use sim_runner::{Options, Sink, Summary};
use sim_scenario::plan::Plan;

use crate::support::procedures::{self, Procedure};
use crate::support::project::{Project, unwrapped};
use crate::support::size::{sample, scaled};

const EXAMPLE: &str = include_str!("../../../examples/rejoin.toml");
const FAST: &str = "--set config.cluster-node-timeout=1000";

fn scenario(steps: &[&str]) -> String {
    format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         config.cluster-node-timeout = 1000\ntest.deny-warnings = true\n\
         script = {{ auto-wait = true, steps = {steps:?} }}"
    )
}

fn project(steps: &[&str]) -> Project {
    Project::with(&[("a.toml", &scenario(steps))])
}

#[test]
#[ignore = "slow"]
fn the_example_shows_the_failover_and_the_rejoin_with_every_seed() {
    let project = Project::with(&[("a.toml", EXAMPLE)]);
    let test = format!("test a.toml --update --deny-warnings --seeds 0..{}", scaled(1, 99));
    project.sim(&test).assert(0, &[]).assert_lacks("note");

    let stored = project.read("snapshots/a.snap");
    let (failed_over, rejoined) = stored.split_once("# restart 7002").unwrap();
    assert!(failed_over.contains("@17002 master,fail - epoch=3\n"), "{stored}");
    assert!(failed_over.contains("@17005 master - epoch=7 connected 10923-16383"), "{stored}");
    assert!(rejoined.contains("@17002 slave 7005 epoch=7 connected"), "{stored}");
}

/// Checks that the listing after a procedure shows its outcome, and does not change any more.
pub fn check_procedure(
    procedure: &Procedure,
    version: &str,
    timeout_ms: u32,
    run: &dyn Fn(&Plan, &mut dyn Sink) -> Summary,
) {
    let conditions = procedure.outcome.iter().chain(&["cluster is healthy"]);
    let mut steps: Vec<String> =
        conditions.map(|condition| format!("expect {condition}")).collect();
    steps.extend(["cluster nodes", "wait 70s", "cluster nodes"].map(str::to_owned));
    let text = procedure.scenario(version, timeout_ms, &steps);
    let plan = load("a.toml", text.as_bytes(), &[]).unwrap();

    let Ok(stored) =
        snapshot::capture(&plan, |sink| Ok::<_, std::convert::Infallible>(run(&plan, sink)));
    let context = format!("{} on {version}:\n{}", procedure.name, stored.text);
    assert!(stored.summary.failure.is_none(), "{context}");
    let (before, later) = stored.text.split_once("\n# wait 70s\n\n").unwrap();
    assert!(later.contains("myself") && before.ends_with(later), "{context}");
}

#[test]
fn each_procedure_stores_its_final_state() {
    let on_model =
        |plan: &Plan, sink: &mut dyn Sink| sim_runner::run(plan, &Options::default(), sink).summary;
    for version in sample(1, ["6.2.3", "redis-8.10", "valkey-9.1"]) {
        for procedure in sample(2, procedures::all(version)) {
            check_procedure(&procedure, version, scaled(2_000, 15_000), &on_model);
        }
    }
}

#[test]
fn the_run_equals_that_with_written_waits() {
    let automatic = scenario(&["kill 1 master", "restart 7003", "kill 1 replica", "cluster nodes"]);
    let written = automatic
        .replace("auto-wait = true,", "")
        .replace("\", \"", "\", \"wait until cluster settles\", \"");
    let [automatic, written] = [automatic, written]
        .map(|text| transcript(&load("a.toml", text.as_bytes(), &[]).unwrap()).unwrap());
    assert_eq!(automatic.matches("wait until cluster settles (auto: ").count(), 3);
    assert_eq!(automatic.replace("auto: ", ""), written);
}

#[test]
#[ignore = "slow"]
fn a_wait_between_the_commands_of_a_session_keeps_the_connection() {
    let steps = [
        "redis-cli -c -p 7003",
        "> cluster failover",
        "> get b",
        "> role",
        "expect output contains master",
    ];
    let run = project(&steps).sim("run a.toml");
    run.assert(0, &["cluster failover\nOK\n\n# ", "s)\n127.0.0.1:7003> get b\n(nil)\n"]);
    assert_eq!(run.stdout.matches("(auto: ").count(), 1);
}

#[test]
fn a_wait_that_times_out_points_at_its_step() {
    let steps = ["pause 7000 for 1h", "ping"];
    let run = unwrapped(project(&steps).sim("run a.toml --set limit=5s --set script.strict=false"));
    let underline =
        format!(" {} found: `pause 7000 for 1h` is not over", "^".repeat(steps[0].len()));
    run.assert(3, &["for the cluster to settle after this step", &underline, "write your own"]);
}

#[test]
fn only_a_failed_operation_is_reported_at_the_wait() {
    let refused = "on 7000 cluster failover";
    project(&[refused, "cluster nodes"]).sim("run a.toml").assert(1, &["this command failed"]);
    project(&[refused, "expect output contains ERR"]).sim("run a.toml").assert(0, &[]);
    project(&["redis-cli -p 7000 set foo 1", "restart 7003"])
        .sim("run a.toml")
        .assert(0, &["MOVED"]);
}

#[test]
fn the_key_can_be_set_from_the_command_line() {
    let project =
        Project::with(&[("a.toml", &EXAMPLE.replace("auto-wait = true", "strict = true"))]);
    project.sim(&format!("run a.toml {FAST}")).assert(0, &[]).assert_lacks("master,fail");
    project
        .sim(&format!("run a.toml {FAST} --set script.auto-wait=true"))
        .assert(0, &["master,fail"]);
}

#[test]
#[ignore = "slow"]
fn other_commands_see_the_waits() {
    let project = project(&["kill 7002", "expect 7005 is master"]);
    project.sim("check a.toml").assert(0, &["2 steps"]);
    project.sim("timeline a.toml").assert(0, &["7005 replaced 7002"]);
    project.sim("sweep a.toml --seeds 0..1 --measure promotion --format csv").assert(0, &["n,,,2"]);
    project.sim("page a.toml -o a.html").assert(0, &[]);

    let plan = load("a.toml", scenario(&["kill 7002"]).as_bytes(), &[]).unwrap();
    assert_eq!(Cluster::from_plan(&plan).unwrap().master_of(7000, "foo").unwrap(), Some(7005));
}

#[test]
#[ignore = "slow"]
fn the_fuzzer_waits_within_its_setup() {
    let steps =
        ["failover 7003", "on 7004 cluster replicate {7003.id}", "expect cluster is healthy"];
    let shown = project(&steps).sim("fuzz a.toml --show 0");
    let wait = "\",\n  \"wait until cluster settles\",\n";
    shown.assert(0, &[&format!("cluster failover{wait}"), &format!("{{7003.id}}{wait}")]);
    shown.assert_lacks("auto-wait");
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn a_recorded_session_has_the_waits_of_its_script() {
    let project = project(&["let m = master of key a", "kill {m}, restart", "kill {m}", "get a"]);
    project.sim("serve a.toml --port 0 --save b.toml -- true").assert(0, &[]);
    assert_eq!(project.read("b.toml").matches("wait until cluster settles").count(), 2);
    project.sim("run b.toml").assert(0, &["the end of the session"]);
}

#[test]
fn sim_new_creates_a_scenario_that_sim_test_finds() {
    let project = Project::with(&[]);
    project.sim("new scenarios/faults/crash").assert(0, &["Created scenarios/faults/crash.toml"]);
    assert!(project.read("scenarios/faults/crash.toml").contains("\nauto-wait = true"));
    project.sim("test --update").assert(0, &["running 1 scenario", "created"]);
    project.sim("new scenarios/faults/crash").assert(2, &["crash.toml"]);
}

#[test]
fn the_name_given_to_sim_new_works_with_and_without_its_extension() {
    let project = Project::with(&[]);
    project.sim("new smoke").assert(0, &[]);
    project.write("smoke.toml", &scenario(&["ping"]));
    project.sim("run smoke").assert(0, &["PONG"]);
    project.sim("test smoke --update").assert(0, &["created"]);
    project.sim("test smoke.toml").assert(0, &["1 passed"]);

    project.write("smoke", &scenario(&["# other"]));
    project.sim("run smoke").assert(0, &["other"]);
    project.sim("run smok").assert(2, &["cannot read smok:"]);
}
