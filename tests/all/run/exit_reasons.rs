//! Tests that every report on a server that has exited by itself gives the reason.

use crate::support::project::{Project, unwrapped};

const NEEDS_DIRECTIVE: &str = "Redis 8.12.2 needs `cluster-bus-port-protected-mode no`";
const CANNOT_READ: &str = "Can't handle RDB format version";

fn project(version: &str, steps: &[&str]) -> Project {
    let text = format!(
        "config.cluster-node-timeout = 1000\nscript.steps = {steps:?}\n\
         [cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\nversion = '{version}'"
    );
    Project::with(&[("a.toml", &text)])
}

#[test]
fn a_node_that_does_not_start_has_its_reason_in_each_command() {
    for (from, to, reason) in
        [("redis-8.2", "redis-8.12", NEEDS_DIRECTIVE), ("redis-8.10", "redis-7.2", CANNOT_READ)]
    {
        let project = project(from, &[&format!("upgrade 7003 to {to}"), "restart 7003"]);
        for command in ["run a.toml", "timeline a.toml"] {
            unwrapped(project.sim(command)).assert(2, &["node 7003 did not start", reason]);
        }
        let timeline = unwrapped(project.sim("timeline a.toml")).stdout;
        assert!(timeline.contains(reason), "{timeline}");
    }
}

#[test]
fn a_pod_that_is_stopped_has_its_reason_in_each_command() {
    let rollout = |to| project("redis-8.2", &[&format!("upgrade all to {to}"), "rolling restart"]);
    for command in ["run a.toml", "timeline a.toml"] {
        let failed = unwrapped(rollout("redis-8.12").sim(command));
        let printed = Vec::from_iter(
            failed.stdout.split_whitespace().chain(failed.stderr.split_whitespace()),
        )
        .join(" ");
        assert!(printed.contains(&format!("it is stopped: {NEEDS_DIRECTIVE}")), "{printed}");

        rollout("redis-8.10").sim(command).assert(0, &[]).assert_lacks("is stopped");
    }
}

#[test]
fn a_killed_node_has_no_such_reason() {
    let steps = [
        "upgrade 7003 to redis-8.12",
        "configure 7003 cluster-bus-port-protected-mode no",
        "restart 7003",
        "kill 7003",
        "expect 7003 is up",
    ];
    project("redis-8.2", &steps).sim("run a.toml").assert(1, &["7003"]).assert_lacks("needs");
}
