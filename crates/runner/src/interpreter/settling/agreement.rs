//! Compares the views of the running nodes with each other, and with the processes that they describe.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault};

use crate::interpreter::reasons::is_cut_either_way;
use crate::interpreter::settling::node_state::ListedPeer;
use crate::interpreter::view::peers;
use crate::interpreter::{ClusterView, PeerEntry};
use sim_core::{NodeId, Slot};
use sim_engine::{NodeNo, SiteHasher};
use sim_node::Flags;
use sim_scenario::plan::Plan;

/// The inconsistencies between the nodes that can still trigger a state change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ViewConsistency {
    /// True if a view is out of date, a handshake is pending, or two masters share a config epoch.
    pub(super) has_stale_view: bool,
    /// True if two nodes that are linked know different members, as after CLUSTER FORGET.
    pub(super) has_partial_membership: bool,
    /// True if a replica's link is down although its master is reachable, or the reverse.
    pub(super) has_pending_link: bool,
    /// True if a node only suspects a peer that a master within its reach has marked as FAIL. It has
    /// missed the broadcast, and gossip about such a peer is rare (§4.4).
    pub(super) has_missed_failure: bool,
    /// The number of replicas that have marked their master as FAIL.
    pub(super) candidates: u64,
}

/// A running node, as it sees itself.
struct RunningMember {
    node: NodeNo,
    myself: ListedPeer,
    /// The index of the node's [`SharedView`] among the distinct ones.
    shared_view: usize,
    /// A hash of the IDs in the node's table, whatever their order.
    membership: u64,
}

/// The state that gossip makes equal on all members of a cluster.
#[derive(PartialEq)]
struct SharedView {
    current_epoch: Option<u64>,
    slots: Vec<(Slot, Slot, NodeId)>,
}

impl ViewConsistency {
    pub(super) fn of(plan: &Plan, view: &dyn ClusterView) -> ViewConsistency {
        let members = running_members(plan, view);
        let mut consistency = ViewConsistency::default();
        let mut suspicions = Vec::new();
        let mut failures: BTreeMap<NodeId, Vec<NodeId>> = BTreeMap::new();
        for member in members.values() {
            for entry in peers(view, member.node) {
                if entry.flags.any(Flags::PFAIL) {
                    suspicions.push((member.node, entry.id));
                } else if entry.flags.any(Flags::FAIL) && member.myself.flags.is_master() {
                    failures.entry(entry.id).or_default().push(member.myself.id);
                }
                consistency.check_entry(member, &entry, members.get(&entry.id));
            }
            if let Some(master) = member.myself.master {
                consistency.check_replica(view, member.node, master, members.get(&master));
            }
        }

        consistency.has_missed_failure = suspicions.into_iter().any(|(node, suspect)| {
            let mut masters = failures.get(&suspect).into_iter().flatten();
            masters.any(|&id| view.find(node, id).is_some_and(|entry| !entry.flags.is_failing()))
        });
        consistency
    }

    /// Returns true if every running node has the true state of its peers, and no failover or
    /// synchronisation is due.
    pub(super) fn is_complete(self) -> bool {
        self == ViewConsistency::default()
    }

    /// Checks an entry in a member's table. `subject` is the node that it describes, if that runs.
    fn check_entry(
        &mut self,
        member: &RunningMember,
        entry: &PeerEntry,
        subject: Option<&RunningMember>,
    ) {
        let Some(subject) = subject else {
            // A node without an address is never pinged, so it gets no other flag.
            self.has_stale_view |= !entry.flags.any(Flags::FAIL | Flags::NOADDR);
            return;
        };
        if subject.node == member.node {
            return;
        }

        // A node may not know its own address.
        let listed = ListedPeer { address: subject.myself.address, ..ListedPeer::of(entry) };
        let is_current = entry.is_connected && listed == subject.myself;
        let has_epoch_collision = member.myself.flags.is_master()
            && listed.flags.is_master()
            && listed.config_epoch == member.myself.config_epoch;
        self.has_stale_view |=
            !is_current || has_epoch_collision || subject.shared_view != member.shared_view;
        self.has_partial_membership |= subject.membership != member.membership;
    }

    fn check_replica(
        &mut self,
        view: &dyn ClusterView,
        replica: NodeNo,
        master_id: NodeId,
        master: Option<&RunningMember>,
    ) {
        if view.find(replica, master_id).is_some_and(|entry| entry.flags.any(Flags::FAIL)) {
            self.candidates += 1;
        }
        let is_reachable = master.is_some_and(|master| {
            !is_cut_either_way(view.paths(), replica.into(), master.node.into())
        });
        self.has_pending_link |= view.has_master_link(replica) != is_reachable;
    }
}

fn running_members(plan: &Plan, view: &dyn ClusterView) -> BTreeMap<NodeId, RunningMember> {
    let mut members = BTreeMap::new();
    let mut shared_views = Vec::new();
    for node in plan.roster.members().filter(|&node| view.is_up(node)) {
        let Some(myself) = view.myself(node) else { continue };

        let own =
            SharedView { current_epoch: view.current_epoch(node), slots: view.slot_ranges(node) };
        let shared_view =
            shared_views.iter().position(|other| *other == own).unwrap_or_else(|| {
                shared_views.push(own);
                shared_views.len() - 1
            });

        let hasher = BuildHasherDefault::<SiteHasher>::default();
        let membership = peers(view, node).fold(0, |hash, entry| hash ^ hasher.hash_one(entry.id));
        let member =
            RunningMember { node, myself: ListedPeer::of(&myself), shared_view, membership };
        members.insert(myself.id, member);
    }
    members
}
