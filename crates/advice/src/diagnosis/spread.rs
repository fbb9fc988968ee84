//! Chooses replicas to promote so that no host has too many masters. This is a bipartite matching
//! of shards to hosts.

use std::collections::BTreeSet;

use crate::diagnosis::Diagnosis;
use sim_scenario::listing::ListedNode;

/// The index of a shard's current master among its candidates.
const CURRENT_MASTER: usize = 0;

/// The candidate masters for each shard, and the one currently chosen.
struct MasterPlacement<'p> {
    candidates: Vec<Vec<&'p ListedNode>>,
    chosen: Vec<Option<usize>>,
    max_per_host: usize,
}

/// Returns the replicas to promote so that each host has at most `max_per_host` masters, using as
/// few failovers as possible. Returns `None` if the limit cannot be met or is already met.
pub(super) fn promotions(diagnosis: &Diagnosis, max_per_host: usize) -> Option<Vec<&ListedNode>> {
    let mut placement = MasterPlacement::new(diagnosis, max_per_host);

    // Keep as many of the current masters as the limit allows.
    let mut displaced = Vec::new();
    for shard in 0..placement.candidates.len() {
        if placement.has_room_for(shard, CURRENT_MASTER) {
            placement.chosen[shard] = Some(CURRENT_MASTER);
        } else {
            displaced.push(shard);
        }
    }

    for shard in displaced {
        let mut visited_hosts = BTreeSet::new();
        let is_placed = placement.place(shard, &mut visited_hosts);
        if !is_placed {
            return None;
        }
    }

    let promoted = placement.chosen_replicas();
    if promoted.is_empty() { None } else { Some(promoted) }
}

impl<'p> MasterPlacement<'p> {
    fn new(diagnosis: &'p Diagnosis, max_per_host: usize) -> Self {
        let mut candidates = Vec::new();
        for master in diagnosis.shards() {
            let mut nodes = vec![master];
            nodes.extend(diagnosis.live_replicas(master.id).filter(|node| !node.nofailover));
            candidates.push(nodes);
        }
        MasterPlacement { chosen: vec![None; candidates.len()], candidates, max_per_host }
    }

    fn chosen_replicas(&self) -> Vec<&'p ListedNode> {
        let mut replicas = Vec::new();
        for (candidates, &chosen) in self.candidates.iter().zip(&self.chosen) {
            if let Some(index) = chosen
                && index != CURRENT_MASTER
            {
                replicas.push(candidates[index]);
            }
        }
        replicas
    }

    /// Returns the machine that a candidate runs on.
    fn host(&self, shard: usize, candidate: usize) -> String {
        self.candidates[shard][candidate].machine()
    }

    /// Returns the shards whose chosen master is on `host`.
    fn shards_on(&self, host: &str) -> Vec<usize> {
        (0..self.chosen.len())
            .filter(|&shard| self.chosen[shard].is_some_and(|node| self.host(shard, node) == host))
            .collect()
    }

    fn has_room_for(&self, shard: usize, candidate: usize) -> bool {
        self.shards_on(&self.host(shard, candidate)).len() < self.max_per_host
    }

    /// Chooses a master for `shard`, moving other masters if necessary, and returns true on
    /// success. This is the augmenting-path step of bipartite matching between shards and hosts.
    fn place(&mut self, shard: usize, visited_hosts: &mut BTreeSet<String>) -> bool {
        let candidate_count = self.candidates[shard].len();

        // Prefer a host with spare capacity, so that no other master has to move.
        for candidate in 0..candidate_count {
            if self.has_room_for(shard, candidate) {
                self.chosen[shard] = Some(candidate);
                return true;
            }
        }

        // Otherwise, make room on a candidate's host by moving another shard's master away.
        for candidate in 0..candidate_count {
            let host = self.host(shard, candidate);
            let is_first_visit = visited_hosts.insert(host.clone());
            if !is_first_visit {
                continue;
            }
            for other in self.shards_on(&host) {
                let has_moved = self.place(other, visited_hosts);
                if has_moved {
                    self.chosen[shard] = Some(candidate);
                    return true;
                }
            }
        }
        false
    }
}
