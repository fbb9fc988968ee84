//! Chooses replicas to promote so that no host has too many masters. This is a bipartite matching
//! of shards to hosts.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::diagnosis::Diagnosis;
use sim_scenario::listing::ListedNode;

/// The candidates for each shard's master, and the one currently chosen.
struct MasterPlaces<'p> {
    candidates: Vec<Vec<&'p ListedNode>>,
    chosen: Vec<Option<usize>>,
    most: usize,
}

/// Returns the replicas to promote so that each host has at most `most` masters, moving as few as
/// possible. Returns `None` if that is impossible or already the case.
pub(super) fn heirs(diagnosis: &Diagnosis, most: usize) -> Option<Vec<&ListedNode>> {
    let candidates: Vec<Vec<&ListedNode>> = diagnosis
        .shards()
        .map(|master| {
            let heirs = diagnosis.replicas(master.id);
            let heirs = heirs.filter(|node| node.is_up && !node.never_takes_over);
            std::iter::once(master).chain(heirs).collect()
        })
        .collect();
    let chosen = vec![None; candidates.len()];
    let mut seating = MasterPlaces { candidates, chosen, most };
    for shard in 0..seating.candidates.len() {
        if seating.on(seating.host(shard, 0)).len() < most {
            seating.chosen[shard] = Some(0);
        }
    }
    for shard in 0..seating.candidates.len() {
        if seating.chosen[shard].is_none() && !seating.seat(shard, &mut BTreeSet::new()) {
            return None;
        }
    }
    let moved = seating.candidates.iter().zip(&seating.chosen);
    let heirs: Vec<&ListedNode> = moved
        .filter_map(|(nodes, chosen)| chosen.filter(|at| *at > 0).map(|at| nodes[at]))
        .collect();
    (!heirs.is_empty()).then_some(heirs)
}

impl MasterPlaces<'_> {
    fn host(&self, shard: usize, candidate: usize) -> IpAddr {
        self.candidates[shard][candidate].address.ip()
    }

    /// Returns the shards whose chosen master is on `host`.
    fn on(&self, host: IpAddr) -> Vec<usize> {
        let is_there =
            |shard: &usize| self.chosen[*shard].is_some_and(|at| self.host(*shard, at) == host);
        (0..self.chosen.len()).filter(is_there).collect()
    }

    /// Places a shard's master along an augmenting path, moving other masters if necessary. `tried`
    /// holds the hosts already visited.
    fn seat(&mut self, shard: usize, tried: &mut BTreeSet<IpAddr>) -> bool {
        let candidates = 0..self.candidates[shard].len();
        // Prefer a host with spare capacity, so that no other master has to move.
        let has_room = |candidate: &usize| self.on(self.host(shard, *candidate)).len() < self.most;
        if let Some(candidate) = candidates.clone().find(has_room) {
            self.chosen[shard] = Some(candidate);
            return true;
        }
        for candidate in candidates {
            let host = self.host(shard, candidate);
            if tried.insert(host) && self.on(host).into_iter().any(|other| self.seat(other, tried))
            {
                self.chosen[shard] = Some(candidate);
                return true;
            }
        }
        false
    }
}
