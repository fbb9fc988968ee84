//! Parses the multi-line node entries of `redis-cli --cluster check` and related commands:
//!
//! ```text
//! M: 9a1f0c3e5b7d2468ace013579bdf02468ace1357 10.0.0.1:6379
//!    slots:[0-5460] (5461 slots) master
//!    1 additional replica(s)
//! ```

use crate::listing::ListingErrorKind;
use crate::listing::entry::{self, EntryError, ListedEntry, ListedOpenSlot};
use crate::listing::ids::ListedIds;
use crate::listing::lines::{TextLine, TextWord};
use sim_core::{Slot, SlotSet};

/// Parses an entry whose ID and address are the first two `words`. Also returns the number of lines
/// that were consumed from `after`.
pub(super) fn read(
    words: &[TextWord<'_>],
    after: &[TextLine<'_>],
    ids: &ListedIds,
) -> (Result<ListedEntry, EntryError>, usize) {
    let consumed = after.iter().take_while(|line| is_detail(line.unquoted().text)).count();
    (parse_entry(words, &after[..consumed], ids), consumed)
}

/// Returns true for the indented lines that follow a node's ID and address.
fn is_detail(text: &str) -> bool {
    text.starts_with("slots:")
        || text.starts_with("replicates ")
        || text.contains(" additional replica")
}

/// Parses a node from the ID and address in `heading`, and from the indented lines below it.
fn parse_entry(
    heading: &[TextWord<'_>],
    details: &[TextLine<'_>],
    ids: &ListedIds,
) -> Result<ListedEntry, EntryError> {
    let [id_word, address, ..] = heading else {
        let end = heading.last().map_or(0, |word| word.span().end);
        return Err((ListingErrorKind::Truncated("the node's address"), end..end));
    };

    let id = ids.read_at(id_word.text, id_word.span())?;
    let (host, port, host_name) = entry::endpoint(*address)?;
    let end = details.last().map_or(address.span().end, |line| line.span().end);
    let mut node = ListedEntry::new(id, host, port, id_word.at..end);
    node.host_name = host_name;

    for line in details {
        let line = line.unquoted();
        let words = line.words();
        let text = line.text.trim();
        if let Some(ranges) = text.strip_prefix("slots:") {
            add_ranges(ranges, &mut node.slots).map_err(|problem| (problem, line.span()))?;
            // The role is the last word of the same line.
            node.flags = words.last().and_then(|word| entry::flags(word.text)).unwrap_or_default();
        } else if text.starts_with("replicates ")
            && let Some(master) = words.get(1)
        {
            node.master = Some(ids.read_at(master.text, master.span())?);
        } else if let Some((count, _)) = text.split_once(" additional replica") {
            node.details.replicas = count.parse().unwrap_or(0);
        }
    }
    Ok(node)
}

/// Adds the ranges in a text such as `[0-5460],[6000] (5462 slots) master` to `slots`.
fn add_ranges(text: &str, slots: &mut SlotSet) -> Result<(), ListingErrorKind> {
    let ranges = text.split(" (").next().unwrap_or_default();
    for range in ranges.split(',').map(str::trim).filter(|range| !range.is_empty()) {
        let range = range.trim_matches(['[', ']']);
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let (first, last) = entry::slot_range(first, last).ok_or(ListingErrorKind::NoSlots)?;
        slots.insert_run(first, last);
    }
    Ok(())
}

/// Parses a line such as `[WARNING] Node 10.0.0.1:6379 has slots in importing state 93,94.`
/// redis-trib puts the slots in parentheses.
pub(super) fn open_slots<'t>(line: TextLine<'t>) -> Option<(TextWord<'t>, Vec<ListedOpenSlot>)> {
    let words = line.words();
    let start = words.iter().position(|word| word.text == "Node")?;
    let [_node, address, _has, _slots, _in, direction, _state, slots, ..] = words[start..] else {
        return None;
    };
    let is_importing = match direction.text {
        "importing" => true,
        "migrating" => false,
        _ => return None,
    };

    let open = slots
        .text
        .trim_matches(['.', '(', ')'])
        .split(',')
        .filter_map(|slot| slot.parse().ok().and_then(Slot::new))
        .map(|slot| ListedOpenSlot { slot, peer: None, is_importing })
        .collect();
    Some((address, open))
}
