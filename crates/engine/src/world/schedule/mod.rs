//! Fault schedules, which are generated before a run and executed by a
//! [`Stage`](crate::stage::Stage).
//!
//! [`flap()`], [`swizzle()`] and [`RandomPartitions`] generate recurring partitions. They only
//! restore paths that they cut themselves, so existing cuts are not affected. [`FaultPattern`]
//! yields the faults of a pattern lazily.

mod flap;
mod pattern;
mod random;
mod swizzle;

use std::collections::{BTreeSet, VecDeque};

pub use flap::{Flap, flap};
pub use pattern::FaultPattern;
pub use random::{RandomCuts, RandomPartitions};
pub use swizzle::swizzle;

use crate::network::graph::Paths;
use crate::network::{NodeNo, Site};
use crate::world::{Fault, Program, World};
use sim_store::time::Time;

/// The error returned when a partition pattern has a zero interval and would never advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the interval between partitions must be greater than zero")]
pub struct ZeroIntervalError;

/// A directed path between two nodes.
pub type NodePath = (NodeNo, NodeNo);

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
        self.next().filter(|at| *at <= now)?;
        self.faults.pop_front()
    }

    /// Retains the faults that satisfy a predicate, which also receives each fault's original
    /// index.
    pub fn retain(&mut self, mut keeps: impl FnMut(usize, &(Time, Fault)) -> bool) {
        let mut number = 0;
        self.faults.retain(|fault| {
            number += 1;
            keeps(number - 1, fault)
        });
    }

    fn change(&mut self, at: Time, paths: impl IntoIterator<Item = NodePath>, cut: bool) {
        let paths: Vec<(Site, Site)> =
            paths.into_iter().map(|(from, to)| (from.into(), to.into())).collect();
        if !paths.is_empty() {
            self.add(at, if cut { Fault::Cut(paths) } else { Fault::Mend(paths) });
        }
    }
}

impl Extend<(Time, Fault)> for Schedule {
    fn extend<T: IntoIterator<Item = (Time, Fault)>>(&mut self, faults: T) {
        faults.into_iter().for_each(|(at, fault)| self.add(at, fault));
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
    pub begin: Time,
    pub nodes: u32,
    /// The paths that are already cut, which the pattern leaves unchanged.
    pub cut: BTreeSet<NodePath>,
}

impl NetworkBaseline {
    /// Captures the current state of a world.
    #[must_use]
    pub fn of<P: Program>(world: &World<P>) -> NetworkBaseline {
        NetworkBaseline::on(world.graph(), world.node_count(), world.now())
    }

    /// Captures the state of a network at time `begin`.
    #[must_use]
    pub fn on(paths: &Paths, nodes: usize, begin: Time) -> NetworkBaseline {
        let cut = paths.impaired().filter(|(_, _, path)| path.cut);
        let cut = cut.filter_map(|(from, to, _)| Some((from.node()?, to.node()?))).collect();
        NetworkBaseline { begin, nodes: nodes as u32, cut }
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
    pub fn between(&self, groups: &[Vec<NodeNo>]) -> Vec<NodePath> {
        let group_of = self.group_of(groups);
        let paths = self.all().flat_map(|from| self.all().map(move |to| (from, to)));
        let apart = |&(from, to): &NodePath| group_of[from.index()] != group_of[to.index()];
        paths.filter(apart).filter(|path| !self.cut.contains(path)).collect()
    }

    /// Returns the open paths to and from the given nodes.
    #[must_use]
    pub fn around(&self, nodes: &[NodeNo]) -> BTreeSet<NodePath> {
        let around = |&node: &NodeNo| {
            let others = self.all().filter(move |other| *other != node);
            others.flat_map(move |other| [(node, other), (other, node)])
        };
        nodes.iter().flat_map(around).filter(|path| !self.cut.contains(path)).collect()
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
