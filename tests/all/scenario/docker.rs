//! Tests of the ways in which containers and pods behave differently from plain processes.

use sim_core::Span;
use sim_runner::LiveSession;

use super::names::{NAMED, assert_refused, plan, printed, text};
use crate::common;
use crate::support::project::{Finished, Project, unwrapped};

/// On SIGTERM, a master of this version waits 10 s for a lagging replica, and only then saves.
const REDIS_7: &str = r#"
cluster.version = "redis-7.4"
cluster.masters = 3
cluster.replicas-per-master = 1
cluster.formed = true
cluster.names = "redis-{1..6}"
"#;

/// Leaves the replica of redis-1 behind.
const LAG: [&str; 2] = ["docker pause redis-4", "docker exec redis-1 redis-cli set b 1"];

const KILLED: &str = "has exceeded its grace period";

fn with_lag(steps: &[&str]) -> String {
    printed(REDIS_7, &[&LAG, steps].concat())
}

/// Runs `sim`, and removes the line breaks from its output.
fn sim(command: &str, header: &str, steps: &[&str]) -> Finished {
    let mut run = Project::with(&[("a.toml", &text(header, steps))]).sim(command);
    run.stdout.push_str(&run.stderr);
    unwrapped(run)
}

#[track_caller]
fn assert_has(transcript: &str, expected: &[&str]) {
    for text in expected {
        assert!(transcript.contains(text), "`{text}` is missing from:\n{transcript}");
    }
}

#[test]
fn the_default_grace_period_ends_before_a_delayed_save() {
    let transcript = with_lag(&["docker restart redis-1", "wait 3s", "expect get b = (nil)"]);
    assert_has(
        &transcript,
        &["container redis-1 has exceeded its grace period of 10s, and is killed"],
    );

    for restart in ["restart redis-1", "docker restart -t 11 redis-1"] {
        let transcript = with_lag(&[restart, "wait 3s", "expect get b = 1"]);
        assert!(!transcript.contains(KILLED), "{transcript}");
    }
}

#[test]
fn a_restart_without_a_grace_period_does_not_save() {
    let steps = ["set b 1", "docker restart -t 0 redis-1", "wait 3s", "expect get b = (nil)"];
    assert_has(&printed(REDIS_7, &steps), &[KILLED]);
}

#[test]
fn a_stop_that_ends_in_time_is_the_plain_step() {
    for steps in ["stop redis-1 redis-2", "restart redis-1 redis-2", "stop redis-1 for 1s"] {
        let run = |step: &str| common::run(&plan(NAMED, &[step, "wait 2s"]));
        let (expected, plain) = run(steps);
        let (transcript, in_docker) = run(&format!("docker {steps}"));
        assert_eq!(transcript, expected);
        assert_eq!(in_docker.fingerprint, plain.fingerprint);
    }
}

#[test]
fn only_the_overdue_containers_are_killed() {
    let transcript = with_lag(&["docker stop -t 2 redis-2 redis-1"]);
    assert_has(&transcript, &["container redis-1 has", "stop redis-2 redis-1 (2s)"]);
    assert_eq!(transcript.matches(KILLED).count(), 1, "{transcript}");
}

#[test]
fn the_grace_period_of_a_timed_stop_starts_with_its_signal() {
    with_lag(&[
        "after 1s docker stop -t 2 redis-1 for 1s",
        "wait 2999ms",
        "expect redis-1 running",
        "wait 2ms",
        "expect redis-1 stopped",
        "wait 998ms",
        "expect redis-1 stopped",
        "wait 100ms",
        "expect redis-1 running",
    ]);
}

#[test]
fn a_grace_period_does_not_reach_the_next_process() {
    let steps = ["after 1s docker stop -t 2 redis-1", "wait 2s", "kill redis-1", "start redis-1"];
    let transcript = with_lag(&[&steps[..], &["wait 2s", "expect redis-1 running"]].concat());
    assert!(!transcript.contains(KILLED), "{transcript}");
}

#[test]
fn a_session_follows_the_rules_of_containers() {
    let text = text(REDIS_7, &["wait 0s"]);
    let file = sim_scenario::parse("session", text.as_bytes(), &[]).unwrap();
    let load = |text: &str| sim_scenario::load("session", text.as_bytes(), &[]);
    let mut session = LiveSession::begin(&file, &load).unwrap();
    for step in LAG {
        session.step(step).unwrap();
    }

    assert_eq!(session.step("docker stop -t 2 redis-1").unwrap().elapsed, Span::secs(2));
    for step in ["expect redis-1 stopped", "docker compose up -d", "expect redis-1 running"] {
        session.step(step).unwrap();
    }
}

#[test]
fn the_timeline_shows_the_kill() {
    let steps = [&LAG[..], &["docker stop -t 1 redis-1", "wait 1s"]].concat();
    let run = sim("timeline a.toml", REDIS_7, &steps);
    run.assert(0, &["container redis-1 has exceeded its grace period of 1s", "was killed"]);
}

#[test]
fn a_stop_resumes_a_paused_container_but_not_a_stopped_process() {
    let after = |pause| {
        printed(
            NAMED,
            &[pause, "docker stop -t 1 redis-1", "docker start redis-1", "expect redis-1 running"],
        )
    };
    assert!(!after("docker pause redis-1").contains(KILLED));
    assert_has(&after("pause redis-1"), &[KILLED]);

    let steps = ["docker pause redis-1", "docker stop redis-1", "docker unpause redis-1"];
    assert_refused(NAMED, &steps, "is no longer running");
}

#[test]
fn nothing_runs_in_a_paused_container() {
    const EXEC: &str = "docker exec redis-1 redis-cli -h redis-2 echo hello";
    let delayed = format!("after 100ms {EXEC}");
    for exec in [EXEC, &delayed] {
        let transcript = printed(NAMED, &["docker pause redis-1", exec, "wait 200ms"]);
        assert_has(&transcript, &["\nError: container redis-1 is paused\n"]);

        // A signal only stops the server, even in a container that was paused earlier.
        for pause in ["pause redis-1", "docker kill -s STOP redis-1"] {
            let steps =
                ["docker pause redis-1", EXEC, "docker unpause redis-1", pause, exec, "wait 200ms"];
            assert_has(&printed(NAMED, &steps), &["\nhello\n"]);
        }
    }

    let steps = ["docker pause redis-1", "docker exec redis-1 redis-cli shutdown"];
    sim("run a.toml", NAMED, &steps).assert(0, &["`shutdown` failed"]);
}

#[test]
fn compose_names_only_the_services_that_it_changes() {
    let transcript = printed(
        NAMED,
        &[
            "docker compose stop redis-1",
            "docker compose pause redis-1 redis-2",
            "docker compose up -d",
            "docker compose unpause",
            "docker compose kill redis-3",
            "after 10ms docker compose stop redis-3 redis-4 for 100ms",
            "wait 500ms",
            "expect redis-3 stopped",
            "expect redis-4 running",
        ],
    );
    let expected = [
        " pause redis-2\n",
        " start redis-1 (",
        " resume redis-2\n",
        " stop redis-4 for 100ms: over\n",
    ];
    assert_has(&transcript, &expected);
}

#[test]
fn compose_explains_why_it_changes_nothing() {
    let transcript = printed(
        NAMED,
        &[
            "docker compose up -d",
            "kill redis-1",
            "docker compose stop redis-1",
            "docker compose unpause",
        ],
    );
    let expected = [
        "start all (skipped: none of these containers is stopped)",
        "stop redis-1 (skipped: the container is not running)",
        "resume all (skipped: none of these containers is paused)",
    ];
    assert_has(&transcript, &expected);

    // A skipped node keeps its state, which later steps are checked against.
    let steps = ["docker pause redis-1", "docker compose start", "docker pause redis-1"];
    assert_refused(NAMED, &steps, "is already paused");
    assert_refused(NAMED, &["docker start redis-1"], "is already running");
}

/// Every container has an address of its own, as on a bridge network.
const BRIDGED: &str = r#"
config.cluster-node-timeout = 3000
cluster.version = "redis-7.4"
cluster.masters = 3
cluster.replicas-per-master = 1
cluster.formed = true
cluster.names = "redis-{1..6}"
cluster.addresses = "172.20.0.{1..6}:6379"
"#;

/// A refused connection leaves no link, whereas one that gets no answer is listed as `connected`.
fn assert_link_after(header: &str, steps: &[&str], state: &str) {
    let check = format!("expect redis-1 sees redis-3 {state}");
    printed(header, &[steps, &["wait 10050ms", "expect redis-3 stopped", &check]].concat());
}

#[test]
fn the_address_of_a_stopped_container_does_not_answer() {
    for step in [
        "docker stop redis-3",
        "docker kill redis-3",
        "docker kill -s SEGV redis-3",
        "docker compose stop redis-3",
        "docker exec redis-3 redis-cli shutdown",
    ] {
        assert_link_after(BRIDGED, &[step], "connected");
    }
}

#[test]
fn a_stopped_process_or_a_shared_address_refuses_connections() {
    let exec = "docker exec redis-1 redis-cli ping";
    assert_link_after(BRIDGED, &[exec, "stop redis-3"], "disconnected");
    assert_link_after(BRIDGED, &[exec, "kill redis-3"], "disconnected");
    assert_link_after(NAMED, &["docker stop redis-3"], "disconnected");

    let one_host = BRIDGED.replace("172.20.0.{1..6}:6379", "172.20.0.1:{7000..7005}");
    assert_link_after(&one_host, &["docker stop redis-3"], "disconnected");
}

#[test]
fn a_started_container_has_its_address_again() {
    for pause in ["wait 0s", "wait 10s"] {
        let start = ["docker stop redis-3", pause, "docker start redis-3"];
        let checks = ["wait until cluster settles", "expect cluster is healthy"];
        printed(BRIDGED, &[&start[..], &checks].concat());
    }
}

#[test]
fn compose_restarts_its_services_together() {
    let steps = |restart, check| {
        let slow_save = "send on all config set rdb-key-save-delay 700000";
        ["send 30 times via redis-1 set k{n} v", "wait 2s", slow_save, restart, "wait 20s", check]
    };
    printed(BRIDGED, &steps("docker compose restart", "expect redis-1 is master"));
    printed(BRIDGED, &steps("docker restart redis-1 redis-2", "expect redis-1 is replica"));
}

#[test]
fn a_signal_resumes_a_paused_container_but_not_a_stopped_process() {
    for (pause, check) in
        [("docker pause redis-1", "expect redis-1 stopped"), ("pause redis-1", "resume redis-1")]
    {
        printed(BRIDGED, &[pause, "wait 1s", "docker kill -s TERM redis-1", "wait 2s", check]);
    }
}

#[test]
fn pods_that_are_deleted_without_a_wait_all_move_at_once() {
    let run = |header: &str, flag: &str, check: &str| {
        let mut steps =
            Vec::from_iter((1..=6).map(|pod| format!("kubectl delete pod redis-{pod} {flag}")));
        steps.extend(["wait for pods", "wait 20s", check].map(str::to_owned));
        printed(header, &Vec::from_iter(steps.iter().map(String::as_str)));
    };
    run(BRIDGED, "--wait=false", "expect not cluster is ok");
    run(&format!("script.auto-wait = true\n{BRIDGED}"), "--wait=false", "expect not cluster is ok");
    run(BRIDGED, "--wait=true", "expect cluster is ok");
}

const THREE_PODS: &str = r#"
config.cluster-node-timeout = 1000
cluster = { masters = 3, formed = true, names = "redis-{0..2}" }
"#;

fn with_spare_pod() -> String {
    format!("{THREE_PODS}node = [{{ port = 7003, name = 'redis-3' }}]")
}

#[test]
fn a_node_that_was_never_started_is_not_a_pod() {
    for step in
        ["rolling restart for 1s", "drain all max-unavailable 1 for 1s", "delete pod all for 1s"]
    {
        let transcript = printed(&with_spare_pod(), &[step]);
        assert_eq!(transcript.matches("is ready").count(), 3, "{transcript}");
        assert_eq!(transcript, printed(THREE_PODS, &[step]));
    }

    let transcript = printed(&with_spare_pod(), &["rolling restart redis-3"]);
    assert_has(&transcript, &["(skipped: none of its pods has been started)"]);
}

#[test]
fn a_pod_that_has_stopped_still_blocks_a_drain() {
    let drain = "kubectl drain redis-0 max-unavailable 1 --timeout=1s";
    let transcript = printed(&with_spare_pod(), &["start redis-3", "kill redis-3", drain]);
    assert_has(&transcript, &["pod redis-0 is not evicted"]);
}
