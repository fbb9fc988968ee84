//! What each node has under the keys that commands at the terminal name, and when that changes. A page shows it, so it
//! is kept together with what becomes of messages.

use sim_engine::network::NodeNo;
use sim_engine::world::World;
use sim_store::keys::value::Value;
use sim_store::time::{Span, Time};

/// How often nodes are looked at.
const PERIOD: Span = Span::millis(20);
/// In a larger cluster no page has room for keys.
const NODES_MAX: usize = 20;
/// A longer text is cut.
const LENGTH_MAX: usize = 24;

/// What a node has under a key since a time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    /// Since when.
    pub at: Time,
    /// The node.
    pub node: NodeNo,
    /// The key.
    pub key: String,
    /// Its text, or what it is if it is no text. None if there is no such key.
    pub value: Option<String>,
}

/// A word of a command that may be a key, and what each node has under it, by the node's number.
#[derive(Debug)]
struct PossibleKey {
    text: String,
    values: Vec<Option<String>>,
    /// Whether any node has ever had such a key.
    is_key: bool,
}

/// Looks at the keys that were named.
#[derive(Debug, Default)]
pub(super) struct KeyWatch {
    words: Vec<PossibleKey>,
    looked: Option<Time>,
    pub(super) contents: Vec<Content>,
}

impl KeyWatch {
    /// A command was typed. Words that have never been keys by then are none.
    pub(super) fn typed(&mut self, command: &str) {
        let Some(command) = command.strip_prefix("redis-cli") else { return };
        self.words.retain(|word| word.is_key);
        let words = command.split_whitespace().map(|word| word.trim_matches(['"', '\'', ';']));
        for text in words.filter(|word| !word.is_empty() && !word.starts_with('-')) {
            if self.words.iter().all(|word| word.text != text) {
                self.words.push(PossibleKey {
                    text: text.to_owned(),
                    values: Vec::new(),
                    is_key: false,
                });
            }
        }
    }

    /// Whether there is anything to look at.
    pub(super) fn is_needed(&self) -> bool {
        !self.words.is_empty()
    }

    /// Takes down what has changed. A node that does not run keeps what it had.
    pub(super) fn look(&mut self, world: &World) {
        let now = world.now();
        if self.looked.is_some_and(|last| now < last + PERIOD) || world.node_count() > NODES_MAX {
            return;
        }
        self.looked = Some(now);
        for node in (0..world.node_count() as u32).map(NodeNo) {
            let Some(its) = world.node(node) else { continue };
            for word in &mut self.words {
                word.values.resize(world.node_count(), None);
                let value = its.keys.get(word.text.as_bytes()).map(|entry| &entry.value);
                let last = &mut word.values[node.index()];
                if is_same(value, last.as_deref()) {
                    continue;
                }
                *last = value.map(text);
                word.is_key = true;
                let (key, value) = (word.text.clone(), last.clone());
                self.contents.push(Content { at: now, node, key, value });
            }
        }
    }
}

/// Whether a value reads as it did when it was looked at last. This is asked very often, and mostly it does.
fn is_same(value: Option<&Value>, last: Option<&str>) -> bool {
    match (value, last) {
        (None, None) => true,
        (Some(Value::String(bytes)), Some(last)) if bytes == last.as_bytes() => true,
        (Some(value), Some(last)) => text(value) == last,
        _ => false,
    }
}

/// The beginning of a text, or the type of what is no text.
fn text(value: &Value) -> String {
    let Value::String(bytes) = value else { return format!("({})", value.type_name()) };
    let text = String::from_utf8_lossy(bytes);
    if text.chars().count() <= LENGTH_MAX {
        return text.into_owned();
    }
    text.chars().take(LENGTH_MAX).chain(['…']).collect()
}
