//! One node's view of slot ownership.

use smallvec::SmallVec;

use crate::slot::{SLOTS, Slot};

/// A map from slots to owners, stored as ranges because ownership is mostly contiguous.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owners<T> {
    /// Sorted by slot. Adjacent ranges with the same owner are merged.
    runs: Vec<OwnedRun<T>>,
}

/// An inclusive range of slots with a single owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OwnedRun<T> {
    pub first: Slot,
    pub last: Slot,
    pub owner: T,
}

impl<T> Default for Owners<T> {
    fn default() -> Owners<T> {
        Owners::new()
    }
}

impl<T> Owners<T> {
    /// Creates a map in which every slot is unassigned.
    #[must_use]
    pub const fn new() -> Owners<T> {
        Owners { runs: Vec::new() }
    }
}

fn slot(index: usize) -> Slot {
    Slot(index as u16)
}

impl<T: Copy + Eq> Owners<T> {
    /// Returns a map in which `owner` has every slot.
    #[must_use]
    pub fn full(owner: T) -> Owners<T> {
        Owners { runs: vec![OwnedRun { first: Slot::FIRST, last: Slot::LAST, owner }] }
    }

    /// Returns a copy with room for one more assignment. This uses `memcpy`, whereas `clone` copies
    /// each field of each range.
    #[must_use]
    pub fn copy_for_update(&self) -> Owners<T> {
        let mut runs = SmallVec::<[OwnedRun<T>; 0]>::with_capacity(self.runs.len() + 2);
        runs.extend_from_slice(&self.runs);
        Owners { runs: runs.into_vec() }
    }

    /// Returns the owned ranges in ascending order.
    #[must_use]
    pub fn runs(&self) -> &[OwnedRun<T>] {
        &self.runs
    }

    #[must_use]
    pub fn owner(&self, slot: Slot) -> Option<T> {
        let run = self.runs.get(self.runs.partition_point(|run| run.last < slot))?;
        (run.first <= slot).then_some(run.owner)
    }

    /// Returns the owned parts of `first..=last` in ascending order.
    pub fn within(&self, first: Slot, last: Slot) -> impl Iterator<Item = OwnedRun<T>> {
        let ahead = &self.runs[self.runs.partition_point(|run| run.last < first)..];
        let touched = ahead.iter().take_while(move |run| run.first <= last);
        touched.map(move |run| OwnedRun {
            first: run.first.max(first),
            last: run.last.min(last),
            owner: run.owner,
        })
    }

    /// Assigns the slots in `first..=last` to an owner, or unassigns them if `to` is `None`.
    pub fn assign(&mut self, first: Slot, last: Slot, to: Option<T>) {
        debug_assert!(first.0 <= last.0, "the slot range is reversed");

        // Fast path for a range after all existing runs: most maps are built in ascending order.
        if self.runs.last().is_none_or(|run| run.last < first) {
            if let Some(owner) = to {
                self.append(OwnedRun { first, last, owner });
            }
            return;
        }

        // Find the overlapping runs, plus a neighbour on each side that may have to be merged.
        let start = self.runs.partition_point(|run| run.last < first).saturating_sub(1);
        let end = (self.runs.partition_point(|run| run.first <= last) + 1).min(self.runs.len());
        let affected = &self.runs[start..end];

        // Replace them with their parts before the range, the range itself and their parts after.
        let mut replacement = SmallVec::new();
        for run in affected.iter().filter(|run| run.first < first) {
            let before = OwnedRun { last: run.last.min(slot(first.index() - 1)), ..*run };
            push_merged(&mut replacement, before);
        }
        if let Some(owner) = to {
            push_merged(&mut replacement, OwnedRun { first, last, owner });
        }
        for run in affected.iter().filter(|run| run.last > last) {
            let after = OwnedRun { first: run.first.max(slot(last.index() + 1)), ..*run };
            push_merged(&mut replacement, after);
        }
        self.runs.splice(start..end, replacement);
    }

    /// Adds a range that comes after all others.
    fn append(&mut self, run: OwnedRun<T>) {
        match self.runs.last_mut() {
            Some(previous) if can_merge(previous, &run) => previous.last = run.last,
            _ => self.runs.push(run),
        }
    }

    /// Returns the slot ranges that change owner between `self` and `to`, with their old and new
    /// owners.
    #[must_use]
    pub fn changes(&self, to: &Owners<T>) -> Vec<OwnedRun<(Option<T>, Option<T>)>> {
        let mut changes = Vec::new();
        let mut old_runs = self.runs();
        let mut new_runs = to.runs();

        // Each step covers the slots up to the next boundary in either map.
        let mut start = 0;
        while start < usize::from(SLOTS) {
            let (old_owner, old_end) = advance_to(&mut old_runs, start);
            let (new_owner, new_end) = advance_to(&mut new_runs, start);
            let end = old_end.min(new_end);
            if old_owner != new_owner {
                let owner = (old_owner, new_owner);
                changes.push(OwnedRun { first: slot(start), last: slot(end - 1), owner });
            }
            start = end;
        }
        changes
    }
}

/// Appends `run`, or extends the last run if the two can be merged.
#[inline]
fn push_merged<T: Eq>(runs: &mut SmallVec<[OwnedRun<T>; 5]>, run: OwnedRun<T>) {
    match runs.last_mut() {
        Some(previous) if can_merge(previous, &run) => previous.last = run.last,
        _ => runs.push(run),
    }
}

fn can_merge<T: Eq>(previous: &OwnedRun<T>, next: &OwnedRun<T>) -> bool {
    previous.owner == next.owner && previous.last.index() + 1 == next.first.index()
}

/// Returns the owner of slot `index` and the exclusive end of its range. Advances `runs` past any
/// earlier ranges.
fn advance_to<T: Copy>(runs: &mut &[OwnedRun<T>], index: usize) -> (Option<T>, usize) {
    while let [run, rest @ ..] = *runs
        && run.last.index() < index
    {
        *runs = rest;
    }
    match runs.first() {
        Some(run) if run.first.index() <= index => (Some(run.owner), run.last.index() + 1),
        Some(run) => (None, run.first.index()),
        None => (None, usize::from(SLOTS)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A reference model with one entry per slot.
    type Plain = Vec<Option<u8>>;

    fn assignments() -> impl Strategy<Value = Vec<(u16, u16, Option<u8>)>> {
        let bounds = prop_oneof![0..40_u16, SLOTS - 10..SLOTS];
        let assignment = (bounds.clone(), bounds, proptest::option::of(0..3_u8));
        proptest::collection::vec(assignment, 0..30)
    }

    fn play(assignments: &[(u16, u16, Option<u8>)]) -> (Owners<u8>, Plain) {
        let (mut owners, mut plain) = (Owners::default(), vec![None; usize::from(SLOTS)]);
        for &(a, b, to) in assignments {
            let (first, last) = (usize::from(a.min(b)), usize::from(a.max(b)));
            owners.assign(slot(first), slot(last), to);
            plain[first..=last].fill(to);
        }
        (owners, plain)
    }

    #[test]
    fn within_clips_ranges_and_skips_gaps() {
        let mut owners = Owners::new();
        for (first, last, owner) in [(0, 4, 'a'), (5, 9, 'b'), (20, 29, 'c'), (30, 39, 'd')] {
            owners.assign(slot(first), slot(last), Some(owner));
        }
        let parts =
            owners.within(slot(9), slot(20)).map(|run| (run.first.0, run.last.0, run.owner));
        assert_eq!(parts.collect::<Vec<_>>(), [(9, 9, 'b'), (20, 20, 'c')]);
        assert_eq!(owners.within(slot(10), slot(19)).count(), 0);
    }

    proptest! {
        #[test]
        fn ranges_match_per_slot_model(assignments in assignments()) {
            let (owners, plain) = play(&assignments);
            for slot in Slot::all() {
                prop_assert_eq!(owners.owner(slot), plain[slot.index()]);
            }
            for [run, next] in owners.runs().array_windows() {
                prop_assert!(run.last < next.first);
                let is_adjacent = run.last.0 + 1 == next.first.0;
                prop_assert!(run.owner != next.owner || !is_adjacent);
            }
        }

        #[test]
        fn applying_changes_reproduces_the_target(old in assignments(), new in assignments()) {
            let ((mut old, plain), (new, _)) = (play(&old), play(&new));
            for OwnedRun { first, last, owner: (from, to) } in old.changes(&new) {
                prop_assert!(first.up_to(last).all(|slot| plain[slot.index()] == from));
                prop_assert!(from != to);
                old.assign(first, last, to);
            }
            prop_assert_eq!(old, new);
        }
    }
}
