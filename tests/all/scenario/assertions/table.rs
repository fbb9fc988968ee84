//! Every form of assertion, and its negation, on five clusters. The verdicts follow from "Waits and
//! assertions" and "Replies" in the manual.

use sim_runner::Summary;
use sim_scenario::plan::Plan;

use crate::scenario::assertions::{last_step_passes, plan, run_on_model};
use crate::support::size::scaled;

const SETTINGS: &str = "config.cluster-node-timeout = 500";
const PREPARATION: [&str; 2] = ["set foo 1", "wait until 7005 foo = 1"];

/// The faults hit the whole shard of `foo`, so there is no failover.
const CLUSTERS: [(&str, &[&str]); 5] = [
    ("healthy", &[]),
    ("dead", &["kill 7002 7005", "wait 2s"]),
    ("paused", &["pause 7002 7005", "wait 2s"]),
    ("partitioned", &["partition 7002 7005 | rest", "wait 2s"]),
    ("password-protected", &["send on all config set requirepass secret"]),
];

/// A condition, and its value on each of the clusters: true, false or unanswered (`?`). Steps that
/// precede it are separated by `; `.
#[rustfmt::skip]
const NEGATABLE: &[(&str, &str)] = &[
    // Conditions on all running nodes.
    ("T F F F T", "cluster is ok"),
    ("F T T T F", "cluster is down"),
    ("T F F F T", "cluster is healthy"),
    ("T F F F T", "cluster recovers"),
    ("T T T T T", "nodes agree"),
    ("T T T T T", "epochs differ"),
    ("T T T T T", "slot 12182 owner 7002"),
    ("T T T T T", "7002 owns slots 10923-16383"),
    ("F F F F F", "7002 owns slots 10922-16383"),
    ("F F F F F", "slot 5 owner none"),
    ("T F F F T", "all see 7002 ok"),
    ("T F F T T", "all running"),
    ("T F F F T", "7002 joined"),
    // Conditions on one node.
    ("T F F T T", "7002 running"),
    ("F T T F F", "7002 stopped"),
    ("T ? ? F T", "7002 state ok"),
    ("F ? ? T F", "7002 state fail"),
    ("T ? ? T T", "7002 is master"),
    ("F ? ? F F", "7005 is master"),
    ("T ? ? T T", "7005 is replica of 7002"),
    ("F T T T F", "7000 sees 7002 fail"),
    ("F T T T F", "7000,7001 see 7002 fail"),
    ("F ? ? T F", "7002 sees 7000 pfail"),
    ("F ? ? F F", "7002 sees 7000 unknown"),
    ("T ? ? T T", "7002 knows 6"),
    ("T ? ? T T", "7002 knows 7000"),
    ("T ? ? T T", "7002 owns 5461 slots"),
    ("T ? ? F T", "7002 cluster_slots_ok = 16384"),
    ("T ? ? T T", "7002 foo = 1"),
    ("F ? ? F F", "7002 foo = (nil)"),
    ("T ? ? T T", "7002 {foo}other = (nil)"),
    ("T T T T T", "7000 foo = (nil)"),
    // INFO fields and replies.
    ("T ? ? T ?", "7005 master_link_status = up"),
    ("T ? ? T ?", "7002 info connected_slaves >= 1"),
    ("? ? ? ? ?", "7000 info master_link_status = up"),
    ("T ? ? ? ?", "get foo = 1"),
    ("F ? ? ? ?", "get foo = (nil)"),
    ("T ? ? ? ?", "get foo != (nil)"),
    ("T ? ? ? ?", "get foo > 0"),
    ("? ? ? ? ?", "get {foo}other > 0"),
    ("T ? ? ? ?", "get foo matches '*'"),
    ("F ? ? ? ?", "get foo contains e"),
    ("T ? ? ? ?", "get foo contains x = 0 times"),
    ("T ? ? ? ?", "3 times via 7000 get foo = 1"),
    ("T ? ? ? ?", "via 7000 set foo 2 = OK"),
    ("? ? ? ? ?", "on 7000 get foo contains 1"),
    ("T ? ? T ?", "on 7002 dbsize = 1"),
    ("F T T T ?", "on all cluster nodes contains fail"),
    ("? ? ? ? ?", "on 7000 cluster replicas nobody contains fail"),
    ("T ? ? T ?", "on 7002 7005 dbsize same"),
    ("? ? ? ? ?", "on 7000 7001 get foo same"),
    ("T T T T ?", "on all cluster myid different"),
    ("? ? ? ? ?", "on 7000 7002 get foo different"),
    // Checks that ask for an error. Another error code answers one that names a code.
    ("F T T T F", "get foo contains CLUSTERDOWN"),
    ("F F F F T", "get foo matches 'NOAUTH *'"),
    ("T F F F F", "on 7000 get foo = 'MOVED 12182 127.0.0.1:7002'"),
    ("F T T T ?", "get foo; output contains 'cluster is down'"),
    // Output.
    ("T ? ? ? ?", "get foo; output contains 1"),
    ("F ? ? ? ?", "get foo; output contains nil"),
    ("T ? ? ? ?", "redis-cli -c -p 7000; > set foo bar; > get foo; output contains bar"),
    ("F ? ? ? ?", "redis-cli -c -p 7000; > get foo; output contains 2"),
    ("F T T T ?", "cluster nodes | grep fail; output contains fail"),
];

/// Assertions that `not` cannot negate as a whole. `F` means that they fail.
#[rustfmt::skip]
const OTHERS: &[(&str, &str)] = &[
    ("F T T F F", "7002 is fail"),
    ("T F F F T", "7002 is not fail"),
    ("T F F T T", "7005 is not master"),
    ("T F F F T", "no node sees 7002 fail"),
    ("T F F T T", "7000 is master and 7002 is master"),
    ("T T T T T", "7002 is master or 7000 is master"),
    ("F F F F F", "not 7002 is master or not 7000 is master"),
    ("T F F T T", "not 7005 is master for 300ms"),
    ("T F F T F", "on 7002 ping = PONG for 300ms"),
    ("T F F F F", "not get foo = 2 for 300ms"),
    ("T F F F F", "listen on 7002 subscribe news; wait 50ms; on 7000 publish news hi; wait 200ms; listeners heard hi"),
    ("F F F F F", "listen on 7002 subscribe news; wait 50ms; listeners heard news"),
    ("T F F F F", "start workload w; wait 500ms; workload w acknowledged > 0"),
    ("F F F F F", "invariant one-vote-per-epoch holds"),
];

/// Runs each assertion, and compares its verdict with the table. `verbs` has `expect`, and possibly
/// `wait until`. Only every `stride`-th cell is checked; a stride that shares no factor with the
/// number of clusters covers them all.
pub fn check(stride: usize, verbs: &[&str], run: &dyn Fn(&Plan) -> Summary) {
    let negatable = NEGATABLE.iter().map(|row| (row, &["", "not "][..]));
    let rows = negatable.chain(OTHERS.iter().map(|row| (row, &[""][..])));

    let mut wrong = Vec::new();
    for (row, ((values, text), negations)) in rows.enumerate() {
        let mut commands: Vec<&str> = text.split("; ").collect();
        let condition = commands.pop().unwrap();
        let can_wait = commands.is_empty() && negations.len() > 1;

        for (column, (value, (cluster, faults))) in values.split(' ').zip(CLUSTERS).enumerate() {
            if !(row * CLUSTERS.len() + column).is_multiple_of(stride) {
                continue;
            }
            for negation in negations {
                let should_pass = value == if negation.is_empty() { "T" } else { "F" };
                for &verb in verbs.iter().filter(|&&verb| can_wait || verb == "expect") {
                    let limit = if verb == "expect" { "" } else { " within 150ms" };
                    let step = format!("{verb} {negation}{condition}{limit}");
                    let steps = [&PREPARATION[..], faults, &commands, &[&step]].concat();
                    let plan = plan(SETTINGS, &steps);
                    let summary = run(&plan);
                    if last_step_passes(&plan, &summary) != should_pass {
                        let found =
                            summary.failure.map_or("passed".to_owned(), |error| error.label);
                        wrong.push(format!("{cluster}: {step}: {found}"));
                    }
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
#[ignore = "slow"]
fn the_model_gives_the_verdicts_of_the_manual() {
    check(scaled(7, 1), &["expect", "wait until"], &run_on_model);
}
