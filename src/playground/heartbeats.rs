//! Records the pings and pongs on the cluster bus so that the playground can animate them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use serde::Serialize;

use crate::playground::{PageErrors, load_to_run};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::{Observer, Record, RecordPayload, Wants};
use sim_node::effect::LinkId;
use sim_node::wire::packet::MessageType;
use sim_runner::runner::record::Silence;
use sim_runner::runner::{self, Options};
use sim_store::id::Ids;
use sim_store::time::{EventId, Span, Time};

/// How much virtual time one reply covers.
const PERIOD: Span = Span::secs(10);

/// A delivered packet as (delivery time, receiver, sender, send time).
type DeliveredPacket = (u64, u32, u32, u64);

/// The heartbeat traffic within one period.
#[derive(Debug, Default, Serialize)]
pub(super) struct Heartbeats {
    /// Delivered pings, in order of delivery.
    beats: Vec<DeliveredPacket>,
    /// Delivered pongs.
    answers: Vec<DeliveredPacket>,
    /// Undelivered pings as (send time, receiver, sender).
    unheard: Vec<(u64, u32, u32)>,
}

/// An observer that records the pings and pongs delivered at or after `from`.
struct HeartbeatRecorder {
    from: Time,
    /// Packets in flight, keyed by the sender's end of the link and the event that sent them.
    in_flight: BTreeMap<(LinkId, EventId), Ping>,
    beats: Heartbeats,
}

struct Ping {
    sent: Time,
    from: NodeNo,
    to: Option<NodeNo>,
}

impl HeartbeatRecorder {
    fn read(&mut self, now: Time, to: NodeNo, from: NodeNo, sent: Time, kind: MessageType) {
        if now < self.from {
            return;
        }
        let read = (now.0, to.0, from.0, sent.0);
        match kind {
            MessageType::Pong => self.beats.answers.push(read),
            _ => self.beats.beats.push(read),
        }
    }
}

impl Observer for HeartbeatRecorder {
    fn wants(&self) -> Wants {
        Wants { packets: true, ..Wants::default() }
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        let is_beat = |kind| matches!(kind, MessageType::Ping | MessageType::Pong);
        match record.what {
            RecordPayload::Sent { link, from, to, packet } if is_beat(packet.kind) => {
                // The receiver is only needed to draw an undelivered ping.
                let is_ping = packet.kind == MessageType::Ping;
                let to = if is_ping { to.and_then(Site::node) } else { None };
                self.in_flight.insert((link, record.event), Ping { sent: record.at, from, to });
            }
            RecordPayload::Delivered { link, from: Some(Site::Node(from)), to, packet }
                if is_beat(packet.kind) =>
            {
                let sent = self.in_flight.remove(&(link.other(), record.cause));
                let sent = sent.map_or(record.at, |ping| ping.sent);
                self.read(record.at, to, from, sent, packet.kind);
            }
            _ => {}
        }
    }
}

/// Runs the scenario and returns the heartbeats in the ten seconds starting at `from`.
pub(super) fn beats(text: &str, from: u64) -> Result<Heartbeats, PageErrors> {
    let plan = load_to_run("scenario", text)?;
    let from = Time(from);
    let options = Options { until: Some(from + PERIOD), without_logs: true, ..Options::default() };
    let recorder =
        HeartbeatRecorder { from, in_flight: BTreeMap::new(), beats: Heartbeats::default() };
    let recorder = Rc::new(RefCell::new(recorder));
    runner::run_watched(&plan, &options, &mut Silence, Some(Box::new(Rc::clone(&recorder))));
    let mut recorder = recorder.borrow_mut();
    let mut beats = std::mem::take(&mut recorder.beats);
    let unheard = recorder.in_flight.values().filter(|ping| ping.sent >= from);
    beats.unheard.extend(unheard.filter_map(|ping| Some((ping.sent.0, ping.to?.0, ping.from.0))));
    beats.unheard.sort_unstable();
    Ok(beats)
}
