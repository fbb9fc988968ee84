//! The masters that own slots, counted from outside.
//!
//! Which replica is elected, which node has failed and which one serves depends on how many masters there are, and each
//! node counts those that it knows of (§6.6.4). It may know too few, or others than another node: then two minorities
//! take themselves for the majority. So invariants do not ask the node that they judge. They believe each master about
//! its own slots, and of two that claim the same slot the one with the greater epoch (§5.8.3).

mod majority;

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;

use crate::invariants::fault_state::FaultState;
use crate::invariants::per_node::PerNode;
use crate::invariants::trigger::NoticeTrigger;
use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::RecordPayload;
use crate::world::view::NodeView;
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, NodeRole, PromotionBasis};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::rules::{Rule, majority};
use sim_store::slot::Slot;
use sim_store::time::{Span, Time};

/// The masters that own slots.
type MasterNames = SmallVec<[NodeIx; 8]>;

/// How much longer than a node timeout it may take until all nodes have heard of new masters: each node is pinged after
/// half a node timeout (§7.4.3), and a connection that was cut is made anew within the other half (§3.7).
const PROPAGATION_SLACK: Span = Span::secs(1);

/// The masters that own slots, now and when all nodes last had time to hear of them.
#[derive(Debug, Default)]
pub(crate) struct Electorate {
    /// By name, what a master says is its own. Of a dead node, what it said last.
    claims: BTreeMap<NodeIx, Claim>,
    /// The nodes that have told of something on which their claims depend.
    dirty: PerNode<bool>,
    /// The masters that own a slot now.
    current: MasterNames,
    /// The masters of which all nodes can know. What an administrator tells some nodes while others are cut off makes
    /// no new ones; an election does.
    settled: MasterNames,
    /// When the present ones are known to all, if they are not yet.
    due: Option<Time>,
    /// The nodes that have ended soon after they had claimed other slots, before all other masters had heard of that.
    died_unannounced: BTreeSet<NodeNo>,
    /// The nodes that have ended so soon, whether masters had heard of that or not: a replica may not have.
    died_early: BTreeSet<NodeIx>,
    /// Whether the settled masters are others since something was last taken note of.
    has_settled: bool,
    /// Whether a node is just hearing which masters own slots, while there are such nodes.
    recheck_unannounced: bool,
    /// When a node lost its last slot.
    lost_last_slot: BTreeMap<NodeIx, Time>,
    /// The replicas that were told to take over and have no votes, or may not vote yet by the rules of their version, and the
    /// masters whose place they have.
    takeovers: BTreeMap<NodeIx, NodeIx>,
    /// When a replica was last told to be elected.
    failover_requested: PerNode<Option<Time>>,
    /// When a node ceased to claim any slots, which may be long after another one had taken them.
    stepped_down: BTreeMap<NodeIx, Time>,
    /// The last slots that a master had before it ceased to claim any.
    last_claimed: BTreeMap<NodeIx, Vec<(Slot, Slot)>>,
    /// Whether a process has ever told what it has found on its disk.
    has_started: PerNode<bool>,
    /// When a node last claimed other slots than before.
    changed: BTreeMap<NodeIx, Time>,
    /// By master in whose place a replica was elected and that replica, until when the old master may not know of it. Another
    /// one may be elected meanwhile.
    unaware: BTreeMap<(NodeIx, NodeIx), Time>,
    /// When something was last taken note of.
    now: Time,
}

/// The slots that a master says are its own.
#[derive(Debug, Default, PartialEq, Eq)]
struct Claim {
    epoch: Epoch,
    slots: Vec<(Slot, Slot)>,
}

/// For how long a message can be under way that was sent before a master got its slots: a kernel sends it again for a
/// minute (§3.9.2).
const MAX_MESSAGE_AGE: Span = Span::secs(60);

/// When a master has heard of its successor, if those are cut off from each other.
const UNTIL_HEALED: Time = Time(u64::MAX);

impl Electorate {
    /// Takes note of something that has happened and that the view and the situation know already. Says whether there
    /// are other masters now, or whether all nodes can know of them since a node has told of anything last.
    pub(crate) fn absorb(
        &mut self,
        at: Time,
        what: &RecordPayload<'_>,
        trigger: NoticeTrigger,
        view: &View,
        fault_state: &FaultState,
    ) -> bool {
        self.advance_to(at);
        let masters_changed = self.update(at, what, trigger, view, fault_state);
        let is_batch_end = matches!(what, RecordPayload::Notice { notice: Notice::AllTold, .. });
        masters_changed || is_batch_end && std::mem::take(&mut self.has_settled)
    }

    fn update(
        &mut self,
        at: Time,
        what: &RecordPayload<'_>,
        trigger: NoticeTrigger,
        view: &View,
        fault_state: &FaultState,
    ) -> bool {
        let (node, notice) = match *what {
            RecordPayload::Notice { node, notice } => (node, notice),
            RecordPayload::Fault(_) => {
                self.keep_unaware(at, view, fault_state);
                self.schedule_settle(at, fault_state);
                return false;
            }
            RecordPayload::Ended { node, .. } | RecordPayload::Crashed { node, .. } => {
                let changed = view.node(node).name().and_then(|name| self.changed.get(&name));
                let is_recent = changed.is_some_and(|&changed| {
                    fault_state.is_cut() || at.since(changed) < PROPAGATION_SLACK
                });
                if is_recent {
                    self.died_early.extend(view.node(node).name());
                    if !self.claim_has_propagated(view, node) {
                        self.died_unannounced.insert(node);
                        self.schedule_settle(at, fault_state);
                    }
                }
                return false;
            }
            _ => return false,
        };
        // While it loads its data, it says nothing.
        if notice == Notice::Serving {
            if let Some(name) = view.node(node).name() {
                self.died_early.remove(&name);
            }
            if self.died_unannounced.remove(&node) {
                self.schedule_settle(at, fault_state);
            }
        }
        if let Notice::Slots { .. } = notice {
            self.recheck_unannounced = !self.died_unannounced.is_empty();
        }
        if notice == Notice::AllTold && std::mem::take(&mut self.recheck_unannounced) {
            let mut died_unannounced = std::mem::take(&mut self.died_unannounced);
            died_unannounced.retain(|&dead| !self.claim_has_propagated(view, dead));
            let is_over = died_unannounced.is_empty();
            self.died_unannounced = died_unannounced;
            if is_over {
                self.schedule_settle(at, fault_state);
            }
        }
        if notice == Notice::AllTold
            && trigger.is_start
            && !std::mem::replace(self.has_started.of(node), true)
        {
            self.record_startup_state(view.node(node));
        }
        let me = || view.node(node).name();
        let matters = match notice {
            // The shard has one vote. With the old master it goes to the new one, whichever nodes know of that.
            Notice::Role { of, role: NodeRole::Replica(Some(heir)) }
                if me() == Some(of) && self.takeovers.get(&heir) == Some(&of) =>
            {
                self.replace_master(of, heir);
                true
            }
            Notice::Role { of, .. } | Notice::ConfigEpoch { of, .. } => me() == Some(of),
            Notice::Slots { from, to, .. } => me().is_some_and(|me| [from, to].contains(&Some(me))),
            Notice::Ordered(AdminCommand::FailOver | AdminCommand::ForceFailOver) => {
                *self.failover_requested.of(node) = Some(at);
                false
            }
            Notice::Promoted { over, by: PromotionBasis::Votes { .. }, .. }
                if !self.old_master_keeps_vote(at, node, view.node(node)) =>
            {
                if let Some(successor) = me() {
                    let master = view.named(over);
                    let is_reachable =
                        master.is_some_and(|master| fault_state.can_talk(node, master));
                    let delay = if is_reachable {
                        fault_state.node_timeout() + PROPAGATION_SLACK
                    } else {
                        Span::ZERO
                    };
                    self.unaware.retain(|&(old, _), _| old != successor);
                    self.unaware.insert((over, successor), at + delay);
                }
                if let Some(successor) = me() {
                    self.replace_master(over, successor);
                }
                false
            }
            Notice::Promoted { over, .. } => {
                if let Some(successor) = me() {
                    self.takeovers.insert(successor, over);
                }
                false
            }
            Notice::AllTold if std::mem::take(self.dirty.of(node)) => {
                return self.update_claim(at, view.node(node), view, fault_state);
            }
            // What a node claims that all have forgotten does not count any more.
            Notice::Forgotten(other) if self.claims.contains_key(&other) => {
                return self.recount(at, view, fault_state);
            }
            _ => false,
        };
        if matters {
            *self.dirty.of(node) = true;
        }
        false
    }

    /// Paths have changed. Of an old master and its successor that are cut off from each other one has the vote of the shard:
    /// the one whose side may have a majority.
    fn keep_unaware(&mut self, at: Time, view: &View, fault_state: &FaultState) {
        if !fault_state.is_cut() {
            let delay = fault_state.node_timeout() + PROPAGATION_SLACK;
            let waiting = self.unaware.values_mut().filter(|until| **until == UNTIL_HEALED);
            waiting.for_each(|until| *until = at + delay);
            return;
        }
        let sides = fault_state.sides();
        let settled = &self.settled;
        self.unaware.retain(|&(old, successor), until| {
            let Some(successor) =
                view.named(successor).filter(|&successor| view.node(successor).is_responsive())
            else {
                return true;
            };
            let Some(old) = view.named(old) else { return false };
            let Some(side) = sides.iter().find(|side| side.contains(&successor)) else {
                return false;
            };
            let is_present =
                |&&name: &&NodeIx| view.named(name).is_some_and(|no| side.contains(&no));
            let masters = settled.iter().filter(is_present).count();
            let is_unaware =
                *until >= at && !side.contains(&old) && masters < majority(settled.len());
            *until = UNTIL_HEALED;
            is_unaware
        });
    }

    /// It is so late now. What has to be known to all by then is.
    pub(crate) fn advance_to(&mut self, now: Time) {
        self.now = now;
        if self.due.is_some_and(|due| due <= now) {
            self.due = None;
            self.has_settled = self.settled != self.current;
            self.settled.clone_from(&self.current);
        }
    }

    /// A master counts in the place of another one.
    fn replace_master(&mut self, over: NodeIx, successor: NodeIx) {
        if self.settled.contains(&over) {
            self.settled.retain(|master| ![over, successor].contains(master));
            self.settled.push(successor);
            self.settled.sort_unstable();
        }
    }

    /// Whether a replica that is elected by order now leaves the vote of its shard to the old master, until that replicates it
    /// (`takeovers-have-no-vote`).
    fn old_master_keeps_vote(&mut self, at: Time, node: NodeNo, node_view: &NodeView) -> bool {
        let failover_requested = *self.failover_requested.of(node);
        node_view.settings().version.has(Rule::TakeoversHaveNoVote)
            && failover_requested.is_some_and(|requested_at| {
                at.since(requested_at) < node_view.timing().manual_failover().span()
            })
    }

    /// Whether a node has claimed other slots so lately that what it said before may still be under way.
    pub(crate) fn has_just_changed(&self, name: NodeIx) -> bool {
        self.changed.get(&name).is_some_and(|&at| self.now.since(at) < PROPAGATION_SLACK)
    }

    /// Whether a master was elected lately, so that it may not have heard of another one that was, too.
    pub(crate) fn has_just_won(&self, master: NodeIx) -> bool {
        let is_recent = self.has_just_changed(master);
        self.unaware.iter().any(|(&(_, successor), &until)| {
            successor == master && (is_recent || self.now <= until)
        })
    }

    /// Whether a node was elected, and has stepped down again since some time.
    pub(crate) fn has_won_and_lost(&self, name: NodeIx, since: Time) -> bool {
        self.unaware.keys().any(|&(_, successor)| successor == name)
            && !self.claims.contains_key(&name)
            && self.stepped_down.get(&name).is_some_and(|&at| at >= since)
    }

    /// Whether a master with slots may vote by the rules of its version.
    pub(crate) fn has_vote(&self, view: &View, master: NodeIx) -> bool {
        let Some(node_view) = view.named(master).map(|node| view.node(node)) else { return true };
        let is_over = |&old: &NodeIx| {
            !node_view.knows(old) || node_view.role_of(old) == NodeRole::Replica(Some(master))
        };
        !node_view.settings().version.has(Rule::TakeoversHaveNoVote)
            || self.takeovers.get(&master).is_none_or(is_over)
    }

    /// A process has told for the first time what it has found on its disk. If it is a master with slots, the cluster was
    /// formed before the run began, and all nodes have found the same.
    fn record_startup_state(&mut self, node_view: &NodeView) {
        let is_owner =
            |name: &NodeIx| node_view.role() == NodeRole::Master && node_view.owns_slots(*name);
        if let Some(name) = node_view.name().filter(is_owner)
            && !self.settled.contains(&name)
        {
            self.settled.push(name);
            self.settled.sort_unstable();
        }
    }

    /// The present masters have to become known, which takes time.
    fn schedule_settle(&mut self, at: Time, fault_state: &FaultState) {
        let is_pending = self.current != self.settled
            && !fault_state.is_cut()
            && self.died_unannounced.is_empty();
        self.due = is_pending.then(|| at + fault_state.node_timeout() + PROPAGATION_SLACK);
    }

    /// Whether all other masters that answer have heard what a node has claimed last.
    fn claim_has_propagated(&self, view: &View, node: NodeNo) -> bool {
        let Some(name) = view.node(node).name() else { return true };
        let claim = self.claims.get(&name).map_or(&[][..], |claim| &claim.slots);
        let mut others = view.nodes().filter(|&(other, node_view)| {
            other != node
                && node_view.is_responsive()
                && node_view.role() == NodeRole::Master
                && node_view.knows(name)
        });
        others.all(|(_, node_view)| {
            let known = node_view.slots().runs().iter().filter(|run| run.owner == name);
            known.map(|run| (run.first, run.last)).eq(claim.iter().copied())
        })
    }

    /// A node may claim other slots now, or in another epoch.
    fn update_claim(
        &mut self,
        at: Time,
        node_view: &NodeView,
        view: &View,
        fault_state: &FaultState,
    ) -> bool {
        let Some(name) = node_view.name() else { return false };
        let mut claim = Claim { epoch: node_view.config_epoch(), slots: Vec::new() };
        if node_view.role() == NodeRole::Master {
            let own = node_view.slots().runs().iter().filter(|run| run.owner == name);
            claim.slots.extend(own.map(|run| (run.first, run.last)));
        }
        if self.claims.get(&name) == Some(&claim) {
            return false;
        }
        if at > Time::ZERO
            && self.claims.get(&name).map(|previous| &previous.slots) != Some(&claim.slots)
        {
            self.changed.insert(name, at);
        }
        match claim.slots.is_empty() {
            true => {
                let old_claim = self.claims.remove(&name);
                self.last_claimed.extend(old_claim.map(|old_claim| (name, old_claim.slots)));
                self.stepped_down.insert(name, at);
            }
            false => {
                self.claims.insert(name, claim);
            }
        }
        self.recount(at, view, fault_state)
    }

    /// Finds out which masters own slots, and whether these are others than before.
    fn recount(&mut self, at: Time, view: &View, fault_state: &FaultState) -> bool {
        let masters = self.owners(view);
        if masters == self.current {
            return false;
        }
        for &master in self.current.iter().filter(|master| !masters.contains(master)) {
            self.lost_last_slot.insert(master, at);
        }
        self.current = masters;
        if at == Time::ZERO {
            // The cluster has been up for some time when the run begins.
            self.settled.clone_from(&self.current);
        }
        self.schedule_settle(at, fault_state);
        true
    }

    /// The nodes that own a slot, by what they and the others say.
    fn owners(&self, view: &View) -> MasterNames {
        let mut slots: Vec<(Slot, Slot)> =
            self.claims.values().flat_map(|claim| claim.slots.iter().copied()).collect();
        slots.sort_unstable();
        if slots.windows(2).all(|pair| pair[0].1 < pair[1].0) {
            return self.claims.keys().copied().collect();
        }
        let owns = |&(&name, claim): &(&NodeIx, &Claim)| {
            let newer = self.claims.iter().filter(|&(&other, rival)| {
                (rival.epoch, other) > (claim.epoch, name) && are_connected(view, name, other)
            });
            let mut taken: Vec<(Slot, Slot)> =
                newer.flat_map(|(_, rival)| rival.slots.iter().copied()).collect();
            taken.sort_unstable();
            claim.slots.iter().any(|&run| !is_covered(run, &taken))
        };
        self.claims.iter().filter(owns).map(|(&name, _)| name).collect()
    }

    /// Whether a node owns slots now.
    pub(crate) fn owns_slots(&self, name: NodeIx) -> bool {
        self.current.contains(&name)
    }

    /// Whether some messages of a node that may still arrive do not claim these slots.
    pub(crate) fn may_be_unclaimed(
        &self,
        at: Time,
        name: NodeIx,
        (first, last): (Slot, Slot),
        fault_state: &FaultState,
    ) -> bool {
        let mut runs = self.claims.get(&name).into_iter().flat_map(|claim| &claim.slots);
        // After a long cut an open connection delivers even later.
        let are_late = fault_state.healthy_from().is_some_and(|from| at < from);
        let is_recent = |&changed: &Time| at.since(changed) <= MAX_MESSAGE_AGE || are_late;
        !runs.any(|run| run.0 <= last && first <= run.1)
            || self.changed.get(&name).is_some_and(is_recent)
    }

    /// When a node lost its last slot, if it owns none now and has owned some.
    pub(crate) fn lost_last_slot(&self, name: NodeIx) -> Option<Time> {
        self.lost_last_slot.get(&name).copied().filter(|_| !self.owns_slots(name))
    }
}

/// Whether all slots of a run are among others, which are sorted.
fn is_covered((first, last): (Slot, Slot), others: &[(Slot, Slot)]) -> bool {
    let (mut next, last) = (first.index(), last.index());
    for (from, to) in others {
        if from.index() > next {
            break;
        }
        next = next.max(to.index() + 1);
    }
    next > last
}

/// Whether one of two nodes knows the other one. Two clusters do not take slots from each other. Nor does a node `other` that
/// knows the cluster and that all others have forgotten: its messages are ignored (§5.1).
fn are_connected(view: &View, one: NodeIx, other: NodeIx) -> bool {
    let knows = |one, other| view.named(one).is_none_or(|node| view.node(node).knows(other));
    let mut others = view
        .nodes()
        .filter(|(_, node_view)| node_view.name() != Some(other) && node_view.is_responsive());
    knows(one, other) || knows(other, one) && others.any(|(_, node_view)| node_view.knows(other))
}

#[cfg(test)]
mod tests;
