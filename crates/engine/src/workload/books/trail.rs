//! The way back from the data that hold a key now, through all lines that they come from.

use crate::workload::books::lines::{DataLines, LineNo};
use crate::workload::books::page::WritePage;
use sim_store::time::Time;

/// A place where data came from another line, or where the key alone went on otherwise. Whatever had
/// been written to the key beyond `inherited` did not come along.
#[derive(Debug, Clone, Copy)]
pub(super) struct BranchPoint {
    inherited: u32,
    pub(super) at: Time,
    pub(super) incident: Option<usize>,
}

/// The way back of one key. Cuts are counted from now backwards; what is said to be behind so many of
/// them is older than these.
#[derive(Debug, Default)]
pub(super) struct Trail {
    cuts: Vec<BranchPoint>,
    lines: Vec<(LineNo, usize)>,
    /// By branch of the page, behind how many cuts it is, and how much of it came through.
    branches: Vec<Option<(usize, u32)>>,
}

impl Trail {
    /// Goes back from a line.
    pub(super) fn follow(&mut self, lines: &DataLines, page: &WritePage, key: usize, from: LineNo) {
        self.cuts.clear();
        self.lines.clear();
        self.branches.clear();
        self.branches.resize(page.branches.len(), None);
        let (mut line, mut limit) = (from, u32::MAX);
        let mut branch = page.branch_in(line, page.branches.len());
        // Each branch comes from an earlier one.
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

    /// How far what was written in a branch came through to the present data. Nothing did if they do
    /// not come from it.
    pub(super) fn limit(&self, branch: usize) -> u32 {
        self.branches[branch].map_or(0, |(_, limit)| limit)
    }

    /// Whether the present data come from a branch.
    pub(super) fn passes(&self, branch: usize) -> bool {
        self.branches[branch].is_some()
    }

    /// The first cut that a write in a branch did not come through, and those after it, in their order.
    pub(super) fn cuts_from(
        &self,
        branch: usize,
        value: u32,
    ) -> impl Iterator<Item = BranchPoint> + '_ {
        let behind = self.branches[branch].map_or(0, |(behind, _)| behind);
        self.cuts[..behind].iter().rev().skip_while(move |cut| cut.inherited >= value).copied()
    }

    /// The cuts since the present data parted from a line, in their order.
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
