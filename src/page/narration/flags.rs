//! An index of the failure flags of the displayed, running nodes. A mass failure sets a quadratic
//! number of flags, so they cannot be searched again after each change.

use std::collections::{BTreeMap, BTreeSet};

use sim_engine::NodeNo;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Health {
    #[default]
    Healthy,
    /// A ping has been unanswered since this time.
    PingPending(u64),
    Pfail,
    Fail,
}

impl Health {
    pub(super) fn is_flagged(self) -> bool {
        matches!(self, Health::Pfail | Health::Fail)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PendingPing {
    pub(super) since: u64,
    pub(super) node: NodeNo,
    pub(super) peer: NodeNo,
}

/// The PFAIL or the FAIL flags, indexed in both directions. Empty sets are removed.
#[derive(Default)]
pub(super) struct FailureFlagMap {
    pub(super) by_peer: BTreeMap<NodeNo, BTreeSet<NodeNo>>,
    by_node: BTreeMap<NodeNo, BTreeSet<NodeNo>>,
}

impl FailureFlagMap {
    /// Returns true if the same nodes flag every peer.
    pub(super) fn are_uniform(&self) -> bool {
        self.by_peer.values().all(|nodes| nodes.len() == self.by_node.len())
    }

    fn insert(&mut self, node: NodeNo, peer: NodeNo) {
        self.by_peer.entry(peer).or_default().insert(node);
        self.by_node.entry(node).or_default().insert(peer);
    }

    fn remove(&mut self, node: NodeNo, peer: NodeNo) {
        for (map, key, value) in [(&mut self.by_peer, peer, node), (&mut self.by_node, node, peer)]
        {
            let Some(values) = map.get_mut(&key) else { continue };
            values.remove(&value);
            if values.is_empty() {
                map.remove(&key);
            }
        }
    }
}

#[derive(Default)]
pub(super) struct FlagIndex {
    pub(super) pending_pings: BTreeSet<PendingPing>,
    pub(super) pfail: FailureFlagMap,
    pub(super) fail: FailureFlagMap,
}

impl FlagIndex {
    pub(super) fn insert(&mut self, node: NodeNo, peer: NodeNo, health: Health) {
        match health {
            Health::Healthy => {}
            Health::PingPending(since) => {
                self.pending_pings.insert(PendingPing { since, node, peer });
            }
            Health::Pfail => self.pfail.insert(node, peer),
            Health::Fail => self.fail.insert(node, peer),
        }
    }

    pub(super) fn remove(&mut self, node: NodeNo, peer: NodeNo, health: Health) {
        match health {
            Health::Healthy => {}
            Health::PingPending(since) => {
                self.pending_pings.remove(&PendingPing { since, node, peer });
            }
            Health::Pfail => self.pfail.remove(node, peer),
            Health::Fail => self.fail.remove(node, peer),
        }
    }

    pub(super) fn is_flagged(&self, peer: NodeNo) -> bool {
        self.pfail.by_peer.contains_key(&peer) || self.fail.by_peer.contains_key(&peer)
    }
}
