//! What becomes of the writes that clients were told are done.
//!
//! Redis promises little here: replication is asynchronous, so the replica that takes over may lack the last writes,
//! and a master that was replaced goes on for a while before it knows. What is held against a run is the rest: what
//! all replicas have got stays, and a failover that was asked for in good order takes nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::{Aftermath, Invariant, InvariantCheck, Report, Scene, WritesDone};
use crate::network::NodeNo;
use crate::workload::{Cause, Event, Loss, Summary};
use crate::world::observe::{Fault, What};
use crate::world::{ProcessStatus, World};
use sim_node::effect::Notice;
use sim_node::effect::notice::{Mandate, NodeRole, Order};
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
    told: BTreeSet<NodeNo>,
    promotions: Vec<Promotion>,
    /// The nodes that were told to take over without votes.
    takers: BTreeSet<NodeIx>,
    /// When each node first took one of these for a master.
    misled: BTreeMap<NodeNo, Time>,
    /// Which nodes got slots when, with all their keys.
    imports: Vec<(Time, NodeNo)>,
    /// When the cluster was disturbed, and from when on the network and all disks were well again.
    troubles: Vec<(Time, Option<Time>)>,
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
    heir: NodeNo,
    /// The master whose place it took, if that still exists.
    over: Option<NodeNo>,
    /// The name that this master had then: it has another one if nodes.conf is lost.
    replaced: NodeIx,
    by: Mandate,
    /// Whether the master has helped.
    is_agreed: bool,
    /// Whether masters have voted for it because the old one had failed. A vote that an administrator has asked for does not say
    /// that the old one is cut off (§8.4.4).
    is_elected: bool,
}

/// After this a replica has what its master has acknowledged, if the link between them works.
const LAG: Span = Span::secs(1);

impl InvariantCheck for Writes {
    fn record(&mut self, scene: &Scene<'_>, _: &mut Report) {
        if scene.interferes {
            self.troubles.push((scene.record.at, scene.situation.well_from()));
        }
        if let What::Fault(_) = scene.record.what {
            scene.view.nodes().for_each(|(node, _)| self.note_phase(scene, node));
        }
        match scene.record.what {
            What::Notice {
                node,
                notice: Notice::Ordered(Order::ForceFailOver | Order::TakeOver),
            } => {
                self.told.remove(&node);
            }
            What::Notice { node, notice } => {
                // A replica refuses this order while it does not reach its master (§8.5.1).
                if let Notice::Obeyed(Order::FailOver) = notice {
                    self.told.insert(node);
                }
                if let Notice::Obeyed(Order::Reset | Order::Replicate) = notice {
                    // Its data goes, or is that of another master from now on.
                    self.ends.push((scene.record.at, node));
                }
                if let Notice::Obeyed(Order::Forget(name)) = notice
                    && let Some(gone) = scene.view.named(name)
                {
                    // A replica that was taken out of the cluster does not stand for its master any more.
                    self.ends.push((scene.record.at, gone));
                    self.removed.insert(gone);
                    self.note_phase(scene, gone);
                }
                if let Notice::Obeyed(Order::Meet) = notice {
                    self.removed.clear();
                }
                if let Notice::State { ok: true, .. } = notice {
                    self.resumed.push((scene.record.at, node));
                }
                if let Notice::Role { of, role: NodeRole::Master } = notice
                    && self.takers.contains(&of)
                {
                    self.misled.entry(node).or_insert(scene.record.at);
                }
                if let Notice::Imported { .. } = notice {
                    self.imports.push((scene.record.at, node));
                }
                if let Notice::Promoted { over, by, .. } = notice {
                    if by == Mandate::Nobody {
                        self.takers.extend(scene.view.node(node).name());
                    }
                    let master = scene.view.named(over);
                    let is_there = master.is_some_and(|no| scene.view.node(no).answers());
                    // Else it was elected because its master had failed, whatever it was told.
                    let is_missed = scene.view.node(node).holds_failed(over);
                    let is_agreed = self.told.remove(&node) && is_there && !is_missed;
                    let is_elected = by != Mandate::Nobody && is_missed;
                    self.promotions.push(Promotion {
                        at: scene.record.at,
                        heir: node,
                        over: master,
                        replaced: over,
                        by,
                        is_agreed,
                        is_elected,
                    });
                }
                self.note_phase(scene, node);
            }
            What::Started { node, .. }
            | What::Ended { node, .. }
            | What::Crashed { node }
            | What::Fault(&(Fault::Pause(node) | Fault::Resume(node))) => {
                match scene.record.what {
                    What::Started { .. } => self.starts.push((scene.record.at, node)),
                    What::Fault(Fault::Resume(_)) => self.continued.push((scene.record.at, node)),
                    What::Ended { .. } | What::Crashed { .. } => {
                        self.ends.push((scene.record.at, node));
                    }
                    _ => {}
                }
                self.note_phase(scene, node);
            }
            _ => {}
        }
    }

    fn look(&mut self, aftermath: &Aftermath<'_>, report: &mut Report) {
        one_copy_of_each_key(aftermath.world, report);
        if !aftermath.has_settled {
            return;
        }
        report.writes = WritesDone::default();
        let fingerprint = aftermath.world.fingerprint();
        // The last step of a script and the end of the run ask about the same moment.
        let known = self.summaries.take().filter(|&(of, _)| of == fingerprint);
        let (_, summaries) = known.unwrap_or_else(|| {
            let all = aftermath.crew.workloads().map(|workload| workload.summary(aftermath.world));
            (fingerprint, all.collect())
        });
        for summary in &summaries {
            report.writes.add(&done(summary));
            if summary.acknowledged > 0 {
                self.manual_failovers_lose_nothing(&summary.events, &summary.losses, report);
                self.replicated_writes_survive(aftermath, summary, report);
            }
        }
        self.summaries = Some((fingerprint, summaries));
    }
}

impl Writes {
    fn note_phase(&mut self, scene: &Scene<'_>, node: NodeNo) {
        let its = scene.view.node(node);
        if let Some(name) = its.name() {
            let names = self.names.entry(node).or_default();
            if names.last().is_none_or(|&(_, last)| last != name) {
                names.push((scene.record.at, name));
            }
        }
        let master = match its.role() {
            NodeRole::Replica(master) if its.runs() && !self.removed.contains(&node) => master,
            _ => None,
        };
        let can_talk = |master| {
            let master = scene.view.named(master);
            master.is_none_or(|master| scene.situation.can_talk(node, master))
        };
        let is_linked = master.is_some_and(can_talk) && its.answers() && its.master_link();
        let phase = Phase { since: scene.record.at, master, is_linked };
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
        let next = self.troubles.partition_point(|&(since, _)| since <= at);
        if !self.is_well(at) || self.troubles.get(next).is_some_and(|&(next, _)| next <= at + LAG) {
            return false;
        }
        let replicas = self.phases.iter().filter_map(|(&node, phases)| {
            let (phase, next) = phase_at(phases, at)?;
            let stays = next.is_none_or(|next| next.since > at + LAG);
            // It may not have heard yet that its master was replaced, or that it was itself, and get nothing before it takes
            // over again.
            let is_unaware = || {
                let master = phase.master.or_else(|| self.name_at(node, at));
                self.was_heir_of(of, master, at)
                    && !self.has_ended(node, at)
                    && !self.was_linked(node, by, (at, until))
            };
            let is_its = phase.master == Some(by);
            (is_its || is_unaware()).then_some((node, is_its && phase.is_linked && stays))
        });
        let replicas: Vec<(NodeNo, bool)> = replicas.collect();
        let runs_on = |node| {
            let ended = self.ends.iter().find(|&&(ended, of)| of == node && at < ended);
            ended.is_none_or(|&(ended, _)| until < ended)
        };
        !replicas.is_empty()
            && replicas.iter().all(|&(_, has_it)| has_it)
            && (runs_on(of) || replicas.iter().any(|&(node, _)| runs_on(node)))
    }

    /// Whether a node had the place of a master at some time.
    fn was_heir_of(&self, node: NodeNo, master: Option<NodeIx>, at: Time) -> bool {
        let mut earlier = self.promotions.iter().filter(|its| its.at <= at && its.heir == node);
        earlier.any(|its| master == Some(its.replaced))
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
    fn has_stood_still(&self, master: NodeNo, at: Time, node_timeout: Span) -> bool {
        let mut own = self.continued.iter().filter(|&&(_, node)| node == master);
        own.any(|&(since, _)| since <= at && at <= since + node_timeout.times(2) + LAG)
    }

    /// Whether a node has got data from a master between two times.
    fn was_linked(&self, node: NodeNo, master: NodeIx, (from, to): (Time, Time)) -> bool {
        let mut phases = self.phases.get(&node).into_iter().flatten();
        phases.any(|its| {
            its.is_linked && its.master == Some(master) && from <= its.since && its.since < to
        })
    }

    /// Whether nothing was late at some time that was sent before.
    fn is_well(&self, at: Time) -> bool {
        let next = self.troubles.partition_point(|&(since, _)| since <= at);
        next == 0 || self.troubles[next - 1].1.is_some_and(|from| from <= at)
    }

    /// Whether a new master can have got a write. The master whose place it has taken may have got that from another one,
    /// together with a slot, and its replica hears of that only while they are connected. After a cut that takes time (§3.9.2).
    fn can_have_got(&self, heir: NodeNo, over: Option<NodeNo>, loss: &Loss, taken: Time) -> bool {
        let Some((over, (_, by))) = over.zip(loss.acknowledged) else { return true };
        let before = Time(taken.0.saturating_sub(1));
        let phase = self.phases.get(&heir).and_then(|phases| phase_at(phases, before));
        let is_linked =
            |(phase, _): (&Phase, _)| phase.is_linked && phase.master == self.name_at(over, before);
        by == over || by == heir || phase.is_none_or(is_linked) && self.is_well(before)
    }

    /// Whether a replica was told to take over, and got slots of another master than its own: it had not heard of their move.
    fn has_taken_back(&self, heir: NodeNo, holder: Option<NodeNo>, at: Time) -> bool {
        let mut own = self.promotions.iter().filter(|its| (its.heir, its.at) == (heir, at));
        own.any(|its| its.by == Mandate::Nobody && holder.is_some_and(|it| its.over != Some(it)))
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
            let mut earlier = self.promotions.iter().rev().filter(|its| its.at <= at.min(before));
            let last = earlier.find(|its| its.heir == by || its.over == Some(by));
            last.is_some_and(|its| its.heir != by && its.at < before)
        })
    }

    /// Whether the master that has acknowledged a write was replaced without its help before something happened. Its successor
    /// may have lacked the write, and cannot pass it on (§8.3).
    fn was_cut_off(&self, loss: &Loss, before: Time) -> bool {
        loss.acknowledged.is_some_and(|(at, by)| {
            let mut later = self.promotions.iter().filter(|its| at <= its.at && its.at < before);
            later.any(|its| its.over == Some(by) && !its.is_agreed)
        })
    }

    fn manual_failovers_lose_nothing(
        &self,
        events: &[Event],
        losses: &[Loss],
        report: &mut Report,
    ) {
        for (number, event) in events.iter().enumerate() {
            let Cause::Failover { heir, .. } = event.cause else { continue };
            let is_it = |promotion: &&Promotion| (promotion.at, promotion.heir) == (event.at, heir);
            if !self.promotions.iter().find(is_it).is_some_and(|promotion| promotion.is_agreed) {
                continue;
            }
            report.examined(Invariant::ManualFailoversLoseNothing);
            let is_its = |loss: &&Loss| {
                let is_older = loss.acknowledged.is_some_and(|(at, _)| at <= event.at);
                loss.event == number
                    && is_older
                    && self.outlived(loss, event.at)
                    && !self.was_replaced(loss, event.at)
                    && !self.was_cut_off(loss, event.at)
            };
            if losses.iter().any(|loss| is_its(&loss)) {
                let way = "new-master-lacks-writes";
                let nodes = vec![heir];
                report.missed(Invariant::ManualFailoversLoseNothing, way, event.at, nodes);
            }
        }
    }

    fn replicated_writes_survive(
        &self,
        aftermath: &Aftermath<'_>,
        summary: &Summary,
        report: &mut Report,
    ) {
        report.examined(Invariant::ReplicatedWritesSurvive);
        for loss in &summary.losses {
            let event = &summary.events[loss.event];
            let promise = self.broken_promise(aftermath.node_timeout, loss, event);
            if let Some((way, nodes)) = promise {
                report.missed(Invariant::ReplicatedWritesSurvive, way, event.at, nodes);
            }
        }
    }

    /// In which way a loss breaks a promise, if it does.
    fn broken_promise(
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
                let way = match self.outlived(loss, event.at) {
                    true if !self.can_have_got(heir, master, loss, event.at) => return None,
                    true if self.has_taken_back(heir, master, event.at) => {
                        "lost-to-takeover"
                    }
                    true => "dropped-by-winner",
                    false => "master-restarted-without-write",
                };
                Some((way, vec![heir]))
            }
            Cause::Restart(node) => {
                let (_, name, at) = was_replicated()?;
                let way = "master-restarted-without-write";
                (!self.is_given_up(name, at, event.at)).then_some((way, vec![node]))
            }
            Cause::Merge { master, heir, .. } => {
                let (at, by) = loss.acknowledged?;
                if by != master {
                    was_replicated()?;
                    let way = "migrated-to-replaced-master";
                    return Some((way, vec![master, heir]));
                }
                if self.was_left_behind((by, at), heir, event.at) {
                    return Some(("slot-migrated-without-write", vec![master, heir]));
                }
                let way = if self.has_ended(heir, at) {
                    "successor-died-unannounced"
                } else if self.has_stood_still(by, at, node_timeout) {
                    "paused-master-kept-writing"
                } else {
                    "replaced-master-kept-writing"
                };
                self.goes_on_too_long(heir, (by, at), event.at, node_timeout)
                    .then_some((way, vec![master, heir]))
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
            let follows = phases.iter().find(|its| its.is_linked && back < its.since);
            follows.is_none_or(|its| ended.is_some_and(|&(at, _)| at <= its.since))
        })
    }

    /// Whether another master got the slots of one with all their keys, and lacks a write that this one had acknowledged before,
    /// when no replica had its place.
    fn was_left_behind(&self, (by, at): (NodeNo, Time), heir: NodeNo, merged: Time) -> bool {
        let mut moves = self.imports.iter();
        let moved = moves.find(|&&(moved, to)| to == heir && at < moved && moved <= merged);
        let is_replaced =
            |until| self.promotions.iter().any(|its| its.over == Some(by) && its.at <= until);
        moved.is_some_and(|&(moved, _)| !is_replaced(moved))
    }

    /// Whether a master has acknowledged a write although a replica was elected in its place long before. `merged` is when it
    /// got the data of that one.
    fn goes_on_too_long(
        &self,
        heir: NodeNo,
        (by, at): (NodeNo, Time),
        merged: Time,
        node_timeout: Span,
    ) -> bool {
        // The same replica may have taken over before that, too.
        let mut promotions = self.promotions.iter().rev();
        let replaced = promotions.find(|its| its.heir == heir && its.at <= merged);
        // A master that reaches no majority stops after 1.5 node timeouts (§6.2). When it may go on after that, and whether it counts
        // a majority together with a replica that was told to take over, are the subject of `failure.rs`.
        replaced.is_some_and(|its| {
            let mut resumed = self.resumed.iter().filter(|&&(_, node)| node == by);
            its.is_elected
                && at > its.at + node_timeout.times(2) + LAG
                && !resumed.any(|&(resumed, _)| its.at < resumed && resumed <= at)
                && self.misled.get(&by).is_none_or(|&misled| at < misled)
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

fn done(summary: &Summary) -> WritesDone {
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
    for (target, its, bus) in masters() {
        for (&slot, &from) in &bus.slots.importing {
            let name = bus.table.node(from);
            let is_source = |other: &&(NodeNo, &_, &sim_node::bus::Bus)| {
                other.2.table.node(other.2.myself) == name
            };
            let Some((source, theirs, _)) = masters().find(|other| is_source(&other)) else {
                continue;
            };
            for key in its.keys.keys_in_slot(slot) {
                report.examined(Invariant::OneCopyOfEachKey);
                if theirs.keys.get(key).is_some() {
                    let (way, nodes) = ("key-on-both-masters", vec![source, target]);
                    report.missed(Invariant::OneCopyOfEachKey, way, world.now(), nodes);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
