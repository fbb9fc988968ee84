//! Tests of the liveness and startup probes, which restart a server that is busy for too long.

use crate::support::project::{Finished, Project, unwrapped};

const STOPPED: &str = "is stopped after";

fn run_with(pods: &str, size: &str, steps: &[&str], flags: &str) -> Finished {
    let scenario = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, pods = '{pods}' }}\n\
         config.cluster-node-timeout = 3000\ndata.size = '{size}'\nscript.steps = {steps:?}\n"
    );
    let finished = Project::with(&[("a.toml", &scenario)]).sim(&format!("run a.toml {flags}"));
    // A long event continues on another comment line.
    unwrapped(Finished { stdout: finished.stdout.replace("\n#", "\n"), ..finished })
}

fn run(pods: &str, size: &str, steps: &[&str]) -> Finished {
    run_with(pods, size, steps, "")
}

#[test]
fn a_probe_that_needs_pong_stops_every_long_load() {
    let steps = ["delete pod 7003 readiness ping"];
    run("liveness pong", "5gb", &steps).assert(
        0,
        &[
            "pod 7003 is stopped after 3 failed liveness probes (it is loading)",
            "after a back-off of 10s",
            "pod 7003 does not become ready (it is in a restart loop)",
        ],
    );

    for (pods, size) in [
        ("liveness pong", "1gb"),
        ("liveness answers", "5gb"),
        ("liveness tcp", "5gb"),
        ("liveness pong liveness-delay 1m", "5gb"),
        ("liveness pong liveness-period 30s", "5gb"),
        ("liveness pong liveness-failures 7", "5gb"),
    ] {
        run(pods, size, &steps).assert(0, &["pod 7003 is ready"]).assert_lacks(STOPPED);
    }
}

#[test]
fn a_startup_probe_covers_only_the_first_load() {
    let pods = "liveness pong startup pong startup-failures 10 readiness ping";
    run(pods, "5gb", &["delete pod 7003"]).assert(0, &["is ready"]).assert_lacks(STOPPED);
    run(pods, "5gb", &["delete pod 7003 startup-failures 4"])
        .assert(0, &["4 failed startup probes"]);

    let full_resync = ["delete pod 7003 without data", "wait 4m"];
    run(pods, "5gb", &full_resync).assert(0, &["is ready", "3 failed liveness probes"]);
}

#[test]
fn every_kind_of_silence_fails_a_probe_that_needs_a_reply() {
    for (long, short) in [
        ("pause 7003", "pause 7003 for 15s"),
        ("after 1ms on 7003 debug sleep 45", "after 1ms on 7003 debug sleep 15"),
        ("after 1ms on 7003 save", "after 1ms on 7003 bgsave"),
    ] {
        let stop = "3 failed liveness probes (it does not reply within 1s)";
        run("liveness answers", "5gb", &[long, "wait 70s"]).assert(0, &[stop, "is restarted"]);
        run("liveness answers", "5gb", &[short, "wait 70s"]).assert(0, &[]).assert_lacks(STOPPED);
        run("liveness tcp", "5gb", &[long, "wait 70s"]).assert(0, &[]).assert_lacks(STOPPED);
    }
}

#[test]
fn the_cluster_settles_after_a_paused_pod_has_restarted() {
    let steps = ["pause 7000", "wait until cluster settles", "expect 7000 info role = slave"];
    run("liveness answers prestop failover", "0gb", &steps)
        .assert(0, &["for its preStop hook", "has exceeded its grace period"])
        .assert_lacks("restart loop");
}

#[test]
fn restarts_are_no_loop_if_the_node_serves_in_between() {
    let steps = ["pause 7003", "wait until cluster settles"].repeat(3);
    let finished = run("liveness answers", "0gb", &steps);
    assert_eq!(finished.assert_lacks("restart loop").stdout.matches(STOPPED).count(), 3);
}

#[test]
fn a_probe_leaves_a_stopped_node_down_and_adds_no_event() {
    let steps = ["kill 7000", "wait 1m", "expect 7000 stopped", "start 7000", "wait 1m"];
    let events = |pods| run_with(pods, "100mb", &steps, "--log all").assert(0, &[]).stdout.clone();
    assert_eq!(events("liveness pong startup tcp"), events("liveness none"));
}

#[test]
fn invalid_options_are_refused() {
    for (pods, error) in [
        ("liveness ping", "pong"),
        ("liveness-failures 0", "number of failures"),
        ("startup-period 0s", "at least 1s"),
        ("liveness-interval 5s", "an option"),
    ] {
        run(pods, "0gb", &["wait 1s"]).assert(2, &[error]);
    }
}
