//! The state of a recorded run at one time, with an index of its earlier and later decisions.

use std::collections::{BTreeMap, BTreeSet};

use crate::story::causes::{QUEUED_FSYNCS, silent_since};
use crate::story::quorum::Quorum;
use crate::story::shard::{Finding, Tally, Wait};
use crate::story::{Act, Story, StoryEvent};
use sim_engine::network::NodeNo;
use sim_engine::network::graph::Paths;
use sim_engine::world::{Fault, View};
use sim_node::config::Mode;
use sim_node::effect::Notice;
use sim_node::effect::notice::AdminCommand;
use sim_store::id::NodeIx;
use sim_store::rules::Timing;
use sim_store::slot::Slot;
use sim_store::time::{Millis, Span, Time};

/// The time that a node may need to act on a deadline: a few cron runs and a save of nodes.conf.
pub(super) const CRON_SLACK: Span = Span::millis(300);

/// A series of related events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Series {
    /// Faults, and the starts and exits of processes.
    Disturbances,
    /// The steps of a replica's elections, and the starts of its process, which reset them.
    Elections(NodeNo),
    /// The votes that a replica receives.
    Votes(NodeNo),
    /// The promotions that replace a master.
    Replacements(NodeIx),
    /// A node is promoted, or gains slots in another way.
    Gains(NodeNo),
    /// A node's clock is stepped, or its rate changes.
    ClockChanges(NodeNo),
    DiskSpeeds(NodeNo),
    Sleeps(NodeNo),
    /// A node is paused, resumed or stopped.
    Signals(NodeNo),
    /// A node's process starts, or finishes loading.
    Starts(NodeNo),
    /// A node's process starts or is resumed.
    Returns(NodeNo),
    /// Any node flags this one as PFAIL.
    Suspicions(NodeIx),
    /// A node flags any peer as PFAIL.
    Timeouts(NodeNo),
    /// Any node marks this one as FAIL.
    Detections(NodeIx),
    /// Any node finds another ID at the address of this one.
    LostAddresses(NodeIx),
    /// A node starts to import a slot.
    Imports(NodeNo, Slot),
    /// The vote requests of all replicas in one epoch.
    Ballots(u64),
    /// The first node marks the second as FAIL.
    Failures(NodeNo, NodeIx),
    /// The first node clears FAIL for the second, or reassigns its slots.
    Recoveries(NodeNo, NodeIx),
}

/// A PFAIL flag that a node has set and not cleared. It may have become FAIL since.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timeout {
    /// The time from which the node got no reply.
    pub(super) since: Time,
    /// True if the peer was neither down nor cut off.
    pub(super) was_reachable: bool,
}

pub(in crate::story) struct Ledger<'s> {
    pub(in crate::story) story: &'s Story<'s>,
    pub(super) now: Time,
    pub(in crate::story) view: View,
    pub(super) paths: Paths,
    /// The timeouts by the flagged node, and then by the node that has the flag.
    timeouts: BTreeMap<NodeIx, BTreeMap<NodeNo, Timeout>>,
    /// The nodes whose flags count towards the quorum.
    reporters: BTreeSet<NodeNo>,
    /// The number of events that have been applied.
    applied: usize,
    index: BTreeMap<Series, Vec<usize>>,
}

impl<'s> Ledger<'s> {
    pub(in crate::story) fn new(story: &'s Story<'s>) -> Ledger<'s> {
        let mut index: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (position, event) in story.turns.iter().enumerate() {
            for series in series_of(&event.act) {
                index.entry(series).or_default().push(position);
            }
            if let Act::Notice(node, Notice::Slots { to: Some(owner), .. }) = event.act
                && story.node(owner) == Some(node)
                && !event.is_found
            {
                index.entry(Series::Gains(node)).or_default().push(position);
            }
        }
        Ledger::with_index(story, index)
    }

    /// Moves back to the start of the run.
    pub(in crate::story) fn rewind(&mut self) {
        *self = Ledger::with_index(self.story, std::mem::take(&mut self.index));
    }

    fn with_index(story: &'s Story<'s>, index: BTreeMap<Series, Vec<usize>>) -> Ledger<'s> {
        let mut timeouts: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        let mut reporters = BTreeSet::new();
        for (node, view) in story.initial_view().nodes() {
            for peer in view.known().filter(|&peer| view.suspects(peer)) {
                let timeout = Timeout { since: Time::ZERO, was_reachable: false };
                timeouts.entry(peer).or_default().insert(node, timeout);
            }
            if Quorum::counts_flags_of(view) {
                reporters.insert(node);
            }
        }

        let view = story.initial_view().clone();
        let paths = Paths::new(story.plan.nodes.len() as u32);
        Ledger { story, now: Time::ZERO, view, paths, timeouts, reporters, applied: 0, index }
    }

    /// Returns the state just before an event, or at the end of the run if there is no such event.
    pub(in crate::story) fn before(story: &'s Story<'s>, event: usize) -> Ledger<'s> {
        let mut ledger = Ledger::new(story);
        ledger.stop_before(event);
        ledger
    }

    /// Like [`Ledger::before`], but a node that has not read its nodes.conf yet is still down. It
    /// then has the role and the slots that it had last, instead of none.
    pub(in crate::story) fn without_unfinished_starts(
        story: &'s Story<'s>,
        end: usize,
    ) -> Ledger<'s> {
        let mut starts = BTreeMap::new();
        for (position, event) in story.turns[..end].iter().enumerate() {
            if let Act::Started(node, Mode::Cluster) = event.act {
                starts.insert(node, position);
            } else if let Some(node) = event.act.node() {
                starts.remove(&node);
            }
        }

        let mut ledger = Ledger::new(story);
        for start in BTreeSet::from_iter(starts.into_values()) {
            ledger.apply_until(start);
            ledger.applied += 1;
        }
        ledger.stop_before(end);
        ledger
    }

    fn stop_before(&mut self, event: usize) {
        self.apply_until(event);
        // A wait that ends with the event is still in progress an instant earlier.
        let at = self.story.turns.get(event).map_or(self.story.ended, |event| event.at);
        self.now = self.now.max(Time(at.0.saturating_sub(1)));
    }

    /// Moves forward to the state after all events up to `now`.
    pub(in crate::story) fn seek(&mut self, now: Time) {
        self.apply_until(self.story.turns.partition_point(|event| event.at <= now));
        self.now = now;
    }

    /// Moves forward to the state after the events before `end`.
    pub(in crate::story) fn apply_until(&mut self, end: usize) {
        while self.applied < end {
            let event = &self.story.turns[self.applied];
            self.applied += 1;
            self.now = event.at;
            event.act.apply_except_reports(&mut self.view);
            match event.act {
                Act::Fault(ref fault) => fault.change_paths(&mut self.paths),
                Act::Notice(node, notice) => self.track_flags(node, notice),
                Act::Started(node, _) => {
                    for timeouts in self.timeouts.values_mut() {
                        timeouts.remove(&node);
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
                let was_reachable = self.certain_silence(node, about).is_none();
                self.timeouts
                    .entry(about)
                    .or_default()
                    .insert(node, Timeout { since, was_reachable });
            }
            Notice::PfailCleared(about) | Notice::FailCleared(about) | Notice::Forgotten(about) => {
                self.timeouts.entry(about).or_default().remove(&node);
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

    pub(in crate::story) fn now(&self) -> Time {
        self.now
    }

    /// Returns the index of the next event.
    pub(in crate::story) fn position(&self) -> usize {
        self.applied
    }

    pub(super) fn timeout(&self, node: NodeNo, peer: NodeIx) -> Option<Timeout> {
        self.timeouts.get(&peer)?.get(&node).copied()
    }

    /// Returns true if the flags of a node count towards the quorum.
    pub(super) fn is_reporter(&self, node: NodeNo) -> bool {
        self.reporters.contains(&node) && self.view.node(node).is_responsive()
    }

    /// Returns the responsive masters that have timed out on a node.
    pub(super) fn timeouts_on(&self, id: NodeIx) -> impl Iterator<Item = (NodeNo, Timeout)> {
        let all = self.timeouts.get(&id).into_iter().flatten();
        all.map(|(&node, &timeout)| (node, timeout)).filter(|&(node, _)| self.is_reporter(node))
    }

    /// Counts the masters that have timed out on a node, out of those that `observer` knows.
    pub(in crate::story) fn flags(&self, id: NodeIx, observer: NodeNo) -> Tally {
        let masters = self.view.node(observer).voters().len();
        Tally { count: self.timeouts_on(id).count(), masters }
    }

    /// Returns the quorum that `node` applies, which an injected defect can lower.
    pub(super) fn quorum_for(&self, node: NodeNo, masters: usize) -> usize {
        let defects = self.story.plan.nodes[node.index()].config.defects;
        Quorum::needed_of(masters as u32, defects) as usize
    }

    pub(super) fn is_quorum_for(&self, node: NodeNo, tally: Tally) -> bool {
        tally.count >= self.quorum_for(node, tally.masters)
    }

    /// Returns true if a responsive node marks this one as FAIL.
    pub(in crate::story) fn is_marked(&self, id: NodeIx) -> bool {
        self.view.nodes().any(|(_, view)| view.is_responsive() && view.marks_failed(id))
    }

    /// Returns true if a responsive node has a PFAIL or FAIL flag for this one.
    pub(in crate::story) fn is_flagged(&self, id: NodeIx) -> bool {
        let mut observers = self.timeouts.get(&id).into_iter().flat_map(BTreeMap::keys);
        observers.any(|&node| self.view.node(node).is_responsive()) || self.is_marked(id)
    }

    /// Returns the time of the next event that can change what `node` waits for, or else `end`.
    pub(in crate::story) fn next_change(
        &self,
        node: Option<NodeNo>,
        master: Option<NodeIx>,
        end: Time,
    ) -> Time {
        let mut upcoming =
            self.story.turns[self.applied..].iter().take_while(|event| event.at < end);
        let next = upcoming.find(|event| match event.act {
            _ if event.act.is_about_report() => false,
            Act::Notice(observer, _) if Some(observer) == node => true,
            Act::Notice(
                observer,
                Notice::Pfail { peer, .. }
                | Notice::Fail { peer, .. }
                | Notice::PfailCleared(peer)
                | Notice::FailCleared(peer),
            ) => {
                Some(peer) == master
                    || master.is_some_and(|master| self.replicates(observer, master))
            }
            Act::Notice(observer, Notice::Role { node: of, .. }) => {
                self.view.node(observer).id() == Some(of)
            }
            Act::Notice(_, Notice::Settings(_) | Notice::DebugSleep(_) | Notice::Stalled(_)) => {
                true
            }
            Act::Notice(
                _,
                Notice::Vote { .. }
                | Notice::VoteReceived { .. }
                | Notice::VoteRefused { .. }
                | Notice::State { .. },
            ) => false,
            _ => event.matters(),
        });
        next.map_or(end, |event| event.at)
    }

    /// Returns the indices of all events of a series.
    pub(super) fn series(&self, series: Series) -> &[usize] {
        self.index.get(&series).map_or(&[], Vec::as_slice)
    }

    /// Returns the indices of the events of a series up to now, and those of the later ones.
    pub(super) fn split(&self, series: Series) -> (&[usize], &[usize]) {
        let events = self.series(series);
        events.split_at(events.partition_point(|&event| event < self.applied))
    }

    pub(super) fn last(&self, series: Series) -> Option<&'s StoryEvent> {
        self.split(series).0.last().map(|&event| &self.story.turns[event])
    }

    pub(super) fn next(&self, series: Series) -> Option<&'s StoryEvent> {
        self.split(series).1.first().map(|&event| &self.story.turns[event])
    }

    /// Returns the time of the last event of a series, or the start of the run.
    pub(super) fn last_time(&self, series: Series) -> Time {
        self.last(series).map_or(Time::ZERO, |event| event.at)
    }

    pub(super) fn happened_since(&self, series: Series, since: Time) -> bool {
        self.last(series).is_some_and(|event| event.at >= since)
    }

    /// Returns the time that a node may need to act on a deadline.
    pub(super) fn slack(&self, node: NodeNo) -> Span {
        // A few saves may be queued behind each other.
        CRON_SLACK + self.slow_fsync(node).times(QUEUED_FSYNCS)
    }

    /// Returns the duration of `fsync` on a disk that a fault has slowed down, or else zero.
    fn slow_fsync(&self, node: NodeNo) -> Span {
        match self.last(Series::DiskSpeeds(node)).map(|event| &event.act) {
            Some(&Act::Fault(Fault::SlowDisk(_, takes))) => takes,
            _ => Span::ZERO,
        }
    }

    /// Returns true if a timer that is running now may have started before the clock was set back.
    pub(super) fn is_clock_set_back(&self, node: NodeNo) -> bool {
        let (changes, _) = self.split(Series::ClockChanges(node));
        let longest_timer = self.view.node(node).timing().election_retry().span();
        let mut drift = 0;
        let mut offset = 0;
        for event in changes.iter().map(|&event| &self.story.turns[event]) {
            let before = offset;
            match event.act {
                Act::Fault(Fault::Drift(_, rate)) => drift = rate,
                Act::Fault(Fault::ClockJump(_, by)) => offset += by,
                Act::Fault(Fault::Clock(_, to)) => offset = to,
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
    pub(super) fn bounded(&self, wait: Wait, node: NodeNo, until: Time) -> Finding {
        if self.now < until {
            return Finding { until, ..wait.into() };
        }
        self.overdue(node)
    }

    /// Explains the state of a node that has missed a deadline of the protocol.
    pub(super) fn overdue(&self, node: NodeNo) -> Finding {
        if self.is_clock_set_back(node) {
            return Wait::ClockSetBack { node }.into();
        }
        Wait::Unexplained.into()
    }

    /// Bounds a wait for heartbeats. Since `since` or the last fault, a few node timeouts are enough
    /// to replace a stuck link, flag a peer and gossip about it.
    pub(super) fn awaiting_heartbeats(&self, wait: Wait, node: NodeNo, since: Time) -> Finding {
        let start = since.max(self.last_time(Series::Disturbances));
        let timeouts = self.view.node(node).node_timeout().times(3).span();
        self.bounded(wait, node, start + timeouts + Span::secs(1))
    }

    /// Returns true if a slightly lower node timeout would shorten one of a node's timers.
    pub(super) fn follows_timeout(&self, node: NodeNo, timer: fn(Timing) -> Millis) -> bool {
        let settings = self.view.node(node).settings();
        let lower = Timing::new(settings.version, Millis(settings.node_timeout.0 * 9 / 10));
        timer(lower) < timer(settings.timing)
    }
}

fn series_of(act: &Act) -> Vec<Series> {
    match *act {
        Act::Started(node, _) => {
            vec![
                Series::Disturbances,
                Series::Elections(node),
                Series::Starts(node),
                Series::Returns(node),
            ]
        }
        Act::Crashed(node) | Act::Ended(node, _) => {
            vec![Series::Disturbances, Series::Signals(node)]
        }
        Act::Fault(ref fault) => [vec![Series::Disturbances], series_of_fault(fault)].concat(),
        Act::Notice(node, notice) => series_of_notice(node, notice),
        _ => Vec::new(),
    }
}

fn series_of_fault(fault: &Fault) -> Vec<Series> {
    match *fault {
        Fault::Clock(node, _) | Fault::ClockJump(node, _) | Fault::Drift(node, _) => {
            vec![Series::ClockChanges(node)]
        }
        Fault::SlowDisk(node, _) => vec![Series::DiskSpeeds(node)],
        Fault::Pause(node) => vec![Series::Signals(node)],
        Fault::Resume(node) => vec![Series::Signals(node), Series::Returns(node)],
        _ => Vec::new(),
    }
}

fn series_of_notice(node: NodeNo, notice: Notice) -> Vec<Series> {
    match notice {
        Notice::Election { epoch, .. } => vec![Series::Elections(node), Series::Ballots(epoch.0)],
        Notice::ElectionScheduled { .. } | Notice::DataTooOld { .. } => {
            vec![Series::Elections(node)]
        }
        Notice::VoteReceived { .. } => vec![Series::Votes(node)],
        Notice::Promoted { old_master, .. } => {
            vec![Series::Elections(node), Series::Replacements(old_master), Series::Gains(node)]
        }
        Notice::DebugSleep(_) => vec![Series::Disturbances, Series::Sleeps(node)],
        Notice::Stalled(_) => vec![Series::Disturbances],
        Notice::Serving => vec![Series::Starts(node)],
        Notice::Pfail { peer, .. } => vec![Series::Suspicions(peer), Series::Timeouts(node)],
        Notice::Fail { peer, .. } => {
            vec![Series::Failures(node, peer), Series::Detections(peer)]
        }
        Notice::FailCleared(peer) | Notice::Slots { from: Some(peer), .. } => {
            vec![Series::Recoveries(node, peer)]
        }
        Notice::AddressLost { peer, .. } => vec![Series::LostAddresses(peer)],
        Notice::AdminCommandReceived(AdminCommand::Import(slot)) => {
            vec![Series::Imports(node, slot)]
        }
        _ => Vec::new(),
    }
}

pub(super) fn notice_of(event: Option<&StoryEvent>) -> Option<Notice> {
    match event?.act {
        Act::Notice(_, notice) => Some(notice),
        _ => None,
    }
}
