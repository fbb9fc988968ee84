//! The history of promotions and CLUSTER FAILOVER commands.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::properties::core::HealthyCore;
use crate::invariants::properties::recovery_bound;
use crate::invariants::state::{ObservedState, ShardNo};
use crate::invariants::{Exemption, Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use sim_core::{NodeIx, Time};
use sim_node::{AdminCommand, NodeRole, Notice, PromotionBasis};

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
    must_not_revert: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct FailoverLog {
    pub(super) promotions: Vec<Promotion>,
    /// The time of each CLUSTER REPLICATE command, and the replica that executed it.
    reassignments: Vec<(Time, NodeNo)>,
    shards: BTreeMap<ShardNo, ShardFailover>,
    /// The number of promotions per shard in the current quiet period.
    promotion_counts: BTreeMap<ShardNo, usize>,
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
        payload: &RecordPayload<'_>,
        is_disturbance: bool,
        state: &ObservedState,
        report: &mut Report,
    ) {
        if is_disturbance && !self.is_initial_startup(at, payload, state) {
            self.record_disturbance(at, payload);
        }

        match *payload {
            RecordPayload::Started { node, .. } => *self.started.of(node) = at,
            RecordPayload::Exited { node, .. } => {
                if let Some(id) = state.view.node(node).id() {
                    self.stop_tracking_winner(id);
                }
            }
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Promoted { old_master: old_id, basis, .. } => {
                    self.record_promotion(at, node, old_id, basis, state, report)
                }
                // `AdminCommandReceived` reports the receipt of a command, and `AdminCommandSucceeded` its execution.
                Notice::AdminCommandReceived(
                    command @ (AdminCommand::FailOver
                    | AdminCommand::ForceFailOver
                    | AdminCommand::TakeOver),
                ) => *self.commands.of(node) = Some(command),
                Notice::AdminCommandSucceeded(command) => {
                    self.record_command(at, node, command, state)
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn record_disturbance(&mut self, at: Time, payload: &RecordPayload<'_>) {
        self.promotion_counts.clear();

        // Any disturbance except CLUSTER FAILOVER itself may abort a manual failover.
        let is_failover_command = matches!(
            payload,
            RecordPayload::Notice {
                notice: Notice::AdminCommandReceived(AdminCommand::FailOver),
                ..
            }
        );
        if !is_failover_command {
            self.accepted.clear();
            self.last_fault = Some(at);
        }
    }

    /// Handles an administrative command that a node has executed.
    fn record_command(
        &mut self,
        at: Time,
        node: NodeNo,
        command: AdminCommand,
        state: &ObservedState,
    ) {
        match command {
            AdminCommand::FailOver => self.expect_manual_failover(at, node, state),
            AdminCommand::Replicate => {
                self.reassignments.push((at, node));
                self.record_reconfiguration(node, state);
            }
            AdminCommand::Reset | AdminCommand::ChangeSlots | AdminCommand::SetSlotNode(..) => {
                self.record_reconfiguration(node, state)
            }
            _ => {}
        }
    }

    /// Stops expecting a node to keep the role that the last failover gave it.
    fn record_reconfiguration(&mut self, node: NodeNo, state: &ObservedState) {
        let Some(id) = state.view.node(node).id() else { return };
        self.replaced.remove(&id);
        self.stop_tracking_winner(id);
    }

    /// Returns true if a record belongs to the startup of a formed cluster. A node that syncs a file
    /// at startup emits some of these records after time zero.
    fn is_initial_startup(
        &self,
        at: Time,
        payload: &RecordPayload<'_>,
        state: &ObservedState,
    ) -> bool {
        match *payload {
            RecordPayload::Started { .. } => at == Time::ZERO,
            RecordPayload::Notice { node, notice: Notice::Serving | Notice::Settings(_) } => {
                let is_first_process = self.started.get(node) == Time::ZERO;
                at == Time::ZERO || (is_first_process && state.faults.is_loading(node))
            }
            _ => false,
        }
    }

    /// Allows the last failover of `winner` to be reverted.
    fn stop_tracking_winner(&mut self, winner: NodeIx) {
        for failover in self.shards.values_mut() {
            if failover.winner == winner {
                failover.must_not_revert = false;
            }
        }
    }

    /// Requires an accepted CLUSTER FAILOVER to complete, if the cluster is undisturbed.
    fn expect_manual_failover(&mut self, at: Time, node: NodeNo, state: &ObservedState) {
        let view = state.view.node(node);
        let is_recovering = self
            .last_fault
            .is_some_and(|fault| at < fault + recovery_bound(state.faults.timeout()));
        if is_recovering || !view.master_link() {
            return;
        }

        let Some(id) = view.id() else { return };
        let NodeRole::Replica(Some(master)) = view.role() else { return };
        if let Some(shard) = state.ownership.shard(master) {
            self.accepted.insert(shard, id);
        }
    }

    /// Records that `node` has replaced the master with the ID `old_id`.
    fn record_promotion(
        &mut self,
        at: Time,
        node: NodeNo,
        old_id: NodeIx,
        basis: PromotionBasis,
        state: &ObservedState,
        report: &mut Report,
    ) {
        let view = state.view.node(node);
        let old_master = state.view.named(old_id);
        let is_old_master_alive =
            old_master.is_some_and(|old| state.view.node(old).is_responsive());

        // An election against a failed master is automatic even if a command is pending.
        let command = self.commands.of(node).take();
        let is_elected = basis != PromotionBasis::Takeover;
        let is_automatic = is_elected && view.marks_failed(old_id);
        let is_manual = !is_automatic && command.is_some();
        let is_coordinated =
            is_manual && command == Some(AdminCommand::FailOver) && is_old_master_alive;

        let promotion = Promotion {
            at,
            winner: node,
            old_master,
            is_automatic,
            is_coordinated,
            was_empty: state.ownership.lacks_data(node, old_id, &state.view),
            was_cut_off_from_copy: is_cut_off_from_copy(state, node, old_id, at),
            old_master_started: old_master.map_or(at, |old| self.started.get(old)),
        };
        self.promotions.push(promotion);
        if is_automatic {
            report.checked(Invariant::FailoverCompletes);
        }

        // Remember the new roles, and retire any CLUSTER FAILOVER that the shard was waiting for.
        let Some(winner_id) = view.id() else { return };
        let Some(shard) = state.ownership.shard(old_id) else { return };
        self.replaced.remove(&winner_id);
        self.replaced.insert(old_id);
        self.accepted.remove(&shard);
        self.shards.insert(
            shard,
            ShardFailover { winner: winner_id, old_master: old_id, must_not_revert: is_manual },
        );

        self.check_flapping(shard, &promotion, state, report);
    }

    /// Counts a promotion, and reports a shard that has had too many since the last disturbance.
    fn check_flapping(
        &mut self,
        shard: ShardNo,
        promotion: &Promotion,
        state: &ObservedState,
        report: &mut Report,
    ) {
        let Promotion { at, winner, old_master, .. } = *promotion;
        // A degraded master may time out at any moment.
        if old_master.is_some_and(|old| state.faults.is_degraded(old)) {
            report.exempt(Exemption::DegradedMaster);
            return;
        }

        let count = self.promotion_counts.entry(shard).or_default();
        *count += 1;

        // Concurrent elections can promote each node of a shard once.
        let shard_nodes =
            state.view.nodes().filter(|&(node, _)| state.ownership.has_copy(node, shard, at));
        let limit = shard_nodes.count().max(2);
        if *count > limit {
            let nodes = old_master.into_iter().chain([winner]).collect();
            report.add_outcome(ViolationKind::RepeatedFailovers, at, nodes);
        }
    }

    /// Returns true if a replica executed CLUSTER REPLICATE during `period`.
    pub(super) fn was_reassigned(&self, replica: NodeNo, period: Range<Time>) -> bool {
        self.reassignments.iter().any(|(at, node)| *node == replica && period.contains(at))
    }

    pub(super) fn was_replaced(&self, id: NodeIx) -> bool {
        self.replaced.contains(&id)
    }

    /// Returns true if `master` won its shard's last failover, and the old master is out of reach.
    pub(super) fn is_old_master_down(&self, master: NodeIx, core: &HealthyCore<'_>) -> bool {
        let Some(member) = core.member(master) else { return false };
        self.shards.values().any(|failover| {
            failover.winner == master && member.view.marks_failed(failover.old_master)
        })
    }

    /// Checks that each accepted CLUSTER FAILOVER has happened and was not reverted.
    pub(super) fn check_manual_failovers(
        &self,
        core: &HealthyCore<'_>,
        deadline: Time,
        report: &mut Report,
    ) {
        for (&shard, failover) in self.shards.iter().filter(|(_, last)| last.must_not_revert) {
            let Some(winner) = core.member(failover.winner) else { continue };
            report.checked(Invariant::NoOwnershipRollback);

            // The old master may have joined another shard, and have been promoted there.
            let is_old_master_back = core.masters.contains(&failover.old_master)
                && core.state.ownership.shard(failover.old_master) == Some(shard);
            if is_old_master_back && !core.masters.contains(&winner.id) {
                let slots = core.state.ownership.slots_of(failover.old_master);
                let witness = slots.first().map(|&(first, _)| first);
                let nodes = vec![winner.node];
                report.add_for_slot(ViolationKind::FailoverReverted, deadline, nodes, witness);
            }
        }

        // A promotion removes its shard from `accepted`, so these failovers have not happened.
        for replica in self.accepted.values().filter_map(|&id| core.member(id)) {
            let NodeRole::Replica(Some(master)) = replica.view.role() else { continue };
            if core.contains(master) && core.has_quorum() {
                let nodes = vec![replica.node];
                report.add_outcome(ViolationKind::AcceptedFailoverMissing, deadline, nodes);
            }
        }
    }
}

/// Returns true if a fault separates `node` from a running node that has the data of `master`.
fn is_cut_off_from_copy(state: &ObservedState, node: NodeNo, master: NodeIx, at: Time) -> bool {
    let Some(shard) = state.ownership.shard(master) else { return false };
    state.view.nodes().any(|(peer, view)| {
        peer != node
            && view.is_running()
            && !state.faults.is_connected(node, peer)
            && state.ownership.has_copy(peer, shard, at)
    })
}
