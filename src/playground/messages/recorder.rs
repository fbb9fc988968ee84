//! Records bus messages, and the notices that each one causes on its receiver.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use crate::playground::messages::PeerNames;
use crate::playground::messages::changes::ReceivedMessage;
use crate::playground::messages::trigger::{Trigger, TriggerTracker};
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trace::formatter::EventFormatter;
use sim_analysis::trace::{InFlight, TraceEvent};
use sim_core::{Defects, EventId, Ids, NodeIx, SlotSet, Time};
use sim_engine::{NodeNo, Observer, RecordPayload, Site, Subscription, View, WorldRecord};
use sim_node::{Body, Epoch, Flags, GossipSection, LinkId, MessageType, Notice, Packet};
use sim_scenario::NodeDirectory;
use sim_scenario::plan::Plan;

/// The number of messages that each node has sent, and has read, that are kept from before the window.
const RECENT_MESSAGES: usize = 5;

/// A message is freed once it is neither in flight nor kept for a reply.
pub(super) type SharedMessage = Rc<RefCell<BusMessage>>;

#[derive(Debug)]
pub(super) struct BusMessage {
    pub(super) id: u64,
    pub(super) kind: MessageType,
    pub(super) from: NodeNo,
    pub(super) to: NodeNo,
    pub(super) sent: Time,
    pub(super) status: DeliveryStatus,
    pub(super) trigger: Trigger,
    pub(super) flags: Flags,
    /// True if the sender has paused writes for a manual failover.
    pub(super) is_paused: bool,
    pub(super) master: Option<NodeIx>,
    pub(super) current_epoch: Epoch,
    pub(super) config_epoch: Epoch,
    pub(super) slots: Arc<SlotSet>,
    pub(super) gossip: GossipSection,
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
    message: SharedMessage,
    event: EventId,
    /// The end of a save of nodes.conf, which defers the remaining notices to a later event.
    saved_at: Option<Time>,
    notices: Vec<Notice>,
}

/// The last messages that a node has sent or read, ordered by that time and then by ID.
#[derive(Clone, Default)]
struct RecentMessages(Vec<((Time, u64), SharedMessage)>);

impl RecentMessages {
    fn add(&mut self, at: Time, message: &SharedMessage) {
        let key = (at, message.borrow().id);
        let index = self.0.partition_point(|(other, _)| *other < key);
        self.0.insert(index, (key, Rc::clone(message)));
        if self.0.len() > RECENT_MESSAGES {
            self.0.remove(0);
        }
    }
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
    in_flight: InFlight<SharedMessage>,
    /// The messages that were sent or read from `from` on.
    current: Vec<SharedMessage>,
    /// For each node, the last messages before `from`.
    last_sent: Vec<RecentMessages>,
    last_read: Vec<RecentMessages>,
    open: Vec<Option<OpenMessage>>,
    causes: Option<CauseRecords>,
}

/// Additional state that is only recorded for a request for causes.
#[derive(Default)]
struct CauseRecords {
    triggers: TriggerTracker,
    /// The message that caused a node's notices in each event.
    handled: BTreeMap<(NodeNo, EventId), SharedMessage>,
    wanted_id: Option<u64>,
    wanted: Option<SharedMessage>,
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
            in_flight: InFlight::default(),
            current: Vec::new(),
            last_sent: vec![RecentMessages::default(); plan.nodes.len()],
            last_read: vec![RecentMessages::default(); plan.nodes.len()],
            open: plan.nodes.iter().map(|_| None).collect(),
            causes: None,
        }
    }

    /// Records the messages that cause a notice in a run that ends at `until`, the one with
    /// `wanted_id`, and those that they respond to.
    pub(super) fn keeping_causes(
        plan: &Plan,
        until: Time,
        wanted_id: Option<u64>,
    ) -> MessageRecorder {
        MessageRecorder {
            causes: Some(CauseRecords { wanted_id, ..CauseRecords::default() }),
            ..MessageRecorder::new(plan, until, None)
        }
    }

    /// Returns the message that a node was handling in an event.
    pub(super) fn message_behind(&self, event: &TraceEvent) -> Option<&SharedMessage> {
        self.causes.as_ref()?.handled.get(&(event.kind.node()?, event.event))
    }

    pub(super) fn wanted(&self) -> Option<&SharedMessage> {
        self.causes.as_ref()?.wanted.as_ref()
    }

    pub(super) fn peer_names<'a>(&'a self, ids: &'a Ids) -> PeerNames<'a> {
        PeerNames { names: &self.names, owners: &self.owners, ids }
    }

    /// Returns the messages of the window and the last ones before it, in the order in which they
    /// were sent.
    pub(super) fn finish(&mut self) -> Vec<SharedMessage> {
        let mut messages = std::mem::take(&mut self.current);
        messages.extend(std::mem::take(&mut self.in_flight).into_values());
        for recent in self.last_sent.drain(..).chain(self.last_read.drain(..)) {
            messages.extend(recent.0.into_iter().map(|(_, message)| message));
        }

        let by_id = messages.into_iter().map(|message| {
            let id = message.borrow().id;
            (id, message)
        });
        BTreeMap::from_iter(by_id).into_values().collect()
    }

    /// Returns the message if it is recorded.
    fn send(
        &mut self,
        at: Time,
        from: NodeNo,
        to: NodeNo,
        link: LinkId,
        packet: &Packet,
    ) -> Option<SharedMessage> {
        // Publications take no part in the protocol, and a workload can send very many.
        if matches!(packet.body, Body::Publish { .. }) {
            return None;
        }
        let id = self.next_id;
        self.next_id += 1;
        if self.node_filter.is_some_and(|node| node != from && node != to) {
            return None;
        }

        let trigger = match &mut self.causes {
            Some(causes) => causes.triggers.send(from, link, packet.kind),
            None => Trigger::Initiative,
        };
        let message = Rc::new(RefCell::new(BusMessage {
            id,
            kind: packet.kind,
            from,
            to,
            sent: at,
            status: DeliveryStatus::Pending,
            trigger,
            flags: packet.flags,
            is_paused: packet.paused,
            master: packet.replica_of,
            current_epoch: packet.current_epoch,
            config_epoch: packet.config_epoch,
            slots: Arc::clone(&packet.slots),
            gossip: packet.gossip.clone(),
            body: packet.body.clone(),
            changes: Vec::new(),
        }));
        if let Some(causes) = self.causes.as_mut().filter(|causes| causes.wanted_id == Some(id)) {
            causes.wanted = Some(Rc::clone(&message));
        }
        if at < self.from {
            self.last_sent[from.index()].add(at, &message);
        } else {
            self.current.push(Rc::clone(&message));
        }
        Some(message)
    }

    fn read(&mut self, node: NodeNo, message: SharedMessage, record: &WorldRecord<'_>) {
        message.borrow_mut().status = DeliveryStatus::Read(record.at);
        if record.at < self.from {
            self.last_read[node.index()].add(record.at, &message);
        } else if message.borrow().sent < self.from {
            self.current.push(Rc::clone(&message));
        }
        self.open[node.index()] =
            Some(OpenMessage { message, event: record.event, saved_at: None, notices: Vec::new() });
    }

    /// Returns the message that `node` is processing in a record, if any.
    fn open_message(&mut self, node: NodeNo, record: &WorldRecord<'_>) -> Option<&mut OpenMessage> {
        let open = self.open[node.index()].as_mut()?;
        (open.event == record.event || open.saved_at == Some(record.at)).then_some(open)
    }

    /// Describes the notices that the last message to `node` has caused.
    fn close(&mut self, node: NodeNo, ids: &Ids) {
        let Some(open) = self.open[node.index()].take().filter(|open| !open.notices.is_empty())
        else {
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
        open.message.borrow_mut().changes = reception.changes();
    }
}

impl Observer for MessageRecorder {
    fn subscription(&self) -> Subscription {
        let links = self.causes.is_some();
        Subscription { packets: true, disk: true, links, ..View::FULL_SUBSCRIPTION }
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        self.view.apply(&record.payload);
        match record.payload {
            RecordPayload::Sent { link, from, to: Some(Site::Node(to)), packet } => {
                if let Some(message) = self.send(record.at, from, to, link, packet) {
                    self.in_flight.send(link, record.event, packet.kind, message);
                }
            }
            RecordPayload::Lost { link, packet } => {
                if let Some(message) = self.in_flight.remove_lost(link, record.event, packet.kind) {
                    message.borrow_mut().status = DeliveryStatus::Lost;
                }
            }
            RecordPayload::Delivered { link, to, packet, .. } => {
                self.close(to, ids);
                if let Some(message) = self.in_flight.deliver(link, record.cause, packet.kind) {
                    if let Some(causes) = &mut self.causes {
                        causes.triggers.read(to, link, &message);
                    }
                    self.read(to, message, record);
                }
            }
            // A formed cluster gets its links from outside, without a first PING.
            RecordPayload::LinkUp { link, from, to: Some(Site::Node(to)) }
                if record.cause != EventId::EXTERNAL =>
            {
                if let Some(causes) = &mut self.causes {
                    causes.triggers.connected(record.at, from, to, link);
                }
            }
            RecordPayload::ConfigSaved { node, duration, .. } => {
                if let Some(open) = self.open_message(node, record) {
                    open.saved_at = Some(record.at + duration);
                }
            }
            // The notices that follow state the node's whole view, and are no changes.
            RecordPayload::Notice { node, notice: Notice::OwnId(id) } => {
                self.owners.insert(id, node);
                self.open[node.index()] = None;
            }
            RecordPayload::Notice { node, notice: Notice::EndOfBatch } => self.close(node, ids),
            RecordPayload::Notice { node, notice } => {
                let Some(open) = self.open_message(node, record) else { return };
                open.notices.push(notice);
                let message = Rc::clone(&open.message);
                if let Some(causes) = &mut self.causes {
                    causes.handled.insert((node, record.event), message);
                }
            }
            _ => {}
        }
    }
}
