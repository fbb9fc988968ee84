//! Masters and their replicas: which node follows which, and which takes over.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

use crate::invariants::per_node::PerNode;
use crate::invariants::rest::CalmChecks;
use crate::invariants::{Invariant, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::observe::{Fault, What};
use crate::world::view::NodeView;
use sim_node::effect::Notice;
use sim_node::effect::notice::{NodeRole, Order};
use sim_store::id::NodeIx;
use sim_store::time::{Span, Time};

/// Looks at which node follows which: at every step whether they go round in a circle, and at the rest when the cluster
/// has settled.
#[derive(Debug, Default)]
pub(super) struct Shards {
    /// The replicas that have seen their master lose its last slot, and that master. They should have followed the
    /// node that took it (§5.8.5).
    bereft: BTreeMap<NodeNo, NodeIx>,
    /// The nodes that have become replicas of what they were themselves before, and that node.
    misled: BTreeMap<NodeNo, NodeIx>,
    /// Which process had a name last.
    names: BTreeMap<NodeIx, NodeNo>,
    /// The nodes that were told to follow a node that was dead, and that node.
    told_so: BTreeMap<NodeNo, NodeIx>,
    /// The masters in whose place a replica was promoted.
    replaced: BTreeMap<NodeIx, NodeNo>,
    /// The masters of which a node has known a replica, and that have not been replicas themselves since. If it knows none
    /// any more, no replica goes there (§2.3).
    followed: BTreeSet<(NodeNo, NodeIx)>,
    /// The nodes that have got another role for a node by what it handles now.
    changed: PerNode<SmallVec<[NodeIx; 2]>>,
    /// The nodes for which another one follows itself round a circle, and by when they have to have heard of the new
    /// master that it is in truth.
    circles: BTreeMap<(NodeNo, NodeIx), Time>,
    /// The first of these times.
    due: Option<Time>,
    /// The nodes of which it was reported already that they take a master for a replica of its own replica, and that
    /// master.
    reported: BTreeMap<NodeNo, NodeIx>,
    /// Until when a process that has stood still reads what has come meanwhile, one connection after the other.
    reads_until: PerNode<Time>,
}

/// How much longer than half a node timeout the news of a new master may take (§7.4.3).
const NEWS: Span = Span::secs(1);

/// How long a process takes to read all that has come while it stood still.
const READING: Span = Span::millis(100);

impl InvariantCheck for Shards {
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        // Whether a node could hear of its master until now cannot be told any more when the network has changed, or
        // that master has come back.
        if let What::Fault(_) | What::Started { .. } = scene.record.what {
            self.wait_for_links(scene);
        }
        if let What::Fault(&Fault::Resume(node)) = scene.record.what {
            *self.reads_until.of(node) = scene.record.at + READING;
        }
        if self.due.is_some_and(|due| due < scene.record.at) {
            self.circles_are_over(scene, report);
        }
        let What::Notice { node, notice } = scene.record.what else { return };
        match notice {
            Notice::Role { of, role: NodeRole::Replica(master) } => {
                if scene.view.node(node).name() == Some(of) {
                    self.new_master(scene, node, master);
                }
                self.followed.remove(&(node, of));
                self.followed.extend(master.map(|master| (node, master)));
                self.changed.of(node).push(of);
            }
            // Those that followed it when it was a master before may not have been heard since.
            Notice::Role { of, role: NodeRole::Master } => {
                let its = scene.view.node(node);
                let is_followed =
                    its.known().any(|other| its.role_of(other) == NodeRole::Replica(Some(of)));
                self.followed.extend(is_followed.then_some((node, of)));
            }
            Notice::AllTold => {
                let changed = std::mem::take(self.changed.of(node));
                if !scene.handled.is_start {
                    changed.iter().for_each(|&of| self.no_circle(scene, report, node, of));
                }
            }
            _ => self.notice(scene, node, notice),
        }
    }

    fn settled(&self, rest: &CalmChecks<'_>, report: &mut Report) {
        for (node, its) in rest.clusters.iter().flat_map(|cluster| rest.members(cluster)) {
            if let NodeRole::Replica(master) = its.role() {
                report.examined(Invariant::ReplicasFollowMasters);
                if let Some(way) = self.follows_wrongly(rest, node, its, master) {
                    rest.missed(report, Invariant::ReplicasFollowMasters, way, vec![node]);
                }
            }
            self.old_masters_become_replicas(rest, node, its, report);
        }
        for cluster in &rest.clusters {
            self.orphans_get_replicas(rest, cluster, report);
        }
    }
}

impl Shards {
    fn notice(&mut self, scene: &Scene<'_>, node: NodeNo, notice: Notice) {
        match notice {
            Notice::Slots { from: Some(owner), .. } => {
                let its = scene.view.node(node);
                if its.role() == NodeRole::Replica(Some(owner)) && !owns_slots(its, owner) {
                    self.bereft.insert(node, owner);
                }
            }
            Notice::Myself(name) => {
                self.names.insert(name, node);
            }
            Notice::Promoted { over, .. } => {
                self.replaced.insert(over, node);
                if let Some(name) = scene.view.node(node).name() {
                    self.replaced.remove(&name);
                }
            }
            Notice::Obeyed(order) => {
                if let Order::Replicate | Order::Reset = order {
                    self.bereft.remove(&node);
                }
                if let Order::Replicate | Order::Reset | Order::ChangeSlots | Order::GiveSlot(..) =
                    order
                {
                    self.take_back(scene, node);
                }
            }
            _ => {}
        }
    }

    /// A node replicates another one from now on.
    fn new_master(&mut self, scene: &Scene<'_>, node: NodeNo, master: Option<NodeIx>) {
        let its = master.and_then(|master| scene.view.named(master));
        let answers = its.is_some_and(|its| scene.view.node(its).answers());
        let by_order = scene.handled.order == Some(Order::Replicate);
        let remember = |dead: &mut BTreeMap<NodeNo, NodeIx>, is_so: bool| {
            match master.filter(|_| is_so) {
                Some(master) => dead.insert(node, master),
                None => dead.remove(&node),
            };
        };
        // It is still so after a restart.
        let was_told = scene.handled.is_start && self.told_so.get(&node).copied() == master;
        remember(&mut self.told_so, by_order && !answers || was_told);
        let is_its_own = master.is_some_and(|master| self.names.get(&master) == Some(&node));
        remember(&mut self.misled, !by_order && is_its_own && !scene.handled.is_start);
    }

    /// What a node was told to be since it was replaced is its own business.
    fn take_back(&mut self, scene: &Scene<'_>, node: NodeNo) {
        if let Some(name) = scene.view.node(node).name() {
            self.replaced.remove(&name);
        }
    }

    /// What is wrong with the master that a replica follows.
    fn follows_wrongly(
        &self,
        rest: &CalmChecks<'_>,
        node: NodeNo,
        its: &NodeView,
        master: Option<NodeIx>,
    ) -> Option<&'static str> {
        let Some(name) = master else { return Some("master-unknown") };
        let is_bereft =
            self.bereft.get(&node) == Some(&name) && its.settings().allow_replica_migration;
        match rest.answering(name) {
            Some(theirs) if theirs.role() != NodeRole::Master => Some("follows-replica"),
            Some(theirs) if is_bereft && !owns_slots(theirs, name) => {
                Some("follows-empty-master")
            }
            Some(_) => None,
            None if self.misled.get(&node) == Some(&name) => {
                Some("follows-own-old-id")
            }
            None if self.told_so.get(&node) == Some(&name) => None,
            // Where the whole shard is down there is no master to follow. A new node does not hear what a dead one owns.
            None if rest.owns_slots(node, name) => None,
            None => Some("follows-dead-node"),
        }
    }

    fn old_masters_become_replicas(
        &self,
        rest: &CalmChecks<'_>,
        node: NodeNo,
        its: &NodeView,
        report: &mut Report,
    ) {
        let Some((name, &heir)) = its.name().and_then(|name| self.replaced.get_key_value(&name))
        else {
            return;
        };
        report.examined(Invariant::OldMastersBecomeReplicas);
        if its.role() == NodeRole::Master && !owns_slots(its, *name) {
            let way = "stays-empty-master";
            rest.missed(report, Invariant::OldMastersBecomeReplicas, way, vec![node, heir]);
        }
    }
}

impl Shards {
    /// A master without working replicas gets one of those that have most, if these can spare one (§8.7). One
    /// that never had any is left alone, unless it was a replica itself.
    fn orphans_get_replicas(&self, rest: &CalmChecks<'_>, cluster: &[NodeNo], report: &mut Report) {
        let mut working: BTreeMap<NodeIx, Vec<NodeNo>> = BTreeMap::new();
        for (node, its) in rest.members(cluster) {
            if let NodeRole::Replica(Some(master)) = its.role() {
                working.entry(master).or_default().push(node);
            }
        }
        let most = working.values().map(Vec::len).max().unwrap_or_default();
        let can_go = |&&node: &&NodeNo| {
            let settings = rest.node(node).settings();
            settings.allow_replica_migration
                && most > settings.migration_barrier as usize
                && rest.node(node).state_ok()
        };
        let donors = || working.values().filter(|replicas| replicas.len() == most);
        let Some(spare) = donors().flatten().find(can_go).filter(|_| most > 1) else { return };
        let known = rest.node(*spare);
        let follows =
            |name: NodeIx, master: NodeIx| known.role_of(name) == NodeRole::Replica(Some(master));
        for (node, its) in rest.members(cluster).filter(|(_, its)| its.role() == NodeRole::Master) {
            let Some(name) = its.name() else { continue };
            if working.contains_key(&name)
                || !self.invites_replicas(rest, *spare, (node, name))
                || !owns_slots(its, name)
            {
                continue;
            }
            report.examined(Invariant::OrphansGetReplicas);
            // Dead ones have their turn, too (15.24).
            let turn = working.iter().filter(|(_, replicas)| replicas.len() == most);
            let turn = turn.flat_map(|(&master, _)| {
                let all = known.known().chain(known.name());
                all.filter(move |&other| follows(other, master))
            });
            let first = turn.min_by_key(|&name| rest.ids.id(name));
            let is_told = |first| {
                let first = rest.view.named(first);
                first.is_none_or(|first| self.invites_replicas(rest, first, (node, name)))
            };
            let way = match first {
                Some(first) if rest.answering(first).is_none() => {
                    "migration-candidate-dead"
                }
                Some(first) if !is_told(first) => {
                    "migration-candidate-unaware"
                }
                _ => "no-replica-migrates",
            };
            rest.missed(report, Invariant::OrphansGetReplicas, way, vec![node]);
        }
    }

    /// Whether a master may get replicas of others, as far as a node knows: it has some, dead ones included, or it has taken
    /// over and has had none since. When its last one leaves it or is forgotten, that is over (§2.3).
    fn invites_replicas(
        &self,
        rest: &CalmChecks<'_>,
        node: NodeNo,
        (master, name): (NodeNo, NodeIx),
    ) -> bool {
        let its = rest.node(node);
        its.known().any(|other| its.role_of(other) == NodeRole::Replica(Some(name)))
            || self.replaced.values().any(|&heir| heir == master)
                && !self.followed.contains(&(node, name))
    }
}

impl Shards {
    /// A node has heard that another one is a replica, or has become one itself: nodes must not follow each other in a
    /// circle, neither by what they say of themselves nor for the node that has heard it (§5.6.4).
    fn no_circle(&mut self, scene: &Scene<'_>, report: &mut Report, node: NodeNo, of: NodeIx) {
        report.examined(Invariant::ReplicasFollowMasters);
        let view = scene.view;
        // A dead node follows no other one.
        let own_role = |name| {
            let its = view.named(name).map(|node| view.node(node)).filter(|its| its.runs());
            its.map_or(NodeRole::Unknown, NodeView::role)
        };
        let way = if view.node(node).name() == Some(of) && is_in_circle(of, own_role) {
            "replication-cycle"
        } else if !is_in_circle(of, |name| view.node(node).role_of(name)) {
            return;
        } else if own_role(of) == NodeRole::Master && *self.reads_until.of(node) <= scene.record.at
        {
            self.reported.insert(node, of);
            "master-seen-in-cycle"
        } else {
            // The old master was heard first, and the news of the new one is under way.
            let due = scene.record.at + view.node(node).node_timeout().span().half() + NEWS;
            self.circles.entry((node, of)).or_insert(due);
            self.due = self.circles.values().min().copied();
            return;
        };
        report.broken(Invariant::ReplicasFollowMasters, way, scene.record, vec![node]);
    }

    /// A connection that was cut is made anew within a node timeout (§3.7), and then there is the news.
    fn wait_for_links(&mut self, scene: &Scene<'_>) {
        let timeout = scene.situation.node_timeout();
        self.circles.values_mut().for_each(|due| *due = scene.record.at + timeout + NEWS);
        self.due = self.circles.values().min().copied();
    }

    /// The news of some new masters has to be there.
    fn circles_are_over(&mut self, scene: &Scene<'_>, report: &mut Report) {
        self.circles.retain(|&(node, of), due| {
            let its = scene.view.node(node);
            if *due >= scene.record.at {
                return true;
            }
            if !its.answers() || !is_in_circle(of, |name| its.role_of(name)) {
                return false;
            }
            if !can_hear_master(scene, node, of) {
                *due = scene.record.at + its.node_timeout().span().half() + NEWS;
                return true;
            }
            // That is the same circle, or what has come of it.
            if self
                .reported
                .get(&node)
                .is_some_and(|&of| is_in_circle(of, |name| its.role_of(name)))
            {
                return false;
            }
            let way = "cycle-not-resolved";
            report.missed(Invariant::ReplicasFollowMasters, way, *due, vec![node]);
            false
        });
        self.due = self.circles.values().min().copied();
    }
}

/// Whether a node can talk to the one that is the master in truth, of this one and the one that it follows.
fn can_hear_master(scene: &Scene<'_>, node: NodeNo, of: NodeIx) -> bool {
    let view = scene.view;
    let followed = match view.node(node).role_of(of) {
        NodeRole::Replica(master) => master,
        _ => None,
    };
    let both = [Some(of), followed].into_iter().flatten().filter_map(|name| view.named(name));
    let mut masters = both.filter(|&other| view.node(other).role() == NodeRole::Master);
    masters.all(|master| {
        master == node || view.node(master).answers() && scene.situation.can_talk(node, master)
    })
}

/// Whether a node comes back to itself by going from each replica to its master.
fn is_in_circle(start: NodeIx, role: impl Fn(NodeIx) -> NodeRole) -> bool {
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
    use crate::invariants::tale::{Tale, share};
    use sim_node::effect::notice::Mandate;

    const FOLLOW: Invariant = Invariant::ReplicasFollowMasters;
    const NOTHING: [&str; 0] = [];

    /// A replica of master 0 is told of all that master 1 has taken, but for `left` slots.
    fn bereft(left: u16) -> Tale {
        let mut tale = Tale::new();
        let (first, last) = share(0);
        let first = first.up_to(last).nth(left.into()).unwrap();
        tale.deal((first, last), Some(1));
        tale.disturb();
        tale
    }

    #[test]
    fn a_replica_is_to_follow_whoever_has_its_slots() {
        let way = "follows-empty-master";
        assert_eq!(bereft(0).comes_out(FOLLOW), [way]);
        assert_eq!(bereft(1).comes_out(FOLLOW), NOTHING, "its master has a slot left");
        let mut tale = bereft(0);
        tale.order(3, Order::Replicate);
        assert_eq!(tale.comes_out(FOLLOW), NOTHING, "somebody wants it so");
    }

    #[test]
    fn a_replica_follows_no_replica() {
        for (master, expected) in [(4, &["follows-replica"][..]), (1, &[])] {
            let mut tale = Tale::new();
            let role = NodeRole::Replica(Some(NodeIx(master)));
            tale.tell_all(Notice::Role { of: NodeIx(3), role });
            tale.disturb();
            assert_eq!(tale.comes_out(FOLLOW), expected);
        }
    }

    #[test]
    fn a_node_does_not_follow_its_old_self() {
        let way = "follows-own-old-id";
        for (node, expected) in [(1, &[way][..]), (3, &[])] {
            let mut tale = Tale::new();
            let renamed = tale.rename(1);
            let of = if node == 1 { renamed } else { NodeIx(node) };
            tale.tell(node, Notice::Role { of, role: NodeRole::Replica(Some(NodeIx(1))) });
            tale.disturb();
            assert_eq!(tale.comes_out(FOLLOW), expected, "{node}");
        }
    }

    #[test]
    fn nodes_do_not_follow_each_other_in_a_circle_at_any_time() {
        let follows = |of, master| Notice::Role {
            of: NodeIx(of),
            role: NodeRole::Replica(Some(NodeIx(master))),
        };
        // Replica 3 has taken over from master 0, and node 1 hears of that from the old master.
        let mut tale = Tale::new();
        tale.tell(3, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        tale.tell(0, follows(0, 3));
        tale.tell(1, follows(0, 3));
        tale.pass(Span::secs(1));
        assert_eq!(tale.ways(FOLLOW), NOTHING, "the news is under way");
        tale.pass(Span::secs(1));
        assert_eq!(tale.ways(FOLLOW), ["cycle-not-resolved"]);
        // Nothing gets to a node that is cut off.
        let mut cut = Tale::new();
        cut.fault(&Fault::Partition(vec![vec![NodeNo(1), NodeNo(0)]]));
        cut.tell(3, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        cut.tell(0, follows(0, 3));
        cut.tell(1, follows(0, 3));
        cut.pass(Span::secs(10));
        assert_eq!(cut.ways(FOLLOW), NOTHING);
        cut.fault(&Fault::Heal);
        cut.pass(Span::secs(2));
        assert_eq!(cut.ways(FOLLOW), NOTHING, "the connection is made anew");
        cut.pass(Span::secs(2));
        assert_eq!(cut.ways(FOLLOW), ["cycle-not-resolved"]);
        // The end of a cut is the first that is heard after the time is over.
        let mut healed = Tale::new();
        healed.fault(&Fault::Partition(vec![vec![NodeNo(1), NodeNo(0)]]));
        healed.tell(3, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        healed.tell(0, follows(0, 3));
        healed.tell(1, follows(0, 3));
        healed.sleep(Span::secs(10));
        healed.fault(&Fault::Heal);
        assert_eq!(healed.ways(FOLLOW), NOTHING);
        // So is the start of a new master that was dead.
        let mut dead = Tale::new();
        dead.tell(3, Notice::Role { of: NodeIx(3), role: NodeRole::Master });
        dead.tell(0, follows(0, 3));
        dead.kill(3);
        dead.tell(1, follows(0, 3));
        dead.sleep(Span::secs(10));
        dead.launch(3);
        assert_eq!(dead.ways(FOLLOW), NOTHING);
        // Node 2 has heard of it, and an old message arrives.
        tale.handle(2, [Notice::Role { of: NodeIx(3), role: NodeRole::Master }, follows(0, 3)]);
        tale.tell(2, follows(3, 0));
        assert_eq!(tale.ways(FOLLOW)[1..], ["master-seen-in-cycle"]);
        tale.tell(2, follows(0, 3));
        tale.pass(Span::secs(10));
        assert_eq!(tale.ways(FOLLOW).len(), 2, "one circle is reported once");
        tale.tell(3, follows(3, 0));
        assert_eq!(tale.ways(FOLLOW)[2..], ["replication-cycle"]);
    }

    #[test]
    fn a_master_that_was_replaced_comes_back_as_a_replica() {
        for (role, expected) in [
            (NodeRole::Master, &["stays-empty-master"][..]),
            (NodeRole::Replica(Some(NodeIx(3))), &[]),
        ] {
            let mut tale = Tale::new();
            tale.kill(0);
            tale.promote(3, 0, Mandate::Nobody);
            tale.come_back(0, 1);
            tale.tell_all(Notice::Role { of: NodeIx(0), role });
            assert_eq!(tale.comes_out(Invariant::OldMastersBecomeReplicas), expected);
        }
    }

    /// Master 1 has replicas 4 and 5, and replica 3 of this master is dead.
    fn uneven(master: u32) -> Tale {
        let mut tale = Tale::new();
        for (replica, master) in [(3, master), (5, 1)] {
            let role = NodeRole::Replica(Some(NodeIx(master)));
            tale.tell_all(Notice::Role { of: NodeIx(replica), role });
        }
        tale.kill(3);
        tale
    }

    #[test]
    fn a_master_without_replicas_gets_a_spare_one() {
        let orphans = Invariant::OrphansGetReplicas;
        assert_eq!(uneven(0).comes_out(orphans), ["no-replica-migrates"]);
        assert_eq!(uneven(1).comes_out(orphans), NOTHING, "nobody has lost its last one");
        let mut tale = uneven(1);
        let role = NodeRole::Replica(Some(NodeIx(2)));
        tale.tell_all(Notice::Role { of: NodeIx(0), role });
        tale.promote(0, 2, Mandate::Nobody);
        assert_eq!(tale.comes_out(orphans), ["migration-candidate-dead"]);
        let mut tale = Tale::new();
        tale.kill(3);
        assert_eq!(tale.comes_out(orphans), NOTHING, "nobody has one to spare");
    }

    #[test]
    fn a_master_whose_last_replica_has_left_it_invites_none_2_3() {
        for (leaves, expected) in [(true, &[][..]), (false, &["no-replica-migrates"])] {
            // Replica 3 takes over from master 0, and master 1 has replicas 4 and 5.
            let mut tale = Tale::new();
            let role = NodeRole::Replica(Some(NodeIx(1)));
            tale.tell_all(Notice::Role { of: NodeIx(5), role });
            tale.kill(0);
            tale.promote(3, 0, Mandate::Nobody);
            if leaves {
                tale.come_back(0, 3);
                for master in [3, 2] {
                    let role = NodeRole::Replica(Some(NodeIx(master)));
                    tale.tell_all(Notice::Role { of: NodeIx(0), role });
                }
            }
            assert_eq!(tale.comes_out(Invariant::OrphansGetReplicas), expected);
        }
    }

    #[test]
    fn a_replica_that_has_never_heard_of_a_dead_one_does_not_go_to_its_master() {
        let mut tale = uneven(0);
        // Replica 5 has the smaller id of the two that can be spared.
        let renamed = tale.rename(4);
        tale.tell_all(Notice::Known(renamed));
        let role = NodeRole::Replica(Some(NodeIx(1)));
        tale.tell_all(Notice::Role { of: renamed, role });
        tale.tell(5, Notice::Forgotten(NodeIx(3)));
        let way = "migration-candidate-unaware";
        assert_eq!(tale.comes_out(Invariant::OrphansGetReplicas), [way]);
    }
}
