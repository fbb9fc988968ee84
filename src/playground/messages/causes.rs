//! Handles the `causes` request, which returns the messages and events that led to one event. It
//! follows the same links as `sim why`.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde::Serialize;

use crate::playground::error::PageError;
use crate::playground::messages::MessageRecord;
use crate::playground::messages::recorder::MessageRecorder;
use crate::playground::{PageErrors, load_to_run};
use sim_analysis::trace::formatter::{EventFormatter, sentence};
use sim_analysis::trace::{CausalGraph, EventKind, RecordingOptions, RowContent, Timeline, Trace};
use sim_core::{Span, Time};
use sim_node::{Notice, PfailReason};
use sim_runner::{Options, Silence};

/// The run continues for this long after the event, so that the changes of its message are complete.
const MARGIN: Span = Span::secs(1);

#[derive(Debug, Serialize)]
pub(in crate::playground) struct CauseChain {
    /// In the order of time, so the requested event belongs to the last one.
    links: Vec<CauseLink>,
}

#[derive(Debug, Serialize)]
struct CauseLink {
    at: u64,
    #[serde(flatten)]
    content: LinkContent,
    /// The indices of the links that directly caused this one.
    causes: Vec<usize>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
enum LinkContent {
    Message(Box<MessageRecord>),
    /// A fault, a command, or a decision that a timer has triggered.
    Text(String),
}

/// Runs the scenario until `at`, and returns the causes of the event with this index.
pub(in crate::playground) fn chain(
    text: &str,
    at: Time,
    event: usize,
) -> Result<CauseChain, PageErrors> {
    let plan = load_to_run("scenario", text)?;
    let until = at + MARGIN;
    let recorder = Rc::new(RefCell::new(MessageRecorder::keeping_causes(&plan, until)));
    let options = Options { until: Some(until), without_logs: true, ..Options::default() };
    let observer = Box::new(Rc::clone(&recorder));
    let (trace, world) =
        Trace::with_observer(&plan, &options, &RecordingOptions::default(), observer, &mut Silence);
    if event >= trace.events.len() {
        return Err(vec![PageError::plain(format!("the run has no event {event}"))]);
    }

    let recorder = recorder.borrow();
    let names = recorder.peer_names(world.ids());
    let timeline = Timeline::of(&trace);
    let graph = CausalGraph::of(&trace);

    // The events that one message has caused share a link. Those without words have none.
    let mut links: Vec<CauseLink> = Vec::new();
    let mut link_of_message = BTreeMap::new();
    // For each event, its own link, or else the nearest links among its causes.
    let mut nearest: BTreeMap<usize, BTreeSet<usize>> = BTreeMap::new();
    for index in graph.transitive_causes([event]) {
        let event = &trace.events[index];
        let direct = graph.direct_causes(index).iter().filter_map(|cause| nearest.get(cause));
        let causes = BTreeSet::from_iter(direct.flatten().copied());

        let message =
            event.kind.node().and_then(|node| recorder.message_handled_in(node, event.event));
        let id = message.map(|message| message.borrow().id);
        let content = match message.map(|message| message.borrow()) {
            Some(message) if link_of_message.contains_key(&message.id) => None,
            Some(message) => {
                link_of_message.insert(message.id, links.len());
                Some(LinkContent::Message(Box::new(MessageRecord::of(&message, &names))))
            }
            None => describe(&trace, &timeline, index).map(LinkContent::Text),
        };
        let mut own = id.and_then(|id| link_of_message.get(&id).copied());
        if let Some(content) = content {
            // One row can describe several events, such as a kill and the exit that follows it.
            let same = causes.iter().copied().find(|&cause| links[cause].content.repeats(&content));
            own = Some(same.unwrap_or(links.len()));
            if same.is_none() {
                links.push(CauseLink { at: event.at.0, content, causes: Vec::new() });
            }
        }

        let Some(own) = own else {
            nearest.insert(index, causes);
            continue;
        };
        let known = &mut links[own].causes;
        known.extend(causes.into_iter().filter(|&cause| cause < own));
        known.sort_unstable();
        known.dedup();
        nearest.insert(index, BTreeSet::from([own]));
    }

    let last = nearest[&event].last().map_or(0, |last| last + 1);
    links.truncate(last);
    Ok(CauseChain { links })
}

impl LinkContent {
    fn repeats(&self, other: &LinkContent) -> bool {
        matches!((self, other), (LinkContent::Text(one), LinkContent::Text(other)) if one == other)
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
