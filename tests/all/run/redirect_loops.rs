//! A redis-cli that two nodes send back and forth.

use crate::support::project::Project;

const ERROR: &str = "the command is stuck in a redirection loop";
const REDIRECTED: &str = "-> Redirected to slot [866]";
/// 7000 answers ASK for a missing key, and 7001, which is not importing the slot, answers MOVED.
const OPEN_SLOT: &str = "on 7000 cluster setslot 866 migrating {7001.id}";
const CLOSE_SLOT: &str = "redis-cli -p 7000 cluster setslot 866 stable";

fn project(steps: &[&str]) -> Project {
    let steps = [&[OPEN_SLOT], steps].concat();
    let text = format!(
        "cluster = {{ masters = 3, formed = true, version = 'redis-7.2' }}
        config.cluster-node-timeout = 1000
        network.latency = '2ms..3ms'
        script.steps = {steps:?}"
    );
    Project::with(&[("a.toml", &text)])
}

#[test]
fn an_endless_loop_fails_once_the_cluster_has_settled() {
    for steps in [
        &["redis-cli -c -p 7000 get hello"][..],
        &["redis-cli -c -p 7000", "> get hello", "> get other"],
        &["in background: redis-cli -c -p 7000 get hello", "wait for redis-cli"],
    ] {
        let finished = project(steps).sim("run a.toml");
        let stderr = &finished.stderr;
        assert_eq!(finished.code, Some(3), "{finished:?}");
        assert!(stderr.contains(ERROR), "{finished:?}");
        let label =
            "sent to 127.0.0.1:7000 and 127.0.0.1:7001, and the cluster has not changed for 6";
        assert!(stderr.contains(label), "{finished:?}");
    }
}

#[test]
fn the_transcript_has_the_start_of_an_endless_loop_and_the_error_points_at_its_line() {
    let finished = project(&["redis-cli -c -p 7000", "> get hello"]).sim("run a.toml");
    assert_eq!(finished.stdout.matches(REDIRECTED).count(), 10, "{finished:?}");
    assert!(finished.stderr.contains(" ^^^^^^^^^^^ redis-cli keeps being sent"), "{finished:?}");
    assert!(finished.stderr.contains("only the first redirections"), "{finished:?}");
}

#[test]
fn a_loop_that_a_later_step_ends_is_shown_in_full() {
    let repair = format!("after 30s {CLOSE_SLOT}");
    let finished = project(&[&repair, "redis-cli -c -p 7000", "> get hello"]).sim("run a.toml");
    assert_eq!(finished.code, Some(0), "{}", finished.stderr);
    assert!(finished.stdout.matches(REDIRECTED).count() > 2_000);
    assert!(finished.stdout.contains("(nil)"));
}

#[test]
fn a_wait_with_within_keeps_its_own_timeout() {
    let steps = ["in background: redis-cli -c -p 7000 get hello", "wait for redis-cli within 20s"];
    let finished = project(&steps).sim("run a.toml");
    assert!(finished.stderr.contains("timed out after 20s"), "{finished:?}");
}

#[test]
fn a_loop_that_ends_at_a_paused_node_is_not_called_endless() {
    let steps = ["after 1s pause 7001", "redis-cli -c -p 7000 get hello"];
    let finished = project(&steps).sim("run a.toml --set limit=2m");
    assert!(finished.stderr.contains("7001 is paused"), "{finished:?}");
    assert!(!finished.stderr.contains(ERROR), "{finished:?}");
}
