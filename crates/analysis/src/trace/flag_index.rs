//! An index of the failure flags and unanswered pings among some nodes. A mass failure sets a
//! quadratic number of flags, so they cannot be searched again after each change.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::PeerHealth;
use sim_core::Time;
use sim_engine::NodeNo;

/// An unanswered ping to a peer that is not flagged yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PendingPing {
    pub since: Time,
    pub node: NodeNo,
    pub peer: NodeNo,
}

/// The PFAIL or the FAIL flags, indexed in both directions. Empty sets are removed.
#[derive(Debug, Default)]
pub struct FailureFlags {
    by_peer: BTreeMap<NodeNo, BTreeSet<NodeNo>>,
    by_node: BTreeMap<NodeNo, BTreeSet<NodeNo>>,
}

impl FailureFlags {
    /// Returns each flagged peer with the nodes that flag it.
    #[must_use]
    pub fn by_peer(&self) -> &BTreeMap<NodeNo, BTreeSet<NodeNo>> {
        &self.by_peer
    }

    /// Returns true if the same nodes flag every peer.
    #[must_use]
    pub fn are_uniform(&self) -> bool {
        self.by_peer.values().all(|nodes| nodes.len() == self.by_node.len())
    }

    fn set(&mut self, node: NodeNo, peer: NodeNo, is_flagged: bool) {
        for (map, key, value) in [(&mut self.by_peer, peer, node), (&mut self.by_node, node, peer)]
        {
            if is_flagged {
                map.entry(key).or_default().insert(value);
            } else if let Some(values) = map.get_mut(&key) {
                values.remove(&value);
                if values.is_empty() {
                    map.remove(&key);
                }
            }
        }
    }
}

/// The flags and unanswered pings of the indexed nodes that are neither down nor paused.
#[derive(Debug, Default)]
pub struct FlagIndex {
    pub(super) nodes: BTreeSet<NodeNo>,
    pub pfail: FailureFlags,
    pub fail: FailureFlags,
    pings: BTreeSet<PendingPing>,
    ping_times: BTreeMap<(NodeNo, NodeNo), Time>,
}

impl FlagIndex {
    #[must_use]
    pub fn is_flagged(&self, peer: NodeNo) -> bool {
        self.pfail.by_peer.contains_key(&peer) || self.fail.by_peer.contains_key(&peer)
    }

    #[must_use]
    pub fn oldest_ping(&self) -> Option<PendingPing> {
        self.pings.first().copied()
    }

    /// Replaces the entry for a pair. `pinged_at` is the time of the unanswered ping, if any.
    pub(super) fn set(
        &mut self,
        node: NodeNo,
        peer: NodeNo,
        health: Option<PeerHealth>,
        pinged_at: Option<Time>,
    ) {
        self.pfail.set(node, peer, health == Some(PeerHealth::Suspected));
        self.fail.set(node, peer, health == Some(PeerHealth::Failed));

        if let Some(since) = self.ping_times.remove(&(node, peer)) {
            self.pings.remove(&PendingPing { since, node, peer });
        }
        if let (Some(PeerHealth::PingUnanswered), Some(since)) = (health, pinged_at) {
            self.ping_times.insert((node, peer), since);
            self.pings.insert(PendingPing { since, node, peer });
        }
    }
}
