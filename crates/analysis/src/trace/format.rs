//! Formats node names, slots, numbers and durations for use in sentences.

use sim_core::{Millis, SLOTS, SlotSet, Span};
use sim_engine::NodeNo;
pub(crate) use sim_scenario::durations::duration;
use sim_scenario::escape::Escaped;
use sim_scenario::{GroupKind, NodeDirectory};

/// Longer lists of nodes are replaced by a count.
pub(super) const NAMED_NODES_MAX: usize = 4;
/// Slot sets with more ranges than this are replaced by a count.
const SLOT_RANGES_MAX: usize = 3;

/// Display names for nodes, with their common address prefix removed.
#[derive(Debug, Clone)]
pub struct DisplayNames {
    names: Vec<String>,
    /// The removed prefix, which may be empty.
    pub(crate) prefix: String,
}

/// A list of nodes that keeps only what [`DisplayNames::list`] would print, and can be copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShortNodeList {
    pub(crate) count: usize,
    first: [Option<NodeNo>; NAMED_NODES_MAX],
}

impl ShortNodeList {
    pub(super) fn of(nodes: &[NodeNo]) -> ShortNodeList {
        ShortNodeList {
            count: nodes.len(),
            first: std::array::from_fn(|at| nodes.get(at).copied()),
        }
    }

    /// Returns the names of the nodes, unless there are too many.
    pub(super) fn names(self, names: &DisplayNames) -> Option<String> {
        let first = Vec::from_iter(self.first.into_iter().flatten());
        (self.count <= NAMED_NODES_MAX).then(|| names.list(&first))
    }

    pub(super) fn list(self, names: &DisplayNames) -> String {
        self.names(names).unwrap_or_else(|| format!("{} nodes", self.count))
    }
}

impl DisplayNames {
    /// Computes the display names of a scenario's nodes.
    #[must_use]
    pub fn of(directory: &NodeDirectory) -> DisplayNames {
        let names = directory.names();
        let prefix = common_prefix(&names).to_owned();
        let names = names.iter().map(|name| name[prefix.len()..].to_owned()).collect();
        DisplayNames { names, prefix }
    }

    /// Returns the names with their prefix, for a report that does not state it.
    #[must_use]
    pub fn with_prefix(directory: &NodeDirectory) -> DisplayNames {
        DisplayNames::new(directory.names())
    }

    /// Returns the given names, in the order of the node numbers.
    #[must_use]
    pub fn new(names: Vec<String>) -> DisplayNames {
        DisplayNames { names, prefix: String::new() }
    }

    #[must_use]
    pub fn name(&self, node: NodeNo) -> &str {
        self.names.get(node.index()).map_or("?", String::as_str)
    }

    pub(super) fn contains(&self, word: &str) -> bool {
        self.names.iter().any(|name| name == word)
    }

    /// Formats a list such as `7000, 7001 and 7002`, or a count such as `27 nodes` if the list is
    /// long.
    #[must_use]
    pub fn list(&self, nodes: &[NodeNo]) -> String {
        if nodes.len() > NAMED_NODES_MAX {
            return format!("{} nodes", nodes.len());
        }
        self.list_all(nodes, "and")
    }

    /// Like [`Self::list`], but adds the name of a zone or a host that has exactly these nodes.
    pub(super) fn list_with_group(&self, nodes: &[NodeNo], directory: &NodeDirectory) -> String {
        let list = self.list(nodes);
        if nodes.len() == 1 || nodes.len() == self.names.len() {
            return list;
        }
        for (word, kind) in GroupKind::ALL {
            for name in directory.group_names(kind) {
                let group = directory.group(kind, name);
                if group.len() == nodes.len() && group.iter().all(|node| nodes.contains(node)) {
                    return format!("{list} ({word} {})", Escaped(name));
                }
            }
        }
        list
    }

    /// Formats the full list of nodes, joining the last two with `word`.
    #[must_use]
    pub fn list_all(&self, nodes: &[NodeNo], word: &str) -> String {
        join(nodes.iter().map(|&node| self.name(node).to_owned()).collect(), word)
    }
}

/// Returns the longest prefix of all names that ends in `.` or `:`. A single name has none.
fn common_prefix(names: &[String]) -> &str {
    if names.len() < 2 {
        return "";
    }

    let first = &names[0];
    first
        .rmatch_indices(['.', ':'])
        .map(|(index, _)| &first[..=index])
        .find(|prefix| names.iter().all(|name| name.starts_with(prefix)))
        .unwrap_or("")
}

/// Joins names with commas, and the last two with `word`.
pub(in crate::trace) fn join(mut names: Vec<String>, word: &str) -> String {
    let last = names.pop().unwrap_or_default();
    if names.is_empty() {
        return last;
    }
    format!("{} {word} {last}", names.join(", "))
}

/// Selects the singular or plural form for `count`.
#[must_use]
pub(in crate::trace) fn verb(
    count: usize,
    one: &'static str,
    several: &'static str,
) -> &'static str {
    if count == 1 { one } else { several }
}

/// Like [`duration`], for a value in milliseconds.
#[must_use]
pub(super) fn millis(millis: Millis) -> String {
    duration(Span::millis(u64::try_from(millis.0).unwrap_or(0)))
}

/// Formats slot ranges, such as `0-5461` or `5 and 7-9`. Scattered slots are counted instead, as in
/// `312 slots`.
#[must_use]
pub(crate) fn slots(slots: &SlotSet) -> String {
    let runs: Vec<String> = slots
        .runs()
        .map(
            |(first, last)| {
                if first == last { first.to_string() } else { format!("{first}-{last}") }
            },
        )
        .collect();
    match runs.as_slice() {
        [] => "no slots".to_owned(),
        [one] => one.clone(),
        [all @ .., last] if runs.len() <= SLOT_RANGES_MAX => {
            format!("{} and {last}", all.join(", "))
        }
        _ => format!("{} slots", slots.len()),
    }
}

/// Formats slots as a noun phrase, such as `slot 5`, `slots 0-5461` or `312 slots`.
#[must_use]
pub fn slots_phrase(set: &SlotSet) -> String {
    match (slots(set), set.len()) {
        (text, _) if text.ends_with("slots") => text,
        (_, SLOTS) => "all slots".to_owned(),
        (text, 1) => format!("slot {text}"),
        (text, _) => format!("slots {text}"),
    }
}

/// Converts the first character to uppercase.
#[must_use]
pub fn capitalize(text: &str) -> String {
    // A first word with a digit is a name, such as `redis-1`.
    if text.split(' ').next().is_some_and(|word| word.contains(|c: char| c.is_ascii_digit())) {
        return text.to_owned();
    }
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

/// Formats a number of bytes with two or more digits, in the binary units of INFO.
#[must_use]
pub fn approx_bytes(bytes: u64) -> String {
    let units = [(30_u32, "GB"), (20, "MB"), (10, "kB")];
    let Some((shift, unit)) = units.into_iter().find(|(shift, _)| bytes >> *shift > 0) else {
        return format!("{bytes} B");
    };
    let tenths: u64 = (bytes * 10 + (1_u64 << shift) / 2) >> shift;
    if tenths >= 100 || tenths.is_multiple_of(10) {
        format!("{} {unit}", (tenths + 5) / 10)
    } else {
        format!("{}.{} {unit}", tenths / 10, tenths % 10)
    }
}

/// Joins names as `a, b and c`.
#[must_use]
pub fn join_all(names: &[String]) -> String {
    match names {
        [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
        _ => names.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::Slot;

    #[test]
    fn scattered_slots_are_counted() {
        let set = |numbers: &[u16]| {
            let mut set = SlotSet::default();
            for &number in numbers {
                set.insert(Slot::new(number).unwrap());
            }
            set
        };
        assert_eq!(slots_phrase(&set(&[5])), "slot 5");
        assert_eq!(slots_phrase(&set(&[5, 7, 8])), "slots 5 and 7-8");
        assert_eq!(slots_phrase(&set(&[5, 7, 9, 11])), "4 slots");
    }

    #[test]
    fn common_prefix_ends_at_a_separator() {
        let names = ["10.0.11.1:6379", "10.0.12.1:6379"].map(String::from);
        assert_eq!(common_prefix(&names), "10.0.");
        assert_eq!(common_prefix(&names[..1]), "");
    }

    #[test]
    fn common_address_prefix_is_removed() {
        let mut directory = NodeDirectory::default();
        for address in ["10.0.0.1:6379", "10.0.0.2:6379", "10.0.0.3:6379"] {
            directory.add(address.parse().unwrap()).unwrap();
        }
        let names = DisplayNames::of(&directory);
        assert_eq!((names.prefix.as_str(), names.name(NodeNo(1))), ("10.0.0.", "2:6379"));
        let nodes: Vec<NodeNo> = (0..3).map(NodeNo).collect();
        assert_eq!(names.list(&nodes), "1:6379, 2:6379 and 3:6379");
    }
}
