//! Lists the failures of a whole run, with the step of detection that each one reached.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::causes::{NoReplyCause, ReplyWait, is_impairment, is_repair, silent_since};
use crate::trace::shard::QuorumCount;
use crate::trace::shard::cursor::{PfailFlag, SeriesKey, TraceCursor};
use crate::trace::{EventKind, Trace, TraceEvent};
use sim_core::{NodeIx, Span, Time, majority};
use sim_engine::{Fault, NodeNo, UnresponsiveMaster};
use sim_node::{ManualFailoverKind, NodeRole, Notice, PfailReason, PromotionBasis};

#[derive(Debug, Default)]
pub(in crate::trace) struct FailureHistory {
    /// The episodes, in the order in which they began.
    pub(in crate::trace) episodes: Vec<FailureEpisode>,
    pub(in crate::trace) failovers: Vec<Failover>,
    pub(in crate::trace) silent_masters: Vec<UnresponsiveMaster>,
}

/// A period in which a node was down, cut off from a quorum, or flagged. Events are identified by
/// their indices. Flags that are set after the node has returned still belong to the episode.
#[derive(Debug, Clone)]
pub(in crate::trace) struct FailureEpisode {
    pub(in crate::trace) node: NodeNo,
    pub(in crate::trace) id: NodeIx,
    pub(in crate::trace) had_slots: bool,
    pub(in crate::trace) cause: Option<NoReplyCause>,
    pub(in crate::trace) start: usize,
    /// The time at which replies stopped. If `start` is a PFAIL event, this is at least a node
    /// timeout earlier.
    pub(in crate::trace) from: Time,
    /// The event with which the node could reply again, or lost its last flag, and its time.
    pub(in crate::trace) end: Option<(usize, Time)>,
    /// The PFAIL events before `failure`.
    pub(in crate::trace) pfail_events: Vec<usize>,
    /// The most masters that flagged the node at once.
    pub(in crate::trace) peak_flags: QuorumCount,
    /// The first FAIL event.
    pub(in crate::trace) fail_event: Option<usize>,
    /// True if only flags show the failure, because the node was running and connected to a quorum.
    pub(in crate::trace) is_suspected_only: bool,
}

#[derive(Debug, Clone, Copy)]
pub(in crate::trace) struct Failover {
    /// The index of the promotion.
    pub(in crate::trace) event: usize,
    pub(in crate::trace) at: Time,
    pub(in crate::trace) kind: FailoverKind,
    pub(in crate::trace) winner: NodeNo,
    pub(in crate::trace) master: Option<NodeNo>,
    /// True if the winner had marked the master as FAIL, although it was running.
    pub(in crate::trace) was_master_alive: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::trace) enum FailoverKind {
    Automatic,
    Manual(ManualFailoverKind),
    Takeover,
    /// A real server does not report why it holds an election.
    Unknown,
}

impl FailureEpisode {
    /// Returns the length of the episode, ignoring any time after `until`.
    pub(in crate::trace) fn length(&self, until: Time) -> Span {
        self.end.map_or(until, |(_, to)| to.min(until)).since(self.from)
    }

    /// Returns true if the node is still silent or flagged at the time of the ledger.
    pub(in crate::trace) fn is_ongoing(&self, cursor: &TraceCursor<'_>) -> bool {
        let has_ended =
            self.end.is_some_and(|(event, to)| event < cursor.position() && to <= cursor.now);
        !has_ended || cursor.is_flagged(self.id)
    }

    /// Returns the event before which a failover was last possible: the node's return, or the end
    /// of a replica's FAIL flag if that comes later. The result is at most `end`.
    pub(in crate::trace) fn deadline(&self, trace: &Trace<'_>, end: usize) -> usize {
        let returned = self.end.map_or(end, |(event, _)| event);
        let failure = self.fail_event.unwrap_or(self.start);
        let mut cursor = TraceCursor::before(trace, failure);
        for (index, event) in trace.events[..end].iter().enumerate().skip(failure) {
            if let EventKind::Notice(node, Notice::FailCleared(about)) = event.kind
                && about == self.id
            {
                cursor.apply_until(index);
                if cursor.replicates(node, about) {
                    return index;
                }
            }
        }
        returned.max(failure + 1).min(end)
    }

    /// Returns the start, the PFAIL flags and the end, as far as they precede event `end`.
    pub(in crate::trace) fn evidence(&self, end: usize) -> Vec<usize> {
        let mut events = vec![self.start];
        events.extend(self.end.map(|(event, _)| event));
        events.extend(&self.pfail_events);
        events.retain(|&event| event < end);
        events
    }

    /// Returns a key by which episodes that came closer to a failover sort later.
    pub(in crate::trace) fn progress_rank(&self) -> (bool, usize, bool, bool) {
        (
            self.fail_event.is_some(),
            self.peak_flags.count,
            !self.is_suspected_only,
            !self.pfail_events.is_empty(),
        )
    }
}

struct FailureScanner<'s> {
    cursor: TraceCursor<'s>,
    failures: FailureHistory,
    /// The index of the latest episode of each ID.
    latest: BTreeMap<NodeIx, usize>,
    /// The nodes that are cut off from a majority of the masters.
    cut_off: BTreeSet<NodeNo>,
    /// For a replica that has marked its running master as FAIL, the start of the silence.
    silence_starts: BTreeMap<NodeNo, Time>,
    /// The last time at which each node gave up slots in its own view.
    slots_released_at: BTreeMap<NodeNo, Time>,
    elections: BTreeMap<NodeNo, ElectionTriggers>,
    /// The time at which each node last became a master without votes.
    takeovers: BTreeMap<NodeNo, Time>,
}

/// The reasons for the elections of one replica.
#[derive(Default)]
struct ElectionTriggers {
    request: Option<ManualFailoverKind>,
    is_next_manual: bool,
    /// The request behind the latest election, unless that was automatic.
    latest: Option<ManualFailoverKind>,
}

impl FailureHistory {
    pub(in crate::trace) fn of(trace: &Trace<'_>) -> FailureHistory {
        let mut scanner = FailureScanner {
            cursor: TraceCursor::new(trace),
            failures: FailureHistory::default(),
            latest: BTreeMap::new(),
            cut_off: BTreeSet::new(),
            silence_starts: BTreeMap::new(),
            slots_released_at: BTreeMap::new(),
            elections: BTreeMap::new(),
            takeovers: BTreeMap::new(),
        };
        for (index, event) in trace.events.iter().enumerate() {
            let old_id = event.kind.node().and_then(|node| scanner.cursor.view.node(node).id());
            scanner.cursor.apply_until(index + 1);
            scanner.record(index, event, old_id);
        }
        scanner.failures
    }

    /// Returns the episodes of an ID that began before an event.
    pub(in crate::trace) fn episodes_of(
        &self,
        id: NodeIx,
        end: usize,
    ) -> impl DoubleEndedIterator<Item = &FailureEpisode> {
        self.episodes.iter().filter(move |episode| episode.id == id && episode.start < end)
    }
}

impl FailureScanner<'_> {
    /// Processes an event that the ledger has just applied. `old_id` is the ID of its node before.
    fn record(&mut self, index: usize, event: &TraceEvent, old_id: Option<NodeIx>) {
        match event.kind {
            EventKind::Started(..)
            | EventKind::Crashed(_)
            | EventKind::Exited(..)
            | EventKind::Notice(_, Notice::OwnId(_) | Notice::Task(..)) => {
                self.check_process(index, old_id)
            }
            EventKind::Fault(Fault::Pause(node) | Fault::Resume(node)) => {
                self.check_process(index, self.cursor.view.node(node).id());
            }
            EventKind::Notice(_, Notice::DebugSleep(span)) => {
                self.check_process(index, old_id);
                if let Some(episode) = old_id.and_then(|id| self.episode(id))
                    && episode.start == index
                {
                    episode.end = Some((index, event.at + span));
                }
            }
            EventKind::Fault(
                Fault::Partition(_) | Fault::Cut(_) | Fault::Mend(_) | Fault::Heal,
            ) => {
                self.check_paths(index);
            }
            EventKind::Notice(node, notice) => self.record_decision(index, node, notice),
            _ => {}
        }
    }

    fn record_decision(&mut self, index: usize, node: NodeNo, notice: Notice) {
        match notice {
            Notice::Pfail { peer, reason: reason @ PfailReason::PingTimeout { .. } } => {
                self.record_suspicion(index, node, peer, silent_since(self.cursor.now, reason));
            }
            Notice::Fail { peer, .. } => {
                if let Some(episode) = self.episode(peer) {
                    episode.fail_event.get_or_insert(index);
                }
                self.mark_replaced_unused(peer);
                if self.cursor.replicates(node, peer) {
                    self.silence_starts.remove(&node);
                    self.silence_starts
                        .extend(self.start_of_silence(node, peer).map(|at| (node, at)));
                }
            }
            Notice::PfailCleared(peer) | Notice::FailCleared(peer) => {
                let is_open = |episode: &mut FailureEpisode| {
                    episode.is_suspected_only && episode.end.is_none()
                };
                if self.episode(peer).is_some_and(is_open) && !self.cursor.is_flagged(peer) {
                    self.close_episode(index, peer);
                }
            }
            Notice::ManualFailover(kind) => {
                self.elections.entry(node).or_default().request = Some(kind);
            }
            Notice::ManualElection => self.elections.entry(node).or_default().is_next_manual = true,
            Notice::Election { .. } => {
                let elections = self.elections.entry(node).or_default();
                elections.latest = elections.request.filter(|_| elections.is_next_manual);
                elections.is_next_manual = false;
            }
            Notice::Promoted { old_master, basis, .. } => {
                self.record_failover(index, node, old_master, basis)
            }
            Notice::Slots { from: Some(from), .. }
                if self.cursor.view.named(from) == Some(node) =>
            {
                self.slots_released_at.insert(node, self.cursor.now);
                for master in &mut self.failures.silent_masters {
                    if master.node == node {
                        master.to.get_or_insert(self.cursor.now);
                    }
                }
            }
            _ => {}
        }
    }

    fn episode(&mut self, id: NodeIx) -> Option<&mut FailureEpisode> {
        self.failures.episodes.get_mut(*self.latest.get(&id)?)
    }

    /// Opens or closes the episode of an ID, after an event that may have silenced or restored it.
    fn check_process(&mut self, index: usize, id: Option<NodeIx>) {
        let Some(id) = id else { return };
        let is_cut_off =
            self.cursor.view.named(id).is_some_and(|node| self.cut_off.contains(&node));
        let cause =
            self.cursor.process_down_cause(id).or(is_cut_off.then_some(NoReplyCause::CutOff));

        let open = self.episode(id).filter(|episode| episode.end.is_none());
        let is_certain = open.as_ref().is_some_and(|episode| !episode.is_suspected_only);
        if is_certain == cause.is_some() {
            return;
        }
        // A crash or a partition ends an episode that consisted only of flags.
        if open.is_some() {
            self.close_episode(index, id);
        }
        if cause.is_some() {
            self.open_episode(index, id, cause, None);
        }
    }

    fn check_paths(&mut self, index: usize) {
        let views = self.cursor.view.nodes();
        let masters = views.filter(|(_, view)| view.id().is_some_and(|id| view.owns_slots(id)));
        let masters = Vec::from_iter(masters.map(|(node, _)| node));

        for node in self.cursor.trace.plan.roster.members() {
            let lost = masters
                .iter()
                .filter(|&&master| !self.cursor.is_connected(node.into(), master.into()));
            let has_changed = if lost.count() >= majority(masters.len()) {
                self.cut_off.insert(node)
            } else {
                self.cut_off.remove(&node)
            };
            if has_changed {
                self.check_process(index, self.cursor.view.node(node).id());
            }
        }
    }

    /// Opens an episode. `flagged_since` is set if it starts with a flag.
    fn open_episode(
        &mut self,
        start: usize,
        id: NodeIx,
        cause: Option<NoReplyCause>,
        flagged_since: Option<Time>,
    ) {
        let Some(node) = self.cursor.trace.node(id) else { return };
        let view = &self.cursor.view;
        // A node that has a new ID no longer knows the slots of its old one.
        let had_slots = match view.named(id) {
            Some(node) => view.node(node).owns_slots(id),
            None => view.nodes().any(|(_, view)| view.owns_slots(id)),
        };
        let earlier_failure = self.episode(id).and_then(|episode| episode.fail_event);

        self.latest.insert(id, self.failures.episodes.len());
        self.failures.episodes.push(FailureEpisode {
            node,
            id,
            had_slots,
            cause,
            start,
            from: flagged_since.unwrap_or(self.cursor.now),
            end: None,
            pfail_events: Vec::new(),
            peak_flags: QuorumCount::default(),
            fail_event: earlier_failure.filter(|_| self.cursor.is_marked_fail(id)),
            is_suspected_only: flagged_since.is_some(),
        });
    }

    fn close_episode(&mut self, index: usize, id: NodeIx) {
        let now = self.cursor.now;
        if let Some(episode) = self.episode(id) {
            episode.end = Some((index, now));
        }
    }

    fn record_suspicion(&mut self, index: usize, node: NodeNo, about: NodeIx, since: Time) {
        // A ping that was lost before the node returned can still time out afterwards.
        let is_part_of_latest = self.episode(about).is_some_and(|episode| {
            episode.end.is_none_or(|(_, to)| since <= to && !episode.is_suspected_only)
        });
        if !is_part_of_latest {
            let from = self.time_of_fault(node, about, since);
            self.open_episode(index, about, self.cursor.fault_between(node, about), Some(from));
        }

        let Some(&latest) = self.latest.get(&about) else { return };
        let episode = &mut self.failures.episodes[latest];
        if episode.fail_event.is_none() {
            episode.pfail_events.push(index);
            episode.peak_flags = episode.peak_flags.max(self.cursor.count_pfail_flags(about, node));
        }
    }

    /// Returns the time from which a quorum got no replies from a master that was running.
    fn start_of_silence(&self, replica: NodeNo, master: NodeIx) -> Option<Time> {
        let cursor = &self.cursor;
        let node = cursor.responsive_node(master)?;

        // A replica that has taken over counts towards the quorum only from then on.
        let mut timeouts = Vec::new();
        for (observer, PfailFlag { since, .. }) in cursor.pfail_flags_on(master) {
            let takeover = self.takeovers.get(&observer).filter(|&&at| at > since);
            timeouts.push((takeover.copied().unwrap_or(since), takeover.is_some()));
        }
        timeouts.sort_unstable();

        // Reports outlive the flags behind them, so a quorum need not have had its flags at once.
        let since = match timeouts.get(cursor.count_pfail_flags(master, replica).quorum() - 1) {
            // The master was never missed by a majority of the elected masters.
            Some((_, true)) => return None,
            Some(&(since, false)) => since,
            None => match cursor.last(SeriesKey::PfailsOn(master))? {
                &TraceEvent {
                    at,
                    kind: EventKind::Notice(_, Notice::Pfail { reason, .. }),
                    ..
                } => silent_since(at, reason),
                _ => return None,
            },
        };
        // The record of service already has the time for which a process was down.
        let was_down = [SeriesKey::StartsAndResumes(node), SeriesKey::Sleeps(node)]
            .into_iter()
            .any(|series| cursor.happened_since(series, since));
        if was_down {
            return None;
        }

        Some(self.time_of_fault(replica, master, since))
    }

    /// Returns the time of the last fault on `peer` within one node timeout before `since`, the time
    /// of an unanswered ping from `node`. Returns `since` if there is no such fault. An impairment
    /// counts only if it explains a timeout.
    fn time_of_fault(&self, node: NodeNo, peer: NodeIx, since: Time) -> Time {
        let TraceCursor { trace, view, .. } = &self.cursor;
        let timeout = view.node(node).node_timeout().span();
        let (disturbances, _) = self.cursor.split_series(SeriesKey::Faults);
        let earlier = disturbances.iter().rev().map(|&event| &trace.events[event]);
        let recent = earlier.take_while(|event| event.at + timeout >= since);

        let fault = recent.filter(|event| event.at <= since).find(|event| match &event.kind {
            EventKind::Fault(Fault::Partition(_)) => true,
            EventKind::Fault(fault) => {
                !is_repair(fault)
                    && !is_impairment(fault)
                    && trace.node(peer).is_some_and(|peer| fault.nodes().contains(&peer))
            }
            _ => false,
        });

        let observers =
            self.cursor.pfail_flags_on(peer).map(|(observer, _)| observer).chain([node]);
        let impaired = observers.filter_map(|observer| self.start_of_impairment(observer, peer));
        let impaired = impaired.filter(|&from| from <= since && from + timeout >= since);
        impaired.chain(fault.map(|event| event.at)).max().unwrap_or(since)
    }

    /// Returns the time from which a fault on `peer` or its links has made its replies to `node` late.
    fn start_of_impairment(&self, node: NodeNo, peer: NodeIx) -> Option<Time> {
        let trace = self.cursor.trace;
        let wait = self.cursor.reply_wait(node, peer)?;
        let found = ReplyWait { active_after: wait.since, ..wait }.impairment(trace)?;
        match &trace.events[found.event?].kind {
            EventKind::Fault(fault) if fault.nodes().contains(&wait.peer) => Some(found.from),
            _ => None,
        }
    }

    fn record_failover(&mut self, event: usize, winner: NodeNo, id: NodeIx, by: PromotionBasis) {
        let cursor = &self.cursor;
        let kind = match self.elections.get(&winner).and_then(|elections| elections.latest) {
            _ if by == PromotionBasis::Takeover => FailoverKind::Takeover,
            _ if cursor.trace.is_real() => FailoverKind::Unknown,
            Some(request) => FailoverKind::Manual(request),
            None => FailoverKind::Automatic,
        };
        if kind == FailoverKind::Takeover {
            self.takeovers.insert(winner, cursor.now);
        }

        let live_master =
            cursor.responsive_node(id).filter(|_| cursor.view.node(winner).marks_failed(id));
        self.failures.failovers.push(Failover {
            event,
            at: cursor.now,
            kind,
            winner,
            master: cursor.trace.node(id),
            was_master_alive: live_master.is_some(),
        });

        // A master that loads its data still refuses the clients that stay with it.
        if cursor.process_down_cause(id) == Some(NoReplyCause::Loading) {
            return self.mark_master_unused(id, cursor.now);
        }
        if live_master.is_none() {
            return;
        }
        if let Some(&from) = self.silence_starts.get(&winner) {
            self.mark_master_unused(id, from);
        } else if !self.takeovers.is_empty() {
            self.mark_master_unused(id, cursor.now);
        }
    }

    /// Handles a FAIL flag for a master that may have been replaced without one, by a command.
    fn mark_replaced_unused(&mut self, id: NodeIx) {
        let Some((_, promoted)) = self.cursor.successor(id) else { return };
        self.mark_master_unused(id, promoted);

        // A slow master can learn of its successor before the others have timed out on it.
        let Some(node) = self.cursor.responsive_node(id) else { return };
        let Some(&given_up) = self.slots_released_at.get(&node) else { return };
        let was_silent = self.episode(id).is_some_and(|episode| episode.from < given_up);
        let masters = &mut self.failures.silent_masters;
        let is_known = masters
            .iter()
            .any(|master| master.node == node && master.to.is_none_or(|to| to >= promoted));
        if was_silent && promoted < given_up && !is_known {
            masters.push(UnresponsiveMaster { node, from: promoted, to: Some(given_up) });
        }
    }

    /// Records that the majority side has not used a master since `from`, if it still claims slots.
    fn mark_master_unused(&mut self, id: NodeIx, from: Time) {
        let is_up =
            matches!(self.cursor.process_down_cause(id), None | Some(NoReplyCause::Loading));
        let Some(node) = self.cursor.view.named(id).filter(|_| is_up) else { return };
        let view = self.cursor.view.node(node);
        let masters = &mut self.failures.silent_masters;
        let is_known = masters.iter().any(|master| master.node == node && master.to.is_none());
        if !is_known && view.role() == NodeRole::Master && view.owns_slots(id) {
            masters.push(UnresponsiveMaster { node, from, to: None });
        }
    }
}
