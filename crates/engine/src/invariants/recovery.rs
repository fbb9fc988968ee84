//! What has to be well again some time after the last disturbance: what nodes believe of each other.

use std::collections::BTreeSet;

use crate::invariants::rest::CalmChecks;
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
    fn settled(&self, rest: &CalmChecks<'_>, report: &mut Report) {
        for cluster in &rest.clusters {
            nodes_come_to_agree(rest, cluster, report);
            clusters_come_back(rest, cluster, report);
            epochs_come_to_differ(rest, cluster, report);
            fail_is_cleared(rest, cluster, report);
        }
    }
}

/// What two nodes disagree about, but for slots that are being moved. Only its owner tells of a slot (§5.8), so a node does
/// not hear of those of dead masters if it is new, or was away when they got them.
fn differences(rest: &CalmChecks<'_>, one: &NodeView, other: &NodeView) -> Vec<OwnerDifference> {
    let lives = |owner: Option<NodeIx>| owner.is_some_and(|name| rest.answering(name).is_some());
    // One knows that a dead master has a slot, and the other one has never heard of it. Of the slots that a master imports, only the
    // first one comes with a new epoch (§9.9).
    let is_untold = |one: &NodeView, other: &NodeView, run: &OwnerDifference, owners| {
        let (known, believed): (Option<NodeIx>, Option<NodeIx>) = owners;
        let has_missed = |dead| {
            let mut slots = run.first.up_to(run.last);
            other.config_epoch_of(dead) < one.config_epoch_of(dead)
                || slots.all(|slot| rest.dealt.is_given_to(slot, dead))
        };
        known.is_some_and(has_missed) && !lives(known) && believed != other.name()
    };
    let mut all = one.slots().changes(other.slots());
    all.retain(|run| {
        let (here, there) = run.owner;
        let mut slots = run.first.up_to(run.last);
        (lives(here) || lives(there))
            && !is_untold(one, other, run, (here, there))
            && !is_untold(other, one, run, (there, here))
            && slots.any(|slot| !rest.dealt.is_undecided(slot))
    });
    all
}

fn nodes_come_to_agree(rest: &CalmChecks<'_>, cluster: &[NodeNo], report: &mut Report) {
    if cluster.len() < 2 {
        return;
    }
    report.examined(Invariant::NodesComeToAgree);
    let usual = rest.node(rest.most_agree_with(cluster));
    let accountable = rest.members(cluster).filter(|&(node, _)| !rest.is_hindered(node));
    let differing = accountable.filter_map(|(node, its)| {
        let differences = differences(rest, usual, its);
        (!differences.is_empty()).then_some((node, its, differences))
    });
    let differing: Vec<_> = differing.collect();
    if differing.is_empty() {
        return disagree_on_roles(rest, cluster, report);
    }
    let nodes = differing.iter().map(|&(node, ..)| node).collect();
    let masters_agree = differing.iter().all(|(_, its, _)| its.role() != NodeRole::Master);
    let runs = || differing.iter().flat_map(|(.., differences)| differences);
    let lacks_owner = runs().any(|run| run.owner.0.is_none() || run.owner.1.is_none());
    let mut slots = runs().flat_map(|run| run.first.up_to(run.last));
    let are_disowned = runs().all(|run| match run.owner {
        (Some(one), Some(other)) => {
            run.first.up_to(run.last).all(|slot| rest.is_disowned(slot, one, other))
        }
        _ => false,
    });
    let way = match (masters_agree, lacks_owner) {
        _ if are_disowned => "slots-disowned",
        _ if slots.all(|slot| rest.dealt.was_not_imported(slot)) => {
            "slots-assigned-without-import"
        }
        (true, true) => "unassigned-on-replicas",
        (true, false) => "owner-differs-on-replicas",
        (false, true) => "unassigned-on-some-nodes",
        (false, false) => "owner-differs",
    };
    rest.missed(report, Invariant::NodesComeToAgree, way, nodes);
}

/// Whether all nodes know what each node does.
fn disagree_on_roles(rest: &CalmChecks<'_>, cluster: &[NodeNo], report: &mut Report) {
    for (node, its) in rest.members(cluster) {
        let Some(name) = its.name() else { continue };
        let (role, config_epoch) = (its.role(), its.config_epoch());
        for (other, theirs) in rest.members(cluster).filter(|(_, theirs)| theirs.knows(name)) {
            let way = match (role, theirs.role_of(name)) {
                (NodeRole::Master, NodeRole::Master) => {
                    // An epoch says which master a slot belongs to (§5.8.3). Without slots it says nothing: with the first one
                    // that it imports, a master takes a new epoch (§9.9).
                    if theirs.config_epoch_of(name) == config_epoch || !its.owns_slots(name) {
                        continue;
                    }
                    "stale-config-epoch"
                }
                (one, other) if one == other => continue,
                // A new node comes to know no dead one, and so not whose replica it is. It holds it for that of the master that
                // it followed before (§3.8, §5.6.4).
                (NodeRole::Replica(Some(master)), NodeRole::Replica(_))
                    if rest.answering(master).is_none() && !theirs.knows(master) =>
                {
                    continue;
                }
                (NodeRole::Master, _) => "master-not-recognised",
                (_, NodeRole::Master) => "replica-seen-as-master",
                _ => "replica-master-differs",
            };
            rest.missed(report, Invariant::NodesComeToAgree, way, vec![node, other]);
        }
    }
}

fn clusters_come_back(rest: &CalmChecks<'_>, cluster: &[NodeNo], report: &mut Report) {
    let served = served(rest, cluster);
    let owners: BTreeSet<NodeIx> = rest
        .members(cluster)
        .flat_map(|(_, its)| its.slots().runs().iter().map(|run| run.owner))
        .collect();
    // A node whose claim loses against that of another master has no vote (§5.8.3).
    let (alive, dead): (Vec<NodeIx>, Vec<NodeIx>) =
        owners.iter().partition(|&&name| rest.answering(name).is_some());
    let voters = alive.into_iter().filter(|&name| rest.electorate.owns_slots(name)).count();
    let has_majority = voters > dead.len();
    for (node, its) in rest.members(cluster) {
        let needs_all = its.settings().require_full_coverage;
        if !has_majority || needs_all && !served {
            continue;
        }
        report.examined(Invariant::ClustersComeBack);
        if its.state_ok() {
            continue;
        }
        let failing = |&&name: &&NodeIx| its.holds_failed(name) || its.suspects(name);
        let mut lost = its.slots().runs().iter().filter(|run| failing(&&run.owner)).peekable();
        // A replica cannot forget its master (§9.17). Of a dead one that was taken out of the cluster no other node tells it more.
        if let NodeRole::Replica(Some(master)) = its.role()
            && rest.situation.is_forgotten(master)
            && rest.answering(master).is_none()
            && lost.peek().is_some()
            && lost.clone().all(|run| run.owner == master)
        {
            continue;
        }
        // A dead node was given slots, and not all have been told.
        if lost.peek().is_some()
            && lost
                .all(|run| run.first.up_to(run.last).all(|slot| rest.dealt.is_told_to_some(slot)))
        {
            continue;
        }
        let way = match () {
            () if owners.iter().any(|name| failing(&name)) => "down-owner-failing",
            () if !covers_all(its.slots()) => "down-slots-unassigned",
            () => "down-without-reason",
        };
        rest.missed(report, Invariant::ClustersComeBack, way, vec![node]);
    }
}

fn covers_all<T: Copy + Eq>(owners: &Owners<T>) -> bool {
    let owned: usize = owners.runs().iter().map(|run| run.first.up_to(run.last).len()).sum();
    owned == Slot::all().len()
}

/// Whether each slot is that of a master that answers, as that says itself.
fn served(rest: &CalmChecks<'_>, cluster: &[NodeNo]) -> bool {
    let mut owners: Owners<NodeIx> = Owners::new();
    for (_, its) in rest.members(cluster).filter(|(_, its)| its.role() == NodeRole::Master) {
        for run in its.slots().runs().iter().filter(|run| Some(run.owner) == its.name()) {
            owners.assign(run.first, run.last, Some(run.owner));
        }
    }
    covers_all(&owners)
}

fn epochs_come_to_differ(rest: &CalmChecks<'_>, cluster: &[NodeNo], report: &mut Report) {
    let masters = rest.members(cluster).filter(|(_, its)| its.role() == NodeRole::Master);
    // As a replica a node has told the epoch of its master. Its own one is smaller, and others do not learn that before it owns slots
    // (§2.8.3). So neither of two such nodes notices that they have the same.
    let is_unnoticed = |one: NodeNo, other: NodeNo| {
        let (one, other) = (rest.node(one), rest.node(other));
        let owns_slots = |its: &NodeView| its.name().is_some_and(|name| its.owns_slots(name));
        let misses = |one: &NodeView, other: &NodeView| {
            other.name().is_some_and(|name| one.config_epoch_of(name) > other.config_epoch())
        };
        !owns_slots(one) && !owns_slots(other) && (misses(one, other) || misses(other, one))
    };
    let mut epochs: Vec<_> = masters.map(|(node, its)| (its.config_epoch(), node)).collect();
    epochs.sort_unstable();
    for pair in epochs.windows(2) {
        report.examined(Invariant::EpochsComeToDiffer);
        if pair[0].0 == pair[1].0 && !is_unnoticed(pair[0].1, pair[1].1) {
            let nodes = vec![pair[0].1, pair[1].1];
            rest.missed(report, Invariant::EpochsComeToDiffer, "epoch-collision", nodes);
        }
    }
}

fn fail_is_cleared(rest: &CalmChecks<'_>, cluster: &[NodeNo], report: &mut Report) {
    for (node, its) in rest.members(cluster) {
        let Some(name) = its.name() else { continue };
        for (other, theirs) in rest.members(cluster).filter(|(_, theirs)| theirs.knows(name)) {
            report.examined(Invariant::FailIsCleared);
            let way = match its.role() {
                _ if theirs.suspects(name) => "live-node-in-pfail",
                _ if !theirs.holds_failed(name) => continue,
                NodeRole::Master => "live-master-in-fail",
                _ => "live-replica-in-fail",
            };
            rest.missed(report, Invariant::FailIsCleared, way, vec![node, other]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tale::{Tale, moved, share, state};
    use crate::world::Fault;
    use sim_node::effect::Notice;
    use sim_node::effect::notice::{FailEvidence, Mandate, Order, Suspicion};
    use sim_node::wire::packet::Epoch;
    use sim_store::time::Span;

    const AGREE: Invariant = Invariant::NodesComeToAgree;
    const NOTHING: [&str; 0] = [];

    /// What comes of a belief that one node alone comes to.
    fn after(node: u32, notice: Notice, invariant: Invariant) -> Vec<&'static str> {
        let mut tale = Tale::new();
        tale.tell(node, notice);
        tale.disturb();
        tale.comes_out(invariant)
    }

    #[test]
    fn all_have_the_same_owners_of_slots() {
        let lost = moved(1, None);
        assert_eq!(after(3, lost, AGREE), ["unassigned-on-replicas"]);
        assert_eq!(after(2, lost, AGREE), ["unassigned-on-some-nodes"]);
        assert_eq!(after(2, moved(1, Some(0)), AGREE), ["owner-differs"]);
        let mut tale = Tale::new();
        tale.tell(2, lost);
        tale.disturb();
        tale.pass(Span::secs(5));
        tale.deal(share(1), Some(1));
        assert_eq!(tale.comes_out(AGREE), NOTHING, "it has learnt it in time");
    }

    #[test]
    fn a_slot_that_is_being_moved_may_have_two_owners() {
        let (first, last) = share(0);
        let stolen = Notice::Slots { first, last: first, from: None, to: Some(NodeIx(1)) };
        for (slot, expected) in [(first, &[][..]), (last, &["owner-differs"])] {
            let mut tale = Tale::new();
            tale.order(1, Order::Import(slot));
            tale.tell(1, stolen);
            assert_eq!(tale.comes_out(AGREE), expected);
        }
    }

    #[test]
    fn of_two_masters_each_may_take_a_slot_for_that_of_the_other() {
        let (first, slots) = (share(0).0, [0, 1].map(NodeIx));
        let given = |to| Notice::Slots { first, last: first, from: None, to: Some(slots[to]) };
        for (own, expected) in [
            (0, "slots-disowned"),
            (1, "owner-differs"),
        ] {
            // For master 0 the slot is that of master 1. Master 1 takes it for its own, or for that of master 0.
            let mut tale = Tale::new();
            tale.tell(0, given(1));
            tale.tell(1, given(own));
            tale.disturb();
            assert_eq!(tale.comes_out(AGREE), [expected]);
        }
    }

    #[test]
    fn a_slot_is_still_being_moved_when_another_node_has_lost_its_nodes_conf() {
        let first = share(0).0;
        let stolen = Notice::Slots { first, last: first, from: None, to: Some(NodeIx(1)) };
        let gift = Order::GiveSlot(first, NodeIx(1));
        let given = "slots-assigned-without-import";
        for (orders, lost, expected) in [
            (&[(1, Order::Import(first))][..], 2, &[][..]),
            (&[(1, Order::Import(first))], 1, &["owner-differs"]),
            (&[(0, gift)], 2, &[]),
            (&[(0, gift), (1, gift)], 2, &[given]),
        ] {
            let mut tale = Tale::new();
            orders.iter().for_each(|&(node, order)| tale.order(node, order));
            tale.fault(&Fault::LoseConfig(NodeNo(lost)));
            tale.tell(1, stolen);
            assert_eq!(tale.comes_out(AGREE), expected, "{orders:?} {lost}");
        }
    }

    #[test]
    fn a_node_that_was_told_that_a_dead_one_has_a_slot_need_not_serve() {
        let slot = share(0).0;
        let gift = Order::GiveSlot(slot, NodeIx(2));
        let way = "down-owner-failing";
        let import = Order::Import(slot);
        for (order, expected) in [(Some(gift), &[][..]), (Some(import), &[way]), (None, &[way])] {
            let mut tale = Tale::new();
            tale.die(2);
            tale.promote(5, 2, Mandate::Nobody);
            let given = Notice::Slots { first: slot, last: slot, from: None, to: Some(NodeIx(2)) };
            order.into_iter().for_each(|order| tale.order(1, order));
            let fail = Notice::Fail { about: NodeIx(2), by: FailEvidence::Inherited };
            tale.handle(1, [given, fail, state(false)]);
            assert_eq!(tale.comes_out(Invariant::ClustersComeBack), expected);
        }
    }

    #[test]
    fn a_replica_whose_dead_master_was_taken_out_of_the_cluster_need_not_serve_9_17() {
        let way = "down-owner-failing";
        for (forgotten, expected) in [(0, &[][..]), (1, &[way])] {
            // Master 0 is dead, and node 5 has its slots. Its replica 3 has not heard of that.
            let mut tale = Tale::new();
            tale.die(0);
            tale.promote(5, 0, Mandate::Nobody);
            let fail = Notice::Fail { about: NodeIx(0), by: FailEvidence::Inherited };
            tale.handle(3, [moved(0, Some(0)), fail, state(false)]);
            tale.order(1, Order::Forget(NodeIx(forgotten)));
            assert_eq!(tale.comes_out(Invariant::ClustersComeBack), expected);
        }
    }

    #[test]
    fn all_know_what_each_node_does() {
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
            let mut tale = Tale::new();
            if !owns_slots {
                tale.deal(share(0), Some(1));
            }
            tale.tell(2, Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(7) });
            tale.disturb();
            assert_eq!(tale.comes_out(AGREE), expected);
        }
    }

    #[test]
    fn only_its_owner_tells_of_a_slot_5_8() {
        // Master 0 has taken all slots of master 1 and is dead.
        let way = "owner-differs";
        for (misses_epoch, was_moved, expected) in
            [(true, false, &[][..]), (false, false, &[way]), (false, true, &[])]
        {
            let mut tale = Tale::new();
            let slots = share(1).0.up_to(share(1).1).filter(|_| was_moved);
            slots.for_each(|slot| tale.order(0, Order::GiveSlot(slot, NodeIx(0))));
            for node in [0, 1, 3, 4, 5] {
                let epoch = Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(9) };
                tale.handle(node, [epoch, moved(1, Some(0))]);
            }
            if !misses_epoch {
                tale.tell(2, Notice::ConfigEpoch { of: NodeIx(0), epoch: Epoch(9) });
            }
            tale.kill(0);
            assert_eq!(tale.comes_out(AGREE), expected);
        }
    }

    #[test]
    fn a_new_node_does_not_know_whose_replica_follows_a_dead_master_3_8() {
        let way = "replica-master-differs";
        for (dies, before, expected) in [
            (true, None, &[][..]),
            (true, Some(NodeIx(1)), &[]),
            (false, None, &[way]),
            (false, Some(NodeIx(1)), &[way]),
        ] {
            let mut tale = Tale::new();
            tale.tell(2, Notice::Forgotten(NodeIx(0)));
            tale.tell(2, Notice::Role { of: NodeIx(3), role: NodeRole::Replica(before) });
            if dies {
                tale.kill(0);
            }
            tale.disturb();
            assert_eq!(tale.comes_out(AGREE), expected);
        }
    }

    #[test]
    fn who_is_served_says_ok() {
        let comes_back = Invariant::ClustersComeBack;
        assert_eq!(after(4, state(false), comes_back), ["down-without-reason"]);
        let mut tale = Tale::new();
        tale.kill(1);
        tale.tell_all(state(false));
        assert_eq!(tale.comes_out(comes_back), NOTHING, "a third of the slots is not served");
    }

    #[test]
    fn what_a_node_without_slots_has_told_as_a_replica_hides_its_epoch_2_8_3() {
        for (known, expected) in [(0, &["epoch-collision"][..]), (2, &[])] {
            let mut tale = Tale::new();
            for node in [4, 5] {
                let of = NodeIx(node);
                tale.tell_all(Notice::Role { of, role: NodeRole::Master });
                tale.tell_all(Notice::ConfigEpoch { of, epoch: Epoch(0) });
            }
            tale.tell(4, Notice::ConfigEpoch { of: NodeIx(5), epoch: Epoch(known) });
            tale.disturb();
            assert_eq!(tale.comes_out(Invariant::EpochsComeToDiffer), expected);
        }
    }

    #[test]
    fn masters_come_to_have_different_epochs() {
        for (epoch, expected) in [(1, &["epoch-collision"][..]), (9, &[])] {
            let mut tale = Tale::new();
            tale.tell_all(Notice::ConfigEpoch { of: NodeIx(1), epoch: Epoch(epoch) });
            tale.disturb();
            assert_eq!(tale.comes_out(Invariant::EpochsComeToDiffer), expected);
        }
    }

    #[test]
    fn nobody_who_lives_stays_in_fail() {
        let suspects = Notice::Pfail { about: NodeIx(1), why: Suspicion::Inherited };
        let cleared = Invariant::FailIsCleared;
        assert_eq!(after(0, suspects, cleared), ["live-node-in-pfail"]);
        let mut tale = Tale::new();
        tale.tell(0, suspects);
        tale.disturb();
        tale.tell(0, Notice::PfailCleared(NodeIx(1)));
        assert_eq!(tale.comes_out(cleared), NOTHING);
    }
}
