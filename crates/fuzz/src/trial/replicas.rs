//! Finds the replicas that cannot sync with their masters at the end of a run.

use serde::{Deserialize, Serialize};

use crate::trial::cluster_state::ClusterState;
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::{Overflow, describe_sync_failure};
use sim_engine::{NodeNo, World};
use sim_node::SyncFailure;
use sim_runner::interpreter::ClusterView;
use sim_runner::{RestartLoop, WorldView};
use sim_scenario::plan::Plan;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnsyncedReplica {
    /// The numbers of the two nodes.
    pub(crate) replica: u32,
    pub(crate) master: u32,
    /// A clause on why the last sync has failed, if the replica knows that.
    pub(crate) reason: Option<String>,
    pub(crate) has_wrong_credentials: bool,
}

impl UnsyncedReplica {
    pub(crate) fn of_loop(resync_loop: &Overflow, plan: &Plan) -> UnsyncedReplica {
        UnsyncedReplica {
            replica: resync_loop.replica.0,
            master: resync_loop.master.0,
            reason: Some(resync_loop.describe(&DisplayNames::with_prefix(&plan.roster))),
            has_wrong_credentials: false,
        }
    }

    /// Returns `None` if no other member of the pod's shard is a master, which makes it an outage.
    pub(crate) fn of_restart_loop(
        pod: &RestartLoop,
        plan: &Plan,
        state: &ClusterState,
    ) -> Option<UnsyncedReplica> {
        let shard = plan.masters.iter().find(|shard| shard.members().any(|it| it == pod.node))?;
        let mut others = shard.members().filter(|&node| node != pod.node);
        let master = others.find(|&node| state.node(node).is_some_and(|it| it.owns_slots))?;
        Some(UnsyncedReplica {
            replica: pod.node.0,
            master: master.0,
            reason: Some(pod.cause.clone()),
            has_wrong_credentials: false,
        })
    }

    /// Returns the running replicas of running masters that are neither in sync nor about to be.
    pub(super) fn all_in(world: &World) -> Vec<UnsyncedReplica> {
        let view = WorldView(world);
        let mut unsynced = Vec::new();
        let running =
            || (0..world.node_count() as u32).map(NodeNo).filter(|&node| view.is_up(node));
        for replica in running().filter(|&node| !view.has_master_link(node)) {
            let Some(id) = view.myself(replica).and_then(|myself| myself.master) else { continue };
            let Some(master) = running().find(|&node| view.id(node) == Some(id)) else { continue };

            let failure = world.node(replica).and_then(|server| server.replication.sync_failure);
            let is_busy =
                view.is_syncing(replica) || view.is_loading(replica) || view.is_loading(master);
            // A link that was down from the start is no result of the run.
            if (failure.is_none() && is_busy) || failure == Some(SyncFailure::HeldDown) {
                continue;
            }
            unsynced.push(UnsyncedReplica {
                replica: replica.0,
                master: master.0,
                reason: failure.map(describe_sync_failure),
                has_wrong_credentials: failure.is_some_and(SyncFailure::is_authentication),
            });
        }
        unsynced
    }
}
