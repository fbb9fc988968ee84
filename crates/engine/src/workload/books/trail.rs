//! The ancestry of a key, traced back from the dataset that currently holds it.

use crate::workload::books::lines::{DataLines, LineNo};
use crate::workload::books::page::WritePage;
use sim_store::time::Time;

/// A point at which a dataset or a single key diverged. Writes with values above `inherited` did
/// not survive it.
#[derive(Debug, Clone, Copy)]
pub(super) struct BranchPoint {
    inherited: u32,
    pub(super) at: Time,
    pub(super) incident: Option<usize>,
}

/// The branch points in one key's ancestry, newest first.
#[derive(Debug, Default)]
pub(super) struct Trail {
    cuts: Vec<BranchPoint>,
    lines: Vec<(LineNo, usize)>,
    /// For each branch of the key, the number of later branch points and the highest value that
    /// survived them.
    branches: Vec<Option<(usize, u32)>>,
}

impl Trail {
    /// Rebuilds the ancestry by walking back from a lineage.
    pub(super) fn follow(&mut self, lines: &DataLines, page: &WritePage, key: usize, from: LineNo) {
        self.cuts.clear();
        self.lines.clear();
        self.branches.clear();
        self.branches.resize(page.branches.len(), None);
        let (mut line, mut limit) = (from, u32::MAX);
        let mut branch = page.branch_in(line, page.branches.len());
        // A branch always descends from one with a lower index.
        let mut among = page.branches.len();
        loop {
            self.lines.push((line, self.cuts.len()));
            if let Some(its) = branch {
                self.branches[its] = Some((self.cuts.len(), limit));
                among = its;
            }
            let (cut, next) = match branch.and_then(|its| page.branches[its].from.as_deref()) {
                Some(origin) => {
                    let (at, incident) = (origin.at, origin.incident);
                    (BranchPoint { inherited: origin.inherited, at, incident }, Ok(origin.branch))
                }
                None => {
                    let its = &lines[line];
                    let Some(parent) = its.parent else { return };
                    let inherited = its.inherited(key);
                    (BranchPoint { inherited, at: its.began, incident: its.incident }, Err(parent))
                }
            };
            limit = limit.min(cut.inherited);
            self.cuts.push(cut);
            (line, branch) = match next {
                Ok(before) => (page.branches[before].line, Some(before)),
                Err(parent) => (parent, page.branch_in(parent, among)),
            };
        }
    }

    /// Returns the highest value in a branch that survives in the current data, or 0 if the branch
    /// is not an ancestor.
    pub(super) fn limit(&self, branch: usize) -> u32 {
        self.branches[branch].map_or(0, |(_, limit)| limit)
    }

    /// Returns true if the current data descends from the branch.
    pub(super) fn passes(&self, branch: usize) -> bool {
        self.branches[branch].is_some()
    }

    /// Returns the branch points in time order, starting with the first one that a write did not
    /// survive.
    pub(super) fn cuts_from(
        &self,
        branch: usize,
        value: u32,
    ) -> impl Iterator<Item = BranchPoint> + '_ {
        let behind = self.branches[branch].map_or(0, |(behind, _)| behind);
        self.cuts[..behind].iter().rev().skip_while(move |cut| cut.inherited >= value).copied()
    }

    /// Returns the branch points since the current data diverged from a lineage, in time order.
    pub(super) fn cuts_since(
        &self,
        lines: &DataLines,
        line: LineNo,
    ) -> impl Iterator<Item = BranchPoint> + '_ {
        let mut ancestors = std::iter::successors(Some(line), |&line| lines[line].parent);
        let met = ancestors.find_map(|line| self.lines.iter().find(|&&(its, _)| its == line));
        self.cuts[..met.map_or(0, |&(_, behind)| behind)].iter().rev().copied()
    }
}
