//! Masters and their replicas: which node follows which, and which takes over.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

use crate::invariants::per_node::PerNode;
use crate::invariants::quiescent::QuiescentCluster;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report};
use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use crate::world::view::NodeView;
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, NodeRole};
use sim_store::id::NodeIx;
use sim_store::time::{Span, Time};

/// Looks at which node follows which: at every step whether they go round in a circle, and at the rest when the cluster
/// has settled.
#[derive(Debug, Default)]
pub(super) struct Shards {
    /// The replicas that have seen their master lose its last slot, and that master. They should have followed the
    /// node that took it (§5.8.5).
    master_lost_slots: BTreeMap<NodeNo, NodeIx>,
    /// The nodes that have become replicas of what they were themselves before, and that node.
    follows_old_id: BTreeMap<NodeNo, NodeIx>,
    /// Which process had a name last.
    names: BTreeMap<NodeIx, NodeNo>,
    /// The nodes that were told to follow a node that was dead, and that node.
    commanded_master: BTreeMap<NodeNo, NodeIx>,
    /// The masters in whose place a replica was promoted.
    replaced: BTreeMap<NodeIx, NodeNo>,
    /// The masters of which a node has known a replica, and that have not been replicas themselves since. If it knows none
    /// any more, no replica goes there (§2.3).
    followed: BTreeSet<(NodeNo, NodeIx)>,
    /// The nodes that have got another role for a node by what it handles now.
    changed: PerNode<SmallVec<[NodeIx; 2]>>,
    /// The nodes for which another one follows itself round a circle, and by when they have to have heard of the new
    /// master that it is in truth.
    cycles: BTreeMap<(NodeNo, NodeIx), Time>,
    /// The first of these times.
    due: Option<Time>,
    /// The nodes of which it was reported already that they take a master for a replica of its own replica, and that
    /// master.
    reported: BTreeMap<NodeNo, NodeIx>,
    /// Until when a process that has stood still reads what has come meanwhile, one connection after the other.
    reads_until: PerNode<Time>,
}

/// How much longer than half a node timeout the news of a new master may take (§7.4.3).
const PROPAGATION_SLACK: Span = Span::secs(1);

/// How long a process takes to read all that has come while it stood still.
const CATCH_UP_TIME: Span = Span::millis(100);

impl InvariantCheck for Shards {
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        // Whether a node could hear of its master until now cannot be told any more when the network has changed, or
        // that master has come back.
        if let RecordPayload::Fault(_) | RecordPayload::Started { .. } = ctx.record.what {
            self.wait_for_links(ctx);
        }
        if let RecordPayload::Fault(&Fault::Resume(node)) = ctx.record.what {
            *self.reads_until.of(node) = ctx.record.at + CATCH_UP_TIME;
        }
        if self.due.is_some_and(|due| due < ctx.record.at) {
            self.check_cycle_deadlines(ctx, report);
        }
        let RecordPayload::Notice { node, notice } = ctx.record.what else { return };
        match notice {
            Notice::Role { of, role: NodeRole::Replica(master) } => {
                if ctx.view.node(node).name() == Some(of) {
                    self.new_master(ctx, node, master);
                }
                self.followed.remove(&(node, of));
                self.followed.extend(master.map(|master| (node, master)));
                self.changed.of(node).push(of);
            }
            // Those that followed it when it was a master before may not have been heard since.
            Notice::Role { of, role: NodeRole::Master } => {
                let node_view = ctx.view.node(node);
                let is_followed = node_view
                    .known()
                    .any(|other| node_view.role_of(other) == NodeRole::Replica(Some(of)));
                self.followed.extend(is_followed.then_some((node, of)));
            }
            Notice::AllTold => {
                let changed = std::mem::take(self.changed.of(node));
                if !ctx.trigger.is_start {
                    changed.iter().for_each(|&of| self.check_no_cycle(ctx, report, node, of));
                }
            }
            _ => self.notice(ctx, node, notice),
        }
    }

    fn check_quiescent(&self, quiescent: &QuiescentCluster<'_>, report: &mut Report) {
        for (node, node_view) in
            quiescent.clusters.iter().flat_map(|cluster| quiescent.members(cluster))
        {
            if let NodeRole::Replica(master) = node_view.role() {
                report.checked(Invariant::ReplicasFollowMasters);
                if let Some(reason) = self.wrong_master_reason(quiescent, node, node_view, master) {
                    quiescent.report_missed(
                        report,
                        Invariant::ReplicasFollowMasters,
                        reason,
                        vec![node],
                    );
                }
            }
            self.old_masters_become_replicas(quiescent, node, node_view, report);
        }
        for cluster in &quiescent.clusters {
            self.orphans_get_replicas(quiescent, cluster, report);
        }
    }
}

impl Shards {
    fn notice(&mut self, ctx: &EventContext<'_>, node: NodeNo, notice: Notice) {
        match notice {
            Notice::Slots { from: Some(owner), .. } => {
                let node_view = ctx.view.node(node);
                if node_view.role() == NodeRole::Replica(Some(owner))
                    && !owns_slots(node_view, owner)
                {
                    self.master_lost_slots.insert(node, owner);
                }
            }
            Notice::Myself(name) => {
                self.names.insert(name, node);
            }
            Notice::Promoted { over, .. } => {
                self.replaced.insert(over, node);
                if let Some(name) = ctx.view.node(node).name() {
                    self.replaced.remove(&name);
                }
            }
            Notice::Obeyed(order) => {
                if let AdminCommand::Replicate | AdminCommand::Reset = order {
                    self.master_lost_slots.remove(&node);
                }
                if let AdminCommand::Replicate
                | AdminCommand::Reset
                | AdminCommand::ChangeSlots
                | AdminCommand::GiveSlot(..) = order
                {
                    self.clear_replaced(ctx, node);
                }
            }
            _ => {}
        }
    }

    /// A node replicates another one from now on.
    fn new_master(&mut self, ctx: &EventContext<'_>, node: NodeNo, master: Option<NodeIx>) {
        let master_no = master.and_then(|master| ctx.view.named(master));
        let answers = master_no.is_some_and(|master_no| ctx.view.node(master_no).is_responsive());
        let by_command = ctx.trigger.order == Some(AdminCommand::Replicate);
        let remember = |dead: &mut BTreeMap<NodeNo, NodeIx>, applies: bool| {
            match master.filter(|_| applies) {
                Some(master) => dead.insert(node, master),
                None => dead.remove(&node),
            };
        };
        // It is still so after a restart.
        let was_commanded =
            ctx.trigger.is_start && self.commanded_master.get(&node).copied() == master;
        remember(&mut self.commanded_master, by_command && !answers || was_commanded);
        let is_own_old_id = master.is_some_and(|master| self.names.get(&master) == Some(&node));
        remember(&mut self.follows_old_id, !by_command && is_own_old_id && !ctx.trigger.is_start);
    }

    /// What a node was told to be since it was replaced is its own business.
    fn clear_replaced(&mut self, ctx: &EventContext<'_>, node: NodeNo) {
        if let Some(name) = ctx.view.node(node).name() {
            self.replaced.remove(&name);
        }
    }

    /// What is wrong with the master that a replica follows.
    fn wrong_master_reason(
        &self,
        quiescent: &QuiescentCluster<'_>,
        node: NodeNo,
        node_view: &NodeView,
        master: Option<NodeIx>,
    ) -> Option<&'static str> {
        let Some(name) = master else { return Some("master-unknown") };
        let has_lost_slots = self.master_lost_slots.get(&node) == Some(&name)
            && node_view.settings().allow_replica_migration;
        match quiescent.responsive_view(name) {
            Some(peer_view) if peer_view.role() != NodeRole::Master => Some("follows-replica"),
            Some(peer_view) if has_lost_slots && !owns_slots(peer_view, name) => {
                Some("follows-empty-master")
            }
            Some(_) => None,
            None if self.follows_old_id.get(&node) == Some(&name) => Some("follows-own-old-id"),
            None if self.commanded_master.get(&node) == Some(&name) => None,
            // Where the whole shard is down there is no master to follow. A new node does not hear what a dead one owns.
            None if quiescent.owns_slots(node, name) => None,
            None => Some("follows-dead-node"),
        }
    }

    fn old_masters_become_replicas(
        &self,
        quiescent: &QuiescentCluster<'_>,
        node: NodeNo,
        node_view: &NodeView,
        report: &mut Report,
    ) {
        let Some((name, &successor)) =
            node_view.name().and_then(|name| self.replaced.get_key_value(&name))
        else {
            return;
        };
        report.checked(Invariant::OldMastersBecomeReplicas);
        if node_view.role() == NodeRole::Master && !owns_slots(node_view, *name) {
            let reason = "stays-empty-master";
            quiescent.report_missed(
                report,
                Invariant::OldMastersBecomeReplicas,
                reason,
                vec![node, successor],
            );
        }
    }
}

impl Shards {
    /// A master without working replicas gets one of those that have most, if these can spare one (§8.7). One
    /// that never had any is left alone, unless it was a replica itself.
    fn orphans_get_replicas(
        &self,
        quiescent: &QuiescentCluster<'_>,
        cluster: &[NodeNo],
        report: &mut Report,
    ) {
        let mut working: BTreeMap<NodeIx, Vec<NodeNo>> = BTreeMap::new();
        for (node, node_view) in quiescent.members(cluster) {
            if let NodeRole::Replica(Some(master)) = node_view.role() {
                working.entry(master).or_default().push(node);
            }
        }
        let most = working.values().map(Vec::len).max().unwrap_or_default();
        let can_go = |&&node: &&NodeNo| {
            let settings = quiescent.node(node).settings();
            settings.allow_replica_migration
                && most > settings.migration_barrier as usize
                && quiescent.node(node).state_ok()
        };
        let donors = || working.values().filter(|replicas| replicas.len() == most);
        let Some(spare) = donors().flatten().find(can_go).filter(|_| most > 1) else { return };
        let known = quiescent.node(*spare);
        let follows =
            |name: NodeIx, master: NodeIx| known.role_of(name) == NodeRole::Replica(Some(master));
        for (node, node_view) in
            quiescent.members(cluster).filter(|(_, node_view)| node_view.role() == NodeRole::Master)
        {
            let Some(name) = node_view.name() else { continue };
            if working.contains_key(&name)
                || !self.is_migration_target(quiescent, *spare, (node, name))
                || !owns_slots(node_view, name)
            {
                continue;
            }
            report.checked(Invariant::OrphansGetReplicas);
            // Dead ones have their turn, too (15.24).
            let candidates = working.iter().filter(|(_, replicas)| replicas.len() == most);
            let candidates = candidates.flat_map(|(&master, _)| {
                let all = known.known().chain(known.name());
                all.filter(move |&other| follows(other, master))
            });
            let first = candidates.min_by_key(|&name| quiescent.ids.id(name));
            let knows_target = |first| {
                let first = quiescent.view.named(first);
                first.is_none_or(|first| self.is_migration_target(quiescent, first, (node, name)))
            };
            let reason = match first {
                Some(first) if quiescent.responsive_view(first).is_none() => {
                    "migration-candidate-dead"
                }
                Some(first) if !knows_target(first) => "migration-candidate-unaware",
                _ => "no-replica-migrates",
            };
            quiescent.report_missed(report, Invariant::OrphansGetReplicas, reason, vec![node]);
        }
    }

    /// Whether a master may get replicas of others, as far as a node knows: it has some, dead ones included, or it has taken
    /// over and has had none since. When its last one leaves it or is forgotten, that is over (§2.3).
    fn is_migration_target(
        &self,
        quiescent: &QuiescentCluster<'_>,
        node: NodeNo,
        (master, name): (NodeNo, NodeIx),
    ) -> bool {
        let node_view = quiescent.node(node);
        node_view.known().any(|other| node_view.role_of(other) == NodeRole::Replica(Some(name)))
            || self.replaced.values().any(|&successor| successor == master)
                && !self.followed.contains(&(node, name))
    }
}

impl Shards {
    /// A node has heard that another one is a replica, or has become one itself: nodes must not follow each other in a
    /// circle, neither by what they say of themselves nor for the node that has heard it (§5.6.4).
    fn check_no_cycle(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        of: NodeIx,
    ) {
        report.checked(Invariant::ReplicasFollowMasters);
        let view = ctx.view;
        // A dead node follows no other one.
        let own_role = |name| {
            let node_view = view
                .named(name)
                .map(|node| view.node(node))
                .filter(|node_view| node_view.is_running());
            node_view.map_or(NodeRole::Unknown, NodeView::role)
        };
        let reason = if view.node(node).name() == Some(of) && is_in_cycle(of, own_role) {
            "replication-cycle"
        } else if !is_in_cycle(of, |name| view.node(node).role_of(name)) {
            return;
        } else if own_role(of) == NodeRole::Master && *self.reads_until.of(node) <= ctx.record.at {
            self.reported.insert(node, of);
            "master-seen-in-cycle"
        } else {
            // The old master was heard first, and the news of the new one is under way.
            let due =
                ctx.record.at + view.node(node).node_timeout().span().half() + PROPAGATION_SLACK;
            self.cycles.entry((node, of)).or_insert(due);
            self.due = self.cycles.values().min().copied();
            return;
        };
        report.add_violation(Invariant::ReplicasFollowMasters, reason, ctx.record, vec![node]);
    }

    /// A connection that was cut is made anew within a node timeout (§3.7), and then there is the news.
    fn wait_for_links(&mut self, ctx: &EventContext<'_>) {
        let timeout = ctx.fault_state.node_timeout();
        self.cycles.values_mut().for_each(|due| *due = ctx.record.at + timeout + PROPAGATION_SLACK);
        self.due = self.cycles.values().min().copied();
    }

    /// The news of some new masters has to be there.
    fn check_cycle_deadlines(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        self.cycles.retain(|&(node, of), due| {
            let node_view = ctx.view.node(node);
            if *due >= ctx.record.at {
                return true;
            }
            if !node_view.is_responsive() || !is_in_cycle(of, |name| node_view.role_of(name)) {
                return false;
            }
            if !can_reach_master(ctx, node, of) {
                *due = ctx.record.at + node_view.node_timeout().span().half() + PROPAGATION_SLACK;
                return true;
            }
            // That is the same circle, or what has come of it.
            if self
                .reported
                .get(&node)
                .is_some_and(|&of| is_in_cycle(of, |name| node_view.role_of(name)))
            {
                return false;
            }
            let reason = "cycle-not-resolved";
            report.add_missed_deadline(Invariant::ReplicasFollowMasters, reason, *due, vec![node]);
            false
        });
        self.due = self.cycles.values().min().copied();
    }
}

/// Whether a node can talk to the one that is the master in truth, of this one and the one that it follows.
fn can_reach_master(ctx: &EventContext<'_>, node: NodeNo, of: NodeIx) -> bool {
    let view = ctx.view;
    let followed = match view.node(node).role_of(of) {
        NodeRole::Replica(master) => master,
        _ => None,
    };
    let both = [Some(of), followed].into_iter().flatten().filter_map(|name| view.named(name));
    let mut masters = both.filter(|&other| view.node(other).role() == NodeRole::Master);
    masters.all(|master| {
        master == node
            || view.node(master).is_responsive() && ctx.fault_state.can_talk(node, master)
    })
}

/// Whether a node comes back to itself by going from each replica to its master.
fn is_in_cycle(start: NodeIx, role: impl Fn(NodeIx) -> NodeRole) -> bool {
    let master = |&name: &NodeIx| match role(name) {
        NodeRole::Replica(master) => master,
        _ => None,
    };
    let mut passed: SmallVec<[NodeIx; 4]> = SmallVec::new();
    for name in std::iter::successors(master(&start), master) {
        if name == start {
            return true;
        }
        if passed.contains(&name) {
            return false;
        }
        passed.push(name);
    }
    false
}

/// Whether a node owns any slots, as far as the view knows.
fn owns_slots(view: &NodeView, name: NodeIx) -> bool {
    view.slots().runs().iter().any(|run| run.owner == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::{MockCluster, slot_range};
    use sim_node::effect::notice::PromotionBasis;

    const FOLLOW: Invariant = Invariant::ReplicasFollowMasters;
    const NOTHING: [&str; 0] = [];

    /// A replica of master 0 is told of all that master 1 has taken, but for `left` slots.
    fn after_slot_loss(left: u16) -> MockCluster {
        let mut mock = MockCluster::new();
        let (first, last) = slot_range(0);
        let first = first.up_to(last).nth(left.into()).unwrap();
        mock.assign_slots((first, last), Some(1));
        mock.disturb();
        mock
    }

    #[test]
    fn replica_follows_new_slot_owner() {
        let reason = "follows-empty-master";
        assert_eq!(after_slot_loss(0).final_violations(FOLLOW), [reason]);
        assert_eq!(
            after_slot_loss(1).final_violations(FOLLOW),
            NOTHING,
            "its master has a slot left"
        );
        let mut mock = after_slot_loss(0);
        mock.order(3, AdminCommand::Replicate);
        assert_eq!(mock.final_violations(FOLLOW), NOTHING, "somebody wants it so");
    }

    #[test]
    fn a_replica_follows_no_replica() {
        for (master, expected) in [(4, &["follows-replica"][..]), (1, &[])] {
            let mut mock = MockCluster::new();
            let role = NodeRole::Replica(Some(NodeIx(master)));
            mock.emit_all(Notice::Role { of: NodeIx(3), role });
            mock.disturb();
            assert_eq!(mock.final_violations(FOLLOW), expected);
        }
    }

    #[test]
    fn node_does_not_follow_its_old_id() {
        let reason = "follows-own-old-id";
        for (node, expected) in [(1, &[reason][..]), (3, &[])] {
            let mut mock = MockCluster::new();
            let renamed = mock.rename(1);
            let of = if node == 1 { renamed } else { NodeIx(node) };
            mock.emit(node, Notice::Role { of, role: NodeRole::Replica(Some(NodeIx(1))) });
            mock.disturb();
            assert_eq!(mock.final_violations(FOLLOW), expected, "{node}");
        }
    }

    #[test]
    fn replication_cycles_are_reported() {
        let follows = |of, master| Notice::Role {
            of: NodeIx(of),
            role: NodeRole::Replica(Some(NodeIx(master))),
        };
        // Replica 3 has taken over from master 0, and node 1 hears of that from the old master.
        let mut mock = MockCluster::new();
        mock.emit(3, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        mock.emit(0, follows(0, 3));
        mock.emit(1, follows(0, 3));
        mock.advance(Span::secs(1));
        assert_eq!(mock.reasons(FOLLOW), NOTHING, "the news is under way");
        mock.advance(Span::secs(1));
        assert_eq!(mock.reasons(FOLLOW), ["cycle-not-resolved"]);
        // Nothing gets to a node that is cut off.
        let mut cut = MockCluster::new();
        cut.fault(&Fault::Partition(vec![vec![NodeNo(1), NodeNo(0)]]));
        cut.emit(3, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        cut.emit(0, follows(0, 3));
        cut.emit(1, follows(0, 3));
        cut.advance(Span::secs(10));
        assert_eq!(cut.reasons(FOLLOW), NOTHING);
        cut.fault(&Fault::Heal);
        cut.advance(Span::secs(2));
        assert_eq!(cut.reasons(FOLLOW), NOTHING, "the connection is made anew");
        cut.advance(Span::secs(2));
        assert_eq!(cut.reasons(FOLLOW), ["cycle-not-resolved"]);
        // The end of a cut is the first that is heard after the time is over.
        let mut healed = MockCluster::new();
        healed.fault(&Fault::Partition(vec![vec![NodeNo(1), NodeNo(0)]]));
        healed.emit(3, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        healed.emit(0, follows(0, 3));
        healed.emit(1, follows(0, 3));
        healed.sleep(Span::secs(10));
        healed.fault(&Fault::Heal);
        assert_eq!(healed.reasons(FOLLOW), NOTHING);
        // So is the start of a new master that was dead.
        let mut dead = MockCluster::new();
        dead.emit(3, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        dead.emit(0, follows(0, 3));
        dead.kill(3);
        dead.emit(1, follows(0, 3));
        dead.sleep(Span::secs(10));
        dead.launch(3);
        assert_eq!(dead.reasons(FOLLOW), NOTHING);
        // Node 2 has heard of it, and an old message arrives.
        mock.emit_batch(2, [Notice::Role { of: NodeIx(3), role: NodeRole::Master }, follows(0, 3)]);
        mock.emit(2, follows(3, 0));
        assert_eq!(mock.reasons(FOLLOW)[1..], ["master-seen-in-cycle"]);
        mock.emit(2, follows(0, 3));
        mock.advance(Span::secs(10));
        assert_eq!(mock.reasons(FOLLOW).len(), 2, "one circle is reported once");
        mock.emit(3, follows(3, 0));
        assert_eq!(mock.reasons(FOLLOW)[2..], ["replication-cycle"]);
    }

    #[test]
    fn a_master_that_was_replaced_comes_back_as_a_replica() {
        for (role, expected) in [
            (NodeRole::Master, &["stays-empty-master"][..]),
            (NodeRole::Replica(Some(NodeIx(3))), &[]),
        ] {
            let mut mock = MockCluster::new();
            mock.kill(0);
            mock.promote(3, 0, PromotionBasis::Nobody);
            mock.rejoin(0, 1);
            mock.emit_all(Notice::Role { of: NodeIx(0), role });
            assert_eq!(mock.final_violations(Invariant::OldMastersBecomeReplicas), expected);
        }
    }

    /// Master 1 has replicas 4 and 5, and replica 3 of this master is dead.
    fn uneven(master: u32) -> MockCluster {
        let mut mock = MockCluster::new();
        for (replica, master) in [(3, master), (5, 1)] {
            let role = NodeRole::Replica(Some(NodeIx(master)));
            mock.emit_all(Notice::Role { of: NodeIx(replica), role });
        }
        mock.kill(3);
        mock
    }

    #[test]
    fn a_master_without_replicas_gets_a_spare_one() {
        let orphans = Invariant::OrphansGetReplicas;
        assert_eq!(uneven(0).final_violations(orphans), ["no-replica-migrates"]);
        assert_eq!(uneven(1).final_violations(orphans), NOTHING, "nobody has lost its last one");
        let mut mock = uneven(1);
        let role = NodeRole::Replica(Some(NodeIx(2)));
        mock.emit_all(Notice::Role { of: NodeIx(0), role });
        mock.promote(0, 2, PromotionBasis::Nobody);
        assert_eq!(mock.final_violations(orphans), ["migration-candidate-dead"]);
        let mut mock = MockCluster::new();
        mock.kill(3);
        assert_eq!(mock.final_violations(orphans), NOTHING, "nobody has one to spare");
    }

    #[test]
    fn master_left_by_last_replica_is_no_migration_target_2_3() {
        for (leaves, expected) in [(true, &[][..]), (false, &["no-replica-migrates"])] {
            // Replica 3 takes over from master 0, and master 1 has replicas 4 and 5.
            let mut mock = MockCluster::new();
            let role = NodeRole::Replica(Some(NodeIx(1)));
            mock.emit_all(Notice::Role { of: NodeIx(5), role });
            mock.kill(0);
            mock.promote(3, 0, PromotionBasis::Nobody);
            if leaves {
                mock.rejoin(0, 3);
                for master in [3, 2] {
                    let role = NodeRole::Replica(Some(NodeIx(master)));
                    mock.emit_all(Notice::Role { of: NodeIx(0), role });
                }
            }
            assert_eq!(mock.final_violations(Invariant::OrphansGetReplicas), expected);
        }
    }

    #[test]
    fn replica_unaware_of_dead_replica_does_not_migrate() {
        let mut mock = uneven(0);
        // Replica 5 has the smaller id of the two that can be spared.
        let renamed = mock.rename(4);
        mock.emit_all(Notice::Known(renamed));
        let role = NodeRole::Replica(Some(NodeIx(1)));
        mock.emit_all(Notice::Role { of: renamed, role });
        mock.emit(5, Notice::Forgotten(NodeIx(3)));
        let reason = "migration-candidate-unaware";
        assert_eq!(mock.final_violations(Invariant::OrphansGetReplicas), [reason]);
    }
}
