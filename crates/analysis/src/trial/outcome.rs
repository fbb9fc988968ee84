//! The result of one run of a trial.

use std::net::SocketAddr;

use crate::trial::healing::Heal;
use crate::trial::resyncs::{DataPhases, ReplicaGap};
use crate::trial::{KeyCount, Recovery, Resync, RunEnd};
use sim_core::{NodeId, Span};
use sim_engine::{NodeNo, World};
use sim_node::{Access, KnownDifference, SyncFailure};
use sim_runner::interpreter::ClusterView as _;
use sim_runner::{PodChange, WorldView};
use sim_scenario::diagnostic::Diagnostic;

/// The result of one run.
#[derive(Debug, Clone, Default)]
pub struct Outcome {
    pub recovery: Recovery,
    /// The outcome for each master's slots, in the order of `Plan::masters`.
    pub shards: Vec<ShardOutcome>,
    /// The number of acknowledged writes that are lost, at the cluster's real rate if that is known.
    pub lost_writes: u64,
    /// The number of simulated writes that were acknowledged, and confirmed if the clients use WAIT.
    pub acknowledged_writes: u64,
    /// Whether the workloads paused during a resync before a later fault, so that more writes would
    /// have been lost than `lost_writes` counts.
    pub has_sampled_writes: bool,
    /// The nodes that are not running at the end.
    pub down: Vec<NodeNo>,
    /// The final state of each node, indexed by node number.
    pub nodes: Vec<FinalNodeState>,
    /// The nodes that were stopped, paused or loading at each point at which this set changed, with
    /// the time since the fault.
    pub down_periods: Vec<(Span, Vec<NodeNo>)>,
    /// The times at which severed paths were restored, in order.
    pub heals: Vec<Heal>,
    /// The events of the pod steps, in order.
    pub pods: Vec<sim_runner::PodEvent>,
    /// The time from the fault until the last pod is ready. `None` without pod events, or after a stall.
    pub pods_ready_after: Option<Span>,
    /// The time from the fault until the last exit, start, load, resync and outage are over. `None` if
    /// one of them never is.
    pub duration: Option<Span>,
    /// The resyncs since the fault, in order, if the plan [records](crate::trial::records_resyncs) them.
    pub resyncs: Vec<Resync>,
    /// Whether all slots were available before the fault.
    pub started_healthy: bool,
    /// Whether a fault cut the clients off from a node.
    pub partitions_clients: bool,
    /// The error that ended the run early, if any.
    pub failure: Option<Diagnostic>,
    /// The known differences from real servers that can have changed the result.
    pub differences: Vec<KnownDifference>,
}

/// A kind of client. Their outages differ while a replaced master is still running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    /// Uses only the masters that the majority uses. Every headline gives the outage of this client.
    MajoritySide,
    /// Stays with its master for as long as that responds.
    Staying,
    /// Uses any master that serves it, even one whose writes will be lost.
    Switching,
}

/// The service that one kind of client gets from a shard.
#[derive(Debug, Clone, Default)]
pub struct Availability {
    /// The outages after the fault, in order. An outage that never ends lasts until the end of the
    /// run.
    pub outages: Vec<ShardOutage>,
    /// Whether all of the slots accept writes at the end.
    pub is_served: bool,
}

/// The availability and the keys of the slots that one master owned at the start.
#[derive(Debug, Clone, Default)]
pub struct ShardOutcome {
    pub majority: Availability,
    pub staying: Availability,
    pub switching: Availability,
    /// Whether two running masters claim one of the slots at the end.
    pub is_split: bool,
    /// The first node that took over from the original master after the fault.
    pub promoted: Option<NodeNo>,
    /// Every change of master, with the time since the fault.
    pub successors: Vec<(Span, NodeNo)>,
    /// The time from the remedy to recovery. `None` if there was no remedy or no recovery.
    pub mitigated_after: Option<Span>,
    pub replica_gap: ReplicaGap,
    pub keys: KeyCount,
    pub details: OutageDetails,
}

/// The cause of a shard's outage, and its length on each side of a partition.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct OutageDetails {
    /// The state at the end if the shard is not served, and otherwise the longest state of outage.
    pub cause: Option<Access>,
    /// The longest outage on a side of a partition that contains the shard's original master.
    pub on_master_side: Option<Span>,
    /// The longest outage on any other side.
    pub on_other_side: Option<Span>,
    /// The time during which a master accepted doomed writes.
    pub doomed_write_time: Span,
}

/// A period in which some slots of a shard do not accept writes. Times are relative to the fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardOutage {
    pub from: Span,
    pub to: Span,
}

/// The state of a node at the end of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FinalNodeState {
    pub address: SocketAddr,
    pub id: Option<NodeId>,
    /// Whether the node is running as a master that claims slots.
    pub owns_slots: bool,
    pub is_master: bool,
    /// Whether the node is running under a new ID, because it has lost its nodes.conf or was reset.
    pub has_new_id: bool,
    /// Whether the node is running and has a working replication link to a master.
    pub is_synced: bool,
    /// Why the node cannot sync until an operator intervenes, unless its link was down from the start.
    pub sync_failure: Option<SyncFailure>,
    /// Whether the node refuses writes because of `min-replicas-to-write`.
    pub lacks_replicas: bool,
    /// Whether the node has a process, even a paused one.
    pub has_process: bool,
    /// Whether the node lost acknowledged writes by restarting without an AOF.
    pub has_lost_unsaved_writes: bool,
    pub phases: DataPhases,
}

impl Outcome {
    #[must_use]
    pub fn has_recovered(&self) -> bool {
        self.recovery.end == RunEnd::Recovered
    }

    #[must_use]
    pub fn full_resyncs(&self) -> u64 {
        self.resyncs.iter().filter(|resync| resync.kind.is_full()).count() as u64
    }

    /// Returns the replicas whose sync fails until an operator intervenes.
    pub fn sync_failures(&self) -> impl Iterator<Item = (NodeNo, SyncFailure)> {
        let nodes = (0..).map(NodeNo).zip(&self.nodes);
        nodes.filter_map(|(node, state)| Some((node, state.sync_failure?)))
    }

    /// Returns true if a pod step has stalled, or a pod ends in a restart loop.
    #[must_use]
    pub fn has_stalled(&self) -> bool {
        self.has_stalled_step() || !self.recovery.restart_loops.is_empty()
    }

    /// Returns true if a pod was never replaced or never became ready.
    #[must_use]
    pub fn has_stalled_step(&self) -> bool {
        self.pods.iter().any(|pod| matches!(pod.change, PodChange::Stalled { .. }))
    }

    /// Returns true if a liveness or startup probe has stopped a server.
    #[must_use]
    pub fn has_probe_stop(&self) -> bool {
        self.pods.iter().any(|pod| pod.change == PodChange::ProbeFailed)
    }
}

impl ShardOutage {
    #[must_use]
    pub fn length(self) -> Span {
        Span(self.to.0 - self.from.0)
    }
}

impl Availability {
    #[must_use]
    pub fn longest(&self) -> Span {
        self.outages.iter().map(|outage| outage.length()).max().unwrap_or_default()
    }
}

impl ShardOutcome {
    #[must_use]
    pub fn availability(&self, client: Client) -> &Availability {
        match client {
            Client::MajoritySide => &self.majority,
            Client::Staying => &self.staying,
            Client::Switching => &self.switching,
        }
    }

    /// Returns the outages on the majority side.
    #[must_use]
    pub fn outages(&self) -> &[ShardOutage] {
        &self.majority.outages
    }

    /// Returns true if the majority side serves all of the slots at the end.
    #[must_use]
    pub fn is_served(&self) -> bool {
        self.majority.is_served
    }

    /// Returns the number of keys that are gone. Once a shard accepts writes again without a key,
    /// a copy on another node no longer helps.
    #[must_use]
    pub fn lost_keys(&self) -> u32 {
        if self.is_served() { self.keys.missing() } else { self.keys.lost() }
    }

    /// Returns the time from the fault to the end of the last outage.
    #[must_use]
    pub fn recovered_after(&self) -> Span {
        self.outages().last().map_or(Span::ZERO, |outage| outage.to)
    }
}

impl FinalNodeState {
    pub(super) fn of(world: &World, node: NodeNo, first_id: Option<NodeId>) -> FinalNodeState {
        let view = WorldView(world);
        let id = view.id(node);
        let myself = view.myself(node);
        let server = world.node(node);
        let is_master = myself.is_some() && server.is_some_and(|server| server.is_master());
        let unlinked = server.filter(|server| !is_master && server.replication.lacks_master());
        let sync_failure = unlinked.and_then(|server| server.replication.sync_failure);

        FinalNodeState {
            address: world.address(node),
            id,
            owns_slots: is_master && myself.as_ref().is_some_and(|myself| myself.slot_count > 0),
            is_master,
            has_new_id: myself.is_some() && first_id.is_some() && id != first_id,
            is_synced: !is_master && server.is_some() && unlinked.is_none(),
            sync_failure: sync_failure.filter(|&failure| failure != SyncFailure::HeldDown),
            lacks_replicas: is_master && server.is_some_and(sim_node::Node::lacks_good_replicas),
            has_process: server.is_some(),
            has_lost_unsaved_writes: false,
            phases: DataPhases::default(),
        }
    }
}
