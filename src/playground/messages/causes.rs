//! Handles the `causes` request, which returns the messages and events that led to one message or
//! event. Between events, it follows the same links as `sim why`.
//!
//! *Architecture invariant:* the causes of a message do not depend on the chain that it is part of.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use serde::Serialize;

use crate::playground::error::PageError;
use crate::playground::messages::origin::OriginFinder;
use crate::playground::messages::recorder::{BusMessage, MessageRecorder, SharedMessage};
use crate::playground::messages::trigger::Trigger;
use crate::playground::messages::{MessageRecord, PeerNames};
use crate::playground::{PageErrors, load_to_run};
use sim_analysis::trace::formatter::{EventFormatter, sentence};
use sim_analysis::trace::{CausalGraph, EventKind, RecordingOptions, RowContent, Timeline, Trace};
use sim_core::{SharedSort, Span, Time};
use sim_node::{MessageType, Notice, PfailReason};
use sim_runner::{Options, Silence};

/// The run continues for this long after the event, so that the changes of its message are complete.
const MARGIN: Span = Span::secs(1);

/// The end of a chain.
#[derive(Debug, Clone, Copy)]
pub(in crate::playground) enum ChainEnd {
    /// An event, by its index in the trace.
    Effect(usize),
    /// A message, by its ID.
    Message(u64),
}

#[derive(Debug, Serialize)]
pub(in crate::playground) struct CauseChain {
    /// The requested link is the last one.
    links: Vec<CauseLink>,
}

#[derive(Debug, Serialize)]
struct CauseLink {
    at: u64,
    #[serde(flatten)]
    content: LinkContent,
    /// The indices of the links that directly caused this one, the most informative first.
    causes: Vec<usize>,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum LinkContent {
    Message {
        message: Box<MessageRecord>,
        /// A sentence on why it was sent.
        reason: String,
    },
    /// A fault, a command, or a decision that a timer has triggered.
    Event { text: String },
}

/// Identifies a link. The events that one message has caused share the link of that message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LinkKey {
    Message(u64),
    Event(usize),
}

/// Runs the scenario until `at`, and returns the causes of `end`.
pub(in crate::playground) fn chain(
    text: &str,
    at: Time,
    end: ChainEnd,
) -> Result<CauseChain, PageErrors> {
    let plan = load_to_run("scenario", text)?;
    let until = at + MARGIN;
    let wanted = match end {
        ChainEnd::Message(id) => Some(id),
        ChainEnd::Effect(_) => None,
    };
    let recorder = Rc::new(RefCell::new(MessageRecorder::keeping_causes(&plan, until, wanted)));
    let options = Options { until: Some(until), without_logs: true, ..Options::default() };
    let observer = Box::new(Rc::clone(&recorder));
    let (trace, world) =
        Trace::with_observer(&plan, &options, &RecordingOptions::default(), observer, &mut Silence);

    let recorder = recorder.borrow();
    let names = recorder.peer_names(world.ids());
    let mut builder = ChainBuilder::new(&trace, &recorder, &names);
    let missing = |what| vec![PageError::plain(format!("the run has no {what}"))];
    let last = match end {
        ChainEnd::Effect(event) if event >= trace.events.len() => {
            return Err(missing(format!("event {event}")));
        }
        ChainEnd::Effect(event) => builder.links_of(event).last().copied(),
        ChainEnd::Message(id) => {
            let message = recorder.wanted().ok_or_else(|| missing(format!("message {id}")))?;
            Some(builder.remember(message))
        }
    };
    Ok(CauseChain { links: last.map_or_else(Vec::new, |last| builder.chain_to(last)) })
}

struct ChainBuilder<'a> {
    trace: &'a Trace<'a>,
    recorder: &'a MessageRecorder,
    names: &'a PeerNames<'a>,
    timeline: Timeline,
    graph: CausalGraph,
    origins: OriginFinder<'a>,
    /// The events that each message has caused on its receiver.
    effects: BTreeMap<u64, Vec<usize>>,
    /// The contents of the links that have been found so far.
    messages: BTreeMap<u64, SharedMessage>,
    texts: BTreeMap<usize, String>,
    /// The results of `links_of`.
    known_links: BTreeMap<usize, Vec<LinkKey>>,
}

impl<'a> ChainBuilder<'a> {
    fn new(
        trace: &'a Trace<'a>,
        recorder: &'a MessageRecorder,
        names: &'a PeerNames<'a>,
    ) -> ChainBuilder<'a> {
        let mut effects: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (index, event) in trace.events.iter().enumerate() {
            if let Some(message) = recorder.message_behind(event) {
                effects.entry(message.borrow().id).or_default().push(index);
            }
        }
        ChainBuilder {
            trace,
            recorder,
            names,
            timeline: Timeline::of(trace),
            graph: CausalGraph::of(trace),
            origins: OriginFinder::new(trace, names),
            effects,
            messages: BTreeMap::new(),
            texts: BTreeMap::new(),
            known_links: BTreeMap::new(),
        }
    }

    /// Returns all links that lead to `last`, followed by that one.
    fn chain_to(&mut self, last: LinkKey) -> Vec<CauseLink> {
        let mut keys = vec![last];
        let mut positions = BTreeMap::from([(last, 0)]);
        let mut links = Vec::new();
        while let Some(&key) = keys.get(links.len()) {
            let (content, cause_keys) = self.expand(key);
            let mut causes = Vec::new();
            for cause in cause_keys.into_iter().filter(|&cause| cause != key) {
                let position = *positions.entry(cause).or_insert_with(|| {
                    keys.push(cause);
                    keys.len() - 1
                });
                if !causes.contains(&position) {
                    causes.push(position);
                }
            }
            links.push(CauseLink { at: self.time_of(key).0, content, causes });
        }

        links.reverse();
        for cause in links.iter_mut().flat_map(|link| &mut link.causes) {
            *cause = keys.len() - 1 - *cause;
        }
        links
    }

    /// Returns the content and the direct causes of a link.
    fn expand(&mut self, key: LinkKey) -> (LinkContent, Vec<LinkKey>) {
        match key {
            LinkKey::Event(event) => {
                let causes = self.graph.direct_causes(event).to_vec();
                (LinkContent::Event { text: self.texts[&event].clone() }, self.latest_first(causes))
            }
            LinkKey::Message(id) => {
                let message = Rc::clone(&self.messages[&id]);
                self.expand_message(&message.borrow())
            }
        }
    }

    /// The causes of a message explain why it was sent, its failure flags, and its changes.
    fn expand_message(&mut self, message: &BusMessage) -> (LinkContent, Vec<LinkKey>) {
        let origin = self.origins.origin(message);
        let mut causes = self.latest_first(Vec::from_iter(origin.event));

        let mut evidence = self.origins.gossiped_flags(message);
        for &effect in self.effects.get(&message.id).into_iter().flatten() {
            evidence.extend(self.graph.direct_causes(effect));
        }
        causes.extend(self.latest_first(evidence));

        if let Trigger::Request(request) = &message.trigger {
            // Every PING gets a PONG, so it explains the least.
            let is_routine =
                request.borrow().kind == MessageType::Ping && message.kind == MessageType::Pong;
            let position = if is_routine { causes.len() } else { 0 };
            causes.insert(position, self.remember(request));
        }

        let record = Box::new(MessageRecord::of(message, self.names));
        (LinkContent::Message { message: record, reason: origin.reason }, causes)
    }

    fn latest_first(&mut self, events: Vec<usize>) -> Vec<LinkKey> {
        let mut links = Vec::from_iter(events.into_iter().flat_map(|event| self.links_of(event)));
        links.shared_sort_by_key(|&link| Reverse((self.time_of(link), link)));
        links
    }

    /// Returns the link of an event. For one without words, returns the nearest links among its
    /// causes.
    fn links_of(&mut self, event: usize) -> Vec<LinkKey> {
        if let Some(message) = self.recorder.message_behind(&self.trace.events[event]) {
            return vec![self.remember(message)];
        }
        if let Some(known) = self.known_links.get(&event) {
            return known.clone();
        }

        let mut links = Vec::new();
        for cause in self.graph.direct_causes(event).to_vec() {
            links.extend(self.links_of(cause));
        }
        if let Some(text) = describe(self.trace, &self.timeline, event) {
            // One row can describe several events, such as a kill and the exit that follows it.
            let has_same_text =
                |link: &LinkKey| matches!(link, LinkKey::Event(cause) if self.texts[cause] == text);
            links = vec![links.into_iter().find(has_same_text).unwrap_or(LinkKey::Event(event))];
            self.texts.insert(event, text);
        }
        self.known_links.insert(event, links.clone());
        links
    }

    fn remember(&mut self, message: &SharedMessage) -> LinkKey {
        let id = message.borrow().id;
        self.messages.insert(id, Rc::clone(message));
        LinkKey::Message(id)
    }

    /// Returns the time at which the picture shows a link: for a message, after its last change.
    fn time_of(&self, link: LinkKey) -> Time {
        let id = match link {
            LinkKey::Event(event) => return self.trace.events[event].at,
            LinkKey::Message(id) => id,
        };
        if let Some(&last) = self.effects.get(&id).and_then(|effects| effects.last()) {
            return self.trace.events[last].at;
        }
        let message = self.messages[&id].borrow();
        message.read_at().unwrap_or(message.sent)
    }
}

/// Describes an event that no message has caused.
fn describe(trace: &Trace<'_>, timeline: &Timeline, index: usize) -> Option<String> {
    // The timeline merges the flags of several nodes, and leaves out some.
    if let EventKind::Notice(node, Notice::Pfail { peer, reason }) = trace.events[index].kind {
        let node_timeout = match reason {
            PfailReason::PingTimeout { timeout, .. } => Some(timeout),
            PfailReason::Inherited => None,
        };
        let content = RowContent::PfailSet { pairs: vec![(node, trace.node(peer)?)], node_timeout };
        let clause = EventFormatter::new(&timeline.names, trace).describe_event(&content);
        return Some(sentence(&clause, &timeline.names));
    }
    let row = timeline.rows.iter().find(|row| row.described_events.contains(&index))?;
    Some(sentence(&row.text, &timeline.names))
}
