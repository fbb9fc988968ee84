//! Collects the changes that matter to clients from the records of a run.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::network::NodeNo;
use crate::service::majority::{MinorityPeriod, UnresponsiveMaster};
use crate::service::replay::{ReplayDetail, replay};
use crate::service::{FailoverVeto, ServiceHistory, ServiceRecord};
use crate::world::observe::{LONG_STALL, ServiceUpdate};
use crate::world::{Fault, Observer, RecordPayload, Subscription, View, WorldRecord};
use sim_core::{Ids, NodeIx, SharedSort, Slot, SlotSet, Time};
use sim_node::{Access, AdminCommand, Admission, Epoch, NodeRole, Notice, SlotRoute};

/// An observer from which the [`ServiceRecord`] is built.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceLog {
    pub(super) changes: Vec<(Time, ServiceChange)>,
    /// The node that has or had each ID.
    pub(super) names: BTreeMap<NodeIx, NodeNo>,
    nodes: Vec<NodeServiceState>,
    has_claims: bool,
    has_total_loss: bool,
    pub(super) is_partial: bool,
    /// The first fault or failover command after a slot was assigned.
    pub(super) first_disturbance: Option<Time>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ServiceChange {
    Node(NodeNo, NodeServiceChange),
    /// A node starts or ceases to consider itself the owner of a slot range.
    Claim {
        node: NodeNo,
        first: Slot,
        last: Slot,
        is_owner: bool,
    },
    /// A node drops the owner of a slot range, or learns of one again.
    Unassigned {
        node: NodeNo,
        first: Slot,
        last: Slot,
        is_unassigned: bool,
    },
    Route(NodeNo, Slot, Option<SlotRoute>),
    Network(Box<Fault>),
    Promoted {
        new: NodeNo,
        old_master: NodeNo,
        /// The last time at which the new master finished a sync.
        synced_at: Time,
        /// The master in that sync.
        synced_with: Option<NodeNo>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeServiceChange {
    Stopped,
    Admission {
        access: Access,
        pauses_writes: bool,
    },
    Frozen(bool),
    Blocked(bool),
    /// See [`UnresponsiveMaster`].
    Avoided(bool),
    /// See `ServingNode::has_handed_over`.
    HandedOver(bool),
    AddressChanged(SocketAddr),
    Epoch(Epoch),
    Veto(Option<FailoverVeto>),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct NodeServiceState {
    name: Option<NodeIx>,
    admission: Option<Admission>,
    /// The index of the change that began the current stall.
    stall: Option<usize>,
    master: Option<NodeIx>,
    has_handed_over: bool,
    has_unassigned: bool,
    nofailover: bool,
    has_stale_data: bool,
    synced_at: Time,
    synced_with: Option<NodeIx>,
    /// The setting that keeps this node's replicas from replacing it.
    veto: Option<FailoverVeto>,
}

impl ServiceLog {
    /// Returns the record of a run that ends at `end`.
    #[must_use]
    pub fn to_record(&self, end: Time) -> ServiceRecord {
        self.to_record_without(end, &[])
    }

    /// Like [`Self::to_record`], but clients on the majority side also avoid the `silent` masters.
    #[must_use]
    pub fn to_record_without(&self, end: Time, silent: &[UnresponsiveMaster]) -> ServiceRecord {
        let (mut record, periods) = replay(self, end, ReplayDetail::Full, Vec::new());
        if periods.is_empty() && silent.is_empty() {
            return record;
        }

        let mut followed = MinorityPeriod::retain_harmful(periods, &record);
        for period in &mut followed {
            period.follow_takeovers(silent);
        }
        let (majority, _) =
            replay(&self.excluding_masters(silent), end, ReplayDetail::ClientsOnly, followed);
        // A master that is avoided from the beginning does not prolong the startup.
        let majority = ServiceHistory { start: record.clients.start, ..majority.clients };
        record.majority = Some(majority).filter(|majority| *majority != record.clients);
        record
    }

    /// Returns a copy of the log in which no client reaches the `silent` masters.
    fn excluding_masters(&self, silent: &[UnresponsiveMaster]) -> ServiceLog {
        let mut log = self.clone();
        for master in silent {
            log.push(master.from, master.node, NodeServiceChange::Avoided(true));
            if let Some(to) = master.to {
                log.push(to, master.node, NodeServiceChange::Avoided(false));
            }
        }
        log.changes.shared_sort_by_key(|(at, _)| *at);
        log
    }

    /// Returns only [`ServiceRecord::clients`], which costs less.
    #[must_use]
    pub fn clients(&self, end: Time) -> ServiceHistory {
        let (record, _) = replay(self, end, ReplayDetail::ClientsOnly, Vec::new());
        record.clients
    }

    /// Processes a record of the run.
    #[inline]
    pub fn apply(&mut self, at: Time, payload: &RecordPayload<'_>) {
        match *payload {
            RecordPayload::Notice { node, notice } => self.record_notice(at, node, notice),
            RecordPayload::Service(node, ServiceUpdate::Admission(admission)) => {
                self.record_admission(at, node, admission);
            }
            RecordPayload::Service(node, ServiceUpdate::Blocked) => self.begin_stall(at, node),
            RecordPayload::Service(node, ServiceUpdate::Unblocked) => self.end_stall(at, node),
            RecordPayload::Service(_, ServiceUpdate::Unobservable) => self.is_partial = true,
            RecordPayload::Crashed { node } | RecordPayload::Exited { node, .. } => {
                self.stop(at, node);
            }
            RecordPayload::Fault(fault) => self.record_fault(at, fault),
            _ => {}
        }
    }

    /// Returns the slots that a running node is migrating or importing.
    #[must_use]
    pub fn open_slots(&self) -> SlotSet {
        let admissions = self.nodes.iter().filter_map(|node| node.admission.as_ref());
        let routes = admissions.flat_map(|admission| &admission.open_slots);
        routes.filter(|(_, route)| *route != SlotRoute::Trimming).map(|&(slot, _)| slot).collect()
    }

    pub(super) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the nodes that have run in cluster mode.
    pub(super) fn members(&self) -> Vec<NodeNo> {
        let nodes = (0..).map(NodeNo).zip(&self.nodes);
        nodes.filter(|(_, state)| state.name.is_some()).map(|(node, _)| node).collect()
    }

    fn node(&mut self, node: NodeNo) -> &mut NodeServiceState {
        if node.index() >= self.nodes.len() {
            self.nodes.resize_with(node.index() + 1, NodeServiceState::default);
        }
        &mut self.nodes[node.index()]
    }

    fn push(&mut self, at: Time, node: NodeNo, change: NodeServiceChange) {
        self.changes.push((at, ServiceChange::Node(node, change)));
    }

    fn note_disturbance(&mut self, at: Time) {
        if self.has_claims {
            self.first_disturbance.get_or_insert(at);
        }
    }

    /// Logs a fault if it affects the clients' access to a node.
    fn record_fault(&mut self, at: Time, fault: &Fault) {
        // Partial packet loss is latency, and only matters if it replaces a total one.
        if let Fault::Loss(.., per_mille) = *fault {
            if per_mille >= 1_000 {
                self.has_total_loss = true;
            }
            if !self.has_total_loss {
                return;
            }
        }

        // Grow the node table, because the fault may name a node that has never run.
        if let Some(highest) = fault.nodes().into_iter().max() {
            self.node(highest);
        }

        match *fault {
            Fault::Pause(node) | Fault::Resume(node) => {
                let is_frozen = matches!(fault, Fault::Pause(_));
                self.push(at, node, NodeServiceChange::Frozen(is_frozen));
                self.note_disturbance(at);
            }
            Fault::Move(node, address) => {
                self.push(at, node, NodeServiceChange::AddressChanged(address))
            }
            Fault::Partition(_)
            | Fault::Heal
            | Fault::Cut(_)
            | Fault::Mend(_)
            | Fault::Loss(..) => {
                self.changes.push((at, ServiceChange::Network(Box::new(fault.clone()))));
                self.note_disturbance(at);
            }
            _ => {}
        }
    }

    fn stop(&mut self, at: Time, node: NodeNo) {
        self.note_disturbance(at);
        self.end_stall(at, node);
        if let Some(admission) = self.node(node).admission.take() {
            self.record_routes(at, node, &admission.open_slots, &[]);
        }
        self.push(at, node, NodeServiceChange::Stopped);
        self.set_master(at, node, None);
    }

    /// Logs a notice if it affects which node serves a slot, or whether a replica may fail over.
    fn record_notice(&mut self, at: Time, node: NodeNo, notice: Notice) {
        let own_id = self.node(node).name;
        match notice {
            Notice::OwnId(id) => self.record_identity(at, node, id),
            Notice::Slots { first, last, from, to } => {
                self.record_owner_change(at, node, (first, last), from, to)
            }
            Notice::ConfigEpoch { node: of, epoch } if Some(of) == own_id => {
                self.push(at, node, NodeServiceChange::Epoch(epoch));
            }
            Notice::Promoted { old_master, .. } => self.record_promotion(at, node, old_master),
            Notice::AdminCommandReceived(AdminCommand::ForceFailOver | AdminCommand::TakeOver) => {
                self.note_disturbance(at);
            }

            // The remaining notices determine whether a replica may replace its master.
            Notice::Role { node: of, role } if Some(of) == own_id => {
                let master = if let NodeRole::Replica(master) = role { master } else { None };
                self.set_master(at, node, master);
            }
            Notice::Settings(settings) => {
                self.node(node).nofailover = settings.replica_no_failover;
                self.update_veto(at, self.nodes[node.index()].master);
            }
            Notice::DataTooOld { .. } => self.set_has_stale_data(at, node, true),
            Notice::ElectionScheduled { .. } => self.set_has_stale_data(at, node, false),
            Notice::MasterLink { up: true } => {
                let state = self.node(node);
                state.synced_at = at;
                state.synced_with = state.master;
                self.set_has_stale_data(at, node, false);
            }
            _ => {}
        }
    }

    /// Records a node's ID and clears its claims, because the node's whole view follows.
    fn record_identity(&mut self, at: Time, node: NodeNo, id: NodeIx) {
        self.node(node).name = Some(id);
        self.names.insert(id, node);
        self.set_handed_over(at, node, false);

        let release =
            ServiceChange::Claim { node, first: Slot::FIRST, last: Slot::LAST, is_owner: false };
        self.changes.push((at, release));
    }

    /// Records a change to the slot table of `node`.
    fn record_owner_change(
        &mut self,
        at: Time,
        node: NodeNo,
        (first, last): (Slot, Slot),
        old_owner: Option<NodeIx>,
        new_owner: Option<NodeIx>,
    ) {
        let state = self.node(node);
        let was_owner = old_owner == state.name;
        let is_owner = new_owner == state.name;

        // Filling a gap only matters if the node has unassigned slots before.
        let is_unassigned = new_owner.is_none();
        let is_assigned_again = old_owner.is_none() && state.has_unassigned;
        if is_unassigned || is_assigned_again {
            state.has_unassigned = true;
            self.changes.push((at, ServiceChange::Unassigned { node, first, last, is_unassigned }));
        }

        if was_owner || is_owner {
            self.has_claims = true;
            let is_handed_over = !is_owner && new_owner.is_some();
            if is_handed_over {
                self.set_handed_over(at, node, true);
            }
            self.changes.push((at, ServiceChange::Claim { node, first, last, is_owner }));
        }
    }

    fn record_promotion(&mut self, at: Time, new: NodeNo, old_id: NodeIx) {
        let Some(&old_master) = self.names.get(&old_id) else { return };
        let synced_at = self.node(new).synced_at;
        let synced_with = self.node(new).synced_with.and_then(|id| self.names.get(&id).copied());
        self.changes
            .push((at, ServiceChange::Promoted { new, old_master, synced_at, synced_with }));
    }

    fn set_has_stale_data(&mut self, at: Time, replica: NodeNo, has_old_data: bool) {
        self.node(replica).has_stale_data = has_old_data;
        self.update_veto(at, self.nodes[replica.index()].master);
    }

    fn set_handed_over(&mut self, at: Time, node: NodeNo, has_handed_over: bool) {
        if self.node(node).has_handed_over != has_handed_over {
            self.node(node).has_handed_over = has_handed_over;
            self.push(at, node, NodeServiceChange::HandedOver(has_handed_over));
        }
    }

    fn set_master(&mut self, at: Time, node: NodeNo, master: Option<NodeIx>) {
        let state = self.node(node);
        state.has_stale_data = false;
        let previous = std::mem::replace(&mut state.master, master);
        self.update_veto(at, previous);
        self.update_veto(at, master);
    }

    /// Records whether settings keep all running replicas of a master from replacing it.
    fn update_veto(&mut self, at: Time, master: Option<NodeIx>) {
        let Some(&node) = master.and_then(|name| self.names.get(&name)) else { return };
        let replicas = self.nodes.iter().filter(|replica| replica.master == master);
        // `None` sorts first, so one eligible replica lifts the veto.
        let veto = replicas.map(NodeServiceState::own_veto).min().flatten();
        if self.node(node).veto != veto {
            self.node(node).veto = veto;
            self.push(at, node, NodeServiceChange::Veto(veto));
        }
    }

    /// Logs the differences from a node's previous admission state.
    fn record_admission(&mut self, at: Time, node: NodeNo, admission: &Admission) {
        let Admission { access, has_postponed_writes: pauses_writes, ref open_slots } = *admission;
        let previous = self.node(node).admission.replace(admission.clone());
        if previous.is_none() {
            // The replicas may have started before their master's ID was known.
            self.update_veto(at, self.nodes[node.index()].name);
        }

        let has_changed = previous
            .as_ref()
            .is_none_or(|old| old.access != access || old.has_postponed_writes != pauses_writes);
        if has_changed {
            self.push(at, node, NodeServiceChange::Admission { access, pauses_writes });
        }

        let previously_open = previous.map(|old| old.open_slots).unwrap_or_default();
        self.record_routes(at, node, &previously_open, open_slots);
    }

    /// Records the differences between two sorted lists of open slots.
    fn record_routes(
        &mut self,
        at: Time,
        node: NodeNo,
        old: &[(Slot, SlotRoute)],
        new: &[(Slot, SlotRoute)],
    ) {
        // Walk both lists in step. A slot that is only in the old list has been closed.
        let mut old = old.iter().peekable();
        for &(slot, route) in new {
            while let Some(&(closed, _)) = old.next_if(|(old_slot, _)| *old_slot < slot) {
                self.changes.push((at, ServiceChange::Route(node, closed, None)));
            }

            let previous = old.next_if(|(old_slot, _)| *old_slot == slot);
            if previous != Some(&(slot, route)) {
                self.changes.push((at, ServiceChange::Route(node, slot, Some(route))));
            }
        }

        for &(closed, _) in old {
            self.changes.push((at, ServiceChange::Route(node, closed, None)));
        }
    }

    fn begin_stall(&mut self, at: Time, node: NodeNo) {
        if self.node(node).stall.is_none() {
            self.node(node).stall = Some(self.changes.len());
            self.push(at, node, NodeServiceChange::Blocked(true));
        }
    }

    /// Ends a stall. A short one is only latency, and is struck from the log.
    fn end_stall(&mut self, at: Time, node: NodeNo) {
        let Some(index) = self.node(node).stall.take() else { return };
        let (began, _) = self.changes[index];
        if at.since(began) >= LONG_STALL {
            self.push(at, node, NodeServiceChange::Blocked(false));
        } else if index + 1 == self.changes.len() {
            self.changes.pop();
        } else {
            // Removing the entry would invalidate the indices of other stalls.
            self.changes[index] =
                (began, ServiceChange::Node(node, NodeServiceChange::Blocked(false)));
        }
    }
}

impl NodeServiceState {
    fn own_veto(&self) -> Option<FailoverVeto> {
        if self.nofailover {
            return Some(FailoverVeto::NoFailover);
        }
        self.has_stale_data.then_some(FailoverVeto::DataTooOld)
    }
}

impl Observer for ServiceLog {
    fn subscription(&self) -> Subscription {
        View::FULL_SUBSCRIPTION
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        self.apply(record.at, &record.payload);
    }
}
