//! Lists the failures of a whole run, with the step of detection that each one reached.

use std::collections::{BTreeMap, BTreeSet};

use crate::story::causes::{ReplyWait, Silence, is_impairment, is_repair, silent_since};
use crate::story::shard::Tally;
use crate::story::shard::ledger::{Ledger, Series, Timeout};
use crate::story::{Act, Story, StoryEvent};
use sim_engine::network::NodeNo;
use sim_engine::service::UnresponsiveMaster;
use sim_engine::world::Fault;
use sim_node::effect::Notice;
use sim_node::effect::notice::{ManualFailoverKind, NodeRole, PfailReason, PromotionBasis};
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::time::{Span, Time};

#[derive(Debug, Default)]
pub(in crate::story) struct Failures {
    /// The episodes, in the order in which they began.
    pub(in crate::story) episodes: Vec<Episode>,
    pub(in crate::story) failovers: Vec<Failover>,
    pub(in crate::story) silent_masters: Vec<UnresponsiveMaster>,
}

/// A period in which a node was down, cut off from a quorum, or flagged. Events are identified by
/// their indices. Flags that are set after the node has returned still belong to the episode.
#[derive(Debug, Clone)]
pub(in crate::story) struct Episode {
    pub(in crate::story) node: NodeNo,
    pub(in crate::story) id: NodeIx,
    pub(in crate::story) had_slots: bool,
    pub(in crate::story) silence: Option<Silence>,
    pub(in crate::story) start: usize,
    /// The time at which replies stopped. If `start` is a PFAIL event, this is at least a node
    /// timeout earlier.
    pub(in crate::story) from: Time,
    /// The event with which the node could reply again, or lost its last flag, and its time.
    pub(in crate::story) end: Option<(usize, Time)>,
    /// The PFAIL events before `failure`.
    pub(in crate::story) suspicions: Vec<usize>,
    /// The most masters that flagged the node at once.
    pub(in crate::story) peak: Tally,
    /// The first FAIL event.
    pub(in crate::story) failure: Option<usize>,
    /// True if only flags show the failure, because the node was running and connected to a quorum.
    pub(in crate::story) is_suspected_only: bool,
}

#[derive(Debug, Clone, Copy)]
pub(in crate::story) struct Failover {
    /// The index of the promotion.
    pub(in crate::story) event: usize,
    pub(in crate::story) at: Time,
    pub(in crate::story) kind: FailoverKind,
    pub(in crate::story) winner: NodeNo,
    pub(in crate::story) master: Option<NodeNo>,
    /// True if the winner had marked the master as FAIL, although it was running.
    pub(in crate::story) is_of_live_master: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::story) enum FailoverKind {
    Automatic,
    Manual(ManualFailoverKind),
    Takeover,
    /// A real server does not report why it holds an election.
    Unknown,
}

impl Episode {
    /// Returns the length of the episode, ignoring any time after `until`.
    pub(in crate::story) fn length(&self, until: Time) -> Span {
        self.end.map_or(until, |(_, to)| to.min(until)).since(self.from)
    }

    /// Returns true if the node is still silent or flagged at the time of the ledger.
    pub(in crate::story) fn lasts(&self, ledger: &Ledger<'_>) -> bool {
        let has_ended =
            self.end.is_some_and(|(event, to)| event < ledger.position() && to <= ledger.now);
        !has_ended || ledger.is_flagged(self.id)
    }

    /// Returns the event before which a failover was last possible: the node's return, or the end
    /// of a replica's FAIL flag if that comes later. The result is at most `end`.
    pub(in crate::story) fn deadline(&self, story: &Story<'_>, end: usize) -> usize {
        let returned = self.end.map_or(end, |(event, _)| event);
        let failure = self.failure.unwrap_or(self.start);
        let mut ledger = Ledger::before(story, failure);
        for (index, event) in story.turns[..end].iter().enumerate().skip(failure) {
            if let Act::Notice(node, Notice::FailCleared(about)) = event.act
                && about == self.id
            {
                ledger.apply_until(index);
                if ledger.replicates(node, about) {
                    return index;
                }
            }
        }
        returned.max(failure + 1).min(end)
    }

    /// Returns the start, the PFAIL flags and the end, as far as they precede event `end`.
    pub(in crate::story) fn evidence(&self, end: usize) -> Vec<usize> {
        let mut events = vec![self.start];
        events.extend(self.end.map(|(event, _)| event));
        events.extend(&self.suspicions);
        events.retain(|&event| event < end);
        events
    }

    /// Returns a key by which episodes that came closer to a failover sort later.
    pub(in crate::story) fn progress(&self) -> (bool, usize, bool, bool) {
        (
            self.failure.is_some(),
            self.peak.count,
            !self.is_suspected_only,
            !self.suspicions.is_empty(),
        )
    }
}

struct Survey<'s> {
    ledger: Ledger<'s>,
    failures: Failures,
    /// The index of the latest episode of each ID.
    latest: BTreeMap<NodeIx, usize>,
    /// The nodes that are cut off from a majority of the masters.
    cut_off: BTreeSet<NodeNo>,
    /// For a replica that has marked its running master as FAIL, the start of the silence.
    silences: BTreeMap<NodeNo, Time>,
    /// The last time at which each node gave up slots in its own view.
    slots_given_up: BTreeMap<NodeNo, Time>,
    elections: BTreeMap<NodeNo, Elections>,
    /// The time at which each node last became a master without votes.
    takeovers: BTreeMap<NodeNo, Time>,
}

/// The reasons for the elections of one replica.
#[derive(Default)]
struct Elections {
    request: Option<ManualFailoverKind>,
    is_next_manual: bool,
    /// The request behind the latest election, unless that was automatic.
    latest: Option<ManualFailoverKind>,
}

impl Failures {
    pub(in crate::story) fn of(story: &Story<'_>) -> Failures {
        let mut survey = Survey {
            ledger: Ledger::new(story),
            failures: Failures::default(),
            latest: BTreeMap::new(),
            cut_off: BTreeSet::new(),
            silences: BTreeMap::new(),
            slots_given_up: BTreeMap::new(),
            elections: BTreeMap::new(),
            takeovers: BTreeMap::new(),
        };
        for (index, event) in story.turns.iter().enumerate() {
            let old_id = event.act.node().and_then(|node| survey.ledger.view.node(node).id());
            survey.ledger.apply_until(index + 1);
            survey.record(index, event, old_id);
        }
        survey.failures
    }

    /// Returns the episodes of an ID that began before an event.
    pub(in crate::story) fn of_id(
        &self,
        id: NodeIx,
        end: usize,
    ) -> impl DoubleEndedIterator<Item = &Episode> {
        self.episodes.iter().filter(move |episode| episode.id == id && episode.start < end)
    }
}

impl Survey<'_> {
    /// Processes an event that the ledger has just applied. `old_id` is the ID of its node before.
    fn record(&mut self, index: usize, event: &StoryEvent, old_id: Option<NodeIx>) {
        match event.act {
            Act::Started(..)
            | Act::Crashed(_)
            | Act::Ended(..)
            | Act::Notice(_, Notice::OwnId(_)) => self.check_process(index, old_id),
            Act::Fault(Fault::Pause(node) | Fault::Resume(node)) => {
                self.check_process(index, self.ledger.view.node(node).id());
            }
            Act::Notice(_, Notice::DebugSleep(span)) => {
                self.check_process(index, old_id);
                if let Some(episode) = old_id.and_then(|id| self.episode(id))
                    && episode.start == index
                {
                    episode.end = Some((index, event.at + span));
                }
            }
            Act::Fault(Fault::Partition(_) | Fault::Cut(_) | Fault::Mend(_) | Fault::Heal) => {
                self.check_paths(index);
            }
            Act::Notice(node, notice) => self.record_decision(index, node, notice),
            _ => {}
        }
    }

    fn record_decision(&mut self, index: usize, node: NodeNo, notice: Notice) {
        match notice {
            Notice::Pfail { peer, reason: why @ PfailReason::PingTimeout { .. } } => {
                self.record_suspicion(index, node, peer, silent_since(self.ledger.now, why));
            }
            Notice::Fail { peer, .. } => {
                if let Some(episode) = self.episode(peer) {
                    episode.failure.get_or_insert(index);
                }
                self.abandon_replaced(peer);
                if self.ledger.replicates(node, peer) {
                    self.silences.remove(&node);
                    self.silences.extend(self.start_of_silence(node, peer).map(|at| (node, at)));
                }
            }
            Notice::PfailCleared(peer) | Notice::FailCleared(peer) => {
                let is_open =
                    |episode: &mut Episode| episode.is_suspected_only && episode.end.is_none();
                if self.episode(peer).is_some_and(is_open) && !self.ledger.is_flagged(peer) {
                    self.close(index, peer);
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
                if self.ledger.view.named(from) == Some(node) =>
            {
                self.slots_given_up.insert(node, self.ledger.now);
                for master in &mut self.failures.silent_masters {
                    if master.node == node {
                        master.to.get_or_insert(self.ledger.now);
                    }
                }
            }
            _ => {}
        }
    }

    fn episode(&mut self, id: NodeIx) -> Option<&mut Episode> {
        self.failures.episodes.get_mut(*self.latest.get(&id)?)
    }

    /// Opens or closes the episode of an ID, after an event that may have silenced or restored it.
    fn check_process(&mut self, index: usize, id: Option<NodeIx>) {
        let Some(id) = id else { return };
        let is_cut_off =
            self.ledger.view.named(id).is_some_and(|node| self.cut_off.contains(&node));
        let silence = self.ledger.process_silence(id).or(is_cut_off.then_some(Silence::CutOff));

        let open = self.episode(id).filter(|episode| episode.end.is_none());
        let is_certain = open.as_ref().is_some_and(|episode| !episode.is_suspected_only);
        if is_certain == silence.is_some() {
            return;
        }
        // A crash or a partition ends an episode that consisted only of flags.
        if open.is_some() {
            self.close(index, id);
        }
        if silence.is_some() {
            self.open(index, id, silence, None);
        }
    }

    fn check_paths(&mut self, index: usize) {
        let views = self.ledger.view.nodes();
        let masters = views.filter(|(_, view)| view.id().is_some_and(|id| view.owns_slots(id)));
        let masters = Vec::from_iter(masters.map(|(node, _)| node));

        for node in self.ledger.story.plan.roster.members() {
            let lost = masters
                .iter()
                .filter(|&&master| !self.ledger.is_connected(node.into(), master.into()));
            let has_changed = if lost.count() >= majority(masters.len()) {
                self.cut_off.insert(node)
            } else {
                self.cut_off.remove(&node)
            };
            if has_changed {
                self.check_process(index, self.ledger.view.node(node).id());
            }
        }
    }

    /// Opens an episode. `flagged_since` is set if it starts with a flag.
    fn open(
        &mut self,
        start: usize,
        id: NodeIx,
        silence: Option<Silence>,
        flagged_since: Option<Time>,
    ) {
        let Some(node) = self.ledger.story.node(id) else { return };
        let view = &self.ledger.view;
        // A node that has a new ID no longer knows the slots of its old one.
        let had_slots = match view.named(id) {
            Some(node) => view.node(node).owns_slots(id),
            None => view.nodes().any(|(_, view)| view.owns_slots(id)),
        };
        let earlier_failure = self.episode(id).and_then(|episode| episode.failure);

        self.latest.insert(id, self.failures.episodes.len());
        self.failures.episodes.push(Episode {
            node,
            id,
            had_slots,
            silence,
            start,
            from: flagged_since.unwrap_or(self.ledger.now),
            end: None,
            suspicions: Vec::new(),
            peak: Tally::default(),
            failure: earlier_failure.filter(|_| self.ledger.is_marked(id)),
            is_suspected_only: flagged_since.is_some(),
        });
    }

    fn close(&mut self, index: usize, id: NodeIx) {
        let now = self.ledger.now;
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
            self.open(index, about, self.ledger.fault_between(node, about), Some(from));
        }

        let Some(&latest) = self.latest.get(&about) else { return };
        let episode = &mut self.failures.episodes[latest];
        if episode.failure.is_none() {
            episode.suspicions.push(index);
            episode.peak = episode.peak.max(self.ledger.flags(about, node));
        }
    }

    /// Returns the time from which a quorum got no replies from a master that was running.
    fn start_of_silence(&self, replica: NodeNo, master: NodeIx) -> Option<Time> {
        let ledger = &self.ledger;
        let node = ledger.responsive(master)?;

        // A replica that has taken over counts towards the quorum only from then on.
        let mut timeouts = Vec::new();
        for (observer, Timeout { since, .. }) in ledger.timeouts_on(master) {
            let takeover = self.takeovers.get(&observer).filter(|&&at| at > since);
            timeouts.push((takeover.copied().unwrap_or(since), takeover.is_some()));
        }
        timeouts.sort_unstable();

        // Reports outlive the flags behind them, so a quorum need not have had its flags at once.
        let since = match timeouts.get(ledger.flags(master, replica).quorum() - 1) {
            // The master was never missed by a majority of the elected masters.
            Some((_, true)) => return None,
            Some(&(since, false)) => since,
            None => match ledger.last(Series::Suspicions(master))? {
                &StoryEvent { at, act: Act::Notice(_, Notice::Pfail { reason, .. }), .. } => {
                    silent_since(at, reason)
                }
                _ => return None,
            },
        };
        // The record of service already has the time for which a process was down.
        let was_down = [Series::Returns(node), Series::Sleeps(node)]
            .into_iter()
            .any(|series| ledger.happened_since(series, since));
        if was_down {
            return None;
        }

        Some(self.time_of_fault(replica, master, since))
    }

    /// Returns the time of the last fault on `peer` within one node timeout before `since`, the time
    /// of an unanswered ping from `node`. Returns `since` if there is no such fault. An impairment
    /// counts only if it explains a timeout.
    fn time_of_fault(&self, node: NodeNo, peer: NodeIx, since: Time) -> Time {
        let Ledger { story, view, .. } = &self.ledger;
        let timeout = view.node(node).node_timeout().span();
        let (disturbances, _) = self.ledger.split(Series::Disturbances);
        let earlier = disturbances.iter().rev().map(|&event| &story.turns[event]);
        let recent = earlier.take_while(|event| event.at + timeout >= since);

        let fault = recent.filter(|event| event.at <= since).find(|event| match &event.act {
            Act::Fault(Fault::Partition(_)) => true,
            Act::Fault(fault) => {
                !is_repair(fault)
                    && !is_impairment(fault)
                    && story.node(peer).is_some_and(|peer| fault.nodes().contains(&peer))
            }
            _ => false,
        });

        let observers = self.ledger.timeouts_on(peer).map(|(observer, _)| observer).chain([node]);
        let impaired = observers.filter_map(|observer| self.start_of_impairment(observer, peer));
        let impaired = impaired.filter(|&from| from <= since && from + timeout >= since);
        impaired.chain(fault.map(|event| event.at)).max().unwrap_or(since)
    }

    /// Returns the time from which a fault on `peer` or its links has made its replies to `node` late.
    fn start_of_impairment(&self, node: NodeNo, peer: NodeIx) -> Option<Time> {
        let story = self.ledger.story;
        let wait = self.ledger.reply_wait(node, peer)?;
        let found = ReplyWait { active_after: wait.since, ..wait }.impairment(story)?;
        match &story.turns[found.event?].act {
            Act::Fault(fault) if fault.nodes().contains(&wait.peer) => Some(found.from),
            _ => None,
        }
    }

    fn record_failover(&mut self, event: usize, winner: NodeNo, id: NodeIx, by: PromotionBasis) {
        let ledger = &self.ledger;
        let kind = match self.elections.get(&winner).and_then(|elections| elections.latest) {
            _ if by == PromotionBasis::Takeover => FailoverKind::Takeover,
            _ if ledger.story.is_real() => FailoverKind::Unknown,
            Some(request) => FailoverKind::Manual(request),
            None => FailoverKind::Automatic,
        };
        if kind == FailoverKind::Takeover {
            self.takeovers.insert(winner, ledger.now);
        }

        let live_master =
            ledger.responsive(id).filter(|_| ledger.view.node(winner).marks_failed(id));
        self.failures.failovers.push(Failover {
            event,
            at: ledger.now,
            kind,
            winner,
            master: ledger.story.node(id),
            is_of_live_master: live_master.is_some(),
        });

        if live_master.is_none() {
            return;
        }
        if let Some(&from) = self.silences.get(&winner) {
            self.abandon(id, from);
        } else if !self.takeovers.is_empty() {
            self.abandon(id, ledger.now);
        }
    }

    /// Handles a FAIL flag for a master that may have been replaced without one, by a command.
    fn abandon_replaced(&mut self, id: NodeIx) {
        let Some((_, promoted)) = self.ledger.successor(id) else { return };
        self.abandon(id, promoted);

        // A slow master can learn of its successor before the others have timed out on it.
        let Some(node) = self.ledger.responsive(id) else { return };
        let Some(&given_up) = self.slots_given_up.get(&node) else { return };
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
    fn abandon(&mut self, id: NodeIx, from: Time) {
        let Some(node) = self.ledger.responsive(id) else { return };
        let view = self.ledger.view.node(node);
        let masters = &mut self.failures.silent_masters;
        let is_known = masters.iter().any(|master| master.node == node && master.to.is_none());
        if !is_known && view.role() == NodeRole::Master && view.owns_slots(id) {
            masters.push(UnresponsiveMaster { node, from, to: None });
        }
    }
}
