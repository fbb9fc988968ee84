//! Tracks the value that each node has for every key used in the script's commands.
//!
//! These values are only shown on the HTML page. A sample reads the keys that have changed since the
//! last one, so its cost does not grow with the number of keys.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::{Span, Time};
use sim_engine::{NodeNo, RecordPayload, World};
use sim_node::Node;
use sim_store::keys::Value;

/// The interval between samples.
const PERIOD: Span = Span::millis(20);
/// The maximum cluster size for key tracking. The HTML page has no room for more nodes.
const NODES_MAX: usize = 20;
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
}

/// The keys of one node that the next sample has to read.
#[derive(Debug, Clone, Default)]
struct PendingReads {
    /// The numbers of the candidates.
    changed: BTreeSet<usize>,
    is_replaced: bool,
    /// The state at the last sample.
    load: Option<LoadState>,
}

/// Values that change when a node loads a file, for which it reports no keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LoadState {
    pid: Option<u32>,
    loaded_keys: Option<usize>,
}

/// Samples the values of candidate keys.
#[derive(Debug)]
pub(super) struct KeySampler {
    /// The candidates by number, which is the order in which they were added.
    candidates: BTreeMap<usize, PossibleKey>,
    numbers: BTreeMap<Vec<u8>, usize>,
    next_number: usize,
    /// The candidates that no node has had as a key, each with the last command that named it.
    unconfirmed: BTreeMap<usize, usize>,
    command_count: usize,
    nodes: Vec<PendingReads>,
    last_sample: Option<Time>,
    pub(super) samples: Vec<KeySample>,
}

impl KeySampler {
    /// Returns `None` for a cluster that is too large to be sampled.
    pub(super) fn new(node_count: usize) -> Option<KeySampler> {
        (node_count <= NODES_MAX).then(|| KeySampler {
            candidates: BTreeMap::new(),
            numbers: BTreeMap::new(),
            next_number: 0,
            unconfirmed: BTreeMap::new(),
            command_count: 0,
            nodes: vec![PendingReads::default(); node_count],
            last_sample: None,
            samples: Vec::new(),
        })
    }

    /// Adds the words of a command as candidate keys. Earlier candidates get one more sample, since
    /// their command may have run after the last one.
    pub(super) fn watch(&mut self, command: &str) {
        self.command_count += 1;
        let words = command.split_whitespace().map(|word| word.trim_matches(['"', '\'', ';']));
        for text in words.filter(|word| !word.is_empty() && !word.starts_with('-')) {
            match self.numbers.get(text.as_bytes()) {
                Some(&number) => {
                    self.unconfirmed.entry(number).and_modify(|last| *last = self.command_count);
                }
                None => self.add_candidate(text),
            }
        }
    }

    fn add_candidate(&mut self, text: &str) {
        let number = self.next_number;
        self.next_number += 1;

        let values = vec![None; self.nodes.len()];
        self.candidates.insert(number, PossibleKey { text: text.to_owned(), values });
        self.numbers.insert(text.as_bytes().to_vec(), number);
        self.unconfirmed.insert(number, self.command_count);
        for pending in &mut self.nodes {
            pending.changed.insert(number);
        }
    }

    pub(super) fn record(&mut self, payload: &RecordPayload<'_>) {
        match *payload {
            RecordPayload::KeyChanged { node, key: Some(key) } => {
                self.nodes[node.index()].changed.extend(self.numbers.get(key));
            }
            RecordPayload::KeyChanged { node, key: None } | RecordPayload::Started { node, .. } => {
                self.nodes[node.index()].is_replaced = true;
            }
            _ => {}
        }
    }

    pub(super) fn is_needed(&self) -> bool {
        !self.candidates.is_empty()
    }

    /// Records the changed values of the candidates. A node that is down keeps its last values.
    pub(super) fn sample(&mut self, world: &World) {
        let now = world.now();
        if self.last_sample.is_some_and(|sampled_at| now < sampled_at + PERIOD) {
            return;
        }
        self.last_sample = Some(now);

        for node in (0..self.nodes.len() as u32).map(NodeNo) {
            let pending = std::mem::take(&mut self.nodes[node.index()]);
            let Some(server) = world.node(node) else { continue };
            let is_loading = server.is_loading() || !server.dataset_state().is_serving;
            let loaded_keys = is_loading.then(|| server.keys.len());
            let load = Some(LoadState { pid: world.pid(node), loaded_keys });
            self.nodes[node.index()].load = load;

            let mut numbers = pending.changed;
            if pending.is_replaced || pending.load != load {
                numbers.extend(self.candidates.keys());
            }
            for number in numbers {
                self.read(number, now, node, server);
            }
            if cfg!(debug_assertions) {
                self.audit(node, server);
            }
        }
        self.drop_other_words();
    }

    fn read(&mut self, number: usize, at: Time, node: NodeNo, server: &Node) {
        let Some(PossibleKey { text: key, values }) = self.candidates.get_mut(&number) else {
            return;
        };
        let value = value_of(server, key);
        if value != values[node.index()] {
            values[node.index()].clone_from(&value);
            self.unconfirmed.remove(&number);
            self.samples.push(KeySample { at, node, key: key.clone(), value });
        }
    }

    /// Drops the arguments of earlier commands that have never named a key.
    fn drop_other_words(&mut self) {
        self.unconfirmed.retain(|number, &mut last_command| {
            let is_current = last_command == self.command_count;
            if !is_current && let Some(word) = self.candidates.remove(number) {
                self.numbers.remove(word.text.as_bytes());
            }
            is_current
        });
    }

    /// Asserts that none of the first candidates has changed without a report.
    fn audit(&self, node: NodeNo, server: &Node) {
        const AUDITED_KEYS: usize = 16;

        for PossibleKey { text, values } in self.candidates.values().take(AUDITED_KEYS) {
            assert_eq!(value_of(server, text), values[node.index()], "unreported change of {text}");
        }
    }
}

fn value_of(server: &Node, key: &str) -> Option<String> {
    server.keys.get(key.as_bytes()).map(|entry| text(&entry.value))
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
