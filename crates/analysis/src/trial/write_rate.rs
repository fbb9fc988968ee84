//! Converts the writes of a trial's clients to those of the real cluster.
//!
//! A real rate can be too high to simulate. The loss is proportional to it, so it is scaled instead.

use sim_engine::Pace;
use sim_scenario::plan::Plan;

/// Returns the writes per second of the whole cluster, at which lost writes are counted.
pub fn write_rate(plan: &Plan) -> u64 {
    real_rate(plan).unwrap_or_else(|| simulated_rate(plan))
}

/// Returns the rate that INFO shows or that `[data]` states.
pub fn real_rate(plan: &Plan) -> Option<u64> {
    let owners = plan.masters.iter().filter(|master| !master.slots.is_empty());
    owners.map(|master| plan.nodes[master.node.index()].data.write_commands).sum()
}

fn simulated_rate(plan: &Plan) -> u64 {
    let mut total = 0;
    for workload in &plan.workloads {
        if let Pace::Interval(interval) = workload.settings.pace {
            total += u64::from(workload.settings.clients) * 1_000_000 / interval.as_micros();
        }
    }
    total.max(1)
}

/// Returns the real writes for which `simulated` ones stand.
pub(super) fn real_writes(plan: &Plan, simulated: u64) -> u64 {
    (simulated * write_rate(plan)).div_ceil(simulated_rate(plan))
}
