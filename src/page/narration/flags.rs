//! An index of the failure flags of the displayed, running nodes. A mass failure sets a quadratic
//! number of flags, so they cannot be searched again after each change.

use std::collections::{BTreeMap, BTreeSet};

use sim_engine::network::NodeNo;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Health {
    #[default]
    Well,
    /// A ping has been unanswered since this time.
    Silent(u64),
    Pfail,
    Fail,
}

impl Health {
    pub(super) fn is_flagged(self) -> bool {
        matches!(self, Health::Pfail | Health::Fail)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Silence {
    pub(super) since: u64,
    pub(super) node: NodeNo,
    pub(super) peer: NodeNo,
}

/// The nodes that have set one kind of flag, by peer. No set is empty.
pub(super) type FlagsByPeer = BTreeMap<NodeNo, BTreeSet<NodeNo>>;

#[derive(Default)]
pub(super) struct FlagIndex {
    pub(super) silences: BTreeSet<Silence>,
    pub(super) pfail: FlagsByPeer,
    pub(super) fail: FlagsByPeer,
}

impl FlagIndex {
    pub(super) fn insert(&mut self, node: NodeNo, peer: NodeNo, health: Health) {
        match health {
            Health::Well => return,
            Health::Silent(since) => self.silences.insert(Silence { since, node, peer }),
            Health::Pfail => self.pfail.entry(peer).or_default().insert(node),
            Health::Fail => self.fail.entry(peer).or_default().insert(node),
        };
    }

    pub(super) fn remove(&mut self, node: NodeNo, peer: NodeNo, health: Health) {
        let flags = match health {
            Health::Well => return,
            Health::Silent(since) => {
                self.silences.remove(&Silence { since, node, peer });
                return;
            }
            Health::Pfail => &mut self.pfail,
            Health::Fail => &mut self.fail,
        };

        let Some(nodes) = flags.get_mut(&peer) else { return };
        nodes.remove(&node);
        if nodes.is_empty() {
            flags.remove(&peer);
        }
    }

    pub(super) fn is_flagged(&self, peer: NodeNo) -> bool {
        self.pfail.contains_key(&peer) || self.fail.contains_key(&peer)
    }
}
