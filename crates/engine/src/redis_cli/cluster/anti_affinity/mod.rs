//! Anti-affinity optimisation, which places replicas on different hosts from their master and from
//! each other (cli §5.5).
//!
//! The search swaps replicas at random and keeps any swap that does not raise the cost. If all
//! nodes are on the same host, the search only shuffles the replicas. Up to 500 swaps are tried per
//! node, so [`ReplicaAssignment`] updates the cost incrementally.

mod layout;

use super::{CliTerms, ClusterManager, Host, MemberIx};
use layout::{ReplicaAssignment, SAME_HOST_AS_MASTER_COST};

const SWAPS_PER_NODE: usize = 500;

impl<H: Host> ClusterManager<'_, H> {
    /// Reassigns replicas to reduce the anti-affinity cost, unless the cost is already zero.
    pub(super) fn optimize_anti_affinity(&mut self) {
        let mut assignment = self.layout();
        if assignment.cost() == 0 {
            return;
        }

        let CliTerms { master, replicas, .. } = self.terms;
        self.info(format_args!(">>> Trying to optimize {replicas} allocation for anti-affinity\n"));
        self.host.seed_rng();
        for _ in 0..SWAPS_PER_NODE * self.nodes.len() {
            let found_pair = self.try_swap(&mut assignment);
            if !found_pair || assignment.cost() == 0 {
                break;
            }
        }
        for node in self.all_members() {
            self[node].master = assignment.master(node.0);
        }

        if assignment.cost() == 0 {
            self.success("[OK] Perfect anti-affinity obtained!\n");
        } else if assignment.cost() >= SAME_HOST_AS_MASTER_COST {
            self.warn(format_args!(
                "[WARNING] Some {replicas} are in the same host as their {master}\n"
            ));
        } else {
            self.warn(format_args!(
                "[WARNING] Some {replicas} of the same {master} are in the same host\n"
            ));
        }
    }

    fn layout(&self) -> ReplicaAssignment {
        let hosts = self.nodes_by_host();
        let hosts = hosts.iter().map(|nodes| nodes.iter().map(|&MemberIx(node)| node).collect());
        ReplicaAssignment::new(
            hosts.collect(),
            self.nodes.iter().map(|node| (&node.name, node.master.as_ref())),
        )
    }

    /// Picks a badly placed replica and a second replica at random, and swaps their masters. The
    /// swap is undone if it raises the cost. Returns false if there is no pair to swap.
    fn try_swap(&mut self, assignment: &mut ReplicaAssignment) -> bool {
        let Some(first) = self.random_index(assignment.count_offenders()) else { return false };
        let first = assignment.offender(first);
        let Some(second) = self.random_index(assignment.replicas().len() - 1) else { return false };
        let second = assignment.other_replica(first, second);
        assignment.swap_unless_worse(first, second);
        true
    }

    /// Returns a random index below `count`, or `None` if `count` is zero.
    fn random_index(&mut self, count: usize) -> Option<usize> {
        let count = u32::try_from(count).ok().filter(|&count| count > 0)?;
        Some(self.host.random_below(count) as usize)
    }
}
