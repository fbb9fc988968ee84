//! A lossless encoding of the events and logs of a large run, which `web/viewer/packing.js` decodes.
//!
//! After a mass failure, every node receives a report about every failed peer from every master.
//! These events differ in only a few numbers, so their other fields are stored once.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::page::event::PageEvent;

/// Runs with more events than this are packed.
const PLAIN_EVENTS_MAX: usize = 20_000;

/// A log line, as (time, node, level, text).
pub(super) type PageLogLine<'a> = (u64, u32, char, &'a str);

/// The parts of a run that grow with the square of the cluster's size, or faster.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum PageHistory<'a> {
    Plain { events: Vec<PageEvent>, log: Vec<PageLogLine<'a>> },
    Packed { packed: PackedHistory<'a> },
}

impl PageHistory<'_> {
    pub(super) fn pack_if_large(&mut self) {
        if let PageHistory::Plain { events, log } = self
            && events.len() > PLAIN_EVENTS_MAX
        {
            *self = PageHistory::Packed { packed: PackedHistory::of(events, log) };
        }
    }
}

#[derive(Serialize, Default)]
pub(super) struct PackedHistory<'a> {
    /// The distinct events, without their `at`, `node` and `about` fields.
    shapes: Vec<Value>,
    batches: Vec<EventBatch>,
    /// The distinct log messages.
    texts: Vec<&'a str>,
    /// Log lines as (time, node, level, index into `texts`).
    lines: Vec<(u64, u32, char, usize)>,
}

/// Consecutive events that differ only in their `about` field.
struct EventBatch {
    at: u64,
    shape: usize,
    node: Option<Value>,
    /// Empty for a single event without that field.
    peers: Vec<Value>,
}

impl Serialize for EventBatch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.at, self.shape, &self.node, &self.peers).serialize(serializer)
    }
}

impl<'a> PackedHistory<'a> {
    fn of(events: &[PageEvent], log: &[PageLogLine<'a>]) -> PackedHistory<'a> {
        let mut packed = PackedHistory::default();

        let mut shape_indices = BTreeMap::new();
        for event in events {
            let mut value = serde_json::to_value(event).expect("an event is valid JSON");
            let fields = value.as_object_mut().expect("an event is an object");
            fields.remove("at");
            let node = fields.remove("node");
            let peers = Vec::from_iter(fields.remove("about"));

            let shape = *shape_indices.entry(value.to_string()).or_insert(packed.shapes.len());
            if shape == packed.shapes.len() {
                packed.shapes.push(value);
            }
            packed.add(EventBatch { at: event.at, shape, node, peers });
        }

        let mut text_indices = BTreeMap::new();
        for &(at, node, level, text) in log {
            let index = *text_indices.entry(text).or_insert(packed.texts.len());
            if index == packed.texts.len() {
                packed.texts.push(text);
            }
            packed.lines.push((at, node, level, index));
        }
        packed
    }

    fn add(&mut self, batch: EventBatch) {
        if let Some(last) = self.batches.last_mut()
            && !batch.peers.is_empty()
            && (last.at, last.shape, &last.node) == (batch.at, batch.shape, &batch.node)
        {
            last.peers.extend(batch.peers);
        } else {
            self.batches.push(batch);
        }
    }
}
