//! Detects the triggers that concern restarts, roles, failure detection and membership.

use std::collections::{BTreeMap, BTreeSet};

use crate::trigger::WeaknessTrigger as Trigger;
use crate::trigger::history::ClusterState;
use sim_engine::network::NodeNo;
use sim_engine::world::observe::{Fault, RecordPayload};
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, Coverage, FailEvidence, NodeRole};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::slot::owners::Owners;
use sim_store::time::{Span, Time};

/// How long a forgotten node stays blacklisted (§2.9).
const BLACKLIST: Span = Span::secs(60);
/// How long a restarted master takes to load its data and begin serving (§6.6), with a margin.
const STARTUP: Span = Span::secs(3);

#[derive(Debug, Clone, Default)]
struct MemberState {
    started: Option<Time>,
    /// The time of the latest completed sync with the master.
    synced: Option<Time>,
    /// The slot map and config epoch with which the previous process ended.
    before_restart: Option<(Owners<NodeIx>, Epoch)>,
    /// True once the process has been in the `ok` state while it knew all masters.
    has_been_ok: bool,
    /// True if the node has been a master since it first knew a peer.
    was_master: bool,
    was_promoted: bool,
    was_powered_off: bool,
    has_moved: bool,
    /// The time at which the node removed each peer that an administrator wanted forgotten.
    forgotten: BTreeMap<NodeIx, Time>,
    /// The failed masters whose FAIL broadcast could not reach this node.
    missed_fails: BTreeSet<NodeIx>,
}

pub(super) struct MemberHistory {
    nodes: Vec<MemberState>,
    /// The nodes that were named in a CLUSTER FORGET.
    unwanted: BTreeSet<NodeIx>,
    /// True once any node has been in a minority or has stalled.
    was_disrupted: bool,
    /// The last time at which network paths were restored.
    healed: Option<Time>,
}

impl MemberHistory {
    pub(super) fn new(size: usize) -> MemberHistory {
        let nodes = vec![MemberState::default(); size];
        MemberHistory { nodes, unwanted: BTreeSet::new(), was_disrupted: false, healed: None }
    }

    pub(super) fn process_event(&mut self, cluster: &mut ClusterState, what: &RecordPayload<'_>) {
        match *what {
            RecordPayload::Started { node, .. } => {
                let own = &mut self.nodes[node.index()];
                (own.started, own.has_been_ok) = (Some(cluster.now), false);
                cluster.fire_everywhere(Trigger::AddressChanges, own.has_moved);
            }
            RecordPayload::Ended { node, .. } if cluster.node(node).is_loaded => {
                let view = cluster.view.node(node);
                self.nodes[node.index()].before_restart =
                    Some((view.slots().clone(), view.config_epoch()));
            }
            RecordPayload::Fault(&Fault::PowerOff(node)) => {
                self.nodes[node.index()].was_powered_off = true;
            }
            RecordPayload::Fault(&Fault::Move(node, _)) => {
                self.nodes[node.index()].has_moved = true;
                let moved = self.nodes.iter().filter(|node| node.has_moved).count();
                cluster.fire_everywhere(Trigger::SeveralAddressesChange, moved > 1);
            }
            RecordPayload::Fault(Fault::Heal | Fault::Mend(_)) => {
                self.healed = Some(cluster.now);
                let is_outdated = cluster.all().any(|node| serves_by_miscount(cluster, node));
                cluster.fire_everywhere(Trigger::OutdatedMasterSet, is_outdated);
            }
            RecordPayload::Fault(Fault::Clock(..) | Fault::ClockJump(..)) => {
                cluster.fire_everywhere(Trigger::ClockJumps, true);
            }
            _ => {}
        }
    }

    pub(super) fn notice(&mut self, cluster: &mut ClusterState, node: NodeNo, notice: &Notice) {
        let own = &mut self.nodes[node.index()];
        let view = cluster.view.node(node);
        let is_loaded = cluster.node(node).is_loaded;
        if is_loaded && !own.was_master {
            own.was_master = view.role() == NodeRole::Master && view.known().len() > 0;
        }
        match *notice {
            Notice::Myself(name) if view.name().is_some_and(|old| old != name) => {
                own.before_restart = None;
                own.forgotten.clear();
                cluster.fire_everywhere(Trigger::IdChanges, true);
            }
            Notice::AllTold if !is_loaded => self.load(cluster, node),
            Notice::State { ok, why } => {
                own.has_been_ok |= ok
                    && matches!(why, Coverage::Served { masters, .. } if masters as usize >= cluster.owners().len());
                self.was_disrupted |= matches!(why, Coverage::Minority { .. });
            }
            Notice::Obeyed(AdminCommand::Reset) => own.has_been_ok = false,
            Notice::Slots { to, .. } if to.is_some() && to == view.name() => {
                let is_alone = cluster.node(node).is_restarted && view.known().len() == 0;
                cluster.fire_everywhere(Trigger::LoneNodeClaimsSlots, is_alone);
            }
            Notice::Stalled(_) => self.was_disrupted = true,
            Notice::Known(peer) => {
                if let Some(at) = own.forgotten.remove(&peer) {
                    if !is_loaded && own.was_powered_off {
                        // The peer comes from nodes.conf, so the blacklist plays no part.
                        return cluster.fire_everywhere(Trigger::ConfigRolledBack, true);
                    }
                    let has_restarted = own.started.is_some_and(|started| started >= at);
                    cluster.fire_everywhere(Trigger::ForgetLostInRestart, has_restarted);
                    let has_expired = cluster.now.since(at) >= BLACKLIST;
                    cluster
                        .fire_everywhere(Trigger::ForgetIncomplete, has_restarted || has_expired);
                }
            }
            Notice::MasterLink { up: true } => {
                own.synced = Some(cluster.now);
                let master = cluster.master_of(node).map(|name| cluster.view.named(name));
                let is_elsewhere = |master: NodeNo| {
                    !cluster.view.node(master).is_running() || self.nodes[master.index()].has_moved
                };
                let is_stranger = is_loaded && master.is_some_and(|it| it.is_none_or(is_elsewhere));
                cluster.fire(Trigger::SyncsFromStranger, node, is_stranger);
            }
            _ if !is_loaded => {}
            Notice::Loaded => {
                let synced = own.synced;
                let master = cluster.master_of(node).and_then(|name| cluster.view.named(name));
                let has_restarted = master.is_some_and(|master| {
                    let state = &self.nodes[master.index()];
                    cluster.node(master).is_restarted
                        && state.started > synced
                        && !state.was_promoted
                });
                cluster.fire(Trigger::RestartLosesData, node, has_restarted);
            }
            Notice::Ordered(AdminCommand::Forget(peer)) => {
                let is_owner = view.owns_slots(peer)
                    || cluster
                        .view
                        .named(peer)
                        .is_some_and(|peer| cluster.owners().contains(&peer));
                cluster.fire_everywhere(Trigger::OwnerForgotten, is_owner);
                self.unwanted.insert(peer);
            }
            Notice::Forgotten(peer) if self.unwanted.contains(&peer) => {
                own.forgotten.insert(peer, cluster.now);
                cluster.fire_everywhere(Trigger::OwnerForgotten, view.owns_slots(peer));
            }
            Notice::Promoted { .. } => {
                own.was_promoted = true;
                let is_unwanted = view.name().is_some_and(|name| self.unwanted.contains(&name));
                cluster.fire_everywhere(Trigger::OwnerForgotten, is_unwanted);
                cluster.fire_everywhere(
                    Trigger::OutdatedMasterSet,
                    self.has_outdated_quorum(cluster, node),
                );
            }
            Notice::Migrated { from, .. } => {
                let is_there = view.master_link()
                    && cluster.view.named(from).is_some_and(|old| cluster.are_connected(node, old));
                cluster.fire(Trigger::LeavesDeadMaster, node, !is_there);
            }
            Notice::Pfail { .. } => {
                cluster.fire_everywhere(Trigger::SoleMasterSuspects, cluster.owners().len() == 1);
            }
            Notice::Fail { about, by } => {
                let is_empty_master =
                    cluster.master_of(node) == Some(about) && !view.owns_slots(about);
                cluster.fire(Trigger::EmptyMasterFails, node, is_empty_master);
                if let FailEvidence::Majority { needed, .. } = by {
                    self.mark_failed(cluster, node, about, needed as usize);
                }
                self.nodes[node.index()].missed_fails.remove(&about);
            }
            Notice::Role { of, role } => self.change_role(cluster, node, of, role),
            Notice::ConfigEpoch { of, epoch } => {
                cluster.fire_everywhere(Trigger::StaleMessage, epoch < view.config_epoch_of(of));
            }
            _ => {}
        }
    }

    pub(super) fn finish(&self, cluster: &mut ClusterState) {
        let up: Vec<NodeNo> = cluster.all().filter(|&node| cluster.is_up(node)).collect();
        let owners = cluster.owners();
        let mut forgotten_owners = Vec::new();
        for &node in &up {
            let (own, view) = (&self.nodes[node.index()], cluster.view.node(node));
            let Some(name) = view.name() else { continue };
            let peers = || up.iter().map(|&peer| cluster.view.node(peer));
            let is_flagged = peers().any(|peer| peer.suspects(name) || peer.marks_failed(name));
            let is_one_sided = peers().any(|peer| {
                peer.name().is_some_and(|other| other != name && view.knows(other))
                    && !peer.knows(name)
            });
            let is_orphaned = owners.contains(&node)
                && !up.iter().any(|&peer| {
                    cluster.master_of(peer) == Some(name) && !cluster.are_cut(peer, node)
                });
            for peer in own.forgotten.keys().filter_map(|&peer| cluster.view.named(peer)) {
                if owners.contains(&node) && owners.contains(&peer) && !cluster.is_up(peer) {
                    forgotten_owners.push(peer);
                }
            }
            let misses_fail = own.missed_fails.iter().any(|&failed| view.owns_slots(failed));
            let is_outdated = serves_by_miscount(cluster, node);
            let is_incomplete = own.forgotten.is_empty()
                && self.unwanted.iter().any(|&peer| peer != name && view.knows(peer));
            let has_just_restarted = cluster.node(node).is_restarted
                && own.started.is_some_and(|at| cluster.now.since(at) <= STARTUP);
            // The master may have lost its slots, or gained this replica, after it failed.
            let follows_empty_master = cluster
                .master_of(node)
                .is_some_and(|master| view.marks_failed(master) && !view.owns_slots(master));
            cluster.fire(Trigger::EmptyMasterFails, node, follows_empty_master);
            cluster.fire(Trigger::PartialPartition, node, is_stranded(cluster, node));
            cluster.fire(Trigger::FailNotCleared, node, keeps_stale_fail(cluster, node));
            cluster.fire(
                Trigger::RestartLosesData,
                node,
                has_just_restarted && !cluster.is_replica(node) && !own.was_promoted,
            );
            for (trigger, condition) in [
                (Trigger::FlaggedAfterReboot, own.was_powered_off && is_flagged),
                (Trigger::OneSidedMembership, is_one_sided),
                (Trigger::OrphanedMaster, is_orphaned),
                (Trigger::MissedFail, misses_fail),
                (Trigger::OutdatedMasterSet, is_outdated),
                (Trigger::ForgetIncomplete, is_incomplete),
            ] {
                cluster.fire_everywhere(trigger, condition);
            }
        }
        for owner in forgotten_owners {
            cluster.fire(Trigger::DeadOwnerForgotten, owner, true);
        }
    }

    /// Examines the view with which a process has started.
    fn load(&mut self, cluster: &mut ClusterState, node: NodeNo) {
        let (own, view) = (&mut self.nodes[node.index()], cluster.view.node(node));
        let is_master = !cluster.is_replica(node);
        let is_older = own.before_restart.take().is_some_and(|(slots, epoch)| {
            slots != *view.slots() || is_master && view.config_epoch() < epoch
        });
        own.was_promoted = false;
        let is_restarted = cluster.node(node).is_restarted;
        cluster.fire_everywhere(Trigger::ConfigRolledBack, is_older);
        cluster.fire(Trigger::MasterRestarts, node, is_restarted && is_master);
        if is_restarted && is_master {
            cluster.drop_promotion_triggers(node);
        }
    }

    /// Returns true if a partition has left `node` with the wrong set of masters. The view stays
    /// outdated for a moment after the partition heals.
    fn has_outdated_quorum(&self, cluster: &ClusterState, node: NodeNo) -> bool {
        let counted = cluster.view.node(node).voters().len();
        let has_small_quorum = majority(counted) < majority(cluster.owners().len());
        let timeout = cluster.view.node(node).node_timeout().span();
        let has_just_healed = self.healed.is_some_and(|at| cluster.now.since(at) <= timeout);
        miscounts(cluster, node) || (has_just_healed && has_small_quorum)
    }

    /// Examines a FAIL that `node` has decided on the basis of failure reports.
    fn mark_failed(
        &mut self,
        cluster: &mut ClusterState,
        node: NodeNo,
        about: NodeIx,
        needed: usize,
    ) {
        let (view, owners) = (cluster.view.node(node), cluster.owners());
        let reporters = view.reporters(about).filter_map(|name| cluster.view.named(name));
        let is_slotless = reporters
            .chain((!cluster.is_replica(node)).then_some(node))
            .any(|reporter| !owners.contains(&reporter) && self.nodes[reporter.index()].was_master);
        cluster.fire_everywhere(Trigger::SlotlessReport, is_slotless);
        let is_newcomer = !self.nodes[node.index()].has_been_ok;
        cluster.fire_everywhere(
            Trigger::NewcomerMarksFail,
            is_newcomer && needed * 2 <= master_count(cluster),
        );
        cluster
            .fire_everywhere(Trigger::OutdatedMasterSet, self.has_outdated_quorum(cluster, node));
        let failed = cluster.view.named(about);
        let is_healthy = failed.is_some_and(|failed| {
            owners
                .iter()
                .chain([&node])
                .all(|&peer| !cluster.is_up(peer) || cluster.are_connected(peer, failed))
        });
        cluster.fire_everywhere(Trigger::HealthyNodeFails, is_healthy && self.was_disrupted);
        for peer in cluster.all().filter(|&peer| Some(peer) != failed) {
            if !cluster.delivers(node, peer) && !cluster.view.node(peer).marks_failed(about) {
                self.nodes[peer.index()].missed_fails.insert(about);
            }
        }
    }

    /// Examines a change to the role of `of` in the view of `node`.
    fn change_role(&self, cluster: &mut ClusterState, node: NodeNo, of: NodeIx, role: NodeRole) {
        let view = cluster.view.node(node);
        let Some(subject) = cluster.view.named(of) else { return };
        let follows_replica = match role {
            NodeRole::Replica(Some(master)) if subject == node => {
                cluster.view.named(master).is_some_and(|master| cluster.is_replica(master))
            }
            NodeRole::Replica(_) => cluster.master_of(node) == Some(of),
            NodeRole::Master | NodeRole::Unknown => false,
        };
        let actual = cluster.view.node(subject).role();
        let is_stale = subject != node
            && view.role_of(of) != NodeRole::Unknown
            && cluster.node(subject).is_loaded
            && !matches!(role, NodeRole::Replica(None) | NodeRole::Unknown)
            && role != actual;
        let was_promoted = self.nodes[subject.index()].was_promoted;
        cluster.fire(Trigger::FollowsReplica, node, follows_replica);
        cluster.fire_everywhere(Trigger::StaleMessage, is_stale);
        let is_revived = is_stale && was_promoted && role == NodeRole::Master;
        cluster.fire_everywhere(Trigger::SuccessorSeenAsMaster, is_revived);
    }
}

/// Returns the number of masters with slots, including the IDs that no process has any more.
fn master_count(cluster: &ClusterState) -> usize {
    let owners = cluster.owners();
    let voters = owners.iter().flat_map(|&owner| cluster.view.node(owner).voters());
    let lost: BTreeSet<NodeIx> =
        voters.filter(|&name| cluster.view.named(name).is_none()).collect();
    owners.len() + lost.len()
}

/// Returns true if `node` is a master that flags too many masters to serve, while too few masters
/// flag it to mark it as FAIL.
fn is_stranded(cluster: &ClusterState, node: NodeNo) -> bool {
    let view = cluster.view.node(node);
    // A node that has lost nodes.conf claims slots, but under an ID that is not in the cluster.
    let mut owners = cluster.owners();
    owners.retain(|&owner| {
        owner == node || cluster.view.node(owner).name().is_some_and(|name| view.knows(name))
    });
    let flags = |one: NodeNo, other: NodeNo| {
        let (view, name) = (cluster.view.node(one), cluster.view.node(other).name());
        name.is_some_and(|name| view.suspects(name) || view.marks_failed(name))
    };
    let reporters = owners.iter().filter(|&&owner| cluster.is_up(owner) && flags(owner, node));
    owners.contains(&node)
        && !view.state_ok()
        && owners.iter().any(|&owner| cluster.are_cut(node, owner))
        && owners.iter().filter(|&&owner| flags(node, owner)).count() * 2 >= owners.len()
        && reporters.count() * 2 <= owners.len()
}

/// Returns true if `node` marks a master as FAIL that it cannot reach, although it is connected to
/// a peer that reaches that master and does not flag it.
fn keeps_stale_fail(cluster: &ClusterState, node: NodeNo) -> bool {
    let is_stale = |&owner: &NodeNo| {
        let Some(name) = cluster.view.node(owner).name() else { return false };
        let has_cleared = |peer: NodeNo| {
            cluster.are_connected(node, peer)
                && cluster.are_connected(peer, owner)
                && !cluster.view.node(peer).marks_failed(name)
        };
        cluster.view.node(node).marks_failed(name)
            && cluster.are_cut(node, owner)
            && cluster.all().any(has_cleared)
    };
    !cluster.view.node(node).state_ok() && cluster.owners().iter().any(is_stale)
}

fn serves_by_miscount(cluster: &ClusterState, node: NodeNo) -> bool {
    cluster.view.node(node).state_ok() && cluster.claims_slots(node) && miscounts(cluster, node)
}

/// Returns true if `node` is cut off from a master, and counts different masters than that master.
fn miscounts(cluster: &ClusterState, node: NodeNo) -> bool {
    let voters = |node| BTreeSet::from_iter(cluster.view.node(node).voters());
    let differs = |&other: &NodeNo| cluster.are_cut(node, other) && voters(other) != voters(node);
    let own = voters(node);
    // An ordinary failover on the other side only replaces a master that this node still counts.
    let owners = cluster.owners();
    let counts_replaced = own.iter().filter_map(|&name| cluster.view.named(name)).any(|master| {
        master != node && !owners.contains(&master) && cluster.are_connected(node, master)
    });
    (own.len() != owners.len() || counts_replaced) && owners.iter().any(differs)
}
