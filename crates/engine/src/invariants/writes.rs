//! What becomes of the writes that clients were told are done.
//!
//! Redis promises little here: replication is asynchronous, so the replica that takes over may lack the last writes,
//! and a master that was replaced goes on for a while before it knows. What is held against a run is the rest: what
//! all replicas have got stays, and a failover that was asked for in good order takes nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::{
    EventContext, Invariant, InvariantCheck, Report, ReportContext, WritesDone,
};
use crate::network::NodeNo;
use crate::workload::{Cause, Event, Loss, Summary};
use crate::world::observe::{Fault, RecordPayload};
use crate::world::{ProcessStatus, World};
use sim_node::effect::Notice;
use sim_node::effect::notice::{AdminCommand, NodeRole, PromotionBasis};
use sim_store::id::NodeIx;
use sim_store::time::{Span, Time};

/// Remembers which node had whose data when.
#[derive(Debug, Default)]
pub(super) struct Writes {
    /// By node, what it was from when on.
    phases: BTreeMap<NodeNo, Vec<Phase>>,
    /// By node, its name from when on: it has another one if nodes.conf is lost.
    names: BTreeMap<NodeNo, Vec<(Time, NodeIx)>>,
    /// The replicas that were told to take over from a master that helps them.
    manual_failovers: BTreeSet<NodeNo>,
    promotions: Vec<Promotion>,
    /// The nodes that were told to take over without votes.
    takeovers: BTreeSet<NodeIx>,
    /// When each node first took one of these for a master.
    saw_takeover: BTreeMap<NodeNo, Time>,
    /// Which nodes got slots when, with all their keys.
    imports: Vec<(Time, NodeNo)>,
    /// When the cluster was disturbed, and from when on the network and all disks were well again.
    disturbances: Vec<(Time, Option<Time>)>,
    /// When nodes served again that had stopped.
    resumed: Vec<(Time, NodeNo)>,
    /// When processes went on that had stood still.
    continued: Vec<(Time, NodeNo)>,
    /// Which processes began when.
    starts: Vec<(Time, NodeNo)>,
    /// Which nodes lost their data when, because their process ended or they were told to.
    ends: Vec<(Time, NodeNo)>,
    /// The nodes that others were told to forget, if none was told to meet another one since.
    removed: BTreeSet<NodeNo>,
    /// What became of all writes, and at which [fingerprint](World::fingerprint) of the run that was so.
    summaries: Option<(u64, Vec<Summary>)>,
}

/// The master that a node follows, and whether the node gets everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Phase {
    since: Time,
    master: Option<NodeIx>,
    is_linked: bool,
}

/// A replica took its master's place.
#[derive(Debug, Clone, Copy)]
struct Promotion {
    at: Time,
    successor: NodeNo,
    /// The master whose place it took, if that still exists.
    over: Option<NodeNo>,
    /// The name that this master had then: it has another one if nodes.conf is lost.
    replaced: NodeIx,
    by: PromotionBasis,
    /// Whether the master has helped.
    is_coordinated: bool,
    /// Whether masters have voted for it because the old one had failed. A vote that an administrator has asked for does not say
    /// that the old one is cut off (§8.4.4).
    is_elected: bool,
}

/// After this a replica has what its master has acknowledged, if the link between them works.
const LAG: Span = Span::secs(1);

impl InvariantCheck for Writes {
    fn record(&mut self, ctx: &EventContext<'_>, _: &mut Report) {
        if ctx.is_disturbance {
            self.disturbances.push((ctx.record.at, ctx.fault_state.healthy_from()));
        }
        if let RecordPayload::Fault(_) = ctx.record.what {
            ctx.view.nodes().for_each(|(node, _)| self.record_phase(ctx, node));
        }
        match ctx.record.what {
            RecordPayload::Notice {
                node,
                notice: Notice::Ordered(AdminCommand::ForceFailOver | AdminCommand::TakeOver),
            } => {
                self.manual_failovers.remove(&node);
            }
            RecordPayload::Notice { node, notice } => {
                // A replica refuses this order while it does not reach its master (§8.5.1).
                if let Notice::Obeyed(AdminCommand::FailOver) = notice {
                    self.manual_failovers.insert(node);
                }
                if let Notice::Obeyed(AdminCommand::Reset | AdminCommand::Replicate) = notice {
                    // Its data goes, or is that of another master from now on.
                    self.ends.push((ctx.record.at, node));
                }
                if let Notice::Obeyed(AdminCommand::Forget(name)) = notice
                    && let Some(forgotten) = ctx.view.named(name)
                {
                    // A replica that was taken out of the cluster does not stand for its master any more.
                    self.ends.push((ctx.record.at, forgotten));
                    self.removed.insert(forgotten);
                    self.record_phase(ctx, forgotten);
                }
                if let Notice::Obeyed(AdminCommand::Meet) = notice {
                    self.removed.clear();
                }
                if let Notice::State { ok: true, .. } = notice {
                    self.resumed.push((ctx.record.at, node));
                }
                if let Notice::Role { of, role: NodeRole::Master } = notice
                    && self.takeovers.contains(&of)
                {
                    self.saw_takeover.entry(node).or_insert(ctx.record.at);
                }
                if let Notice::Imported { .. } = notice {
                    self.imports.push((ctx.record.at, node));
                }
                if let Notice::Promoted { over, by, .. } = notice {
                    if by == PromotionBasis::Nobody {
                        self.takeovers.extend(ctx.view.node(node).name());
                    }
                    let master = ctx.view.named(over);
                    let is_present = master.is_some_and(|no| ctx.view.node(no).is_responsive());
                    // Else it was elected because its master had failed, whatever it was told.
                    let is_failed = ctx.view.node(node).marks_failed(over);
                    let is_coordinated =
                        self.manual_failovers.remove(&node) && is_present && !is_failed;
                    let is_elected = by != PromotionBasis::Nobody && is_failed;
                    self.promotions.push(Promotion {
                        at: ctx.record.at,
                        successor: node,
                        over: master,
                        replaced: over,
                        by,
                        is_coordinated,
                        is_elected,
                    });
                }
                self.record_phase(ctx, node);
            }
            RecordPayload::Started { node, .. }
            | RecordPayload::Ended { node, .. }
            | RecordPayload::Crashed { node }
            | RecordPayload::Fault(&(Fault::Pause(node) | Fault::Resume(node))) => {
                match ctx.record.what {
                    RecordPayload::Started { .. } => self.starts.push((ctx.record.at, node)),
                    RecordPayload::Fault(Fault::Resume(_)) => {
                        self.continued.push((ctx.record.at, node))
                    }
                    RecordPayload::Ended { .. } | RecordPayload::Crashed { .. } => {
                        self.ends.push((ctx.record.at, node));
                    }
                    _ => {}
                }
                self.record_phase(ctx, node);
            }
            _ => {}
        }
    }

    fn finish(&mut self, ctx: &ReportContext<'_>, report: &mut Report) {
        one_copy_of_each_key(ctx.world, report);
        if !ctx.has_settled {
            return;
        }
        report.writes = WritesDone::default();
        let fingerprint = ctx.world.fingerprint();
        // The last step of a script and the end of the run ask about the same moment.
        let known = self.summaries.take().filter(|&(of, _)| of == fingerprint);
        let (_, summaries) = known.unwrap_or_else(|| {
            let all = ctx.workloads.workloads().map(|workload| workload.summary(ctx.world));
            (fingerprint, all.collect())
        });
        for summary in &summaries {
            report.writes.add(&write_totals(summary));
            if summary.acknowledged > 0 {
                self.manual_failovers_lose_nothing(&summary.events, &summary.losses, report);
                self.replicated_writes_survive(ctx, summary, report);
            }
        }
        self.summaries = Some((fingerprint, summaries));
    }
}

impl Writes {
    fn record_phase(&mut self, ctx: &EventContext<'_>, node: NodeNo) {
        let node_view = ctx.view.node(node);
        if let Some(name) = node_view.name() {
            let names = self.names.entry(node).or_default();
            if names.last().is_none_or(|&(_, last)| last != name) {
                names.push((ctx.record.at, name));
            }
        }
        let master = match node_view.role() {
            NodeRole::Replica(master)
                if node_view.is_running() && !self.removed.contains(&node) =>
            {
                master
            }
            _ => None,
        };
        let can_talk = |master| {
            let master = ctx.view.named(master);
            master.is_none_or(|master| ctx.fault_state.can_talk(node, master))
        };
        let is_linked =
            master.is_some_and(can_talk) && node_view.is_responsive() && node_view.master_link();
        let phase = Phase { since: ctx.record.at, master, is_linked };
        enter(self.phases.entry(node).or_default(), phase);
    }

    /// The name that a node had at some time.
    fn name_at(&self, node: NodeNo, at: Time) -> Option<NodeIx> {
        let names = self.names.get(&node)?;
        let next = names.partition_point(|&(since, _)| since <= at);
        names.get(next.max(1) - 1).map(|&(_, name)| name)
    }

    /// Whether a node had any replicas at some time, all of them got what it acknowledged then, and one of them or the node
    /// itself has run ever since.
    fn was_replicated(&self, (of, by): (NodeNo, NodeIx), at: Time, until: Time) -> bool {
        let next = self.disturbances.partition_point(|&(since, _)| since <= at);
        if !self.is_healthy(at)
            || self.disturbances.get(next).is_some_and(|&(next, _)| next <= at + LAG)
        {
            return false;
        }
        let replicas = self.phases.iter().filter_map(|(&node, phases)| {
            let (phase, next) = phase_at(phases, at)?;
            let stays = next.is_none_or(|next| next.since > at + LAG);
            // It may not have heard yet that its master was replaced, or that it was itself, and get nothing before it takes
            // over again.
            let is_unaware = || {
                let master = phase.master.or_else(|| self.name_at(node, at));
                self.was_successor_of(of, master, at)
                    && !self.has_ended(node, at)
                    && !self.was_linked(node, by, (at, until))
            };
            let is_replica = phase.master == Some(by);
            (is_replica || is_unaware()).then_some((node, is_replica && phase.is_linked && stays))
        });
        let replicas: Vec<(NodeNo, bool)> = replicas.collect();
        let keeps_running = |node| {
            let ended = self.ends.iter().find(|&&(ended, of)| of == node && at < ended);
            ended.is_none_or(|&(ended, _)| until < ended)
        };
        !replicas.is_empty()
            && replicas.iter().all(|&(_, has_it)| has_it)
            && (keeps_running(of) || replicas.iter().any(|&(node, _)| keeps_running(node)))
    }

    /// Whether a node had the place of a master at some time.
    fn was_successor_of(&self, node: NodeNo, master: Option<NodeIx>, at: Time) -> bool {
        let mut earlier = self
            .promotions
            .iter()
            .filter(|promotion| promotion.at <= at && promotion.successor == node);
        earlier.any(|promotion| master == Some(promotion.replaced))
    }

    /// Whether the process of a node had ended at some time.
    fn has_ended(&self, node: NodeNo, at: Time) -> bool {
        let last = |times: &[(Time, NodeNo)]| {
            times
                .iter()
                .filter(|&&(time, of)| of == node && time <= at)
                .map(|&(time, _)| time)
                .max()
        };
        last(&self.ends) > last(&self.starts)
    }

    /// Whether the process of a master went on so shortly before some time that it could not know of a cut yet (§6.2).
    fn was_paused(&self, master: NodeNo, at: Time, node_timeout: Span) -> bool {
        let mut own = self.continued.iter().filter(|&&(_, node)| node == master);
        own.any(|&(since, _)| since <= at && at <= since + node_timeout.times(2) + LAG)
    }

    /// Whether a node has got data from a master between two times.
    fn was_linked(&self, node: NodeNo, master: NodeIx, (from, to): (Time, Time)) -> bool {
        let mut phases = self.phases.get(&node).into_iter().flatten();
        phases.any(|phase| {
            phase.is_linked
                && phase.master == Some(master)
                && from <= phase.since
                && phase.since < to
        })
    }

    /// Whether nothing was late at some time that was sent before.
    fn is_healthy(&self, at: Time) -> bool {
        let next = self.disturbances.partition_point(|&(since, _)| since <= at);
        next == 0 || self.disturbances[next - 1].1.is_some_and(|from| from <= at)
    }

    /// Whether a new master can have got a write. The master whose place it has taken may have got that from another one,
    /// together with a slot, and its replica hears of that only while they are connected. After a cut that takes time (§3.9.2).
    fn could_have_received(
        &self,
        successor: NodeNo,
        over: Option<NodeNo>,
        loss: &Loss,
        taken: Time,
    ) -> bool {
        let Some((over, (_, by))) = over.zip(loss.acknowledged) else { return true };
        let before = Time(taken.0.saturating_sub(1));
        let phase = self.phases.get(&successor).and_then(|phases| phase_at(phases, before));
        let is_linked =
            |(phase, _): (&Phase, _)| phase.is_linked && phase.master == self.name_at(over, before);
        by == over || by == successor || phase.is_none_or(is_linked) && self.is_healthy(before)
    }

    /// Whether a replica was told to take over, and got slots of another master than its own: it had not heard of their move.
    fn has_taken_back(&self, successor: NodeNo, holder: Option<NodeNo>, at: Time) -> bool {
        let mut own = self
            .promotions
            .iter()
            .filter(|promotion| (promotion.successor, promotion.at) == (successor, at));
        own.any(|promotion| {
            promotion.by == PromotionBasis::Nobody
                && holder.is_some_and(|it| promotion.over != Some(it))
        })
    }

    /// Whether a write was still there when something happened: no process of its master had ended meanwhile.
    fn outlived(&self, loss: &Loss, until: Time) -> bool {
        loss.acknowledged.is_some_and(|(at, by)| {
            !self.starts.iter().any(|&(begun, node)| node == by && at < begun && begun <= until)
        })
    }

    /// Whether a write was acknowledged by a master whose place another one had already, before something happened. The
    /// failover is agreed on with that one (§8.5.1).
    fn was_replaced(&self, loss: &Loss, before: Time) -> bool {
        loss.acknowledged.is_some_and(|(at, by)| {
            let mut earlier =
                self.promotions.iter().rev().filter(|promotion| promotion.at <= at.min(before));
            let last =
                earlier.find(|promotion| promotion.successor == by || promotion.over == Some(by));
            last.is_some_and(|promotion| promotion.successor != by && promotion.at < before)
        })
    }

    /// Whether the master that has acknowledged a write was replaced without its help before something happened. Its successor
    /// may have lacked the write, and cannot pass it on (§8.3).
    fn was_cut_off(&self, loss: &Loss, before: Time) -> bool {
        loss.acknowledged.is_some_and(|(at, by)| {
            let mut later = self
                .promotions
                .iter()
                .filter(|promotion| at <= promotion.at && promotion.at < before);
            later.any(|promotion| promotion.over == Some(by) && !promotion.is_coordinated)
        })
    }

    fn manual_failovers_lose_nothing(
        &self,
        events: &[Event],
        losses: &[Loss],
        report: &mut Report,
    ) {
        for (number, event) in events.iter().enumerate() {
            let Cause::Failover { heir: successor, .. } = event.cause else { continue };
            let is_match = |promotion: &&Promotion| {
                (promotion.at, promotion.successor) == (event.at, successor)
            };
            if !self
                .promotions
                .iter()
                .find(is_match)
                .is_some_and(|promotion| promotion.is_coordinated)
            {
                continue;
            }
            report.checked(Invariant::ManualFailoversLoseNothing);
            let is_match = |loss: &&Loss| {
                let is_older = loss.acknowledged.is_some_and(|(at, _)| at <= event.at);
                loss.event == number
                    && is_older
                    && self.outlived(loss, event.at)
                    && !self.was_replaced(loss, event.at)
                    && !self.was_cut_off(loss, event.at)
            };
            if losses.iter().any(|loss| is_match(&loss)) {
                let reason = "new-master-lacks-writes";
                let nodes = vec![successor];
                report.add_missed_deadline(
                    Invariant::ManualFailoversLoseNothing,
                    reason,
                    event.at,
                    nodes,
                );
            }
        }
    }

    fn replicated_writes_survive(
        &self,
        ctx: &ReportContext<'_>,
        summary: &Summary,
        report: &mut Report,
    ) {
        report.checked(Invariant::ReplicatedWritesSurvive);
        for loss in &summary.losses {
            let event = &summary.events[loss.event];
            let violation = self.violation_reason(ctx.node_timeout, loss, event);
            if let Some((reason, nodes)) = violation {
                report.add_missed_deadline(
                    Invariant::ReplicatedWritesSurvive,
                    reason,
                    event.at,
                    nodes,
                );
            }
        }
    }

    /// In which way a loss breaks a promise, if it does.
    fn violation_reason(
        &self,
        node_timeout: Span,
        loss: &Loss,
        event: &Event,
    ) -> Option<(&'static str, Vec<NodeNo>)> {
        let was_replicated = || {
            let (at, by) = loss.acknowledged?;
            let name = self.name_at(by, at)?;
            self.was_replicated((by, name), at, event.at).then_some((by, name, at))
        };
        match event.cause {
            Cause::Unseen(node) => Some(("unexplained-loss", vec![node])),
            Cause::Failover { heir, master, .. } => {
                was_replicated()?;
                let reason = match self.outlived(loss, event.at) {
                    true if !self.could_have_received(heir, master, loss, event.at) => return None,
                    true if self.has_taken_back(heir, master, event.at) => "lost-to-takeover",
                    true => "dropped-by-winner",
                    false => "master-restarted-without-write",
                };
                Some((reason, vec![heir]))
            }
            Cause::Restart(node) => {
                let (_, name, at) = was_replicated()?;
                let reason = "master-restarted-without-write";
                (!self.is_given_up(name, at, event.at)).then_some((reason, vec![node]))
            }
            Cause::Merge { master, heir, .. } => {
                let (at, by) = loss.acknowledged?;
                if by != master {
                    was_replicated()?;
                    let reason = "migrated-to-replaced-master";
                    return Some((reason, vec![master, heir]));
                }
                if self.was_left_behind((by, at), heir, event.at) {
                    return Some(("slot-migrated-without-write", vec![master, heir]));
                }
                let reason = if self.has_ended(heir, at) {
                    "successor-died-unannounced"
                } else if self.was_paused(by, at, node_timeout) {
                    "paused-master-kept-writing"
                } else {
                    "replaced-master-kept-writing"
                };
                self.serves_too_long(heir, (by, at), event.at, node_timeout)
                    .then_some((reason, vec![master, heir]))
            }
            Cause::Flush(_) => None,
        }
    }

    /// Whether the replicas that had a write of a master when that came back without it did not lose it to that one: they have it
    /// still, or ended or were told to drop their data before they followed any master again.
    fn is_given_up(&self, master: NodeIx, acknowledged: Time, back: Time) -> bool {
        let had_it = self.phases.iter().filter(|(_, phases)| {
            let phase = phase_at(phases, acknowledged);
            phase.is_some_and(|(phase, _)| phase.master == Some(master) && phase.is_linked)
        });
        let mut kept = had_it.filter(|&(&node, _)| {
            !self.ends.iter().any(|&(at, of)| of == node && acknowledged < at && at <= back)
        });
        kept.all(|(node, phases)| {
            let ended = self.ends.iter().find(|&&(at, of)| of == *node && back < at);
            let follows = phases.iter().find(|phase| phase.is_linked && back < phase.since);
            follows.is_none_or(|phase| ended.is_some_and(|&(at, _)| at <= phase.since))
        })
    }

    /// Whether another master got the slots of one with all their keys, and lacks a write that this one had acknowledged before,
    /// when no replica had its place.
    fn was_left_behind(&self, (by, at): (NodeNo, Time), successor: NodeNo, merged: Time) -> bool {
        let mut moves = self.imports.iter();
        let moved = moves.find(|&&(moved, to)| to == successor && at < moved && moved <= merged);
        let is_replaced = |until| {
            self.promotions
                .iter()
                .any(|promotion| promotion.over == Some(by) && promotion.at <= until)
        };
        moved.is_some_and(|&(moved, _)| !is_replaced(moved))
    }

    /// Whether a master has acknowledged a write although a replica was elected in its place long before. `merged` is when it
    /// got the data of that one.
    fn serves_too_long(
        &self,
        successor: NodeNo,
        (by, at): (NodeNo, Time),
        merged: Time,
        node_timeout: Span,
    ) -> bool {
        // The same replica may have taken over before that, too.
        let mut promotions = self.promotions.iter().rev();
        let replaced =
            promotions.find(|promotion| promotion.successor == successor && promotion.at <= merged);
        // A master that reaches no majority stops after 1.5 node timeouts (§6.2). When it may go on after that, and whether it counts
        // a majority together with a replica that was told to take over, are the subject of `failure.rs`.
        replaced.is_some_and(|promotion| {
            let mut resumed = self.resumed.iter().filter(|&&(_, node)| node == by);
            promotion.is_elected
                && at > promotion.at + node_timeout.times(2) + LAG
                && !resumed.any(|&(resumed, _)| promotion.at < resumed && resumed <= at)
                && self.saw_takeover.get(&by).is_none_or(|&saw_takeover| at < saw_takeover)
        })
    }
}

/// Notes what a node is from now on. One that leaves its master says so first, and then that their connection is over: what is over
/// in the same moment was never so.
fn enter(phases: &mut Vec<Phase>, next: Phase) {
    phases.pop_if(|last| last.since == next.since);
    let is_same = |last: &Phase| (last.master, last.is_linked) == (next.master, next.is_linked);
    if !phases.last().map_or(next.master.is_none(), is_same) {
        phases.push(next);
    }
}

/// What a node was at some time, and what it was next, if that changed.
fn phase_at(phases: &[Phase], at: Time) -> Option<(&Phase, Option<&Phase>)> {
    let next = phases.partition_point(|phase| phase.since <= at);
    Some((phases.get(next.checked_sub(1)?)?, phases.get(next)))
}

fn write_totals(summary: &Summary) -> WritesDone {
    let mut lost = BTreeMap::new();
    for event in summary.events.iter().filter(|event| event.lost > 0) {
        *lost.entry(event.cause.word().to_owned()).or_default() += event.lost;
    }
    WritesDone { acknowledged: summary.acknowledged, lost }
}

/// Looks whether a key is with both masters of a slot that is being moved. While one of them calls the other,
/// it can be.
fn one_copy_of_each_key(world: &World, report: &mut Report) {
    let nodes = (0..world.node_count() as u32).map(NodeNo);
    let idle = nodes.filter(|&node| world.status(node) == ProcessStatus::Running);
    let idle: Vec<_> = idle.filter_map(|node| Some((node, world.node(node)?))).collect();
    let members = || idle.iter().filter_map(|&(no, node)| Some((no, node, node.cluster()?)));
    let masters = || members().filter(|(_, node, _)| node.is_master());
    for (target, target_node, bus) in masters() {
        for (&slot, &from) in &bus.slots.importing {
            let name = bus.table.node(from);
            let is_source = |other: &&(NodeNo, &_, &sim_node::bus::Bus)| {
                other.2.table.node(other.2.myself) == name
            };
            let Some((source, source_node, _)) = masters().find(|other| is_source(&other)) else {
                continue;
            };
            for key in target_node.keys.keys_in_slot(slot) {
                report.checked(Invariant::OneCopyOfEachKey);
                if source_node.keys.get(key).is_some() {
                    let (reason, nodes) = ("key-on-both-masters", vec![source, target]);
                    report.add_missed_deadline(
                        Invariant::OneCopyOfEachKey,
                        reason,
                        world.now(),
                        nodes,
                    );
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
