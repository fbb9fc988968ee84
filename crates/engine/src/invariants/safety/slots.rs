//! Checks each change to a node's slot table (§5.6.4, §5.8), and the keys of migrating slots.

use smallvec::SmallVec;

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::{Exemption, Invariant, Report};
use crate::network::NodeNo;
use crate::world::observe::RecordPayload;
use crate::world::{ProcessStatus, World};
use sim_core::{NodeIx, Owners, Rule, Slot, Time};
use sim_node::{AdminCommand, Bus, Node, NodeRole, Notice};

#[derive(Debug, Clone, Default)]
pub(super) struct SlotChecks {
    /// The peers that each node has demoted or given slots to in its current batch.
    changed: PerNode<SmallVec<[(NodeIx, SlotChange); 2]>>,
    /// The slots that each node has granted in an atomic migration, but still lists as its own.
    granted: PerNode<Owners<()>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SlotChange {
    BecomesReplica,
    GainsSlots,
}

impl SlotChecks {
    /// Checks each change of a slot's owner, and that no replica ends up owning slots.
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let RecordPayload::Notice { node, notice } = ctx.record.payload else { return };
        if ctx.state.trigger.is_start {
            *self.granted.of(node) = Owners::new();
            return;
        }

        match notice {
            Notice::Role { node: of, role: NodeRole::Replica(_) } => {
                self.changed.of(node).push((of, SlotChange::BecomesReplica));
            }
            // The command exercises the invariant even if the node refuses it.
            Notice::AdminCommandReceived(
                AdminCommand::SetSlotNode(..) | AdminCommand::ChangeSlots,
            ) => {
                report.checked(Invariant::OnlyMastersOwnSlots);
            }
            // After an atomic migration, some versions let the source give up the slots whatever
            // the epochs.
            Notice::SlotsImported { from, first, last } => {
                if let Some(source) = ctx.state.view.named(from)
                    && ctx.view(source).settings().version.has(Rule::GrantedSlotsIgnoreEpochs)
                {
                    self.granted.of(source).assign(first, last, Some(()));
                }
            }
            Notice::Slots { first, last, from, to } => {
                self.check_owner_change(ctx, report, node, (first, last), from, to);
                if let Some(new_owner) = to {
                    self.changed.of(node).push((new_owner, SlotChange::GainsSlots));
                }
            }
            // Roles and slots only have to be consistent at the end of a batch of notices.
            Notice::EndOfBatch => {
                for (peer, change) in self.changed.of(node).drain(..) {
                    check_role(ctx, report, node, peer, change);
                }
            }
            _ => {}
        }
    }

    /// Checks a change to the slot table of `node`.
    fn check_owner_change(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        (first, last): (Slot, Slot),
        old_owner: Option<NodeIx>,
        new_owner: Option<NodeIx>,
    ) {
        // A grant from an atomic migration allows one change of owner, whatever the epochs.
        let granted = self.granted.of(node);
        let is_granted = first.up_to(last).all(|slot| granted.owner(slot).is_some());
        granted.assign(first, last, None);

        // Any node may take an unassigned slot, and an operator may reassign any slot.
        let Some(old_owner) = old_owner else { return };
        if ctx.state.trigger.command.is_some() {
            return;
        }

        // A direct transfer counts as a passed check, since the slots were never unassigned.
        report.checked(Invariant::OwnedSlotsStayAssigned);
        match new_owner {
            Some(_) if is_granted => {}
            Some(new_owner) => check_claim(ctx, report, node, (first, last), old_owner, new_owner),
            None => check_unassignment(ctx, report, node, (first, last), old_owner),
        }
    }
}

fn claims_any(ctx: &EventContext<'_>, id: NodeIx, (first, last): (Slot, Slot)) -> bool {
    ctx.state.ownership.slots_of(id).iter().any(|&(start, end)| start <= last && first <= end)
}

/// Checks that a peer takes slots only with a higher config epoch (§5.8.3).
fn check_claim(
    ctx: &EventContext<'_>,
    report: &mut Report,
    node: NodeNo,
    slots: (Slot, Slot),
    old_owner: NodeIx,
    new_owner: NodeIx,
) {
    let view = ctx.view(node);
    if view.id() == Some(new_owner) {
        return;
    }

    // Later versions ignore the epoch of an owner whose last message lacked the slots. That
    // message may be a late one, from before the owner got them. It may also be an UPDATE from a
    // node on which an operator has reassigned them.
    let version = view.settings().version;
    if version.has(Rule::ReassignUnclaimedSlots) || version.has(Rule::TransferSlotsOnDemotion) {
        let may_have_omitted_slots = !claims_any(ctx, old_owner, slots)
            || ctx.state.ownership.claim(old_owner).is_some_and(|claim| claim.was_resized)
            || slots.0.up_to(slots.1).all(|slot| ctx.state.operator.is_partly_assigned(slot));
        if may_have_omitted_slots {
            if view.config_epoch_of(new_owner) <= view.config_epoch_of(old_owner) {
                report.exempt(Exemption::OmittedSlots);
            }
            return;
        }
    }

    report.checked(Invariant::HigherEpochWinsSlot);
    if view.config_epoch_of(new_owner) <= view.config_epoch_of(old_owner) {
        let nodes = ctx.node_and_peer(node, new_owner);
        report.add_violation(ViolationKind::ClaimWithoutHigherEpoch, ctx.record, nodes);
    }
}

/// Checks that a node unassigns slots only if no live master claims them (§5.6.4).
fn check_unassignment(
    ctx: &EventContext<'_>,
    report: &mut Report,
    node: NodeNo,
    slots: (Slot, Slot),
    old_owner: NodeIx,
) {
    let live_claimant = ctx.state.view.nodes().find(|&(peer, view)| {
        peer != node
            && view.is_responsive()
            && view.id().is_some_and(|id| claims_any(ctx, id, slots))
    });
    let Some((claimant, claimant_view)) = live_claimant else { return };

    let is_seen_as_replica = matches!(ctx.view(node).role_of(old_owner), NodeRole::Replica(_));
    let kind = if !is_seen_as_replica {
        ViolationKind::UnassignedWhileOwned
    } else if claimant_view.id() == Some(old_owner) {
        ViolationKind::UnassignedByStaleMessage
    } else {
        ViolationKind::UnassignedBeforeNewClaim
    };
    report.add_violation(kind, ctx.record, vec![node, claimant]);
}

/// Checks that a node does not list a replica as a slot owner.
fn check_role(
    ctx: &EventContext<'_>,
    report: &mut Report,
    node: NodeNo,
    peer: NodeIx,
    change: SlotChange,
) {
    report.checked(Invariant::OnlyMastersOwnSlots);
    let view = ctx.view(node);
    let is_replica = matches!(view.role_of(peer), NodeRole::Replica(_));
    if !is_replica || !view.owns_slots(peer) {
        return;
    }

    let keeps_slots = view.settings().version.keeps_slots_of_demoted_masters();
    if change == SlotChange::BecomesReplica && keeps_slots {
        return;
    }

    let kind = if change == SlotChange::GainsSlots {
        ViolationKind::ReplicaGivenSlots
    } else if ctx.state.ownership.slots_of(peer).is_empty() {
        ViolationKind::DemotedOwnerKeptSlots
    } else {
        ViolationKind::OwnerSeenAsReplica
    };
    report.add_violation(kind, ctx.record, ctx.node_and_peer(node, peer));
}

/// Checks that no key exists on both ends of a slot migration (§9.9). Blocked nodes are skipped,
/// because a key exists twice while MIGRATE is in progress.
pub(crate) fn check_key_copies(world: &World, report: &mut Report) {
    for target in running_masters(world) {
        for (&slot, &peer) in &target.bus.slots.importing {
            let source_id = target.bus.table.node(peer);
            let source = running_masters(world).find(|master| master.id() == source_id);
            let Some(source) = source else { continue };

            for key in target.server.keys.keys_in_slot(slot) {
                let is_on_source = source.server.keys.get(key).is_some();
                report.check_imported_key(world.now(), source.node, target.node, is_on_source);
            }
        }
    }
}

impl Report {
    /// Checks a key that `target` has in a slot that it is importing from `source`.
    pub fn check_imported_key(
        &mut self,
        at: Time,
        source: NodeNo,
        target: NodeNo,
        is_on_source: bool,
    ) {
        self.checked(Invariant::NoDuplicateKeys);
        if is_on_source {
            self.add_outcome(ViolationKind::KeyOnBothMasters, at, vec![source, target]);
        }
    }
}

struct RunningMaster<'a> {
    node: NodeNo,
    server: &'a Node,
    bus: &'a Bus,
}

impl RunningMaster<'_> {
    fn id(&self) -> NodeIx {
        self.bus.table.node(self.bus.myself)
    }
}

fn running_masters(world: &World) -> impl Iterator<Item = RunningMaster<'_>> {
    (0..world.node_count() as u32).map(NodeNo).filter_map(|node| {
        let server = world.node(node)?;
        if world.status(node) != ProcessStatus::Running || !server.is_master() {
            return None;
        }
        Some(RunningMaster { node, server, bus: server.cluster()? })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::safety::mock_cluster::{MockCluster, slots_moved_notice};
    use sim_node::{AdminCommand, Epoch};

    const DEMOTED: Notice = Notice::Role { node: NodeIx(1), role: NodeRole::Replica(None) };

    #[test]
    fn slots_change_owner_by_epoch_or_command() {
        // The current owner has epoch 2.
        let learn = |epoch| Notice::ConfigEpoch { node: NodeIx(0), epoch: Epoch(epoch) };
        for (before, expected) in [
            (learn(3), None),
            (learn(2), Some("claim-without-higher-epoch")),
            (Notice::AdminCommandReceived(AdminCommand::ChangeSlots), None),
        ] {
            let mut mock = MockCluster::new();
            mock.emit(2, [before, slots_moved_notice(1, Some(0))]);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn owned_slots_stay_assigned() {
        let forget = Notice::AdminCommandReceived(AdminCommand::Forget(NodeIx(1)));
        for (is_replaced, before, expected) in [
            (true, Some(DEMOTED), Some("unassigned-before-new-claim")),
            (false, Some(DEMOTED), Some("unassigned-by-stale-message")),
            (false, None, Some("unassigned-while-owned")),
            (false, Some(forget), None),
        ] {
            let mut mock = MockCluster::new();
            if is_replaced {
                mock.kill(1);
                mock.emit(
                    4,
                    [
                        Notice::Role { node: NodeIx(4), role: NodeRole::Master },
                        slots_moved_notice(1, Some(4)),
                    ],
                );
            }
            mock.emit(2, before.into_iter().chain([slots_moved_notice(1, None)]));
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn replicas_own_no_slots() {
        for (steps_down, notice, expected) in [
            (true, DEMOTED, "demoted-owner-kept-slots"),
            (false, DEMOTED, "owner-seen-as-replica"),
            (false, slots_moved_notice(1, Some(5)), "replica-given-slots"),
        ] {
            let mut mock = MockCluster::new();
            if steps_down {
                mock.emit(1, [DEMOTED, slots_moved_notice(1, None)]);
            }
            mock.emit(0, [notice]);
            assert_eq!(mock.violations(), [expected]);
        }
    }
}
