//! The ancestry of a key, traced back from the dataset that currently holds it.

use crate::workload::history::key_history::{KeyForkPoint, KeyHistory};
use crate::workload::history::lineage::{DatasetLineages, LineageNo};
use sim_core::Time;

/// A point at which a dataset or a single key diverged. Only writes with values up to `inherited`
/// were carried over.
#[derive(Debug, Clone, Copy)]
pub(super) struct BranchPoint {
    inherited: u32,
    pub(super) at: Time,
    pub(super) incident: Option<usize>,
}

/// The branch points in one key's ancestry, newest first.
#[derive(Debug, Clone, Default)]
pub(super) struct KeyAncestry {
    points: Vec<BranchPoint>,
    lineages: Vec<AncestorLineage>,
    /// One entry for each of the key's branches, which is `None` if the branch is not an ancestor.
    branches: Vec<Option<AncestorBranch>>,
}

#[derive(Debug, Clone)]
struct AncestorLineage {
    lineage: LineageNo,
    /// The number of branch points between this lineage and the current data.
    later_points: usize,
}

#[derive(Debug, Clone, Copy)]
struct AncestorBranch {
    later_points: usize,
    /// The highest value that survived all later branch points.
    limit: u32,
}

impl KeyAncestry {
    /// Walks a key's history from `lineage` back to its root, replacing the previous trace.
    ///
    /// Each step passes a branch point, at which the data diverged and only the writes up to the
    /// `inherited` value were carried over.
    pub(super) fn trace(
        &mut self,
        lineages: &DatasetLineages,
        key_history: &KeyHistory,
        key: usize,
        mut lineage: LineageNo,
    ) {
        self.points.clear();
        self.lineages.clear();
        self.branches.clear();
        self.branches.resize(key_history.branches.len(), None);

        // A branch's parent always has a lower index than the branch itself.
        let mut search_end = key_history.branches.len();
        let mut branch = key_history.branch_in(lineage, search_end);
        // The highest value that survives all branch points visited so far.
        let mut limit = u32::MAX;
        loop {
            let later_points = self.points.len();
            self.lineages.push(AncestorLineage { lineage, later_points });
            if let Some(index) = branch {
                self.branches[index] = Some(AncestorBranch { later_points, limit });
                search_end = index;
            }

            let point = branch.and_then(|index| key_history.branches[index].from.as_deref());
            if let Some(&KeyForkPoint { branch: parent, inherited, at, incident }) = point {
                // The key diverged on its own, so step back to its parent branch.
                self.points.push(BranchPoint { inherited, at, incident });
                limit = limit.min(inherited);
                lineage = key_history.branches[parent].lineage;
                branch = Some(parent);
            } else {
                // The key followed its dataset, so step back to the parent lineage.
                let fork = &lineages[lineage];
                let Some(parent) = fork.parent else { return };
                let inherited = fork.inherited(key);
                self.points.push(BranchPoint {
                    inherited,
                    at: fork.started_at,
                    incident: fork.incident,
                });
                limit = limit.min(inherited);
                lineage = parent;
                branch = key_history.branch_in(parent, search_end);
            }
        }
    }

    /// Returns a branch's highest surviving value, or 0 if the current data does not descend from
    /// that branch.
    pub(super) fn limit(&self, branch: usize) -> u32 {
        self.branches[branch].map_or(0, |ancestor| ancestor.limit)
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
        let later_points = self.branches[branch].map_or(0, |ancestor| ancestor.later_points);
        self.points[..later_points]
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
            .find_map(|lineage| self.lineages.iter().find(|ancestor| ancestor.lineage == lineage));
        let later_points = common.map_or(0, |ancestor| ancestor.later_points);
        self.points[..later_points].iter().rev().copied()
    }
}
