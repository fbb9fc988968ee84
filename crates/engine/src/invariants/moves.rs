//! What administrators have moved, slots or a master's place, stays where it was moved to.

use std::collections::BTreeMap;

use crate::invariants::rest::CalmChecks;
use crate::invariants::{Aftermath, Invariant, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::{Fault, What};
use sim_node::effect::Notice;
use sim_node::effect::notice::{Mandate, NodeRole, Order};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::rules::Rule;
use sim_store::slot::Slot;
use sim_store::time::{Span, Time};

/// Remembers what was ordered, and looks whether it is so when the cluster has settled.
#[derive(Debug, Default)]
pub(super) struct OrderChecks {
    /// By replica, the last failover that it was told to bring about.
    failovers: BTreeMap<NodeNo, Ordered>,
    /// By master, the nodes that have taken its place, and whether by votes. A second one gets the slots of which the first one
    /// did not know.
    heirs: BTreeMap<NodeIx, BTreeMap<NodeIx, Mandate>>,
    /// The slots that a master has given to another one while a replica took its place without its help, with the receiver, and
    /// how the replica did so.
    taken_back: BTreeMap<(Slot, NodeIx), Succession>,
    /// By node, the epoch that it has taken last because of an order, and for which no master has voted (§2.8.2).
    unvoted: BTreeMap<NodeIx, Epoch>,
    /// When a process went on last that had stood still or whose machine had lost its power, a path was opened again, or
    /// nodes were told to meet.
    resumed: Option<Time>,
}

/// How a replica has taken the place of a master that went on giving slots away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Succession {
    Takeover,
    Force,
    /// The master was taken for failed.
    Election,
    /// The master may have helped. The destination of an atomic migration takes the slots at a time that the source does not choose.
    DuringMigration,
}

impl Succession {
    /// What it is called if such a slot is back.
    fn way(self) -> &'static str {
        match self {
            Succession::Takeover => "slot-reverted-by-takeover",
            Succession::Force => "slot-reverted-by-force",
            Succession::Election => "slot-moved-by-replaced-master",
            Succession::DuringMigration => "atomic-migration-reverted",
        }
    }
}

/// A failover that a replica was told to bring about.
#[derive(Debug)]
struct Ordered {
    at: Time,
    order: Order,
    /// The id of the replica: it may come back with another one, and as another node.
    name: Option<NodeIx>,
    /// The master in whose place it was to be.
    over: Option<NodeIx>,
    /// When it must have come, if the cluster is left alone until then.
    due: Option<Time>,
    has_come: bool,
    /// Another replica has asked for votes before it could hear of this one, or the process has ended before it had synced or told
    /// any node.
    may_be_undone: bool,
    /// It has stepped down for a replica that was told to take over, whichever master it follows in the end.
    is_lost_to_takeover: bool,
    /// From when on that is on the disk of the replica. Before, no other node hears of it, nor the administrator (§0.1.2).
    kept_from: Option<Time>,
}

/// When a manual failover that is confirmed now must have come: what takes longer is given up (§8.5.1), and seen here
/// within a second.
fn due(scene: &Scene<'_>) -> Time {
    scene.record.at + scene.situation.timing().manual_failover().span() + Span::secs(1)
}

/// Whether any other node has heard that this one is a master.
fn is_known_as_master(view: &View, node: NodeNo) -> bool {
    let Some(name) = view.node(node).name() else { return false };
    view.nodes().any(|(other, its)| other != node && its.role_of(name) == NodeRole::Master)
}

impl InvariantCheck for OrderChecks {
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        self.judge_failovers(scene.record.at, report);
        if scene.interferes {
            // The order itself interferes, too.
            let confirmed_now = Some(due(scene));
            let before = self.failovers.values_mut().filter(|its| its.due != confirmed_now);
            before.for_each(|ordered| ordered.due = None);
        }
        match scene.record.what {
            What::Fault(Fault::Resume(_) | Fault::Heal | Fault::Mend(_)) | What::Started { .. }
                if scene.record.at > Time::ZERO =>
            {
                self.resumed = Some(scene.record.at);
            }
            // A second connection to a node that is known ends the first one (`old-connections-end`).
            What::Notice { notice: Notice::Obeyed(Order::Meet), .. } => {
                self.resumed = Some(scene.record.at);
            }
            What::Saved { node, fsync: true, takes } => {
                if let Some(ordered) = self.failovers.get_mut(&node).filter(|its| its.has_come) {
                    ordered.kept_from.get_or_insert(scene.record.at + takes);
                }
            }
            What::Ended { node, .. } => {
                let is_kept = |its: &Ordered| its.kept_from.is_some_and(|at| at <= scene.record.at);
                if let Some(ordered) = self.failovers.get_mut(&node) {
                    ordered.may_be_undone |= ordered.has_come
                        && !(is_kept(ordered) && is_known_as_master(scene.view, node));
                }
            }
            What::Notice { node, notice: Notice::Promoted { over, by, .. } } => {
                let has_rival = self.has_unheard_rival(scene, node, over);
                if let Some(ordered) = self.failovers.get_mut(&node) {
                    (ordered.has_come, ordered.due) = (true, None);
                    ordered.may_be_undone = has_rival;
                    // It was elected because its master had failed, whatever it was told. So may another replica be (§8.2).
                    if ordered.order == Order::FailOver && scene.view.node(node).holds_failed(over)
                    {
                        self.failovers.remove(&node);
                    }
                }
                // What a node was told is over when another one takes its place, also if it wins that back.
                self.failovers.retain(|_, its| !its.has_come || its.name != Some(over));
                self.excuse_rivals(scene, node, over, by);
                // Of several replicas of a master that are told to take over only one can.
                let rivals = self.failovers.values_mut().filter(|its| its.over == Some(over));
                rivals.for_each(|its| its.due = None);
                if let Some(name) = scene.view.node(node).name() {
                    self.succeed(over, name, by);
                    self.take_back(scene, node, over, by);
                }
            }
            What::Notice { node, notice: Notice::ConfigEpoch { of, epoch } }
                if scene.handled.order.is_some() && scene.view.node(node).name() == Some(of) =>
            {
                self.unvoted.insert(of, epoch);
            }
            What::Notice {
                node,
                notice: Notice::Slots { first, last, from: Some(from), to: Some(to) },
            } if scene.view.node(node).name() == Some(to) && scene.dealt.migrates(from, to) => {
                self.given(scene, from, to, first.up_to(last));
            }
            What::Notice { node, notice: Notice::Migrated { from, .. } }
                if self.has_given_all_to(scene, node, from) =>
            {
                self.failovers.remove(&node);
            }
            What::Notice {
                node,
                notice: Notice::Role { of, role: NodeRole::Replica(Some(master)) },
            } if scene.view.node(node).name() == Some(of) => self.follows(scene, node, master),
            What::Notice { node, notice: Notice::Ordered(order) } => {
                self.ordered(scene, node, order)
            }
            What::Notice { node, notice: Notice::Obeyed(Order::Reset | Order::Replicate) } => {
                self.failovers.remove(&node);
            }
            What::Notice { node, notice: Notice::Obeyed(order) } => self.obeyed(scene, node, order),
            _ => {}
        }
    }

    fn settled(&self, rest: &CalmChecks<'_>, report: &mut Report) {
        for cluster in &rest.clusters {
            self.slots_stay(rest, cluster, report);
        }
        self.failovers_stay(rest, report);
    }

    fn awaits_something(&self) -> bool {
        self.failovers.values().any(|ordered| ordered.due.is_some())
    }

    fn look(&mut self, aftermath: &Aftermath<'_>, report: &mut Report) {
        self.judge_failovers(aftermath.now, report);
    }
}

impl OrderChecks {
    fn ordered(&mut self, scene: &Scene<'_>, node: NodeNo, order: Order) {
        match order {
            // The node that was to be a master before is told to be a replica by this.
            Order::FailOver | Order::ForceFailOver | Order::TakeOver => {
                let its = scene.view.node(node);
                let over = match its.role() {
                    // A master refuses it (§9.15), and what it was told before still counts.
                    NodeRole::Master => return,
                    NodeRole::Replica(master) => master,
                    _ => None,
                };
                let ordered = Ordered {
                    at: scene.record.at,
                    order,
                    name: its.name(),
                    over,
                    due: None,
                    has_come: false,
                    may_be_undone: false,
                    is_lost_to_takeover: false,
                    kept_from: None,
                };
                self.failovers.insert(node, ordered);
            }
            Order::GiveSlot(slot, to) => {
                if let Some(owner) = scene.view.node(node).slots().owner(slot) {
                    self.given(scene, owner, to, [slot]);
                }
            }
            _ => {}
        }
    }

    /// A replica takes the place of a master, with slots that this one has given away. It cannot know of that if it is told not
    /// to ask the master, or if the network is cut.
    fn take_back(&mut self, scene: &Scene<'_>, node: NodeNo, over: NodeIx, by: Mandate) {
        let order = self.failovers.get(&node).map(|its| its.order);
        let succession = match by {
            Mandate::Nobody => Succession::Takeover,
            Mandate::Votes { .. } if order == Some(Order::ForceFailOver) => Succession::Force,
            Mandate::Votes { .. } if scene.situation.is_cut() => Succession::Election,
            Mandate::Votes { .. } => Succession::DuringMigration,
        };
        let slots = scene.view.node(node).slots();
        let taken = scene.dealt.given_by(over).filter(|&(slot, to)| {
            slots.owner(slot) == Some(over)
                && (succession != Succession::DuringMigration || scene.dealt.migrates(over, to))
        });
        self.taken_back.extend(taken.map(|slot| (slot, succession)));
    }

    /// A master gives slots to another one. It may not know yet that a replica has just taken its place, with these slots, and
    /// without its help (§8.2, §8.5.1).
    fn given(
        &mut self,
        scene: &Scene<'_>,
        from: NodeIx,
        to: NodeIx,
        slots: impl IntoIterator<Item = Slot>,
    ) {
        let Some(heirs) = self.heirs.get(&from) else { return };
        let was_forced = |heir: &NodeIx| {
            let mut told = self.failovers.values().filter(|its| its.name == Some(*heir));
            told.any(|its| its.has_come && its.order == Order::ForceFailOver)
        };
        let was_told = |heir: &NodeIx| self.failovers.values().any(|its| its.name == Some(*heir));
        let succession = if heirs.values().any(|&by| by == Mandate::Nobody) {
            Succession::Takeover
        } else if heirs.keys().any(was_forced) {
            Succession::Force
        } else if !heirs.keys().all(was_told) {
            Succession::Election
        } else if scene.dealt.migrates(from, to) {
            Succession::DuringMigration
        } else {
            return;
        };
        for slot in slots {
            self.taken_back.entry((slot, to)).or_insert(succession);
        }
    }

    /// Whether another replica was elected in the place of a master before this one has got its last vote, and this one has not
    /// heard of it (§8.4).
    fn has_unheard_rival(&self, scene: &Scene<'_>, node: NodeNo, over: NodeIx) -> bool {
        let its = scene.view.node(node);
        let is_unheard = |(&heir, &by): (&NodeIx, &Mandate)| {
            by != Mandate::Nobody
                && its.name() != Some(heir)
                && its.role_of(heir) != NodeRole::Master
        };
        its.settings().version.has(Rule::VotesAreNotSpaced)
            && self.heirs.get(&over).is_some_and(|heirs| heirs.iter().any(is_unheard))
    }

    /// Where masters vote for a second replica at once, that one may have asked before it could hear of the first, because the
    /// master has failed or by an order that came before, and then has the newer epoch (§8.4).
    fn excuse_rivals(&mut self, scene: &Scene<'_>, node: NodeNo, over: NodeIx, by: Mandate) {
        let its = scene.view.node(node);
        if by != Mandate::Nobody && its.settings().version.has(Rule::VotesAreNotSpaced) {
            let has_heard = |name: NodeIx| its.role_of(name) == NodeRole::Master;
            let others = self.failovers.iter_mut().filter(|(other, _)| **other != node);
            for (_, ordered) in others.filter(|(_, its)| its.has_come && its.over == Some(over)) {
                ordered.may_be_undone |= !ordered.name.is_none_or(has_heard);
            }
        }
    }

    /// Whether a node that was told to take over has followed this master because that got its slots. From there it may go to a
    /// master without replicas (§8.7).
    fn has_given_all_to(&self, scene: &Scene<'_>, node: NodeNo, master: NodeIx) -> bool {
        let Some(ordered) = self.failovers.get(&node) else { return false };
        let mut owners = ordered.over.into_iter().chain(ordered.name);
        let has_them = |to| self.place_of(to).contains(&master);
        owners.any(|from| scene.dealt.moved_from(from).any(has_them))
    }

    /// A node begins to follow this master.
    fn follows(&mut self, scene: &Scene<'_>, node: NodeNo, master: NodeIx) {
        let is_takeover = self.has_no_votes(master);
        if self.ends_order(scene, node, master) {
            self.failovers.remove(&node);
        } else if let Some(ordered) = self.failovers.get_mut(&node).filter(|its| its.has_come) {
            ordered.is_lost_to_takeover |= is_takeover;
        }
    }

    /// Whether it is right that a node which was told to take over begins to follow this master: all slots of its own master
    /// have gone there while it asked for votes, or that master was told to take over after it.
    fn ends_order(&self, scene: &Scene<'_>, node: NodeNo, master: NodeIx) -> bool {
        self.failovers.get(&node).is_some_and(|ordered| match ordered.has_come {
            false => self.has_given_all_to(scene, node, master),
            true => self.was_told_later(scene.view, ordered, master),
        })
    }

    fn obeyed(&mut self, scene: &Scene<'_>, node: NodeNo, order: Order) {
        // The connections of a process that stood still, or on a path that was closed, are made anew (§3.7). Without one
        // the command is refused, and a vote is lost (§8.4.7).
        let reconnects = |resumed| scene.record.at.since(resumed) < scene.situation.node_timeout();
        if self.resumed.is_some_and(reconnects) {
            return;
        }
        let heirs = &self.heirs;
        if let Some(ordered) = self.failovers.get_mut(&node)
            && ordered.order == order
            && !ordered.has_come
            && ordered.over.is_none_or(|over| !heirs.contains_key(&over))
            && is_possible(scene, node)
        {
            ordered.due = Some(due(scene));
        }
    }

    /// Says which failovers have not come although they were confirmed.
    fn judge_failovers(&mut self, now: Time, report: &mut Report) {
        for (&node, ordered) in &mut self.failovers {
            let Some(due) = ordered.due.filter(|&due| due < now) else { continue };
            ordered.due = None;
            report.examined(Invariant::MovedSlotsStayMoved);
            let way = "accepted-failover-missing";
            report.missed(Invariant::MovedSlotsStayMoved, way, due, vec![node]);
        }
    }

    /// A node has taken the place of a master. It has no other one any more, and no node has its own.
    fn succeed(&mut self, over: NodeIx, name: NodeIx, by: Mandate) {
        let lost = self.heirs.iter().filter(|(_, heirs)| heirs.contains_key(&name));
        let lost = lost.map(|(&master, _)| master);
        let lost: Vec<NodeIx> =
            lost.filter(|&master| !self.place_of(master).contains(&over)).collect();
        for (master, heirs) in &mut self.heirs {
            if lost.contains(master) {
                heirs.remove(&name);
            }
        }
        self.heirs.retain(|&master, heirs| master != name && !heirs.is_empty());
        self.heirs.entry(over).or_default().insert(name, by);
    }

    /// The nodes that may have the place of a node now: itself, those that have taken over from it, or from one of
    /// them.
    fn place_of(&self, name: NodeIx) -> Vec<NodeIx> {
        let mut places = vec![name];
        let mut asked = 0;
        while let Some(last) = places.get(asked) {
            let heirs = self.heirs.get(last).into_iter().flat_map(BTreeMap::keys);
            let new: Vec<NodeIx> = heirs.copied().filter(|heir| !places.contains(heir)).collect();
            places.extend(new);
            asked += 1;
        }
        places
    }

    /// Whether a master has its place by a TAKEOVER, for which no other node was asked (§8.5.1).
    fn has_no_votes(&self, name: NodeIx) -> bool {
        self.heirs.values().any(|heirs| heirs.get(&name) == Some(&Mandate::Nobody))
    }

    fn slots_stay(&self, rest: &CalmChecks<'_>, cluster: &[NodeNo], report: &mut Report) {
        let owners = rest.node(rest.most_agree_with(cluster)).slots();
        if owners.runs().is_empty() {
            // These nodes were reset, and have left the cluster that the slots belong to.
            return;
        }
        for (slot, moved) in rest.dealt.moved() {
            let is_here = |name| rest.view.named(name).is_some_and(|no| cluster.contains(&no));
            let places = self.place_of(moved.to);
            if !places.iter().any(|&name| is_here(name)) {
                continue;
            }
            report.examined(Invariant::MovedSlotsStayMoved);
            let owner = owners.owner(slot);
            if owner.is_some_and(|owner| places.contains(&owner)) {
                continue;
            }
            let before = moved.from.map(|from| self.place_of(from)).unwrap_or_default();
            let succession = match owner {
                // It has a newer epoch than the new owner, whether that has imported the slot or not.
                Some(heir) if owner != moved.from && self.has_no_votes(heir) => {
                    Some(Succession::Takeover)
                }
                // So it is if that one was replaced since.
                Some(_) => self.taken_back.get(&(slot, moved.to)).copied(),
                None => None,
            };
            let way = succession.map(Succession::way).unwrap_or_else(|| match owner {
                _ if !moved.was_imported => "unimported-slot-reverted",
                Some(other) if rest.is_disowned(slot, other, moved.to) => {
                    "moved-slot-disowned"
                }
                None => "moved-slot-unassigned",
                owner if owner == moved.from => "moved-slot-reverted",
                Some(owner) if !before.contains(&owner) => "moved-slot-elsewhere",
                Some(_) => "slot-reverted-by-failover",
            });
            let nodes = [owner, Some(moved.to)].into_iter().flatten();
            let nodes = nodes.filter_map(|name| rest.view.named(name)).collect();
            rest.missed(report, Invariant::MovedSlotsStayMoved, way, nodes);
        }
    }

    fn failovers_stay(&self, rest: &CalmChecks<'_>, report: &mut Report) {
        let must_last = |its: &Ordered| its.has_come && !its.may_be_undone;
        for (&node, ordered) in self.failovers.iter().filter(|(_, its)| must_last(its)) {
            let its = rest.node(node);
            let is_replaced = its.name().is_none_or(|name| self.heirs.contains_key(&name));
            if !its.answers() || is_replaced || its.name() != ordered.name {
                continue;
            }
            report.examined(Invariant::MovedSlotsStayMoved);
            if let NodeRole::Replica(master) = its.role() {
                // All slots of its old master have moved to that one since, or to the one whose place that one has: there is
                // nothing left to be the master of.
                let places = |to| self.place_of(to);
                let has_them = |to| master.is_some_and(|master| places(to).contains(&master));
                let mut owners = ordered.over.into_iter().chain(its.name());
                if owners.any(|from| rest.dealt.moved_from(from).any(has_them))
                    || master.is_some_and(|master| self.was_told_later(rest.view, ordered, master))
                {
                    continue;
                }
                let has_unvoted = |name: &NodeIx| {
                    self.unvoted.get(name).is_some_and(|&epoch| epoch == its.config_epoch_of(*name))
                };
                let way = match ordered.order {
                    Order::TakeOver => "takeover-reverted",
                    _ if master.as_ref().is_some_and(has_unvoted) => {
                        "failover-reverted-by-epoch-bump"
                    }
                    _ if ordered.is_lost_to_takeover
                        || master.is_some_and(|master| self.has_no_votes(master)) =>
                    {
                        "slot-reverted-by-takeover"
                    }
                    Order::ForceFailOver => "forced-failover-reverted",
                    _ => "failover-reverted",
                };
                rest.missed(report, Invariant::MovedSlotsStayMoved, way, vec![node]);
            }
        }
    }

    /// Whether a master has the place of a replica that was told to take over, because it was told the same after that: of
    /// two orders about one shard the last one counts.
    fn was_told_later(&self, view: &View, before: &Ordered, master: NodeIx) -> bool {
        let node = view.named(master);
        let later = node.and_then(|node| self.failovers.get(&node));
        later.is_some_and(|later| {
            let mut places = before.over.into_iter().flat_map(|over| self.place_of(over));
            later.has_come
                && later.at > before.at
                && later.over.is_some_and(|over| {
                    before.name == Some(over) || places.any(|place| place == over)
                })
        })
    }
}

/// Whether a replica can take over that was told to: it has its master's data, and all masters can vote for it.
fn is_possible(scene: &Scene<'_>, node: NodeNo) -> bool {
    let Scene { view, situation, .. } = *scene;
    let its = view.node(node);
    let NodeRole::Replica(Some(master)) = its.role() else { return false };
    // A node that was told to forget the replica ignores what it says (§5.1).
    let knows_it = |other| its.name().is_some_and(|name| view.node(other).knows(name));
    let can_vote = |master| {
        view.named(master).is_some_and(|other| {
            view.node(other).answers() && situation.can_talk(node, other) && knows_it(other)
        })
    };
    // For some voters a slot of its master belongs to another node already, and they refuse their votes (§8.4.6). That ends
    // when the administrator has told the others, too.
    let loses_a_slot = scene.dealt.is_half_given(master);
    // What its master has sent during a cut, it may get as late as the cut was long (§3.9.2), and it waits for all of it.
    situation.well_from().is_some_and(|from| from <= scene.record.at)
        && its.master_link()
        && !loses_a_slot
        && can_vote(master)
        && scene.electorate.members(view, node).all(can_vote)
}

#[cfg(test)]
mod tests;
