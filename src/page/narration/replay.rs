//! Replays the page's events, so that a caption describes the same state as the picture.

use std::collections::{BTreeMap, BTreeSet};

use crate::page::event::{PageEvent, PageEventKind};
use crate::page::narration::NarrationContext;
use crate::page::narration::flags::{FlagIndex, Health};
use crate::page::service::ServiceTexts;
use sim_analysis::trace::{EventKind, Observation, Quorum};
use sim_core::{Millis, Owners, Slot, SlotSet};
use sim_engine::{Fault, NodeNo};

pub(super) struct PageReplay<'a> {
    run: &'a NarrationContext<'a>,
    /// The number of events applied so far.
    pub(super) applied: usize,
    nodes: Vec<ReplayedNode>,
    pub(super) flags: FlagIndex,
    pub(super) service: &'a ServiceTexts,
    /// The masters that have voted, by candidate and epoch.
    pub(super) votes: BTreeMap<(u32, u64), BTreeSet<NodeNo>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplayedProcess {
    Down,
    Paused,
    /// The process has not loaded nodes.conf yet.
    Starting,
    Running,
}

pub(super) struct ReplayedNode {
    pub(super) process: ReplayedProcess,
    has_run: bool,
    pub(super) start_count: u32,
    pub(super) is_ok: bool,
    /// The number of times that the cluster state has become `ok`.
    pub(super) ok_count: u32,
    pub(super) quorum: Quorum,
    pub(super) master: Option<NodeNo>,
    pub(super) epoch: u64,
    pub(super) election: Option<ReplayedElection>,
    owners: Owners<NodeNo>,
    /// Only the peers that an event has mentioned.
    peers: BTreeMap<NodeNo, ReplayedPeer>,
    /// Whether the remaining peers are known. A new process starts without any.
    knows_other_peers: bool,
}

#[derive(Default)]
struct ReplayedPeer {
    is_known: bool,
    health: Health,
    reports: BTreeSet<u32>,
}

/// A replica does not report that it gives up because its master is back, hence the deadline.
#[derive(Clone, Copy)]
pub(super) struct ReplayedElection {
    pub(super) has_started: bool,
    pub(super) until: u64,
}

impl<'a> PageReplay<'a> {
    pub(super) fn new(context: &'a NarrationContext<'a>) -> PageReplay<'a> {
        let opening = context.source.initial_state;
        let mut owners = Owners::new();
        for (node, state) in (0..).map(NodeNo).zip(&opening.nodes) {
            for (first, last) in ranges(&state.slots) {
                owners.assign(first, last, Some(node));
            }
        }

        let nodes = opening.nodes.iter().map(|state| ReplayedNode {
            process: if state.up { ReplayedProcess::Running } else { ReplayedProcess::Down },
            has_run: state.has_run,
            start_count: state.up.into(),
            is_ok: state.ok,
            ok_count: state.ok.into(),
            quorum: state.quorum.into(),
            master: state.master.map(NodeNo),
            epoch: state.epoch,
            election: None,
            owners: owners.clone(),
            peers: BTreeMap::new(),
            knows_other_peers: true,
        });
        let mut replay = PageReplay {
            run: context,
            applied: 0,
            nodes: nodes.collect(),
            flags: FlagIndex::default(),
            service: &context.source.service.texts,
            votes: BTreeMap::new(),
        };
        for difference in &opening.otherwise {
            replay.update_view(context.source.timeline.time_origin.0, difference);
        }
        replay
    }

    pub(super) fn node(&self, node: NodeNo) -> &ReplayedNode {
        &self.nodes[node.index()]
    }

    /// Moves past the first `count` events.
    pub(super) fn advance(&mut self, count: usize) {
        for event in &self.run.events[self.applied..count] {
            self.apply(event);
        }
        self.applied = count;
    }

    fn apply(&mut self, event: &'a PageEvent) {
        let kind = self.run.event_kind(event);
        match event.what {
            PageEventKind::Service(ref service) => self.service = &service.texts,
            PageEventKind::Vote { node, to, epoch, .. } => {
                self.votes.entry((to, epoch)).or_default().insert(NodeNo(node));
            }
            PageEventKind::Down { node, .. } => {
                self.stop(NodeNo(node), matches!(kind, Some(EventKind::Fault(Fault::Pause(_)))));
            }
            PageEventKind::Up { node, .. } if matches!(kind, Some(EventKind::Started(..))) => {
                self.start(NodeNo(node))
            }
            PageEventKind::Up { node, .. } => self.resume(NodeNo(node)),
            PageEventKind::Observed { .. } => {
                if let Some(EventKind::Observed(node, Observation::ElectionExpired)) = kind {
                    self.nodes[node.index()].election = None;
                }
            }
            _ => self.update_view(event.at, &event.what),
        }
    }

    fn stop(&mut self, node: NodeNo, is_pause: bool) {
        let state = &mut self.nodes[node.index()];
        state.process = if is_pause && state.process != ReplayedProcess::Down {
            ReplayedProcess::Paused
        } else {
            ReplayedProcess::Down
        };
        for (&peer, entry) in &state.peers {
            self.flags.remove(node, peer, entry.health);
        }
    }

    fn start(&mut self, node: NodeNo) {
        self.stop(node, false);
        let state = &mut self.nodes[node.index()];
        *state = ReplayedNode {
            process: ReplayedProcess::Starting,
            has_run: true,
            start_count: state.start_count + 1,
            is_ok: false,
            master: None,
            epoch: 0,
            election: None,
            owners: Owners::new(),
            peers: BTreeMap::new(),
            knows_other_peers: false,
            ..*state
        };
    }

    fn resume(&mut self, node: NodeNo) {
        let state = &mut self.nodes[node.index()];
        state.process = ReplayedProcess::Running;
        if self.run.source.selected.contains(node) {
            for (&peer, entry) in &state.peers {
                self.flags.insert(node, peer, entry.health);
            }
        }
    }

    fn update_view(&mut self, at: u64, event: &PageEventKind) {
        let Some(node) = event.node() else { return };
        let state = &mut self.nodes[node.index()];
        let Some(peer) = event.subject().filter(|&peer| peer != node) else {
            return state.apply(at, event);
        };

        let entry = state.peers.entry(peer).or_insert(ReplayedPeer {
            is_known: state.knows_other_peers,
            ..ReplayedPeer::default()
        });
        let before = entry.health;
        entry.apply(at, event);

        let health = entry.health;
        if health != before && state.is_up() && self.run.source.selected.contains(node) {
            self.flags.remove(node, peer, before);
            self.flags.insert(node, peer, health);
        }
    }
}

impl ReplayedNode {
    pub(super) fn is_up(&self) -> bool {
        matches!(self.process, ReplayedProcess::Starting | ReplayedProcess::Running)
    }

    /// Returns true if the node is down or paused. One that has never run is neither.
    pub(super) fn has_stopped(&self) -> bool {
        self.has_run && !self.is_up()
    }

    pub(super) fn health(&self, peer: NodeNo) -> Health {
        self.peers.get(&peer).map_or(Health::Healthy, |entry| entry.health)
    }

    pub(super) fn counts_own_flag(&self, peer: NodeNo) -> bool {
        self.quorum.counts_own_flag && self.health(peer).is_flagged()
    }

    /// Returns the number of masters that count towards marking `peer` as FAIL.
    pub(super) fn report_count(&self, peer: NodeNo) -> u32 {
        let reports = self.peers.get(&peer).map_or(0, |entry| entry.reports.len());
        reports as u32 + u32::from(self.counts_own_flag(peer))
    }

    /// Returns the slots whose owner in this node's view matches.
    pub(super) fn slots_of(&self, matches: impl Fn(NodeNo) -> bool) -> SlotSet {
        let mut slots = SlotSet::default();
        for run in self.owners.runs().iter().filter(|run| matches(run.owner)) {
            slots.insert_run(run.first, run.last);
        }
        slots
    }

    /// Applies an event that concerns no peer.
    fn apply(&mut self, at: u64, event: &PageEventKind) {
        let after = |millis| at + Millis(millis).span().0;
        match *event {
            PageEventKind::Quorum { quorum, .. } => self.quorum = quorum.into(),
            PageEventKind::State { ok, .. } => {
                if ok && !self.is_ok {
                    self.ok_count += 1;
                    self.finish_starting();
                }
                self.is_ok = ok;
            }
            PageEventKind::Candidate { delay, .. } => {
                self.election = Some(ReplayedElection { has_started: false, until: after(delay) });
            }
            PageEventKind::Election { timeout, .. } => {
                self.election = Some(ReplayedElection { has_started: true, until: after(timeout) });
            }
            PageEventKind::Expired { .. } | PageEventKind::Promoted { .. } => self.election = None,
            PageEventKind::Role { master, .. } => {
                self.finish_starting();
                self.master = master.map(NodeNo);
                self.election = None;
            }
            PageEventKind::Epoch { epoch, .. } => self.epoch = epoch,
            PageEventKind::Slots { ref runs, to, .. } => {
                for (first, last) in ranges(runs) {
                    self.owners.assign(first, last, to.map(NodeNo));
                }
            }
            _ => {}
        }
    }

    fn finish_starting(&mut self) {
        if self.process == ReplayedProcess::Starting {
            self.process = ReplayedProcess::Running;
        }
    }
}

impl ReplayedPeer {
    fn apply(&mut self, at: u64, event: &PageEventKind) {
        match *event {
            PageEventKind::Silent { .. } if self.is_known && self.health == Health::Healthy => {
                self.health = Health::PingPending(at)
            }
            PageEventKind::Answered { .. } if !self.health.is_flagged() => {
                self.health = Health::Healthy
            }
            PageEventKind::Suspect { .. } => self.health = Health::Pfail,
            PageEventKind::Fail { .. } => self.health = Health::Fail,
            PageEventKind::Relieved { .. } | PageEventKind::Cleared { .. } => {
                self.health = Health::Healthy
            }
            PageEventKind::Reported { by, .. } => {
                self.reports.insert(by);
            }
            PageEventKind::ReportOver { by, .. } => {
                self.reports.remove(&by);
            }
            PageEventKind::Known { .. } => self.is_known = true,
            PageEventKind::Forgotten { .. } => *self = ReplayedPeer::default(),
            _ => {}
        }
    }
}

pub(super) fn ranges(runs: &[(u16, u16)]) -> impl Iterator<Item = (Slot, Slot)> {
    let slot = |number| Slot::new(number).expect("the number came from a slot");
    runs.iter().map(move |&(first, last)| (slot(first), slot(last)))
}
