//! Finds the failovers, moves and new replicas after which a cluster survives some losses.
//!
//! The search is greedy. It takes the least disruptive move that brings the cluster closer to that
//! goal, so it can miss a solution that needs a step back.

use std::collections::BTreeMap;

use crate::domains::{DomainKind, FailureDomain};
use crate::placement::{Layout, Member, ShardLayout, Shortage};
use sim_core::majority;
use sim_engine::NodeNo;

/// A cluster that needs more replicas moved or added than this needs a new design instead.
const PLACED_REPLICAS_MAX: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Move {
    /// A manual failover to this replica.
    Promote(NodeNo),
    /// The replica moves to the host and the zone that `beside` has now.
    MoveReplica {
        replica: NodeNo,
        beside: NodeNo,
    },
    AddReplica {
        master: NodeNo,
        beside: NodeNo,
    },
}

/// A layout with the moves so far.
#[derive(Clone)]
struct MovedLayout {
    layout: Layout,
    /// For each moved or added replica, the node whose original place it has.
    places: BTreeMap<NodeNo, NodeNo>,
}

impl Layout {
    /// Returns moves with which the cluster survives the loss of each of `required`, and still that of
    /// any of `all` that it survives now. Returns `None` if it finds none, or if none are needed.
    #[must_use]
    pub fn moves_to_survive(
        &self,
        required: &[FailureDomain],
        all: &[FailureDomain],
    ) -> Option<Vec<Move>> {
        let mut state = MovedLayout { layout: self.clone(), places: BTreeMap::new() };
        let kept = Vec::from_iter(all.iter().filter(|domain| state.deficit(domain) == 0));

        let mut moves = Vec::new();
        while let Some(fatal) = required.iter().find(|domain| state.deficit(domain) > 0) {
            let (step, next) = state.first_improvement(fatal, required, &kept, all)?;
            if next.places.len() > PLACED_REPLICAS_MAX {
                return None;
            }
            moves.push(step);
            state = next;
        }
        (!moves.is_empty()).then_some(moves)
    }
}

impl MovedLayout {
    fn is_in(&self, node: NodeNo, domain: &FailureDomain) -> bool {
        let place = match domain.unit {
            DomainKind::Node => &node,
            DomainKind::Host | DomainKind::Zone => self.places.get(&node).unwrap_or(&node),
        };
        domain.nodes.binary_search(place).is_ok()
    }

    /// Returns the number of nodes and votes that the cluster lacks without `domain`.
    fn deficit(&self, domain: &FailureDomain) -> usize {
        let is_lost = |node| self.is_in(node, domain);
        let missing_nodes = self.layout.0.iter().map(|shard| match shard.shortage(is_lost) {
            None => 0,
            Some(Shortage::TooFewReplicas(missing)) => missing,
            Some(_) => 1 + shard.0[0].required_replicas,
        });
        missing_nodes.sum::<usize>() + self.layout.missing_votes(is_lost)
    }

    /// Returns the first move that reduces the deficit of `fatal` and that of all of `required`,
    /// without giving one to any of `kept`.
    fn first_improvement(
        &self,
        fatal: &FailureDomain,
        required: &[FailureDomain],
        kept: &[&FailureDomain],
        all: &[FailureDomain],
    ) -> Option<(Move, MovedLayout)> {
        let deficit = self.deficit(fatal);
        for (shard, step) in self.candidates(fatal, all) {
            let next = self.after(shard, step);
            if next.deficit(fatal) >= deficit {
                continue;
            }

            // Only the domains of this shard's nodes can have changed.
            let has_member = |state: &MovedLayout, domain: &FailureDomain| {
                state.layout.0[shard].0.iter().any(|member| state.is_in(member.node, domain))
            };
            let is_affected =
                |domain: &&FailureDomain| has_member(self, domain) || has_member(&next, domain);
            let total = |state: &MovedLayout| -> usize {
                required.iter().filter(is_affected).map(|domain| state.deficit(domain)).sum()
            };
            let mut affected = kept.iter().copied().filter(is_affected);
            if total(&next) < total(self) && affected.all(|domain| next.deficit(domain) == 0) {
                return Some((step, next));
            }
        }
        None
    }

    /// Returns the moves that may help without `fatal`, least disruptive first, each with its shard.
    fn candidates(&self, fatal: &FailureDomain, all: &[FailureDomain]) -> Vec<(usize, Move)> {
        let is_lost = |node| self.is_in(node, fatal);
        let is_unmoved = |member: &&Member| !self.places.contains_key(&member.node);
        let shards = || self.layout.0.iter().enumerate();
        let mut moves = Vec::new();

        // No failover helps if every loss of a master is one too many.
        let tolerates_a_loss = majority(self.layout.0.len()) < self.layout.0.len();
        if tolerates_a_loss && self.layout.missing_votes(is_lost) > 0 {
            for (index, ShardLayout(members)) in shards().filter(|(_, it)| is_lost(it.master())) {
                let eligible = members.iter().filter(is_unmoved).filter(|it| !it.nofailover);
                let survivors = eligible.filter(|replica| !is_lost(replica.node));
                moves.extend(survivors.map(|replica| (index, Move::Promote(replica.node))));
            }
        }

        let Some((index, shard)) = shards().find(|(_, shard)| shard.shortage(is_lost).is_some())
        else {
            return moves;
        };
        let places = self.places_by_load(fatal, all);
        for replica in shard.0[1..].iter().filter(is_unmoved).map(|member| member.node) {
            moves.extend(
                places.iter().map(|&beside| (index, Move::MoveReplica { replica, beside })),
            );
        }
        let master = shard.master();
        moves.extend(places.iter().map(|&beside| (index, Move::AddReplica { master, beside })));
        moves
    }

    /// Returns a node of each host or zone outside `fatal`, starting with those that have the fewest.
    fn places_by_load(&self, fatal: &FailureDomain, all: &[FailureDomain]) -> Vec<NodeNo> {
        let members = self.layout.0.iter().flat_map(|shard| &shard.0);
        let mut places = Vec::new();
        for domain in all.iter().filter(|domain| domain.unit != DomainKind::Node) {
            let load = members.clone().filter(|member| self.is_in(member.node, domain)).count();
            let outside = domain.nodes.iter().find(|node| !fatal.nodes.contains(node));
            places.extend(outside.map(|&node| (load, node)));
        }
        places.sort_by_key(|&(load, _)| load);
        places.into_iter().map(|(_, node)| node).collect()
    }

    fn after(&self, shard: usize, step: Move) -> MovedLayout {
        let mut next = self.clone();
        let members = &mut next.layout.0[shard].0;
        match step {
            Move::Promote(replica) => {
                let position = members.iter().position(|member| member.node == replica);
                members.swap(0, position.expect("a shard promotes its own replica"));
            }
            Move::MoveReplica { replica, beside } => {
                next.places.insert(replica, beside);
            }
            Move::AddReplica { beside, .. } => {
                // No node of a plan has so high a number.
                let node = NodeNo(u32::MAX - self.places.len() as u32);
                members.push(Member { node, nofailover: false, ..members[0] });
                next.places.insert(node, beside);
            }
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the moves for shards whose members are on these hosts. Nodes are numbered in that order.
    fn moves(shards: &[&[u32]]) -> Option<Vec<Move>> {
        let mut hosts: BTreeMap<u32, Vec<NodeNo>> = BTreeMap::new();
        let mut numbers = (0..).map(NodeNo);
        let mut layout = Layout(Vec::new());
        for shard in shards {
            let mut members = Vec::new();
            for (&host, node) in shard.iter().zip(numbers.by_ref()) {
                hosts.entry(host).or_default().push(node);
                members.push(Member { node, nofailover: false, required_replicas: 0 });
            }
            layout.0.push(ShardLayout(members));
        }
        let domain = |nodes| FailureDomain { unit: DomainKind::Host, name: String::new(), nodes };
        let hosts = Vec::from_iter(hosts.into_values().map(domain));
        layout.moves_to_survive(&hosts, &hosts)
    }

    #[test]
    fn each_weakness_gets_the_least_disruptive_move() {
        assert_eq!(moves(&[&[0, 1], &[1, 2], &[2, 0]]), None);
        assert_eq!(moves(&[&[0, 1], &[0, 2], &[1, 2]]), Some(vec![Move::Promote(NodeNo(3))]));
        assert_eq!(
            moves(&[&[0, 0], &[1, 2], &[2, 0]]),
            Some(vec![Move::MoveReplica { replica: NodeNo(1), beside: NodeNo(2) }])
        );
        assert_eq!(
            moves(&[&[0], &[1, 2], &[2, 0]]),
            Some(vec![Move::AddReplica { master: NodeNo(0), beside: NodeNo(1) }])
        );
    }

    #[test]
    fn no_move_makes_two_hosts_safe() {
        assert_eq!(moves(&[&[0, 1], &[0, 1], &[1, 0]]), None);
    }
}
