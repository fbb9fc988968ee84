//! Finds out which replicas had received a write, by reading their keys before they resync.
//!
//! A counter's value alone does not identify a write, because a new master returns the value of a
//! lost write again. Each copy of the keys is therefore tagged with the *term* that it stems from.
//! A term is a period in which one process is a master, so its counters only grow.

use std::collections::BTreeMap;

use crate::process::audit::{count_command, parse_count};
use crate::virtual_time::run::nodes::RealNodes;
use crate::virtual_time::run::released_slots::ReleasedSlots;
use crate::virtual_time::view::NodeSource as _;
use sim_core::{Slot, SlotSet, Time, args};
use sim_engine::{
    NodeNo, ProcessStatus, WorkloadDriver, WriteLoss, WriteLossCause, WriteLossEvent,
};

/// The number of keys per query. A longer batch would make the node look blocked.
pub(super) const BATCH_SIZE: usize = 64;

pub(super) struct ReplicaCopies {
    nodes: Vec<NodeData>,
    /// All terms, oldest first. A term is identified by its index.
    terms: Vec<MasterTerm>,
    /// The slots that each node has ever claimed or imported.
    claimed: Vec<SlotSet>,
    /// The times at which masters began to claim slots, oldest first.
    slot_gains: Vec<SlotGain>,
    released_slots: Vec<ReleasedSlots>,
    copies: Vec<KeyCopy>,
    /// The length of the trace at the last update.
    events_seen: usize,
}

struct MasterTerm {
    master: NodeNo,
    started_at: Time,
}

struct SlotGain {
    at: Time,
    master: NodeNo,
    slots: SlotSet,
}

#[derive(Clone, Copy)]
struct LiveProcess {
    /// The node's number of starts.
    incarnation: u32,
    started: Time,
}

/// The last known state of a node.
#[derive(Clone, Default)]
struct NodeData {
    process: Option<LiveProcess>,
    /// The term that the node's data stems from. It outlives the process, as files do.
    term: Option<usize>,
    /// The node's slots if it is a master.
    slots: Option<SlotSet>,
    master_link: Option<NodeNo>,
}

/// The values of the keys on one node at one time.
struct KeyCopy {
    node: NodeNo,
    term: usize,
    /// The values for each workload.
    values: Vec<BTreeMap<String, u32>>,
    kind: CopyKind,
}

enum CopyKind {
    /// A master began this term with the keys, or imported them during it.
    Inherited(usize),
    /// A replica had the keys.
    OnReplica(RetentionPeriod),
}

/// The period from the start of a replica's process until it died or resynced.
struct RetentionPeriod {
    from: Time,
    until: Option<Time>,
    has_died: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DiscardReason {
    /// The process has ended, or CLUSTER RESET has deleted its keys.
    Died,
    Resynced,
}

impl RetentionPeriod {
    /// Returns true if the replica still had its keys when `event` lost a write.
    fn covers(&self, event: &WriteLossEvent) -> bool {
        match event.cause {
            // The writes of a stale side are only lost when it resyncs.
            WriteLossCause::StaleMaster { .. } => !self.has_died,
            _ => self.from <= event.at && self.until.is_none_or(|until| until >= event.at),
        }
    }
}

impl KeyCopy {
    fn has_write(&self, workload: usize, loss: &WriteLoss) -> bool {
        self.values[workload].get(&loss.key).is_some_and(|&value| value >= loss.value)
    }
}

impl ReplicaCopies {
    pub(super) fn new(nodes: usize) -> ReplicaCopies {
        let claimed = vec![SlotSet::default(); nodes];
        let nodes = vec![NodeData::default(); nodes];
        ReplicaCopies {
            nodes,
            claimed,
            slot_gains: Vec::new(),
            released_slots: Vec::new(),
            terms: Vec::new(),
            copies: Vec::new(),
            events_seen: 0,
        }
    }

    /// Updates the record of which nodes hold copies of the workloads' keys. Call this after every
    /// event, before `nodes.data_changes` is cleared.
    pub(super) fn update(&mut self, nodes: &RealNodes, workloads: &[WorkloadDriver]) {
        // Offsets advance without an event in the trace.
        for yielded in &mut self.released_slots {
            yielded.update_lagging_replicas(nodes);
        }

        let is_unchanged =
            self.events_seen == nodes.trace.events.len() && nodes.data_changes.is_empty();
        if is_unchanged || workloads.is_empty() {
            return;
        }
        self.events_seen = nodes.trace.events.len();

        // Links come last, because a replica adopts the current term of its master.
        for node in nodes.all() {
            self.update_process(nodes, node);
        }
        for node in nodes.all() {
            self.update_master(nodes, workloads, node);
        }
        for node in nodes.all() {
            self.update_link(nodes, workloads, node);
        }

        for cause in &nodes.data_changes {
            match *cause {
                WriteLossCause::Flush(node) => self.begin_term(node, nodes.now()),
                _ => self.read_linked_replicas(nodes, workloads),
            }
        }
    }

    /// Resets the state of a node whose process has started, ended or been replaced.
    fn update_process(&mut self, nodes: &RealNodes, node: NodeNo) {
        let number = match nodes.status(node) {
            ProcessStatus::Down | ProcessStatus::Crashing => None,
            _ => Some(nodes.states[node.index()].start_count),
        };
        let data = &mut self.nodes[node.index()];
        if data.process.map(|process| process.incarnation) == number {
            return;
        }

        let process = number.map(|incarnation| LiveProcess { incarnation, started: nodes.now() });
        *data = NodeData { process, term: data.term, ..NodeData::default() };
        self.discard(node, nodes.now(), DiscardReason::Died);
        for yielded in &mut self.released_slots {
            yielded.synced_replicas.retain(|&holder| holder != node);
        }
    }

    /// Follows the slots that a node has gained or lost as a master.
    fn update_master(&mut self, nodes: &RealNodes, workloads: &[WorkloadDriver], node: NodeNo) {
        let state = &nodes.states[node.index()];
        let Some(snapshot) = &state.snapshot else { return };
        let Some(myself) = snapshot.myself() else { return };
        if state.is_loading || self.nodes[node.index()].process.is_none() {
            return;
        }
        if !myself.flags.is_master() {
            self.nodes[node.index()].slots = None;
            return;
        }

        let slots = served_slots(nodes, node);
        self.note_released_slots(nodes, node, &slots);

        let ever_claimed = &mut self.claimed[node.index()];
        ever_claimed.union_with(&slots);
        for slot in snapshot.importing() {
            ever_claimed.insert(slot);
        }

        let previous_slots = self.nodes[node.index()].slots.replace(slots.clone());
        match previous_slots {
            None => self.note_new_master(nodes, workloads, node, slots),
            Some(previous) => {
                self.note_moved_slots(nodes, workloads, node, slots.without(&previous))
            }
        }
    }

    /// Begins the term of a node that has been promoted, or has started as a master. A term is a
    /// period in which a node is a master with one continuous data set.
    fn note_new_master(
        &mut self,
        nodes: &RealNodes,
        workloads: &[WorkloadDriver],
        master: NodeNo,
        slots: SlotSet,
    ) {
        // Record the keys that it held as a replica. A new master without slots results from
        // CLUSTER RESET, which deletes them.
        self.update_link(nodes, workloads, master);
        if slots.is_empty() {
            self.discard(master, nodes.now(), DiscardReason::Died);
        }

        let previous_term = self.nodes[master.index()].term;
        self.begin_term(master, nodes.now());
        if let Some(term) = previous_term {
            self.record_inherited_keys(nodes, workloads, master, &slots, &[term]);
        }

        if !slots.is_empty() {
            self.slot_gains.push(SlotGain { at: nodes.now(), master, slots });
        }
    }

    /// Records the slots that have moved to an existing master.
    fn note_moved_slots(
        &mut self,
        nodes: &RealNodes,
        workloads: &[WorkloadDriver],
        master: NodeNo,
        slots: SlotSet,
    ) {
        if slots.is_empty() {
            return;
        }

        // The keys may come from the current term of any other master.
        let mut source_terms = Vec::new();
        for (other, data) in nodes.all().zip(&self.nodes) {
            let is_other_master = other != master && data.slots.is_some();
            if is_other_master && let Some(term) = data.term {
                source_terms.push(term);
            }
        }

        self.record_inherited_keys(nodes, workloads, master, &slots, &source_terms);
        self.slot_gains.push(SlotGain { at: nodes.now(), master, slots });
    }

    fn note_released_slots(&mut self, nodes: &RealNodes, master: NodeNo, remaining: &SlotSet) {
        let NodeData { slots: Some(before), term: Some(term), .. } = &self.nodes[master.index()]
        else {
            return;
        };
        let slots = before.without(remaining);
        if !slots.is_empty() {
            self.released_slots.extend(ReleasedSlots::new(nodes, master, *term, slots));
        }
    }

    /// Reads a master's keys in `slots`, and records that its term has them from `source_terms`.
    fn record_inherited_keys(
        &mut self,
        nodes: &RealNodes,
        workloads: &[WorkloadDriver],
        node: NodeNo,
        slots: &SlotSet,
        source_terms: &[usize],
    ) {
        let Some(current_term) = self.nodes[node.index()].term else { return };
        if source_terms.is_empty() {
            return;
        }

        let values = read_keys(nodes, workloads, node, slots);
        for &term in source_terms {
            let kind = CopyKind::Inherited(current_term);
            self.copies.push(KeyCopy { node, term, values: values.clone(), kind });
        }
    }

    fn update_link(&mut self, nodes: &RealNodes, workloads: &[WorkloadDriver], node: NodeNo) {
        let data = &mut self.nodes[node.index()];
        let link = nodes.states[node.index()].master_link;
        if data.process.is_none() || data.master_link == link {
            return;
        }

        data.master_link = link;
        match link {
            // The link has gone down. Read the keys before a resync can replace them.
            None => self.read_replica(nodes, workloads, node),
            Some(master) => {
                self.nodes[node.index()].term = self.nodes[master.index()].term;
                self.discard(node, nodes.now(), DiscardReason::Resynced);
            }
        }
    }

    fn begin_term(&mut self, master: NodeNo, now: Time) {
        self.nodes[master.index()].term = Some(self.terms.len());
        self.terms.push(MasterTerm { master, started_at: now });
    }

    /// Notes that a node may no longer have the keys that were read from it.
    fn discard(&mut self, node: NodeNo, now: Time, reason: DiscardReason) {
        for copy in self.copies.iter_mut().filter(|copy| copy.node == node) {
            if let CopyKind::OnReplica(period) = &mut copy.kind
                && period.until.is_none()
            {
                period.until = Some(now);
                period.has_died = reason == DiscardReason::Died;
            }
        }
    }

    /// Reads the replicas whose link is up. The others were read when their link went down.
    pub(super) fn read_linked_replicas(&mut self, nodes: &RealNodes, workloads: &[WorkloadDriver]) {
        for node in nodes.all() {
            if self.nodes[node.index()].master_link.is_some() {
                self.read_replica(nodes, workloads, node);
            }
        }
    }

    fn read_replica(&mut self, nodes: &RealNodes, workloads: &[WorkloadDriver], node: NodeNo) {
        let data = &self.nodes[node.index()];
        let Some(process) = data.process else { return };
        let Some(term) = data.term else { return };

        let values = read_keys(nodes, workloads, node, &served_slots(nodes, node));
        let period = RetentionPeriod { from: process.started, until: None, has_died: false };
        self.copies.push(KeyCopy { node, term, values, kind: CopyKind::OnReplica(period) });
    }

    /// Returns the last time at which one of two masters began to claim a slot.
    pub(super) fn last_claim_time(&self, slot: Slot, masters: [NodeNo; 2]) -> Option<Time> {
        self.slot_gains
            .iter()
            .rfind(|gain| masters.contains(&gain.master) && gain.slots.contains(slot))
            .map(|gain| gain.at)
    }

    /// Returns another node that has accepted writes for a slot at some time.
    pub(super) fn conflicting_owner(&self, slot: Slot, node: NodeNo) -> Option<NodeNo> {
        let mut claims = (0..).map(NodeNo).zip(&self.claimed);
        let (rival, _) = claims.find(|&(other, slots)| other != node && slots.contains(slot))?;
        Some(rival)
    }

    /// Returns a replica that had the write of `loss` when `event` lost it. Writes are traced by
    /// term, which is a period in which a node is a master with one continuous data set.
    pub(super) fn replica_with_write(
        &self,
        workload: usize,
        loss: &WriteLoss,
        event: &WriteLossEvent,
    ) -> Option<NodeNo> {
        let (acked_at, acked_by) = loss.acknowledged?;
        if matches!(event.cause, WriteLossCause::StaleMaster { successor, .. } if successor == acked_by)
        {
            // Two masters returned the same value, and the lost write is that of the other master.
            return None;
        }

        // Follow the write from the term that acknowledged it to the terms that inherited it.
        let acking_term = self
            .terms
            .iter()
            .rposition(|term| term.master == acked_by && term.started_at <= acked_at)?;
        let mut terms_with_write = vec![acking_term];
        for copy in &self.copies {
            if !copy.has_write(workload, loss) || !terms_with_write.contains(&copy.term) {
                continue;
            }
            match &copy.kind {
                CopyKind::Inherited(term) => terms_with_write.push(*term),
                CopyKind::OnReplica(period) if period.covers(event) => return Some(copy.node),
                CopyKind::OnReplica(_) => {}
            }
        }

        // If a stale master gave up the slot, its replicas could not be read. Their replication
        // offsets show which of them had the write.
        if !matches!(event.cause, WriteLossCause::StaleMaster { .. }) {
            return None;
        }
        let slot = Slot::of_key(loss.key.as_bytes());
        let yielded = self.released_slots.iter().find(|yielded| {
            yielded.at >= acked_at
                && terms_with_write.contains(&yielded.term)
                && yielded.slots.contains(slot)
        })?;
        yielded.synced_replicas.first().copied()
    }
}

/// Returns the slots for which a node answers reads: its own, or those of its master.
fn served_slots(nodes: &RealNodes, node: NodeNo) -> SlotSet {
    let mut slots = SlotSet::default();
    let Some(snapshot) = &nodes.states[node.index()].snapshot else { return slots };
    let Some(myself) = snapshot.myself() else { return slots };

    let owner = myself.master.unwrap_or(myself.id);
    for line in snapshot.lines.iter().filter(|line| line.id == owner) {
        for (first, last) in line.slots.runs() {
            slots.insert_run(first, last);
        }
    }
    slots
}

/// Reads each workload's keys in `slots` from a node. Keys that it does not serve are left out.
fn read_keys(
    nodes: &RealNodes,
    workloads: &[WorkloadDriver],
    node: NodeNo,
    slots: &SlotSet,
) -> Vec<BTreeMap<String, u32>> {
    workloads.iter().map(|workload| read_workload_keys(nodes, workload, node, slots)).collect()
}

/// Returns the counter value or list length of each of a workload's keys in `slots`, as stored on
/// `node`. Keys that cannot be read are left out.
fn read_workload_keys(
    nodes: &RealNodes,
    workload: &WorkloadDriver,
    node: NodeNo,
    slots: &SlotSet,
) -> BTreeMap<String, u32> {
    let keys: Vec<&str> =
        workload.acks().keys().filter(|key| slots.contains(Slot::of_key(key.as_bytes()))).collect();

    let mut values = BTreeMap::new();
    for batch in keys.chunks(BATCH_SIZE) {
        // Without READONLY, a replica would redirect the reads to its master.
        let mut commands = vec![args(["READONLY"])];
        commands.extend(batch.iter().map(|key| count_command(workload.settings().command, key)));
        let Some(replies) = nodes.call_with_trailing_reads(node, &commands, batch.len()) else {
            continue;
        };

        for (&key, reply) in batch.iter().zip(&replies) {
            if let Some(count) = parse_count(reply) {
                values.insert(key.to_owned(), count);
            }
        }
    }
    values
}
