//! Replays the page's events, so that a caption describes the same state as the picture.

use std::collections::{BTreeMap, BTreeSet};

use crate::page::event::{PageEvent, PageEventKind};
use crate::page::narration::Run;
use crate::page::narration::flags::{FlagIndex, Health};
use crate::page::service::ServiceTexts;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_runner::story::quorum::Quorum;
use sim_runner::story::{EventKind, Observation};
use sim_store::slot::owners::Owners;
use sim_store::slot::{Slot, SlotSet};
use sim_store::time::Millis;

pub(super) struct Replay<'a> {
    run: &'a Run<'a>,
    /// The number of events applied so far.
    pub(super) applied: usize,
    nodes: Vec<NodeState>,
    pub(super) flags: FlagIndex,
    pub(super) service: &'a ServiceTexts,
    /// The masters that have voted, by candidate and epoch.
    pub(super) votes: BTreeMap<(u32, u64), BTreeSet<NodeNo>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Process {
    Down,
    Paused,
    /// The process has not loaded nodes.conf yet.
    Starting,
    Running,
}

pub(super) struct NodeState {
    pub(super) process: Process,
    has_run: bool,
    pub(super) starts: u32,
    pub(super) is_ok: bool,
    /// The number of times that the cluster state has become `ok`.
    pub(super) times_ok: u32,
    pub(super) quorum: Quorum,
    pub(super) master: Option<NodeNo>,
    pub(super) epoch: u64,
    pub(super) election: Option<Election>,
    owners: Owners<NodeNo>,
    /// Only the peers that an event has mentioned.
    peers: BTreeMap<NodeNo, Peer>,
    /// Whether the remaining peers are known. A new process starts without any.
    knows_others: bool,
}

#[derive(Default)]
struct Peer {
    is_known: bool,
    health: Health,
    reports: BTreeSet<u32>,
}

/// A replica does not report that it gives up because its master is back, hence the deadline.
#[derive(Clone, Copy)]
pub(super) struct Election {
    pub(super) has_started: bool,
    pub(super) until: u64,
}

impl<'a> Replay<'a> {
    pub(super) fn new(run: &'a Run<'a>) -> Replay<'a> {
        let opening = run.source.opening;
        let mut owners = Owners::new();
        for (node, state) in (0..).map(NodeNo).zip(&opening.nodes) {
            for (first, last) in ranges(&state.slots) {
                owners.assign(first, last, Some(node));
            }
        }

        let nodes = opening.nodes.iter().map(|state| NodeState {
            process: if state.up { Process::Running } else { Process::Down },
            has_run: state.has_run,
            starts: state.up.into(),
            is_ok: state.ok,
            times_ok: state.ok.into(),
            quorum: state.quorum.into(),
            master: state.master.map(NodeNo),
            epoch: state.epoch,
            election: None,
            owners: owners.clone(),
            peers: BTreeMap::new(),
            knows_others: true,
        });
        let mut replay = Replay {
            run,
            applied: 0,
            nodes: nodes.collect(),
            flags: FlagIndex::default(),
            service: &run.source.service.texts,
            votes: BTreeMap::new(),
        };
        for difference in &opening.otherwise {
            replay.update_view(run.source.timeline.time_origin.0, difference);
        }
        replay
    }

    pub(super) fn node(&self, node: NodeNo) -> &NodeState {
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
        let kind = self.run.act(event);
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
        state.process = if is_pause && state.process != Process::Down {
            Process::Paused
        } else {
            Process::Down
        };
        for (&peer, entry) in &state.peers {
            self.flags.remove(node, peer, entry.health);
        }
    }

    fn start(&mut self, node: NodeNo) {
        self.stop(node, false);
        let state = &mut self.nodes[node.index()];
        *state = NodeState {
            process: Process::Starting,
            has_run: true,
            starts: state.starts + 1,
            is_ok: false,
            master: None,
            epoch: 0,
            election: None,
            owners: Owners::new(),
            peers: BTreeMap::new(),
            knows_others: false,
            ..*state
        };
    }

    fn resume(&mut self, node: NodeNo) {
        let state = &mut self.nodes[node.index()];
        state.process = Process::Running;
        if self.run.source.selected.has(node) {
            for (&peer, entry) in &state.peers {
                self.flags.insert(node, peer, entry.health);
            }
        }
    }

    fn update_view(&mut self, at: u64, event: &PageEventKind) {
        let Some(node) = event.node() else { return };
        let state = &mut self.nodes[node.index()];
        let Some(peer) = event.about().filter(|&peer| peer != node) else {
            return state.apply(at, event);
        };

        let entry = state
            .peers
            .entry(peer)
            .or_insert(Peer { is_known: state.knows_others, ..Peer::default() });
        let before = entry.health;
        entry.apply(at, event);

        let health = entry.health;
        if health != before && state.is_up() && self.run.source.selected.has(node) {
            self.flags.remove(node, peer, before);
            self.flags.insert(node, peer, health);
        }
    }
}

impl NodeState {
    pub(super) fn is_up(&self) -> bool {
        matches!(self.process, Process::Starting | Process::Running)
    }

    /// Returns true if the node is down or paused. One that has never run is neither.
    pub(super) fn has_stopped(&self) -> bool {
        self.has_run && !self.is_up()
    }

    pub(super) fn health(&self, peer: NodeNo) -> Health {
        self.peers.get(&peer).map_or(Health::Well, |entry| entry.health)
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
                    self.times_ok += 1;
                    self.finish_starting();
                }
                self.is_ok = ok;
            }
            PageEventKind::Candidate { delay, .. } => {
                self.election = Some(Election { has_started: false, until: after(delay) });
            }
            PageEventKind::Election { timeout, .. } => {
                self.election = Some(Election { has_started: true, until: after(timeout) });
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
        if self.process == Process::Starting {
            self.process = Process::Running;
        }
    }
}

impl Peer {
    fn apply(&mut self, at: u64, event: &PageEventKind) {
        match *event {
            PageEventKind::Silent { .. } if self.is_known && self.health == Health::Well => {
                self.health = Health::Silent(at)
            }
            PageEventKind::Answered { .. } if !self.health.is_flagged() => {
                self.health = Health::Well
            }
            PageEventKind::Suspect { .. } => self.health = Health::Pfail,
            PageEventKind::Fail { .. } => self.health = Health::Fail,
            PageEventKind::Relieved { .. } | PageEventKind::Cleared { .. } => {
                self.health = Health::Well
            }
            PageEventKind::Reported { by, .. } => {
                self.reports.insert(by);
            }
            PageEventKind::ReportOver { by, .. } => {
                self.reports.remove(&by);
            }
            PageEventKind::Known { .. } => self.is_known = true,
            PageEventKind::Forgotten { .. } => *self = Peer::default(),
            _ => {}
        }
    }
}

pub(super) fn ranges(runs: &[(u16, u16)]) -> impl Iterator<Item = (Slot, Slot)> {
    let slot = |number| Slot::new(number).expect("the number came from a slot");
    runs.iter().map(move |&(first, last)| (slot(first), slot(last)))
}
