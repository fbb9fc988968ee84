//! Every option of `sim fuzz` takes effect or gets a warning, and the plainest inputs are accepted.

use crate::support::project::Project;
use crate::support::size::sample;
use crate::textbook::oracle::Layout;

const CLUSTER: &str = "cluster = { masters = 3, replicas-per-master = 1 }";
const SHORT_TIMEOUT: &str = "--set config.cluster-node-timeout=500";

fn project() -> Project {
    Project::with(&[("a.toml", CLUSTER), ("nodes.txt", &Layout::new(3, 0).listing())])
}

#[test]
#[ignore = "slow"]
fn an_option_without_effect_gets_a_warning() {
    let project = project();
    for (args, option) in sample(
        2,
        [
            ("--survive --durations 2T", "--durations"),
            ("--survive --gaps 1T", "--gaps"),
            ("--survive --between nodes", "--between"),
            ("--survive --shapes two-way", "--shapes two-way"),
            ("--survive --profile partitions", "--profile"),
            ("--survive=zone --shapes bridged --set cluster.zones=['a','b']", "--shapes bridged"),
            ("--exhaustive 1 --gaps 1T", "--gaps"),
            ("--exhaustive 1 --profile partitions", "--profile"),
            ("--with-each", "--with-each"),
            ("--with-each --runs 2", "--runs"),
            ("--set seed=5", "--set seed=5"),
            ("--as 8 --set cluster.version=valkey-9.1", "--set cluster.version=valkey-9.1"),
        ],
    ) {
        let warning = format!("`{option}` has no effect");
        project.sim(&format!("fuzz a.toml {args} --show 0")).assert(0, &[&warning]);
    }

    let one_case = format!("fuzz a.toml {SHORT_TIMEOUT} --seeds 0 --shapes one-way");
    assert!(project.sim(&one_case).stderr.contains("`--shapes` has no effect"));
}

#[test]
fn an_option_with_effect_gets_none() {
    let project = project();
    for args in [
        "--survive --runs 2 --shapes two-way,bridged",
        "--exhaustive 2 --gaps 1T --durations 2T --shapes two-way --between nodes --runs 2",
        "--profile partitions --set cluster.version=valkey-9.1",
    ] {
        project
            .sim(&format!("fuzz a.toml {args} --show 0"))
            .assert(0, &[])
            .assert_lacks("no effect");
    }
}

#[test]
fn runs_sets_the_number_of_seeds() {
    let project = project();
    for (runs, last) in [("", 80), ("--runs 1", 26), ("--runs 10", 269)] {
        let range = format!("the test cases 0 to {last}");
        project.sim(&format!("fuzz a.toml --survive {runs} --show 9999")).assert(2, &[&range]);
    }
}

#[test]
#[ignore = "slow"]
fn a_cluster_alone_is_fuzzed() {
    let project = project();
    let finished = project.sim(&format!("fuzz a.toml --survive --runs 1 {SHORT_TIMEOUT}"));
    finished.assert(0, &["assuming `formed = true`", "no promise is broken"]);

    project.write("b.toml", "cluster = { masters = 3, formed = false }");
    project.sim("fuzz b.toml --survive").assert(2, &["formed = true"]);
    project.write("b.toml", "cluster = { master = 3 }");
    project.sim("fuzz b.toml").assert(2, &["b.toml:1"]);
}

#[test]
#[ignore = "slow"]
fn a_listing_is_fuzzed_and_its_finding_replays() {
    let project = project();
    let search = format!("fuzz nodes.txt --survive=node --runs 1 {SHORT_TIMEOUT}");
    let finished = project.sim(&search);
    finished.assert(
        1,
        &["a listing has no settings", "No replica: 7000", "Remedy: a new replica of 7000"],
    );

    let mut words = finished.stdout.split_whitespace().skip_while(|&word| word != "--show");
    let id = words.find(|word| word.starts_with("0-")).unwrap();
    project.write("b.toml", &project.sim(&format!("{search} --show {id}")).stdout);
    project.sim("run b.toml").assert(1, &["expect slots are served"]);
}
