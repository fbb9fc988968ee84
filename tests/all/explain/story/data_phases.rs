//! Every explanation names the long saves, loads and full resyncs of a cluster with data.

use crate::support::project::{Finished, Project};

/// Takes 3 s to save, and as long to load.
const LARGE: &str = "size = '300mb'";
const SMALL: &str = "size = '1mb'";
/// A node restarts empty, and then loads its master's data as it arrives.
const NO_FILES: &str = "save = ''\nrepl-diskless-load = 'on-empty-db'";
/// Starts a full resync of 7003, whose transfer begins at once.
const RESYNC: &str = "on 7000 debug change-repl-id; on 7000 client kill type replica";
const LOW_LIMIT: &str = "client-output-buffer-limit = 'replica 2mb 0 0'";

fn project(data: &str, config: &str, steps: &str) -> Project {
    let text = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = 'redis-7.4' }}\n\
         data = {{ {data} }}\nscript.steps = '''\n{}\n'''\n\
         [config]\ncluster-node-timeout = 500\nrepl-diskless-sync-delay = 0\n\
         enable-debug-command = 'yes'\n{config}\n",
        steps.replace("; ", "\n")
    );
    Project::with(&[("a.toml", &text)])
}

/// Joins the lines of both outputs.
fn joined(finished: Finished) -> Finished {
    let join = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
    Finished { stdout: join(&finished.stdout), stderr: join(&finished.stderr), ..finished }
}

fn timeline(project: &Project) -> Finished {
    joined(project.sim("timeline a.toml"))
}

fn json(project: &Project) -> Finished {
    project.sim("timeline a.toml --format json")
}

fn why(project: &Project, question: &str) -> Finished {
    joined(Finished::of(project.command("why a.toml").arg(question)))
}

#[test]
fn a_slow_restart_has_its_save_load_and_resync() {
    let steps = "wait 1s; after 1ms restart 7000; wait 16s";
    let large = project(&format!("{LARGE}, writes = '1mb'"), "", steps);
    let rows = [
        "7000 is blocked by its final save for 3 s",
        "7000 loads its data from disk for 3",
        "7000 starts a full resync from 7003: the transfer takes 3",
        "\"ends-resync\"",
    ];
    json(&large).assert(0, &rows).assert_lacks("unexplained");
    timeline(&large).assert(0, &["7000 spent 3 s blocked by its final save"]);
    why(&large, "why did 7000 fail?").assert(0, &["7000 is blocked by its final save"]);

    let small = project(SMALL, "", "restart 7000; wait 3s");
    for kind in ["\"saves\"", "\"loads\"", "\"resyncs\""] {
        json(&small).assert(0, &[]).assert_lacks(kind);
    }
}

#[test]
fn a_master_without_a_replica_is_down_while_it_saves_and_loads() {
    let steps = "kill 7003; restart 7000; wait 6s";
    let phases = ["\"name\":\"saving\"", "\"name\":\"loading\"", "no replica is up to replace it"];
    json(&project(LARGE, "", steps)).assert(0, &phases).assert_lacks("unexplained");
    let crashed = project(LARGE, "", "kill 7000, start; wait 2500ms");
    json(&crashed).assert(0, &["7000 is loading its data"]).assert_lacks("startup delay");
    why(&crashed, "why was there an outage?").assert(0, &["because 7000 was still loading"]);
    // The outage of clients that move to the successor ends before the load does.
    let replaced = project(LARGE, "", "wait 8s; kill 7000, start; wait 5s");
    timeline(&replaced).assert(0, &["ervice returned after 1."]);
    json(&replaced).assert(0, &["is promoted"]).assert_lacks("unexplained");
    json(&project(SMALL, "", steps)).assert(0, &[]).assert_lacks("saving");
}

#[test]
fn a_save_is_the_cause_of_its_outage() {
    let config = "cluster-replica-no-failover = true";
    let large = project(LARGE, config, "wait 1s; on 7000 save; wait 3s");
    json(&large).assert(0, &["7000 is blocked by a save for 3 s", "7000 finishes its save"]);
    why(&large, "why did 7000 fail?").assert(0, &["7000 is blocked by a save for 3 s"]);

    let forked = project(LARGE, config, "wait 1s; on 7000 bgsave; wait 4s");
    json(&forked).assert(0, &[]).assert_lacks("blocked by a save");
}

#[test]
fn an_interrupted_resync_explains_a_missing_failover() {
    let interrupted = project(LARGE, NO_FILES, "kill 7003, start; wait 2s; kill 7000; wait 3s");
    let reason = "its full resync was interrupted after";
    why(&interrupted, "why was there no failover?").assert(0, &[reason]);
    timeline(&interrupted).assert(0, &[reason]);

    let steps = "kill 7003, start; wait 4s; pause 7000; wait 2s";
    let stalled = project(&format!("{LARGE}, writes = '1mb'"), "", steps);
    why(&stalled, "why was there no failover?")
        .assert(0, &["its full resync was still in progress"]);

    let finished = project(LARGE, NO_FILES, "kill 7003, start; wait 8s; kill 7000; wait 3s");
    timeline(&finished).assert(0, &["replaced 7000"]).assert_lacks("interrupted");
}

#[test]
fn a_replica_that_loads_delays_the_failover() {
    let steps =
        |wait: &str| format!("{RESYNC}; wait until 7003 info loading = 1; kill 7000; {wait}");
    let delayed = project(LARGE, NO_FILES, &steps("wait 6s"));
    json(&delayed).assert(0, &["\"name\":\"syncing\""]).assert_lacks("unexplained");

    let unfinished = project(LARGE, NO_FILES, &steps("wait 2s; expect 7003 is master"));
    timeline(&unfinished).assert(1, &["(300 MB in slots 0-5460) ends up stranded on 7003"]);
    joined(unfinished.sim("run -q a.toml")).assert(1, &["is loading the data of a full resync"]);
}

#[test]
fn a_resync_in_progress_is_the_cause_of_a_failed_wait() {
    let steps = format!("{RESYNC}; wait 100ms; wait until 7003 master_link_status = up within 2s");
    let large = project(LARGE, NO_FILES, &steps);
    let cause = "cause: 7003 was still in a full resync from 7000";
    joined(large.sim("run -q a.toml")).assert(3, &[cause]);
    project(SMALL, NO_FILES, &steps).sim("run -q a.toml").assert(0, &[]);

    let finished = project(LARGE, NO_FILES, &format!("{RESYNC}; wait 8s"));
    for question in ["why did 7003 not sync?", "not 7003 info master_link_status = up"] {
        why(&finished, question).assert(0, &["it needs a full resync: the transfer takes 3"]);
    }
}

#[test]
fn a_resync_loop_names_the_limit_and_is_folded() {
    let steps = format!("{RESYNC}; wait 15s");
    let looping = project(&format!("{LARGE}, writes = '1mb'"), LOW_LIMIT, &steps);
    let limit = "the hard limit of 2mb (client-output-buffer-limit)";
    why(&looping, "why did 7003 not sync?").assert(0, &["its resync looped", limit]);
    assert!(json(&looping).stdout.matches("drops-replica").count() > 2);
    let text = timeline(&looping);
    text.assert(0, &["its resync looped", "the resync loops"]);
    assert_eq!(text.stdout.matches("7000 disconnects 7003").count(), 1, "{}", text.stdout);

    let raise = "on 7000 config set client-output-buffer-limit 'replica 0 0 0'";
    let steps_to_sync = format!("{RESYNC}; wait 5s; {raise}; wait 8s");
    let repaired = project(&format!("{LARGE}, writes = '1mb'"), LOW_LIMIT, &steps_to_sync);
    timeline(&repaired).assert(0, &["For a time, 7003 could not sync"]).assert_lacks("At the end");

    let syncing = project(&format!("{LARGE}, writes = '100kb'"), LOW_LIMIT, &steps);
    timeline(&syncing)
        .assert(0, &["The full resync of 7003 took 7.2 s"])
        .assert_lacks("client-output-buffer-limit");
}

#[test]
fn the_page_and_the_player_describe_a_resync() {
    let status = "7003 is receiving the data of a full resync.";
    let steps = format!("{RESYNC}; wait 8s");
    let large = project(LARGE, NO_FILES, &steps);
    joined(large.sim("watch a.toml --at 2s")).assert(0, &[status]);
    large.sim("page a.toml -o a.html").assert(0, &[]);
    let page = large.read("a.html");
    assert!(page.contains(status) && page.contains("7003 starts a full resync from 7000"));

    let small = project(SMALL, NO_FILES, "kill 7003, start; wait 3s");
    joined(small.sim("watch a.toml --at 2s")).assert(0, &[]).assert_lacks("full resync");
    small.sim("page a.toml -o a.html").assert(0, &[]);
    assert!(!small.read("a.html").contains(status));
}

#[test]
fn the_loss_of_a_shard_has_its_size() {
    let steps = "kill 7000, start; wait 3s";
    let wiped = project("size = '20gb'", NO_FILES, steps);
    let loss = "data of 1 shard (20 GB in slots 0-5460)";
    timeline(&wiped).assert(0, &[&format!("The {loss} was lost")]).assert_lacks("3 keys");
    json(&wiped).assert(0, &[&format!("the {loss} is lost")]);
    joined(wiped.sim("run a.toml")).assert(0, &[&format!("note: the {loss} was lost")]);

    let kept = project("size = '20gb'", "", steps);
    timeline(&kept).assert(0, &["No keys were lost"]).assert_lacks("data of 1 shard");
}
