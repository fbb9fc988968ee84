//! Describes cuts and repairs by the groups that they separate, rather than path by path.

use std::collections::BTreeSet;

use crate::trace::cuts::{Cuts, PartitionSides, PathGroup, PathSet, group_by_direction};
use crate::trace::format::{join, verb};
use crate::trace::formatter::EventFormatter;
use sim_engine::{Fault, NodeNo, Site};

/// A side with more nodes than this is called "the others", if it is the largest.
const NAMED_MAX: usize = 4;
/// Of a group with more nodes than this, only the first is named.
const LISTED_MAX: usize = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::trace) enum PathChange {
    Cut,
    Restored,
}

impl PathChange {
    pub(in crate::trace) fn of(fault: &Fault) -> Option<PathChange> {
        match fault {
            Fault::Partition(_) | Fault::Cut(_) => Some(PathChange::Cut),
            Fault::Mend(_) | Fault::Heal => Some(PathChange::Restored),
            _ => None,
        }
    }
}

impl EventFormatter<'_> {
    /// Describes simultaneous cuts. `result` is the partition that all cuts so far add up to.
    pub(super) fn describe_cuts(
        &self,
        faults: &[Fault],
        result: Option<&PartitionSides>,
    ) -> String {
        let mut cuts = Cuts::default();
        for fault in faults {
            cuts.apply(fault, self.roster.all());
        }
        match result.cloned().or_else(|| PartitionSides::of(cuts.paths(), self.roster)) {
            Some(sides) => format!("the network is partitioned: {}", self.describe_sides(&sides)),
            None => self.describe_paths(cuts.paths(), PathChange::Cut),
        }
    }

    /// Describes PFAIL flags if they all cross a partition, and in both directions.
    pub(in crate::trace) fn describe_partition_flags(
        sides: &PartitionSides,
        pairs: &[(NodeNo, NodeNo)],
    ) -> Option<&'static str> {
        let [first, _] = sides.groups() else { return None };
        let is_in_first = |node| first.binary_search(&Site::Node(node)).is_ok();
        let directions: BTreeSet<_> =
            pairs.iter().map(|&(node, peer)| (is_in_first(node), is_in_first(peer))).collect();
        if directions != BTreeSet::from([(true, false), (false, true)]) {
            return None;
        }
        Some("each side flags the other as PFAIL")
    }

    /// Describes simultaneous repairs. `result` is the partition that remains.
    pub(super) fn describe_repairs(
        &self,
        faults: &[Fault],
        result: Option<&PartitionSides>,
    ) -> String {
        let mut paths = PathSet::new();
        for fault in faults {
            let Fault::Mend(restored) = fault else { return "the network is healed".to_owned() };
            paths.extend(restored);
        }
        let text = self.describe_paths(&paths, PathChange::Restored);
        match result {
            Some(sides) => format!("{text}; still partitioned: {}", self.describe_sides(sides)),
            None => text,
        }
    }

    fn describe_sides(&self, sides: &PartitionSides) -> String {
        let sides = sides.groups();
        let mut names: Vec<String> = sides.iter().map(|side| self.list_sites(side)).collect();
        if let [.., second, largest] = sides
            && largest.len() > second.len().max(NAMED_MAX)
        {
            let name = match (second.as_slice(), largest.contains(&Site::Clients)) {
                (_, true) => "the other nodes and the clients",
                ([Site::Clients], _) if sides.len() == 2 => "all nodes",
                _ => "the others",
            };
            names[sides.len() - 1] = name.to_owned();
        }
        names.join(" | ")
    }

    /// Describes the paths that were cut or restored: first those in both directions, then the
    /// rest.
    fn describe_paths(&self, paths: &PathSet, change: PathChange) -> String {
        let (two_way, one_way) = group_by_direction(paths);
        let mut clauses =
            Vec::from_iter(two_way.iter().map(|group| self.describe_two_way_paths(group, change)));

        let state = if change == PathChange::Cut { "cut" } else { "restored" };
        for PathGroup { from, to } in one_way {
            clauses.push(format!(
                "traffic from {} to {} is {state}",
                self.list_sites(&from),
                self.list_sites(&to)
            ));
        }
        clauses.join("; ")
    }

    fn describe_two_way_paths(&self, path_group: &PathGroup, change: PathChange) -> String {
        let from = self.list_sites(&path_group.from);
        let to = self.list_sites(&path_group.to);
        let is = match path_group.from[0] {
            Site::Node(_) => verb(path_group.from.len(), "is", "are"),
            Site::Clients | Site::Beside(_) => "are",
        };
        match change {
            PathChange::Cut if path_group.to.len() == 1 => {
                format!("{from} and {to} cannot reach each other")
            }
            PathChange::Cut => format!("{from} {is} cut off from {to}"),
            PathChange::Restored => format!("{from} {is} reconnected to {to}"),
        }
    }

    pub(super) fn list_sites(&self, sites: &[Site]) -> String {
        let nodes = sites.iter().filter(|site| matches!(site, Site::Node(_))).count();
        let mut names = Vec::new();
        let mut is_counted = false;
        for &site in sites {
            match site {
                Site::Node(_) if is_counted => {}
                Site::Node(node) if nodes > LISTED_MAX => {
                    names.extend([self.name(node).to_owned(), format!("{} more nodes", nodes - 1)]);
                    is_counted = true;
                }
                Site::Node(node) => names.push(self.name(node).to_owned()),
                Site::Clients => names.push("the clients".to_owned()),
                Site::Beside(node) => names.push(format!("the clients beside {}", self.name(node))),
            }
        }
        join(names, "and")
    }
}
