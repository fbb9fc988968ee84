//! Reconstructs the state of a finished run at any point in time: which processes are running, and
//! each node's view of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use crate::trace::cuts::Cuts;
use crate::trace::pending_pings::PendingPingCursor;
use crate::trace::quorum::Quorum;
use crate::trace::service_snapshot::{ServiceSnapshot, ShardState};
use crate::trace::timeline::Shard;
use crate::trace::timeline::annotations::slots_of;
use crate::trace::{EventKind, FlagIndex, Observation, TaskPeriod, Trace};
use sim_core::{Millis, NodeIx, SlotSet, Span, Time};
use sim_engine::{Fault, NodeNo, NodeView, View};
use sim_node::{Access, Epoch, Exit, NodeRole, Notice};

const PAUSED: &str = "paused";

/// Describes how a process exited.
#[must_use]
pub fn describe_exit(exit: Option<Exit>) -> &'static str {
    match exit {
        None => "killed",
        Some(Exit::Shutdown) => "shut down",
        Some(Exit::Fatal) => "ended by an error",
        Some(Exit::Crash) => "crashed",
    }
}

/// A cursor over a recorded run.
pub struct Playback<'s> {
    trace: &'s Trace<'s>,
    now: Time,
    /// The number of events applied so far.
    applied_events: usize,
    view: View,
    service: ServiceSnapshot<'s>,
    cuts: Cuts,
    pings: PendingPingCursor<'s>,
    candidates: BTreeMap<NodeNo, ElectionProgress>,
    down: BTreeMap<NodeNo, &'static str>,
    /// The time at which each node's latest DEBUG SLEEP ends.
    wake_times: BTreeMap<NodeNo, Time>,
    nodes: Vec<NodeHistory>,
    /// The masters that have voted, by candidate and epoch.
    voters: BTreeMap<(NodeNo, Epoch), Vec<NodeNo>>,
    flags: FlagIndex,
}

/// The facts about a node that outlive its processes, or are expensive to derive from its view.
#[derive(Default)]
struct NodeHistory {
    /// All IDs that the node has in the run. Its peers may still list an old one.
    ids: Vec<NodeIx>,
    start_count: u32,
    ok_count: u32,
    election_deadline: Time,
    quorum: OnceLock<Quorum>,
}

/// The state of a node's process. One that is saving, loading or asleep is running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessState {
    NotStarted,
    Running,
    Paused,
    Down,
}

/// The progress of a replica's election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ElectionProgress {
    /// The replica will request votes at this time.
    Scheduled(Time),
    /// The replica has requested votes.
    RequestedVotes {
        /// The number of votes received.
        votes: u32,
        /// The number of votes needed to win.
        needed: u32,
    },
}

/// How unhealthy a peer looks to a node, from least to most severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerHealth {
    /// A ping to the peer is unanswered.
    PingUnanswered,
    /// The peer is flagged as PFAIL.
    Suspected,
    /// The peer is marked as FAIL.
    Failed,
}

/// The availability of a shard to clients, in order of increasing severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ShardService {
    /// Clients use the shard for no slots.
    NoSlots,
    /// The shard's slots are served.
    Served,
    /// The master holds writes.
    WritesPaused,
    /// The master replies with an error, at least to writes.
    Refused,
    /// The master does not reply.
    NoReply,
}

impl<'s> Playback<'s> {
    #[must_use]
    pub fn of(trace: &'s Trace<'s>) -> Playback<'s> {
        let mut nodes = Vec::new();
        for node in trace.plan.roster.all() {
            let view = trace.initial_view().node(node);
            nodes.push(NodeHistory {
                start_count: view.is_running().into(),
                ok_count: view.state_ok().into(),
                ..NodeHistory::default()
            });
        }
        for (&id, node) in &trace.node_by_id {
            nodes[node.index()].ids.push(id);
        }

        Playback {
            trace,
            now: Time::ZERO,
            applied_events: 0,
            view: trace.initial_view().clone(),
            service: ServiceSnapshot::new(&trace.service),
            cuts: Cuts::default(),
            pings: PendingPingCursor::new(trace.deliveries.unanswered_periods()),
            candidates: BTreeMap::new(),
            down: BTreeMap::new(),
            wake_times: BTreeMap::new(),
            nodes,
            voters: BTreeMap::new(),
            flags: FlagIndex::default(),
        }
    }

    /// Makes [`Playback::flags`] cover these nodes.
    #[must_use]
    pub fn indexing_flags(mut self, nodes: impl IntoIterator<Item = NodeNo>) -> Playback<'s> {
        self.flags = FlagIndex::default();
        self.flags.nodes = BTreeSet::from_iter(nodes);
        for node in self.flags.nodes.clone() {
            self.index_flags_of(node);
        }
        self
    }

    /// Moves the cursor to `at`, applying all events up to and including that time.
    pub fn seek(&mut self, at: Time) {
        self.seek_within(at, usize::MAX);
    }

    /// Like [`Playback::seek`], but leaves out the events at `at` whose index is `end` or higher,
    /// unless they have already been applied.
    pub fn seek_within(&mut self, at: Time, end: usize) {
        if at < self.now {
            *self = Playback::of(self.trace).indexing_flags(std::mem::take(&mut self.flags.nodes));
        }
        self.now = at;
        self.service.seek(at);

        let trace = self.trace;
        while let Some(event) = trace.events.get(self.applied_events)
            && (event.at < at || event.at == at && self.applied_events < end)
        {
            self.apply_event(&event.kind, event.at);
            event.kind.apply_to(&mut self.view);
            self.index_event(&event.kind);
            self.applied_events += 1;
        }
        for (node, peer) in self.pings.advance(at) {
            self.index_flag(node, peer);
        }
    }

    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Updates the playback state that is not part of the `View`.
    fn apply_event(&mut self, kind: &EventKind, at: Time) {
        match *kind {
            EventKind::Fault(Fault::PowerOff(node)) => self.mark_down(node, "without power"),
            EventKind::Fault(Fault::Pause(node)) => self.mark_down(node, PAUSED),
            EventKind::Fault(Fault::Resume(node)) => {
                self.down.remove(&node);
            }
            EventKind::Fault(ref fault) => {
                self.cuts.apply(fault, self.trace.plan.roster.all());
            }
            EventKind::Crashed(node) => self.mark_down(node, "crashed"),
            EventKind::Exited(node, exit) => self.mark_down(node, describe_exit(exit)),
            EventKind::Started(node, _) => {
                self.down.remove(&node);
                self.wake_times.remove(&node);
                self.nodes[node.index()].start_count += 1;
                self.nodes[node.index()].quorum.take();
                self.candidates.remove(&node);
            }
            EventKind::Notice(node, notice) => self.apply_notice(node, notice, at),
            EventKind::Observed(node, Observation::ElectionExpired) => {
                self.candidates.remove(&node);
            }
            EventKind::Input(_)
            | EventKind::CommandRejected(..)
            | EventKind::StaleAddresses { .. }
            | EventKind::Observed(..) => {}
        }
    }

    /// Records why a process stopped responding. The first reason is kept, unless it was "paused".
    fn mark_down(&mut self, node: NodeNo, how: &'static str) {
        match self.down.get_mut(&node) {
            Some(before) if *before == PAUSED => *before = how,
            Some(_) => {}
            None => drop(self.down.insert(node, how)),
        }
        self.candidates.remove(&node);
    }

    /// Tracks a node's elections, votes and cluster state, and the end of its DEBUG SLEEP.
    fn apply_notice(&mut self, node: NodeNo, notice: Notice, at: Time) {
        if matches!(
            notice,
            Notice::Slots { .. }
                | Notice::Role { .. }
                | Notice::Settings(_)
                | Notice::Forgotten(_)
                | Notice::OwnId(_)
        ) {
            self.nodes[node.index()].quorum.take();
        }

        match notice {
            Notice::State { ok: true, .. } if !self.node(node).state_ok() => {
                self.nodes[node.index()].ok_count += 1;
            }
            Notice::Vote { to, epoch } => {
                if let Some(candidate) = self.trace.node(to) {
                    self.voters.entry((candidate, epoch)).or_default().push(node);
                }
            }
            Notice::ElectionScheduled { delay: Millis(delay), .. } => {
                let delay = Span::millis(u64::try_from(delay).unwrap_or(0));
                self.candidates.insert(node, ElectionProgress::Scheduled(at + delay));
                self.nodes[node.index()].election_deadline = at + delay;
            }
            Notice::Election { .. } => {
                let timeout = self.node(node).timing().election_timeout().span();
                self.nodes[node.index()].election_deadline = at + timeout;
                let needed = self.quorum(node).needed;
                self.candidates.insert(node, ElectionProgress::RequestedVotes { votes: 0, needed });
            }
            // A vote can arrive after the election has been won or abandoned.
            Notice::VoteReceived { votes, needed, .. } => {
                if let Some(progress @ ElectionProgress::RequestedVotes { .. }) =
                    self.candidates.get_mut(&node)
                {
                    *progress = ElectionProgress::RequestedVotes { votes, needed };
                }
            }
            Notice::ElectionExpired { .. } | Notice::Promoted { .. } => {
                self.candidates.remove(&node);
            }
            // A candidacy also ends when the node changes its role, or its master recovers.
            Notice::Role { node: of, .. } if self.trace.node(of) == Some(node) => {
                self.candidates.remove(&node);
            }
            Notice::FailCleared(about)
                if self.node(node).role() == NodeRole::Replica(Some(about)) =>
            {
                self.candidates.remove(&node);
            }
            Notice::DebugSleep(span) => {
                self.wake_times.insert(node, at + span);
            }
            _ => {}
        }
    }

    /// Updates the index of flags, once the view includes an event.
    fn index_event(&mut self, kind: &EventKind) {
        match *kind {
            EventKind::Started(node, _)
            | EventKind::Crashed(node)
            | EventKind::Exited(node, _)
            | EventKind::Fault(Fault::Pause(node) | Fault::Resume(node)) => {
                self.index_flags_of(node)
            }
            EventKind::Notice(
                node,
                Notice::Pfail { peer, .. }
                | Notice::PfailCleared(peer)
                | Notice::Fail { peer, .. }
                | Notice::FailCleared(peer)
                | Notice::NodeAdded(peer)
                | Notice::Forgotten(peer),
            ) if self.flags.nodes.contains(&node) => {
                if let Some(peer) = self.trace.node(peer) {
                    self.index_flag(node, peer);
                }
            }
            _ => {}
        }
    }

    fn index_flags_of(&mut self, node: NodeNo) {
        if self.flags.nodes.contains(&node) {
            for peer in self.trace.plan.roster.members() {
                self.index_flag(node, peer);
            }
        }
    }

    fn index_flag(&mut self, node: NodeNo, peer: NodeNo) {
        if node == peer || !self.flags.nodes.contains(&node) || !self.flags.nodes.contains(&peer) {
            return;
        }
        let health = self.peer_health(node, peer).filter(|_| self.node(node).is_responsive());
        self.flags.set(node, peer, health, self.pings.sent_at(node, peer));
    }

    /// Returns the flags among the nodes that were passed to [`Playback::indexing_flags`].
    #[must_use]
    pub fn flags(&self) -> &FlagIndex {
        &self.flags
    }

    #[must_use]
    pub fn process(&self, node: NodeNo) -> ProcessState {
        match self.down.get(&node) {
            _ if self.start_count(node) == 0 => ProcessState::NotStarted,
            Some(&PAUSED) => ProcessState::Paused,
            Some(_) => ProcessState::Down,
            None => ProcessState::Running,
        }
    }

    /// Returns the number of processes that a node has had.
    #[must_use]
    pub fn start_count(&self, node: NodeNo) -> u32 {
        self.nodes[node.index()].start_count
    }

    /// Returns the number of times that a node's cluster state has become `ok`.
    #[must_use]
    pub fn ok_count(&self, node: NodeNo) -> u32 {
        self.nodes[node.index()].ok_count
    }

    #[must_use]
    pub fn node(&self, node: NodeNo) -> &NodeView {
        self.view.node(node)
    }

    /// Returns true if a node is running, and is neither paused nor blocked by DEBUG SLEEP, a save or
    /// the load at its start.
    #[must_use]
    pub fn is_responsive(&self, node: NodeNo) -> bool {
        self.node(node).is_responsive()
            && self.wake_times.get(&node).is_none_or(|&at| at <= self.now)
            && self.trace.tasks.silencing(node, self.applied_events).is_none()
    }

    /// Returns the reason why a node is not responding, or `None` if the node is responsive.
    #[must_use]
    pub fn down_reason(&self, node: NodeNo) -> Option<&'static str> {
        if self.is_responsive(node) {
            return None;
        }
        match self.down.get(&node) {
            Some(&reason) => Some(reason),
            None if self.node(node).is_responsive() => {
                let task = self.trace.tasks.silencing(node, self.applied_events);
                Some(task.map_or("blocked", TaskPeriod::phase_name))
            }
            None => Some("not started"),
        }
    }

    /// Returns the master that a node replicates in its own view.
    #[must_use]
    pub fn master_of(&self, node: NodeNo) -> Option<NodeNo> {
        let NodeRole::Replica(master) = self.node(node).role() else { return None };
        self.trace.node(master?)
    }

    #[must_use]
    pub fn cuts(&self) -> &Cuts {
        &self.cuts
    }

    /// Returns the progress of a node's election, if one is under way.
    #[must_use]
    pub fn election_progress(&self, node: NodeNo) -> Option<&ElectionProgress> {
        self.candidates.get(&node)
    }

    /// Returns the time at which a node's election is due or, once it has requested votes, expires.
    /// A replica does not report every election that it gives up.
    #[must_use]
    pub fn election_deadline(&self, node: NodeNo) -> Option<Time> {
        self.candidates.get(&node).map(|_| self.nodes[node.index()].election_deadline)
    }

    /// Returns the masters that have voted for a candidate in an epoch.
    #[must_use]
    pub fn voters_for(&self, candidate: NodeNo, epoch: Epoch) -> &[NodeNo] {
        self.voters.get(&(candidate, epoch)).map_or(&[], Vec::as_slice)
    }

    /// Returns the worst state of a peer in a node's view, or `None` if it looks healthy.
    #[must_use]
    pub fn peer_health(&self, node: NodeNo, peer: NodeNo) -> Option<PeerHealth> {
        let view = self.node(node);
        let id = self.id_in_view(node, peer)?;
        if view.marks_failed(id) {
            return Some(PeerHealth::Failed);
        }
        if view.suspects(id) {
            return Some(PeerHealth::Suspected);
        }
        self.pings.sent_at(node, peer).map(|_| PeerHealth::PingUnanswered)
    }

    /// Returns the ID under which a node knows a peer. Of several, it prefers a flagged one.
    fn id_in_view(&self, node: NodeNo, peer: NodeNo) -> Option<NodeIx> {
        let view = self.node(node);
        let known = self.nodes[peer.index()].ids.iter().copied().filter(|&id| view.knows(id));
        known.max_by_key(|&id| (view.marks_failed(id), view.suspects(id)))
    }

    /// Returns the slots whose owner in a node's view matches.
    #[must_use]
    pub fn slots_where(&self, node: NodeNo, matches: impl Fn(NodeNo) -> bool) -> SlotSet {
        let mut slots = SlotSet::default();
        for run in self.node(node).slots().runs() {
            if self.trace.node(run.owner).is_some_and(&matches) {
                slots.insert_run(run.first, run.last);
            }
        }
        slots
    }

    /// Returns the peers that a node considers unhealthy.
    #[must_use]
    pub fn unhealthy_peers(&self, node: NodeNo) -> BTreeMap<NodeNo, PeerHealth> {
        if !self.is_responsive(node) {
            return BTreeMap::new();
        }

        // A later entry replaces an earlier one, so the worst state wins.
        let mut peers = BTreeMap::new();
        for health in [PeerHealth::PingUnanswered, PeerHealth::Suspected, PeerHealth::Failed] {
            peers.extend(self.peers_with(node, health).map(|peer| (peer, health)));
        }
        peers
    }

    /// Returns the worst state among the [unhealthy peers](Playback::unhealthy_peers) of a node.
    #[must_use]
    pub fn worst_peer_health(&self, node: NodeNo) -> Option<PeerHealth> {
        if !self.is_responsive(node) {
            return None;
        }
        let worst_first = [PeerHealth::Failed, PeerHealth::Suspected, PeerHealth::PingUnanswered];
        worst_first.into_iter().find(|&health| self.peers_with(node, health).next().is_some())
    }

    /// Returns the known peers of a node that are in a state, and possibly also in a worse one.
    fn peers_with(
        &self,
        node: NodeNo,
        health: PeerHealth,
    ) -> Box<dyn Iterator<Item = NodeNo> + '_> {
        let view = self.node(node);
        let known_peer = move |id| self.trace.node(id).filter(|_| view.knows(id));
        match health {
            PeerHealth::Failed => Box::new(view.failed().filter_map(known_peer)),
            PeerHealth::Suspected => Box::new(view.suspected().filter_map(known_peer)),
            PeerHealth::PingUnanswered => {
                let peers = self.pings.of_node(node).map(|ping| ping.peer);
                Box::new(
                    peers.filter(|&peer| self.node(peer).id().is_some_and(|id| view.knows(id))),
                )
            }
        }
    }

    /// Returns `(count, quorum)`, where `count` is the number of masters that `node` knows to have
    /// flagged `about` as failing.
    #[must_use]
    pub fn failure_reports(&self, node: NodeNo, about: NodeNo) -> (u32, u32) {
        let Some(about) = self.id_in_view(node, about).or(self.node(about).id()) else {
            return (0, 0);
        };
        let quorum = self.quorum(node);
        (quorum.reporters(self.node(node), about).len() as u32, quorum.needed)
    }

    #[must_use]
    pub fn quorum(&self, node: NodeNo) -> Quorum {
        let defects = self.trace.plan.nodes[node.index()].config.defects;
        *self.nodes[node.index()].quorum.get_or_init(|| Quorum::of(self.node(node), defects))
    }

    /// Returns the sender, receiver and send time of the oldest unanswered ping. Peers that are
    /// already flagged as PFAIL are skipped.
    #[must_use]
    pub fn oldest_unanswered_ping(&self) -> Option<(NodeNo, NodeNo, Time)> {
        let oldest = self.pings.oldest(|ping| {
            self.is_responsive(ping.node) && self.is_unflagged(ping.node, ping.peer)
        })?;
        Some((oldest.node, oldest.peer, oldest.from))
    }

    /// Returns true if `node` knows `peer`, and flags it as neither PFAIL nor FAIL.
    fn is_unflagged(&self, node: NodeNo, peer: NodeNo) -> bool {
        let Some(id) = self.node(peer).id() else { return false };
        let node_view = self.node(node);
        node_view.knows(id) && !node_view.suspects(id) && !node_view.marks_failed(id)
    }

    /// Returns the slots that a node owns in its own view. The set is empty unless the node is a
    /// master.
    #[must_use]
    pub fn own_slots(&self, node: NodeNo) -> SlotSet {
        let node_view = self.node(node);
        match node_view.id() {
            Some(id) if node_view.role() == NodeRole::Master => slots_of(node_view, id),
            _ => SlotSet::default(),
        }
    }

    /// Returns the node that owns a shard's slots. If two nodes claim the same slots, the higher
    /// config epoch wins.
    #[must_use]
    pub fn slot_owner(&self, shard: &Shard) -> Option<NodeNo> {
        let nodes = [shard.master].into_iter().chain(shard.replicas.iter().copied());
        let claims: Vec<(NodeNo, SlotSet)> = nodes
            .map(|node| (node, self.own_slots(node)))
            .filter(|(_, slots)| !slots.is_empty())
            .collect();

        // Choose the node that keeps the most slots once newer claims are subtracted.
        let (holder, _) = claims.iter().max_by_key(|(node, slots)| {
            let epoch = self.node(*node).config_epoch();
            let mut kept = slots.clone();
            for (rival, rival_slots) in &claims {
                if self.node(*rival).config_epoch() > epoch {
                    kept = kept.without(rival_slots);
                }
            }
            (kept.len(), epoch)
        })?;
        Some(*holder)
    }

    /// Returns the state of every slot at the current time.
    #[must_use]
    pub fn service_snapshot(&self) -> &ServiceSnapshot<'s> {
        &self.service
    }

    /// Returns the worst state of a shard's slots, or `None` if clients do not use the shard.
    #[must_use]
    fn shard_state(&self, shard: &Shard) -> Option<ShardState> {
        let is_member = |node| node == shard.master || shard.replicas.contains(&node);
        self.service.shards(|node| is_member(node).then_some(())).remove(&())
    }

    /// Returns those of `slots` that two masters serve.
    #[must_use]
    pub fn dual_master_slots(&self, slots: &SlotSet) -> SlotSet {
        let mut dual_master = self.service.dual_master_slots();

        // A split brain needs no partition: the old master may just not know of its successor.
        for period in self
            .service
            .doomed_writes()
            .iter()
            .filter(|period| self.is_responsive(period.successor))
        {
            dual_master.union_with(&period.slots.intersection(&self.own_slots(period.successor)));
        }
        dual_master.intersection(slots)
    }

    /// Returns whether a shard is serving clients, and if not, why.
    #[must_use]
    pub(crate) fn service(&self, shard: &Shard) -> ShardService {
        let Some(state) = self.shard_state(shard) else { return ShardService::NoSlots };
        match state.service.access {
            Access::Served => ShardService::Served,
            Access::WritesPostponed(_) => ShardService::WritesPaused,
            access if access.is_responsive() => ShardService::Refused,
            _ => ShardService::NoReply,
        }
    }
}
