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
    pub(crate) fn are_most(
        &self,
        view: &View,
        node: NodeNo,
        is_such: impl Fn(NodeIx) -> bool,
    ) -> bool {
        let are_most = |masters| self.are_most_of(masters, view, node, &is_such);
        are_most(&self.present) || self.present != self.settled && are_most(&self.settled)
    }

    /// Whether a node has to find more than half of the masters such: of those that there are now, or of those that all nodes can
    /// know, if it has heard of no others.
    pub(crate) fn are_most_for(
        &self,
        view: &View,
        node: NodeNo,
        is_such: impl Fn(NodeIx) -> bool,
    ) -> bool {
        let mut new = self.present.iter().filter(|master| !self.settled.contains(master));
        match new.any(|&master| view.node(node).owns_slots(master)) {
            true => self.will_be_most(view, node, is_such),
            false => self.are_most(view, node, is_such),
        }
    }

    /// Whether more than half of the masters that there are now are such. All nodes count these sooner or later.
    pub(crate) fn will_be_most(
        &self,
        view: &View,
        node: NodeNo,
        is_such: impl Fn(NodeIx) -> bool,
    ) -> bool {
        self.are_most_of(&self.present, view, node, is_such)
    }

    /// The masters with slots in the cluster of a node.
    pub(crate) fn members<'a>(
        &'a self,
        view: &'a View,
        node: NodeNo,
    ) -> impl Iterator<Item = NodeIx> + use<'a> {
        self.present.iter().copied().filter(move |&master| self.is_member(view, node, master))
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
    pub(crate) fn were_most(
        &self,
        view: &View,
        node: NodeNo,
        since: Time,
        some: &[NodeIx],
    ) -> bool {
        let was_master = |name| {
            let own = self.stepped_down.get(&name).copied();
            self.ceased(name).is_some_and(|ceased| ceased.max(own.unwrap_or(ceased)) >= since)
        };
        let were_most = |masters: &MasterNames| {
            let all = masters.iter().filter(|&&master| self.is_member(view, node, master)).count();
            let is_replaced = |name: &NodeIx| {
                let old = self.told_to_take_over.get(name);
                old.is_some_and(|old| masters.contains(old) && !some.contains(old))
            };
            let is_unaware = |name: &NodeIx| {
                let mut heirs = self.unaware.range((*name, NodeIx(0))..=(*name, NodeIx(u32::MAX)));
                heirs.any(|((_, heir), &until)| {
                    // One that has died may not have told any node, and the shard has no other vote.
                    let is_dead = view.named(*heir).is_none_or(|heir| !view.node(heir).answers());
                    (self.now <= until || is_dead) && masters.contains(heir) && !some.contains(heir)
                })
            };
            // Of two with the same slots and epoch each node keeps to the one that it has heard of first (§5.8.3).
            let is_tied = |name: &NodeIx| {
                let same = self.claims.get(name);
                let mut others = masters.iter().filter(|master| !some.contains(master));
                same.is_some() && others.any(|master| self.claims.get(master) == same)
            };
            let counts = |name: &&NodeIx| {
                masters.contains(name)
                    || is_tied(name)
                    || was_master(**name)
                    || is_replaced(name)
                    || is_unaware(name)
            };
            some.iter().filter(counts).count() >= majority(all)
        };
        were_most(&self.present)
            || were_most(&self.settled)
            || were_most(&self.settled_for(view.node(node)))
            || !self.brief.is_empty() && {
                let its = view.node(node);
                let is_heard =
                    |name: &&NodeIx| !self.brief.contains(*name) || its.owns_slots(**name);
                were_most(&self.settled.iter().filter(is_heard).copied().collect())
            }
    }

    /// The masters that all nodes can know, without those that have given all their slots to others of them, as far as a node
    /// knows that. So a majority stays one, and no minority becomes one. That a master has lost such slots since, the node
    /// need not know.
    pub(super) fn settled_for(&self, its: &NodeView) -> MasterNames {
        // One that has just won has the slots of the master whose place it takes, and has not said so yet.
        let has_heir = |name: &NodeIx| {
            let mut heirs = self.unaware.range((*name, NodeIx(0))..=(*name, NodeIx(u32::MAX)));
            heirs.any(|((_, heir), _)| self.settled.contains(heir))
        };
        let claims = self.claims.iter();
        let claims = claims.filter(|(name, _)| self.settled.contains(name) || has_heir(name));
        let mut taken: Vec<(Slot, Slot)> =
            claims.flat_map(|(_, claim)| claim.slots.iter().copied()).collect();
        let known = its.slots().runs().iter().filter(|run| self.settled.contains(&run.owner));
        taken.extend(known.map(|run| (run.first, run.last)));
        taken.sort_unstable();
        let has_left = |master: &NodeIx| {
            let own = self.given_up.get(master).filter(|_| !self.claims.contains_key(master));
            own.is_some_and(|own| own.iter().all(|&run| is_covered(run, &taken)))
                && !its.owns_slots(*master)
        };
        self.settled.iter().copied().filter(|master| !has_left(master)).collect()
    }

    /// The fewest masters that a node may count.
    pub(crate) fn fewest(&self, view: &View, node: NodeNo) -> usize {
        let count = |masters: &MasterNames| {
            masters.iter().filter(|&&master| self.is_member(view, node, master)).count()
        };
        count(&self.present).min(count(&self.settled))
    }

    /// Whether more than half of these masters are such, as far as they are in the cluster of a node.
    fn are_most_of(
        &self,
        masters: &MasterNames,
        view: &View,
        node: NodeNo,
        is_such: impl Fn(NodeIx) -> bool,
    ) -> bool {
        let its = masters.iter().filter(|&&master| self.is_member(view, node, master));
        let (such, all) =
            its.fold((0, 0), |(such, all), &master| (such + usize::from(is_such(master)), all + 1));
        such >= majority(all)
    }

    /// Whether a master belongs to the cluster of a node: it is itself a member, or, if it is dead, a master that is one holds it for
    /// an owner of slots, or the master whose place it has taken unheard. That it was forgotten by one node alone changes nothing.
    fn is_member(&self, view: &View, node: NodeNo, master: NodeIx) -> bool {
        let its = view.node(node);
        if its.name() == Some(master) {
            return true;
        }
        let answers = view.named(master).is_some_and(|node| view.node(node).answers());
        let replaced = || {
            let own =
                self.unaware.keys().filter(|&&(old, heir)| heir == master && !self.owns_slots(old));
            own.map(|&(old, _)| old)
        };
        let is_held = |by: &NodeView| match answers {
            true => by.knows(master),
            false => {
                by.role() == NodeRole::Master
                    && (by.owns_slots(master) || replaced().any(|old| by.owns_slots(old)))
            }
        };
        let mut others = its.known().filter_map(|other| view.named(other)).map(|no| view.node(no));
        is_held(its) || others.any(|other| other.answers() && is_held(other))
    }
}
