//! The history of promotions and CLUSTER FAILOVER commands.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::properties::core::Core;
use crate::invariants::properties::recovery_bound;
use crate::invariants::state::{ObservedState, ShardNo};
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_node::effect::notice::{AdminCommand, NodeRole, Notice, PromotionBasis};
use sim_store::id::NodeIx;
use sim_store::time::Time;

#[derive(Debug, Clone, Copy)]
pub(super) struct Promotion {
    pub(super) at: Time,
    pub(super) winner: NodeNo,
    pub(super) old_master: Option<NodeNo>,
    /// Whether the winner was elected because the old master had failed.
    pub(super) is_automatic: bool,
    /// Whether the old master paused its writes for a plain CLUSTER FAILOVER (§8.5).
    pub(super) is_coordinated: bool,
    /// Whether the winner had never synced, although a running node had the data.
    pub(super) was_empty: bool,
    /// Whether a fault separated the winner from a running node with the data, which may thus survive.
    pub(super) was_cut_off_from_copy: bool,
    /// The time at which the old master's process started.
    pub(super) old_master_started: Time,
}

/// The last failover of a shard.
#[derive(Debug, Clone, Copy)]
struct ShardFailover {
    winner: NodeIx,
    old_master: NodeIx,
    /// True for a manual failover, until the winner restarts or is reconfigured.
    must_last: bool,
}

#[derive(Debug, Default)]
pub(super) struct FailoverLog {
    pub(super) promotions: Vec<Promotion>,
    /// The time of each CLUSTER REPLICATE command, and the replica that executed it.
    pub(super) reassignments: Vec<(Time, NodeNo)>,
    shards: BTreeMap<ShardNo, ShardFailover>,
    /// The number of promotions per shard in the current quiet period.
    counts: BTreeMap<ShardNo, usize>,
    /// The masters that a replica has replaced, unless an operator has reconfigured them since.
    replaced: BTreeSet<NodeIx>,
    /// The last CLUSTER FAILOVER variant that each replica received.
    commands: PerNode<Option<AdminCommand>>,
    /// The replicas that accepted CLUSTER FAILOVER in an undisturbed cluster, by shard.
    accepted: BTreeMap<ShardNo, NodeIx>,
    /// The time of the last disturbance other than CLUSTER FAILOVER and the initial startup.
    last_fault: Option<Time>,
    started: PerNode<Time>,
}

impl FailoverLog {
    /// Processes a record before it is applied to `state`.
    pub(super) fn record(
        &mut self,
        at: Time,
        what: &RecordPayload<'_>,
        is_disturbance: bool,
        state: &ObservedState,
        report: &mut Report,
    ) {
        if is_disturbance && !self.is_initial_startup(at, what, state) {
            self.counts.clear();
            let notice = Notice::Ordered(AdminCommand::FailOver);
            if !matches!(*what, RecordPayload::Notice { notice: it, .. } if it == notice) {
                self.accepted.clear();
                self.last_fault = Some(at);
            }
        }
        match *what {
            RecordPayload::Started { node, .. } => *self.started.of(node) = at,
            RecordPayload::Ended { node, .. } => {
                self.stop_tracking_winner(state.view.node(node).name())
            }
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Promoted { over, by, .. } => {
                    self.promoted(at, node, (over, by), state, report)
                }
                Notice::Ordered(
                    command @ (AdminCommand::FailOver
                    | AdminCommand::ForceFailOver
                    | AdminCommand::TakeOver),
                ) => *self.commands.of(node) = Some(command),
                Notice::Obeyed(AdminCommand::FailOver) => self.accept(at, node, state),
                Notice::Obeyed(
                    AdminCommand::Replicate
                    | AdminCommand::Reset
                    | AdminCommand::ChangeSlots
                    | AdminCommand::GiveSlot(..),
                ) => {
                    if notice == Notice::Obeyed(AdminCommand::Replicate) {
                        self.reassignments.push((at, node));
                    }
                    let id = state.view.node(node).name();
                    self.replaced.retain(|&it| Some(it) != id);
                    self.stop_tracking_winner(id);
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// Returns true if a record belongs to the startup of a formed cluster. A node that syncs a file
    /// at startup emits some of these records after time zero.
    fn is_initial_startup(
        &self,
        at: Time,
        what: &RecordPayload<'_>,
        state: &ObservedState,
    ) -> bool {
        match *what {
            RecordPayload::Started { .. } => at == Time::ZERO,
            RecordPayload::Notice { node, notice: Notice::Serving | Notice::Settings(_) } => {
                at == Time::ZERO
                    || self.started.get(node) == Time::ZERO && state.faults.is_loading(node)
            }
            _ => false,
        }
    }

    /// Allows the last failover of `winner` to be reverted.
    fn stop_tracking_winner(&mut self, winner: Option<NodeIx>) {
        let won = self.shards.values_mut().filter(|it| Some(it.winner) == winner);
        won.for_each(|it| it.must_last = false);
    }

    fn accept(&mut self, at: Time, node: NodeNo, state: &ObservedState) {
        let view = state.view.node(node);
        let is_undisturbed = self
            .last_fault
            .is_none_or(|fault| fault + recovery_bound(state.faults.timeout()) <= at);
        if let (Some(id), NodeRole::Replica(Some(master))) = (view.name(), view.role())
            && let Some(shard) = state.ownership.shard(master)
            && is_undisturbed
            && view.master_link()
        {
            self.accepted.insert(shard, id);
        }
    }

    fn promoted(
        &mut self,
        at: Time,
        node: NodeNo,
        (over, by): (NodeIx, PromotionBasis),
        state: &ObservedState,
        report: &mut Report,
    ) {
        let (view, old_master) = (state.view.node(node), state.view.named(over));
        let is_automatic = by != PromotionBasis::Nobody && view.marks_failed(over);
        let command = self.commands.of(node).take().filter(|_| !is_automatic);
        let is_alive = old_master.is_some_and(|it| state.view.node(it).is_responsive());
        let was_cut_off_from_copy = state.view.nodes().any(|(other, other_view)| {
            other != node
                && other_view.is_running()
                && !state.faults.is_connected(node, other)
                && state
                    .ownership
                    .shard(over)
                    .is_some_and(|it| state.ownership.has_copy(other, it, at))
        });
        self.promotions.push(Promotion {
            at,
            winner: node,
            old_master,
            is_automatic,
            is_coordinated: command == Some(AdminCommand::FailOver) && is_alive,
            was_empty: state.ownership.lacks_data(node, over, &state.view),
            was_cut_off_from_copy,
            old_master_started: old_master.map_or(at, |it| self.started.get(it)),
        });
        if is_automatic {
            report.checked(Invariant::ShardsGetNewMasters);
        }
        let (Some(winner), Some(shard)) = (view.name(), state.ownership.shard(over)) else {
            return;
        };
        self.replaced.remove(&winner);
        self.replaced.insert(over);
        self.accepted.remove(&shard);
        let must_last = command.is_some();
        self.shards.insert(shard, ShardFailover { winner, old_master: over, must_last });
        if old_master.is_some_and(|it| state.faults.is_degraded(it)) {
            return;
        }
        // Concurrent elections can promote each node of a shard once.
        let has_copy = |(node, _): &_| state.ownership.has_copy(*node, shard, at);
        let limit = state.view.nodes().filter(has_copy).count().max(2);
        let count = self.counts.entry(shard).or_default();
        *count += 1;
        if *count > limit {
            report.add_outcome(
                ViolationKind::RolesKeepChanging,
                at,
                old_master.into_iter().chain([node]).collect(),
            );
        }
    }

    pub(super) fn was_replaced(&self, id: NodeIx) -> bool {
        self.replaced.contains(&id)
    }

    /// Returns true if `master` won its shard's last failover, and the old master is out of reach.
    pub(super) fn is_old_master_down(&self, master: NodeIx, core: &Core<'_>) -> bool {
        let is_down = |id| core.member(master).is_some_and(|(_, view)| view.marks_failed(id));
        self.shards.values().any(|it| it.winner == master && is_down(it.old_master))
    }

    /// Checks that each accepted CLUSTER FAILOVER has happened and was not reverted.
    pub(super) fn check_manual_failovers(
        &self,
        core: &Core<'_>,
        deadline: Time,
        report: &mut Report,
    ) {
        for failover in self.shards.values().filter(|it| it.must_last) {
            let Some((node, _)) = core.member(failover.winner) else { continue };
            report.checked(Invariant::MovedSlotsStayMoved);
            if !core.masters.contains(&failover.winner)
                && core.masters.contains(&failover.old_master)
            {
                let slots = core.state.ownership.slots_of(failover.old_master);
                let witness = slots.first().map(|&(first, _)| first);
                report.add_for_slot(ViolationKind::FailoverReverted, deadline, vec![node], witness);
            }
        }
        for (node, view) in self.accepted.values().filter_map(|&id| core.member(id)) {
            let has_master =
                matches!(view.role(), NodeRole::Replica(Some(it)) if core.contains(it));
            if has_master && core.has_quorum() {
                report.add_outcome(ViolationKind::AcceptedFailoverMissing, deadline, vec![node]);
            }
        }
    }
}
