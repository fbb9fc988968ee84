//! Which replicas have to take over so that no host has too many masters.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::diagnosis::Diagnosis;
use sim_scenario::listing::ListedNode;

/// The nodes that can be masters of each shard, and which of them is.
struct MasterPlaces<'p> {
    candidates: Vec<Vec<&'p ListedNode>>,
    chosen: Vec<Option<usize>>,
    most: usize,
}

/// The replicas that become masters; none if no arrangement leaves `most` masters on each host, or all is so
/// already. As few masters move as that takes.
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

    /// The shards whose master is on a host.
    fn on(&self, host: IpAddr) -> Vec<usize> {
        let is_there =
            |shard: &usize| self.chosen[*shard].is_some_and(|at| self.host(*shard, at) == host);
        (0..self.chosen.len()).filter(is_there).collect()
    }

    /// Finds a host for a shard's master, and for another one that has to leave that host. `tried` has the hosts
    /// that need not be looked at again.
    fn seat(&mut self, shard: usize, tried: &mut BTreeSet<IpAddr>) -> bool {
        let candidates = 0..self.candidates[shard].len();
        // Where a host has room, no other master has to move.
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
