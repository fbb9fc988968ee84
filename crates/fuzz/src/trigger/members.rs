//! Detects the triggers that concern restarts, roles, failure detection and membership.

use std::collections::{BTreeMap, BTreeSet};

use crate::trigger::IssueTrigger as Trigger;
use crate::trigger::history::DetectorContext;
use crate::trigger::quorum::{
    flags_as_failing, has_wrong_master_set, is_down_without_failover, is_slot_owner,
    keeps_stale_fail, lacks_quorum_of_outdated_set, master_count, misses_successor,
    serves_with_wrong_quorum,
};
use sim_core::{NodeIx, Owners, Span, Time, majority};
use sim_engine::{Fault, NodeNo, RecordPayload};
use sim_node::{AdminCommand, Coverage, Epoch, FailEvidence, NodeRole, Notice};

/// How long a forgotten node stays blacklisted (§2.9).
const BLACKLIST_TTL: Span = Span::secs(60);
/// How long a restarted master takes to load its data and begin serving (§6.6), with a margin.
const STARTUP_TIME: Span = Span::secs(3);

#[derive(Debug, Clone, Default)]
struct MemberState {
    started_at: Option<Time>,
    /// The last time at which a process of the node finished loading its data at startup.
    loaded_at: Option<Time>,
    /// The time of the latest completed sync with the master.
    synced_at: Option<Time>,
    /// The slot map and config epoch with which the previous process ended.
    config_before_restart: Option<(Owners<NodeIx>, Epoch)>,
    /// True once the process has been in the `ok` state while it knew all masters.
    has_been_ok: bool,
    /// True if the node has been a master since it first knew a peer.
    was_master: bool,
    was_promoted: bool,
    was_powered_off: bool,
    has_changed_address: bool,
    /// True if CLUSTER REPLICATE has taken away the node's last replica.
    has_lost_replica_to_command: bool,
    former_ids: BTreeSet<NodeIx>,
    /// The peers to which CLUSTER SETSLOT on this node has given a slot while they claimed none.
    slotless_assignees: BTreeSet<NodeIx>,
    /// The time at which the node removed each peer that an administrator wanted forgotten.
    forgotten_at: BTreeMap<NodeIx, Time>,
    /// The failed masters whose FAIL broadcast could not reach this node.
    missed_fail_broadcasts: BTreeSet<NodeIx>,
    /// The peers that an earlier process had marked as FAIL when it ended.
    fail_flags_before_restart: BTreeSet<NodeIx>,
}

pub(super) struct MemberHistory {
    nodes: Vec<MemberState>,
    /// The nodes that were named in a CLUSTER FORGET.
    forget_targets: BTreeSet<NodeIx>,
    /// True once any node has been in a minority or has stalled.
    was_disrupted: bool,
    /// The last time at which network paths were restored.
    healed_at: Option<Time>,
}

impl MemberHistory {
    pub(super) fn new(size: usize) -> MemberHistory {
        let nodes = vec![MemberState::default(); size];
        MemberHistory {
            nodes,
            forget_targets: BTreeSet::new(),
            was_disrupted: false,
            healed_at: None,
        }
    }

    /// Examines a fault, or the start or end of a process.
    pub(super) fn on_process_event(
        &mut self,
        cluster: &mut DetectorContext,
        event: &RecordPayload<'_>,
    ) {
        match *event {
            RecordPayload::Started { node, .. } => {
                let state = &mut self.nodes[node.index()];
                state.started_at = Some(cluster.now);
                state.has_been_ok = false;
                if state.has_changed_address {
                    cluster.fire_cluster_wide(Trigger::AddressChanges);
                }
            }
            RecordPayload::Exited { node, .. } if cluster.node(node).has_initial_view => {
                let view = cluster.view.node(node);
                let state = &mut self.nodes[node.index()];
                state.config_before_restart = Some((view.slots().clone(), view.config_epoch()));
                state
                    .fail_flags_before_restart
                    .extend(view.known().filter(|&peer| view.marks_failed(peer)));
            }
            RecordPayload::Fault(fault) => self.on_fault(cluster, fault),
            _ => {}
        }
    }

    fn on_fault(&mut self, cluster: &mut DetectorContext, fault: &Fault) {
        match *fault {
            Fault::PowerOff(node) => self.nodes[node.index()].was_powered_off = true,
            Fault::Move(node, _) => {
                self.nodes[node.index()].has_changed_address = true;
                if self.nodes.iter().filter(|state| state.has_changed_address).count() > 1 {
                    cluster.fire_cluster_wide(Trigger::SeveralAddressesChange);
                }
            }
            Fault::Heal | Fault::Mend(_) => {
                self.healed_at = Some(cluster.now);
                if cluster.all_nodes().any(|node| serves_with_wrong_quorum(cluster, node)) {
                    cluster.fire_cluster_wide(Trigger::OutdatedMasterSet);
                }
            }
            Fault::Clock(..) | Fault::ClockJump(..) => {
                cluster.fire_cluster_wide(Trigger::ClockJumps)
            }
            _ => {}
        }
    }

    /// Updates the membership history of `node` from a notice, and records the known weaknesses
    /// that it triggers. A process's first batch of notices, up to `EndOfBatch`, is its initial view.
    pub(super) fn on_notice(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        notice: &Notice,
    ) {
        let state = &mut self.nodes[node.index()];
        let view = cluster.view.node(node);
        let has_initial_view = cluster.node(node).has_initial_view;
        if has_initial_view && !state.was_master {
            state.was_master = view.role() == NodeRole::Master && view.known().len() > 0;
        }

        match *notice {
            Notice::OwnId(id) if view.id().is_some_and(|old| old != id) => {
                state.former_ids.extend(view.id());
                state.config_before_restart = None;
                state.forgotten_at.clear();
                cluster.fire_cluster_wide(Trigger::IdChanges);
            }
            Notice::EndOfBatch if !has_initial_view => self.on_initial_view(cluster, node),
            Notice::State { ok: true, reason: Coverage::Served { masters, .. } } => {
                let knows_all_masters = masters as usize >= cluster.slot_owners().len();
                if knows_all_masters {
                    state.has_been_ok = true;
                }
            }
            Notice::State { reason: Coverage::Minority { .. }, .. } | Notice::Stalled(_) => {
                self.was_disrupted = true;
            }
            Notice::AdminCommandSucceeded(AdminCommand::Reset) => state.has_been_ok = false,
            Notice::AdminCommandSucceeded(AdminCommand::SetSlotNode(_, target))
                if !is_slot_owner(cluster, target) =>
            {
                state.slotless_assignees.insert(target);
            }
            Notice::Slots { to: Some(owner), .. } if view.id() == Some(owner) => {
                let has_restarted_alone =
                    cluster.node(node).is_restarted && view.known().len() == 0;
                if has_restarted_alone {
                    cluster.fire_cluster_wide(Trigger::LoneNodeClaimsSlots);
                }
            }
            Notice::Serving => state.loaded_at = Some(cluster.now),
            Notice::NodeAdded(peer) => self.on_peer_added(cluster, node, peer),
            Notice::MasterLink { up: true } => {
                state.synced_at = Some(cluster.now);
                if has_initial_view && self.has_master_left_address(cluster, node) {
                    cluster.fire(Trigger::SyncsFromWrongNode, node);
                }
            }
            _ if has_initial_view => self.on_notice_after_initial_view(cluster, node, notice),
            _ => {}
        }
    }

    /// Examines the notices that only count once `node` has published its initial view.
    fn on_notice_after_initial_view(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        notice: &Notice,
    ) {
        let view = cluster.view.node(node);
        match *notice {
            Notice::Loaded if self.has_master_restarted_since_sync(cluster, node) => {
                cluster.fire(Trigger::RestartLosesData, node);
            }
            Notice::AdminCommandReceived(AdminCommand::Forget(peer)) => {
                self.forget_targets.insert(peer);
                let is_actual_owner = cluster
                    .view
                    .named(peer)
                    .is_some_and(|peer| cluster.slot_owners().contains(&peer));
                if view.owns_slots(peer) || is_actual_owner {
                    cluster.fire_cluster_wide(Trigger::OwnerForgotten);
                }
            }
            Notice::Forgotten(peer) if self.forget_targets.contains(&peer) => {
                self.nodes[node.index()].forgotten_at.insert(peer, cluster.now);
                if view.owns_slots(peer) {
                    cluster.fire_cluster_wide(Trigger::OwnerForgotten);
                }
            }
            Notice::AdminCommandSucceeded(AdminCommand::Replicate) => {
                // The view still has the previous master.
                if let Some(id) = cluster.master_of(node)
                    && let Some(master) = cluster.view.named(id)
                    && replica_count(cluster, id) == 1
                {
                    self.nodes[master.index()].has_lost_replica_to_command = true;
                }
            }
            Notice::Promoted { .. } => self.on_promotion(cluster, node),
            Notice::ReplicaMigrated { from, .. } => {
                let reaches_old_master = view.master_link()
                    && cluster.view.named(from).is_some_and(|old| cluster.are_connected(node, old));
                if !reaches_old_master {
                    cluster.fire(Trigger::ReplicaLeavesDeadMaster, node);
                }
            }
            Notice::Pfail { .. } if cluster.slot_owners().len() == 1 => {
                cluster.fire_cluster_wide(Trigger::OnlyMasterFlagsPfail);
            }
            Notice::Fail { peer: about, evidence } => self.on_fail(cluster, node, about, evidence),
            Notice::FailCleared(peer)
                if cluster.master_of(node) == Some(peer) && is_in_minority(cluster, peer) =>
            {
                cluster.fire(Trigger::ReplicaClearsFail, node);
            }
            Notice::Role { node: of, role } => self.on_role_change(cluster, node, of, role),
            Notice::ConfigEpoch { node: of, epoch } if epoch < view.config_epoch_of(of) => {
                cluster.fire_cluster_wide(Trigger::StaleMessage);
            }
            _ => {}
        }
    }

    /// Checks whether `node` has added itself, or a peer that it had forgotten, and why.
    fn on_peer_added(&mut self, cluster: &mut DetectorContext, node: NodeNo, peer: NodeIx) {
        let state = &mut self.nodes[node.index()];
        if state.former_ids.contains(&peer) && !state.has_changed_address {
            cluster.fire_cluster_wide(Trigger::AddsOwnFormerId);
        }
        let Some(forgotten_at) = state.forgotten_at.remove(&peer) else { return };

        if !cluster.node(node).has_initial_view && state.was_powered_off {
            // The peer comes from nodes.conf, so the blacklist plays no part.
            cluster.fire_cluster_wide(Trigger::ConfigRolledBack);
            return;
        }

        let has_restarted = state.started_at.is_some_and(|started| started >= forgotten_at);
        let has_ban_expired = cluster.now.since(forgotten_at) >= BLACKLIST_TTL;
        if has_restarted {
            cluster.fire_cluster_wide(Trigger::ForgetLostInRestart);
        }
        if has_restarted || has_ban_expired {
            cluster.fire_cluster_wide(Trigger::ForgetIncomplete);
        }
    }

    fn on_promotion(&mut self, cluster: &mut DetectorContext, node: NodeNo) {
        self.nodes[node.index()].was_promoted = true;

        if cluster.view.node(node).id().is_some_and(|id| self.forget_targets.contains(&id)) {
            cluster.fire_cluster_wide(Trigger::OwnerForgotten);
        }
        if self.has_outdated_quorum(cluster, node) {
            cluster.fire_cluster_wide(Trigger::OutdatedMasterSet);
        }
    }

    /// Returns true if the master of `replica` has lost its ID, has stopped or has moved.
    fn has_master_left_address(&self, cluster: &DetectorContext, replica: NodeNo) -> bool {
        let Some(master_id) = cluster.master_of(replica) else { return false };
        let Some(master) = cluster.view.named(master_id) else { return true };
        !cluster.view.node(master).is_running() || self.nodes[master.index()].has_changed_address
    }

    /// Returns true if the master of `replica` has restarted as a master since their last sync.
    fn has_master_restarted_since_sync(&self, cluster: &DetectorContext, replica: NodeNo) -> bool {
        let Some(master_id) = cluster.master_of(replica) else { return false };
        let Some(master) = cluster.view.named(master_id) else { return false };

        let master_state = &self.nodes[master.index()];
        cluster.node(master).is_restarted
            && master_state.started_at > self.nodes[replica.index()].synced_at
            && !master_state.was_promoted
    }

    /// Fires the triggers that describe the final state of the responsive nodes.
    pub(super) fn finish(&self, cluster: &mut DetectorContext) {
        let owners = cluster.slot_owners();
        for node in cluster.all_nodes() {
            if !cluster.is_up(node) {
                continue;
            }
            let Some(id) = cluster.view.node(node).id() else { continue };

            self.check_final_failure_flags(cluster, node);
            self.check_final_membership(cluster, node, id);
            self.check_final_role(cluster, node);
            if owners.contains(&node) {
                self.check_final_owner(cluster, node, id, &owners);
            }
        }
    }

    /// Checks for a master that has restarted at any time, and has no replica whose full resync would
    /// show a loss. A promise is checked at the end of a run, so the restart may be long past.
    pub(super) fn check_earlier_restarts(&self, cluster: &mut DetectorContext) {
        for owner in cluster.slot_owners() {
            let Some(id) = cluster.view.node(owner).id() else { continue };
            let has_replica =
                cluster.responsive_nodes().any(|peer| cluster.master_of(peer) == Some(id));
            let has_restarted_as_master =
                cluster.node(owner).is_restarted && !self.nodes[owner.index()].was_promoted;
            if has_restarted_as_master && !has_replica {
                cluster.fire(Trigger::RestartLosesData, owner);
            }
        }
    }

    /// Checks for PFAIL and FAIL flags that are missing or stale at the end of the run.
    fn check_final_failure_flags(&self, cluster: &mut DetectorContext, node: NodeNo) {
        let state = &self.nodes[node.index()];
        for &failed in &state.missed_fail_broadcasts {
            let has_slots = cluster.view.node(node).owns_slots(failed);
            let trigger = if has_slots {
                Trigger::MissedFailBroadcast
            } else {
                Trigger::MissedFailWithoutSlots
            };
            cluster.fire_cluster_wide(trigger);

            let is_reachable =
                cluster.view.named(failed).is_some_and(|peer| cluster.are_connected(node, peer));
            if cluster.master_of(node) == Some(failed)
                && is_reachable
                && is_in_minority(cluster, failed)
            {
                cluster.fire(Trigger::ReplicaMissesFail, node);
            }
        }
        let view = cluster.view.node(node);
        if state
            .fail_flags_before_restart
            .iter()
            .any(|&peer| view.suspects(peer) && !view.owns_slots(peer))
        {
            cluster.fire_cluster_wide(Trigger::MissedFailWithoutSlots);
        }
        if state.was_powered_off
            && cluster.responsive_nodes().any(|peer| flags_as_failing(cluster, peer, node))
        {
            cluster.fire_cluster_wide(Trigger::FlaggedAfterReboot);
        }
        if is_down_without_failover(cluster, node) {
            cluster.fire(Trigger::PartialPartition, node);
        }
        if misses_successor(cluster, node) {
            cluster.fire(Trigger::SuccessorUnreachable, node);
        }
        if keeps_stale_fail(cluster, node) {
            cluster.fire(Trigger::FailNotCleared, node);
        }
    }

    /// Records a trigger for each way in which `node`, whose ID is `id`, finally disagrees with
    /// its peers about the members of the cluster.
    fn check_final_membership(&self, cluster: &mut DetectorContext, node: NodeNo, id: NodeIx) {
        let view = cluster.view.node(node);
        let is_one_sided = cluster.responsive_nodes().any(|peer| {
            let peer_view = cluster.view.node(peer);
            let knows_peer =
                peer_view.id().is_some_and(|peer_id| peer_id != id && view.knows(peer_id));
            knows_peer && !peer_view.knows(id)
        });
        let has_missed_forget = self.nodes[node.index()].forgotten_at.is_empty()
            && self.forget_targets.iter().any(|&peer| peer != id && view.knows(peer));

        if is_one_sided {
            cluster.fire_cluster_wide(Trigger::OneSidedMembership);
        }
        if has_missed_forget {
            cluster.fire_cluster_wide(Trigger::ForgetIncomplete);
        }
        if serves_with_wrong_quorum(cluster, node) {
            cluster.fire_cluster_wide(Trigger::OutdatedMasterSet);
        }
    }

    /// Checks for a replica that cannot sync with its master, and for a master that has just restarted.
    fn check_final_role(&self, cluster: &mut DetectorContext, node: NodeNo) {
        // The master may have lost its slots, or gained this replica, after it failed.
        if cluster.follows_failed_empty_master(node) {
            cluster.fire(Trigger::EmptyMasterFails, node);
        }
        if cluster.view.node(node).sync_failure().is_some_and(|reason| !reason.is_authentication())
        {
            cluster.fire(Trigger::RdbUnreadable, node);
        }

        let state = &self.nodes[node.index()];
        // A write that the file lacks is only found to be lost once the file is loaded.
        let back_at = state.started_at.max(state.loaded_at);
        let has_just_restarted = cluster.node(node).is_restarted
            && back_at.is_some_and(|started| cluster.now.since(started) <= STARTUP_TIME);
        if has_just_restarted && !cluster.is_replica(node) && !state.was_promoted {
            cluster.fire(Trigger::RestartLosesData, node);
        }
    }

    /// Records a trigger if the master `owner`, whose ID is `id`, ends up without a reachable
    /// replica, or has forgotten a master that still owns slots.
    fn check_final_owner(
        &self,
        cluster: &mut DetectorContext,
        owner: NodeNo,
        id: NodeIx,
        owners: &[NodeNo],
    ) {
        let has_replica = cluster
            .responsive_nodes()
            .any(|peer| cluster.master_of(peer) == Some(id) && !cluster.are_cut(peer, owner));
        if !has_replica {
            cluster.fire_cluster_wide(Trigger::OrphanedMaster);
        }
        if self.nodes[owner.index()].has_lost_replica_to_command && replica_count(cluster, id) == 0
        {
            cluster.fire(Trigger::LastReplicaReassigned, owner);
        }
        let assignees = &self.nodes[owner.index()].slotless_assignees;
        if lacks_quorum_of_outdated_set(cluster, owner, assignees) {
            cluster.fire_cluster_wide(Trigger::OutdatedQuorumTooLarge);
        }

        for &forgotten in self.nodes[owner.index()].forgotten_at.keys() {
            let Some(peer) = cluster.view.named(forgotten) else { continue };
            if !owners.contains(&peer) {
                continue;
            }
            if !cluster.is_up(peer) {
                cluster.fire(Trigger::DeadOwnerForgotten, peer);
            } else if self.nodes[peer.index()].was_promoted {
                cluster.fire(Trigger::WinnerForgotten, peer);
            }
        }
    }

    /// Examines the view with which a process has started.
    fn on_initial_view(&mut self, cluster: &mut DetectorContext, node: NodeNo) {
        let is_master = !cluster.is_replica(node);
        let state = &mut self.nodes[node.index()];
        state.was_promoted = false;

        if let Some((old_slots, old_epoch)) = state.config_before_restart.take() {
            let view = cluster.view.node(node);
            let has_lost_epoch = is_master && view.config_epoch() < old_epoch;
            if old_slots != *view.slots() || has_lost_epoch {
                cluster.fire_cluster_wide(Trigger::ConfigRolledBack);
            }
        }

        if is_master && cluster.node(node).is_restarted {
            on_master_restart(cluster, node);
        }
    }

    /// Returns true if a partition has left `node` with the wrong set of masters. The view stays
    /// outdated for a moment after the partition heals.
    fn has_outdated_quorum(&self, cluster: &DetectorContext, node: NodeNo) -> bool {
        let counted = cluster.view.node(node).voters().len();
        let has_small_quorum = majority(counted) < majority(cluster.slot_owners().len());
        let timeout = cluster.view.node(node).node_timeout().span();
        let has_just_healed = self.healed_at.is_some_and(|at| cluster.now.since(at) <= timeout);
        has_wrong_master_set(cluster, node) || (has_just_healed && has_small_quorum)
    }

    /// Examines the moment at which `node` marks `failed` as FAIL.
    fn on_fail(
        &mut self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        failed: NodeIx,
        evidence: FailEvidence,
    ) {
        if cluster.master_of(node) == Some(failed) && !cluster.view.node(node).owns_slots(failed) {
            cluster.fire(Trigger::EmptyMasterFails, node);
        }

        if let FailEvidence::Majority { needed, .. } = evidence {
            self.check_quorum(cluster, node, failed, needed as usize);
            self.record_missed_broadcast(cluster, node, failed);
        }
        self.nodes[node.index()].missed_fail_broadcasts.remove(&failed);
    }

    /// Records the known weaknesses that are triggered when `node` marks `failed` as FAIL on the
    /// basis of `quorum` failure reports.
    fn check_quorum(
        &self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        failed: NodeIx,
        quorum: usize,
    ) {
        if self.counts_slotless_report(cluster, node, failed) {
            cluster.fire_cluster_wide(Trigger::SlotlessReport);
        }

        let is_new_node = !self.nodes[node.index()].has_been_ok;
        if is_new_node && quorum < majority(master_count(cluster)) {
            cluster.fire_cluster_wide(Trigger::NewNodeMarksFail);
        }
        if self.has_outdated_quorum(cluster, node) {
            cluster.fire_cluster_wide(Trigger::OutdatedMasterSet);
        }

        // The node is marked as FAIL although it is reachable, after an earlier stall or minority.
        if self.was_disrupted
            && let Some(failed_node) = cluster.view.named(failed)
            && cluster.reaches_owners_and_observer(failed_node, node)
        {
            cluster.fire_cluster_wide(Trigger::HealthyNodeMarkedFail);
        }
    }

    /// Returns true if `node` counts a report from a current or former master that has no slots.
    fn counts_slotless_report(
        &self,
        cluster: &DetectorContext,
        node: NodeNo,
        failed: NodeIx,
    ) -> bool {
        let owners = cluster.slot_owners();
        let is_slotless = |reporter: NodeNo| {
            !owners.contains(&reporter) && self.nodes[reporter.index()].was_master
        };

        // A master also counts its own suspicion.
        if !cluster.is_replica(node) && is_slotless(node) {
            return true;
        }
        let view = cluster.view.node(node);
        view.reporters(failed).filter_map(|id| cluster.view.named(id)).any(is_slotless)
    }

    /// Records the peers that the FAIL broadcast from `sender` does not reach at once.
    fn record_missed_broadcast(
        &mut self,
        cluster: &DetectorContext,
        sender: NodeNo,
        failed: NodeIx,
    ) {
        let failed_node = cluster.view.named(failed);
        for peer in cluster.all_nodes().filter(|&peer| Some(peer) != failed_node) {
            if !cluster.can_deliver(sender, peer) && !cluster.view.node(peer).marks_failed(failed) {
                self.nodes[peer.index()].missed_fail_broadcasts.insert(failed);
            }
        }
    }

    /// Examines a change to the role of `subject_id` in the view of `node`.
    fn on_role_change(
        &self,
        cluster: &mut DetectorContext,
        node: NodeNo,
        subject_id: NodeIx,
        role: NodeRole,
    ) {
        let Some(subject) = cluster.view.named(subject_id) else { return };

        // Either the node starts to follow a replica, or its master becomes one.
        let follows_replica = match role {
            NodeRole::Replica(Some(master)) if subject == node => cluster.is_replica_id(master),
            NodeRole::Replica(_) => cluster.master_of(node) == Some(subject_id),
            NodeRole::Master | NodeRole::Unknown => false,
        };
        if follows_replica {
            cluster.fire(Trigger::FollowsReplica, node);
        }

        // Only a definite change to the known role of a peer can be compared with its actual role.
        let was_known = cluster.view.node(node).role_of(subject_id) != NodeRole::Unknown;
        let is_definite = matches!(role, NodeRole::Master | NodeRole::Replica(Some(_)));
        if subject == node || !was_known || !is_definite || !cluster.node(subject).has_initial_view
        {
            return;
        }

        if role != cluster.view.node(subject).role() {
            cluster.fire_cluster_wide(Trigger::StaleMessage);
            if role == NodeRole::Master && self.nodes[subject.index()].was_promoted {
                cluster.fire_cluster_wide(Trigger::SuccessorSeenAsMaster);
            }
        }
    }
}

/// Examines a node that has restarted as a master.
fn on_master_restart(cluster: &mut DetectorContext, master: NodeNo) {
    cluster.fire(Trigger::MasterRestarts, master);
    let view = cluster.view.node(master);
    let Some(id) = view.id() else { return };

    // The shard's data is with the successor, so its promotion can still explain a loss.
    if cluster.is_replaced(master) {
        let is_claimed = |slot| {
            let mut peers = cluster.responsive_nodes().filter(|&peer| peer != master);
            peers.any(|peer| {
                let peer_view = cluster.view.node(peer);
                peer_view.slots().owner(slot) == peer_view.id()
            })
        };
        if view.slots().runs().iter().any(|run| run.owner == id && !is_claimed(run.first)) {
            cluster.fire(Trigger::RestartWithoutSuccessor, master);
        }
        return;
    }

    cluster.drop_promotion_triggers(master);
    let is_marked_failed = cluster.responsive_nodes().any(|peer| {
        cluster.master_of(peer) == Some(id) && cluster.view.node(peer).marks_failed(id)
    });
    if is_marked_failed {
        cluster.fire(Trigger::RestartAfterFail, master);
    }
}

/// Returns the number of nodes that follow `master`, including those that are down.
fn replica_count(cluster: &DetectorContext, master: NodeIx) -> usize {
    cluster.all_nodes().filter(|&node| cluster.master_of(node) == Some(master)).count()
}

/// Returns true if `master` has slots, and is cut off from a majority of the masters that have any.
fn is_in_minority(cluster: &DetectorContext, master: NodeIx) -> bool {
    let Some(master) = cluster.view.named(master) else { return false };
    let owners = cluster.slot_owners();
    let cut_off = owners.iter().filter(|&&owner| cluster.are_cut(master, owner)).count();
    owners.contains(&master) && cut_off >= majority(owners.len())
}
