//! Faults and when they come: made before a run, printed, cut down, and handed to a
//! [`Stage`](crate::stage::Stage).
//!
//! [`flap()`], [`swizzle()`] and [`RandomPartitions`] make schedules of partitions that come and go. They cut
//! only what is not cut already, and mend only what they have cut. [`Turns`] are the faults of a pattern, made
//! one after another.

mod flap;
mod random;
mod swizzle;
mod turns;

use std::collections::{BTreeSet, VecDeque};

pub use flap::{Flap, flap};
pub use random::{RandomCuts, RandomPartitions};
pub use swizzle::swizzle;
pub use turns::Turns;

use crate::network::graph::Paths;
use crate::network::{NodeNo, Site};
use crate::world::{Fault, Program, World};
use sim_store::time::Time;

/// No time lies between two turns of a pattern: it would never get on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("partitions that change again and again after no time at all never end")]
pub struct Endless;

/// A path from one node to another.
pub type Way = (NodeNo, NodeNo);

/// Faults in the order in which they come. Those of one moment keep the order in which they were put in.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Schedule {
    faults: VecDeque<(Time, Fault)>,
}

impl Schedule {
    /// Nothing at all.
    #[must_use]
    pub fn new() -> Schedule {
        Schedule::default()
    }

    /// Puts a fault in.
    pub fn add(&mut self, at: Time, fault: Fault) {
        let behind = self.faults.partition_point(|(other, _)| *other <= at);
        self.faults.insert(behind, (at, fault));
    }

    /// The faults and their times.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &(Time, Fault)> + ExactSizeIterator {
        self.faults.iter()
    }

    /// How many faults there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.faults.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.faults.is_empty()
    }

    /// When the first fault comes.
    #[must_use]
    #[inline]
    pub fn next(&self) -> Option<Time> {
        self.faults.front().map(|(at, _)| *at)
    }

    /// Takes the first fault out if it comes at this time at the latest.
    pub fn take_due(&mut self, now: Time) -> Option<(Time, Fault)> {
        self.next().filter(|at| *at <= now)?;
        self.faults.pop_front()
    }

    /// Keeps only some of the faults; what counts is their number from the front and what they are.
    pub fn retain(&mut self, mut keeps: impl FnMut(usize, &(Time, Fault)) -> bool) {
        let mut number = 0;
        self.faults.retain(|fault| {
            number += 1;
            keeps(number - 1, fault)
        });
    }

    fn change(&mut self, at: Time, ways: impl IntoIterator<Item = Way>, cut: bool) {
        let ways: Vec<(Site, Site)> =
            ways.into_iter().map(|(from, to)| (from.into(), to.into())).collect();
        if !ways.is_empty() {
            self.add(at, if cut { Fault::Cut(ways) } else { Fault::Mend(ways) });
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

/// What a pattern of partitions starts from.
#[derive(Debug, Clone)]
pub struct Ground {
    /// When it begins.
    pub begin: Time,
    /// How many nodes there are.
    pub nodes: u32,
    /// What is cut already. It stays so.
    pub cut: BTreeSet<Way>,
}

impl Ground {
    /// A world as it is now.
    #[must_use]
    pub fn of<P: Program>(world: &World<P>) -> Ground {
        Ground::on(world.graph(), world.node_count(), world.now())
    }

    /// A network of so many nodes, at the time `begin`.
    #[must_use]
    pub fn on(paths: &Paths, nodes: usize, begin: Time) -> Ground {
        let cut = paths.impaired().filter(|(_, _, path)| path.cut);
        let cut = cut.filter_map(|(from, to, _)| Some((from.node()?, to.node()?))).collect();
        Ground { begin, nodes: nodes as u32, cut }
    }

    fn all(&self) -> impl Iterator<Item = NodeNo> + use<> {
        (0..self.nodes).map(NodeNo)
    }

    /// The number of each node's group. Nodes that are in none are one more group.
    #[must_use]
    pub fn group_of(&self, groups: &[Vec<NodeNo>]) -> Vec<usize> {
        let mut group_of = vec![groups.len(); self.nodes as usize];
        for (number, group) in groups.iter().enumerate() {
            for node in group {
                if let Some(its) = group_of.get_mut(node.index()) {
                    *its = number;
                }
            }
        }
        group_of
    }

    /// All ways between nodes of different groups that are open.
    #[must_use]
    pub fn between(&self, groups: &[Vec<NodeNo>]) -> Vec<Way> {
        let group_of = self.group_of(groups);
        let ways = self.all().flat_map(|from| self.all().map(move |to| (from, to)));
        let apart = |&(from, to): &Way| group_of[from.index()] != group_of[to.index()];
        ways.filter(apart).filter(|way| !self.cut.contains(way)).collect()
    }

    /// All open ways from and to some nodes.
    #[must_use]
    pub fn around(&self, nodes: &[NodeNo]) -> BTreeSet<Way> {
        let around = |&node: &NodeNo| {
            let others = self.all().filter(move |other| *other != node);
            others.flat_map(move |other| [(node, other), (other, node)])
        };
        nodes.iter().flat_map(around).filter(|way| !self.cut.contains(way)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_come_in_the_order_of_their_times_and_then_of_their_putting_in() {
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
