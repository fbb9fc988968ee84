//! Random overlapping partitions.
//!
//! Each node has its own random stream. At random intervals, a node picks a group of nodes, and
//! each member of the group then blocks every node outside the group. Each block has its own
//! duration, so a partition starts all at once and heals gradually. Two nodes are disconnected as
//! long as either one blocks the other.

use std::collections::{BTreeMap, BTreeSet};

use crate::network::NodeNo;
use crate::world::Fault;
use crate::world::schedule::{NetworkBaseline, NodePath, Schedule, ZeroIntervalError};
use sim_store::rng::SmallStream;
use sim_store::time::{Span, Time};

/// The parameters of a random partition pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RandomPartitions {
    /// The mean interval between partitions across the whole cluster.
    pub every: Span,
    /// The minimum and maximum duration of a block between two nodes.
    pub lasts: (Span, Span),
    /// The time at which the pattern ends and all of its cuts are restored.
    pub until: Time,
}

impl RandomPartitions {
    /// Generates the complete schedule, using a separate random stream for each node.
    ///
    /// # Errors
    /// Returns an error if `every` is zero.
    pub fn schedule(
        self,
        baseline: &NetworkBaseline,
        rng: impl Fn(NodeNo) -> SmallStream,
    ) -> Result<Schedule, ZeroIntervalError> {
        self.generate(baseline, rng).map(Iterator::collect)
    }

    /// Returns a lazy iterator over the same faults as [`Self::schedule`].
    ///
    /// # Errors
    /// Returns an error if `every` is zero.
    pub fn generate(
        self,
        baseline: &NetworkBaseline,
        rng: impl Fn(NodeNo) -> SmallStream,
    ) -> Result<RandomCuts, ZeroIntervalError> {
        if self.every == Span::ZERO {
            return Err(ZeroIntervalError);
        }
        let node = |node: NodeNo| {
            let mut rng = rng(node);
            (baseline.begin + self.pause(baseline.nodes, &mut rng), rng)
        };
        let nodes = baseline.all().map(node).collect();
        let state =
            PartitionState { params: self, count: baseline.nodes, nodes, blocked: BTreeMap::new() };
        let (now, cut, ready) = (baseline.begin, baseline.cut.clone(), Schedule::new());
        Ok(RandomCuts { state, cut, now, ready, is_over: false })
    }

    /// Samples the delay until a node starts its next partition. The delay is scaled so that the
    /// mean interval between partitions across the whole cluster is `every`.
    fn pause(self, nodes: u32, rng: &mut SmallStream) -> Span {
        let mean = self.every.0.saturating_mul(u64::from(nodes));
        rng.span(Span::ZERO, Span(mean.saturating_mul(2)))
    }
}

/// A lazy iterator over the faults of [`RandomPartitions`].
#[derive(Debug, Clone)]
pub struct RandomCuts {
    state: PartitionState,
    /// Paths that were cut before the pattern started. The pattern leaves them alone.
    cut: BTreeSet<NodePath>,
    now: Time,
    /// The faults at the current instant that have not been yielded yet.
    ready: Schedule,
    is_over: bool,
}

impl RandomCuts {
    fn change(&mut self, paths: Vec<NodePath>, cut: bool) {
        let changed = paths.into_iter().filter(|path| !self.cut.contains(path));
        self.ready.change(self.now, changed, cut);
    }
}

impl Iterator for RandomCuts {
    type Item = (Time, Fault);

    fn next(&mut self) -> Option<(Time, Fault)> {
        while self.ready.is_empty() && !self.is_over {
            if self.now < self.state.params.until {
                self.now = self.state.next();
                let mended = self.state.expire_blocks(self.now);
                self.change(mended, false);
                let blocked = self.state.block(self.now);
                self.change(blocked, true);
            } else {
                let remaining = self.state.expire_blocks(Time(u64::MAX));
                self.change(remaining, false);
                self.is_over = true;
            }
        }
        self.ready.take_due(self.now)
    }
}

#[derive(Debug, Clone)]
struct PartitionState {
    params: RandomPartitions,
    count: u32,
    /// Each node's next partition time and random stream.
    nodes: Vec<(Time, SmallStream)>,
    /// The expiry time of each `(blocker, blocked)` pair.
    blocked: BTreeMap<NodePath, Time>,
}

impl PartitionState {
    /// Returns the time of the next change: either a partition starting or a block expiring.
    fn next(&self) -> Time {
        let blocks = self.nodes.iter().map(|(at, _)| *at);
        let times = blocks.chain(self.blocked.values().copied());
        times.min().unwrap_or(self.params.until).min(self.params.until)
    }

    /// Returns true if either node blocks the other.
    fn are_apart(&self, a: NodeNo, b: NodeNo) -> bool {
        self.blocked.contains_key(&(a, b)) || self.blocked.contains_key(&(b, a))
    }

    /// Starts the partitions that are due and returns the newly cut paths.
    fn block(&mut self, now: Time) -> Vec<NodePath> {
        let mut fresh = Vec::new();
        for number in 0..self.nodes.len() {
            let (at, rng) = &mut self.nodes[number];
            if *at > now {
                continue;
            }
            *at += self.params.pause(self.count, rng);
            let mut rng = rng.clone();
            self.start_partition(now, NodeNo(number as u32), &mut rng, &mut fresh);
            self.nodes[number].1 = rng;
        }
        fresh
    }

    /// Starts a partition initiated by node `by`.
    ///
    /// The node picks a random proper subset of the peers that it is not already blocking. Those
    /// peers form its side of the partition. The node and its reachable peers on that side then
    /// block all other nodes for a random duration. A new block replaces any existing block between
    /// the same nodes.
    fn start_partition(
        &mut self,
        now: Time,
        by: NodeNo,
        rng: &mut SmallStream,
        fresh: &mut Vec<NodePath>,
    ) {
        let others = (0..self.count).map(NodeNo).filter(|&other| other != by);
        let mut side: Vec<NodeNo> =
            others.filter(|&other| !self.blocked.contains_key(&(by, other))).collect();
        // A node that already blocks many peers is less likely to start another partition.
        if side.is_empty() || rng.below(self.count) > side.len() as u32 {
            return;
        }
        let taken = rng.below((side.len() as u32 - 1).max(1));
        while side.len() > taken as usize {
            let at = rng.below(side.len() as u32);
            side.remove(at as usize);
        }
        let mut members: Vec<NodeNo> =
            side.iter().copied().filter(|&member| !self.are_apart(by, member)).collect();
        side.push(by);
        members.push(by);
        for &member in &members {
            for outsider in (0..self.count).map(NodeNo).filter(|node| !side.contains(node)) {
                let until = now + rng.span(self.params.lasts.0, self.params.lasts.1);
                if until == now {
                    continue;
                }
                if !self.are_apart(member, outsider) {
                    fresh.extend([(member, outsider), (outsider, member)]);
                }
                self.blocked.insert((member, outsider), until);
            }
        }
    }

    /// Removes expired blocks and returns the paths that have reopened.
    fn expire_blocks(&mut self, now: Time) -> Vec<NodePath> {
        let over = self.blocked.iter().filter(|(_, until)| **until <= now);
        let mut over: Vec<NodePath> =
            over.map(|(&(by, target), _)| (by.min(target), by.max(target))).collect();
        over.sort_unstable();
        over.dedup();
        self.blocked.retain(|_, until| *until > now);
        over.retain(|&(a, b)| !self.are_apart(a, b));
        over.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_store::rng::{Purpose, Seed};

    #[test]
    fn all_cuts_are_restored_at_the_end() {
        let baseline = NetworkBaseline { begin: Time(0), nodes: 6, cut: BTreeSet::new() };
        let until = Time::ZERO + Span::secs(600);
        let lasts = (Span::ZERO, Span::secs(20));
        let partitions = RandomPartitions { every: Span::secs(20), lasts, until };
        let rng = |node: NodeNo| Seed(1).small_stream(Purpose::Schedule, node.0.into(), 0);
        let schedule = partitions.schedule(&baseline, rng).unwrap();
        let mut cut = BTreeSet::new();
        for (at, fault) in schedule.iter() {
            assert!(*at <= until);
            match fault {
                Fault::Cut(ways) => ways.iter().for_each(|path| assert!(cut.insert(*path))),
                Fault::Mend(ways) => ways.iter().for_each(|path| assert!(cut.remove(path))),
                other => panic!("{other:?}"),
            }
        }
        assert!(schedule.len() > 20 && cut.is_empty());
    }
}
