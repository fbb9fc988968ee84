//! Finds out which replicas had received a write, by reading their keys before they resync.
//!
//! A counter's value alone does not identify a write, because a new master returns the value of a
//! lost write again. Each copy of the keys is therefore tagged with the *term* that it stems from.
//! A term is a period in which one process is a master, so its counters only grow.

use std::collections::BTreeMap;

use crate::real::audit::{count_command, parse_count};
use crate::real_runner::run::nodes::RealNodes;
use crate::real_runner::run::yielded_slots::YieldedSlots;
use crate::real_runner::view::NodeSource as _;
use sim_engine::network::NodeNo;
use sim_engine::workload::{Cause, Event, Loss, Workload};
use sim_engine::world::ProcessStatus;
use sim_store::resp::args;
use sim_store::slot::{Slot, SlotSet};
use sim_store::time::Time;

/// The number of keys per query. A longer batch would make the node look blocked.
const BATCH_SIZE: usize = 64;

pub(super) struct ReplicaCopies {
    nodes: Vec<NodeData>,
    /// The master and the start of each term.
    terms: Vec<(NodeNo, Time)>,
    /// The slots that each node has ever claimed or imported.
    claimed: Vec<SlotSet>,
    /// The times at which masters began to claim slots, oldest first.
    gains: Vec<(Time, NodeNo, SlotSet)>,
    yielded: Vec<YieldedSlots>,
    copies: Vec<KeyCopy>,
    /// The length of the trace at the last update.
    seen: usize,
}

/// The last known state of a node.
#[derive(Clone, Default)]
struct NodeData {
    /// The number and the start of the running process.
    process: Option<(u32, Time)>,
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
    purpose: CopyPurpose,
}

enum CopyPurpose {
    /// A master began this term with the keys, or imported them during it.
    Inherited(usize),
    /// A replica had the keys. Its process began at `from`, and at `until` it died or resynced.
    Held { from: Time, until: Option<Time>, has_died: bool },
}

impl ReplicaCopies {
    pub(super) fn new(nodes: usize) -> ReplicaCopies {
        let claimed = vec![SlotSet::default(); nodes];
        let nodes = vec![NodeData::default(); nodes];
        ReplicaCopies {
            nodes,
            claimed,
            gains: Vec::new(),
            yielded: Vec::new(),
            terms: Vec::new(),
            copies: Vec::new(),
            seen: 0,
        }
    }

    /// Follows the changes since the last call. It must be called after every event, before
    /// `nodes.data_changes` is cleared.
    pub(super) fn update(&mut self, nodes: &RealNodes, workloads: &[Workload]) {
        // Offsets advance without an event in the trace.
        for yielded in &mut self.yielded {
            yielded.follow_offsets(nodes);
        }

        let is_unchanged = self.seen == nodes.trace.events.len() && nodes.data_changes.is_empty();
        if is_unchanged || workloads.is_empty() {
            return;
        }
        self.seen = nodes.trace.events.len();
        nodes.all().for_each(|node| self.update_process(nodes, node));
        nodes.all().for_each(|node| self.update_master(nodes, workloads, node));
        nodes.all().for_each(|node| self.update_link(nodes, workloads, node));
        for cause in &nodes.data_changes {
            match *cause {
                Cause::Flush(node) => self.begin_term(node, nodes.now()),
                _ => self.read_linked_replicas(nodes, workloads),
            }
        }
    }

    fn update_process(&mut self, nodes: &RealNodes, node: NodeNo) {
        let is_alive = !matches!(nodes.status(node), ProcessStatus::Down | ProcessStatus::Crashing);
        let number = is_alive.then_some(nodes.states[node.index()].starts);
        let data = &mut self.nodes[node.index()];
        if data.process.map(|(number, _)| number) != number {
            let process = number.map(|number| (number, nodes.now()));
            *data = NodeData { process, term: data.term, ..NodeData::default() };
            self.discard(node, nodes.now(), true);
            for yielded in &mut self.yielded {
                yielded.holders.retain(|&holder| holder != node);
            }
        }
    }

    fn update_master(&mut self, nodes: &RealNodes, workloads: &[Workload], node: NodeNo) {
        let state = &nodes.states[node.index()];
        let Some(myself) = state.snapshot.as_ref().and_then(|it| it.myself()) else { return };
        if state.is_loading || self.nodes[node.index()].process.is_none() {
            return;
        }
        if !myself.flags.is_master() {
            self.nodes[node.index()].slots = None;
            return;
        }
        let slots = served_slots(nodes, node);
        self.note_yielded_slots(nodes, node, &slots);
        let gained = match &self.nodes[node.index()].slots {
            Some(before) => slots.clone().without(before),
            None => slots.clone(),
        };
        if !gained.is_empty() {
            self.gains.push((nodes.now(), node, gained));
        }
        let claimed = &mut self.claimed[node.index()];
        claimed.union_with(&slots);
        state.snapshot.iter().flat_map(|it| it.importing()).for_each(|slot| claimed.insert(slot));
        let mut sources = Vec::new();
        match self.nodes[node.index()].slots.replace(slots.clone()) {
            None => {
                // A promoted replica counts as a holder, but CLUSTER RESET deletes its keys.
                self.update_link(nodes, workloads, node);
                if slots.is_empty() {
                    self.discard(node, nodes.now(), true);
                }
                sources.extend(self.nodes[node.index()].term);
                self.begin_term(node, nodes.now());
            }
            // The keys of a slot that has moved here come from one of the other masters.
            Some(before) if !slots.without(&before).is_empty() => {
                let others = nodes.all().filter(|&it| it != node).map(|it| &self.nodes[it.index()]);
                sources.extend(others.filter(|it| it.slots.is_some()).filter_map(|it| it.term));
                return self.inherit(nodes, workloads, node, &slots.without(&before), &sources);
            }
            Some(_) => {}
        }
        self.inherit(nodes, workloads, node, &slots, &sources);
    }

    fn note_yielded_slots(&mut self, nodes: &RealNodes, master: NodeNo, remaining: &SlotSet) {
        let NodeData { slots: Some(before), term: Some(term), .. } = &self.nodes[master.index()]
        else {
            return;
        };
        let slots = before.without(remaining);
        if !slots.is_empty() {
            self.yielded.extend(YieldedSlots::new(nodes, master, *term, slots));
        }
    }

    fn inherit(
        &mut self,
        nodes: &RealNodes,
        workloads: &[Workload],
        node: NodeNo,
        slots: &SlotSet,
        sources: &[usize],
    ) {
        let Some(own) = self.nodes[node.index()].term.filter(|_| !sources.is_empty()) else {
            return;
        };
        let values = read_keys(nodes, workloads, node, slots);
        for &term in sources {
            let (values, purpose) = (values.clone(), CopyPurpose::Inherited(own));
            self.copies.push(KeyCopy { node, term, values, purpose });
        }
    }

    fn update_link(&mut self, nodes: &RealNodes, workloads: &[Workload], node: NodeNo) {
        let (data, link) = (&mut self.nodes[node.index()], nodes.states[node.index()].master_link);
        if data.process.is_none() || data.master_link == link {
            return;
        }
        data.master_link = link;
        match link {
            None => self.read_replica(nodes, workloads, node),
            Some(master) => {
                self.nodes[node.index()].term = self.nodes[master.index()].term;
                self.discard(node, nodes.now(), false);
            }
        }
    }

    fn begin_term(&mut self, master: NodeNo, now: Time) {
        self.nodes[master.index()].term = Some(self.terms.len());
        self.terms.push((master, now));
    }

    /// Notes that a node may no longer have the keys that were read from it.
    fn discard(&mut self, node: NodeNo, now: Time, is_dead: bool) {
        for copy in self.copies.iter_mut().filter(|copy| copy.node == node) {
            if let CopyPurpose::Held { until: until @ None, has_died, .. } = &mut copy.purpose {
                (*until, *has_died) = (Some(now), is_dead);
            }
        }
    }

    /// Reads the replicas whose link is up. The others were read when their link went down.
    pub(super) fn read_linked_replicas(&mut self, nodes: &RealNodes, workloads: &[Workload]) {
        for node in nodes.all() {
            if self.nodes[node.index()].master_link.is_some() {
                self.read_replica(nodes, workloads, node);
            }
        }
    }

    fn read_replica(&mut self, nodes: &RealNodes, workloads: &[Workload], node: NodeNo) {
        let NodeData { process: Some((_, from)), term: Some(term), .. } = self.nodes[node.index()]
        else {
            return;
        };
        let values = read_keys(nodes, workloads, node, &served_slots(nodes, node));
        let purpose = CopyPurpose::Held { from, until: None, has_died: false };
        self.copies.push(KeyCopy { node, term, values, purpose });
    }

    /// Returns the last time at which one of two masters began to claim a slot.
    pub(super) fn contested_at(&self, slot: Slot, masters: [NodeNo; 2]) -> Option<Time> {
        let mut gains = self.gains.iter();
        let last = gains.rfind(|(_, node, slots)| masters.contains(node) && slots.contains(slot));
        last.map(|(at, ..)| *at)
    }

    /// Returns another node that has accepted writes for a slot at some time.
    pub(super) fn rival(&self, slot: Slot, node: NodeNo) -> Option<NodeNo> {
        let claims = (0..).map(NodeNo).zip(&self.claimed);
        claims.filter(|&(other, slots)| other != node && slots.contains(slot)).map(|it| it.0).next()
    }

    /// Returns a replica that had a write when `event` lost it.
    pub(super) fn holder(&self, workload: usize, loss: &Loss, event: &Event) -> Option<NodeNo> {
        let (acked_at, by) = loss.acknowledged?;
        let origin = self.terms.iter().rposition(|&(master, at)| master == by && at <= acked_at)?;
        let is_merge = match event.cause {
            // Two masters returned the same value, and the write that is lost is the other one's.
            Cause::Merge { heir, .. } if heir == by => return None,
            cause => matches!(cause, Cause::Merge { .. }),
        };
        let mut terms = vec![origin];
        for copy in &self.copies {
            let has_value =
                copy.values[workload].get(&loss.key).is_some_and(|&it| it >= loss.value);
            match copy.purpose {
                _ if !has_value || !terms.contains(&copy.term) => {}
                CopyPurpose::Inherited(term) => terms.push(term),
                // The writes of a stale side are only lost when it resyncs.
                CopyPurpose::Held { has_died: false, .. } if is_merge => return Some(copy.node),
                CopyPurpose::Held { from, until, .. } => {
                    if !is_merge && from <= event.at && until.is_none_or(|it| it >= event.at) {
                        return Some(copy.node);
                    }
                }
            }
        }
        if !is_merge {
            return None;
        }

        let slot = Slot::of_key(loss.key.as_bytes());
        let yielded = self.yielded.iter().find(|yielded| {
            yielded.at >= acked_at && terms.contains(&yielded.term) && yielded.slots.contains(slot)
        })?;
        yielded.holders.first().copied()
    }
}

/// Returns the slots for which a node answers reads: its own, or those of its master.
fn served_slots(nodes: &RealNodes, node: NodeNo) -> SlotSet {
    let mut slots = SlotSet::default();
    let Some(snapshot) = &nodes.states[node.index()].snapshot else { return slots };
    let owner = snapshot.myself().map(|myself| myself.master.unwrap_or(myself.id));
    let lines = snapshot.lines.iter().filter(|line| Some(line.id) == owner);
    lines
        .flat_map(|line| line.slots.runs())
        .for_each(|(first, last)| slots.insert_run(first, last));
    slots
}

/// Reads each workload's keys in `slots` from a node. Keys that it does not serve are left out.
fn read_keys(
    nodes: &RealNodes,
    workloads: &[Workload],
    node: NodeNo,
    slots: &SlotSet,
) -> Vec<BTreeMap<String, u32>> {
    let read = |workload: &Workload| {
        let is_wanted = |key: &&str| slots.contains(Slot::of_key(key.as_bytes()));
        let keys: Vec<&str> = workload.acks().keys().filter(is_wanted).collect();
        let mut values = BTreeMap::new();
        for keys in keys.chunks(BATCH_SIZE) {
            let mut batch = vec![args(["READONLY"])];
            batch.extend(keys.iter().map(|key| count_command(workload.settings().command, key)));
            let replies = nodes.read_last(node, &batch, keys.len()).unwrap_or_default();
            let value = |(&key, reply): (&&str, _)| Some((key.to_owned(), parse_count(reply)?));
            values.extend(keys.iter().zip(&replies).filter_map(value));
        }
        values
    };
    workloads.iter().map(read).collect()
}
