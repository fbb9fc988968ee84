//! Random overlapping partitions.
//!
//! Each node has its own random stream. At random intervals, a node picks a group of nodes, and
//! each member of the group then blocks every node outside the group. Each block has its own
//! duration, so a partition starts all at once and heals gradually. Two nodes are disconnected as
//! long as either one blocks the other.

use std::collections::{BTreeMap, BTreeSet};

use crate::network::NodeNo;
use crate::world::Fault;
use crate::world::schedule::{NetworkBaseline, NodePath, PathFault, Schedule, ZeroIntervalError};
use sim_core::{SmallRngStream, Span, Time};

/// The parameters of a random partition pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RandomPartitions {
    /// The mean interval between partitions across the whole cluster.
    pub mean_interval: Span,
    /// The minimum and maximum duration of a block between two nodes.
    pub duration: (Span, Span),
    /// The time at which the pattern ends and all of its cuts are restored.
    pub until: Time,
}

impl RandomPartitions {
    #[cfg(test)]
    fn schedule(
        self,
        baseline: &NetworkBaseline,
        rng: impl Fn(NodeNo) -> SmallRngStream,
    ) -> Result<Schedule, ZeroIntervalError> {
        self.generate(baseline, rng).map(Iterator::collect)
    }

    /// Generates the faults lazily, using a separate random stream for each node.
    ///
    /// # Errors
    /// Returns an error if `every` is zero.
    pub fn generate(
        self,
        baseline: &NetworkBaseline,
        rng: impl Fn(NodeNo) -> SmallRngStream,
    ) -> Result<RandomCuts, ZeroIntervalError> {
        if self.mean_interval == Span::ZERO {
            return Err(ZeroIntervalError);
        }

        let mut nodes = Vec::with_capacity(baseline.nodes as usize);
        for node in baseline.all() {
            let mut node_rng = rng(node);
            let next_partition = baseline.start + self.sample_delay(baseline.nodes, &mut node_rng);
            nodes.push(PartitionInitiator { next_partition, rng: node_rng });
        }

        let state =
            PartitionState { params: self, count: baseline.nodes, nodes, blocked: BTreeMap::new() };
        Ok(RandomCuts {
            state,
            cut: baseline.cut.clone(),
            now: baseline.start,
            ready: Schedule::new(),
            is_finished: false,
        })
    }

    /// Samples the delay until a node starts its next partition. The delay is scaled so that the
    /// mean interval between partitions across the whole cluster is `every`.
    fn sample_delay(self, nodes: u32, rng: &mut SmallRngStream) -> Span {
        let mean = self.mean_interval.0.saturating_mul(u64::from(nodes));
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
    is_finished: bool,
}

impl RandomCuts {
    /// Advances to the next instant at which paths may change, and queues its faults.
    fn advance(&mut self) {
        if self.now >= self.state.params.until {
            let still_cut = self.state.expire_blocks(Time(u64::MAX));
            self.queue_fault(Fault::heal_paths, still_cut);
            self.is_finished = true;
            return;
        }

        self.now = self.state.next_change();
        let reopened = self.state.expire_blocks(self.now);
        self.queue_fault(Fault::heal_paths, reopened);
        let newly_cut = self.state.start_due_partitions(self.now);
        self.queue_fault(Fault::Cut, newly_cut);
    }

    fn queue_fault(&mut self, fault: PathFault, paths: Vec<NodePath>) {
        let changed = paths.into_iter().filter(|path| !self.cut.contains(path));
        self.ready.add_on_paths(self.now, fault, changed);
    }
}

impl Iterator for RandomCuts {
    type Item = (Time, Fault);

    fn next(&mut self) -> Option<(Time, Fault)> {
        while self.ready.is_empty() && !self.is_finished {
            self.advance();
        }
        self.ready.take_due(self.now)
    }
}

#[derive(Debug, Clone)]
struct PartitionState {
    params: RandomPartitions,
    count: u32,
    nodes: Vec<PartitionInitiator>,
    /// The expiry time of each `(blocker, blocked)` pair.
    blocked: BTreeMap<NodePath, Time>,
}

#[derive(Debug, Clone)]
struct PartitionInitiator {
    next_partition: Time,
    rng: SmallRngStream,
}

impl PartitionState {
    /// Returns the time of the next change: either a partition starting or a block expiring.
    fn next_change(&self) -> Time {
        let starts = self.nodes.iter().map(|node| node.next_partition);
        let expiries = self.blocked.values().copied();
        starts.chain(expiries).fold(self.params.until, Time::min)
    }

    /// Returns true if either node blocks the other.
    fn are_separated(&self, a: NodeNo, b: NodeNo) -> bool {
        self.blocked.contains_key(&(a, b)) || self.blocked.contains_key(&(b, a))
    }

    /// Starts the partitions that are due and returns the newly cut paths.
    fn start_due_partitions(&mut self, now: Time) -> Vec<NodePath> {
        let mut newly_cut = Vec::new();
        for node in (0..self.count).map(NodeNo) {
            let initiator = &mut self.nodes[node.index()];
            if initiator.next_partition > now {
                continue;
            }

            let mut rng = initiator.rng.clone();
            initiator.next_partition += self.params.sample_delay(self.count, &mut rng);
            self.start_partition(now, node, &mut rng, &mut newly_cut);
            self.nodes[node.index()].rng = rng;
        }
        newly_cut
    }

    /// Starts a partition between a random side around `initiator` and all other nodes. A new block
    /// replaces any existing block between the same nodes.
    ///
    /// A block cuts both directions until it expires. Paths that were open are added to
    /// `newly_cut`.
    fn start_partition(
        &mut self,
        now: Time,
        initiator: NodeNo,
        rng: &mut SmallRngStream,
        newly_cut: &mut Vec<NodePath>,
    ) {
        let Some(side) = self.choose_side(initiator, rng) else { return };

        // Only the members that the initiator can reach take part in the blocking.
        let mut blockers = side.clone();
        blockers.retain(|&member| !self.are_separated(initiator, member));

        let (shortest, longest) = self.params.duration;
        for blocker in blockers {
            for outsider in (0..self.count).map(NodeNo).filter(|node| !side.contains(node)) {
                let expiry = now + rng.span(shortest, longest);
                if expiry == now {
                    continue;
                }

                if !self.are_separated(blocker, outsider) {
                    newly_cut.extend([(blocker, outsider), (outsider, blocker)]);
                }
                self.blocked.insert((blocker, outsider), expiry);
            }
        }
    }

    /// Returns a random proper subset of the peers that `initiator` does not block, followed by the
    /// initiator itself. Returns `None` if it starts no partition this time.
    fn choose_side(&self, initiator: NodeNo, rng: &mut SmallRngStream) -> Option<Vec<NodeNo>> {
        let mut side: Vec<NodeNo> = (0..self.count)
            .map(NodeNo)
            .filter(|&peer| peer != initiator && !self.blocked.contains_key(&(initiator, peer)))
            .collect();
        let candidates = side.len() as u32;

        // A node that already blocks many peers is less likely to start another partition.
        if candidates == 0 || rng.below(self.count) > candidates {
            return None;
        }

        let peers_to_keep = rng.below((candidates - 1).max(1)) as usize;
        while side.len() > peers_to_keep {
            let index = rng.below(side.len() as u32);
            side.remove(index as usize);
        }

        side.push(initiator);
        Some(side)
    }

    /// Removes expired blocks and returns the paths that have reopened.
    fn expire_blocks(&mut self, now: Time) -> Vec<NodePath> {
        let mut pairs = Vec::new();
        for (&(blocker, target), &expiry) in &self.blocked {
            if expiry <= now {
                pairs.push((blocker.min(target), blocker.max(target)));
            }
        }
        pairs.sort_unstable();
        pairs.dedup();
        self.blocked.retain(|_, expiry| *expiry > now);

        // A pair stays disconnected while the block in the other direction lasts.
        pairs.retain(|&(a, b)| !self.are_separated(a, b));
        pairs.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::{RngPurpose, Seed};

    #[test]
    fn all_cuts_are_restored_at_the_end() {
        let baseline = NetworkBaseline { start: Time(0), nodes: 6, cut: BTreeSet::new() };
        let until = Time::ZERO + Span::secs(600);
        let duration = (Span::ZERO, Span::secs(20));
        let partitions = RandomPartitions { mean_interval: Span::secs(20), duration, until };
        let rng = |node: NodeNo| Seed(1).small_stream(RngPurpose::Schedule, node.0.into(), 0);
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
