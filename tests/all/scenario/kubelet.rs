//! Tests of the kubelet, which restarts a server that exits in its pod.

use sim_core::{Span, Time};
use sim_runner::LiveSession;

use super::names::{NAMED, printed, text};
use crate::support::project::{Finished, Project, unwrapped};

const SHUTDOWN: &str = "kubectl exec redis-4 -- redis-cli shutdown";
const PING: &str = "kubectl exec redis-1 -- redis-cli ping";
const RESTARTED: &str = "is restarted by the kubelet";

/// Shuts a replica down once for each delay, and checks that it returns after that many seconds.
fn exits(delays: &[u64]) -> Vec<String> {
    let mut steps = Vec::new();
    for delay in delays {
        steps.push(SHUTDOWN.to_owned());
        steps.push(format!("wait {}ms", delay * 1_000 - 200));
        steps.extend(
            ["expect redis-4 stopped", "wait 1s", "expect redis-4 running"].map(str::to_owned),
        );
    }
    steps
}

fn run(steps: &[String]) -> String {
    printed(NAMED, &Vec::from_iter(steps.iter().map(String::as_str)))
}

#[test]
fn a_repeated_exit_has_a_back_off() {
    let transcript = run(&exits(&[2, 10, 20]));
    assert!(transcript.contains(&format!("pod redis-4 {RESTARTED}\n")), "{transcript}");
    assert!(transcript.contains("after a back-off of 20s"), "{transcript}");
}

#[test]
#[ignore = "slow"]
fn the_back_off_has_a_maximum_and_ends_after_ten_minutes_of_running() {
    let wait = |time: &str| vec![format!("wait {time}")];
    let growing = exits(&[2, 10, 20, 40, 80, 160, 300]);
    run(&[growing, wait("595s"), exits(&[300]), wait("605s"), exits(&[2, 10])].concat());
}

#[test]
fn a_new_pod_has_no_back_off() {
    let replacement = vec!["delete pod redis-4 for 1s".to_owned()];
    run(&[exits(&[2]), replacement, exits(&[2])].concat());
}

#[test]
fn every_exit_of_a_server_leads_to_a_restart() {
    let delayed = format!("after 100ms {SHUTDOWN}");
    for command in [
        &["kubectl exec redis-4 -- redis-cli debug segfault"][..],
        &["kubectl exec redis-2 -- redis-cli -h redis-4 shutdown"],
        &["kubectl exec toolbox -- redis-cli -h redis-4 shutdown"],
        &["kubectl exec -it redis-4 -- redis-cli", "shutdown"],
        &[&delayed],
        &[PING, "redis-cli -h redis-4 shutdown"],
        &[PING, "restart redis-4", "redis-cli -h redis-4 shutdown"],
        &[PING, "restart redis-4 at 127.0.0.9:7003", "redis-cli -h redis-4 shutdown"],
    ] {
        let transcript =
            printed(NAMED, &[command, &["wait 5s", "expect redis-4 running"]].concat());
        assert_eq!(transcript.matches(RESTARTED).count(), 1, "{transcript}");
    }
}

#[test]
fn the_faults_of_a_script_keep_their_meaning() {
    for steps in [
        &[PING, "kill redis-4"][..],
        &[PING, "segfault redis-4"],
        &[PING, "stop redis-4"],
        &[PING, "kill redis-4 for 10s"],
        &[PING, "power-off redis-4"],
        &[PING, "crash redis-4 before fsync", "redis-cli -h redis-4 cluster saveconfig"],
        &[SHUTDOWN, "reboot redis-4"],
        &[SHUTDOWN, "kubectl delete pod redis-4 for 10s --wait=false"],
        &["redis-cli -h redis-4 shutdown", PING],
        &["docker exec redis-4 redis-cli shutdown"],
    ] {
        let transcript = printed(NAMED, &[steps, &["wait 5s", "expect redis-4 stopped"]].concat());
        assert!(!transcript.contains(RESTARTED), "{transcript}");
    }
}

#[test]
fn a_script_can_still_start_the_server_itself() {
    for (wait, restarts) in [("wait 0s", 0), ("wait 2s", 1), ("wait 4s", 1)] {
        for start in ["start redis-4", "redis-server 7003/redis.conf"] {
            let steps = [SHUTDOWN, wait, start, "expect redis-4 running", "wait 3s"];
            let transcript = printed(NAMED, &steps);
            assert_eq!(transcript.matches(RESTARTED).count(), restarts, "{transcript}");
        }
    }

    let steps = [SHUTDOWN, "wait 3s", "start redis-1"];
    let project = Project::with(&[("a.toml", &text(NAMED, &steps))]);
    project.sim("run a.toml").assert(2, &["already running"]);
}

#[test]
fn the_cluster_settles_only_after_the_restart() {
    let settle = ["wait until cluster settles", "expect redis-4 running"];
    printed(NAMED, &[&[SHUTDOWN], &settle[..], &[SHUTDOWN], &settle].concat());
}

#[test]
#[ignore = "slow"]
fn a_server_that_never_starts_does_not_keep_the_cluster_from_settling() {
    let steps = [SHUTDOWN, "tear nodes.conf redis-4", "wait until cluster settles"];
    let transcript = printed(NAMED, &steps);
    assert!(transcript.contains("after a back-off of 160s"), "{transcript}");
}

#[test]
fn the_pods_of_a_listing_need_no_kubectl_step() {
    let listing = include_str!("../../data/whatif/pods.txt");
    let header = format!("cluster.nodes = '''\n{listing}'''");
    printed(&header, &["on cache-4 shutdown", "wait 3s", "expect cache-4 running"]);
}

#[test]
fn a_session_restarts_its_pods_between_steps() {
    let text = text(NAMED, &[PING]);
    let file = sim_scenario::parse("session", text.as_bytes(), &[]).unwrap();
    let load = |text: &str| sim_scenario::load("session", text.as_bytes(), &[]);
    let mut session = LiveSession::begin(&file, &load).unwrap();

    session.step(SHUTDOWN).unwrap();
    session.advance_to(Time::ZERO + Span::secs(10));
    session.step("expect redis-4 running").unwrap();
}

#[test]
fn the_timeline_and_why_show_the_restart_that_erases_a_shard() {
    let header = format!("config.save = ''\n{NAMED}");
    let shutdown = "kubectl exec redis-1 -- redis-cli shutdown";
    let steps = ["set b 1", "wait 1s", shutdown, "wait 10s", "expect get b = (nil)"];
    let header = header.replace("cluster-node-timeout = 1000", "cluster-node-timeout = 15000");
    let project = Project::with(&[("a.toml", &text(&header, &steps))]);
    unwrapped(project.sim("timeline a.toml"))
        .assert(0, &["pod redis-1 is restarted by the kubelet"]);

    let mut why = project.command("why a.toml");
    unwrapped(Finished::of(why.arg("redis-1 running"))).assert(0, &[RESTARTED]);
}
