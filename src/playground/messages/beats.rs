//! Handles the released `beats` request, which returns only the times of pings and pongs.

use serde::Serialize;

use crate::playground::messages::record;
use crate::playground::{PageErrors, load_to_run};
use sim_node::wire::packet::MessageType;
use sim_store::time::{Span, Time};

const PERIOD: Span = Span::secs(10);

/// A delivered message as (delivery time, receiver, sender, send time).
type Delivery = (u64, u32, u32, u64);

#[derive(Debug, Default, Serialize)]
pub(in crate::playground) struct Heartbeats {
    /// The delivered pings, in order of delivery.
    beats: Vec<Delivery>,
    /// The delivered pongs.
    answers: Vec<Delivery>,
    /// The undelivered pings as (send time, receiver, sender).
    unheard: Vec<(u64, u32, u32)>,
}

/// Runs the scenario and returns the heartbeats in the ten seconds starting at `from`.
pub(in crate::playground) fn beats(text: &str, from: Time) -> Result<Heartbeats, PageErrors> {
    let plan = load_to_run("scenario", text)?;
    let (recorder, _) = record(&plan, from..from + PERIOD, None);

    let mut all = Heartbeats::default();
    for message in recorder.borrow_mut().finish() {
        let delivery = |at: Time| (at.0, message.to.0, message.from.0, message.sent.0);
        match (message.kind, message.read_at()) {
            (MessageType::Ping, Some(at)) if at >= from => all.beats.push(delivery(at)),
            (MessageType::Pong, Some(at)) if at >= from => all.answers.push(delivery(at)),
            (MessageType::Ping, None) if message.sent >= from => {
                all.unheard.push((message.sent.0, message.to.0, message.from.0));
            }
            _ => {}
        }
    }

    all.beats.sort_unstable();
    all.answers.sort_unstable();
    all.unheard.sort_unstable();
    Ok(all)
}
