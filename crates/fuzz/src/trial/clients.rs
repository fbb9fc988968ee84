//! Adds up the outages and the lost writes of the workloads.

use serde::{Deserialize, Serialize};

use sim_core::Time;
use sim_engine::{WorkloadSummary, WriteLossCause};
use sim_scenario::plan::Plan;

/// The results of all workloads of a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClientImpact {
    pub(crate) longest_outage_ms: u64,
    /// The acknowledged writes that are lost, or that only stopped nodes have.
    pub(crate) lost_writes: u64,
    /// Whether writes are lost because a master without an AOF has restarted.
    #[serde(default)]
    pub(crate) reverts_to_snapshot: bool,
}

impl ClientImpact {
    /// Counts the losses from `start` on, and the outages that were not over by then. Returns `None`
    /// if no workload was audited.
    pub(crate) fn since(
        start: Time,
        workloads: &[WorkloadSummary],
        plan: &Plan,
    ) -> Option<ClientImpact> {
        if workloads.is_empty() {
            return None;
        }

        let mut impact = ClientImpact::default();
        for workload in workloads {
            for outage in workload.outages.iter().filter(|outage| outage.to > start) {
                let length = outage.to.since(outage.from).as_millis();
                impact.longest_outage_ms = impact.longest_outage_ms.max(length);
            }

            impact.lost_writes += workload.on_stopped_nodes.unwrap_or(0);
            for loss in &workload.losses {
                let event = workload.events[loss.event];
                if event.at < start {
                    continue;
                }
                impact.lost_writes += 1;
                if let WriteLossCause::Restart(node) = event.cause {
                    impact.reverts_to_snapshot |= !plan.nodes[node.index()].config.appendonly;
                }
            }
        }
        Some(impact)
    }
}
