//! Tracks which network paths are cut, and the sides that they separate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sim_core::SharedSort;
use sim_engine::{Fault, NodeNo, Site};
use sim_scenario::NodeDirectory;

/// The set of directed paths that are currently cut.
#[derive(Debug, Default)]
pub struct Cuts(BTreeSet<(Site, Site)>);

impl Cuts {
    /// Applies a fault. Returns true if it healed the last remaining cut.
    pub fn apply(&mut self, fault: &Fault, nodes: impl Iterator<Item = NodeNo>) -> bool {
        let was_cut = !self.0.is_empty();
        match fault {
            Fault::Partition(groups) => self.partition(groups, nodes),
            Fault::Cut(paths) => self.0.extend(paths),
            Fault::Mend(paths) => self.0.retain(|path| !paths.contains(path)),
            Fault::Heal => self.0.clear(),
            _ => return false,
        }
        was_cut && self.0.is_empty()
    }

    /// Cuts all paths between the groups. Unlisted nodes form one more group.
    fn partition(&mut self, groups: &[Vec<NodeNo>], nodes: impl Iterator<Item = NodeNo>) {
        let sides: Vec<_> = nodes
            .map(|node| (node, groups.iter().position(|group| group.contains(&node))))
            .collect();
        for &(from, from_side) in &sides {
            for &(to, to_side) in &sides {
                if from_side != to_side {
                    self.0.insert((Site::Node(from), Site::Node(to)));
                }
            }
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns true if the path between two nodes is cut in at least one direction.
    #[must_use]
    pub fn disconnects(&self, a: NodeNo, b: NodeNo) -> bool {
        let (a, b) = (Site::Node(a), Site::Node(b));
        self.0.contains(&(a, b)) || self.0.contains(&(b, a))
    }

    /// Returns true if `nodes` fall into groups between which no traffic flows in either direction.
    pub fn separates(&self, nodes: impl Iterator<Item = NodeNo>) -> bool {
        let mut unreached: Vec<Site> = nodes.map(Site::Node).collect();
        let mut frontier = Vec::from_iter(unreached.pop());
        while let Some(site) = frontier.pop() {
            let is_linked = |other: &mut Site| {
                !self.0.contains(&(site, *other)) || !self.0.contains(&(*other, site))
            };
            frontier.extend(unreached.extract_if(.., is_linked));
        }
        !unreached.is_empty()
    }

    pub(super) fn paths(&self) -> &BTreeSet<(Site, Site)> {
        &self.0
    }
}

pub(super) type PathSet = BTreeSet<(Site, Site)>;

/// The sides of a partition, smallest first.
#[derive(Debug, Clone)]
pub(super) struct PartitionSides(Arc<[Vec<Site>]>);

impl PartitionSides {
    /// Returns `None` unless `cut` consists of exactly the paths between some groups. The clients
    /// belong to no side if they can reach every node.
    pub(super) fn of(cut: &PathSet, directory: &NodeDirectory) -> Option<PartitionSides> {
        let mut sites: BTreeSet<Site> = directory.all().map(Site::Node).collect();
        sites.extend(cut.iter().flat_map(|&(from, to)| [from, to]));

        let mut sides = Vec::new();
        for PathGroup { from, to } in group_paths(cut) {
            if from.len() + to.len() != sites.len() {
                return None;
            }
            sides.push(from);
        }
        if sides.iter().map(Vec::len).sum::<usize>() != sites.len() {
            return None;
        }
        sides.shared_sort_by_key(|side| (side.len(), side[0]));
        Some(PartitionSides(sides.into()))
    }

    pub(super) fn groups(&self) -> &[Vec<Site>] {
        &self.0
    }
}

/// The paths from each site of one group to each site of another.
pub(super) struct PathGroup {
    pub(super) from: Vec<Site>,
    pub(super) to: Vec<Site>,
}

/// Returns the groups of the paths that are listed in both directions, and those of the others.
pub(super) fn group_by_direction(paths: &PathSet) -> (Vec<PathGroup>, Vec<PathGroup>) {
    let (mut two_way, one_way): (PathSet, PathSet) =
        paths.iter().partition(|&&(from, to)| paths.contains(&(to, from)));

    // Greedily take the sites with the most peers. Their group covers both directions, so remove all
    // their paths before grouping again.
    let mut groups = Vec::new();
    while let Some(group) = group_paths(&two_way).into_iter().next() {
        two_way.retain(|(from, to)| !group.from.contains(from) && !group.from.contains(to));
        groups.push(group);
    }
    (groups, group_paths(&one_way))
}

/// Groups the sources that have the same destinations. The most destinations come first.
fn group_paths(paths: &PathSet) -> Vec<PathGroup> {
    let mut destinations: BTreeMap<Site, Vec<Site>> = BTreeMap::new();
    for &(from, to) in paths {
        destinations.entry(from).or_default().push(to);
    }
    let mut sources: BTreeMap<Vec<Site>, Vec<Site>> = BTreeMap::new();
    for (from, to) in destinations {
        sources.entry(to).or_default().push(from);
    }

    let mut groups: Vec<PathGroup> =
        sources.into_iter().map(|(to, from)| PathGroup { from, to }).collect();
    groups.shared_sort_by_key(|path_group| {
        (std::cmp::Reverse(path_group.to.len()), path_group.from[0])
    });
    groups
}
