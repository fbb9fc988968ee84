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
#[derive(Debug, Clone)]
struct PossibleKey {
    text: String,
    values: Vec<Option<String>>,
}

/// The keys of one node that the next sample has to read.
#[derive(Debug, Clone, Default)]
struct PendingReads {
    /// The numbers of the candidates.
    changed: BTreeSet<usize>,
    /// The number of reported changes, including those of other keys.
    report_count: usize,
    is_replaced: bool,
    /// The state at the last sample.
    dataset: Option<DatasetState>,
}

/// Shows the changes for which a node reports no keys, such as a load, or a flush by its master.
#[derive(Debug, Clone, Copy)]
struct DatasetState {
    pid: Option<u32>,
    is_loading: bool,
    flush_count: u32,
    key_count: usize,
}

impl PendingReads {
    /// Returns true if the reported keys account for the change to the state `now`.
    fn is_complete(&self, now: DatasetState) -> bool {
        let Some(before) = self.dataset.filter(|_| !self.is_replaced) else { return false };
        before.pid == now.pid
            && before.is_loading == now.is_loading
            && before.flush_count == now.flush_count
            && before.key_count.abs_diff(now.key_count) <= self.report_count
    }
}

/// Samples the values of candidate keys.
#[derive(Debug, Clone)]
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

    pub(super) fn record(&mut self, at: Time, payload: &RecordPayload<'_>) {
        match *payload {
            RecordPayload::KeyChanged { node, key: Some(key) } => {
                let pending = &mut self.nodes[node.index()];
                pending.changed.extend(self.numbers.get(key));
                pending.report_count += 1;
            }
            RecordPayload::KeyChanged { node, key: None } => {
                self.nodes[node.index()].is_replaced = true;
            }
            RecordPayload::Started { node, .. } => self.record_start(at, node),
            _ => {}
        }
    }

    /// Drops the values of a node's previous process, which must not wait for the next sample.
    fn record_start(&mut self, at: Time, node: NodeNo) {
        self.nodes[node.index()].is_replaced = true;
        for PossibleKey { text, values } in self.candidates.values_mut() {
            if values[node.index()].take().is_some() {
                self.samples.push(KeySample { at, node, key: text.clone(), value: None });
            }
        }
    }

    /// Makes the next sample due at once.
    pub(super) fn expedite(&mut self) {
        self.last_sample = None;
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
            let dataset = DatasetState {
                pid: world.pid(node),
                is_loading: server.is_loading() || !server.dataset_state().is_serving,
                flush_count: server.keys.flush_count,
                key_count: server.keys.len(),
            };
            self.nodes[node.index()].dataset = Some(dataset);

            let is_complete = pending.is_complete(dataset);
            let mut numbers = pending.changed;
            if !is_complete {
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

#[cfg(test)]
mod tests {
    use crate::trace::{RecordingOptions, Trace};
    use sim_engine::NodeNo;
    use sim_runner::{Options, Silence};

    /// Returns the successive values of the key `b` on its master and on its replica.
    fn values(steps: &[&str]) -> [String; 2] {
        let steps = Vec::from_iter(steps.iter().flat_map(|&step| [step, "wait 300ms"]));
        let text = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
             script.steps = {steps:?}"
        );
        let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap();
        let recording = RecordingOptions { samples_keys: true, ..RecordingOptions::default() };
        let trace = Trace::with_options(&plan, &Options::default(), &recording, &mut Silence);

        assert!(trace.key_samples.iter().all(|sample| sample.key == "b"));
        [NodeNo(0), NodeNo(3)].map(|node| {
            let samples = trace.key_samples.iter().filter(|sample| sample.node == node);
            Vec::from_iter(samples.map(|sample| sample.value.as_deref().unwrap_or("-"))).join(" ")
        })
    }

    #[test]
    fn changes_are_sampled_even_if_no_command_names_the_key() {
        let steps = ["set b 1 px 200", "set b 2", "get b", "on 7000 flushall", "sadd b 3"];
        assert_eq!(values(&steps), ["1 - 2 - (set)"; 2]);
    }

    #[test]
    fn a_restart_and_a_full_resync_restore_an_older_value() {
        let steps = ["set b 1", "on 7000 save", "set b 2", "kill 7000", "start 7000", "wait 9s"];
        assert_eq!(values(&steps), ["1 2 - 1", "1 2 1"]);
    }
}
