//! Finds the periods in which a master accepted writes that its successor never received.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::network::graph::Paths;
use crate::service::Access;
use crate::service::cluster::ServingNodes;
use crate::service::log::ServiceChange;
use sim_core::{SharedSort, Slot, SlotSet, Span, Time};

/// A period in which a master accepted writes although it had been replaced, or was cut off from
/// the replica that went on to replace it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StaleMasterPeriod {
    pub node: NodeNo,
    pub successor: NodeNo,
    pub slots: SlotSet,
    pub from: Time,
    pub to: Time,
    /// The nodes that cannot have received the writes.
    cut_off_nodes: Vec<NodeNo>,
}

impl StaleMasterPeriod {
    #[must_use]
    pub fn length(&self) -> Span {
        self.to.since(self.from)
    }

    /// Returns true if `holder` may still have the writes, given its last sync.
    fn may_survive_on(&self, holder: NodeNo, synced_at: Time, synced_with: Option<NodeNo>) -> bool {
        if holder == self.node {
            return synced_at <= self.from;
        }
        synced_with == Some(self.node)
            && synced_at <= self.to
            && !self.cut_off_nodes.contains(&holder)
    }
}

/// A promotion whose old master has not given up its slots yet.
struct Takeover {
    old_master: NodeNo,
    new: NodeNo,
    slots: SlotSet,
    first_slot: Slot,
    promoted_at: Time,
    /// The time from which nothing passed from the old master to the new one.
    diverged_at: Time,
    /// The nodes that were cut off from the old master by that time.
    cut_off_nodes: Vec<NodeNo>,
}

pub(super) struct Takeovers {
    /// The start and end of each period in which a node accepted writes.
    writable: Vec<Vec<(Time, Option<Time>)>>,
    closed_since: BTreeMap<(NodeNo, NodeNo), Time>,
    /// The new and old master of each promotion whose slots have not been announced yet.
    promotions: BTreeMap<NodeNo, NodeNo>,
    contested: Vec<Takeover>,
    stale_periods: Vec<StaleMasterPeriod>,
}

impl Takeovers {
    pub(super) fn new(nodes: usize) -> Takeovers {
        Takeovers {
            writable: vec![Vec::new(); nodes],
            closed_since: BTreeMap::new(),
            promotions: BTreeMap::new(),
            contested: Vec::new(),
            stale_periods: Vec::new(),
        }
    }

    /// Records the closed paths between nodes. A path that stays closed keeps its time.
    pub(super) fn set_paths(&mut self, at: Time, paths: &Paths) {
        let closed = paths.impaired().filter(|(.., path)| path.is_closed());
        let pairs = closed.filter_map(|(from, to, _)| from.node().zip(to.node()));
        self.closed_since =
            pairs.map(|pair| (pair, self.closed_since.get(&pair).copied().unwrap_or(at))).collect();
    }

    /// Processes the changes of one instant, which `cluster` already reflects.
    ///
    /// A takeover is contested while the old and the new master both claim the slots. The writes
    /// that the loser accepts in that time are doomed to be lost.
    pub(super) fn update(&mut self, changes: &[(Time, ServiceChange)], cluster: &ServingNodes<'_>) {
        let (at, _) = changes[0];
        for (_, change) in changes {
            match *change {
                ServiceChange::Node(node, _) => {
                    let is_writable = cluster.nodes[node.index()].access() == Access::Served;
                    self.set_writable(at, node, is_writable);
                }
                ServiceChange::Promoted { new, old_master, synced_at, synced_with } => {
                    self.exclude_surviving_writes(at, new, synced_at, synced_with);
                    self.promotions.insert(new, old_master);
                }
                _ => {}
            }
        }

        // Both steps put back the entries that have to wait for a later instant.
        for (new, old_master) in std::mem::take(&mut self.promotions) {
            self.start_takeover(at, new, old_master, cluster);
        }
        for takeover in std::mem::take(&mut self.contested) {
            self.try_decide(at, takeover, cluster);
        }
    }

    /// Stops counting the writes that a promoted node may have. They survive if the replaced
    /// master, or a replica that stayed with it, is promoted before it has resynced.
    fn exclude_surviving_writes(
        &mut self,
        at: Time,
        promoted: NodeNo,
        synced_at: Time,
        synced_with: Option<NodeNo>,
    ) {
        self.stale_periods
            .retain(|period| !period.may_survive_on(promoted, synced_at, synced_with));
        for takeover in &mut self.contested {
            if synced_with == Some(takeover.old_master)
                && !takeover.cut_off_nodes.contains(&promoted)
            {
                takeover.diverged_at = at;
            }
        }
    }

    /// Decides a takeover if one side has given up its slots, and keeps it contested otherwise.
    fn try_decide(&mut self, at: Time, mut takeover: Takeover, cluster: &ServingNodes<'_>) {
        // The first slot stands for all the contested slots.
        let (claimants, _) = cluster.claimants(takeover.first_slot, takeover.first_slot);
        if claimants.len() > 1 && claimants.contains(&takeover.old_master) {
            self.contested.push(takeover);
            return;
        }

        // The first slot can be deleted or migrated without deciding the others.
        let remaining =
            shared_claims(cluster, takeover.old_master, takeover.new).intersection(&takeover.slots);
        if let Some(first) = remaining.first_from(0) {
            takeover.first_slot = first;
            takeover.slots = remaining;
            self.contested.push(takeover);
            return;
        }

        let winner =
            if claimants == [takeover.old_master] { takeover.old_master } else { takeover.new };
        self.decide(at, &takeover, winner);
    }

    pub(super) fn finish(
        mut self,
        end: Time,
        cluster: &ServingNodes<'_>,
    ) -> Vec<StaleMasterPeriod> {
        for takeover in std::mem::take(&mut self.contested) {
            // The higher config epoch will win (§7.1). A tie is still undecided.
            let new_epoch = cluster.nodes[takeover.new.index()].epoch;
            let old_epoch = cluster.nodes[takeover.old_master.index()].epoch;
            match new_epoch.cmp(&old_epoch) {
                Ordering::Greater => self.decide(end, &takeover, takeover.new),
                Ordering::Less => self.decide(end, &takeover, takeover.old_master),
                Ordering::Equal => {}
            }
        }

        self.stale_periods.shared_sort_by_key(|period| period.from);
        self.stale_periods
    }

    fn set_writable(&mut self, at: Time, node: NodeNo, is_writable: bool) {
        let periods = &mut self.writable[node.index()];
        let ongoing = periods.last_mut().filter(|(_, end)| end.is_none());
        match ongoing {
            Some((_, end)) if !is_writable => *end = Some(at),
            None if is_writable => periods.push((at, None)),
            _ => {}
        }
    }

    /// Starts tracking a promotion if the `new` and the `old` master claim the same slots.
    fn start_takeover(&mut self, at: Time, new: NodeNo, old: NodeNo, cluster: &ServingNodes<'_>) {
        // Try again later if the new master has not announced its slots yet.
        if cluster.nodes[new.index()].claims.runs().is_empty() {
            self.promotions.insert(new, old);
            return;
        }

        let slots = shared_claims(cluster, old, new);
        let Some(first_slot) = slots.first_from(0) else { return };

        // If two replicas replace the same master, its writes must not be counted twice. The
        // second replica therefore competes with the first.
        let rival = self.contested.iter().find(|takeover| takeover.old_master == old);
        let (other_claimant, diverged_at) = match rival {
            Some(rival) => (rival.new, rival.promoted_at),
            // The data diverged when the path between the two closed, or else at the promotion.
            None => (old, self.closed_since.get(&(old, new)).copied().unwrap_or(at)),
        };
        if other_claimant == new
            || cluster.nodes[other_claimant.index()].claims.owner(first_slot).is_none()
        {
            return;
        }

        // Find the nodes that cannot have received the opponent's writes since the divergence.
        let mut cut_off_nodes = vec![new];
        for (&(from, to), &since) in &self.closed_since {
            if from == other_claimant && since <= diverged_at {
                cut_off_nodes.push(to);
            }
        }
        self.contested.push(Takeover {
            old_master: other_claimant,
            new,
            slots,
            first_slot,
            promoted_at: at,
            diverged_at,
            cut_off_nodes,
        });
    }

    /// Records the writes of the master that has lost a takeover.
    fn decide(&mut self, at: Time, takeover: &Takeover, successor: NodeNo) {
        let (loser, diverged_at, cut_off_nodes) = if successor == takeover.new {
            (takeover.old_master, takeover.diverged_at, takeover.cut_off_nodes.clone())
        } else {
            (takeover.new, takeover.promoted_at, Vec::new())
        };

        // The loser's writes since the divergence will be lost. Visit its writable periods, newest
        // first.
        for &(start, end) in self.writable[loser.index()].iter().rev() {
            let from = start.max(diverged_at);
            let to = end.unwrap_or(at);
            if to <= diverged_at {
                break;
            }
            if from < to {
                let slots = takeover.slots.clone();
                let cut_off_nodes = cut_off_nodes.clone();
                self.stale_periods.push(StaleMasterPeriod {
                    node: loser,
                    successor,
                    slots,
                    from,
                    to,
                    cut_off_nodes,
                });
            }
        }
    }
}

fn shared_claims(cluster: &ServingNodes<'_>, master: NodeNo, rival: NodeNo) -> SlotSet {
    let mut slots = SlotSet::default();
    for claim in cluster.nodes[master.index()].claims.runs() {
        for run in cluster.nodes[rival.index()].claims.within(claim.first, claim.last) {
            slots.insert_run(run.first, run.last);
        }
    }
    slots
}
