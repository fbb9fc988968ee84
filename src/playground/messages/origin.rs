//! Explains why a node has sent a bus message, and finds the events behind that.

use std::collections::BTreeMap;

use crate::playground::messages::PeerNames;
use crate::playground::messages::recorder::BusMessage;
use crate::playground::messages::trigger::Trigger;
use sim_analysis::trace::{EventKind, Trace};
use sim_core::{NodeIx, Time};
use sim_engine::NodeNo;
use sim_node::{AdminCommand, Body, Flags, MessageType, NodeRole, Notice};

/// The reason for a message.
pub(super) struct Origin {
    pub(super) reason: String,
    /// The index of the event that has made the sender act. A timer and a request have none.
    pub(super) event: Option<usize>,
}

pub(super) struct OriginFinder<'a> {
    trace: &'a Trace<'a>,
    names: &'a PeerNames<'a>,
    /// The indices of each node's events, apart from the failure reports, which are very many.
    events: BTreeMap<NodeNo, Vec<usize>>,
}

impl<'a> OriginFinder<'a> {
    pub(super) fn new(trace: &'a Trace<'a>, names: &'a PeerNames<'a>) -> OriginFinder<'a> {
        let mut events: BTreeMap<NodeNo, Vec<usize>> = BTreeMap::new();
        for (index, event) in trace.events.iter().enumerate() {
            let is_report = matches!(
                event.kind,
                EventKind::Notice(_, Notice::ReportAdded { .. } | Notice::ReportRemoved { .. })
            );
            if !is_report && let Some(node) = event.kind.node() {
                events.entry(node).or_default().push(index);
            }
        }
        OriginFinder { trace, names, events }
    }

    pub(super) fn origin(&self, message: &BusMessage) -> Origin {
        let sender = self.names.names.name(message.from);
        let receiver = self.names.names.name(message.to);
        let (predicate, event) = match &message.trigger {
            Trigger::Request(request) => {
                (describe_response(message.kind, request.borrow().kind, receiver), None)
            }
            &Trigger::NewLink { previous } => (
                format!("has just connected to {receiver}, and greets it as on every new link"),
                self.cause_of_link(message, previous),
            ),
            Trigger::Initiative => self.initiative(message, receiver),
        };
        Origin { reason: format!("{sender} {predicate}."), event }
    }

    /// Returns the events in which the sender has set the failure flags that its gossip carries.
    pub(super) fn gossiped_flags(&self, message: &BusMessage) -> Vec<usize> {
        let mut flags = Vec::new();
        for entry in message.gossip.iter().filter(|entry| entry.flags.is_failing()) {
            let mut earlier = self.notices(message.from, message.sent).rev();
            let flag = earlier.find(|&(_, notice)| match notice {
                Notice::Pfail { peer, .. } => peer == entry.node,
                // A PONG is built before the PING's own reports can turn PFAIL into FAIL.
                Notice::Fail { peer, .. } => peer == entry.node && entry.flags.any(Flags::FAIL),
                _ => false,
            });
            flags.extend(flag.map(|(index, _)| index));
        }
        flags
    }

    fn initiative(&self, message: &BusMessage, receiver: &str) -> (String, Option<usize>) {
        match (message.kind, &message.body) {
            (_, &Body::Fail(failed)) => (
                format!("has just marked {} as FAIL, and broadcasts that", self.names.of(failed)),
                self.nearest(message, |it| matches!(it, Notice::Fail { peer, .. } if peer == failed)),
            ),
            (MessageType::AuthRequest, _) => (
                "has started an election, and needs the votes of a majority of masters".to_owned(),
                self.nearest(message, |it| {
                    matches!(it, Notice::Election { epoch, .. } if epoch == message.current_epoch)
                }),
            ),
            (MessageType::MfStart, _) => (
                "has received CLUSTER FAILOVER, and needs its master to pause writes".to_owned(),
                self.nearest(message, |it| matches!(it, Notice::ManualFailover(_))),
            ),
            (MessageType::Meet, _) => {
                (format!("repeats its MEET, because {receiver} has not connected back"), None)
            }
            (MessageType::Pong, _) => self.announcement(message),
            _ => match self.pause_for_receiver(message) {
                Some(pause) => (
                    format!("pings {receiver} on every timer tick during its manual failover"),
                    Some(pause),
                ),
                None => (
                    "sends this PING on a timer: it pings a random peer once a second, and any \
                     peer whose last PONG is older than half the node timeout"
                        .to_owned(),
                    None,
                ),
            },
        }
    }

    /// Explains a PONG that answers no PING.
    fn announcement(&self, message: &BusMessage) -> (String, Option<usize>) {
        const NEWS: [&str; 5] = [
            "has imported a slot, and announces that to all nodes",
            "has become a master, and announces that to all nodes",
            "replicates another master now, and announces that to all nodes",
            "has a new config epoch, and announces that to all nodes",
            "has scheduled an election, and sends its offset to the other replicas of its master",
        ];
        let is_own = |id| self.trace.node(id) == Some(message.from);
        let news_of = |notice| match notice {
            Notice::AdminCommandReceived(AdminCommand::SetSlotNode(_, id)) if is_own(id) => Some(0),
            Notice::Promoted { .. } => Some(1),
            Notice::Role { node, role: NodeRole::Master } if is_own(node) => Some(1),
            Notice::MasterSwitched(_) => Some(2),
            Notice::Role { node, role: NodeRole::Replica(_) } if is_own(node) => Some(2),
            Notice::ConfigEpoch { node, .. } if is_own(node) => Some(3),
            Notice::ElectionScheduled { .. } => Some(4),
            _ => None,
        };

        // An import and a promotion also change the epoch, so they come first among simultaneous news.
        let candidates = self
            .notices(message.from, self.trace.ended_at)
            .filter_map(|(index, it)| Some((self.distance(index, message), news_of(it)?, index)));
        match candidates.min() {
            Some((_, news, index)) => (NEWS[news].to_owned(), Some(index)),
            None => ("announces its configuration to all nodes".to_owned(), None),
        }
    }

    /// Returns the event in which the sender has paused writes, if the receiver is taking over.
    fn pause_for_receiver(&self, message: &BusMessage) -> Option<usize> {
        if !message.is_paused {
            return None;
        }
        for (index, notice) in self.notices(message.from, message.sent).rev() {
            if let Notice::WritesPaused(replica) = notice {
                return (self.trace.node(replica) == Some(message.to)).then_some(index);
            }
        }
        None
    }

    /// Returns the handshake or the process start that a new link follows. A link that merely
    /// replaces a broken one has none.
    fn cause_of_link(&self, message: &BusMessage, previous: Option<Time>) -> Option<usize> {
        let BusMessage { from, to, sent, .. } = *message;
        if let Some(handshake) = self.handshake(message) {
            return Some(handshake);
        }

        let is_cause = |&index: &usize| {
            let event = &self.trace.events[index];
            let needs_link = match event.kind {
                EventKind::Started(..) => true,
                EventKind::Notice(node, Notice::NodeAdded(id)) => {
                    node == from && self.trace.node(id) == Some(to)
                }
                _ => false,
            };
            needs_link && previous.is_none_or(|previous| event.at > previous)
        };
        let events = self.events_until(from, sent).iter().chain(self.events_until(to, sent));
        events.copied().filter(is_cause).max()
    }

    /// Returns the start of the pending handshake that a message belongs to, if that is certain.
    fn handshake(&self, message: &BusMessage) -> Option<usize> {
        let mut pending: BTreeMap<NodeIx, usize> = BTreeMap::new();
        for (index, notice) in self.notices(message.from, message.sent) {
            match notice {
                Notice::HandshakeStarted(id) => {
                    pending.insert(id, index);
                }
                Notice::Forgotten(id) => {
                    pending.remove(&id);
                }
                Notice::OwnId(_) => pending.clear(),
                _ => {}
            }
        }

        // A temporary ID does not identify the peer. A command starts a handshake that sends MEET,
        // and the peer's MEET starts one that sends PING.
        let initiator = if message.kind == MessageType::Meet { None } else { Some(message.to) };
        pending.retain(|_, index| self.trace.events[*index].sender == initiator);
        if pending.len() == 1 { pending.into_values().next() } else { None }
    }

    /// Returns the sender's matching notice that is closest in time. A save of nodes.conf can
    /// separate a decision from its message, in either order.
    fn nearest(&self, message: &BusMessage, matches: impl Fn(Notice) -> bool) -> Option<usize> {
        let all = self.notices(message.from, self.trace.ended_at);
        let matching = all.filter(|&(_, notice)| matches(notice)).map(|(index, _)| index);
        matching.min_by_key(|&index| self.distance(index, message))
    }

    fn distance(&self, event: usize, message: &BusMessage) -> u64 {
        self.trace.events[event].at.0.abs_diff(message.sent.0)
    }

    fn events_until(&self, node: NodeNo, until: Time) -> &[usize] {
        let all = self.events.get(&node).map_or(&[][..], Vec::as_slice);
        &all[..all.partition_point(|&index| self.trace.events[index].at <= until)]
    }

    fn notices(
        &self,
        node: NodeNo,
        until: Time,
    ) -> impl DoubleEndedIterator<Item = (usize, Notice)> {
        self.events_until(node, until).iter().filter_map(|&index| {
            let EventKind::Notice(_, notice) = self.trace.events[index].kind else { return None };
            Some((index, notice))
        })
    }
}

fn describe_response(kind: MessageType, request: MessageType, receiver: &str) -> String {
    match (kind, request) {
        (MessageType::Update, _) => format!("corrects an outdated claim to slots by {receiver}"),
        (_, MessageType::AuthRequest) => format!("replies to a vote request from {receiver}"),
        (_, MessageType::MfStart) => {
            format!("has paused writes at the request of {receiver}, and sends it its offset")
        }
        (_, MessageType::Meet) => format!("replies to a MEET from {receiver}"),
        _ => format!("replies to a PING from {receiver}"),
    }
}
