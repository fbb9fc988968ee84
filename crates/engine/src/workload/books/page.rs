//! The page of a key: which writes to it were acknowledged, in which line of data.

use std::collections::VecDeque;

use crate::network::NodeNo;
use crate::workload::books::lines::LineNo;
use sim_node::Node;
use sim_store::keys::keyspace::{Key, Value};
use sim_store::slot::Slot;
use sim_store::text::number;
use sim_store::time::Time;

/// Of so many acknowledged writes to a key it is known when each was acknowledged, and by which node. Of earlier ones
/// only the numbers are.
pub(super) const REMEMBERED: usize = 256;

/// The writes to a key in one line, or in a part of it if something happened to the key alone.
#[derive(Debug)]
pub(super) struct Branch {
    pub(super) line: LineNo,
    /// The branch of which it goes on, if it is not for the line to say.
    pub(super) from: Option<Box<Origin>>,
    /// The number that the last acknowledged write brought the key to.
    pub(super) last: u32,
}

/// How the writes to a key went on elsewhere or otherwise than the data set as a whole: the key was moved to another
/// master, or another client has changed it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Origin {
    pub(super) branch: usize,
    /// How far the key had been counted.
    pub(super) inherited: u32,
    pub(super) at: Time,
    pub(super) incident: Option<usize>,
}

/// An acknowledged write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AckedWrite {
    pub(super) at: Time,
    /// The number that it brought its key to.
    pub(super) value: u32,
    pub(super) by: NodeNo,
    pub(super) branch: u32,
}

/// Acknowledged writes with one number after the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct WriteRun {
    pub(super) first: u32,
    /// The last of them; of the others it is known that nothing branched off in between.
    pub(super) last: AckedWrite,
}

/// What was appended to a list.
#[derive(Debug, Clone, Copy)]
pub(super) struct Element {
    /// How long the list was with it.
    pub(super) length: u32,
    pub(super) branch: u32,
    pub(super) number: u64,
}

/// Whose acknowledgement the last one was. The next one is like it as long as nothing has happened.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tip {
    pub(super) by: NodeNo,
    /// How many turns nodes had taken.
    pub(super) turns: u32,
    pub(super) branch: u32,
    /// Whether the node held the key rightfully.
    pub(super) is_rightful: bool,
}

#[derive(Debug)]
pub(super) struct WritePage {
    pub(super) name: Box<[u8]>,
    pub(super) slot: Slot,
    /// How far its rightful holder has counted it, as far as is known.
    pub(super) value: u32,
    /// Where its rightful holder had it last.
    pub(super) home: Option<LineNo>,
    pub(super) tip: Option<Tip>,
    pub(super) branches: Vec<Branch>,
    pub(super) older: Vec<WriteRun>,
    pub(super) recent: VecDeque<AckedWrite>,
    /// If it is a list.
    pub(super) elements: Option<Vec<Element>>,
}

impl WritePage {
    pub(super) fn new(name: String, is_list: bool) -> WritePage {
        WritePage {
            slot: Slot::of_key(name.as_bytes()),
            name: name.into_bytes().into(),
            value: 0,
            home: None,
            tip: None,
            branches: Vec::new(),
            older: Vec::new(),
            recent: VecDeque::new(),
            elements: is_list.then(Vec::new),
        }
    }

    /// One more write was acknowledged. `is_calm` says whether nothing branched off the line of a
    /// branch between two times.
    pub(super) fn note(&mut self, entry: AckedWrite, is_calm: impl Fn(LineNo, Time, Time) -> bool) {
        // Its place is that of the oldest: no more memory is needed.
        if self.recent.len() == REMEMBERED
            && let Some(oldest) = self.recent.pop_front()
        {
            let line = self.branches[oldest.branch as usize].line;
            match self.older.last_mut() {
                Some(run)
                    if (run.last.branch, run.last.by) == (oldest.branch, oldest.by)
                        && run.last.value + 1 == oldest.value
                        && is_calm(line, run.last.at, oldest.at) =>
                {
                    run.last = oldest;
                }
                _ => self.older.push(WriteRun { first: oldest.value, last: oldest }),
            }
        }
        self.recent.push_back(entry);
        let last = &mut self.branches[entry.branch as usize].last;
        *last = entry.value.max(*last);
    }

    /// The last branch in a line among the first so many.
    pub(super) fn branch_in(&self, line: LineNo, among: usize) -> Option<usize> {
        self.branches[..among].iter().rposition(|branch| branch.line == line)
    }

    pub(super) fn add(&mut self, line: LineNo, from: Option<Origin>) -> usize {
        self.branches.push(Branch { line, from: from.map(Box::new), last: 0 });
        self.branches.len() - 1
    }

    /// From now on the key is in another line, which does not come from the one that it was in.
    pub(super) fn move_to(
        &mut self,
        line: LineNo,
        inherited: u32,
        at: Time,
        incident: Option<usize>,
    ) {
        if let Some(home) = self.home.filter(|_| !self.branches.is_empty()) {
            let branch = self.branch_in(home, self.branches.len());
            let branch = branch.unwrap_or_else(|| self.add(home, None));
            self.add(line, Some(Origin { branch, inherited, at, incident }));
        }
        self.home = Some(line);
    }

    fn key(&self) -> Key<'_> {
        Key { bytes: &self.name, slot: self.slot }
    }

    /// How far the key has been counted in a node's data.
    pub(super) fn count(&self, node: &Node) -> u32 {
        match (node.keys.get(self.key()).map(|entry| &entry.value), &self.elements) {
            (Some(Value::String(text)), None) => counted(text),
            (Some(Value::List(list)), Some(_)) => u32::try_from(list.len()).unwrap_or(u32::MAX),
            _ => 0,
        }
    }

    /// How long the list is in a node's data up to the first element that is not where it was
    /// acknowledged to be. `limit` says how much of a branch is part of these data.
    pub(super) fn in_place(&self, node: &Node, limit: impl Fn(usize) -> u32) -> u32 {
        let entry = node.keys.get(self.key()).map(|entry| &entry.value);
        let (Some(Value::List(list)), Some(elements)) = (entry, &self.elements) else {
            return self.count(node);
        };
        let is_wrong = |element: &&Element| {
            let place = element.length.checked_sub(1).and_then(|place| list.get(place as usize));
            let its = place.map(|text| number::parse(text).and_then(|its| u64::try_from(its).ok()));
            element.length <= limit(element.branch as usize)
                && its.is_some_and(|its| its != Some(element.number))
        };
        let wrong = elements.iter().filter(is_wrong).map(|element| element.length - 1).min();
        wrong.unwrap_or_else(|| self.count(node))
    }
}

/// How far a key has been counted that has this value.
pub(crate) fn counted(text: &[u8]) -> u32 {
    number::parse(text).and_then(|number| u32::try_from(number).ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn writes_are_remembered_one_by_one_for_a_while_and_their_numbers_for_ever(
            gaps in prop::collection::vec(1_u32..3, 1..900),
            fork in 0_u64..900,
        ) {
            let mut page = WritePage::new("a".to_owned(), false);
            let mut lines = crate::workload::books::lines::DataLines::default();
            let line = lines.begin(None, Time::ZERO, None, Box::default());
            page.add(line, None);
            let mut value = 0;
            let numbers: Vec<u32> = gaps.iter().map(|gap| { value += gap; value }).collect();
            for (at, &value) in (0..).map(Time).zip(&numbers) {
                let is_calm = |_, from: Time, to: Time| !(from.0 < fork && fork <= to.0);
                page.note(AckedWrite { at, value, by: NodeNo(1), branch: 0 }, is_calm);
            }
            let older = page.older.iter().flat_map(|run| run.first..=run.last.value);
            let all: Vec<u32> = older.chain(page.recent.iter().map(|entry| entry.value)).collect();
            prop_assert_eq!(&all, &numbers);
            prop_assert_eq!(page.recent.len(), numbers.len().min(REMEMBERED));
            for run in &page.older {
                let first = run.last.at.0 - u64::from(run.last.value - run.first);
                prop_assert!(first >= fork || run.last.at.0 < fork, "a run is on one side of a fork");
            }
        }
    }
}
