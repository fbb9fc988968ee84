//! Decides which master owns a slot that several of them claim.

use std::cmp::Reverse;
use std::sync::Arc;

use crate::network::NodeNo;
use crate::world::activity::{ActivityCounter, ChangeScope};
use crate::world::{Program, World};
use sim_core::{NodeId, NodeIx, Owners, SlotSet};
use sim_node::{Bus, Node};

/// The strength of a master's slot claims. The higher config epoch wins. In a tie, the smaller ID
/// wins, because that node resolves the collision by taking a new epoch (§5.11).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClaimPriority(u64, Reverse<NodeId>);

impl ClaimPriority {
    #[must_use]
    pub fn new(config_epoch: u64, id: NodeId) -> ClaimPriority {
        ClaimPriority(config_epoch, Reverse(id))
    }

    #[must_use]
    pub fn config_epoch(self) -> u64 {
        self.0
    }
}

/// A cluster master that has loaded its data.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Claimant<'w> {
    pub node: NodeNo,
    pub server: &'w Node,
    pub(crate) bus: &'w Bus,
    pub(crate) name: NodeIx,
    /// The slots that the master owns in its own view.
    pub slots: &'w SlotSet,
    pub priority: ClaimPriority,
}

impl Claimant<'_> {
    #[must_use]
    pub fn has_slots(&self) -> bool {
        self.bus.table.peer(self.bus.myself).slot_count > 0
    }
}

impl<'w> Claimant<'w> {
    fn shared_slots(self) -> &'w Arc<SlotSet> {
        &self.bus.table.peer(self.bus.myself).slots
    }
}

/// Returns the master with the strongest claim to each slot. To consider all masters, use
/// [`World::slot_owners`], which is faster.
pub fn slot_owners<'w>(masters: impl IntoIterator<Item = Claimant<'w>>) -> Owners<NodeNo> {
    // Claims with a higher priority come last, and overwrite the others.
    let mut masters: Vec<_> = masters.into_iter().collect();
    masters.sort_by_key(|master| master.priority);

    let mut owners = Owners::new();
    for master in masters {
        let bus = master.bus;
        for (first, last, _) in bus.slots.ranges().filter(|&(_, _, owner)| owner == bus.myself) {
            owners.assign(first, last, Some(master.node));
        }
    }
    owners
}

#[derive(Debug, Clone)]
struct CachedClaim {
    priority: ClaimPriority,
    slots: Arc<SlotSet>,
}

/// The last result of [`World::slot_owners`], and the claims that it was computed from.
#[derive(Debug, Clone, Default)]
pub(super) struct OwnerCache {
    updated_at: Option<ActivityCounter>,
    /// Indexed by `NodeNo`.
    claims: Vec<Option<CachedClaim>>,
    owners: Arc<Owners<NodeNo>>,
}

impl OwnerCache {
    fn has_claim(&self, node: NodeNo, claimant: Option<Claimant<'_>>) -> bool {
        let cached = self.claims[node.index()].as_ref().map(|claim| (claim.priority, &claim.slots));
        cached == claimant.map(|master| (master.priority, master.shared_slots()))
    }

    /// Replaces a node's claim, and adds the slots whose owner may change to `affected`.
    fn set_claim(&mut self, node: NodeNo, claimant: Option<Claimant<'_>>, affected: &mut SlotSet) {
        let new = claimant.map(|master| CachedClaim {
            priority: master.priority,
            slots: Arc::clone(master.shared_slots()),
        });

        match (&self.claims[node.index()], &new) {
            (Some(old), Some(new)) if old.priority == new.priority => {
                affected.union_with(&old.slots.without(&new.slots));
                affected.union_with(&new.slots.without(&old.slots));
            }
            (old, new) => {
                for claim in old.iter().chain(new) {
                    affected.union_with(&claim.slots);
                }
            }
        }
        self.claims[node.index()] = new;
    }

    /// Gives each of the slots to its strongest claimant.
    fn reassign(&mut self, slots: &SlotSet) {
        let owners = Arc::make_mut(&mut self.owners);
        for (first, last) in slots.runs() {
            owners.assign(first, last, None);
        }

        let mut claimed = Vec::new();
        for (node, claim) in (0..).map(NodeNo).zip(&self.claims) {
            let Some(claim) = claim else { continue };
            for run in claim.slots.intersection(slots).runs() {
                claimed.push((claim.priority, node, run));
            }
        }

        // Claims with a higher priority come last, and overwrite the others.
        claimed.sort_unstable();
        for (_, node, (first, last)) in claimed {
            owners.assign(first, last, Some(node));
        }
    }
}

impl<P: Program> World<P> {
    /// Returns the nodes that have a process.
    pub(super) fn servers(&self) -> impl Iterator<Item = (NodeNo, &Node)> {
        let nodes = (0..self.node_count() as u32).map(NodeNo);
        nodes.filter_map(|node| Some((node, self.node(node)?.as_node()?)))
    }

    /// Returns the cluster masters that have loaded their data, in node order.
    pub fn claimants(&self) -> impl Iterator<Item = Claimant<'_>> {
        (0..self.node_count() as u32).filter_map(|node| self.claimant(NodeNo(node)))
    }

    fn claimant(&self, node: NodeNo) -> Option<Claimant<'_>> {
        let server = self.node(node)?.as_node()?;
        let bus = server.cluster()?;
        if server.is_loading() || !bus.is_master() {
            return None;
        }

        let myself = bus.table.peer(bus.myself);
        let priority = ClaimPriority::new(myself.config_epoch.0, bus.id_of(self.ids(), bus.myself));
        let name = bus.table.node(bus.myself);
        Some(Claimant { node, server, bus, name, slots: &myself.slots, priority })
    }

    /// Returns the claimant with the strongest claim to each slot. Only the nodes that have run
    /// since the last call are examined, and the same allocation is returned until a claim changes.
    #[must_use]
    pub fn slot_owners(&self) -> Arc<Owners<NodeNo>> {
        let mut cache = self.owner_cache.borrow_mut();
        let is_disrupted = cache
            .updated_at
            .is_none_or(|updated_at| self.activity.changes_since(updated_at) == ChangeScope::All);
        cache.updated_at = Some(self.activity);
        cache.claims.resize(self.node_count(), None);

        let mut affected: Option<SlotSet> = None;
        for (node, machine) in (0..).map(NodeNo).zip(&self.machines) {
            let has_run = machine.may_have_new_claim.take();
            if !has_run && !is_disrupted {
                continue;
            }
            let claimant = self.claimant(node);
            if !cache.has_claim(node, claimant) {
                cache.set_claim(node, claimant, affected.get_or_insert_default());
            }
        }

        if let Some(affected) = &affected {
            cache.reassign(affected);
        }
        Arc::clone(&cache.owners)
    }

    /// Asserts that the cached owners, if there are any, match the masters' slot maps.
    pub(super) fn audit_slot_owners(&self) {
        let is_cached = self.owner_cache.borrow().updated_at.is_some();
        if is_cached {
            assert_eq!(*self.slot_owners(), slot_owners(self.claimants()), "stale slot owners");
        }
    }
}
