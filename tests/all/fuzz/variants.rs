//! `--vary` runs the same schedules on each variant, and separate searches have them too.

use serde_json::Value;
use sim_analysis::trace::{Outage, Trace, data_loss};
use sim_runner::{Options, Silence};

use crate::support::project::{Project, unwrapped};
use crate::support::size::extended;

const CLUSTER: &str = "cluster = { masters = 3, replicas-per-master = 1, formed = true }
    config.cluster-node-timeout = 2000
    workload = [{ name = 'app', rate = 5, started = true }]\n";

fn project(more: &str) -> Project {
    Project::with(&[
        ("a.toml", &format!("{CLUSTER}{more}")),
        ("p.toml", "base = 'incidents'\ntime-scales = ['2s']"),
    ])
}

fn variants(project: &Project, options: &str) -> Vec<Value> {
    let finished = project.sim(&format!("fuzz a.toml --format json {options}"));
    finished.assert(0, &[]).stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn faults(project: &Project, options: &str) -> Vec<String> {
    let case = project.sim(&format!("fuzz a.toml {options}")).assert(0, &[]).stdout.clone();
    case.lines().filter(|line| line.contains("\"after ")).map(str::to_owned).collect()
}

#[test]
fn the_schedules_depend_on_no_directive_or_version() {
    let project = project("");
    for seed in 0..extended(3, 200) {
        let usual = faults(&project, &format!("--show {seed}"));
        assert!(!usual.is_empty());
        let other = "--as valkey-9.1 --set config.cluster-node-timeout=60000 --set config.appendonly=yes \
                     --set config.cluster-replica-no-failover=yes --set data.size=1gb";
        assert_eq!(faults(&project, &format!("--show {seed} {other}")), usual, "{seed}");
    }
}

#[test]
#[ignore = "slow"]
fn each_variant_has_the_harm_of_replaying_the_schedules_of_the_first() {
    let project = project("");
    let vary = "--profile p.toml --vary config.cluster-node-timeout=1000,4000";
    let records = variants(&project, &format!("{vary} --seeds 0..{}", extended(7, 99)));
    assert_ne!(records[0]["cases"], records[1]["cases"]);

    for case in records[1]["cases"].as_array().unwrap() {
        let text = project.sim(&format!("fuzz a.toml {vary} --show {}", case["seed"])).stdout;
        let set = ["config.cluster-node-timeout=4000".to_owned()];
        let plan = sim_scenario::load("case.toml", text.as_bytes(), &set).unwrap();
        let trace = Trace::of(&plan, &Options::default(), &mut Silence);
        assert_eq!(case["lost_writes"], data_loss::lost_write_count(&trace), "{case}");

        let outages = Outage::all(&trace);
        let longest = outages.iter().map(|it| it.to.since(it.from).as_millis() / 10 * 10).max();
        let is_endless = outages.last().is_some_and(|last| last.to == trace.ended_at);
        assert_eq!(
            case["outage_ms"].as_u64(),
            (!is_endless).then(|| longest.unwrap_or(0)),
            "{case}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_variant_differs_from_itself_in_nothing() {
    let project = project("");
    let search = "--profile p.toml --seeds 0..5 --vary config.appendonly=no,no";
    let records = variants(&project, search);
    assert_eq!(records[0], records[1]);
    assert!(records[0]["impact"]["outage"]["cases"].as_u64() > Some(0));
    unwrapped(project.sim(&format!("fuzz a.toml {search}")))
        .assert(0, &["every schedule does the same harm"]);
}

#[test]
#[ignore = "slow"]
fn schedules_name_only_the_nodes_that_all_layouts_have() {
    let project = project("");
    for vary in ["cluster.replicas-per-master=2,1", "cluster.masters=3,5"] {
        let search = format!("--profile default --vary {vary}");
        for seed in 0..extended(8, 100) {
            let [first, second] = [1, 2]
                .map(|variant| faults(&project, &format!("{search} --show {seed}:{variant}")));
            assert_eq!(first, second, "{vary}");
            assert!(
                ["7006", "7007", "7008", "7009"]
                    .iter()
                    .all(|port| !first.concat().contains(&format!(" {port} ")))
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_variant_that_breaks_a_promise_fails_the_command() {
    let project = project("script.steps = ['expect workload app lost = 0']");
    project.write("p.toml", "faults = ['isolate']\nsteps = 1\ntime-scales = ['8s']");
    let compare = |values| {
        unwrapped(project.sim(&format!(
            "fuzz a.toml --profile p.toml --seeds 0..5 --vary config.cluster-node-timeout={values}"
        )))
    };
    compare("1000,60000").assert(1, &["fail `workload app lost = 0`", "and more in 0."]);
    compare("60000,60000").assert(0, &["fail `workload app lost = 0` 0 0"]);
}

#[test]
#[ignore = "slow"]
fn an_untested_promise_has_the_exit_code_of_a_separate_search() {
    let project = project("script.steps = ['expect slots are served']");
    project.write("p.toml", "faults = ['partition']\nsteps = 1\npermanent-cuts = 100");
    for vary in ["", " --vary config.cluster-node-timeout=1000,2000"] {
        let finished = project.sim(&format!("fuzz a.toml --profile p.toml --seeds 0..2{vary}"));
        finished.assert(4, &["no test case could check one of the promises"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_script_that_fails_in_one_variant_fails_the_command() {
    let project = project("script.steps = ['kill 7000', 'wait 10s', 'expect slots are served']");
    let compare = |values| {
        unwrapped(project.sim(&format!(
            "fuzz a.toml --profile partitions --seeds 0..3 --vary config.cluster-node-timeout={values}"
        )))
    };
    compare("1000,15000").assert(1, &["The script as written ok FAILS"]);
    compare("1000,2000").assert(0, &["The script as written ok ok"]);
}

#[test]
fn invalid_comparisons_are_refused() {
    let project = project("");
    for (options, error) in [
        ("--vary config.appendonly", "needs a key and its values"),
        ("--vary config.appendonly=no,maybe", "maybe"),
        ("--vary seed=1,2", "would have no effect"),
        ("--vary config.hz=1,2,3,4,5,6,7,8,9", "at most 8"),
        ("--vary config.hz=10,20 --show 1:3", "invalid `--show 1:3`"),
        ("--vary config.hz=10,20 --survive", "cannot be used with"),
    ] {
        project.sim(&format!("fuzz a.toml {options}")).assert(2, &[error]);
    }
}

#[test]
fn a_varied_password_is_not_printed() {
    let search =
        "fuzz a.toml --profile p.toml --seeds 0..0 --vary config.masterauth=hunter2,hunter3";
    project("").sim(search).assert(0, &["hidden-"]).assert_lacks("hunter");
}
