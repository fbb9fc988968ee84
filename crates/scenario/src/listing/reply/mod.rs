//! Parses structured replies: CLUSTER SHARDS, CLUSTER SLOTS, and redis-py's dictionary form of
//! CLUSTER NODES.

mod dictionary;
mod go;
mod shards;
mod slots;

use crate::listing::entry::{self, EntryError, ListedEntry};
use crate::listing::ids::{self, ListedIds};
use crate::listing::lines::TextLine;
use crate::listing::noise;
use crate::listing::values::{self, ListedValue, numbering_length};
use crate::listing::{ListingErrorKind, TextRange};
use sim_core::SlotSet;

/// The format of a structured reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplyForm {
    Shards,
    Slots,
    Dictionary,
    /// CLUSTER SHARDS as printed by Go, without field names.
    GoShards,
}

/// The placeholders that `console.log` prints for deeply nested values.
const ABBREVIATION_MARKERS: [&str; 2] = ["Array", "Object"];

/// The number of values needed to detect the format of a reply.
const DETECTION_VALUES: usize = 5;
/// The maximum number of lines to scan when detecting the format.
const DETECTION_LINES: usize = 12;

/// Returns true if the line contains go-redis structs. Such a line could be mistaken for CLUSTER
/// NODES output, because it also has an ID followed by an address.
pub(super) fn has_go_structs(line: TextLine<'_>) -> bool {
    go::structs(line).is_some()
}

/// Detects the format of the reply that starts at the first line, if there is one.
pub(super) fn detect_format(lines: &[TextLine<'_>]) -> Option<ReplyForm> {
    let first = lines.first().filter(|line| !line.text.trim_ascii().is_empty())?;
    if let Some((form, _)) = go::structs(*first) {
        return Some(form);
    }

    let mut values = Vec::new();
    for line in lines.iter().take(DETECTION_LINES).take_while(|line| may_be_reply_line(line.text)) {
        values::add(*line, DETECTION_VALUES, &mut values);
    }
    format_of(std::array::from_fn(|index| values.get(index).map_or("", |value| value.text)))
}

/// Recognises a reply by its first values. Missing values are empty.
fn format_of(values: [&str; 4]) -> Option<ReplyForm> {
    let form = match values {
        ["slots", first, last, _] if is_range(first, last) => ReplyForm::Shards,
        ["slots", "nodes" | "from" | "Object", ..] | ["id", _, "nodes", _] => ReplyForm::Shards,
        ["nodes", key, ..] if shards::KEYS.contains(&key) => ReplyForm::Shards,
        ["from", first, "to", _] if is_number(first) => ReplyForm::Slots,
        [address, key, ..] if address.contains(':') && dictionary::KEYS.contains(&key) => {
            ReplyForm::Dictionary
        }
        [first, last, node @ ..] if is_range(first, last) && starts_slot_owner(node) => {
            ReplyForm::Slots
        }
        _ => return None,
    };
    Some(form)
}

/// Returns true if two values can be the start of a node in CLUSTER SLOTS.
fn starts_slot_owner([first, second]: [&str; 2]) -> bool {
    let is_host_and_port = !is_number(first) && is_number(second);
    // The node has no endpoint.
    let is_port_and_id = is_number(first) && ids::parse_full(second).is_some();
    slots::LABELS.contains(&first) || is_host_and_port || is_port_and_id
}

fn is_number(text: &str) -> bool {
    text.parse::<u16>().is_ok()
}

fn is_range(first: &str, last: &str) -> bool {
    matches!((first.parse::<u16>(), last.parse::<u16>()), (Ok(first), Ok(last)) if first <= last)
}

/// Returns true if the line could be part of a reply rather than surrounding text.
fn may_be_reply_line(text: &str) -> bool {
    let text = text.trim();
    if text.is_empty() || numbering_length(text) > 0 {
        return true;
    }
    if noise::is_outside_reply(text) {
        return false;
    }

    // Raw output has a single word per line.
    let Some((first_word, _)) = text.split_once(char::is_whitespace) else { return true };
    let is_key = first_word.strip_suffix(':').is_some_and(|key| !key.contains(':'));
    let is_list_syntax = text.starts_with(['[', ']', '{', '}', '(', ')', '"', '\'', ',', '-']);
    let is_python_bytes = text.starts_with("b'") || text.starts_with("b\"");
    is_key || is_list_syntax || is_python_bytes
}

/// Returns the number of lines that belong to the reply. A numbered redis-cli reply ends before the
/// first unnumbered line, and a bracketed list ends at its closing bracket.
fn reply_line_count(lines: &[TextLine<'_>]) -> usize {
    let is_numbered = lines.first().is_some_and(|line| numbering_length(line.text) > 0);
    if is_numbered {
        return lines
            .iter()
            .take_while(|line| numbering_length(line.text) > 0 || line.text.trim().is_empty())
            .count();
    }

    let mut opened = 0;
    let mut closed = 0;
    for (index, line) in lines.iter().enumerate() {
        if !may_be_reply_line(line.text) {
            return index;
        }
        opened += line.text.matches(['[', '{', '(']).count();
        closed += line.text.matches([']', '}', ')']).count();
        if opened > 0 && closed >= opened {
            return index + 1;
        }
    }
    lines.len()
}

/// Parses a reply, and also returns the number of lines consumed.
pub(super) fn read(
    form: ReplyForm,
    lines: &[TextLine<'_>],
    ids: &ListedIds,
) -> (Result<Vec<ListedEntry>, EntryError>, usize) {
    // Go prints a whole reply on one line.
    if let Some((_, line)) = lines.first().and_then(|line| go::structs(*line)) {
        return (parse(form, &[line], ids), 1);
    }
    let consumed = reply_line_count(lines);
    (parse(form, &lines[..consumed], ids), consumed)
}

/// Parses the lines of exactly one reply.
fn parse(
    form: ReplyForm,
    lines: &[TextLine<'_>],
    ids: &ListedIds,
) -> Result<Vec<ListedEntry>, EntryError> {
    let mut values = Vec::new();
    for line in lines {
        values::add(*line, usize::MAX, &mut values);
    }

    // `console.log` folds nested values into `[Array]`. That only matters if it hides a node.
    if let Some(span) = find_abbreviated_node(&values) {
        return Err((ListingErrorKind::Abbreviated, span));
    }
    values.retain(|value| !is_abbreviated(value));

    let reply = ReplyCursor { values: &values, ids };
    match form {
        ReplyForm::GoShards => go::read(lines[0], ids),
        ReplyForm::Shards => shards::read(reply),
        ReplyForm::Slots => slots::read(reply),
        ReplyForm::Dictionary => dictionary::read(reply),
    }
}

/// Finds the placeholder that `console.log` printed instead of a node. Placeholders right after an
/// ID are ignored, because they only hide optional metadata.
fn find_abbreviated_node(values: &[ListedValue<'_>]) -> Option<TextRange> {
    let mut previous = "";
    for value in values {
        if is_abbreviated(value) && ids::parse_full(previous).is_none() {
            return Some(value.span());
        }
        previous = value.text;
    }
    None
}

fn is_abbreviated(value: &ListedValue<'_>) -> bool {
    value.follows_open_bracket
        && value.precedes_close_bracket
        && ABBREVIATION_MARKERS.contains(&value.text)
}

/// A cursor over the remaining values of a reply.
struct ReplyCursor<'v, 't> {
    values: &'v [ListedValue<'t>],
    ids: &'v ListedIds,
}

impl<'t> ReplyCursor<'_, 't> {
    fn peek(&self) -> Option<ListedValue<'t>> {
        self.values.first().copied()
    }

    fn peek_text(&self, at: usize) -> &'t str {
        self.values.get(at).map_or("", |value| value.text)
    }

    fn next(&mut self) -> Option<ListedValue<'t>> {
        let (first, rest) = self.values.split_first()?;
        self.values = rest;
        Some(*first)
    }

    fn next_if(
        &mut self,
        accept: impl FnOnce(&ListedValue<'t>) -> bool,
    ) -> Option<ListedValue<'t>> {
        if accept(self.values.first()?) { self.next() } else { None }
    }

    /// Takes the value that follows `key`.
    fn value_of(&mut self, key: ListedValue<'t>) -> Result<ListedValue<'t>, EntryError> {
        match self.next() {
            Some(value) => Ok(value),
            None => truncated_error(key.span(), "a value for this field"),
        }
    }

    /// Skips any of these field names.
    fn skip(&mut self, names: &[&str]) {
        while names.contains(&self.peek_text(0)) {
            self.next();
        }
    }

    /// Parses consecutive slot ranges, each either a pair such as `0 5460` or a single slot in
    /// brackets.
    fn slots(&mut self) -> Result<SlotSet, EntryError> {
        let mut slots = SlotSet::default();
        loop {
            self.skip(&["from"]);
            let Some(first) = self.next_if(ListedValue::is_number) else { return Ok(slots) };

            self.skip(&["to"]);
            let is_single_slot = first.follows_open_bracket && first.precedes_close_bracket;
            let last = if is_single_slot { Some(first) } else { self.next() };
            let Some(last) = last else {
                return truncated_error(first.span(), "the last slot of a range");
            };

            let Some((from, to)) = entry::slot_range(first.text, last.text) else {
                return Err((ListingErrorKind::NoSlots, first.at..last.span().end));
            };
            slots.insert_run(from, to);
        }
    }
}

fn truncated_error<T>(after: TextRange, missing: &'static str) -> Result<T, EntryError> {
    Err((ListingErrorKind::Truncated(missing), after.end..after.end))
}
