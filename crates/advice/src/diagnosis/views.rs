//! Compares the listings of different nodes to find inconsistent views.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnosis::evidence::queried_node;
use crate::diagnosis::{Diagnosis, Problem};
use sim_core::{NodeId, SLOTS, SlotSet};
use sim_scenario::listing::{EvidenceKind, NodeListing};

impl Diagnosis {
    /// Finds nodes with missing peers, and slots whose owner differs between listings.
    pub(super) fn disagreements(&self) -> Vec<Problem> {
        let mut problems = self.ownership_conflicts();
        // A node that learns of a peer through gossip does not save its table (§15.29).
        for view in self.views.iter().filter(|view| view.has_epochs() && !view.is_nodes_conf) {
            let known: BTreeSet<NodeId> = view.entries.iter().map(|entry| entry.id).collect();
            let unknown = self.matching_ids(|node| node.is_up && !known.contains(&node.id));
            if !unknown.is_empty() {
                problems.push(Problem::MissingPeers { queried: queried_node(view), unknown });
            }
        }
        problems
    }

    /// Finds peers that one node flags as failing although they are not known to be down.
    pub(super) fn suspicions(&self) -> Vec<Problem> {
        let already_reported = [self.moved_nodes(), self.unreachable_nodes()].concat();

        let mut problems = Vec::new();
        for view in &self.views {
            let flagged = view
                .entries
                .iter()
                .filter(|entry| entry.flags.is_failing() && !already_reported.contains(&entry.id))
                .map(|entry| entry.id)
                .filter(|id| self.node(*id).is_some_and(|node| node.is_up));

            // If another node reaches the peer, only the link from this node is broken.
            let (reached, suspects): (Vec<_>, Vec<_>) =
                flagged.partition(|id| self.is_reachable_by_peer(*id));
            if !suspects.is_empty() {
                problems.push(Problem::Suspected { queried: queried_node(view), suspects });
            }
            if !reached.is_empty() {
                problems
                    .push(Problem::BrokenBusLink { queried: queried_node(view), others: reached });
            }
        }
        problems
    }

    /// Returns the last listing that has an owner for every slot, but no quorum.
    pub(crate) fn view_without_quorum(&self) -> Option<&NodeListing> {
        self.views.iter().rfind(|view| view.assigned_slots().len() == SLOTS && view.lacks_quorum())
    }

    /// Returns the first `cluster_state:fail` or CLUSTERDOWN in the input.
    pub(crate) fn cluster_down_quote(&self) -> Option<&str> {
        let signal = self.signals.iter().find(|signal| signal.kind == EvidenceKind::ClusterDown)?;
        Some(&signal.quote)
    }

    /// Returns true if the listing of any other node shows the node as healthy.
    pub(super) fn is_reachable_by_peer(&self, id: NodeId) -> bool {
        self.entries().any(|entry| {
            entry.id == id
                && !entry.flags.myself
                && !entry.flags.is_failing()
                && !entry.flags.is_transient()
        })
    }

    /// Returns the name of the node that produced a listing.
    fn listing_name(&self, index: usize, view: &NodeListing) -> String {
        match queried_node(view) {
            Some(id) => self.name(id),
            None => format!("listing {}", index + 1),
        }
    }

    /// Returns one problem for each set of competing owners.
    fn ownership_conflicts(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        for (owners, slots) in self.disputed_slots() {
            let claims =
                owners.into_iter().map(|id| (id, self.listings_with_owner(id, &slots))).collect();
            problems.push(Problem::ConflictingOwners { slots, claims });
        }
        problems
    }

    /// Returns the slots that are listed with more than one owner, grouped by those owners.
    fn disputed_slots(&self) -> BTreeMap<Vec<NodeId>, SlotSet> {
        let mut slots_by_owner: BTreeMap<NodeId, SlotSet> = BTreeMap::new();
        for entry in self.entries() {
            slots_by_owner.entry(entry.id).or_default().union_with(&entry.slots);
        }

        let mut seen = SlotSet::default();
        let mut seen_twice = SlotSet::default();
        for slots in slots_by_owner.values() {
            seen_twice.union_with(&seen.intersection(slots));
            seen.union_with(slots);
        }

        let mut disputed: BTreeMap<Vec<NodeId>, SlotSet> = BTreeMap::new();
        for slot in seen_twice.iter() {
            let claims = slots_by_owner.iter().filter(|(_, slots)| slots.contains(slot));
            let owners = claims.map(|(id, _)| *id).collect();
            disputed.entry(owners).or_default().insert(slot);
        }
        disputed
    }

    /// Returns the names of the listings that assign any of `slots` to `owner`.
    fn listings_with_owner(&self, owner: NodeId, slots: &SlotSet) -> Vec<String> {
        let mut names = Vec::new();
        for (index, view) in self.views.iter().enumerate() {
            let mut entries = view.entries.iter().filter(|entry| entry.id == owner);
            if entries.any(|entry| !slots.intersection(&entry.slots).is_empty()) {
                names.push(self.listing_name(index, view));
            }
        }
        names
    }
}
