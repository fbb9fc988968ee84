//! The result of one run of a trial.

use std::net::SocketAddr;

use crate::trial::KeyCount;
use crate::trial::healing::Heal;
use crate::trial::resyncs::{DataPhases, ReplicaGap};
use sim_core::{NodeId, Span};
use sim_engine::{NodeNo, World};
use sim_node::Access;
use sim_node::KnownDifference;
use sim_runner::WorldView;
use sim_runner::interpreter::ClusterView as _;
use sim_scenario::diagnostic::Diagnostic;

/// The result of one run.
#[derive(Debug, Clone)]
pub struct TrialRun {
    /// The outcome for each master's slots, in the order of `Plan::masters`.
    pub shards: Vec<ShardOutcome>,
    /// The number of acknowledged writes that are lost, at the cluster's real rate if that is known.
    pub(crate) lost_writes: u64,
    /// Whether the workloads paused during a resync before a later fault, so that more writes would
    /// have been lost than `lost_writes` counts.
    pub(crate) has_sampled_writes: bool,
    /// The nodes that are not running at the end.
    pub(crate) down: Vec<NodeNo>,
    /// The final state of each node, indexed by node number.
    pub nodes: Vec<FinalNodeState>,
    /// The nodes that were stopped, paused or loading at each point at which this set changed, with
    /// the time since the fault.
    pub(crate) down_periods: Vec<(Span, Vec<NodeNo>)>,
    /// The times at which severed paths were restored, in order.
    pub(crate) heals: Vec<Heal>,
    /// The events of the pod steps, in order.
    pub(crate) pods: Vec<sim_runner::PodEvent>,
    /// Whether all slots were available before the fault.
    pub(crate) started_healthy: bool,
    /// Whether a fault cut the clients off from a node.
    pub(crate) partitions_clients: bool,
    /// The error that ended the run early, if any.
    pub failure: Option<Diagnostic>,
    /// The known differences from real servers that can have changed the result.
    pub(crate) differences: Vec<KnownDifference>,
}

/// The availability and the keys of the slots that one master owned at the start.
#[derive(Debug, Clone, Default)]
pub struct ShardOutcome {
    /// The outages after the fault, in order. An outage that never ends lasts until the end of the
    /// run.
    pub(crate) outages: Vec<ShardOutage>,
    /// The outages of a client that switches to a serving master at once.
    pub(crate) switching_client_outages: Vec<ShardOutage>,
    /// Whether all of the slots accept writes at the end.
    pub(crate) served: bool,
    /// Whether two running masters claim one of the slots at the end.
    pub(crate) is_split: bool,
    /// The first node that took over from the original master after the fault.
    pub promoted: Option<NodeNo>,
    /// Every change of master, with the time since the fault.
    pub(crate) successors: Vec<(Span, NodeNo)>,
    /// The time from the remedy to recovery. `None` if there was no remedy or no recovery.
    pub(crate) mitigated_after: Option<Span>,
    pub(crate) replica_gap: ReplicaGap,
    pub keys: KeyCount,
    pub details: OutageDetails,
}

/// The cause of a shard's outage, and its length for other clients than the scenario's.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct OutageDetails {
    /// The state at the end if the shard is not served, and otherwise the longest state of outage.
    pub(crate) cause: Option<Access>,
    /// The longest outage for a client that switches to a serving master at once.
    pub for_switching_client: Span,
    /// The longest outage on a side of a partition that contains the shard's original master.
    pub(crate) on_master_side: Option<Span>,
    /// The longest outage on any other side.
    pub(crate) on_other_side: Option<Span>,
    /// The time during which a master accepted doomed writes.
    pub(crate) doomed_write_time: Span,
}

/// A period in which some slots of a shard do not accept writes. Times are relative to the fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ShardOutage {
    pub(crate) from: Span,
    pub(crate) to: Span,
}

/// The state of a node at the end of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FinalNodeState {
    pub(crate) address: SocketAddr,
    pub(crate) id: Option<NodeId>,
    /// Whether the node is running as a master that claims slots.
    pub(crate) owns_slots: bool,
    pub(crate) is_master: bool,
    /// Whether the node is running under a new ID, because it has lost its nodes.conf or was reset.
    pub has_new_id: bool,
    /// Whether the node is running and has a working replication link to a master.
    pub(crate) is_synced: bool,
    /// Whether the node refuses writes because of `min-replicas-to-write`.
    pub(crate) lacks_replicas: bool,
    /// Whether the node has a process, even a paused one.
    pub(crate) has_process: bool,
    /// Whether the node lost acknowledged writes by restarting without an AOF.
    pub(crate) has_lost_unsaved_writes: bool,
    pub(crate) phases: DataPhases,
}

impl TrialRun {
    /// Returns true if all slots are available at the end.
    #[must_use]
    pub(crate) fn has_recovered(&self) -> bool {
        self.shards.iter().all(|shard| shard.served)
    }

    /// Returns the nodes that were stopped, paused or loading at a time after the fault.
    #[must_use]
    pub(crate) fn absent_at(&self, time: Span) -> &[NodeNo] {
        let latest = self.down_periods.iter().rfind(|(since, _)| *since <= time);
        latest.map_or(&[], |(_, nodes)| nodes)
    }
}

impl ShardOutage {
    #[must_use]
    pub(crate) fn length(self) -> Span {
        Span(self.to.0 - self.from.0)
    }
}

impl ShardOutcome {
    /// Returns the number of keys that are gone. Once a shard accepts writes again without a key,
    /// a copy on another node no longer helps.
    #[must_use]
    pub(crate) fn lost_keys(&self) -> u32 {
        if self.served { self.keys.missing() } else { self.keys.lost() }
    }

    /// Returns the time from the fault to the end of the last outage.
    #[must_use]
    pub(crate) fn recovered_after(&self) -> Span {
        self.outages.last().map_or(Span::ZERO, |outage| outage.to)
    }
}

impl FinalNodeState {
    pub(super) fn of(world: &World, node: NodeNo, first_id: Option<NodeId>) -> FinalNodeState {
        let view = WorldView(world);
        let id = view.id(node);
        let myself = view.myself(node);
        let server = world.node(node);
        let is_master = myself.is_some() && server.is_some_and(|server| server.is_master());

        FinalNodeState {
            address: world.address(node),
            id,
            owns_slots: is_master && myself.as_ref().is_some_and(|myself| myself.slot_count > 0),
            is_master,
            has_new_id: myself.is_some() && first_id.is_some() && id != first_id,
            is_synced: !is_master
                && server.is_some_and(|server| !server.replication.lacks_master()),
            lacks_replicas: is_master && server.is_some_and(sim_node::Node::lacks_good_replicas),
            has_process: server.is_some(),
            has_lost_unsaved_writes: false,
            phases: DataPhases::default(),
        }
    }
}
