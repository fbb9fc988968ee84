//! Handles the `messages` request, which returns the bus messages around one time with their
//! contents and effects.

pub(super) mod causes;
mod changes;
mod origin;
mod recorder;
#[cfg(test)]
mod tests;
mod trigger;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use serde::Serialize;

use crate::playground::messages::recorder::{BusMessage, DeliveryStatus, MessageRecorder};
use crate::playground::{PageErrors, load_to_run};
use sim_analysis::trace::format::{DisplayNames, slots_phrase};
use sim_core::{Ids, NodeIx, SlotSet, Span, Time};
use sim_engine::NodeNo;
use sim_node::{Body, COUNTERS, Flags, MessageType};
use sim_runner::{Finished, Options, Silence};
use sim_scenario::plan::Plan;

/// The minimum and maximum length of a window, measured from the requested time.
const PERIOD_MIN: Span = Span::secs(1);
const PERIOD_MAX: Span = Span::secs(12);

/// The messages that are in flight between two times, and the last ones of each node before that.
/// Times are in microseconds since the start of the run.
#[derive(Debug, Serialize)]
pub(super) struct MessageWindow {
    from: u64,
    until: u64,
    /// The highest latency without a fault.
    latency: u64,
    /// In the order in which they were sent.
    messages: Vec<MessageRecord>,
}

#[derive(Debug, Serialize)]
struct MessageRecord {
    /// The number of bus messages that the run has sent before this one.
    id: u64,
    kind: String,
    from: u32,
    to: u32,
    sent: u64,
    /// The time at which the receiver has read the message, if it has by the end of the window.
    at: Option<u64>,
    is_lost: bool,
    /// Sentences on the header, and on the body of a FAIL or UPDATE message.
    claims: Vec<String>,
    /// The node and the flags of each gossip entry.
    gossip: Vec<(String, String)>,
    /// The nodes that the gossip flags as PFAIL or FAIL.
    suspects: Vec<String>,
    changes: Vec<String>,
}

/// Names the nodes that IDs refer to.
struct PeerNames<'a> {
    names: &'a DisplayNames,
    owners: &'a BTreeMap<NodeIx, NodeNo>,
    ids: &'a Ids,
}

impl PeerNames<'_> {
    /// Returns the start of the ID if no node has had it.
    fn of(&self, id: NodeIx) -> String {
        match self.owners.get(&id) {
            Some(&node) => self.names.name(node).to_owned(),
            None => self.ids.id(id).to_string()[..8].to_owned(),
        }
    }
}

/// Runs the scenario and returns the messages around `at`, or only those of one node.
pub(super) fn window(
    text: &str,
    at: Time,
    only: Option<NodeNo>,
) -> Result<MessageWindow, PageErrors> {
    let plan = load_to_run("scenario", text)?;
    let period = period(&plan);
    let from = Time(at.0.saturating_sub(period.0 / 4));
    let until = at + period;

    let (recorder, finished) = record(&plan, from..until, only);
    let mut recorder = recorder.borrow_mut();
    let messages = recorder.finish();
    let names = recorder.peer_names(finished.world.ids());
    Ok(MessageWindow {
        from: from.0,
        until: until.0,
        latency: plan.header.network.latency_high.0,
        messages: messages
            .iter()
            .map(|message| MessageRecord::of(&message.borrow(), &names))
            .collect(),
    })
}

fn record(
    plan: &Plan,
    times: Range<Time>,
    only: Option<NodeNo>,
) -> (Rc<RefCell<MessageRecorder>>, Finished) {
    let recorder = Rc::new(RefCell::new(MessageRecorder::new(plan, times.start, only)));
    let options = Options { until: Some(times.end), without_logs: true, ..Options::default() };
    let observer = Box::new(Rc::clone(&recorder));
    let finished = sim_runner::run_watched(plan, &options, &mut Silence, Some(observer));
    (recorder, finished)
}

/// Returns a few node timeouts, because they set the rate of heartbeats.
fn period(plan: &Plan) -> Span {
    let shortest = plan.nodes.iter().map(|node| node.config.node_timeout.span()).min();
    shortest
        .map_or(PERIOD_MAX, |timeout| timeout.min(PERIOD_MAX).times(3))
        .clamp(PERIOD_MIN, PERIOD_MAX)
}

impl MessageRecord {
    fn of(message: &BusMessage, names: &PeerNames<'_>) -> MessageRecord {
        let mut gossip = Vec::new();
        let mut suspects = Vec::new();
        for entry in message.gossip.iter() {
            gossip.push((names.of(entry.node), entry.flags.to_string()));
            if entry.flags.is_failing() {
                suspects.push(names.of(entry.node));
            }
        }

        MessageRecord {
            id: message.id,
            kind: COUNTERS[message.body.type_number(message.kind)].to_uppercase(),
            from: message.from.0,
            to: message.to.0,
            sent: message.sent.0,
            at: message.read_at().map(|at| at.0),
            is_lost: message.status == DeliveryStatus::Lost,
            claims: describe_purpose(message, names),
            gossip,
            suspects,
            changes: message.changes.clone(),
        }
    }
}

/// Describes the purpose of a message that is not a heartbeat, and the header of any message.
fn describe_purpose(message: &BusMessage, names: &PeerNames<'_>) -> Vec<String> {
    let sender = names.names.name(message.from);
    let BusMessage { config_epoch, current_epoch, .. } = *message;

    let purpose = match (message.kind, &message.body) {
        (_, Body::Fail(node)) => Some(format!("{sender} has marked {} as FAIL.", names.of(*node))),
        (_, Body::Update { node, config_epoch, slots }) => Some(format!(
            "In the view of {sender}, {} has {}, with config epoch {config_epoch}.",
            names.of(*node),
            slots_or_none(slots)
        )),
        (MessageType::AuthRequest, _) => {
            Some(format!("{sender} requests a vote in epoch {current_epoch}."))
        }
        (_, Body::Nack { epoch, .. }) => {
            Some(format!("{sender} denies its vote in epoch {epoch}."))
        }
        (MessageType::AuthAck, _) => Some(format!("{sender} grants its vote.")),
        (MessageType::MfStart, _) => Some(format!("{sender} requests a manual failover.")),
        _ => None,
    };

    // A replica sends the slots and the config epoch of its master (§4.2).
    let role = match message.master {
        Some(master) => format!("a replica of {}, which has", names.of(master)),
        None if message.flags.any(Flags::REPLICA) => "a replica with".to_owned(),
        None => "a master with".to_owned(),
    };
    let header = format!(
        "{sender} is {role} {} and config epoch {config_epoch}. Its current epoch is {current_epoch}.",
        slots_or_none(&message.slots)
    );
    purpose.into_iter().chain([header]).collect()
}

fn slots_or_none(slots: &SlotSet) -> String {
    if slots.is_empty() { "no slots".to_owned() } else { slots_phrase(slots) }
}
