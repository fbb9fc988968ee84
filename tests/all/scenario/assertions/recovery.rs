//! When `wait until cluster recovers` ends, a write to each shard through each node is answered.

use redis_cluster_sim::internal::world_of;
use redis_cluster_sim::{Cluster, Span};
use sim_core::{Slot, split_evenly};
use sim_engine::{NodeNo, ProcessStatus, Site, World};
use sim_runner::interpreter::ClusterView as _;
use sim_runner::{WorldView, query_would_pass};
use sim_scenario::hash_tag;
use sim_scenario::plan::Plan;
use sim_scenario::query::{ClientQuery, QueryTarget};

use crate::support::fault_steps::RandomFaults;
use crate::support::size::{extended, scaled};

/// These have the syntax of the random faults.
const PROCEDURES: [&str; 9] = [
    "failover R; wait until R is master within 10s",
    "failover R; wait 2ms",
    "failover R force; wait until R is master within 10s",
    "on P client pause 4000 write; failover R takeover",
    "failover R; wait until R is master within 10s; restart P",
    "upgrade R to redis-8.10; restart R",
    "on R cluster replicate {M.id}",
    "redis-cli --cluster del-node 127.0.0.1:7000 {M.id}",
    "redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from all --cluster-to {7001.id} \
     --cluster-slots 4 --cluster-yes",
];
const VERSIONS: [&str; 5] = ["6.2.3", "6.2.3", "redis-7.0", "redis-8.10", "valkey-9.1"];
const WORKLOAD: &str = "workload = [{ name = 'w', rate = 50, started = true }]";

/// Slightly longer than the timeout of a probe write.
const PATIENCE: Span = Span::millis(1_100);

/// The result of one run.
struct Recovery {
    /// A write that gets no reply, although the condition goes on holding.
    failure: Option<String>,
    has_relapsed: bool,
}

/// Returns `None` if the cluster does not recover.
///
/// The condition describes the present, so a write can meet a failure that begins after the wait:
/// a packet was in flight, or a pause has exceeded its first second. While that write waits, the
/// condition must then fail or the client's node stop. The test is repeated at the next recovery.
fn recover(faults: &RandomFaults, seed: u64) -> Option<Recovery> {
    let version = VERSIONS[seed as usize % VERSIONS.len()];
    let workload = if seed % 4 < 2 { "" } else { WORKLOAD };
    let text = format!("{workload}\n{}", faults.scenario(seed, version, &["ping".to_owned()]));
    let mut plan = sim_scenario::load("a.toml", text.as_bytes(), &[]).ok()?;
    // A script needs a step, but even PING would take time.
    plan.steps.pop();

    let mut cluster = Cluster::from_plan(&plan).ok()?;
    let limit = Span::millis(6 * u64::from(faults.timeout_ms) + 12_000);
    let mut has_relapsed = false;
    loop {
        cluster.wait_until(limit, "cluster recovers").ok()?;
        let world = world_of(&cluster);
        let Some((node, slot)) = unanswered_write(&plan, world, faults.masters) else {
            return Some(Recovery { failure: None, has_relapsed });
        };

        let node = plan.name(node);
        let new_failure = format!("not cluster recovers or {node} stopped");
        let relapse = cluster.wait_until(PATIENCE, &new_failure);
        if relapse.is_err() || has_relapsed {
            let failure = Some(format!("slot {slot} via {node} after:\n{text}"));
            return Some(Recovery { failure, has_relapsed });
        }
        has_relapsed = true;
    }
}

/// Tries a write to each shard through each node, on copies of the world. Returns the first that
/// gets no reply.
fn unanswered_write(plan: &Plan, world: &World, masters: u32) -> Option<(NodeNo, Slot)> {
    let view = WorldView(world);
    for node in plan.roster.all() {
        let is_member = view.known_nodes(node) > Some(1);
        let is_reachable = !view.paths().between(Site::Clients, node.into()).is_closed();
        if view.status(node) != ProcessStatus::Running || !is_member || !is_reachable {
            continue;
        }

        for slots in split_evenly(masters as usize) {
            let slot = Slot::new(*slots.end() as u16).unwrap();
            let command = ["set".to_owned(), hash_tag(slot).to_string(), "1".to_owned()];
            let write = ClientQuery::new(QueryTarget::Cluster(node), command.into());
            if !query_would_pass(plan, &write, world) {
                return Some((node, slot));
            }
        }
    }
    None
}

fn check(cases: impl Iterator<Item = (RandomFaults, u64)>) {
    let results: Vec<_> = cases.map(|(faults, seed)| recover(&faults, seed)).collect();
    let total = results.len();
    let recoveries: Vec<Recovery> = results.into_iter().flatten().collect();
    assert!(3 * recoveries.len() >= total, "{} of {total} recovered", recoveries.len());

    // A condition that always held too early would look like many relapses.
    let relapses = recoveries.iter().filter(|recovery| recovery.has_relapsed).count();
    assert!(relapses <= total.div_ceil(50), "{relapses} of {total} relapsed");

    let failures: Vec<_> = recoveries.into_iter().filter_map(|recovery| recovery.failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn writes_are_answered_after_a_procedure() {
    check((0..scaled(3, extended(54, 1_800))).map(|seed| {
        let procedure = PROCEDURES[seed as usize % PROCEDURES.len()];
        (RandomFaults::starting_with(Some(procedure), seed), seed)
    }));
}

#[test]
#[ignore = "slow"]
fn writes_are_answered_after_any_fault() {
    check((0..extended(100, 2_000)).map(|seed| (RandomFaults::of(seed), seed)));
}
