//! The ancestry of a key, traced back from the dataset that currently holds it.

use crate::workload::history::key_history::KeyHistory;
use crate::workload::history::lineage::{DatasetLineages, LineageNo};
use sim_store::time::Time;

/// A point at which a dataset or a single key diverged. Only writes with values up to `inherited`
/// were carried over.
#[derive(Debug, Clone, Copy)]
pub(super) struct BranchPoint {
    inherited: u32,
    pub(super) at: Time,
    pub(super) incident: Option<usize>,
}

/// The branch points in one key's ancestry, newest first.
#[derive(Debug, Default)]
pub(super) struct KeyAncestry {
    points: Vec<BranchPoint>,
    lineages: Vec<(LineageNo, usize)>,
    /// For each of the key's branches: the number of later branch points, and the highest value
    /// that survived all of them.
    branches: Vec<Option<(usize, u32)>>,
}

impl KeyAncestry {
    /// Rebuilds the ancestry by following the parent links of a lineage.
    pub(super) fn trace(
        &mut self,
        lineages: &DatasetLineages,
        key_history: &KeyHistory,
        key: usize,
        from: LineageNo,
    ) {
        self.points.clear();
        self.lineages.clear();
        self.branches.clear();
        self.branches.resize(key_history.branches.len(), None);
        let (mut lineage, mut limit) = (from, u32::MAX);
        let mut branch = key_history.branch_in(lineage, key_history.branches.len());
        // A branch's parent always has a lower index than the branch itself.
        let mut among = key_history.branches.len();
        loop {
            self.lineages.push((lineage, self.points.len()));
            if let Some(index) = branch {
                self.branches[index] = Some((self.points.len(), limit));
                among = index;
            }
            let (point, next) = match branch
                .and_then(|index| key_history.branches[index].from.as_deref())
            {
                Some(origin) => {
                    let (at, incident) = (origin.at, origin.incident);
                    (BranchPoint { inherited: origin.inherited, at, incident }, Ok(origin.branch))
                }
                None => {
                    let current = &lineages[lineage];
                    let Some(parent) = current.parent else { return };
                    let inherited = current.inherited(key);
                    (
                        BranchPoint { inherited, at: current.began, incident: current.incident },
                        Err(parent),
                    )
                }
            };
            limit = limit.min(point.inherited);
            self.points.push(point);
            (lineage, branch) = match next {
                Ok(before) => (key_history.branches[before].lineage, Some(before)),
                Err(parent) => (parent, key_history.branch_in(parent, among)),
            };
        }
    }

    /// Returns a branch's highest surviving value, or 0 if the current data does not descend from
    /// that branch.
    pub(super) fn limit(&self, branch: usize) -> u32 {
        self.branches[branch].map_or(0, |(_, limit)| limit)
    }

    /// Returns true if the current data descends from the branch.
    pub(super) fn includes(&self, branch: usize) -> bool {
        self.branches[branch].is_some()
    }

    /// Returns the branch points from oldest to newest, starting with the one that lost the given
    /// write.
    pub(super) fn points_from(
        &self,
        branch: usize,
        value: u32,
    ) -> impl Iterator<Item = BranchPoint> + '_ {
        let behind = self.branches[branch].map_or(0, |(behind, _)| behind);
        self.points[..behind]
            .iter()
            .rev()
            .skip_while(move |point| point.inherited >= value)
            .copied()
    }

    /// Returns the branch points after the current data diverged from `lineage`, oldest first.
    pub(super) fn points_since(
        &self,
        lineages: &DatasetLineages,
        lineage: LineageNo,
    ) -> impl Iterator<Item = BranchPoint> + '_ {
        let mut ancestors =
            std::iter::successors(Some(lineage), |&lineage| lineages[lineage].parent);
        let common = ancestors
            .find_map(|lineage| self.lineages.iter().find(|&&(ancestor, _)| ancestor == lineage));
        self.points[..common.map_or(0, |&(_, behind)| behind)].iter().rev().copied()
    }
}
