//! Compares the listings of different nodes to find inconsistent views.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnosis::{Diagnosis, Problem};
use sim_scenario::listing::NodeListing;
use sim_store::id::NodeId;
use sim_store::slot::SlotSet;

impl Diagnosis {
    /// Finds nodes with missing peers, and slots whose owner differs between listings.
    pub(super) fn disagreements(&self) -> Vec<Problem> {
        let known: Vec<BTreeSet<NodeId>> = self
            .views
            .iter()
            .map(|view| view.entries.iter().map(|entry| entry.id).collect())
            .collect();
        let mut troubles = self.two_owners();
        for (at, view) in self.views.iter().enumerate().filter(|(_, view)| view.has_epochs()) {
            let nodes = self.cluster().nodes.iter().filter(|node| node.is_up);
            let unknown: Vec<NodeId> =
                nodes.map(|node| node.id).filter(|id| !known[at].contains(id)).collect();
            if !unknown.is_empty() {
                let myself = view.entries.iter().find(|entry| entry.flags.myself);
                let myself = myself.map(|entry| entry.id);
                troubles.push(Problem::Stranger { asked: myself, unknown });
            }
        }
        troubles
    }

    /// Finds peers that one node flags as failing although they are not known to be down.
    pub(super) fn suspicions(&self) -> Vec<Problem> {
        let mut troubles = Vec::new();
        let explained = [self.moved(), self.unreachable()].concat();
        for view in &self.views {
            let myself = view.entries.iter().find(|entry| entry.flags.myself).map(|entry| entry.id);
            let suspects = view
                .entries
                .iter()
                .filter(|entry| entry.flags.failing() && !explained.contains(&entry.id))
                .map(|entry| entry.id)
                .filter(|id| self.node(*id).is_some_and(|node| node.is_up));
            let (reached, unsure): (Vec<NodeId>, Vec<NodeId>) =
                suspects.partition(|id| self.is_reached(*id));
            troubles.extend(
                (!unsure.is_empty())
                    .then_some(Problem::Suspected { asked: myself, suspects: unsure }),
            );
            troubles.extend(
                (!reached.is_empty())
                    .then_some(Problem::CutLink { asked: myself, others: reached }),
            );
        }
        troubles
    }

    /// Returns true if the listing of any other node shows the node as healthy.
    pub(super) fn is_reached(&self, id: NodeId) -> bool {
        let mut entries = self.views.iter().flat_map(|view| &view.entries);
        entries.any(|entry| {
            entry.id == id
                && !entry.flags.myself
                && !entry.flags.failing()
                && !entry.flags.is_transient()
        })
    }

    /// Returns the name of the node that produced a listing.
    fn listing_name(&self, at: usize, view: &NodeListing) -> String {
        let myself = view.entries.iter().find(|entry| entry.flags.myself);
        myself.map_or_else(|| format!("listing {}", at + 1), |entry| self.name(entry.id))
    }

    fn two_owners(&self) -> Vec<Problem> {
        let mut listed: BTreeMap<NodeId, SlotSet> = BTreeMap::new();
        for entry in self.views.iter().flat_map(|view| &view.entries) {
            listed.entry(entry.id).or_default().union_with(&entry.slots);
        }
        let mut seen = SlotSet::default();
        let mut contested = SlotSet::default();
        for slots in listed.values() {
            contested.union_with(&seen.intersection(slots));
            seen.union_with(slots);
        }

        // Report one problem for each set of competing owners.
        let mut disputed: BTreeMap<Vec<NodeId>, SlotSet> = BTreeMap::new();
        for slot in contested.iter() {
            let owners = listed.iter().filter(|(_, slots)| slots.contains(slot));
            disputed.entry(owners.map(|(id, _)| *id).collect()).or_default().insert(slot);
        }
        let claims = |owners: Vec<NodeId>, slots: &SlotSet| {
            let supporters = |owner: NodeId| {
                let views = self.views.iter().enumerate();
                let lists_owner = |view: &NodeListing| {
                    let mut entries = view.entries.iter().filter(|entry| entry.id == owner);
                    entries.any(|entry| !slots.intersection(&entry.slots).is_empty())
                };
                views
                    .filter(|(_, view)| lists_owner(view))
                    .map(|(at, view)| self.listing_name(at, view))
                    .collect()
            };
            owners.into_iter().map(|owner| (owner, supporters(owner))).collect()
        };
        let trouble =
            |(owners, slots)| Problem::TwoOwners { claims: claims(owners, &slots), slots };
        disputed.into_iter().map(trouble).collect()
    }
}
