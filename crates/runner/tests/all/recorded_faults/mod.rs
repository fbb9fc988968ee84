//! Compares the content and timing of log lines with real clusters during partitions, pauses,
//! manual failovers and crashes.
//!
//! The simulator was not tuned to these recordings. Each case runs on many simulated clusters, and
//! the resulting distribution must match the real one within sampling error.

mod cases;
mod logs;
mod recorded;

use cases::{Case, ON_DISK, on_one_host, partition};

#[test]
#[ignore = "slow"]
fn partitions_match_real_clusters() {
    let shapes = ["master-alone", "replica-alone", "two-pairs", "deaf", "mute", "pair", "halves"];
    recorded::assert_like_real(shapes.map(partition));
}

#[test]
#[ignore = "slow"]
fn manual_failovers_match_real_clusters() {
    let plain = "send on {r0} cluster failover";
    let failover = |name: &str, steps: &[&str]| {
        let steps = [steps, &["wait 6s"]].concat();
        on_one_host(&format!("failover-{name}"), "send", &steps)
    };
    let late =
        ["start workload rush", "wait 1s..2s", "pause {r0}", "wait 500ms", "resume {r0}", plain];
    recorded::assert_like_real([
        failover("plain", &[plain]),
        failover("writes", &["start workload calm", "wait 1s..2s", plain]),
        failover("force", &["send on {r0} cluster failover force"]),
        failover("takeover", &["send on {r0} cluster failover takeover"]),
        failover("loaded", &late),
        failover("two", &[plain, "send on {r1} cluster failover"]),
    ]);
}

#[test]
#[ignore = "slow"]
fn paused_masters_match_real_clusters() {
    recorded::assert_like_real([1, 2, 4, 8].map(|seconds| {
        let (name, wait) = (format!("pause-{seconds}000"), format!("wait {seconds}s"));
        // Only the 8 s pause is guaranteed to cause a failover.
        let seen =
            if seconds == 8 { "wait until all sees {m0} replica within 5s" } else { "wait 1ms" };
        on_one_host(&name, "pause", &["pause {m0}", &wait, "resume {m0}", seen, "wait 12s"])
    }));
}

#[test]
#[ignore = "slow"]
fn master_loss_matches_real_clusters() {
    let differences = recorded::differences([
        on_one_host("kill", "kill", &["kill {m0}", "wait 10s"]),
        on_one_host("term", "stop", &["stop {m0}", "wait 10s"]),
    ]);

    // The one known difference: on the busy host of the recording, half of the replicas of a killed
    // master logged a connection reset. On an idle host, 3 of 36 did.
    let [difference] = &differences[..] else { panic!("{differences:#?}") };
    assert!(difference.starts_with("kill reset:"), "{difference}");
}

#[test]
#[ignore = "slow"]
fn failovers_with_9_to_48_nodes_match_real_clusters() {
    recorded::assert_like_real([(3, 2), (9, 1), (15, 1), (24, 1)].map(|(masters, replicas)| {
        let name = format!("nodes-{}", masters * (1 + replicas));
        // Measure from the first FAIL, because the detection time depends on cron jitter on the
        // real servers.
        let case = on_one_host(&name, "Marking", &["kill {m0}", "wait 9s"]);
        Case { masters, replicas, syncs: &[ON_DISK], ..case }
    }));
}
