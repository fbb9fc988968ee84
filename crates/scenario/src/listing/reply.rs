//! Parses structured replies: CLUSTER SHARDS, CLUSTER SLOTS, and redis-py's dictionary form of
//! CLUSTER NODES.

mod dictionary;
mod go;
mod shards;
mod slots;

use crate::listing::entry::{EntryError, ListedEntry};
use crate::listing::ids::{self, ListedIds};
use crate::listing::lines::TextLine;
use crate::listing::noise;
use crate::listing::values::{self, ListedValue, numbering};
use crate::listing::{ListingErrorKind, TextRange};
use sim_store::slot::{Slot, SlotSet};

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
const FOLDED: [&str; 2] = ["Array", "Object"];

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
    let first = lines.first()?;
    if let Some((form, _)) = go::structs(*first) {
        return Some(form);
    }
    if !is_part(first.text) {
        return None;
    }
    let mut first = Vec::new();
    for line in lines.iter().take(DETECTION_LINES).take_while(|line| is_part(line.text)) {
        values::add(*line, DETECTION_VALUES, &mut first);
    }
    let text = |at: usize| first.get(at).map_or("", |value: &ListedValue<'_>| value.text);
    let number = |at: usize| first.get(at).and_then(ListedValue::number::<u16>);
    let is_range = |at: usize| matches!((number(at), number(at + 1)), (Some(a), Some(b)) if a <= b);
    match text(0) {
        "slots" if is_range(1) || matches!(text(1), "nodes" | "from" | "Object") => {
            Some(ReplyForm::Shards)
        }
        "from" if number(1).is_some() && text(2) == "to" => Some(ReplyForm::Slots),
        "nodes" if shards::KEYS.contains(&text(1)) => Some(ReplyForm::Shards),
        "id" if text(2) == "nodes" => Some(ReplyForm::Shards),
        _ if dictionary::KEYS.contains(&text(1)) && text(0).contains(':') => {
            Some(ReplyForm::Dictionary)
        }
        _ if is_range(0)
            && (slots::LABELS.contains(&text(2))
                || number(2).is_none() && number(3).is_some()
                // The node has no endpoint.
                || number(2).is_some() && ids::parse_full(text(3)).is_some()) =>
        {
            Some(ReplyForm::Slots)
        }
        _ => None,
    }
}

/// Returns true if the line could be part of a reply rather than surrounding text.
fn is_part(text: &str) -> bool {
    let text = text.trim();
    if text.is_empty() || numbering(text) > 0 {
        return true;
    }
    if noise::is_around(text) {
        return false;
    }
    let is_key = |word: &str| word.ends_with(':') && !word[..word.len() - 1].contains(':');
    let mut words = text.split_whitespace();
    let first = words.next().unwrap_or_default();
    text.starts_with(['[', ']', '{', '}', '(', ')', '"', '\'', ',', '-'])
        || words.next().is_none()
        || is_key(first)
        || text.starts_with("b'")
        || text.starts_with("b\"")
}

/// Returns the number of lines that belong to the reply. A numbered redis-cli reply ends before the
/// first unnumbered line, and a bracketed list ends at its closing bracket.
fn extent(lines: &[TextLine<'_>]) -> usize {
    if lines.first().is_some_and(|line| numbering(line.text) > 0) {
        let is_numbered =
            |line: &&TextLine<'_>| numbering(line.text) > 0 || line.text.trim().is_empty();
        return lines.iter().take_while(is_numbered).count();
    }
    let (mut open, mut has_brackets) = (0_i64, false);
    for (at, line) in lines.iter().enumerate() {
        if !is_part(line.text) {
            return at;
        }
        for c in line.text.chars() {
            match c {
                '[' | '{' | '(' => (open, has_brackets) = (open + 1, true),
                ']' | '}' | ')' => open -= 1,
                _ => {}
            }
        }
        if has_brackets && open <= 0 {
            return at + 1;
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
    let of_go = lines.first().and_then(|line| go::structs(*line));
    let whole = of_go.as_ref().map(|(_, line)| std::slice::from_ref(line));
    let lines = whole.unwrap_or(&lines[..extent(lines)]);
    let mut values = Vec::new();
    for line in lines {
        values::add(*line, usize::MAX, &mut values);
    }
    let count = lines.len();
    if let Some(span) = folded(&values) {
        return (Err((ListingErrorKind::Folded, span)), count);
    }
    values.retain(|value| !is_folded(value));
    let reply = ReplyCursor { values: &values, ids };
    let entries = match form {
        ReplyForm::GoShards => go::read(lines[0], ids),
        ReplyForm::Shards => shards::read(reply),
        ReplyForm::Slots => slots::read(reply),
        ReplyForm::Dictionary => dictionary::read(reply),
    };
    (entries, count)
}

/// Finds the placeholder that `console.log` printed instead of a node. Placeholders right after an
/// ID are ignored, because they only hide optional metadata.
fn folded(values: &[ListedValue<'_>]) -> Option<TextRange> {
    let is_known = |at: usize| at > 0 && ids::parse_full(values[at - 1].text).is_some();
    let at = (0..values.len()).find(|&at| is_folded(&values[at]) && !is_known(at))?;
    Some(values[at].span())
}

fn is_folded(value: &ListedValue<'_>) -> bool {
    value.opens && value.closes && FOLDED.contains(&value.text)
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

    fn text(&self, at: usize) -> &'t str {
        self.values.get(at).map_or("", |value| value.text)
    }

    fn next(&mut self) -> Option<ListedValue<'t>> {
        let (first, rest) = self.values.split_first()?;
        self.values = rest;
        Some(*first)
    }

    /// Skips any of these field names.
    fn skip(&mut self, names: &[&str]) {
        while names.contains(&self.text(0)) {
            self.next();
        }
    }

    /// Parses consecutive slot ranges, each either a pair such as `0 5460` or a single slot in
    /// brackets.
    fn slots(&mut self) -> Result<SlotSet, EntryError> {
        let mut slots = SlotSet::default();
        let is_number = |value: &ListedValue<'_>| value.number::<u64>().is_some();
        loop {
            self.skip(&["from"]);
            let Some(first) = self.peek().filter(is_number) else { break };
            self.next();
            self.skip(&["to"]);
            let last = if first.opens && first.closes { Some(first) } else { self.next() };
            let Some(last) = last else {
                return truncated(first.span(), "the last slot of a range");
            };
            let slot = |value: ListedValue<'_>| value.number().and_then(Slot::new);
            match (slot(first), slot(last)) {
                (Some(from), Some(to)) if from <= to => slots.insert_run(from, to),
                _ => return Err((ListingErrorKind::NoSlots, first.at..last.span().end)),
            }
        }
        Ok(slots)
    }
}

fn truncated<T>(after: TextRange, missing: &'static str) -> Result<T, EntryError> {
    Err((ListingErrorKind::CutOff(missing), after.end..after.end))
}
