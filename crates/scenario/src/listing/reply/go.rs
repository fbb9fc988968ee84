//! Parses go-redis structs as Go prints them, with or without field names:
//! `[{0 5460 [{ID 10.0.0.1:6379 map[]}]}]`. The output is a single line, possibly after a log
//! timestamp.

use crate::listing::ListingErrorKind;
use crate::listing::entry::{EntryError, ListedEntry};
use crate::listing::ids::ListedIds;
use crate::listing::lines::TextLine;
use crate::listing::reply::{ReplyForm, shards};
use crate::listing::values::ListedValue;
use sim_core::{Slot, SlotSet};

/// The prefixes that identify each reply format.
const PREFIXES: [(&str, ReplyForm); 6] = [
    ("[{Slots:", ReplyForm::Shards),
    ("[]redis.ClusterShard{", ReplyForm::Shards),
    ("[{[{", ReplyForm::GoShards),
    ("[{[] [{", ReplyForm::GoShards),
    ("[{Start:", ReplyForm::Slots),
    ("[]redis.ClusterSlot{", ReplyForm::Slots),
];

/// The fields of a node in struct order, using the names from CLUSTER SHARDS. Any string field may
/// be empty.
const FIELDS: [&str; 9] = [
    "id",
    "endpoint",
    "ip",
    "hostname",
    "port",
    "tls-port",
    "role",
    "replication-offset",
    "health",
];

/// Finds go-redis structs in a line, and returns their format and the line without any prefix.
pub(super) fn structs<'t>(line: TextLine<'t>) -> Option<(ReplyForm, TextLine<'t>)> {
    for (prefix, form) in PREFIXES {
        if let Some(start) = line.text.find(prefix) {
            return Some((form, line.skip(start)));
        }
    }

    // Without field names, CLUSTER SLOTS starts with a slot number.
    let (before, after) = line.text.split_once("[{")?;
    if !after.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    Some((ReplyForm::Slots, line.skip(before.len())))
}

/// Parses shards that were printed without field names: `[{[{0 5460}] [{ID 10.0.0.1 10.0.0.1  6379
/// 0 master 224 online}]}]`.
pub(super) fn read(line: TextLine<'_>, ids: &ListedIds) -> Result<Vec<ListedEntry>, EntryError> {
    const SHARD_SEPARATOR: &str = "]} {[";
    const SLOTS_TERMINATOR: &str = "] [{";
    const NODE_SEPARATOR: &str = "} {";

    let mut entries = Vec::new();
    for shard in split(line, SHARD_SEPARATOR) {
        let [slots, nodes @ ..] = &split(shard, SLOTS_TERMINATOR)[..] else { continue };
        let slots = ranges(*slots)?;
        let mut members = Vec::new();
        for node in nodes.iter().flat_map(|nodes| split(*nodes, NODE_SEPARATOR)) {
            members.push(member(node, ids)?);
        }
        entries.extend(shards::shard(slots, members));
    }
    Ok(entries)
}

/// Parses the fields of one node, up to its closing brace.
fn member<'t>(node: TextLine<'t>, ids: &ListedIds) -> Result<shards::ShardMember<'t>, EntryError> {
    let length = node.text.find('}').unwrap_or(node.text.len());
    let words = split(TextLine { text: &node.text[..length], ..node }, " ");
    if words.len() != FIELDS.len() {
        let end = node.at + length;
        return Err((ListingErrorKind::Truncated("the remaining fields of the node"), end..end));
    }

    let values = words.iter().map(|word| ListedValue::new(word.text, word.at));
    let fields: Vec<_> = FIELDS.into_iter().zip(values).collect();
    shards::member(&fields, ids)
}

/// Parses slot ranges such as `0 5460} {7000 7001`, ignoring all brackets.
fn ranges(line: TextLine<'_>) -> Result<SlotSet, EntryError> {
    let mut slots = SlotSet::default();
    let numbers = line.text.split(|c: char| !c.is_ascii_digit()).filter(|part| !part.is_empty());
    let numbers: Vec<Option<Slot>> =
        numbers.map(|part| part.parse().ok().and_then(Slot::new)).collect();
    for range in numbers.chunks(2) {
        match range {
            [Some(first), Some(last)] if first <= last => slots.insert_run(*first, *last),
            _ => return Err((ListingErrorKind::NoSlots, line.span())),
        }
    }
    Ok(slots)
}

/// Splits a line at `separator`, keeping the byte offset of each part.
fn split<'t>(line: TextLine<'t>, separator: &str) -> Vec<TextLine<'t>> {
    let mut parts = Vec::new();
    let mut offset = line.at;
    for text in line.text.split(separator) {
        parts.push(TextLine { text, at: offset });
        offset += text.len() + separator.len();
    }
    parts
}
