//! Tests `sim fuzz` as a CI gate: a promise is red if it can be broken, and green only if it was
//! tested.

use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::extended;

const ONE_CASE: &str = "--exhaustive 1 --between zones --shapes two-way --runs 1 --durations";

/// Returns a project whose `a.toml` has six nodes in two zones, and the workload `app`.
fn project(steps: &[&str]) -> Project {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, zones = ['a', 'b'], version = 'redis-8.10' }}\n\
         config.cluster-node-timeout = 1000\n\
         workload = [{{ name = 'app', rate = 10, started = true }}]\n\
         script.steps = {steps:?}"
    );
    Project::with(&[("a.toml", &text)])
}

/// Runs the gate, and undoes the wrapping of its report.
fn gate(project: &Project, args: &str) -> Finished {
    unwrapped(project.sim(&format!("fuzz a.toml --fail-on promises {args}")))
}

#[test]
#[ignore = "slow"]
fn an_endless_outage_exceeds_any_limit() {
    for limit in
        ["longest-outage-ms < 15000", "longest-outage-ms < 86400000", "slot-seconds <= 999999999"]
    {
        let project = project(&[&format!("expect workload app {limit}")]);
        // A shard does not look for a remedy, which would take most of the time.
        gate(&project, &format!("{ONE_CASE} forever --shard 0/2")).assert(1, &["failed in 1;"]);
        gate(&project, &format!("{ONE_CASE} 5T")).assert(0, &["held in 1;"]);
    }
}

#[test]
#[ignore = "slow"]
fn an_outage_includes_the_recovery_after_the_last_fault() {
    // The node is down for at most 4 s, but then waits before it serves again.
    let project = project(&["expect workload app longest-outage-ms <= 4100"]);
    project.write("p.toml", "faults = ['kill']\nsteps = 1");
    // A shard does not look for a remedy, which would take most of the time.
    let shard = extended("--shard 0/2", "");
    gate(
        &project,
        &format!("--profile p.toml --seeds 0..19 --set cluster.replicas-per-master=0 {shard}"),
    )
    .assert(1, &["kill 700"]);
}

#[test]
#[ignore = "slow"]
fn the_script_as_written_is_the_first_test_case() {
    for check in ["expect cluster is ok", "wait until cluster is ok within 5s"] {
        let project = project(&["kill 7000 7003", "wait 5s", check, "expect nodes agree"]);
        let search = format!("{ONE_CASE} 0.1T");
        let report = gate(&project, &search);
        report.assert(
            1,
            &["FAILED: the script fails as written", &format!("The script fails: {check}")],
        );

        let id = report.stdout.split(' ').find(|word| word.starts_with("script-")).unwrap();
        project.write("b.toml", &project.sim(&format!("fuzz a.toml {search} --show {id}")).stdout);
        assert_eq!(project.sim("run b.toml").stdout, project.sim("run a.toml").stdout);

        gate(&project, &format!("{search} --out hunt")).assert(1, &[id]);
        project.sim("fuzz merge hunt").assert(1, &[id]);
    }
}

#[test]
fn a_list_of_promises_is_not_run_as_written() {
    let project = project(&["expect workload app acknowledged > 3"]);
    project.sim("run a.toml").assert(1, &[]);
    gate(&project, &format!("{ONE_CASE} 0.1T")).assert(0, &["PASSED"]);
}

#[test]
#[ignore = "slow"]
fn faults_start_while_a_background_step_runs() {
    let reshard = "in background: redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} \
                   --cluster-to {7001.id} --cluster-slots 100 --cluster-yes";
    let project =
        project(&["wait 2s", reshard, "wait 5s", "wait for redis-cli", "expect nodes agree"]);
    project.write("p.toml", "faults = ['isolate']\nsteps = 1");
    for seed in 0..5 {
        project.write(
            "b.toml",
            &project
                .sim(&format!("fuzz a.toml --profile p.toml --as redis-7.2 --show {seed}"))
                .stdout,
        );
        let transcript = project.sim("run b.toml").stdout;
        let (_, after_fault) = transcript.split_once(" partition ").unwrap();
        assert!(after_fault.contains("Moving slot 99 from 127"), "{transcript}");
    }
}

#[test]
#[ignore = "slow"]
fn the_verdict_says_when_each_promise_was_checked() {
    let project = project(&[
        "expect always cluster is ok",
        "expect cluster is ok",
        "expect always 7000 running",
    ]);
    gate(&project, &format!("{ONE_CASE} 5T --junit out.xml --full")).assert(
        1,
        &[
            "expect always cluster is ok: failed in 1; checked every 100ms, also during the faults",
            "expect cluster is ok: held in 1; checked only 90s after the faults",
            "expect always 7000 running: held in 1;",
        ],
    );
    let xml = project.read("out.xml");
    assert_eq!(
        (xml.matches("<testcase").count(), xml.matches("<failure").count()),
        (4, 2),
        "{xml}"
    );

    gate(&project, &format!("{ONE_CASE} 0.1T --junit out.xml")).assert(0, &["PASSED"]);
    assert!(!project.read("out.xml").contains("<failure"));
}

#[test]
#[ignore = "slow"]
fn a_promise_without_evidence_does_not_pass() {
    let search = format!("{ONE_CASE} 0.1T");
    let lossless = project(&["expect workload app lost = 0"]);
    // With one replica, `WAIT 2` never acknowledges a write.
    gate(&lossless, &format!("{search} --set workload.app.wait=2"))
        .assert(4, &["UNDECIDED", "could not be checked in 1"]);
    gate(&lossless, "--for 1us").assert(4, &["never checked"]);
    gate(&project(&["expect invariant forget-blacklist holds"]), &search).assert(4, &["UNDECIDED"]);
    gate(&project(&["wait 1s"]), &search).assert(2, &["needs a promise"]);
}

#[test]
#[ignore = "slow"]
fn a_failed_join_breaks_no_promise() {
    let project = project(&["expect cluster is ok"]);
    project.write("p.toml", "faults = ['add-replica', 'reset', 'split', 'pause']");
    gate(&project, "--profile p.toml --seeds 0..199 --as valkey-9.1").assert(0, &["held in 200;"]);
}

#[test]
#[ignore = "slow"]
fn each_level_fails_on_more_than_the_one_before() {
    let project = project(&["expect 7000 running"]);
    project.write("known.toml", "faults = ['kill']\nsteps = 1");
    project.write("new.toml", "faults = ['kill']\nsteps = 1\ndefects = ['pfail-is-fail']");
    for (profile, codes) in [("known", [0, 0, 1]), ("new", [0, 1, 1])] {
        for (level, code) in ["promises", "new", "any"].into_iter().zip(codes) {
            let search =
                format!("fuzz a.toml --profile {profile}.toml --seeds 0..19 --fail-on {level}");
            project.sim(&search).assert(code, &[["PASSED", "FAILED"][code as usize]]);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_finding_that_needs_a_defect_is_new_whatever_it_resembles() {
    let project = Project::with(&[("p.toml", "defects = ['no-ranks']")]);
    unwrapped(project.sim("fuzz --profile p.toml --seeds 281..281"))
        .assert(1, &["NEW: durability", "fresh seeds; without `no-ranks`"]);
    project.sim("fuzz --seeds 281..281").assert(0, &["0 new"]);
}

#[test]
#[ignore = "slow"]
fn a_remedy_must_cover_every_counterexample() {
    // In the first test case, the power fails before the fsync. In the second, an empty replica takes over.
    let profile = "time-scales = ['3s']\ndead-for-good = 0\npermanent-cuts = 0\n\
                   [weights]\nlose-disk = 0\nlose-config = 0\n\
                   tear-config = 0\nreuse-address = 0\nforget = 0\nremove-node = 0";
    let project = Project::with(&[("p.toml", profile)]);
    for seed in [433, 1415] {
        project
            .sim(&format!("fuzz @node_down --profile p.toml --seeds {seed}..{seed} --fail-on promises --out {seed}"))
            .assert(1, &[]);
    }
    assert!(
        project
            .read("433/report.txt")
            .contains("Remedy: `appendonly yes` and `appendfsync always`")
    );
    unwrapped(project.sim("fuzz merge 433 1415"))
        .assert(1, &["No remedy", "does not cover all counterexamples: 1415-202d"]);
}

#[test]
#[ignore = "slow"]
fn the_recipe_of_the_guide_is_red_until_the_remedy_is_applied() {
    let project = Project::with(&[
        ("a.toml", include_str!("../../../examples/shop.toml")),
        ("p.toml", include_str!("../../../examples/faults.toml")),
    ]);
    let survive = extended("--survive --runs 1", "--survive");
    gate(&project, survive).assert(1, &["Remedy: `WAIT 2` after each write and `appendonly yes`"]);
    gate(&project, &format!("{survive} --set workload.shop.wait=2"))
        .assert(1, &["a restart of node 7000"]);
    gate(&project, &format!("{survive} --set workload.shop.wait=2 --set config.appendonly=yes"))
        .assert(0, &["WAIT FAILS after the loss of node 7000", "but no promise is broken"])
        .assert_lacks("not all slots are served");

    let cases = extended(60, 300);
    let random = format!("--profile p.toml --seeds 0..{}", cases - 1);
    gate(&project, &random).assert(1, &["Remedy: `WAIT 2`"]);
    gate(&project, &format!("{random} --set workload.shop.wait=2"))
        .assert(0, &[&format!("held in {cases}")]);
}

#[test]
fn expect_always_watches_the_rest_of_a_script() {
    let run = |fault| {
        project(&["expect always cluster is ok", fault, "wait 8s", "expect cluster is ok"])
            .sim("run a.toml")
    };
    run("pause 7000 for 100ms").assert(0, &[]);
    run("isolate 7000 for 3s").assert(1, &["does not hold at +", "expect always cluster is ok"]);

    let brief = ["expect always 7000 running", "after 1010ms kill 7000 for 1ms", "wait 2s"];
    project(&brief).sim("run a.toml").assert(1, &["does not hold at +1.01s"]);
    for invalid in ["get a = 1", "workload app lost = 0", "cluster is ok for 1s"] {
        project(&[&format!("expect always {invalid}")]).sim("run a.toml").assert(2, &["a.toml:4"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_zone_can_be_lost_permanently() {
    let project = project(&["expect workload app longest-outage-ms < 12000"]);
    let sound = project.read("a.toml").replace("'b']", "'b', 'c']");
    project.write("p.toml", "faults = ['kill-for-good']\nsteps = 1");
    let search = "--profile p.toml --seeds 0..59 --shard 0/2";

    project.write("a.toml", &sound);
    gate(&project, search).assert(0, &["held in 30;"]);

    // 7004 now shares a zone with its master.
    project.write(
        "a.toml",
        &format!("{sound}\nnode = [{{ port = 7004, member = true, zone = 'b' }}]"),
    );
    gate(&project, search)
        .assert(1, &["kill 7001 7004", "neither does its only replica, 7004", "0 new"]);
}

#[test]
#[ignore = "slow"]
fn a_replica_that_may_not_fail_over_is_explained_and_remedied() {
    let project = project(&["expect workload app longest-outage-ms < 12000"]);
    let replica =
        "node = [{ port = 7004, member = true, config.cluster-replica-no-failover = true }]";
    project.write("a.toml", &format!("{}\n{replica}", project.read("a.toml")));
    project.write("p.toml", "faults = ['kill-for-good']\nsteps = 1\ndomain-faults = 0");
    gate(&project, "--profile p.toml --seeds 0..29").assert(
        1,
        &[
            "ends in an outage",
            "7004 is configured not to fail over",
            "Remedy: `cluster-replica-no-failover no` on every node",
        ],
    );
}

/// After a short heal, a replaced master of this test case accepts writes again, as a real one does.
#[test]
#[ignore = "slow"]
fn a_cluster_without_promises_fails_for_a_new_finding_only_on_request() {
    let cluster = "cluster = { masters = 3, replicas-per-master = 1, formed = true }
        config.cluster-node-timeout = 5000";
    let profile = "base = 'partitions'\ntime-scales = ['5s']";
    let project = Project::with(&[("a.toml", cluster), ("p.toml", profile)]);
    let search =
        |args| project.sim(&format!("fuzz a.toml --profile p.toml --seeds 111..111 {args}"));

    let plain = search("");
    plain.assert(0, &["lose writes", "add a promise. Details: add --full"]).assert_lacks("finding");
    assert!(plain.stdout.starts_with("3 masters and"), "{}", plain.stdout);
    search("--fail-on new").assert(1, &["FAILED: 1 new finding"]);
    search("--full").assert(0, &["1 new"]);
    search("--format json").assert(0, &[r#""new":true"#, r#""verdict":"passed""#]);
    search("--out dir").assert(0, &["1 new"]);
    project.sim("fuzz merge dir").assert(0, &[]);
    project.sim("fuzz merge dir --fail-on new").assert(1, &["FAILED: 1 new finding"]);
}

#[test]
#[ignore = "slow"]
fn a_planted_defect_fails_the_search_of_a_scenario() {
    let args = "fuzz a.toml --profile partitions --seeds 0..5";
    project(&[]).sim(args).assert(0, &[]);
    project(&[])
        .sim(&format!("{args} --set cluster.defects=['pfail-is-fail']"))
        .assert(1, &["new finding"]);
}
