//! Records bus messages, and the notices that each one causes on its receiver.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::playground::messages::PeerNames;
use crate::playground::messages::changes::ReceivedMessage;
use sim_analysis::trace::InFlight;
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::formatter::EventFormatter;
use sim_core::{Defects, EventId, Ids, NodeIx, SharedSort, SlotSet, Time};
use sim_engine::{NodeNo, Observer, RecordPayload, Site, Subscription, View, WorldRecord};
use sim_node::{Body, Epoch, Flags, Gossip, MessageType, Notice, Packet};
use sim_scenario::NodeDirectory;
use sim_scenario::plan::Plan;

/// The number of messages that each node has sent, and has read, that are kept from before the window.
const RECENT_MESSAGES: usize = 5;
/// Old messages are discarded once there are this many more than twice those that were last kept.
const SPARE_MESSAGES: usize = 1_024;

#[derive(Debug)]
pub(super) struct BusMessage {
    pub(super) id: u64,
    pub(super) kind: MessageType,
    pub(super) from: NodeNo,
    pub(super) to: NodeNo,
    pub(super) sent: Time,
    pub(super) status: DeliveryStatus,
    pub(super) flags: Flags,
    pub(super) master: Option<NodeIx>,
    pub(super) current_epoch: Epoch,
    pub(super) config_epoch: Epoch,
    pub(super) slots: Arc<SlotSet>,
    pub(super) gossip: Vec<Gossip>,
    pub(super) body: Body,
    pub(super) changes: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DeliveryStatus {
    Pending,
    Read(Time),
    Lost,
}

impl BusMessage {
    pub(super) fn read_at(&self) -> Option<Time> {
        match self.status {
            DeliveryStatus::Read(at) => Some(at),
            DeliveryStatus::Pending | DeliveryStatus::Lost => None,
        }
    }
}

/// A message whose notices have not ended yet.
struct OpenMessage {
    id: u64,
    event: EventId,
    /// The end of a save of nodes.conf, which defers the remaining notices to a later event.
    saved_at: Option<Time>,
    notices: Vec<Notice>,
}

pub(super) struct MessageRecorder {
    from: Time,
    node_filter: Option<NodeNo>,
    names: DisplayNames,
    directory: NodeDirectory,
    defects: Vec<Defects>,
    view: View,
    /// The node that has or had each ID.
    owners: BTreeMap<NodeIx, NodeNo>,
    next_id: u64,
    messages: BTreeMap<u64, BusMessage>,
    /// The number of messages that remained when old ones were last discarded.
    retained_count: usize,
    in_flight: InFlight<u64>,
    open: BTreeMap<NodeNo, OpenMessage>,
    /// The message that caused a node's notices in each event. If this is recorded, these messages
    /// are never discarded.
    handled: Option<BTreeMap<(NodeNo, EventId), u64>>,
}

impl MessageRecorder {
    /// Records the messages from `from` on. With `node_filter`, ignores those between other nodes.
    pub(super) fn new(plan: &Plan, from: Time, node_filter: Option<NodeNo>) -> MessageRecorder {
        MessageRecorder {
            from,
            node_filter,
            names: DisplayNames::of(&plan.roster),
            directory: plan.roster.clone(),
            defects: plan.nodes.iter().map(|node| node.config.defects).collect(),
            view: View::default(),
            owners: BTreeMap::new(),
            next_id: 0,
            messages: BTreeMap::new(),
            retained_count: 0,
            in_flight: InFlight::default(),
            open: BTreeMap::new(),
            handled: None,
        }
    }

    /// Records the messages that cause a notice in a run that ends at `until`.
    pub(super) fn keeping_causes(plan: &Plan, until: Time) -> MessageRecorder {
        MessageRecorder {
            handled: Some(BTreeMap::new()),
            ..MessageRecorder::new(plan, until, None)
        }
    }

    /// Returns the ID of the message that caused a node's notices in an event.
    pub(super) fn message_handled_in(&self, node: NodeNo, event: EventId) -> Option<u64> {
        self.handled.as_ref()?.get(&(node, event)).copied()
    }

    pub(super) fn peer_names<'a>(&'a self, ids: &'a Ids) -> PeerNames<'a> {
        PeerNames { names: &self.names, owners: &self.owners, ids }
    }

    /// Returns the messages in the order in which they were sent.
    pub(super) fn finish(&mut self) -> Vec<BusMessage> {
        self.discard_old();
        std::mem::take(&mut self.messages).into_values().collect()
    }

    /// Returns the ID of the message if it is recorded.
    fn send(&mut self, at: Time, from: NodeNo, to: NodeNo, packet: &Packet) -> Option<u64> {
        // Publications take no part in the protocol, and a workload can send very many.
        if matches!(packet.body, Body::Publish { .. }) {
            return None;
        }
        let id = self.next_id;
        self.next_id += 1;
        if self.node_filter.is_some_and(|node| node != from && node != to) {
            return None;
        }

        if self.messages.len() >= 2 * self.retained_count + SPARE_MESSAGES {
            self.discard_old();
        }
        let message = BusMessage {
            id,
            kind: packet.kind,
            from,
            to,
            sent: at,
            status: DeliveryStatus::Pending,
            flags: packet.flags,
            master: packet.replica_of,
            current_epoch: packet.current_epoch,
            config_epoch: packet.config_epoch,
            slots: Arc::clone(&packet.slots),
            gossip: packet.gossip.iter().collect(),
            body: packet.body.clone(),
            changes: Vec::new(),
        };
        self.messages.insert(id, message);
        Some(id)
    }

    /// Discards the messages whose flight has ended before the window, except for the most recent.
    fn discard_old(&mut self) {
        let from = self.from;
        let sent = self.messages.values().map(|it| (it.from, it.sent, it.id));
        let read = self.messages.values().filter_map(|it| Some((it.to, it.read_at()?, it.id)));
        let mut recent =
            [last_before(from, sent.collect()), last_before(from, read.collect())].concat();
        recent.sort_unstable();

        let causes = BTreeSet::from_iter(self.handled.iter().flat_map(BTreeMap::values));
        self.messages.retain(|id, message| {
            let is_current = match message.status {
                DeliveryStatus::Pending => true,
                DeliveryStatus::Read(at) => at >= from,
                DeliveryStatus::Lost => message.sent >= from,
            };
            is_current || recent.binary_search(id).is_ok() || causes.contains(id)
        });
        self.retained_count = self.messages.len();
    }

    fn set_status(&mut self, id: Option<u64>, status: DeliveryStatus) {
        if let Some(message) = id.and_then(|id| self.messages.get_mut(&id)) {
            message.status = status;
        }
    }

    /// Returns the message that `node` is processing in a record, if any.
    fn open_message(&mut self, node: NodeNo, record: &WorldRecord<'_>) -> Option<&mut OpenMessage> {
        let open = self.open.get_mut(&node)?;
        (open.event == record.event || open.saved_at == Some(record.at)).then_some(open)
    }

    /// Describes the notices that the last message to `node` has caused.
    fn close(&mut self, node: NodeNo, ids: &Ids) {
        let Some(open) = self.open.remove(&node).filter(|open| !open.notices.is_empty()) else {
            return;
        };
        let reception = ReceivedMessage {
            receiver: node,
            view: self.view.node(node),
            defects: self.defects[node.index()],
            notices: &open.notices,
            names: self.peer_names(ids),
            formatter: EventFormatter::for_model(&self.names, &self.directory),
        };
        let changes = reception.changes();
        if let Some(message) = self.messages.get_mut(&open.id) {
            message.changes = changes;
        }
    }
}

/// Returns the IDs of each node's last entries before a time.
fn last_before(time: Time, mut entries: Vec<(NodeNo, Time, u64)>) -> Vec<u64> {
    entries.retain(|&(_, at, _)| at < time);
    entries.shared_sort_by_key(|&entry| entry);
    let of_nodes = entries.chunk_by(|one, other| one.0 == other.0);
    of_nodes.flat_map(|own| own.iter().rev().take(RECENT_MESSAGES)).map(|&(_, _, id)| id).collect()
}

impl Observer for MessageRecorder {
    fn subscription(&self) -> Subscription {
        Subscription { packets: true, disk: true, ..View::FULL_SUBSCRIPTION }
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        self.view.apply(&record.payload);
        match record.payload {
            RecordPayload::Sent { link, from, to: Some(Site::Node(to)), packet } => {
                let sent = self.send(record.at, from, to, packet);
                if let Some(id) = sent {
                    self.in_flight.send(link, record.event, packet.kind, id);
                }
            }
            RecordPayload::Lost { link, packet } => {
                let id = self.in_flight.remove_lost(link, record.event, packet.kind);
                self.set_status(id, DeliveryStatus::Lost);
            }
            RecordPayload::Delivered { link, to, packet, .. } => {
                self.close(to, ids);
                let Some(id) = self.in_flight.deliver(link, record.cause, packet.kind) else {
                    return;
                };
                self.set_status(Some(id), DeliveryStatus::Read(record.at));
                let notices = Vec::new();
                self.open
                    .insert(to, OpenMessage { id, event: record.event, saved_at: None, notices });
            }
            RecordPayload::ConfigSaved { node, duration, .. } => {
                if let Some(open) = self.open_message(node, record) {
                    open.saved_at = Some(record.at + duration);
                }
            }
            // The notices that follow state the node's whole view, and are no changes.
            RecordPayload::Notice { node, notice: Notice::OwnId(id) } => {
                self.owners.insert(id, node);
                self.open.remove(&node);
            }
            RecordPayload::Notice { node, notice: Notice::EndOfBatch } => self.close(node, ids),
            RecordPayload::Notice { node, notice } => {
                let Some(open) = self.open_message(node, record) else { return };
                open.notices.push(notice);
                let id = open.id;
                if let Some(handled) = &mut self.handled {
                    handled.insert((node, record.event), id);
                }
            }
            _ => {}
        }
    }
}
