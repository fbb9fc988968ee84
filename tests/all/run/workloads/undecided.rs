//! Tests that a check of a workload only passes once its result cannot change.

use crate::support::project::{Finished, Project};

const UNDECIDED: &str = "this expectation cannot be decided";
const NOT_MET: &str = "this expectation is not met";

/// Runs steps that are separated by semicolons, after two seconds of writes.
fn run(steps: &str, options: &str) -> Finished {
    let text = format!(
        "cluster = {{ masters = 3, formed = true, version = 'redis-7.4' }}\n\
         config.cluster-node-timeout = 1000\n\
         workload = [{{ name = 'app', rate = 20, started = true }}]\n\
         script.steps = \"\"\"\nwait 2s\n{}\n\"\"\"",
        steps.replace("; ", "\n")
    );
    Project::with(&[("a.toml", &text)]).sim(&format!("run a.toml {options}"))
}

#[test]
fn a_write_that_no_node_or_file_has_is_lost_even_during_a_load() {
    let steps = "kill 7000 for 1s; wait 5s; stop workload app; expect workload app lost = 0";
    let lost_count = |finished: Finished| {
        finished.assert(1, &[NOT_MET]);
        finished.stderr.lines().find(|line| line.contains("writes were lost")).unwrap().to_owned()
    };
    assert_eq!(lost_count(run(steps, "--set data.size=5gb")), lost_count(run(steps, "")));

    run("kill 7000; stop workload app; expect workload app lost = 0", "").assert(1, &[NOT_MET]);
}

#[test]
fn writes_in_a_file_are_undecided_until_their_slots_are_served() {
    const DURABLE: &str = "--set config.appendonly=yes --set config.appendfsync=always";

    for check in ["lost = 0", "lost < 3", "lost-unseen = 0", "kept < acknowledged"] {
        let steps = format!("kill 7000; stop workload app; expect workload app {check}");
        run(&steps, DURABLE).assert(1, &[UNDECIDED, "no master serves the slots of"]);
    }

    let recovered = "kill 7000 for 1s; wait 5s; stop workload app; expect workload app lost = 0";
    run(recovered, DURABLE).assert(0, &[]).assert_lacks("warning");

    // No further loss can change these results.
    for check in ["lost < 1000", "kept > 0", "acknowledged > 0"] {
        run(&format!("kill 7000; stop workload app; expect workload app {check}"), DURABLE)
            .assert(0, &[]);
    }
}

#[test]
fn a_limit_on_an_outage_is_undecided_until_the_outage_ends() {
    let check = "stop workload app; expect workload app longest-outage-ms < 60000";
    run(&format!("pause 7000; wait 5s; {check}"), "")
        .assert(1, &[UNDECIDED, "an outage has lasted"]);
    run(&format!("pause 7000 for 5s; wait 10s; {check}"), "").assert(0, &[]);
}
