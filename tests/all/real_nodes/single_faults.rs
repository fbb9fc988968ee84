//! The restarts, partial cuts and windows of `sim fuzz --survive` have the same result on real servers.

use std::path::Path;

use serde_json::Value;

use crate::fuzz::exposure;
use crate::fuzz::single_faults::{project, summary};
use crate::real_nodes::servers;
use crate::support::project::Project;
use crate::support::size::extended;

/// Replays a test case on a server, and returns true if it keeps its promises.
fn passes_on(server: &Path, project: &Project, args: &str, seed: u64) -> bool {
    let shown = project.sim(&format!("fuzz a.toml --survive {args} --show {seed}"));
    project.write("b.toml", &shown.stdout.replace("\"expect invariants hold\",", ""));
    let finished = project.sim(&format!("run b.toml --server {}", server.display()));
    std::assert_matches!(finished.code, Some(0 | 1), "{finished:?}");
    finished.code == Some(0)
}

#[test]
#[ignore = "real servers"]
fn a_restart_loses_writes_only_without_persistence() {
    let project = project("quick_restart");
    // The restarts follow 18 losses of single nodes and 9 partitions.
    let restart_of = |node: u64| 27 + node;
    // The last two cases repeat earlier ones with other masters.
    let cases =
        [(0, "no", false), (3, "no", true), (0, "yes", true), (2, "no", false), (1, "yes", true)];
    let timeout_ms = extended(2_000, 15_000);
    for server in servers().into_iter().step_by(extended(4, 1)) {
        for (node, appendonly, passes) in cases.into_iter().take(extended(3, 5)) {
            let args = format!(
                "--set config.appendonly={appendonly} \
                 --set config.cluster-node-timeout={timeout_ms}"
            );
            let seed = restart_of(node);
            assert_eq!(
                passes_on(&server, &project, &args, seed),
                passes,
                "{server:?} {args} {seed}"
            );
            assert!(project.read("b.toml").contains(&format!("kill 700{node} for 100ms")));
        }
    }
}

#[test]
#[ignore = "real servers"]
fn the_same_partial_cuts_cause_an_outage() {
    let project = project("partial_partition");
    let args = "--shapes one-way,bridged --runs 1";
    let summary = summary(&project, args);
    let cuts = summary["partial_cuts"].as_array().unwrap();
    assert!(cuts.iter().any(|cut| cut["awaits_heal"] == true));

    for server in servers().into_iter().step_by(extended(4, 1)) {
        for cut in cuts.iter().step_by(extended(3, 1)) {
            let passes = passes_on(&server, &project, args, cut["seed"].as_u64().unwrap());
            assert_eq!(passes, cut["awaits_heal"] == false, "{server:?} {cut}");
        }
    }
}

#[test]
#[ignore = "real servers"]
fn the_replay_of_a_window_ends_in_an_outage() {
    let procedures = ["remove a replica, then add one", "restart a replica", "add a shard"];
    for server in servers().into_iter().step_by(extended(4, 1)) {
        for name in procedures.into_iter().take(extended(1, 3)) {
            let project = exposure::project(name, "redis-7.2");
            let windows = exposure::windows(&project);
            let lacks_replica =
                |window: &&Value| window["text"].to_string().contains("no synced replica");
            exposure::save_replay(&project, windows.iter().find(lacks_replica).unwrap());

            let finished = project.sim(&format!("run b.toml --server {}", server.display()));
            finished.assert(1, &["this expectation is not met", "expect slots are served"]);
        }
    }
}
