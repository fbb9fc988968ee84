//! Whether some masters are a majority, while the masters change and not all nodes know of that.

use crate::invariants::electorate::{Electorate, MasterNames, is_covered};
use crate::network::NodeNo;
use crate::world::View;
use crate::world::view::NodeView;
use sim_node::effect::notice::NodeRole;
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::slot::Slot;
use sim_store::time::Time;

impl Electorate {
    /// Whether more than half of the masters in the cluster of a node are such: of those that there are now, or of
    /// those that all nodes can know.
    pub(crate) fn is_majority(
        &self,
        view: &View,
        node: NodeNo,
        predicate: impl Fn(NodeIx) -> bool,
    ) -> bool {
        let is_majority = |masters| self.is_majority_of(masters, view, node, &predicate);
        is_majority(&self.current) || self.current != self.settled && is_majority(&self.settled)
    }

    /// Whether a node has to find more than half of the masters such: of those that there are now, or of those that all nodes can
    /// know, if it has heard of no others.
    pub(crate) fn is_majority_for(
        &self,
        view: &View,
        node: NodeNo,
        predicate: impl Fn(NodeIx) -> bool,
    ) -> bool {
        let mut new = self.current.iter().filter(|master| !self.settled.contains(master));
        match new.any(|&master| view.node(node).owns_slots(master)) {
            true => self.is_current_majority(view, node, predicate),
            false => self.is_majority(view, node, predicate),
        }
    }

    /// Whether more than half of the masters that there are now are such. All nodes count these sooner or later.
    pub(crate) fn is_current_majority(
        &self,
        view: &View,
        node: NodeNo,
        predicate: impl Fn(NodeIx) -> bool,
    ) -> bool {
        self.is_majority_of(&self.current, view, node, predicate)
    }

    /// The masters with slots in the cluster of a node.
    pub(crate) fn members<'a>(
        &'a self,
        view: &'a View,
        node: NodeNo,
    ) -> impl Iterator<Item = NodeIx> + use<'a> {
        self.current.iter().copied().filter(move |&master| self.is_member(view, node, master))
    }

    /// Whether a master owns slots of which not all nodes can know yet.
    pub(crate) fn is_new(&self, name: NodeIx) -> bool {
        self.owns_slots(name) && !self.settled.contains(&name)
    }

    /// Whether these nodes are more than half of the masters: of those that there are now, or of those that all nodes can
    /// know. One that has lost its last slot since that time counts, too. So does one that was told to take over, in the
    /// place of its master, and a master that has not heard of its successor yet, in the place of that one. A master that
    /// has given all its slots to other ones does not count for the nodes that know it, though a part of the network may
    /// be cut off and not know. Nor does one that has got its slots right before its end for a node that has not heard of them:
    /// only their owner tells of them (§5.8).
    pub(crate) fn was_majority(
        &self,
        view: &View,
        node: NodeNo,
        since: Time,
        nodes: &[NodeIx],
    ) -> bool {
        let was_master = |name| {
            let own = self.stepped_down.get(&name).copied();
            self.lost_last_slot(name)
                .is_some_and(|ceased| ceased.max(own.unwrap_or(ceased)) >= since)
        };
        let was_majority = |masters: &MasterNames| {
            let all = masters.iter().filter(|&&master| self.is_member(view, node, master)).count();
            let is_replaced = |name: &NodeIx| {
                let old = self.takeovers.get(name);
                old.is_some_and(|old| masters.contains(old) && !nodes.contains(old))
            };
            let is_unaware = |name: &NodeIx| {
                let mut successors =
                    self.unaware.range((*name, NodeIx(0))..=(*name, NodeIx(u32::MAX)));
                successors.any(|((_, successor), &until)| {
                    // One that has died may not have told any node, and the shard has no other vote.
                    let is_dead = view
                        .named(*successor)
                        .is_none_or(|successor| !view.node(successor).is_responsive());
                    (self.now <= until || is_dead)
                        && masters.contains(successor)
                        && !nodes.contains(successor)
                })
            };
            // Of two with the same slots and epoch each node keeps to the one that it has heard of first (§5.8.3).
            let is_tied = |name: &NodeIx| {
                let same = self.claims.get(name);
                let mut others = masters.iter().filter(|master| !nodes.contains(master));
                same.is_some() && others.any(|master| self.claims.get(master) == same)
            };
            let counts = |name: &&NodeIx| {
                masters.contains(name)
                    || is_tied(name)
                    || was_master(**name)
                    || is_replaced(name)
                    || is_unaware(name)
            };
            nodes.iter().filter(counts).count() >= majority(all)
        };
        was_majority(&self.current)
            || was_majority(&self.settled)
            || was_majority(&self.settled_for(view.node(node)))
            || !self.died_early.is_empty() && {
                let node_view = view.node(node);
                let is_known = |name: &&NodeIx| {
                    !self.died_early.contains(*name) || node_view.owns_slots(**name)
                };
                was_majority(&self.settled.iter().filter(is_known).copied().collect())
            }
    }

    /// The masters that all nodes can know, without those that have given all their slots to others of them, as far as a node
    /// knows that. So a majority stays one, and no minority becomes one. That a master has lost such slots since, the node
    /// need not know.
    pub(super) fn settled_for(&self, node_view: &NodeView) -> MasterNames {
        // One that has just won has the slots of the master whose place it takes, and has not said so yet.
        let has_successor = |name: &NodeIx| {
            let mut successors = self.unaware.range((*name, NodeIx(0))..=(*name, NodeIx(u32::MAX)));
            successors.any(|((_, successor), _)| self.settled.contains(successor))
        };
        let claims = self.claims.iter();
        let claims = claims.filter(|(name, _)| self.settled.contains(name) || has_successor(name));
        let mut taken: Vec<(Slot, Slot)> =
            claims.flat_map(|(_, claim)| claim.slots.iter().copied()).collect();
        let known = node_view.slots().runs().iter().filter(|run| self.settled.contains(&run.owner));
        taken.extend(known.map(|run| (run.first, run.last)));
        taken.sort_unstable();
        let has_left = |master: &NodeIx| {
            let own = self.last_claimed.get(master).filter(|_| !self.claims.contains_key(master));
            own.is_some_and(|own| own.iter().all(|&run| is_covered(run, &taken)))
                && !node_view.owns_slots(*master)
        };
        self.settled.iter().copied().filter(|master| !has_left(master)).collect()
    }

    /// The fewest masters that a node may count.
    pub(crate) fn min_size(&self, view: &View, node: NodeNo) -> usize {
        let count = |masters: &MasterNames| {
            masters.iter().filter(|&&master| self.is_member(view, node, master)).count()
        };
        count(&self.current).min(count(&self.settled))
    }

    /// Whether more than half of these masters are such, as far as they are in the cluster of a node.
    fn is_majority_of(
        &self,
        masters: &MasterNames,
        view: &View,
        node: NodeNo,
        predicate: impl Fn(NodeIx) -> bool,
    ) -> bool {
        let members = masters.iter().filter(|&&master| self.is_member(view, node, master));
        let (matching, all) = members.fold((0, 0), |(matching, all), &master| {
            (matching + usize::from(predicate(master)), all + 1)
        });
        matching >= majority(all)
    }

    /// Whether a master belongs to the cluster of a node: it is itself a member, or, if it is dead, a master that is one holds it for
    /// an owner of slots, or the master whose place it has taken unheard. That it was forgotten by one node alone changes nothing.
    fn is_member(&self, view: &View, node: NodeNo, master: NodeIx) -> bool {
        let node_view = view.node(node);
        if node_view.name() == Some(master) {
            return true;
        }
        let answers = view.named(master).is_some_and(|node| view.node(node).is_responsive());
        let replaced = || {
            let own = self
                .unaware
                .keys()
                .filter(|&&(old, successor)| successor == master && !self.owns_slots(old));
            own.map(|&(old, _)| old)
        };
        let is_held = |by: &NodeView| match answers {
            true => by.knows(master),
            false => {
                by.role() == NodeRole::Master
                    && (by.owns_slots(master) || replaced().any(|old| by.owns_slots(old)))
            }
        };
        let mut others =
            node_view.known().filter_map(|other| view.named(other)).map(|no| view.node(no));
        is_held(node_view) || others.any(|other| other.is_responsive() && is_held(other))
    }
}
