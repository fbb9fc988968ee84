//! Counts similar log lines in bounded memory.

use std::collections::BTreeMap;

use sim_core::SharedSort;
use sim_runner::log_line::LogLevel;

/// Further kinds of lines are only counted. Warnings have as many places again.
const GROUPS_MAX: usize = 100;

/// Lines that differ only in numbers, addresses and IDs, represented by the first of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LineGroup {
    pub(crate) file: String,
    pub(crate) line: u64,
    pub(crate) level: LogLevel,
    pub(crate) text: String,
    pub(crate) count: u64,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct LineCounts {
    groups: BTreeMap<String, LineGroup>,
    ungrouped: u64,
}

impl LineCounts {
    /// Returns the number of lines, including those that are in no group.
    #[must_use]
    pub(crate) fn count(&self) -> u64 {
        self.ungrouped + self.groups.values().map(|group| group.count).sum::<u64>()
    }

    /// Returns the groups, the most severe first.
    #[must_use]
    pub(crate) fn groups(&self) -> Vec<&LineGroup> {
        let mut groups: Vec<&LineGroup> = self.groups.values().collect();
        groups.shared_sort_by_key(|group| (group.level, &group.file, group.line));
        groups
    }

    pub(super) fn add(&mut self, group: LineGroup) {
        let words = group.text.split_whitespace();
        let shape: String = words
            .map(|word| if word.contains(|c: char| c.is_ascii_digit()) { "0" } else { word })
            .collect();
        let places = if group.level == LogLevel::Warning { 2 * GROUPS_MAX } else { GROUPS_MAX };
        if let Some(known) = self.groups.get_mut(&shape) {
            known.count += group.count;
        } else if self.groups.len() < places {
            self.groups.insert(shape, group);
        } else {
            self.ungrouped += group.count;
        }
    }

    pub(super) fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.groups.values_mut().map(|group| &mut group.text)
    }

    pub(super) fn merge(&mut self, other: LineCounts) {
        self.ungrouped += other.ungrouped;
        for group in other.groups.into_values() {
            self.add(group);
        }
    }
}
