//! The owners of slots, for each node (§5.6.4, §5.8, §8.6).

use smallvec::SmallVec;

use crate::invariants::per_node::PerNode;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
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
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let RecordPayload::Notice { node, notice } = ctx.record.what else { return };
        match notice {
            Notice::Role { of, role: NodeRole::Replica(_) } => {
                let is_new = ctx.trigger.is_start || !self.loaded.of(node).contains(&of);
                self.changed.of(node).extend(is_new.then_some((of, SlotChange::BecomesReplica)));
            }
            Notice::Role { of, .. } => self.loaded.of(node).retain(|&other| other != of),
            Notice::Slots { first, last, from, to } => {
                let by_command = ctx.trigger.order.is_some();
                match (from.filter(|_| !by_command), to) {
                    (Some(from), Some(to)) => {
                        newer_claims_win(ctx, report, node, (first, last), (from, to));
                    }
                    (Some(from), None) => stays_assigned(ctx, report, node, (first, last), from),
                    (None, _) => {}
                }
                self.changed.of(node).extend(to.map(|to| (to, SlotChange::GetsSlots)));
            }
            Notice::AllTold => {
                let changed = std::mem::take(self.changed.of(node));
                if ctx.trigger.is_start {
                    let node_view = ctx.view.node(node);
                    let names = changed.iter().map(|&(name, _)| name);
                    *self.loaded.of(node) =
                        names.filter(|&name| is_replica_with_slots(node_view, name)).collect();
                } else if !changed.is_empty() {
                    only_masters_own_slots(ctx, report, node, &changed);
                }
            }
            _ => {}
        }
    }
}

/// In the view of a node, another one takes slots from their owner: its epoch must be greater (§5.8.3). For itself a
/// node takes slots by an election, which has its own invariants.
fn newer_claims_win(
    ctx: &EventContext<'_>,
    report: &mut Report,
    node: NodeNo,
    slots: (Slot, Slot),
    (from, to): (NodeIx, NodeIx),
) {
    let node_view = ctx.view.node(node);
    if node_view.name() == Some(to) {
        return;
    }
    // Later versions do not compare epochs with those of an owner that has given the slots up.
    let version = node_view.settings().version;
    let is_free = version.has(Rule::UnclaimedSlotsAreFree) || version.has(Rule::SlotsAreHandedOver);
    if is_free && ctx.electorate.may_be_unclaimed(ctx.record.at, from, slots, ctx.fault_state) {
        return;
    }
    report.checked(Invariant::NewerClaimsWin);
    if node_view.config_epoch_of(to) <= node_view.config_epoch_of(from) {
        let reason = "claim-without-higher-epoch";
        report.add_violation(Invariant::NewerClaimsWin, reason, ctx.record, vec![node]);
    }
}

/// In the view of a node, slots lose their owner: no other node may own them (§5.6.4).
fn stays_assigned(
    ctx: &EventContext<'_>,
    report: &mut Report,
    node: NodeNo,
    slots: (Slot, Slot),
    from: NodeIx,
) {
    report.checked(Invariant::OwnedSlotsStayAssigned);
    let Some(owner) = living_owner(ctx.view, slots) else { return };
    let reason = match ctx.view.node(node).role_of(from) {
        // It was a replica once, and a message from that time has come late (§3.9.2).
        NodeRole::Replica(_) if ctx.view.node(owner).name() == Some(from) => {
            "unassigned-by-stale-message"
        }
        NodeRole::Replica(_) => "unassigned-before-new-claim",
        _ => "unassigned-while-owned",
    };
    report.add_violation(Invariant::OwnedSlotsStayAssigned, reason, ctx.record, vec![node, owner]);
}

/// A node that runs and owns any of these slots, as it sees that itself.
fn living_owner(view: &View, (first, last): (Slot, Slot)) -> Option<NodeNo> {
    let touches = |run: &&OwnedRun<NodeIx>| run.first <= last && run.last >= first;
    let owns = |node_view: &NodeView| {
        node_view.is_responsive()
            && node_view.role() == NodeRole::Master
            && node_view
                .slots()
                .runs()
                .iter()
                .filter(touches)
                .any(|run| node_view.name() == Some(run.owner))
    };
    view.nodes().find_map(|(node, node_view)| owns(node_view).then_some(node))
}

fn is_replica_with_slots(view: &NodeView, name: NodeIx) -> bool {
    matches!(view.role_of(name), NodeRole::Replica(_)) && view.owns_slots(name)
}

fn only_masters_own_slots(
    ctx: &EventContext<'_>,
    report: &mut Report,
    node: NodeNo,
    changed: &[(NodeIx, SlotChange)],
) {
    report.checked(Invariant::OnlyMastersOwnSlots);
    let node_view = ctx.view.node(node);
    // In Valkey 8 the slots of a master that steps down wait for the claim of its successor.
    let waits = [Rule::SlotsWaitForTheirOwner, Rule::LeftSlotsWait];
    let waits = waits.into_iter().any(|rule| node_view.settings().version.has(rule));
    let may_wait = |name, change| {
        let own = ctx.view.named(name).map(|node| ctx.view.node(node).role());
        // One that is just being started does not know its role yet.
        let was_replica = own != Some(NodeRole::Master) || ctx.electorate.has_just_changed(name);
        waits && change == SlotChange::BecomesReplica && was_replica
    };
    let is_wrong = |&&(name, change): &&(NodeIx, SlotChange)| {
        is_replica_with_slots(node_view, name) && !may_wait(name, change)
    };
    if let Some(&(name, change)) = changed.iter().rfind(is_wrong) {
        let own = ctx.view.named(name).map(|node| ctx.view.node(node).role());
        let reason = match change {
            SlotChange::GetsSlots => "replica-given-slots",
            // It was a replica once, and a message from that time has come late (§3.9.2).
            SlotChange::BecomesReplica if own == Some(NodeRole::Master) => "owner-seen-as-replica",
            SlotChange::BecomesReplica => "demoted-owner-kept-slots",
        };
        report.add_violation(Invariant::OnlyMastersOwnSlots, reason, ctx.record, vec![node]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::{MockCluster, moved};
    use sim_node::effect::notice::AdminCommand;
    use sim_node::wire::packet::Epoch;

    #[test]
    fn greater_epoch_wins_slots() {
        let of = NodeIx(0);
        let learn = |epoch| Notice::ConfigEpoch { of, epoch: Epoch(epoch) };
        let reason = "claim-without-higher-epoch";
        // Their owner has epoch 2.
        for (before, expected) in [
            (learn(3), None),
            (learn(2), Some(reason)),
            (Notice::Ordered(AdminCommand::ChangeSlots), None),
        ] {
            let mut mock = MockCluster::new();
            mock.emit_batch(2, [before, moved(1, Some(0))]);
            assert_eq!(mock.reasons(Invariant::NewerClaimsWin), Vec::from_iter(expected));
        }
    }

    #[test]
    fn owned_slots_stay_assigned() {
        let demoted = Notice::Role { of: NodeIx(1), role: NodeRole::Replica(None) };
        let promoted = Notice::Role { of: NodeIx(4), role: NodeRole::Master };
        let early = "unassigned-before-new-claim";
        let never = "unassigned-while-owned";
        for (successor, notices, expected) in [
            (true, vec![demoted, moved(1, None)], Some(early)),
            (true, vec![demoted, moved(1, Some(4))], None),
            (false, vec![moved(1, None)], Some(never)),
            (false, vec![Notice::Ordered(AdminCommand::Forget(NodeIx(1))), moved(1, None)], None),
        ] {
            let mut mock = MockCluster::new();
            if successor {
                mock.exit_process(1);
                mock.emit_batch(4, [promoted, moved(1, Some(4))]);
            }
            mock.emit_batch(2, notices);
            assert_eq!(mock.reasons(Invariant::OwnedSlotsStayAssigned), Vec::from_iter(expected));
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
            let mut mock = MockCluster::new();
            if is_replica {
                mock.emit_batch(1, [demoted, moved(1, None)]);
            }
            mock.emit_batch(0, notices);
            assert_eq!(mock.reasons(Invariant::OnlyMastersOwnSlots), Vec::from_iter(expected));
        }
    }
}
