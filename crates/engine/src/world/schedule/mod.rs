//! Fault schedules, which are generated before a run and executed by a
//! [`Simulation`](crate::simulation::Simulation).
//!
//! [`flap()`], [`swizzle()`] and [`RandomPartitions`] generate recurring partitions. They only
//! restore paths that they cut themselves, so existing cuts are not affected. [`FaultPattern`]
//! yields the faults of a pattern lazily.

mod flap;
mod pattern;
pub(crate) mod random;
mod swizzle;

use std::collections::{BTreeSet, VecDeque};

pub use flap::{Flap, flap};
pub use pattern::FaultPattern;
pub use random::RandomPartitions;
pub use swizzle::swizzle;

use crate::network::graph::Paths;
use crate::network::{NodeNo, Site};
use crate::world::{Fault, Program, World};
use sim_core::Time;

/// The error returned when a partition pattern has a zero interval and would never advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the interval between partitions must be greater than zero")]
pub struct ZeroIntervalError;

/// A directed path between two nodes.
pub(crate) type NodePath = (NodeNo, NodeNo);

/// The constructor [`Fault::Cut`] or [`Fault::heal_paths`].
type PathFault = fn(Vec<(Site, Site)>) -> Fault;

/// A list of faults sorted by time. Faults at the same time keep their insertion order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Schedule {
    faults: VecDeque<(Time, Fault)>,
}

impl Schedule {
    #[must_use]
    pub fn new() -> Schedule {
        Schedule::default()
    }

    /// Inserts a fault after any others at the same time.
    pub fn add(&mut self, at: Time, fault: Fault) {
        let index = self.faults.partition_point(|(other, _)| *other <= at);
        self.faults.insert(index, (at, fault));
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &(Time, Fault)> + ExactSizeIterator {
        self.faults.iter()
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.faults.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.faults.is_empty()
    }

    /// Returns the time of the first fault.
    #[must_use]
    #[inline]
    pub fn next(&self) -> Option<Time> {
        self.faults.front().map(|(at, _)| *at)
    }

    /// Removes and returns the first fault if it is due by `now`.
    pub fn take_due(&mut self, now: Time) -> Option<(Time, Fault)> {
        if self.next()? > now {
            return None;
        }
        self.faults.pop_front()
    }

    /// Retains the faults that satisfy a predicate, which also receives each fault's original
    /// index.
    #[cfg(test)]
    fn retain(&mut self, mut keeps: impl FnMut(usize, &(Time, Fault)) -> bool) {
        let mut number = 0;
        self.faults.retain(|fault| {
            number += 1;
            keeps(number - 1, fault)
        });
    }

    /// Adds a fault on the given paths, unless there are none.
    fn add_on_paths(
        &mut self,
        at: Time,
        fault: PathFault,
        paths: impl IntoIterator<Item = NodePath>,
    ) {
        let paths: Vec<(Site, Site)> =
            paths.into_iter().map(|(from, to)| (from.into(), to.into())).collect();
        if !paths.is_empty() {
            self.add(at, fault(paths));
        }
    }
}

impl Extend<(Time, Fault)> for Schedule {
    fn extend<T: IntoIterator<Item = (Time, Fault)>>(&mut self, faults: T) {
        for (at, fault) in faults {
            self.add(at, fault);
        }
    }
}

impl FromIterator<(Time, Fault)> for Schedule {
    fn from_iter<T: IntoIterator<Item = (Time, Fault)>>(faults: T) -> Schedule {
        let mut schedule = Schedule::new();
        schedule.extend(faults);
        schedule
    }
}

impl IntoIterator for Schedule {
    type Item = (Time, Fault);
    type IntoIter = std::collections::vec_deque::IntoIter<(Time, Fault)>;

    fn into_iter(self) -> Self::IntoIter {
        self.faults.into_iter()
    }
}

/// The network state at the start of a partition pattern.
#[derive(Debug, Clone)]
pub struct NetworkBaseline {
    pub start: Time,
    pub nodes: u32,
    /// The paths that are already cut, which the pattern leaves unchanged.
    pub cut: BTreeSet<NodePath>,
}

impl NetworkBaseline {
    /// Captures the current state of a world.
    #[must_use]
    pub fn from_world<P: Program>(world: &World<P>) -> NetworkBaseline {
        NetworkBaseline::from_network(world.graph(), world.node_count(), world.now())
    }

    /// Captures the state of a network at time `start`.
    #[must_use]
    pub fn from_network(paths: &Paths, nodes: usize, start: Time) -> NetworkBaseline {
        let cut = paths.impaired().filter(|(_, _, path)| path.cut);
        let cut = cut.filter_map(|(from, to, _)| Some((from.node()?, to.node()?))).collect();
        NetworkBaseline { start, nodes: nodes as u32, cut }
    }

    fn all(&self) -> impl Iterator<Item = NodeNo> + use<> {
        (0..self.nodes).map(NodeNo)
    }

    /// Returns the group index of each node. Unlisted nodes share one extra group.
    #[must_use]
    pub fn group_of(&self, groups: &[Vec<NodeNo>]) -> Vec<usize> {
        let mut group_of = vec![groups.len(); self.nodes as usize];
        for (number, group) in groups.iter().enumerate() {
            for node in group {
                if let Some(entry) = group_of.get_mut(node.index()) {
                    *entry = number;
                }
            }
        }
        group_of
    }

    /// Returns the paths that connect different groups and are not already cut.
    #[must_use]
    pub fn paths_between(&self, groups: &[Vec<NodeNo>]) -> Vec<NodePath> {
        let group_of = self.group_of(groups);
        let mut paths = Vec::new();
        for from in self.all() {
            for to in self.all() {
                let crosses_groups = group_of[from.index()] != group_of[to.index()];
                if crosses_groups && !self.cut.contains(&(from, to)) {
                    paths.push((from, to));
                }
            }
        }
        paths
    }

    /// Returns the open paths to and from the given nodes.
    #[must_use]
    fn paths_around(&self, nodes: &[NodeNo]) -> BTreeSet<NodePath> {
        let mut paths = Vec::new();
        for &node in nodes {
            for other in self.all().filter(|&other| other != node) {
                paths.extend([(node, other), (other, node)]);
            }
        }
        paths.into_iter().filter(|path| !self.cut.contains(path)).collect()
    }

    /// Returns true if a path is already cut. Only paths between nodes are tracked.
    pub(super) fn is_cut(&self, from: Site, to: Site) -> bool {
        match (from, to) {
            (Site::Node(from), Site::Node(to)) => self.cut.contains(&(from, to)),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_ordered_by_time_then_insertion() {
        let kill = |node| Fault::Kill(NodeNo(node));
        let mut schedule: Schedule =
            [(Time(5), kill(0)), (Time(3), kill(1)), (Time(5), kill(2))].into_iter().collect();
        assert_eq!(schedule.next(), Some(Time(3)));
        assert_eq!(schedule.take_due(Time(2)), None);
        assert_eq!(schedule.take_due(Time(3)), Some((Time(3), kill(1))));
        schedule.add(Time(5), kill(3));
        schedule.retain(|number, _| number != 1);
        assert_eq!(
            schedule.into_iter().collect::<Vec<_>>(),
            [(Time(5), kill(0)), (Time(5), kill(3))]
        );
    }
}
