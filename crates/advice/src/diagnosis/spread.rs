//! Chooses replicas to promote so that no host has too many masters. This is a bipartite matching
//! of shards to hosts.

use std::collections::BTreeSet;

use crate::diagnosis::Diagnosis;
use sim_scenario::listing::ListedNode;

/// The candidate masters for each shard, and the one currently chosen.
struct MasterPlacement<'p> {
    candidates: Vec<Vec<&'p ListedNode>>,
    chosen: Vec<Option<usize>>,
    max_per_host: usize,
}

/// Returns the replicas to promote so that each host has at most `max_per_host` masters, using as
/// few failovers as possible. Returns `None` if the limit cannot be met or is already met.
pub(super) fn promotions(diagnosis: &Diagnosis, max_per_host: usize) -> Option<Vec<&ListedNode>> {
    let candidates: Vec<Vec<&ListedNode>> = diagnosis
        .shards()
        .map(|master| {
            let replicas = diagnosis.replicas(master.id);
            let replicas = replicas.filter(|node| node.is_up && !node.never_takes_over);
            std::iter::once(master).chain(replicas).collect()
        })
        .collect();
    let chosen = vec![None; candidates.len()];
    let mut placement = MasterPlacement { candidates, chosen, max_per_host };
    for shard in 0..placement.candidates.len() {
        if placement.on(&placement.host(shard, 0)).len() < max_per_host {
            placement.chosen[shard] = Some(0);
        }
    }
    for shard in 0..placement.candidates.len() {
        if placement.chosen[shard].is_none() && !placement.place(shard, &mut BTreeSet::new()) {
            return None;
        }
    }
    let moved = placement.candidates.iter().zip(&placement.chosen);
    let promoted: Vec<&ListedNode> = moved
        .filter_map(|(nodes, chosen)| chosen.filter(|at| *at > 0).map(|at| nodes[at]))
        .collect();
    (!promoted.is_empty()).then_some(promoted)
}

impl MasterPlacement<'_> {
    fn host(&self, shard: usize, candidate: usize) -> String {
        self.candidates[shard][candidate].machine()
    }

    /// Returns the shards whose chosen master is on `host`.
    fn on(&self, host: &str) -> Vec<usize> {
        let is_on_host =
            |shard: &usize| self.chosen[*shard].is_some_and(|at| self.host(*shard, at) == host);
        (0..self.chosen.len()).filter(is_on_host).collect()
    }

    /// Places a shard's master along an augmenting path, moving other masters if necessary. `tried`
    /// holds the hosts already visited.
    fn place(&mut self, shard: usize, tried: &mut BTreeSet<String>) -> bool {
        let candidates = 0..self.candidates[shard].len();
        // Prefer a host with spare capacity, so that no other master has to move.
        let has_room =
            |candidate: &usize| self.on(&self.host(shard, *candidate)).len() < self.max_per_host;
        if let Some(candidate) = candidates.clone().find(has_room) {
            self.chosen[shard] = Some(candidate);
            return true;
        }
        for candidate in candidates {
            let host = self.host(shard, candidate);
            if tried.insert(host.clone())
                && self.on(&host).into_iter().any(|other| self.place(other, tried))
            {
                self.chosen[shard] = Some(candidate);
                return true;
            }
        }
        false
    }
}
