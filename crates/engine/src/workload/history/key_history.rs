//! The acknowledged writes to a single key, grouped by lineage.

use std::collections::VecDeque;

use crate::network::NodeNo;
use crate::workload::history::lineage::LineageNo;
use sim_core::text::number;
use sim_core::{Slot, Time};
use sim_node::Node;
use sim_store::keys::{Key, Keyspace, Value};

/// The number of recent writes per key that are stored with their time and node. Older writes are
/// compacted into ranges.
pub(super) const RECENT_WRITES: usize = 256;

/// The writes to a key within one lineage. A lineage has several branches if the key diverged from
/// the rest of the dataset.
#[derive(Debug, Clone)]
pub(super) struct Branch {
    pub(super) lineage: LineageNo,
    /// The fork point in the parent branch, or `None` if the key simply follows its lineage.
    pub(super) from: Option<Box<KeyForkPoint>>,
    /// The highest value acknowledged in this branch.
    pub(super) last: u32,
}

/// A point where a single key diverged from its dataset, either through migration or a write by
/// another client.
#[derive(Debug, Clone, Copy)]
pub(super) struct KeyForkPoint {
    pub(super) branch: usize,
    /// The key's value when it diverged.
    pub(super) inherited: u32,
    pub(super) at: Time,
    pub(super) incident: Option<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AckedWrite {
    pub(super) at: Time,
    /// The counter value or list length that the write returned.
    pub(super) value: u32,
    pub(super) node: NodeNo,
    pub(super) branch: u32,
}

/// A range of acknowledged writes with consecutive values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct WriteRun {
    pub(super) first: u32,
    /// The last write in the range. A range never spans a lineage fork.
    pub(super) last: AckedWrite,
}

/// An acknowledged list element.
#[derive(Debug, Clone, Copy)]
pub(super) struct AckedElement {
    /// The length of the list after the push.
    pub(super) length: u32,
    pub(super) branch: u32,
    pub(super) number: u64,
}

/// The cached branch of the last acknowledged write. It is invalidated when a different node
/// acknowledges a write or any node's data changes.
#[derive(Debug, Clone, Copy)]
pub(super) struct BranchTip {
    pub(super) node: NodeNo,
    /// The value of the history's change counter when this entry was cached.
    pub(super) changes: u32,
    pub(super) branch: u32,
    /// Whether the node owned the slot or was importing it.
    pub(super) is_owner: bool,
}

#[derive(Debug, Clone)]
pub(super) struct KeyHistory {
    pub(super) name: Box<[u8]>,
    pub(super) slot: Slot,
    /// The highest known value of the key on the slot's owner.
    pub(super) value: u32,
    /// The key's lineage when it was last seen on the slot's owner.
    pub(super) home_lineage: Option<LineageNo>,
    pub(super) tip: Option<BranchTip>,
    pub(super) branches: Vec<Branch>,
    pub(super) compacted: Vec<WriteRun>,
    pub(super) recent: VecDeque<AckedWrite>,
    /// The acknowledged elements, or `None` if the key is a counter.
    pub(super) elements: Option<Vec<AckedElement>>,
}

impl KeyHistory {
    pub(super) fn new(name: String, is_list: bool) -> KeyHistory {
        KeyHistory {
            slot: Slot::of_key(name.as_bytes()),
            name: name.into_bytes().into(),
            value: 0,
            home_lineage: None,
            tip: None,
            branches: Vec::new(),
            compacted: Vec::new(),
            recent: VecDeque::new(),
            elements: is_list.then(Vec::new),
        }
    }

    /// Records an acknowledged write. `has_no_fork_between` must return true if a lineage has no
    /// fork in the given time range.
    pub(super) fn record(
        &mut self,
        write: AckedWrite,
        has_no_fork_between: impl Fn(LineageNo, Time, Time) -> bool,
    ) {
        debug_assert!(
            self.recent.back().is_none_or(|last| last.at <= write.at),
            "writes must be recorded in order"
        );

        // Evict before pushing so that the deque never grows.
        if self.recent.len() == RECENT_WRITES {
            self.compact_oldest(has_no_fork_between);
        }
        self.recent.push_back(write);

        let branch = &mut self.branches[write.branch as usize];
        branch.last = branch.last.max(write.value);
    }

    /// Moves the oldest recent write to `older`, where it extends the last run if it can.
    fn compact_oldest(&mut self, has_no_fork_between: impl Fn(LineageNo, Time, Time) -> bool) {
        let Some(oldest) = self.recent.pop_front() else { return };
        let lineage = self.branches[oldest.branch as usize].lineage;

        if let Some(run) = self.compacted.last_mut()
            && run.last.branch == oldest.branch
            && run.last.node == oldest.node
            && run.last.value + 1 == oldest.value
            && has_no_fork_between(lineage, run.last.at, oldest.at)
        {
            run.last = oldest;
        } else {
            self.compacted.push(WriteRun { first: oldest.value, last: oldest });
        }
    }

    /// Returns the cached tip if it is still valid, and a write of `value` continues its branch.
    #[inline]
    pub(super) fn continued_tip(&self, by: NodeNo, changes: u32, value: u32) -> Option<BranchTip> {
        self.tip.filter(|tip| {
            tip.node == by
                && tip.changes == changes
                && value > self.branches[tip.branch as usize].last
        })
    }

    /// Returns the last branch in a lineage, adding one if there is none.
    pub(super) fn get_or_add_branch(&mut self, lineage: LineageNo) -> usize {
        match self.branch_in(lineage, self.branches.len()) {
            Some(branch) => branch,
            None => self.add(lineage, None),
        }
    }

    /// Returns the last branch in a lineage, searching only the first `branch_count` branches.
    pub(super) fn branch_in(&self, lineage: LineageNo, branch_count: usize) -> Option<usize> {
        self.branches[..branch_count].iter().rposition(|branch| branch.lineage == lineage)
    }

    pub(super) fn add(&mut self, lineage: LineageNo, from: Option<KeyForkPoint>) -> usize {
        self.branches.push(Branch { lineage, from: from.map(Box::new), last: 0 });
        self.branches.len() - 1
    }

    /// Moves the key to an unrelated lineage, as happens in a slot migration.
    pub(super) fn move_to(
        &mut self,
        lineage: LineageNo,
        inherited: u32,
        at: Time,
        incident: Option<usize>,
    ) {
        if let Some(home) = self.home_lineage
            && !self.branches.is_empty()
        {
            let branch = self.get_or_add_branch(home);
            self.add(lineage, Some(KeyForkPoint { branch, inherited, at, incident }));
        }
        self.home_lineage = Some(lineage);
    }

    fn key(&self) -> Key<'_> {
        Key { bytes: &self.name, slot: self.slot }
    }

    /// Returns the key's counter value or list length on a node.
    pub(super) fn count(&self, node: &Node) -> u32 {
        self.count_in(&node.keys)
    }

    /// Like [`KeyHistory::count`], for any dataset.
    pub(super) fn count_in(&self, keys: &Keyspace) -> u32 {
        match (keys.get(self.key()).map(|entry| &entry.value), &self.elements) {
            (Some(Value::String(text)), None) => parse_counter(text),
            (Some(Value::List(list)), Some(_)) => u32::try_from(list.len()).unwrap_or(u32::MAX),
            _ => 0,
        }
    }

    /// Returns the length of the list's valid prefix on a node. The prefix ends at the first
    /// element that does not match the acknowledged write. `limit` gives the number of surviving
    /// elements for each branch.
    pub(super) fn valid_prefix_len(&self, node: &Node, limit: impl Fn(usize) -> u32) -> u32 {
        // A counter has no elements to verify.
        let Some(elements) = &self.elements else { return self.count(node) };
        let value = node.keys.get(self.key()).map(|entry| &entry.value);
        let Some(Value::List(list)) = value else { return 0 };

        let mut prefix_len = u32::try_from(list.len()).unwrap_or(u32::MAX);
        for element in elements {
            // An element that was lost in a fork is not expected to be in the list.
            if element.length > limit(element.branch as usize) {
                continue;
            }
            // `length` is the length of the list just after the element was pushed.
            let Some(index) = element.length.checked_sub(1) else { continue };
            let Some(text) = list.get(index as usize) else { continue };

            let stored = number::parse(text).and_then(|number| u64::try_from(number).ok());
            if stored != Some(element.number) {
                prefix_len = prefix_len.min(index);
            }
        }
        prefix_len
    }
}

/// Parses a counter value, returning 0 if it is invalid or out of range.
pub(crate) fn parse_counter(text: &[u8]) -> u32 {
    number::parse(text).and_then(|number| u32::try_from(number).ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn compaction_preserves_all_values(
            gaps in prop::collection::vec(1_u32..3, 1..900),
            fork in 0_u64..900,
        ) {
            let mut key_history = KeyHistory::new("a".to_owned(), false);
            let mut lineages = crate::workload::history::lineage::DatasetLineages::default();
            let lineage = lineages.begin(None, Time::ZERO, None, Box::default());
            key_history.add(lineage, None);
            let mut value = 0;
            let numbers: Vec<u32> = gaps.iter().map(|gap| { value += gap; value }).collect();
            for (at, &value) in (0..).map(Time).zip(&numbers) {
                let has_no_fork_between = |_, from: Time, to: Time| !(from.0 < fork && fork <= to.0);
                key_history.record(AckedWrite { at, value, node: NodeNo(1), branch: 0 }, has_no_fork_between);
            }
            let older = key_history.compacted.iter().flat_map(|run| run.first..=run.last.value);
            let all: Vec<u32> = older.chain(key_history.recent.iter().map(|entry| entry.value)).collect();
            prop_assert_eq!(&all, &numbers);
            prop_assert_eq!(key_history.recent.len(), numbers.len().min(RECENT_WRITES));
            for run in &key_history.compacted {
                let first = run.last.at.0 - u64::from(run.last.value - run.first);
                prop_assert!(first >= fork || run.last.at.0 < fork, "a range must not span a fork");
            }
        }
    }
}
