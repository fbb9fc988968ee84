//! A step means the same with `after` as it does after a `wait`.

use sim_runner::Ending;

use crate::common;
use crate::scenario::faults::{CLUSTER, assert_passes, run};
use crate::support::project::Project;
use crate::support::size::extended;

const FAULTS: &[&str] = &[
    "kill 7000",
    "kill 7000 for 2s",
    "kill 1 master",
    "stop 7000",
    "stop 7000 for 300ms",
    "stop 7000 7001 for 5s",
    "segfault 7000",
    "segfault 7000 for 10ms",
    "start 7000",
    "restart 7000",
    "restart 7000 7004",
    "restart 7000 at 10.0.0.9",
    "restart 7000 at 10.0.0.9 for 2s",
    "reboot 7000 for 3s",
    "power-off 7000 for 2s",
    "pause 7000",
    "pause 7000 for 4s",
    "resume 7000",
    "crash 7001 before fsync for 2s",
    "slow disk 7000 500ms for 3s",
    "lose nodes.conf 7000",
    "tear nodes.conf 7000",
    "lose disk 7000",
    "move 7000 to 10.0.0.8",
    "isolate 7000",
    "isolate 7003 for 8s",
    "partition 7000 clients | rest for 3s",
    "cut 7000 -> 7001 for 3s",
    "heal",
    "delay 7000 <-> 7003 300ms for 3s",
    "drop 30% 7000 -> 7001 for 3s",
    "drop 2 PING 7000 -> 7001",
    "hold REPLICATION 7000 -> 7003 for 6s",
    "clock 7000 +30s for 2s",
    "clock 7000 drift 500ppm",
    "flap 7000 | rest every 1s for 4s",
    "swizzle 7000 7001 every 1s",
    "random partitions every 2s for 0s..2s until 8s",
    "delete pod 7000",
];

/// Returns the ending and the fingerprint of a run, or `None` if the script is invalid.
fn outcome(version: &str, earlier: &str, steps: [&str; 2]) -> Option<(Ending, u64)> {
    let earlier = format!("after 1ms {earlier}");
    // `delete pod` waits for 76 s if the pod never becomes ready.
    let steps = [&earlier, "after 2ms set b 1", steps[0], steps[1], "at +90s note end"];
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}\n\
         config.cluster-node-timeout = 2000\n\
         script = {{ strict = false, steps = {steps:?} }}"
    );
    let (_, summary) = common::try_run(&sim_scenario::load("a.toml", text.as_bytes(), &[]).ok()?);
    Some((summary.ending, summary.fingerprint))
}

/// Compares both forms of every `stride`th fault, on top of each other fault.
fn check_pairs(stride: usize) {
    let earlier_faults = std::iter::once(&"note no fault").chain(FAULTS);
    let pairs = earlier_faults.flat_map(|earlier| FAULTS.iter().map(move |fault| (earlier, fault)));

    let mut differences = Vec::new();
    for (index, (earlier, fault)) in pairs.step_by(stride).enumerate() {
        // A delayed count keeps the choice that it made before the other fault, if that is valid.
        if *fault == "kill 1 master" && *earlier != "note no fault" {
            continue;
        }
        let version = ["redis-8.10", "6.2.3"][index % 2];
        let now = outcome(version, earlier, ["wait 1s", fault]);
        let delayed = outcome(version, earlier, ["note same number", &format!("after 1s {fault}")]);
        if now != delayed || !matches!(now, Some((Ending::Done, _))) {
            differences
                .push(format!("`{fault}` after `{earlier}` on {version}: {now:?}, {delayed:?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
#[ignore = "slow"]
fn a_few_delayed_faults_cause_the_same_events() {
    check_pairs(211);
}

#[test]
#[ignore = "slow"]
fn delayed_faults_cause_the_same_events() {
    check_pairs(extended(5, 1));
}

#[test]
fn a_stop_that_waits_for_a_replica_still_ends() {
    let head = CLUSTER.replace("[script]", "version = 'redis-8.10'\n[script]");
    let stop = "after 1s stop 7000 for 5s";
    assert_passes(
        &head,
        &["isolate 7003 for 8s", "set b 1", stop, "wait 20s", "expect all running"],
    );
}

#[test]
fn a_paused_node_is_restarted() {
    let running = "expect 7000 running";
    assert_passes(&CLUSTER, &["pause 7000", "after 1s restart 7000", "wait 2s", running]);
    assert_passes(&CLUSTER, &["pause 7000 for 2s", "stop 7000 for 1s", "wait 3s", running]);
}

#[test]
fn a_failure_to_start_is_reported() {
    let steps = ["kill 7000", "tear nodes.conf 7000", "after 1s start 7000", "wait 2s"];
    let (ending, _, failure) = run(&CLUSTER, &steps);
    assert_eq!(ending, Ending::Impossible);
    assert!(failure.starts_with("node 7000 did not start"), "{failure}");
    assert!(failure.contains("after 1s start 7000"), "{failure}");
}

#[test]
fn a_count_picks_nodes_that_qualify_when_it_is_due() {
    let steps = ["after 1s kill 7000", "after 9s kill 3 masters", "wait 10s"];
    let printed = assert_passes(&CLUSTER, &steps);
    assert!(printed.contains("kill 7001 7002 7003"), "{printed}");
}

#[test]
fn a_flap_takes_effect_once_a_permanent_cut_heals() {
    let flap = "flap 7000 | rest every 1s for 6s";
    assert_passes(&CLUSTER, &["isolate 7000", "after 3s heal", flap]);
    assert_eq!(run(&CLUSTER, &["isolate 7000", flap]).0, Ending::Impossible);
}

#[test]
fn json_marks_a_skipped_step() {
    let text = format!("{}['kill 7000', 'kill 7000']\nstrict = false", *CLUSTER);
    let output = Project::with(&[("a.toml", &text)]).sim("run a.toml --format json").stdout;
    assert_eq!(output.matches(r#""text":"kill 7000""#).count(), 2);
    assert_eq!(output.matches(r#""skipped":"the node is not running""#).count(), 1, "{output}");
}
