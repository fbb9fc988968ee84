//! Finds the effect of a command on the data by executing it on a copy of the node.
//!
//! The command runs twice. The first execution shows the change that the real one is about to make.
//! That alone does not make a retry harmful: a repeated SET changes a key that has expired or been
//! overwritten in the meantime. The second execution shows whether the changes add up.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;

use crate::Node;
use crate::clients::command::{CommandOutcome, dispatch, pauses_writes};
use crate::effect::prediction::{PredictedChange, PredictedWrite};
use crate::effect::{Ctx, Effect, LinkId};
use sim_core::Args;
use sim_store::keys::{StoredValue, Value};

/// Reports the effect that a command is about to have. Neither the node nor the run is changed.
#[cold]
pub(super) fn report_prediction(node: &Node, client: LinkId, args: &Arc<Args>, ctx: &mut Ctx<'_>) {
    // A paused command comes back here when the pause ends.
    if !pauses_writes(node) {
        ctx.out.predictions.remove(args);
    }

    let mut ids = ctx.ids.clone();
    let mut out = ctx.out.clone();
    let mut scratch = Ctx { now: ctx.now, ids: &mut ids, out: &mut out };
    if let Some(prediction) = predict_write(node, client, args, &mut scratch) {
        ctx.out.effects.push(Effect::WritePredicted(client, Box::new(prediction)));
    }
}

/// Executes a command twice on a copy of the node, and classifies its effect on the data.
fn predict_write(
    node: &Node,
    client: LinkId,
    args: &Arc<Args>,
    ctx: &mut Ctx<'_>,
) -> Option<PredictedWrite> {
    let transaction = node.clients.get(client)?.transaction.clone();
    let mut copy = node.clone();

    let first_run = execute(&mut copy, client, args, ctx)?;
    let mut prediction = PredictedWrite {
        change: PredictedChange::None,
        adds_data: first_run.after.has_additions_over(&first_run.before),
        change_checksum: first_run.after.digest.wrapping_sub(first_run.before.digest),
        elements_compared: first_run.before.elements.len() + first_run.after.elements.len(),
    };
    if prediction.change_checksum == 0 {
        return Some(prediction);
    }

    // The second execution shows whether a retry would change the data again. EXEC has consumed
    // its queued commands, so they are restored first.
    copy.clients.get_mut(client)?.transaction = transaction;
    let retry = execute(&mut copy, client, args, ctx)?;
    prediction.change = if retry.before.digest != retry.after.digest {
        PredictedChange::Cumulative
    } else if retry.is_read_only && first_run.is_multi_key_update {
        // The retry declined to write, so one of the keys may be a lock or a marker.
        PredictedChange::Guarded
    } else {
        PredictedChange::Idempotent
    };
    Some(prediction)
}

/// The keys that one execution accessed for writing.
#[derive(Default)]
struct TrialExecution {
    before: KeyContents,
    after: KeyContents,
    /// True if an existing key changed, and another key changed too.
    is_multi_key_update: bool,
    is_read_only: bool,
}

/// Executes a command and records the affected data before and after it. Returns `None` if the
/// command writes but does not complete with a single reply.
fn execute(
    node: &mut Node,
    client: LinkId,
    args: &Arc<Args>,
    ctx: &mut Ctx<'_>,
) -> Option<TrialExecution> {
    node.keys.begin_journal();
    let dirty_before = node.server.storage.dirty;
    let outcome = dispatch(node, client, args, ctx);
    let is_read_only = node.server.storage.dirty == dirty_before;
    if !matches!(outcome, CommandOutcome::Reply(_)) && !is_read_only {
        return None;
    }

    // The journal holds the previous value of each key that was accessed for writing.
    let mut execution = TrialExecution { is_read_only, ..TrialExecution::default() };
    let is_live = |entry: &&StoredValue| !entry.has_expired(ctx.now.millis());
    let mut key_count = 0;
    let mut has_existing_key = false;
    for (_, keys) in node.keys.databases() {
        for (key, before) in keys.journal_entries() {
            key_count += 1;
            if let Some(entry) = before.filter(is_live) {
                has_existing_key = true;
                execution.before.add(key, &entry.value);
            }
            if let Some(entry) = keys.get(key).filter(is_live) {
                execution.after.add(key, &entry.value);
            }
        }
    }
    execution.is_multi_key_update = has_existing_key && key_count > 1;
    Some(execution)
}

/// The contents of some keys, without TTLs, delivery times and the order of lists.
#[derive(Default)]
struct KeyContents {
    /// The number of occurrences of each element in all keys together.
    elements: BTreeMap<u64, usize>,
    /// The value or score of each element, by key and element.
    values: BTreeMap<u64, u64>,
    /// A sum of hashes, so that the differences of consecutive commands can be added up.
    digest: u64,
}

impl KeyContents {
    /// Adds each element of a value to the digest, together with its score or a hash of its
    /// content. Elements that are compared by identity alone pass 0.
    fn add(&mut self, key: &[u8], value: &Value) {
        match value {
            Value::String(bytes) => self.add_element(key, key, hash(bytes)),
            Value::List(list) => {
                for item in list.iter() {
                    self.add_element(key, item, 0);
                }
            }
            Value::Set(set) => {
                for member in set.members().iter() {
                    self.add_element(key, member, 0);
                }
            }
            Value::SortedSet(set) => {
                for item in set.iter() {
                    self.add_element(key, &item.member, item.score.to_bits());
                }
            }
            Value::Hash(table) => {
                for (field, value) in table.fields.iter() {
                    self.add_element(key, field, hash(value));
                }
            }
            Value::Stream(stream) => {
                for entry in stream.iter() {
                    self.add_element(key, &entry.id.to_bytes(), 0);
                }
                for (name, group) in &stream.groups {
                    let position = hash((key, name, group.last_id.to_bytes()));
                    self.digest = self.digest.wrapping_add(position);
                }
            }
        }
    }

    fn add_element(&mut self, key: &[u8], element: &[u8], value: u64) {
        let element = hash(element);
        let place = hash((key, element));
        *self.elements.entry(element).or_default() += 1;
        self.values.insert(place, value);
        self.digest = self.digest.wrapping_add(hash((place, value)));
    }

    /// Returns true if an element is new or has a new value, rather than just being in another key.
    fn has_additions_over(&self, before: &KeyContents) -> bool {
        let has_new_element = self.elements.iter().any(|(element, count)| {
            before.elements.get(element).is_none_or(|old_count| count > old_count)
        });
        if has_new_element {
            return true;
        }
        self.values
            .iter()
            .any(|(place, value)| before.values.get(place).is_some_and(|old| old != value))
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
