//! What became of the messages of the bus: which came late, which did not come at all, and which nodes the broadcasts
//! reached that matter.
//! It stands beside the turns, and is kept only if it is asked for.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use sim_engine::network::{NodeNo, Site};
use sim_engine::world::{Observer, Record, Wants, What};
use sim_node::effect::notice::Suspicion;
use sim_node::effect::{LinkId, Notice};
use sim_node::wire::packet::{MessageType, Packet};
use sim_scenario::plan::Plan;
use sim_store::id::{Ids, NodeIx};
use sim_store::time::{EventId, Span, Time};

/// What takes so much longer than usual was held back: a lost segment is sent again after 200 ms.
const LATE: Span = Span::millis(150);

/// What a node has sent and what it tells of it belong together if they are no further apart: one of both may wait
/// for its disk.
const SAVING: Span = Span::millis(100);

/// A node that waits for longer than this for the answer to a ping finds the other one silent.
const SILENCE: Span = Span::millis(500);

/// What became of messages.
#[derive(Debug, Default)]
pub struct Deliveries {
    /// What takes longer is late.
    patience: Span,
    /// When the run was over.
    ended: Time,
    /// Messages that were not read yet, by the sender's end of their link and the event that sent them.
    under_way: BTreeMap<(LinkId, EventId), Vec<SentMessage>>,
    /// When those were sent that came late, by the event during which they were read.
    late: BTreeMap<EventId, Time>,
    /// The nodes that messages reached in time that are more than gossip.
    prompt: BTreeMap<(NodeNo, MessageType), Vec<(Time, NodeNo)>>,
    /// Pings without an answer, by sender and receiver.
    pings: BTreeMap<(NodeNo, NodeNo), PendingPings>,
    /// When answers were long in coming.
    silences: Vec<Unanswered>,
    /// What nodes call each other.
    names: BTreeMap<NodeIx, NodeNo>,
    /// Which half of an exchange failed when a node came to be suspected.
    broken: BTreeMap<(EventId, NodeNo, NodeIx), Half>,
    /// Reports that did not come in time.
    missed: Vec<MissedReport>,
}

/// Half of an exchange.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Half {
    /// The question does not get there.
    Ping,
    /// It does, but no answer comes back.
    Pong,
}

/// Pings that wait for an answer.
#[derive(Debug, Clone, Copy)]
struct PendingPings {
    /// When the first one was sent.
    since: Time,
    /// Whether one of them was read.
    is_read: bool,
}

/// A time in which a node waited for an answer to its pings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unanswered {
    /// The node that waited.
    pub node: NodeNo,
    /// For whose answer.
    pub about: NodeNo,
    /// Since when.
    pub from: Time,
    /// When the answer came, if it did.
    pub to: Option<Time>,
}

/// A node would have told another one that a third one fails, but the message did not come in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissedReport {
    /// When it was sent.
    pub sent: Time,
    /// The sender.
    pub by: NodeNo,
    /// The receiver.
    pub to: NodeNo,
    /// The node that fails.
    pub about: NodeIx,
}

#[derive(Debug)]
struct SentMessage {
    kind: MessageType,
    sent: Time,
    from: NodeNo,
    to: Option<NodeNo>,
    /// The nodes that fail, as it says.
    failing: Vec<NodeIx>,
}

impl Deliveries {
    /// Nothing has been sent yet.
    pub(super) fn of(plan: &Plan) -> Deliveries {
        let usual = plan.header.network.latency_high;
        Deliveries { patience: usual + LATE, ..Deliveries::default() }
    }

    /// When the message was sent that a node read during an event, if it came late.
    #[must_use]
    pub fn late(&self, event: EventId) -> Option<Time> {
        self.late.get(&event).copied()
    }

    /// The nodes that messages of a kind reached in time that a node has sent at about this time. Nothing is known of
    /// those that were on their way when the run ended.
    #[must_use]
    pub fn reached(&self, from: NodeNo, kind: MessageType, at: Time) -> Option<BTreeSet<NodeNo>> {
        let is_now = |sent: Time| sent <= at + SAVING && at <= sent + SAVING;
        let all = self.prompt.get(&(from, kind)).into_iter().flatten();
        let reached = all.filter(|&&(sent, _)| is_now(sent)).map(|&(_, to)| to);
        (at + self.patience < self.ended).then(|| reached.collect())
    }

    /// Which half of the exchange failed that made a node suspect another one during an event.
    #[must_use]
    pub fn broken(&self, event: EventId, node: NodeNo, about: NodeIx) -> Option<Half> {
        self.broken.get(&(event, node, about)).copied()
    }

    /// Reports that did not come in time, in the order in which they were sent.
    #[must_use]
    pub fn missed(&self) -> &[MissedReport] {
        &self.missed
    }

    /// When nodes waited long for an answer, in the order in which it came.
    #[must_use]
    pub fn silences(&self) -> &[Unanswered] {
        &self.silences
    }

    /// A node has its answer, or does not wait for it any more.
    fn answered(&mut self, (node, about): (NodeNo, NodeNo), to: Option<Time>, now: Time) {
        let Some(PendingPings { since: from, .. }) = self.pings.remove(&(node, about)) else {
            return;
        };
        if now.since(from) > SILENCE {
            self.silences.push(Unanswered { node, about, from, to });
        }
    }

    fn sent(&mut self, link: LinkId, event: EventId, message: SentMessage) {
        if let (MessageType::Ping | MessageType::Meet, Some(to)) = (message.kind, message.to) {
            let asked = PendingPings { since: message.sent, is_read: false };
            self.pings.entry((message.from, to)).or_insert(asked);
        }
        self.under_way.entry((link, event)).or_default().push(message);
    }

    /// The first message of a kind that is under way, of one event or of any.
    fn take(
        &mut self,
        link: LinkId,
        event: Option<EventId>,
        kind: MessageType,
    ) -> Option<SentMessage> {
        let (first, last) = event.map_or((EventId(0), EventId(u64::MAX)), |event| (event, event));
        let mut all = self.under_way.range((link, first)..=(link, last));
        let (key, at) = all.find_map(|(&key, messages)| {
            Some((key, messages.iter().position(|message| message.kind == kind)?))
        })?;
        let messages = self.under_way.get_mut(&key)?;
        let message = messages.remove(at);
        if messages.is_empty() {
            self.under_way.remove(&key);
        }
        Some(message)
    }

    fn read(&mut self, by: NodeNo, now: Time, event: EventId, message: SentMessage) {
        let SentMessage { kind, sent, from, .. } = message;
        match kind {
            MessageType::Ping | MessageType::Meet => {
                self.pings.entry((from, by)).and_modify(|asked| asked.is_read = true);
            }
            MessageType::Pong => {
                self.answered((by, from), Some(now), now);
            }
            _ => {}
        }
        if now.since(sent) > self.patience {
            self.late.insert(event, sent);
            return self.miss(message);
        }
        if let MessageType::Fail | MessageType::AuthRequest | MessageType::AuthAck = kind {
            self.prompt.entry((from, kind)).or_default().push((sent, by));
        }
    }

    fn suspicion(&mut self, event: EventId, node: NodeNo, about: NodeIx) {
        let Some(&whom) = self.names.get(&about) else { return };
        let is_read = self.pings.get(&(node, whom)).is_some_and(|asked| asked.is_read);
        let half = if is_read { Half::Pong } else { Half::Ping };
        self.broken.insert((event, node, about), half);
    }

    fn miss(&mut self, message: SentMessage) {
        let SentMessage { sent, from: by, to: Some(to), failing, .. } = message else { return };
        let report = |about| MissedReport { sent, by, to, about };
        self.missed.extend(failing.into_iter().map(report));
    }

    /// The run is over: what should have come by now will not.
    pub(super) fn end(&mut self, now: Time) {
        self.ended = now;
        let rest = std::mem::take(&mut self.under_way).into_values().flatten();
        let overdue = rest.filter(|message| now.since(message.sent) > self.patience);
        overdue.collect::<Vec<_>>().into_iter().for_each(|message| self.miss(message));
        self.missed.sort_by_key(|report| report.sent);
        let waiting: Vec<_> = self.pings.keys().copied().collect();
        waiting.into_iter().for_each(|pair| self.answered(pair, None, now));
    }
}

/// The nodes in PFAIL or FAIL for the sender of a packet.
fn failing(packet: &Packet) -> Vec<NodeIx> {
    let all = packet.gossip.full().iter();
    all.filter(|entry| entry.flags.is_failing()).map(|entry| entry.node).collect()
}

impl Observer for Deliveries {
    fn wants(&self) -> Wants {
        Wants { packets: true, notices: true, ..Wants::default() }
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        let (at, event) = (record.at, record.event);
        match record.what {
            What::Sent { link, from, to, packet } => {
                let (kind, to) = (packet.kind, to.and_then(Site::node));
                let message = SentMessage { kind, sent: at, from, to, failing: failing(packet) };
                self.sent(link, event, message);
            }
            What::Delivered { link, to, packet, .. } => {
                let message = self.take(link.other(), Some(record.cause), packet.kind);
                if let Some(message) = message {
                    self.read(to, at, event, message);
                }
            }
            What::Lost { link, packet } => {
                if let Some(message) = self.take(link, None, packet.kind) {
                    self.miss(message);
                }
            }
            What::Notice { node, notice: Notice::Myself(name) } => {
                self.names.insert(name, node);
                // A new process has sent no ping yet.
                self.pings.retain(|&(from, _), _| from != node);
            }
            What::Notice {
                node,
                notice: Notice::Pfail { about, why: Suspicion::Silent { .. } },
            } => {
                self.suspicion(event, node, about);
            }
            _ => {}
        }
    }
}

/// An observer and what became of messages, side by side: a run has room for one.
pub(super) struct WithDeliveries<T>(pub(super) T, pub(super) Rc<RefCell<Deliveries>>);

impl<T: Observer> Observer for WithDeliveries<T> {
    fn wants(&self) -> Wants {
        self.0.wants().or(self.1.wants())
    }

    fn record(&mut self, record: &Record<'_>, ids: &Ids) {
        self.0.record(record, ids);
        self.1.record(record, ids);
    }
}
