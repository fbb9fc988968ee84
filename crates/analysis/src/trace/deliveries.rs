//! Tracks the delivery of bus messages: which were late, which were lost, and which nodes received
//! each FAIL message, vote request and vote.
//!
//! Deliveries are recorded separately from events, and only on request.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::trace::causes::silent_since;
use crate::trace::in_flight::InFlight;
use sim_core::{EventId, Ids, NodeIx, SharedSort, Span, Time};
use sim_engine::{NodeNo, Observer, RecordPayload, Site, Subscription, WorldRecord};
use sim_node::{LinkId, MessageType, Notice, Packet, PfailReason};
use sim_scenario::plan::Plan;

/// A message counts as late if it exceeds the normal latency by this much. TCP retransmits a lost
/// segment after 200 ms.
const LATE_MARGIN: Span = Span::millis(150);

/// The maximum time between a message and the corresponding notice. Either one may be delayed by a
/// disk write.
const MAX_SAVE_DELAY: Span = Span::millis(100);

/// A ping that is unanswered for longer than this, and than a round trip, is recorded as
/// [`UnansweredPeriod`].
const UNANSWERED_THRESHOLD: Span = Span::millis(500);

/// Tracks the delivery of bus messages during a run.
#[derive(Debug, Default)]
pub struct Deliveries {
    /// The latency above which a message counts as late.
    late_threshold: Span,
    /// The time until which messages were followed.
    followed_until: Time,
    in_flight: InFlight<SentMessage>,
    /// The send times of late messages, keyed by the event in which they were read.
    late_send_time: BTreeMap<EventId, Time>,
    /// The send times and receivers of FAIL messages, vote requests and votes that arrived on time.
    on_time: BTreeMap<(NodeNo, MessageType), Vec<(Time, NodeNo)>>,
    /// Unanswered pings, keyed by sender and receiver.
    pings: BTreeMap<(NodeNo, NodeNo), PendingPings>,
    /// The periods in which pings went unanswered for a long time.
    unanswered_periods: Vec<UnansweredPeriod>,
    /// Maps interned node IDs to nodes.
    node_by_id: BTreeMap<NodeIx, NodeNo>,
    /// For each PFAIL, whether the ping or the pong was lost.
    lost_heartbeats: BTreeMap<(EventId, NodeNo, NodeIx), PingOrPong>,
    /// Failure reports that were late or lost.
    missed_reports: Vec<MissedReport>,
}

/// One direction of a ping-pong exchange.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PingOrPong {
    /// The ping did not arrive.
    Ping,
    /// The ping arrived, but the pong did not.
    Pong,
}

/// The outstanding pings from one node to another.
#[derive(Debug, Clone, Copy)]
struct PendingPings {
    /// The send time of the oldest ping.
    since: Time,
    /// True if the peer has read at least one of the pings.
    is_read: bool,
    /// True if the wait has led to PFAIL.
    has_timed_out: bool,
}

impl PendingPings {
    fn new(since: Time) -> PendingPings {
        PendingPings { since, is_read: false, has_timed_out: false }
    }
}

/// A period in which a node's pings to a peer went unanswered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnansweredPeriod {
    pub node: NodeNo,
    /// The peer that did not reply.
    pub peer: NodeNo,
    pub from: Time,
    /// The time at which the pong arrived, or the node exited or forgot the peer.
    pub to: Option<Time>,
}

/// A failure report in a gossip message that was late or lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissedReport {
    /// The time at which the message was sent.
    pub sent_at: Time,
    pub reporter: NodeNo,
    pub to: NodeNo,
    /// The node that was reported as failing.
    pub suspect: NodeIx,
}

#[derive(Debug)]
struct SentMessage {
    kind: MessageType,
    sent_at: Time,
    from: NodeNo,
    to: Option<NodeNo>,
    /// The nodes that the message's gossip section flags as PFAIL or FAIL.
    failing: Vec<NodeIx>,
}

impl Deliveries {
    pub(super) fn of(plan: &Plan) -> Deliveries {
        let usual = plan.header.network.latency_high;
        Deliveries { late_threshold: usual + LATE_MARGIN, ..Deliveries::default() }
    }

    /// If the message read during `event` was late, returns the time it was sent.
    #[must_use]
    pub fn late_send_time(&self, event: EventId) -> Option<Time> {
        self.late_send_time.get(&event).copied()
    }

    /// Returns the nodes that received a broadcast on time. The broadcast is identified by its
    /// sender, its message type and its approximate send time. Returns `None` if the messages may
    /// still have been in flight when the run ended.
    #[must_use]
    pub fn timely_receivers(
        &self,
        from: NodeNo,
        kind: MessageType,
        at: Time,
    ) -> Option<BTreeSet<NodeNo>> {
        if at + self.late_threshold >= self.followed_until {
            return None;
        }

        let mut receivers = BTreeSet::new();
        for &(sent, receiver) in self.on_time.get(&(from, kind)).into_iter().flatten() {
            if sent <= at + MAX_SAVE_DELAY && at <= sent + MAX_SAVE_DELAY {
                receivers.insert(receiver);
            }
        }
        Some(receivers)
    }

    /// Returns whether a lost ping or a lost pong caused `node` to flag `about` as PFAIL during
    /// `event`.
    #[must_use]
    pub fn lost_heartbeat(
        &self,
        event: EventId,
        node: NodeNo,
        about: NodeIx,
    ) -> Option<PingOrPong> {
        self.lost_heartbeats.get(&(event, node, about)).copied()
    }

    /// Returns the late or lost failure reports, ordered by send time.
    #[must_use]
    pub fn missed_reports(&self) -> &[MissedReport] {
        &self.missed_reports
    }

    /// Returns the periods during which pings went unanswered, ordered by end time.
    #[must_use]
    pub fn unanswered_periods(&self) -> &[UnansweredPeriod] {
        &self.unanswered_periods
    }

    /// Stops waiting for a pong, and records an `UnansweredPeriod` period if the wait was long.
    fn record_pong(&mut self, (node, peer): (NodeNo, NodeNo), to: Option<Time>, now: Time) {
        let Some(pending) = self.pings.remove(&(node, peer)) else { return };
        if pending.has_timed_out || now.since(pending.since) > self.unanswered_threshold() {
            self.unanswered_periods.push(UnansweredPeriod { node, peer, from: pending.since, to });
        }
    }

    /// Ends the waits of a node whose process exits or is reset.
    fn end_pings_of(&mut self, node: NodeNo, now: Time) {
        let pings = self.pings.range((node, NodeNo(0))..=(node, NodeNo(u32::MAX)));
        for pair in Vec::from_iter(pings.map(|(&pair, _)| pair)) {
            self.record_pong(pair, Some(now), now);
        }
    }

    fn unanswered_threshold(&self) -> Span {
        UNANSWERED_THRESHOLD.max(self.late_threshold.times(2))
    }

    /// Returns the time that it takes to tell whether a message is late, or a ping unanswered.
    pub(super) fn lookahead(&self) -> Span {
        self.unanswered_threshold() + MAX_SAVE_DELAY
    }

    fn record_sent(&mut self, link: LinkId, event: EventId, message: SentMessage) {
        if let (MessageType::Ping | MessageType::Meet, Some(to)) = (message.kind, message.to) {
            self.pings.entry((message.from, to)).or_insert(PendingPings::new(message.sent_at));
        }
        self.in_flight.send(link, event, message.kind, message);
    }

    /// Records that `receiver` has read a message, and whether it was late.
    fn record_read(&mut self, receiver: NodeNo, now: Time, event: EventId, message: SentMessage) {
        let SentMessage { kind, sent_at, from: sender, .. } = message;
        match kind {
            MessageType::Ping | MessageType::Meet => {
                if let Some(pending) = self.pings.get_mut(&(sender, receiver)) {
                    pending.is_read = true;
                }
            }
            MessageType::Pong => self.record_pong((receiver, sender), Some(now), now),
            _ => {}
        }

        if now.elapsed_since(sent_at) > self.late_threshold {
            self.late_send_time.insert(event, sent_at);
            self.record_missed_reports(message);
        } else if let MessageType::Fail | MessageType::AuthRequest | MessageType::AuthAck = kind {
            self.on_time.entry((sender, kind)).or_default().push((sent_at, receiver));
        }
    }

    fn record_pfail(&mut self, event: EventId, node: NodeNo, about: NodeIx, since: Time) {
        let Some(&peer) = self.node_by_id.get(&about) else { return };
        // The timer also runs if no ping can be sent, because the peer has no address.
        let pending = self.pings.entry((node, peer)).or_insert(PendingPings::new(since));
        pending.has_timed_out = true;
        let heartbeat = if pending.is_read { PingOrPong::Pong } else { PingOrPong::Ping };
        self.lost_heartbeats.insert((event, node, about), heartbeat);
    }

    fn record_missed_reports(&mut self, message: SentMessage) {
        let SentMessage { sent_at, from: reporter, to: Some(to), failing, .. } = message else {
            return;
        };
        let report = |suspect| MissedReport { sent_at, reporter, to, suspect };
        self.missed_reports.extend(failing.into_iter().map(report));
    }

    /// Finishes the record of a run that ended at `ended_at`, and whose messages have been followed
    /// until `now`. Overdue messages are counted as lost.
    pub(super) fn finish(mut self, ended_at: Time, now: Time) -> Deliveries {
        self.followed_until = now;

        for message in std::mem::take(&mut self.in_flight).into_values() {
            if now.elapsed_since(message.sent_at) > self.late_threshold {
                self.record_missed_reports(message);
            }
        }
        self.missed_reports.retain(|report| report.sent_at <= ended_at);
        self.missed_reports.shared_sort_by_key(|it| (it.sent_at, it.reporter, it.to, it.suspect));

        let waiting: Vec<_> = self.pings.keys().copied().collect();
        for pair in waiting {
            self.record_pong(pair, None, now);
        }
        self.unanswered_periods.retain(|period| period.from <= ended_at);
        for period in &mut self.unanswered_periods {
            period.to = period.to.filter(|&to| to <= ended_at);
        }
        self
    }
}

/// Returns the nodes that a packet's gossip section flags as PFAIL or FAIL.
fn failing_nodes(packet: &Packet) -> Vec<NodeIx> {
    let all = packet.gossip.full_entries();
    all.filter(|entry| entry.flags.is_failing()).map(|entry| entry.node).collect()
}

impl Observer for Deliveries {
    fn subscription(&self) -> Subscription {
        Subscription { packets: true, faults: true, notices: true, ..Subscription::default() }
    }

    /// Matches each delivered or lost bus message with the record of its sending.
    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let WorldRecord { at, event, .. } = *record;
        match record.payload {
            RecordPayload::Sent { link, from, to, packet } => {
                let message = SentMessage {
                    kind: packet.kind,
                    sent_at: at,
                    from,
                    to: to.and_then(Site::node),
                    failing: failing_nodes(packet),
                };
                self.record_sent(link, event, message);
            }
            RecordPayload::Delivered { link, to, packet, .. } => {
                let message = self.in_flight.deliver(link, record.cause, packet.kind);
                if let Some(message) = message {
                    self.record_read(to, at, event, message);
                }
            }
            RecordPayload::Lost { link, packet } => {
                let message = self.in_flight.remove_lost(link, event, packet.kind);
                if let Some(message) = message {
                    self.record_missed_reports(message);
                }
            }
            RecordPayload::Notice { node, notice: Notice::OwnId(name) } => {
                self.node_by_id.insert(name, node);
                self.end_pings_of(node, at);
            }
            RecordPayload::Exited { node, .. } => self.end_pings_of(node, at),
            RecordPayload::Notice { node, notice: Notice::Forgotten(id) } => {
                if let Some(&peer) = self.node_by_id.get(&id) {
                    self.record_pong((node, peer), Some(at), at);
                }
            }
            RecordPayload::Notice {
                node,
                notice: Notice::Pfail { peer, reason: reason @ PfailReason::PingTimeout { .. } },
            } => {
                self.record_pfail(event, node, peer, silent_since(at, reason));
            }
            _ => {}
        }
    }
}

/// Combines an observer with delivery tracking, because a run accepts only one observer.
pub(super) struct DeliveryObserver<T>(pub(super) T, pub(super) Rc<RefCell<Deliveries>>);

impl<T: Observer> Observer for DeliveryObserver<T> {
    fn subscription(&self) -> Subscription {
        self.0.subscription().union(self.1.subscription())
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        self.0.record(record, ids);
        self.1.record(record, ids);
    }

    fn wants_data_record(&self) -> bool {
        self.0.wants_data_record()
    }
}
