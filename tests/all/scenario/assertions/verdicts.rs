//! The command line and the library give the same verdict.

use redis_cluster_sim::{Cluster, Reply, Seed, Span, load, transcript};

use crate::support::project::Project;
use crate::support::size::sample;

const ENDS_EARLY: &str = "the script ends before the cluster has detected a fault";

fn scenario(script: &str) -> String {
    let steps = Vec::from_iter(script.split("; "));
    format!(
        "cluster = {{ masters = 3, formed = true }}\nscript.steps = {steps:?}\n\
         [test]\nstable = true\ndeny-warnings = true\n"
    )
}

#[test]
fn every_entry_point_denies_the_same_warnings() {
    let early = scenario("kill 7002; wait 5s; cluster info");
    let cases = [
        (early.clone(), Some(ENDS_EARLY)),
        (early + "ends-before-detection = true", None),
        (scenario("isolate 7002; wait 9s"), Some("7002 is cut off")),
        (scenario("expect always cluster is ok; kill 7002; wait 10s"), Some(ENDS_EARLY)),
        (scenario("kill 7002; wait until cluster is ok"), Some("this check passes before")),
        (scenario("kill 7002; wait 30s; cluster info"), None),
        (scenario("pause 7002 for 1s; wait 2s; cluster info"), None),
    ];
    for (text, warning) in sample(3, cases) {
        let finished = Project::with(&[("a.toml", &text)]).sim("test a.toml --update");
        finished.assert(warning.is_some().into(), warning.as_slice());

        let plan = load("a.toml", text.as_bytes(), &[]).unwrap();
        for error in [transcript(&plan).err(), Cluster::from_plan(&plan).err()] {
            assert_eq!(error.is_some(), warning.is_some(), "{text}");
            assert!(format!("{error:?}").contains(warning.unwrap_or_default()), "{error:?}");
        }
    }
}

#[test]
fn a_cluster_collects_the_warnings_of_its_steps() {
    let mut cluster = Cluster::build(Seed(7)).start().unwrap();
    assert_eq!(cluster.warnings(), [""; 0]);
    cluster
        .steps(&[
            "upgrade 7000 to 7.0.15",
            "upgrade 7001 to 7.2.0",
            "restart 7000 7001",
            "wait 10s",
        ])
        .unwrap();
    cluster.kill(7002).unwrap();
    cluster.wait_until(Span::secs(60), "cluster is ok").unwrap();

    let [difference, early] = cluster.warnings().try_into().unwrap();
    assert!(difference.contains("the model can differ"), "{difference}");
    assert!(early.contains("before the cluster has detected"), "{early}");
}

#[test]
fn a_failed_rust_assertion_is_readable() {
    assert_eq!(format!("{:?}", Reply::Bulk(b"hello\xff".to_vec())), r#"Bulk("hello\xff")"#);

    let mut cluster = Cluster::build(Seed(7)).node_timeout(Span::secs(2)).start().unwrap();
    cluster.kill(7002).unwrap();
    assert_eq!(format!("{:?}", cluster.converge(Span::secs(20))), "Err(TooLate(20s))");
    let error = cluster.wait_until(Span::secs(1), "cluster recovers").unwrap_err().to_string();
    assert!(error.contains("seed: 7") && error.contains("7002 is stopped"), "{error}");

    let text = scenario("kill 7000 7001; wait until 7002 sees 7000 fail within 40s");
    let error = transcript(&load("a.toml", text.as_bytes(), &[]).unwrap()).unwrap_err().to_string();
    assert!(error.contains("cause: ") && error.contains("quorum"), "{error}");
}

#[test]
fn why_reports_an_aborted_run() {
    let project =
        Project::with(&[("a.toml", &scenario("kill 7000; after 1s pause 7000; wait 30s"))]);
    project.sim("why a.toml").assert(2, &["the node is not running"]);
    project.sim("why a.toml outage").assert(2, &["the node is not running"]);
}

#[test]
#[ignore = "slow"]
fn an_aborted_test_case_is_no_evidence() {
    let text = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                memory-budget = '1mb'\n\
                workload = [{ name = 'w', rate = 500, clients = 4, started = true }]\n\
                script.steps = ['wait 1ms']";
    let project = Project::with(&[("a.toml", text)]);
    project
        .sim("fuzz a.toml --profile partitions --seeds 0..1 --fail-on any")
        .assert(4, &["UNDECIDED"]);
}
