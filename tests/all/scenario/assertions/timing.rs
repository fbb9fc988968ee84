//! Assertions during which the cluster changes.

use sim_core::{Span, Time};
use sim_runner::{Ending, Options, Silence, Summary};
use sim_scenario::plan::Plan;

use crate::scenario::assertions::{last_step_passes, plan, run_on_model};
use crate::support::size::sample;

const SETTINGS: &str =
    "config = { cluster-node-timeout = 2000, cluster-require-full-coverage = false }";

const PASSING: &[&str] = &[
    "delay 7002 <-> 7000 100ms; delay 7002 <-> 7001 100ms; expect cluster is healthy for 1s",
    "after 1ms on 7002 debug sleep 0.5; wait 300ms; wait until cluster recovers within 1s",
    "on 7000 cluster setslot 12182 importing {7002.id}; on 7002 cluster setslot 12182 migrating {7000.id}; \
     after 200ms on 7002 migrate 127.0.0.1 7000 foo 0 1000; expect cluster is healthy for 1s",
    "segfault 7002; wait until cluster recovers within 10s; expect 7005 is master",
    "kill 7005; expect cluster is healthy for 5s",
    "cut 7000 <-> 7001; expect cluster is healthy for 3s",
    "kill 7002 7005; wait 5s; expect cluster is ok",
    "pause 7002 for 300ms; expect get foo = 1",
    "pause 7002; after 300ms resume 7002; expect get foo = 1",
    "after 500ms pause 7002 for 300ms; expect get foo = 1 for 2s",
    "after 500ms pause 7002 for 300ms; expect set foo 1 = OK for 2s",
    "start workload w; after 1ms get foo; pause 7002 for 300ms; wait 50ms; after 1ms get foo; \
     after 2ms reboot 7003; expect get foo = 1; wait 1s",
];

const FAILING: &[&str] = &[
    "kill 7005; delay 7002 <-> 7000 60s; delay 7002 <-> 7001 60s; wait until cluster recovers within 1s",
    "delay clients <-> 7002 60s; expect cluster is healthy",
    "after 1ms on 7002 debug sleep 20; wait 100ms; expect cluster is healthy",
    "after 100ms on 7002 debug sleep 1; expect cluster is healthy for 2s",
    "kill 7005; segfault 7002; wait until cluster recovers within 10s",
    "isolate 7002; expect cluster is healthy",
    "cut clients <-> 7002; expect cluster is healthy",
    "send on all cluster delslots 7; expect cluster is healthy",
    "segfault 7002; expect 7002 is master",
    "kill all; expect not cluster is down",
    "after 500ms pause 7002 for 10ms; expect cluster is healthy for 2s",
    "after 500ms kill 7005; expect not 7005 is master for 2s",
    "after 500ms kill 7002; expect get foo = 1 for 10s",
    "after 500ms pause 7002 for 1500ms; expect get foo = 1 for 5s",
    "after 500ms pause 7002 for 10s; expect set foo 1 = OK for 5s",
    // The condition holds again by the end of the period.
    "after 100ms set foo 2; after 400ms set foo 1; expect 7002 foo = 1 for 1s",
    "after 100ms kill 7005 for 300ms; expect 7000 sees 7005 connected for 2s",
    "after 100ms on 7000 cluster delslots 7; after 400ms on 7000 cluster addslots 7; \
     expect 7000 owns slots 0-5460 for 1s",
    "after 100ms failover 7005; after 2s failover 7002; expect 7005 is replica of 7002 for 4s",
];

pub fn check(stride: usize, run: &dyn Fn(&Plan) -> Summary) {
    for (scripts, should_pass) in [(PASSING, true), (FAILING, false)] {
        for script in scripts.iter().step_by(stride) {
            let steps =
                ["set foo 1", "wait until 7005 foo = 1"].into_iter().chain(script.split("; "));
            let plan = plan(SETTINGS, &steps.collect::<Vec<_>>());
            let summary = run(&plan);
            assert_eq!(
                last_step_passes(&plan, &summary),
                should_pass,
                "{script}: {:?}",
                summary.failure
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_model_notices_every_outage() {
    check(1, &run_on_model);
}

#[test]
fn a_long_probe_does_not_see_the_faults_after_its_step() {
    for check in sample(
        1,
        [
            "expect 500 times get foo = 1",
            "expect 500 times get foo = 1 for 200ms",
            "pause 7002 for 50ms, expect 500 times get foo = 1 for 200ms",
        ],
    ) {
        let plan = plan(SETTINGS, &["set foo 1", "after 300ms kill 7002 7005", check, "wait 1s"]);
        assert_eq!(run_on_model(&plan).failure, None, "{check}");
    }
}

#[test]
fn a_long_probe_fails_no_earlier_than_the_fault() {
    let steps = ["set foo 1", "after 300ms kill 7002", "expect 500 times get foo = 1 for 1s"];
    let failure = run_on_model(&plan(SETTINGS, &steps)).failure.unwrap();
    assert!(failure.message.contains("stopped holding after 300ms"), "{failure}");
}

#[test]
fn failures_name_the_node_that_is_down() {
    for (check, found) in [
        ("expect get foo = (nil) for 1s", "found: 7002: connection refused"),
        ("expect cluster is healthy", "found: slot 10923 is assigned to 7002, which is stopped"),
    ] {
        assert_eq!(run_on_model(&plan("", &["kill 7002", check])).failure.unwrap().label, found);
    }
}

#[test]
fn a_wait_for_a_reply_ends_at_the_requested_stop_or_at_its_timeout() {
    let options = Options { until: Some(Time::ZERO + Span::secs(2)), ..Options::default() };
    for fault in ["wait 1ms", "pause 7002"] {
        for (limit, ending) in [("1s", Ending::TIMED_OUT), ("9s", Ending::Stopped)] {
            let plan = plan("", &[fault, &format!("wait until get foo = 1 within {limit}")]);
            assert_eq!(sim_runner::run(&plan, &options, &mut Silence).summary.ending, ending);
        }
    }
}
