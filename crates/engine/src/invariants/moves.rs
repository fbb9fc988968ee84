//! What administrators have moved, slots or a master's place, stays where it was moved to.

use std::collections::BTreeMap;

use crate::invariants::quiescent::QuiescentCluster;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report, ReportContext};
use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::{Fault, RecordPayload};
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, NodeRole, PromotionBasis};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::rules::Rule;
use sim_store::slot::Slot;
use sim_store::time::{Span, Time};

/// Remembers what was ordered, and looks whether it is so when the cluster has settled.
#[derive(Debug, Default)]
pub(super) struct AdminCommandChecks {
    /// By replica, the last failover that it was told to bring about.
    failovers: BTreeMap<NodeNo, RequestedFailover>,
    /// By master, the nodes that have taken its place, and whether by votes. A second one gets the slots of which the first one
    /// did not know.
    successors: BTreeMap<NodeIx, BTreeMap<NodeIx, PromotionBasis>>,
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
    fn reason(self) -> &'static str {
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
struct RequestedFailover {
    at: Time,
    order: AdminCommand,
    /// The id of the replica: it may come back with another one, and as another node.
    name: Option<NodeIx>,
    /// The master in whose place it was to be.
    over: Option<NodeIx>,
    /// When it must have come, if the cluster is left alone until then.
    due: Option<Time>,
    completed: bool,
    /// Another replica has asked for votes before it could hear of this one, or the process has ended before it had synced or told
    /// any node.
    may_be_undone: bool,
    /// It has stepped down for a replica that was told to take over, whichever master it follows in the end.
    is_lost_to_takeover: bool,
    /// From when on that is on the disk of the replica. Before, no other node hears of it, nor the administrator (§0.1.2).
    durable_from: Option<Time>,
}

/// When a manual failover that is confirmed now must have come: what takes longer is given up (§8.5.1), and seen here
/// within a second.
fn due(ctx: &EventContext<'_>) -> Time {
    ctx.record.at + ctx.fault_state.timing().manual_failover().span() + Span::secs(1)
}

/// Whether any other node has heard that this one is a master.
fn is_known_as_master(view: &View, node: NodeNo) -> bool {
    let Some(name) = view.node(node).name() else { return false };
    view.nodes()
        .any(|(other, node_view)| other != node && node_view.role_of(name) == NodeRole::Master)
}

impl InvariantCheck for AdminCommandChecks {
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        self.check_failover_deadlines(ctx.record.at, report);
        if ctx.is_disturbance {
            // The order itself interferes, too.
            let confirmed_now = Some(due(ctx));
            let before = self.failovers.values_mut().filter(|request| request.due != confirmed_now);
            before.for_each(|ordered| ordered.due = None);
        }
        match ctx.record.what {
            RecordPayload::Fault(Fault::Resume(_) | Fault::Heal | Fault::Mend(_))
            | RecordPayload::Started { .. }
                if ctx.record.at > Time::ZERO =>
            {
                self.resumed = Some(ctx.record.at);
            }
            // A second connection to a node that is known ends the first one (`old-connections-end`).
            RecordPayload::Notice { notice: Notice::Obeyed(AdminCommand::Meet), .. } => {
                self.resumed = Some(ctx.record.at);
            }
            RecordPayload::Saved { node, fsync: true, takes } => {
                if let Some(ordered) =
                    self.failovers.get_mut(&node).filter(|request| request.completed)
                {
                    ordered.durable_from.get_or_insert(ctx.record.at + takes);
                }
            }
            RecordPayload::Ended { node, .. } => {
                let is_kept = |request: &RequestedFailover| {
                    request.durable_from.is_some_and(|at| at <= ctx.record.at)
                };
                if let Some(ordered) = self.failovers.get_mut(&node) {
                    ordered.may_be_undone |= ordered.completed
                        && !(is_kept(ordered) && is_known_as_master(ctx.view, node));
                }
            }
            RecordPayload::Notice { node, notice: Notice::Promoted { over, by, .. } } => {
                let has_competitor = self.has_unknown_competitor(ctx, node, over);
                if let Some(ordered) = self.failovers.get_mut(&node) {
                    (ordered.completed, ordered.due) = (true, None);
                    ordered.may_be_undone = has_competitor;
                    // It was elected because its master had failed, whatever it was told. So may another replica be (§8.2).
                    if ordered.order == AdminCommand::FailOver
                        && ctx.view.node(node).marks_failed(over)
                    {
                        self.failovers.remove(&node);
                    }
                }
                // What a node was told is over when another one takes its place, also if it wins that back.
                self.failovers
                    .retain(|_, request| !request.completed || request.name != Some(over));
                self.exempt_competitors(ctx, node, over, by);
                // Of several replicas of a master that are told to take over only one can.
                let competitors =
                    self.failovers.values_mut().filter(|request| request.over == Some(over));
                competitors.for_each(|request| request.due = None);
                if let Some(name) = ctx.view.node(node).name() {
                    self.record_successor(over, name, by);
                    self.take_back(ctx, node, over, by);
                }
            }
            RecordPayload::Notice { node, notice: Notice::ConfigEpoch { of, epoch } }
                if ctx.trigger.order.is_some() && ctx.view.node(node).name() == Some(of) =>
            {
                self.unvoted.insert(of, epoch);
            }
            RecordPayload::Notice {
                node,
                notice: Notice::Slots { first, last, from: Some(from), to: Some(to) },
            } if ctx.view.node(node).name() == Some(to) && ctx.slot_commands.migrates(from, to) => {
                self.given(ctx, from, to, first.up_to(last));
            }
            RecordPayload::Notice { node, notice: Notice::Migrated { from, .. } }
                if self.has_given_all_to(ctx, node, from) =>
            {
                self.failovers.remove(&node);
            }
            RecordPayload::Notice {
                node,
                notice: Notice::Role { of, role: NodeRole::Replica(Some(master)) },
            } if ctx.view.node(node).name() == Some(of) => self.follows(ctx, node, master),
            RecordPayload::Notice { node, notice: Notice::Ordered(order) } => {
                self.ordered(ctx, node, order)
            }
            RecordPayload::Notice {
                node,
                notice: Notice::Obeyed(AdminCommand::Reset | AdminCommand::Replicate),
            } => {
                self.failovers.remove(&node);
            }
            RecordPayload::Notice { node, notice: Notice::Obeyed(order) } => {
                self.on_command_succeeded(ctx, node, order)
            }
            _ => {}
        }
    }

    fn check_quiescent(&self, quiescent: &QuiescentCluster<'_>, report: &mut Report) {
        for cluster in &quiescent.clusters {
            self.check_moved_slots(quiescent, cluster, report);
        }
        self.check_failovers(quiescent, report);
    }

    fn has_pending_deadline(&self) -> bool {
        self.failovers.values().any(|ordered| ordered.due.is_some())
    }

    fn finish(&mut self, ctx: &ReportContext<'_>, report: &mut Report) {
        self.check_failover_deadlines(ctx.now, report);
    }
}

impl AdminCommandChecks {
    fn ordered(&mut self, ctx: &EventContext<'_>, node: NodeNo, order: AdminCommand) {
        match order {
            // The node that was to be a master before is told to be a replica by this.
            AdminCommand::FailOver | AdminCommand::ForceFailOver | AdminCommand::TakeOver => {
                let node_view = ctx.view.node(node);
                let over = match node_view.role() {
                    // A master refuses it (§9.15), and what it was told before still counts.
                    NodeRole::Master => return,
                    NodeRole::Replica(master) => master,
                    _ => None,
                };
                let ordered = RequestedFailover {
                    at: ctx.record.at,
                    order,
                    name: node_view.name(),
                    over,
                    due: None,
                    completed: false,
                    may_be_undone: false,
                    is_lost_to_takeover: false,
                    durable_from: None,
                };
                self.failovers.insert(node, ordered);
            }
            AdminCommand::GiveSlot(slot, to) => {
                if let Some(owner) = ctx.view.node(node).slots().owner(slot) {
                    self.given(ctx, owner, to, [slot]);
                }
            }
            _ => {}
        }
    }

    /// A replica takes the place of a master, with slots that this one has given away. It cannot know of that if it is told not
    /// to ask the master, or if the network is cut.
    fn take_back(
        &mut self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        over: NodeIx,
        by: PromotionBasis,
    ) {
        let order = self.failovers.get(&node).map(|request| request.order);
        let succession = match by {
            PromotionBasis::Nobody => Succession::Takeover,
            PromotionBasis::Votes { .. } if order == Some(AdminCommand::ForceFailOver) => {
                Succession::Force
            }
            PromotionBasis::Votes { .. } if ctx.fault_state.is_cut() => Succession::Election,
            PromotionBasis::Votes { .. } => Succession::DuringMigration,
        };
        let slots = ctx.view.node(node).slots();
        let taken = ctx.slot_commands.assigned_from(over).filter(|&(slot, to)| {
            slots.owner(slot) == Some(over)
                && (succession != Succession::DuringMigration
                    || ctx.slot_commands.migrates(over, to))
        });
        self.taken_back.extend(taken.map(|slot| (slot, succession)));
    }

    /// A master gives slots to another one. It may not know yet that a replica has just taken its place, with these slots, and
    /// without its help (§8.2, §8.5.1).
    fn given(
        &mut self,
        ctx: &EventContext<'_>,
        from: NodeIx,
        to: NodeIx,
        slots: impl IntoIterator<Item = Slot>,
    ) {
        let Some(successors) = self.successors.get(&from) else { return };
        let was_forced = |successor: &NodeIx| {
            let mut requests =
                self.failovers.values().filter(|request| request.name == Some(*successor));
            requests
                .any(|request| request.completed && request.order == AdminCommand::ForceFailOver)
        };
        let was_commanded = |successor: &NodeIx| {
            self.failovers.values().any(|request| request.name == Some(*successor))
        };
        let succession = if successors.values().any(|&by| by == PromotionBasis::Nobody) {
            Succession::Takeover
        } else if successors.keys().any(was_forced) {
            Succession::Force
        } else if !successors.keys().all(was_commanded) {
            Succession::Election
        } else if ctx.slot_commands.migrates(from, to) {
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
    fn has_unknown_competitor(&self, ctx: &EventContext<'_>, node: NodeNo, over: NodeIx) -> bool {
        let node_view = ctx.view.node(node);
        let is_unheard = |(&successor, &by): (&NodeIx, &PromotionBasis)| {
            by != PromotionBasis::Nobody
                && node_view.name() != Some(successor)
                && node_view.role_of(successor) != NodeRole::Master
        };
        node_view.settings().version.has(Rule::VotesAreNotSpaced)
            && self
                .successors
                .get(&over)
                .is_some_and(|successors| successors.iter().any(is_unheard))
    }

    /// Where masters vote for a second replica at once, that one may have asked before it could hear of the first, because the
    /// master has failed or by an order that came before, and then has the newer epoch (§8.4).
    fn exempt_competitors(
        &mut self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        over: NodeIx,
        by: PromotionBasis,
    ) {
        let node_view = ctx.view.node(node);
        if by != PromotionBasis::Nobody && node_view.settings().version.has(Rule::VotesAreNotSpaced)
        {
            let has_heard = |name: NodeIx| node_view.role_of(name) == NodeRole::Master;
            let others = self.failovers.iter_mut().filter(|(other, _)| **other != node);
            for (_, ordered) in
                others.filter(|(_, request)| request.completed && request.over == Some(over))
            {
                ordered.may_be_undone |= !ordered.name.is_none_or(has_heard);
            }
        }
    }

    /// Whether a node that was told to take over has followed this master because that got its slots. From there it may go to a
    /// master without replicas (§8.7).
    fn has_given_all_to(&self, ctx: &EventContext<'_>, node: NodeNo, master: NodeIx) -> bool {
        let Some(ordered) = self.failovers.get(&node) else { return false };
        let mut owners = ordered.over.into_iter().chain(ordered.name);
        let has_slots = |to| self.successors_of(to).contains(&master);
        owners.any(|from| ctx.slot_commands.moved_from(from).any(has_slots))
    }

    /// A node begins to follow this master.
    fn follows(&mut self, ctx: &EventContext<'_>, node: NodeNo, master: NodeIx) {
        let is_takeover = self.has_no_votes(master);
        if self.cancels_request(ctx, node, master) {
            self.failovers.remove(&node);
        } else if let Some(ordered) =
            self.failovers.get_mut(&node).filter(|request| request.completed)
        {
            ordered.is_lost_to_takeover |= is_takeover;
        }
    }

    /// Whether it is right that a node which was told to take over begins to follow this master: all slots of its own master
    /// have gone there while it asked for votes, or that master was told to take over after it.
    fn cancels_request(&self, ctx: &EventContext<'_>, node: NodeNo, master: NodeIx) -> bool {
        self.failovers.get(&node).is_some_and(|ordered| match ordered.completed {
            false => self.has_given_all_to(ctx, node, master),
            true => self.was_superseded(ctx.view, ordered, master),
        })
    }

    fn on_command_succeeded(&mut self, ctx: &EventContext<'_>, node: NodeNo, order: AdminCommand) {
        // The connections of a process that stood still, or on a path that was closed, are made anew (§3.7). Without one
        // the command is refused, and a vote is lost (§8.4.7).
        let reconnects = |resumed| ctx.record.at.since(resumed) < ctx.fault_state.node_timeout();
        if self.resumed.is_some_and(reconnects) {
            return;
        }
        let successors = &self.successors;
        if let Some(ordered) = self.failovers.get_mut(&node)
            && ordered.order == order
            && !ordered.completed
            && ordered.over.is_none_or(|over| !successors.contains_key(&over))
            && is_possible(ctx, node)
        {
            ordered.due = Some(due(ctx));
        }
    }

    /// Says which failovers have not come although they were confirmed.
    fn check_failover_deadlines(&mut self, now: Time, report: &mut Report) {
        for (&node, ordered) in &mut self.failovers {
            let Some(due) = ordered.due.filter(|&due| due < now) else { continue };
            ordered.due = None;
            report.checked(Invariant::MovedSlotsStayMoved);
            let reason = "accepted-failover-missing";
            report.add_missed_deadline(Invariant::MovedSlotsStayMoved, reason, due, vec![node]);
        }
    }

    /// A node has taken the place of a master. It has no other one any more, and no node has its own.
    fn record_successor(&mut self, over: NodeIx, name: NodeIx, by: PromotionBasis) {
        let lost = self.successors.iter().filter(|(_, successors)| successors.contains_key(&name));
        let lost = lost.map(|(&master, _)| master);
        let lost: Vec<NodeIx> =
            lost.filter(|&master| !self.successors_of(master).contains(&over)).collect();
        for (master, successors) in &mut self.successors {
            if lost.contains(master) {
                successors.remove(&name);
            }
        }
        self.successors.retain(|&master, successors| master != name && !successors.is_empty());
        self.successors.entry(over).or_default().insert(name, by);
    }

    /// The nodes that may have the place of a node now: itself, those that have taken over from it, or from one of
    /// them.
    fn successors_of(&self, name: NodeIx) -> Vec<NodeIx> {
        let mut holders = vec![name];
        let mut next = 0;
        while let Some(last) = holders.get(next) {
            let successors = self.successors.get(last).into_iter().flat_map(BTreeMap::keys);
            let new: Vec<NodeIx> =
                successors.copied().filter(|successor| !holders.contains(successor)).collect();
            holders.extend(new);
            next += 1;
        }
        holders
    }

    /// Whether a master has its place by a TAKEOVER, for which no other node was asked (§8.5.1).
    fn has_no_votes(&self, name: NodeIx) -> bool {
        self.successors
            .values()
            .any(|successors| successors.get(&name) == Some(&PromotionBasis::Nobody))
    }

    fn check_moved_slots(
        &self,
        quiescent: &QuiescentCluster<'_>,
        cluster: &[NodeNo],
        report: &mut Report,
    ) {
        let owners = quiescent.node(quiescent.consensus_node(cluster)).slots();
        if owners.runs().is_empty() {
            // These nodes were reset, and have left the cluster that the slots belong to.
            return;
        }
        for (slot, moved) in quiescent.slot_commands.moved() {
            let is_here = |name| quiescent.view.named(name).is_some_and(|no| cluster.contains(&no));
            let holders = self.successors_of(moved.to);
            if !holders.iter().any(|&name| is_here(name)) {
                continue;
            }
            report.checked(Invariant::MovedSlotsStayMoved);
            let owner = owners.owner(slot);
            if owner.is_some_and(|owner| holders.contains(&owner)) {
                continue;
            }
            let before = moved.from.map(|from| self.successors_of(from)).unwrap_or_default();
            let succession = match owner {
                // It has a newer epoch than the new owner, whether that has imported the slot or not.
                Some(successor) if owner != moved.from && self.has_no_votes(successor) => {
                    Some(Succession::Takeover)
                }
                // So it is if that one was replaced since.
                Some(_) => self.taken_back.get(&(slot, moved.to)).copied(),
                None => None,
            };
            let reason = succession.map(Succession::reason).unwrap_or_else(|| match owner {
                _ if !moved.was_imported => "unimported-slot-reverted",
                Some(other) if quiescent.is_mutually_disowned(slot, other, moved.to) => {
                    "moved-slot-disowned"
                }
                None => "moved-slot-unassigned",
                owner if owner == moved.from => "moved-slot-reverted",
                Some(owner) if !before.contains(&owner) => "moved-slot-elsewhere",
                Some(_) => "slot-reverted-by-failover",
            });
            let nodes = [owner, Some(moved.to)].into_iter().flatten();
            let nodes = nodes.filter_map(|name| quiescent.view.named(name)).collect();
            quiescent.report_missed(report, Invariant::MovedSlotsStayMoved, reason, nodes);
        }
    }

    fn check_failovers(&self, quiescent: &QuiescentCluster<'_>, report: &mut Report) {
        let must_last = |request: &RequestedFailover| request.completed && !request.may_be_undone;
        for (&node, ordered) in self.failovers.iter().filter(|(_, request)| must_last(request)) {
            let node_view = quiescent.node(node);
            let is_replaced =
                node_view.name().is_none_or(|name| self.successors.contains_key(&name));
            if !node_view.is_responsive() || is_replaced || node_view.name() != ordered.name {
                continue;
            }
            report.checked(Invariant::MovedSlotsStayMoved);
            if let NodeRole::Replica(master) = node_view.role() {
                // All slots of its old master have moved to that one since, or to the one whose place that one has: there is
                // nothing left to be the master of.
                let holders = |to| self.successors_of(to);
                let has_slots = |to| master.is_some_and(|master| holders(to).contains(&master));
                let mut owners = ordered.over.into_iter().chain(node_view.name());
                if owners.any(|from| quiescent.slot_commands.moved_from(from).any(has_slots))
                    || master
                        .is_some_and(|master| self.was_superseded(quiescent.view, ordered, master))
                {
                    continue;
                }
                let has_unvoted = |name: &NodeIx| {
                    self.unvoted
                        .get(name)
                        .is_some_and(|&epoch| epoch == node_view.config_epoch_of(*name))
                };
                let reason = match ordered.order {
                    AdminCommand::TakeOver => "takeover-reverted",
                    _ if master.as_ref().is_some_and(has_unvoted) => {
                        "failover-reverted-by-epoch-bump"
                    }
                    _ if ordered.is_lost_to_takeover
                        || master.is_some_and(|master| self.has_no_votes(master)) =>
                    {
                        "slot-reverted-by-takeover"
                    }
                    AdminCommand::ForceFailOver => "forced-failover-reverted",
                    _ => "failover-reverted",
                };
                quiescent.report_missed(report, Invariant::MovedSlotsStayMoved, reason, vec![node]);
            }
        }
    }

    /// Whether a master has the place of a replica that was told to take over, because it was told the same after that: of
    /// two orders about one shard the last one counts.
    fn was_superseded(&self, view: &View, before: &RequestedFailover, master: NodeIx) -> bool {
        let node = view.named(master);
        let later = node.and_then(|node| self.failovers.get(&node));
        later.is_some_and(|later| {
            let mut holders = before.over.into_iter().flat_map(|over| self.successors_of(over));
            later.completed
                && later.at > before.at
                && later.over.is_some_and(|over| {
                    before.name == Some(over) || holders.any(|holder| holder == over)
                })
        })
    }
}

/// Whether a replica can take over that was told to: it has its master's data, and all masters can vote for it.
fn is_possible(ctx: &EventContext<'_>, node: NodeNo) -> bool {
    let EventContext { view, fault_state, .. } = *ctx;
    let node_view = view.node(node);
    let NodeRole::Replica(Some(master)) = node_view.role() else { return false };
    // A node that was told to forget the replica ignores what it says (§5.1).
    let knows_replica = |other| node_view.name().is_some_and(|name| view.node(other).knows(name));
    let can_vote = |master| {
        view.named(master).is_some_and(|other| {
            view.node(other).is_responsive()
                && fault_state.can_talk(node, other)
                && knows_replica(other)
        })
    };
    // For some voters a slot of its master belongs to another node already, and they refuse their votes (§8.4.6). That ends
    // when the administrator has told the others, too.
    let loses_a_slot = ctx.slot_commands.has_unconfirmed_move_from(master);
    // What its master has sent during a cut, it may get as late as the cut was long (§3.9.2), and it waits for all of it.
    fault_state.healthy_from().is_some_and(|from| from <= ctx.record.at)
        && node_view.master_link()
        && !loses_a_slot
        && can_vote(master)
        && ctx.electorate.members(view, node).all(can_vote)
}

#[cfg(test)]
mod tests;
