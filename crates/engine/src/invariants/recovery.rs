//! What has to be well again some time after the last disturbance: what nodes believe of each other.

use std::collections::BTreeSet;

use crate::invariants::quiescent::QuiescentCluster;
use crate::invariants::{Invariant, InvariantCheck, Report};
use crate::network::NodeNo;
use crate::world::view::NodeView;
use sim_node::effect::notice::NodeRole;
use sim_store::id::NodeIx;
use sim_store::slot::Slot;
use sim_store::slot::owners::{OwnedRun, Owners};

/// Looks at what nodes believe when the cluster has settled.
#[derive(Debug)]
pub(super) struct Recovery;

/// What one node gives to other owners than another one does.
type OwnerDifference = OwnedRun<(Option<NodeIx>, Option<NodeIx>)>;

impl InvariantCheck for Recovery {
    fn check_quiescent(&self, quiescent: &QuiescentCluster<'_>, report: &mut Report) {
        for cluster in &quiescent.clusters {
            nodes_come_to_agree(quiescent, cluster, report);
            clusters_come_back(quiescent, cluster, report);
            epochs_come_to_differ(quiescent, cluster, report);
            fail_is_cleared(quiescent, cluster, report);
        }
    }
}

/// What two nodes disagree about, but for slots that are being moved. Only its owner tells of a slot (§5.8), so a node does
/// not hear of those of dead masters if it is new, or was away when they got them.
fn differences(
    quiescent: &QuiescentCluster<'_>,
    one: &NodeView,
    other: &NodeView,
) -> Vec<OwnerDifference> {
    let lives =
        |owner: Option<NodeIx>| owner.is_some_and(|name| quiescent.responsive_view(name).is_some());
    // One knows that a dead master has a slot, and the other one has never heard of it. Of the slots that a master imports, only the
    // first one comes with a new epoch (§9.9).
    let is_unannounced = |one: &NodeView, other: &NodeView, run: &OwnerDifference, owners| {
        let (known, assumed): (Option<NodeIx>, Option<NodeIx>) = owners;
        let has_missed = |dead| {
            let mut slots = run.first.up_to(run.last);
            other.config_epoch_of(dead) < one.config_epoch_of(dead)
                || slots.all(|slot| quiescent.slot_commands.is_assigned_to(slot, dead))
        };
        known.is_some_and(has_missed) && !lives(known) && assumed != other.name()
    };
    let mut all = one.slots().changes(other.slots());
    all.retain(|run| {
        let (left, right) = run.owner;
        let mut slots = run.first.up_to(run.last);
        (lives(left) || lives(right))
            && !is_unannounced(one, other, run, (left, right))
            && !is_unannounced(other, one, run, (right, left))
            && slots.any(|slot| !quiescent.slot_commands.is_undecided(slot))
    });
    all
}

fn nodes_come_to_agree(quiescent: &QuiescentCluster<'_>, cluster: &[NodeNo], report: &mut Report) {
    if cluster.len() < 2 {
        return;
    }
    report.checked(Invariant::NodesComeToAgree);
    let consensus = quiescent.node(quiescent.consensus_node(cluster));
    let checked =
        quiescent.members(cluster).filter(|&(node, _)| !quiescent.is_partly_cut_off(node));
    let differing = checked.filter_map(|(node, node_view)| {
        let differences = differences(quiescent, consensus, node_view);
        (!differences.is_empty()).then_some((node, node_view, differences))
    });
    let differing: Vec<_> = differing.collect();
    if differing.is_empty() {
        return disagree_on_roles(quiescent, cluster, report);
    }
    let nodes = differing.iter().map(|&(node, ..)| node).collect();
    let masters_agree =
        differing.iter().all(|(_, node_view, _)| node_view.role() != NodeRole::Master);
    let runs = || differing.iter().flat_map(|(.., differences)| differences);
    let lacks_owner = runs().any(|run| run.owner.0.is_none() || run.owner.1.is_none());
    let mut slots = runs().flat_map(|run| run.first.up_to(run.last));
    let are_disowned = runs().all(|run| match run.owner {
        (Some(one), Some(other)) => {
            run.first.up_to(run.last).all(|slot| quiescent.is_mutually_disowned(slot, one, other))
        }
        _ => false,
    });
    let reason = match (masters_agree, lacks_owner) {
        _ if are_disowned => "slots-disowned",
        _ if slots.all(|slot| quiescent.slot_commands.was_not_imported(slot)) => {
            "slots-assigned-without-import"
        }
        (true, true) => "unassigned-on-replicas",
        (true, false) => "owner-differs-on-replicas",
        (false, true) => "unassigned-on-some-nodes",
        (false, false) => "owner-differs",
    };
    quiescent.report_missed(report, Invariant::NodesComeToAgree, reason, nodes);
}

/// Whether all nodes know what each node does.
fn disagree_on_roles(quiescent: &QuiescentCluster<'_>, cluster: &[NodeNo], report: &mut Report) {
    for (node, node_view) in quiescent.members(cluster) {
        let Some(name) = node_view.name() else { continue };
        let (role, config_epoch) = (node_view.role(), node_view.config_epoch());
        for (other, peer_view) in
            quiescent.members(cluster).filter(|(_, peer_view)| peer_view.knows(name))
        {
            let reason = match (role, peer_view.role_of(name)) {
                (NodeRole::Master, NodeRole::Master) => {
                    // An epoch says which master a slot belongs to (§5.8.3). Without slots it says nothing: with the first one
                    // that it imports, a master takes a new epoch (§9.9).
                    if peer_view.config_epoch_of(name) == config_epoch
                        || !node_view.owns_slots(name)
                    {
                        continue;
                    }
                    "stale-config-epoch"
                }
                (one, other) if one == other => continue,
                // A new node comes to know no dead one, and so not whose replica it is. It holds it for that of the master that
                // it followed before (§3.8, §5.6.4).
                (NodeRole::Replica(Some(master)), NodeRole::Replica(_))
                    if quiescent.responsive_view(master).is_none() && !peer_view.knows(master) =>
                {
                    continue;
                }
                (NodeRole::Master, _) => "master-not-recognised",
                (_, NodeRole::Master) => "replica-seen-as-master",
                _ => "replica-master-differs",
            };
            quiescent.report_missed(report, Invariant::NodesComeToAgree, reason, vec![node, other]);
        }
    }
}

fn clusters_come_back(quiescent: &QuiescentCluster<'_>, cluster: &[NodeNo], report: &mut Report) {
    let served = served(quiescent, cluster);
    let owners: BTreeSet<NodeIx> = quiescent
        .members(cluster)
        .flat_map(|(_, node_view)| node_view.slots().runs().iter().map(|run| run.owner))
        .collect();
    // A node whose claim loses against that of another master has no vote (§5.8.3).
    let (alive, dead): (Vec<NodeIx>, Vec<NodeIx>) =
        owners.iter().partition(|&&name| quiescent.responsive_view(name).is_some());
    let voters = alive.into_iter().filter(|&name| quiescent.electorate.owns_slots(name)).count();
    let has_majority = voters > dead.len();
    for (node, node_view) in quiescent.members(cluster) {
        let needs_all = node_view.settings().require_full_coverage;
        if !has_majority || needs_all && !served {
            continue;
        }
        report.checked(Invariant::ClustersComeBack);
        if node_view.state_ok() {
            continue;
        }
        let failing = |&&name: &&NodeIx| node_view.marks_failed(name) || node_view.suspects(name);
        let mut lost =
            node_view.slots().runs().iter().filter(|run| failing(&&run.owner)).peekable();
        // A replica cannot forget its master (§9.17). Of a dead one that was taken out of the cluster no other node tells it more.
        if let NodeRole::Replica(Some(master)) = node_view.role()
            && quiescent.fault_state.is_forgotten(master)
            && quiescent.responsive_view(master).is_none()
            && lost.peek().is_some()
            && lost.clone().all(|run| run.owner == master)
        {
            continue;
        }
        // A dead node was given slots, and not all have been told.
        if lost.peek().is_some()
            && lost.all(|run| {
                run.first
                    .up_to(run.last)
                    .all(|slot| quiescent.slot_commands.is_partly_assigned(slot))
            })
        {
            continue;
        }
        let reason = match () {
            () if owners.iter().any(|name| failing(&name)) => "down-owner-failing",
            () if !covers_all(node_view.slots()) => "down-slots-unassigned",
            () => "down-without-reason",
        };
        quiescent.report_missed(report, Invariant::ClustersComeBack, reason, vec![node]);
    }
}

fn covers_all<T: Copy + Eq>(owners: &Owners<T>) -> bool {
    let owned: usize = owners.runs().iter().map(|run| run.first.up_to(run.last).len()).sum();
    owned == Slot::all().len()
}

/// Whether each slot is that of a master that answers, as that says itself.
fn served(quiescent: &QuiescentCluster<'_>, cluster: &[NodeNo]) -> bool {
    let mut owners: Owners<NodeIx> = Owners::new();
    for (_, node_view) in
        quiescent.members(cluster).filter(|(_, node_view)| node_view.role() == NodeRole::Master)
    {
        for run in node_view.slots().runs().iter().filter(|run| Some(run.owner) == node_view.name())
        {
            owners.assign(run.first, run.last, Some(run.owner));
        }
    }
    covers_all(&owners)
}

fn epochs_come_to_differ(
    quiescent: &QuiescentCluster<'_>,
    cluster: &[NodeNo],
    report: &mut Report,
) {
    let masters =
        quiescent.members(cluster).filter(|(_, node_view)| node_view.role() == NodeRole::Master);
    // As a replica a node has told the epoch of its master. Its own one is smaller, and others do not learn that before it owns slots
    // (§2.8.3). So neither of two such nodes notices that they have the same.
    let is_unnoticed = |one: NodeNo, other: NodeNo| {
        let (one, other) = (quiescent.node(one), quiescent.node(other));
        let owns_slots =
            |node_view: &NodeView| node_view.name().is_some_and(|name| node_view.owns_slots(name));
        let misses = |one: &NodeView, other: &NodeView| {
            other.name().is_some_and(|name| one.config_epoch_of(name) > other.config_epoch())
        };
        !owns_slots(one) && !owns_slots(other) && (misses(one, other) || misses(other, one))
    };
    let mut epochs: Vec<_> =
        masters.map(|(node, node_view)| (node_view.config_epoch(), node)).collect();
    epochs.sort_unstable();
    for pair in epochs.windows(2) {
        report.checked(Invariant::EpochsComeToDiffer);
        if pair[0].0 == pair[1].0 && !is_unnoticed(pair[0].1, pair[1].1) {
            let nodes = vec![pair[0].1, pair[1].1];
            quiescent.report_missed(
                report,
                Invariant::EpochsComeToDiffer,
                "epoch-collision",
                nodes,
            );
        }
    }
}

fn fail_is_cleared(quiescent: &QuiescentCluster<'_>, cluster: &[NodeNo], report: &mut Report) {
    for (node, node_view) in quiescent.members(cluster) {
        let Some(name) = node_view.name() else { continue };
        for (other, peer_view) in
            quiescent.members(cluster).filter(|(_, peer_view)| peer_view.knows(name))
        {
            report.checked(Invariant::FailIsCleared);
            let reason = match node_view.role() {
                _ if peer_view.suspects(name) => "live-node-in-pfail",
                _ if !peer_view.marks_failed(name) => continue,
                NodeRole::Master => "live-master-in-fail",
                _ => "live-replica-in-fail",
            };
            quiescent.report_missed(report, Invariant::FailIsCleared, reason, vec![node, other]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::{MockCluster, moved, slot_range, state};
    use crate::world::Fault;
    use sim_node::effect::Notice;
    use sim_node::effect::notice::{AdminCommand, FailEvidence, PromotionBasis, Suspicion};
    use sim_node::wire::packet::Epoch;
    use sim_store::time::Span;

    const AGREE: Invariant = Invariant::NodesComeToAgree;
    const NOTHING: [&str; 0] = [];

    /// What comes of a belief that one node alone comes to.
    fn after(node: u32, notice: Notice, invariant: Invariant) -> Vec<&'static str> {
        let mut mock = MockCluster::new();
        mock.emit(node, notice);
        mock.disturb();
        mock.final_violations(invariant)
    }

    #[test]
    fn nodes_agree_on_slot_owners() {
        let lost = moved(1, None);
        assert_eq!(after(3, lost, AGREE), ["unassigned-on-replicas"]);
        assert_eq!(after(2, lost, AGREE), ["unassigned-on-some-nodes"]);
        assert_eq!(after(2, moved(1, Some(0)), AGREE), ["owner-differs"]);
        let mut mock = MockCluster::new();
        mock.emit(2, lost);
        mock.disturb();
        mock.advance(Span::secs(5));
        mock.assign_slots(slot_range(1), Some(1));
        assert_eq!(mock.final_violations(AGREE), NOTHING, "it has learnt it in time");
    }

    #[test]
    fn a_slot_that_is_being_moved_may_have_two_owners() {
        let (first, last) = slot_range(0);
        let stolen = Notice::Slots { first, last: first, from: None, to: Some(NodeIx(1)) };
        for (slot, expected) in [(first, &[][..]), (last, &["owner-differs"])] {
            let mut mock = MockCluster::new();
            mock.order(1, AdminCommand::Import(slot));
            mock.emit(1, stolen);
            assert_eq!(mock.final_violations(AGREE), expected);
        }
    }

    #[test]
    fn two_masters_may_assign_a_slot_to_each_other() {
        let (first, slots) = (slot_range(0).0, [0, 1].map(NodeIx));
        let given = |to| Notice::Slots { first, last: first, from: None, to: Some(slots[to]) };
        for (own, expected) in [(0, "slots-disowned"), (1, "owner-differs")] {
            // For master 0 the slot is that of master 1. Master 1 takes it for its own, or for that of master 0.
            let mut mock = MockCluster::new();
            mock.emit(0, given(1));
            mock.emit(1, given(own));
            mock.disturb();
            assert_eq!(mock.final_violations(AGREE), [expected]);
        }
    }

    #[test]
    fn a_slot_is_still_being_moved_when_another_node_has_lost_its_nodes_conf() {
        let first = slot_range(0).0;
        let stolen = Notice::Slots { first, last: first, from: None, to: Some(NodeIx(1)) };
        let assign = AdminCommand::GiveSlot(first, NodeIx(1));
        let given = "slots-assigned-without-import";
        for (orders, lost, expected) in [
            (&[(1, AdminCommand::Import(first))][..], 2, &[][..]),
            (&[(1, AdminCommand::Import(first))], 1, &["owner-differs"]),
            (&[(0, assign)], 2, &[]),
            (&[(0, assign), (1, assign)], 2, &[given]),
        ] {
            let mut mock = MockCluster::new();
            orders.iter().for_each(|&(node, order)| mock.order(node, order));
            mock.fault(&Fault::LoseConfig(NodeNo(lost)));
            mock.emit(1, stolen);
            assert_eq!(mock.final_violations(AGREE), expected, "{orders:?} {lost}");
        }
    }

    #[test]
    fn slot_assigned_to_dead_node_exempts_state() {
        let slot = slot_range(0).0;
        let assign = AdminCommand::GiveSlot(slot, NodeIx(2));
        let reason = "down-owner-failing";
        let import = AdminCommand::Import(slot);
        for (order, expected) in
            [(Some(assign), &[][..]), (Some(import), &[reason]), (None, &[reason])]
        {
            let mut mock = MockCluster::new();
            mock.exit_process(2);
            mock.promote(5, 2, PromotionBasis::Nobody);
            let given = Notice::Slots { first: slot, last: slot, from: None, to: Some(NodeIx(2)) };
            order.into_iter().for_each(|order| mock.order(1, order));
            let fail = Notice::Fail { about: NodeIx(2), by: FailEvidence::Inherited };
            mock.emit_batch(1, [given, fail, state(false)]);
            assert_eq!(mock.final_violations(Invariant::ClustersComeBack), expected);
        }
    }

    #[test]
    fn a_replica_whose_dead_master_was_taken_out_of_the_cluster_need_not_serve_9_17() {
        let reason = "down-owner-failing";
        for (forgotten, expected) in [(0, &[][..]), (1, &[reason])] {
            // Master 0 is dead, and node 5 has its slots. Its replica 3 has not heard of that.
            let mut mock = MockCluster::new();
            mock.exit_process(0);
            mock.promote(5, 0, PromotionBasis::Nobody);
            let fail = Notice::Fail { about: NodeIx(0), by: FailEvidence::Inherited };
            mock.emit_batch(3, [moved(0, Some(0)), fail, state(false)]);
            mock.order(1, AdminCommand::Forget(NodeIx(forgotten)));
            assert_eq!(mock.final_violations(Invariant::ClustersComeBack), expected);
        }
    }

    #[test]
    fn nodes_agree_on_roles() {
        let role = |of, role| Notice::Role { of: NodeIx(of), role };
        let replica = NodeRole::Replica(Some(NodeIx(1)));
        let epoch = |epoch| Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(epoch) };
        for (notice, expected) in [
            (role(0, replica), &["master-not-recognised"][..]),
            (role(4, NodeRole::Master), &["replica-seen-as-master"]),
            (role(4, replica), &[]),
            (epoch(7), &["stale-config-epoch"]),
            (epoch(1), &[]),
        ] {
            assert_eq!(after(2, notice, AGREE), expected);
        }
    }

    #[test]
    fn the_epoch_of_a_master_matters_if_it_owns_slots_5_8_3() {
        for (owns_slots, expected) in [(true, &["stale-config-epoch"][..]), (false, &[])] {
            let mut mock = MockCluster::new();
            if !owns_slots {
                mock.assign_slots(slot_range(0), Some(1));
            }
            mock.emit(2, Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(7) });
            mock.disturb();
            assert_eq!(mock.final_violations(AGREE), expected);
        }
    }

    #[test]
    fn only_the_owner_announces_a_slot_5_8() {
        // Master 0 has taken all slots of master 1 and is dead.
        let reason = "owner-differs";
        for (misses_epoch, was_moved, expected) in
            [(true, false, &[][..]), (false, false, &[reason]), (false, true, &[])]
        {
            let mut mock = MockCluster::new();
            let slots = slot_range(1).0.up_to(slot_range(1).1).filter(|_| was_moved);
            slots.for_each(|slot| mock.order(0, AdminCommand::GiveSlot(slot, NodeIx(0))));
            for node in [0, 1, 3, 4, 5] {
                let epoch = Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(9) };
                mock.emit_batch(node, [epoch, moved(1, Some(0))]);
            }
            if !misses_epoch {
                mock.emit(2, Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(9) });
            }
            mock.kill(0);
            assert_eq!(mock.final_violations(AGREE), expected);
        }
    }

    #[test]
    fn new_node_may_not_know_dead_master_of_replica_3_8() {
        let reason = "replica-master-differs";
        for (dies, before, expected) in [
            (true, None, &[][..]),
            (true, Some(NodeIx(1)), &[]),
            (false, None, &[reason]),
            (false, Some(NodeIx(1)), &[reason]),
        ] {
            let mut mock = MockCluster::new();
            mock.emit(2, Notice::Forgotten(NodeIx(0)));
            mock.emit(2, Notice::Role { of: NodeIx(3), role: NodeRole::Replica(before) });
            if dies {
                mock.kill(0);
            }
            mock.disturb();
            assert_eq!(mock.final_violations(AGREE), expected);
        }
    }

    #[test]
    fn covered_cluster_reports_ok() {
        let comes_back = Invariant::ClustersComeBack;
        assert_eq!(after(4, state(false), comes_back), ["down-without-reason"]);
        let mut mock = MockCluster::new();
        mock.kill(1);
        mock.emit_all(state(false));
        assert_eq!(
            mock.final_violations(comes_back),
            NOTHING,
            "a third of the slots is not served"
        );
    }

    #[test]
    fn epoch_announced_as_replica_hides_collision_2_8_3() {
        for (known, expected) in [(0, &["epoch-collision"][..]), (2, &[])] {
            let mut mock = MockCluster::new();
            for node in [4, 5] {
                let of = NodeIx(node);
                mock.emit_all(Notice::Role { of, role: NodeRole::Master });
                mock.emit_all(Notice::ConfigEpoch { of, epoch: Epoch(0) });
            }
            mock.emit(4, Notice::ConfigEpoch { of: NodeIx(5), epoch: Epoch(known) });
            mock.disturb();
            assert_eq!(mock.final_violations(Invariant::EpochsComeToDiffer), expected);
        }
    }

    #[test]
    fn master_epochs_become_distinct() {
        for (epoch, expected) in [(1, &["epoch-collision"][..]), (9, &[])] {
            let mut mock = MockCluster::new();
            mock.emit_all(Notice::ConfigEpoch { of: NodeIx(1), epoch: Epoch(epoch) });
            mock.disturb();
            assert_eq!(mock.final_violations(Invariant::EpochsComeToDiffer), expected);
        }
    }

    #[test]
    fn live_nodes_do_not_stay_in_fail() {
        let suspects = Notice::Pfail { about: NodeIx(1), why: Suspicion::Inherited };
        let cleared = Invariant::FailIsCleared;
        assert_eq!(after(0, suspects, cleared), ["live-node-in-pfail"]);
        let mut mock = MockCluster::new();
        mock.emit(0, suspects);
        mock.disturb();
        mock.emit(0, Notice::PfailCleared(NodeIx(1)));
        assert_eq!(mock.final_violations(cleared), NOTHING);
    }
}
