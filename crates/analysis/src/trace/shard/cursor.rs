//! The state of a recorded run at one time, with an index of its earlier and later decisions.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::causes::{QUEUED_FSYNCS, silent_since};
use crate::trace::quorum::Quorum;
use crate::trace::shard::{CurrentPhase, PhaseKind, QuorumCount};
use crate::trace::{EventKind, Trace, TraceEvent};
use sim_core::{Millis, NodeIx, Slot, Span, Time, Timing};
use sim_engine::{Fault, NodeNo, Paths, View};
use sim_node::config::Mode;
use sim_node::{AdminCommand, DataTask, Notice, TaskStage};

/// The time that a node may need to act on a deadline: a few cron runs and a save of nodes.conf.
pub(super) const CRON_SLACK: Span = Span::millis(300);

/// A series of related events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SeriesKey {
    /// Faults, and the starts and exits of processes.
    Faults,
    /// The steps of a replica's elections, and the starts of its process, which reset them.
    Elections(NodeNo),
    /// The votes that a replica receives.
    Votes(NodeNo),
    /// The promotions that replace a master.
    Replacements(NodeIx),
    /// A node is promoted, or gains slots in another way.
    SlotGains(NodeNo),
    /// A node's clock is stepped, or its rate changes.
    ClockChanges(NodeNo),
    DiskSpeeds(NodeNo),
    Sleeps(NodeNo),
    /// A node is paused, resumed or stopped.
    Signals(NodeNo),
    /// A node's process starts, or finishes loading.
    Starts(NodeNo),
    /// A node's process starts, is resumed, or finishes a long save or load.
    StartsAndResumes(NodeNo),
    /// Any node flags this one as PFAIL.
    PfailsOn(NodeIx),
    /// A node flags any peer as PFAIL.
    PfailsBy(NodeNo),
    /// Any node marks this one as FAIL.
    FailsOn(NodeIx),
    /// Any node finds another ID at the address of this one.
    LostAddresses(NodeIx),
    /// A node starts to import a slot.
    Imports(NodeNo, Slot),
    /// The vote requests of all replicas in one epoch.
    VoteRequests(u64),
    /// The first node marks the second as FAIL.
    Failures(NodeNo, NodeIx),
    /// The first node clears FAIL for the second, or reassigns its slots.
    Recoveries(NodeNo, NodeIx),
}

/// A PFAIL flag that a node has set and not cleared. It may have become FAIL since.
#[derive(Debug, Clone, Copy)]
pub(super) struct PfailFlag {
    /// The time from which the node got no reply.
    pub(super) since: Time,
    /// True if the peer was neither down nor cut off.
    pub(super) was_reachable: bool,
}

pub(in crate::trace) struct TraceCursor<'s> {
    pub(in crate::trace) trace: &'s Trace<'s>,
    pub(super) now: Time,
    pub(in crate::trace) view: View,
    pub(super) paths: Paths,
    /// The timeouts by the flagged node, and then by the node that has the flag.
    pfail_flags: BTreeMap<NodeIx, BTreeMap<NodeNo, PfailFlag>>,
    /// The nodes whose flags count towards the quorum.
    reporters: BTreeSet<NodeNo>,
    /// The number of events that have been applied.
    applied: usize,
    index: BTreeMap<SeriesKey, Vec<usize>>,
    /// False if each series ends at the cursor, as if the run had not gone on.
    pub(super) has_hindsight: bool,
}

impl<'s> TraceCursor<'s> {
    pub(in crate::trace) fn new(trace: &'s Trace<'s>) -> TraceCursor<'s> {
        let mut index: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (position, event) in trace.events.iter().enumerate() {
            for series in series_of(&event.kind) {
                // A node that has yet to load or save its data is not back.
                if let SeriesKey::StartsAndResumes(node) = series
                    && trace.tasks.silencing(node, position + 1).is_some()
                {
                    continue;
                }
                index.entry(series).or_default().push(position);
            }
            if let EventKind::Notice(node, Notice::Slots { to: Some(owner), .. }) = event.kind
                && trace.node(owner) == Some(node)
                && !event.is_loaded_state
            {
                index.entry(SeriesKey::SlotGains(node)).or_default().push(position);
            }
        }
        TraceCursor::with_index(trace, index)
    }

    /// Returns a cursor whose findings depend on no later event.
    pub(in crate::trace) fn without_hindsight(trace: &'s Trace<'s>) -> TraceCursor<'s> {
        TraceCursor { has_hindsight: false, ..TraceCursor::new(trace) }
    }

    /// Moves back to the start of the run.
    pub(in crate::trace) fn rewind(&mut self) {
        *self = TraceCursor::with_index(self.trace, std::mem::take(&mut self.index));
    }

    fn with_index(trace: &'s Trace<'s>, index: BTreeMap<SeriesKey, Vec<usize>>) -> TraceCursor<'s> {
        let mut pfail_flags: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        let mut reporters = BTreeSet::new();
        for (node, view) in trace.initial_view().nodes() {
            for peer in view.known().filter(|&peer| view.suspects(peer)) {
                let flag = PfailFlag { since: Time::ZERO, was_reachable: false };
                pfail_flags.entry(peer).or_default().insert(node, flag);
            }
            if Quorum::counts_flags_of(view) {
                reporters.insert(node);
            }
        }

        let view = trace.initial_view().clone();
        let paths = Paths::new(trace.plan.nodes.len() as u32);
        TraceCursor {
            trace,
            now: Time::ZERO,
            view,
            paths,
            pfail_flags,
            reporters,
            applied: 0,
            index,
            has_hindsight: true,
        }
    }

    /// Returns the state just before an event, or at the end of the run if there is no such event.
    pub(in crate::trace) fn before(trace: &'s Trace<'s>, event: usize) -> TraceCursor<'s> {
        let mut cursor = TraceCursor::new(trace);
        cursor.stop_before(event);
        cursor
    }

    /// Like [`TraceCursor::before`], but a node that has not read its nodes.conf yet is still down. It
    /// then has the role and the slots that it had last, instead of none.
    pub(in crate::trace) fn without_unfinished_starts(
        trace: &'s Trace<'s>,
        end: usize,
    ) -> TraceCursor<'s> {
        let mut starts = BTreeMap::new();
        for (position, event) in trace.events[..end].iter().enumerate() {
            if let EventKind::Started(node, Mode::Cluster) = event.kind {
                starts.insert(node, position);
            } else if let Some(node) = event.kind.node() {
                starts.remove(&node);
            }
        }

        let mut cursor = TraceCursor::new(trace);
        for start in BTreeSet::from_iter(starts.into_values()) {
            cursor.apply_until(start);
            cursor.applied += 1;
        }
        cursor.stop_before(end);
        cursor
    }

    fn stop_before(&mut self, event: usize) {
        self.apply_until(event);
        // A wait that ends with the event is still in progress an instant earlier.
        let at = self.trace.events.get(event).map_or(self.trace.ended_at, |event| event.at);
        self.now = self.now.max(Time(at.0.saturating_sub(1)));
    }

    /// Moves forward to the state after all events up to `now`.
    pub(in crate::trace) fn seek(&mut self, now: Time) {
        self.apply_until(self.trace.events.partition_point(|event| event.at <= now));
        self.now = now;
    }

    /// Moves forward to the state after the events before `end`.
    pub(in crate::trace) fn apply_until(&mut self, end: usize) {
        while self.applied < end {
            let event = &self.trace.events[self.applied];
            self.applied += 1;
            self.now = event.at;
            event.kind.apply_except_reports(&mut self.view);
            match event.kind {
                EventKind::Fault(ref fault) => fault.change_paths(&mut self.paths),
                EventKind::Notice(node, notice) => self.track_flags(node, notice),
                EventKind::Started(node, _) => {
                    for flags in self.pfail_flags.values_mut() {
                        flags.remove(&node);
                    }
                }
                _ => {}
            }
        }
    }

    fn track_flags(&mut self, node: NodeNo, notice: Notice) {
        match notice {
            Notice::Pfail { peer: about, reason } => {
                let since = silent_since(self.now, reason);
                let was_reachable = self.definite_no_reply_cause(node, about).is_none();
                self.pfail_flags
                    .entry(about)
                    .or_default()
                    .insert(node, PfailFlag { since, was_reachable });
            }
            Notice::PfailCleared(about) | Notice::FailCleared(about) | Notice::Forgotten(about) => {
                self.pfail_flags.entry(about).or_default().remove(&node);
            }
            Notice::Role { node: peer, .. } if self.view.node(node).id() != Some(peer) => {}
            Notice::Slots { from, to, .. } if ![from, to].contains(&self.view.node(node).id()) => {}
            Notice::Role { .. } | Notice::Slots { .. } | Notice::Settings(_) => {
                if Quorum::counts_flags_of(self.view.node(node)) {
                    self.reporters.insert(node);
                } else {
                    self.reporters.remove(&node);
                }
            }
            _ => {}
        }
    }

    pub(in crate::trace) fn now(&self) -> Time {
        self.now
    }

    /// Returns the index of the next event.
    pub(in crate::trace) fn position(&self) -> usize {
        self.applied
    }

    pub(super) fn pfail_flag(&self, node: NodeNo, peer: NodeIx) -> Option<PfailFlag> {
        self.pfail_flags.get(&peer)?.get(&node).copied()
    }

    /// Returns true if the flags of a node count towards the quorum.
    pub(super) fn is_reporter(&self, node: NodeNo) -> bool {
        self.reporters.contains(&node) && self.view.node(node).is_responsive()
    }

    /// Returns the responsive masters that have timed out on a node.
    pub(super) fn pfail_flags_on(&self, id: NodeIx) -> impl Iterator<Item = (NodeNo, PfailFlag)> {
        let all = self.pfail_flags.get(&id).into_iter().flatten();
        all.map(|(&node, &flag)| (node, flag)).filter(|&(node, _)| self.is_reporter(node))
    }

    /// Counts the masters that have timed out on a node, out of those that `observer` knows.
    pub(in crate::trace) fn count_pfail_flags(&self, id: NodeIx, observer: NodeNo) -> QuorumCount {
        let masters = self.view.node(observer).voters().len();
        QuorumCount { count: self.pfail_flags_on(id).count(), masters }
    }

    /// Returns the quorum that `node` applies, which an injected defect can lower.
    pub(super) fn quorum_for(&self, node: NodeNo, masters: usize) -> usize {
        let defects = self.trace.plan.nodes[node.index()].config.defects;
        Quorum::size_for(masters as u32, defects) as usize
    }

    pub(super) fn is_quorum_for(&self, node: NodeNo, count: QuorumCount) -> bool {
        count.count >= self.quorum_for(node, count.masters)
    }

    /// Returns true if a responsive node marks this one as FAIL.
    pub(in crate::trace) fn is_marked_fail(&self, id: NodeIx) -> bool {
        self.view.nodes().any(|(_, view)| view.is_responsive() && view.marks_failed(id))
    }

    /// Returns true if a responsive node has a PFAIL or FAIL flag for this one.
    pub(in crate::trace) fn is_flagged(&self, id: NodeIx) -> bool {
        let mut observers = self.pfail_flags.get(&id).into_iter().flat_map(BTreeMap::keys);
        observers.any(|&node| self.view.node(node).is_responsive()) || self.is_marked_fail(id)
    }

    /// Returns the time of the next event that can change what `node` waits for, or else `end`.
    pub(in crate::trace) fn next_change(
        &self,
        node: Option<NodeNo>,
        master: Option<NodeIx>,
        end: Time,
    ) -> Time {
        let mut upcoming =
            self.trace.events[self.applied..].iter().take_while(|event| event.at < end);
        let next = upcoming.find(|event| match event.kind {
            _ if event.kind.is_about_report() => false,
            EventKind::Notice(observer, _) if Some(observer) == node => true,
            EventKind::Notice(
                observer,
                Notice::Pfail { peer, .. }
                | Notice::Fail { peer, .. }
                | Notice::PfailCleared(peer)
                | Notice::FailCleared(peer),
            ) => {
                Some(peer) == master
                    || master.is_some_and(|master| self.replicates(observer, master))
            }
            EventKind::Notice(observer, Notice::Role { node: of, .. }) => {
                self.view.node(observer).id() == Some(of)
            }
            EventKind::Notice(
                _,
                Notice::Settings(_) | Notice::DebugSleep(_) | Notice::Stalled(_) | Notice::Task(..),
            ) => true,
            EventKind::Notice(
                _,
                Notice::Vote { .. }
                | Notice::VoteReceived { .. }
                | Notice::VoteRefused { .. }
                | Notice::State { .. },
            ) => false,
            _ => event.is_significant(),
        });
        next.map_or(end, |event| event.at)
    }

    /// Returns the indices of all events of a series.
    pub(super) fn series(&self, series: SeriesKey) -> &[usize] {
        let events = self.index.get(&series).map_or(&[][..], Vec::as_slice);
        if self.has_hindsight {
            return events;
        }
        &events[..events.partition_point(|&event| event < self.applied)]
    }

    /// Returns the indices of the events of a series up to now, and those of the later ones.
    pub(super) fn split_series(&self, series: SeriesKey) -> (&[usize], &[usize]) {
        let events = self.series(series);
        events.split_at(events.partition_point(|&event| event < self.applied))
    }

    pub(super) fn last(&self, series: SeriesKey) -> Option<&'s TraceEvent> {
        self.split_series(series).0.last().map(|&event| &self.trace.events[event])
    }

    pub(super) fn next(&self, series: SeriesKey) -> Option<&'s TraceEvent> {
        self.split_series(series).1.first().map(|&event| &self.trace.events[event])
    }

    /// Returns the time of the last event of a series, or the start of the run.
    pub(super) fn last_time(&self, series: SeriesKey) -> Time {
        self.last(series).map_or(Time::ZERO, |event| event.at)
    }

    pub(super) fn happened_since(&self, series: SeriesKey, since: Time) -> bool {
        self.last(series).is_some_and(|event| event.at >= since)
    }

    /// Returns the time that a node may need to act on a deadline.
    pub(super) fn slack(&self, node: NodeNo) -> Span {
        // A few saves may be queued behind each other.
        CRON_SLACK + self.slow_fsync(node).times(QUEUED_FSYNCS)
    }

    /// Returns the duration of `fsync` on a disk that a fault has slowed down, or else zero.
    fn slow_fsync(&self, node: NodeNo) -> Span {
        match self.last(SeriesKey::DiskSpeeds(node)).map(|event| &event.kind) {
            Some(&EventKind::Fault(Fault::SlowDisk(_, latency))) => latency,
            _ => Span::ZERO,
        }
    }

    /// Returns true if a timer that is running now may have started before the clock was set back.
    pub(super) fn is_clock_set_back(&self, node: NodeNo) -> bool {
        let (changes, _) = self.split_series(SeriesKey::ClockChanges(node));
        let longest_timer = self.view.node(node).timing().election_retry().span();
        let mut drift = 0;
        let mut offset = 0;
        for event in changes.iter().map(|&event| &self.trace.events[event]) {
            let before = offset;
            match event.kind {
                EventKind::Fault(Fault::Drift(_, rate)) => drift = rate,
                EventKind::Fault(Fault::ClockJump(_, by)) => offset += by,
                EventKind::Fault(Fault::Clock(_, to)) => offset = to,
                _ => {}
            }
            if offset < before
                && self.now < event.at + Span(before.abs_diff(offset)) + longest_timer
            {
                return true;
            }
        }
        drift < 0
    }

    /// Returns a wait that the protocol ends by `until`. After that time, it explains nothing.
    pub(super) fn phase_until(&self, kind: PhaseKind, node: NodeNo, until: Time) -> CurrentPhase {
        if self.now < until {
            return CurrentPhase { until, ..kind.into() };
        }
        self.explain_overdue(node)
    }

    /// Explains the state of a node that has missed a deadline of the protocol.
    pub(super) fn explain_overdue(&self, node: NodeNo) -> CurrentPhase {
        if self.is_clock_set_back(node) {
            return PhaseKind::ClockSetBack { node }.into();
        }
        PhaseKind::Unexplained.into()
    }

    /// Bounds a wait for heartbeats. Since `since` or the last fault, a few node timeouts are enough
    /// to replace a stuck link, flag a peer and gossip about it.
    pub(super) fn heartbeat_phase(
        &self,
        kind: PhaseKind,
        node: NodeNo,
        since: Time,
    ) -> CurrentPhase {
        let start = since.max(self.last_time(SeriesKey::Faults));
        let timeouts = self.view.node(node).node_timeout().times(3).span();
        self.phase_until(kind, node, start + timeouts + Span::secs(1))
    }

    /// Returns true if a slightly lower node timeout would shorten one of a node's timers.
    pub(super) fn scales_with_timeout(&self, node: NodeNo, timer: fn(Timing) -> Millis) -> bool {
        let settings = self.view.node(node).settings();
        let lower = Timing::new(settings.version, Millis(settings.node_timeout.0 * 9 / 10));
        timer(lower) < timer(settings.timing)
    }
}

fn series_of(kind: &EventKind) -> Vec<SeriesKey> {
    match *kind {
        EventKind::Started(node, _) => {
            vec![
                SeriesKey::Faults,
                SeriesKey::Elections(node),
                SeriesKey::Starts(node),
                SeriesKey::StartsAndResumes(node),
            ]
        }
        EventKind::Crashed(node) | EventKind::Exited(node, _) => {
            vec![SeriesKey::Faults, SeriesKey::Signals(node)]
        }
        EventKind::Fault(ref fault) => [vec![SeriesKey::Faults], series_of_fault(fault)].concat(),
        EventKind::Notice(node, notice) => series_of_notice(node, notice),
        _ => Vec::new(),
    }
}

fn series_of_fault(fault: &Fault) -> Vec<SeriesKey> {
    match *fault {
        Fault::Clock(node, _) | Fault::ClockJump(node, _) | Fault::Drift(node, _) => {
            vec![SeriesKey::ClockChanges(node)]
        }
        Fault::SlowDisk(node, _) => vec![SeriesKey::DiskSpeeds(node)],
        Fault::Pause(node) => vec![SeriesKey::Signals(node)],
        Fault::Resume(node) => vec![SeriesKey::Signals(node), SeriesKey::StartsAndResumes(node)],
        _ => Vec::new(),
    }
}

fn series_of_notice(node: NodeNo, notice: Notice) -> Vec<SeriesKey> {
    match notice {
        Notice::Election { epoch, .. } => {
            vec![SeriesKey::Elections(node), SeriesKey::VoteRequests(epoch.0)]
        }
        Notice::ElectionScheduled { .. } | Notice::DataTooOld { .. } => {
            vec![SeriesKey::Elections(node)]
        }
        Notice::VoteReceived { .. } => vec![SeriesKey::Votes(node)],
        Notice::Promoted { old_master, .. } => {
            vec![
                SeriesKey::Elections(node),
                SeriesKey::Replacements(old_master),
                SeriesKey::SlotGains(node),
            ]
        }
        Notice::DebugSleep(_) => vec![SeriesKey::Faults, SeriesKey::Sleeps(node)],
        Notice::Stalled(_) => vec![SeriesKey::Faults],
        Notice::Task(_, TaskStage::Finished) => {
            vec![SeriesKey::Faults, SeriesKey::StartsAndResumes(node)]
        }
        Notice::Task(DataTask::Save | DataTask::FinalSave | DataTask::Flush, _) => {
            vec![SeriesKey::Faults]
        }
        Notice::Serving => vec![SeriesKey::Starts(node)],
        Notice::Pfail { peer, .. } => vec![SeriesKey::PfailsOn(peer), SeriesKey::PfailsBy(node)],
        Notice::Fail { peer, .. } => {
            vec![SeriesKey::Failures(node, peer), SeriesKey::FailsOn(peer)]
        }
        Notice::FailCleared(peer) | Notice::Slots { from: Some(peer), .. } => {
            vec![SeriesKey::Recoveries(node, peer)]
        }
        Notice::AddressLost { peer, .. } => vec![SeriesKey::LostAddresses(peer)],
        Notice::AdminCommandReceived(AdminCommand::Import(slot)) => {
            vec![SeriesKey::Imports(node, slot)]
        }
        _ => Vec::new(),
    }
}

pub(super) fn notice_of(event: Option<&TraceEvent>) -> Option<Notice> {
    match event?.kind {
        EventKind::Notice(_, notice) => Some(notice),
        _ => None,
    }
}
