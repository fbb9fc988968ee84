//! The owners of slots, for each node (§5.6.4, §5.8, §8.6).

use smallvec::SmallVec;

use crate::invariants::per_node::PerNode;
use crate::invariants::{Invariant, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::observe::What;
use crate::world::view::{NodeView, View};
use sim_node::effect::notice::{NodeRole, Notice};
use sim_store::id::NodeIx;
use sim_store::rules::Rule;
use sim_store::slot::Slot;
use sim_store::slot::owners::OwnedRun;

/// What changes in the views of nodes.
#[derive(Debug, Default)]
pub(super) struct Slots {
    /// The nodes that have become replicas for a node, or own slots, by what it handles now.
    changed: PerNode<SmallVec<[(NodeIx, SlotChange); 2]>>,
    /// The replicas that have slots in the nodes.conf with which a node has started. An earlier version may have written that.
    loaded: PerNode<Vec<NodeIx>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SlotChange {
    BecomesReplica,
    GetsSlots,
}

impl InvariantCheck for Slots {
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        let What::Notice { node, notice } = scene.record.what else { return };
        match notice {
            Notice::Role { of, role: NodeRole::Replica(_) } => {
                let is_news = scene.handled.is_start || !self.loaded.of(node).contains(&of);
                self.changed.of(node).extend(is_news.then_some((of, SlotChange::BecomesReplica)));
            }
            Notice::Role { of, .. } => self.loaded.of(node).retain(|&other| other != of),
            Notice::Slots { first, last, from, to } => {
                let by_order = scene.handled.order.is_some();
                match (from.filter(|_| !by_order), to) {
                    (Some(from), Some(to)) => {
                        newer_claims_win(scene, report, node, (first, last), (from, to));
                    }
                    (Some(from), None) => stays_assigned(scene, report, node, (first, last), from),
                    (None, _) => {}
                }
                self.changed.of(node).extend(to.map(|to| (to, SlotChange::GetsSlots)));
            }
            Notice::AllTold => {
                let changed = std::mem::take(self.changed.of(node));
                if scene.handled.is_start {
                    let its = scene.view.node(node);
                    let names = changed.iter().map(|&(name, _)| name);
                    *self.loaded.of(node) =
                        names.filter(|&name| is_replica_with_slots(its, name)).collect();
                } else if !changed.is_empty() {
                    only_masters_own_slots(scene, report, node, &changed);
                }
            }
            _ => {}
        }
    }
}

/// In the view of a node, another one takes slots from their owner: its epoch must be greater (§5.8.3). For itself a
/// node takes slots by an election, which has its own invariants.
fn newer_claims_win(
    scene: &Scene<'_>,
    report: &mut Report,
    node: NodeNo,
    slots: (Slot, Slot),
    (from, to): (NodeIx, NodeIx),
) {
    let its = scene.view.node(node);
    if its.name() == Some(to) {
        return;
    }
    // Later versions do not compare epochs with those of an owner that has given the slots up.
    let version = its.settings().version;
    let is_free = version.has(Rule::UnclaimedSlotsAreFree) || version.has(Rule::SlotsAreHandedOver);
    if is_free && scene.electorate.may_be_unclaimed(scene.record.at, from, slots, scene.situation) {
        return;
    }
    report.examined(Invariant::NewerClaimsWin);
    if its.config_epoch_of(to) <= its.config_epoch_of(from) {
        let way = "claim-without-higher-epoch";
        report.broken(Invariant::NewerClaimsWin, way, scene.record, vec![node]);
    }
}

/// In the view of a node, slots lose their owner: no other node may own them (§5.6.4).
fn stays_assigned(
    scene: &Scene<'_>,
    report: &mut Report,
    node: NodeNo,
    slots: (Slot, Slot),
    from: NodeIx,
) {
    report.examined(Invariant::OwnedSlotsStayAssigned);
    let Some(owner) = living_owner(scene.view, slots) else { return };
    let way = match scene.view.node(node).role_of(from) {
        // It was a replica once, and a message from that time has come late (§3.9.2).
        NodeRole::Replica(_) if scene.view.node(owner).name() == Some(from) => {
            "unassigned-by-stale-message"
        }
        NodeRole::Replica(_) => "unassigned-before-new-claim",
        _ => "unassigned-while-owned",
    };
    report.broken(Invariant::OwnedSlotsStayAssigned, way, scene.record, vec![node, owner]);
}

/// A node that runs and owns any of these slots, as it sees that itself.
fn living_owner(view: &View, (first, last): (Slot, Slot)) -> Option<NodeNo> {
    let touches = |run: &&OwnedRun<NodeIx>| run.first <= last && run.last >= first;
    let owns = |its: &NodeView| {
        its.answers()
            && its.role() == NodeRole::Master
            && its.slots().runs().iter().filter(touches).any(|run| its.name() == Some(run.owner))
    };
    view.nodes().find_map(|(node, its)| owns(its).then_some(node))
}

fn is_replica_with_slots(view: &NodeView, name: NodeIx) -> bool {
    matches!(view.role_of(name), NodeRole::Replica(_)) && view.owns_slots(name)
}

fn only_masters_own_slots(
    scene: &Scene<'_>,
    report: &mut Report,
    node: NodeNo,
    changed: &[(NodeIx, SlotChange)],
) {
    report.examined(Invariant::OnlyMastersOwnSlots);
    let its = scene.view.node(node);
    // In Valkey 8 the slots of a master that steps down wait for the claim of its successor.
    let waits = [Rule::SlotsWaitForTheirOwner, Rule::LeftSlotsWait];
    let waits = waits.into_iter().any(|rule| its.settings().version.has(rule));
    let may_wait = |name, change| {
        let own = scene.view.named(name).map(|node| scene.view.node(node).role());
        // One that is just being started does not know its role yet.
        let was_replica = own != Some(NodeRole::Master) || scene.electorate.has_just_changed(name);
        waits && change == SlotChange::BecomesReplica && was_replica
    };
    let is_wrong = |&&(name, change): &&(NodeIx, SlotChange)| {
        is_replica_with_slots(its, name) && !may_wait(name, change)
    };
    if let Some(&(name, change)) = changed.iter().rfind(is_wrong) {
        let own = scene.view.named(name).map(|node| scene.view.node(node).role());
        let way = match change {
            SlotChange::GetsSlots => "replica-given-slots",
            // It was a replica once, and a message from that time has come late (§3.9.2).
            SlotChange::BecomesReplica if own == Some(NodeRole::Master) => {
                "owner-seen-as-replica"
            }
            SlotChange::BecomesReplica => "demoted-owner-kept-slots",
        };
        report.broken(Invariant::OnlyMastersOwnSlots, way, scene.record, vec![node]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tale::{Tale, moved};
    use sim_node::effect::notice::Order;
    use sim_node::wire::packet::Epoch;

    #[test]
    fn slots_go_to_whoever_has_a_greater_epoch() {
        let of = NodeIx(0);
        let learn = |epoch| Notice::ConfigEpoch { of, epoch: Epoch(epoch) };
        let way = "claim-without-higher-epoch";
        // Their owner has epoch 2.
        for (before, expected) in
            [(learn(3), None), (learn(2), Some(way)), (Notice::Ordered(Order::ChangeSlots), None)]
        {
            let mut tale = Tale::new();
            tale.handle(2, [before, moved(1, Some(0))]);
            assert_eq!(tale.ways(Invariant::NewerClaimsWin), Vec::from_iter(expected));
        }
    }

    #[test]
    fn slots_are_not_lost_while_somebody_owns_them() {
        let demoted = Notice::Role { of: NodeIx(1), role: NodeRole::Replica(None) };
        let promoted = Notice::Role { of: NodeIx(4), role: NodeRole::Master };
        let early = "unassigned-before-new-claim";
        let never = "unassigned-while-owned";
        for (successor, notices, expected) in [
            (true, vec![demoted, moved(1, None)], Some(early)),
            (true, vec![demoted, moved(1, Some(4))], None),
            (false, vec![moved(1, None)], Some(never)),
            (false, vec![Notice::Ordered(Order::Forget(NodeIx(1))), moved(1, None)], None),
        ] {
            let mut tale = Tale::new();
            if successor {
                tale.die(1);
                tale.handle(4, [promoted, moved(1, Some(4))]);
            }
            tale.handle(2, notices);
            assert_eq!(tale.ways(Invariant::OwnedSlotsStayAssigned), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_replica_has_no_slots() {
        let demoted = Notice::Role { of: NodeIx(1), role: NodeRole::Replica(None) };
        let kept = "demoted-owner-kept-slots";
        let old = "owner-seen-as-replica";
        for (is_replica, notices, expected) in [
            (true, vec![demoted, moved(1, Some(2))], None),
            (true, vec![demoted], Some(kept)),
            (false, vec![demoted], Some(old)),
            (false, vec![moved(1, Some(5))], Some("replica-given-slots")),
        ] {
            let mut tale = Tale::new();
            if is_replica {
                tale.handle(1, [demoted, moved(1, None)]);
            }
            tale.handle(0, notices);
            assert_eq!(tale.ways(Invariant::OnlyMastersOwnSlots), Vec::from_iter(expected));
        }
    }
}
