//! Tracks the value that each node has for every key used in the script's commands.
//!
//! These values are only shown on the HTML page, so they are recorded only when message deliveries
//! are.

use sim_core::{Span, Time};
use sim_engine::{NodeNo, World};
use sim_store::keys::Value;

/// The interval between samples.
const PERIOD: Span = Span::millis(20);
/// The number of keys that one interval pays for. More keys are sampled less often while no dataset
/// shows a sign of change, so that the cost does not grow with both the keys and the run's length.
const KEYS_PER_PERIOD: usize = 32;
/// The maximum cluster size for key tracking. The HTML page has no room for more nodes.
pub(super) const NODES_MAX: usize = 20;
/// Longer values are truncated to this many characters.
const LENGTH_MAX: usize = 24;

/// The value of a key on one node, from a given time until the next sample.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeySample {
    pub at: Time,
    pub node: NodeNo,
    pub key: String,
    /// The string value, or the type name for other types. `None` if the key does not exist.
    pub value: Option<String>,
}

/// A command argument that may be a key, with its last value on each node.
#[derive(Debug)]
struct PossibleKey {
    text: String,
    values: Vec<Option<String>>,
    /// True once any node has had a key with this name.
    is_key: bool,
    /// True if the most recent command has this argument.
    is_current: bool,
}

/// Values that nearly every change of a node's dataset affects.
#[derive(Debug, PartialEq, Eq)]
struct DatasetFingerprint {
    pid: Option<u32>,
    keys: usize,
    offset: u64,
}

/// Samples the values of candidate keys.
#[derive(Debug, Default)]
pub(super) struct KeySampler {
    candidates: Vec<PossibleKey>,
    last_sample: Option<Time>,
    /// The state of each node at the last scan of all keys. A new command clears it.
    fingerprints: Vec<Option<DatasetFingerprint>>,
    periods_since_scan: usize,
    pub(super) samples: Vec<KeySample>,
}

impl KeySampler {
    /// Adds the words of a command as candidate keys. Earlier candidates get one more sample, since
    /// their command may have run after the last one.
    pub(super) fn watch(&mut self, command: &str) {
        self.fingerprints.clear();
        for word in &mut self.candidates {
            word.is_current = false;
        }

        let words = command.split_whitespace().map(|word| word.trim_matches(['"', '\'', ';']));
        for text in words.filter(|word| !word.is_empty() && !word.starts_with('-')) {
            if let Some(word) = self.candidates.iter_mut().find(|word| word.text == text) {
                word.is_current = true;
            } else {
                self.candidates.push(PossibleKey {
                    text: text.to_owned(),
                    values: Vec::new(),
                    is_key: false,
                    is_current: true,
                });
            }
        }
    }

    pub(super) fn is_needed(&self) -> bool {
        !self.candidates.is_empty()
    }

    /// Records the changed values of the watched words, which are command arguments that may name
    /// keys. A node that is down keeps its last values. Large clusters are not sampled.
    pub(super) fn sample(&mut self, world: &World) {
        let now = world.now();
        if world.node_count() > NODES_MAX {
            self.candidates.clear();
            return;
        }
        if self.last_sample.is_some_and(|sampled_at| now < sampled_at + PERIOD) {
            return;
        }
        self.last_sample = Some(now);

        let fingerprint = Vec::from_iter((0..world.node_count() as u32).map(NodeNo).map(|node| {
            let server = world.node(node)?;
            let offset = server.replication.history.offset;
            Some(DatasetFingerprint { pid: world.pid(node), keys: server.keys.len(), offset })
        }));
        self.periods_since_scan += 1;
        if fingerprint == self.fingerprints
            && self.periods_since_scan < self.candidates.len() / KEYS_PER_PERIOD
        {
            return;
        }
        self.fingerprints = fingerprint;
        self.periods_since_scan = 0;

        for node in (0..world.node_count() as u32).map(NodeNo) {
            let Some(server) = world.node(node) else { continue };
            for word in &mut self.candidates {
                word.values.resize(world.node_count(), None);
                let value = server.keys.get(word.text.as_bytes()).map(|entry| &entry.value);
                let last_value = &mut word.values[node.index()];
                if is_same(value, last_value.as_deref()) {
                    continue;
                }
                *last_value = value.map(text);
                word.is_key = true;
                self.samples.push(KeySample {
                    at: now,
                    node,
                    key: word.text.clone(),
                    value: last_value.clone(),
                });
            }
        }

        // Drop the arguments of earlier commands that never named a key.
        self.candidates.retain(|word| word.is_key || word.is_current);
    }
}

/// Returns true if a value is unchanged since the last sample. The common case avoids an
/// allocation, since this runs very often.
fn is_same(value: Option<&Value>, last: Option<&str>) -> bool {
    match (value, last) {
        (None, None) => true,
        (Some(Value::String(bytes)), Some(last)) if bytes == last.as_bytes() => true,
        (Some(value), Some(last)) => text(value) == last,
        _ => false,
    }
}

/// Formats a value as its truncated string, or as its type name if it is not a string.
fn text(value: &Value) -> String {
    let Value::String(bytes) = value else { return format!("({})", value.type_name()) };
    let text = String::from_utf8_lossy(bytes);
    if text.chars().count() <= LENGTH_MAX {
        return text.into_owned();
    }
    text.chars().take(LENGTH_MAX).chain(['…']).collect()
}
