//! Describes the moments between steps. Every sentence is derived from the state at that moment, so
//! it cannot outlive the facts.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::vec::IntoIter;

use serde::Serialize;

use crate::page::event::PageEventKind as Kind;
use crate::page::narration::cursor::PageCursor;
use crate::page::narration::steps::NarrationStep;
use crate::page::narration::{NarrationContext, NarrationInput};
use sim_analysis::trace::formatter::{Explanation, MembershipPhrase, StatusMessage};
use sim_analysis::trace::{
    ActivityChange, ElectionProgress, EventKind, FailureFlags, FlagIndex, NodeActivity,
    OutagePhase, PeerHealth, PendingPing, PhaseKind, Playback, ProcessState,
};
use sim_core::{SlotSet, Time};
use sim_engine::NodeNo;
use sim_node::NodeRole;

/// An unanswered ping is described once it has been pending for this many microseconds.
const PING_WAIT_MIN: u64 = 50_000;
/// The viewer replaces this with the time since [`Situation::since`].
const ELAPSED_PLACEHOLDER: &str = "{waited}";
const DETAILS_MAX: usize = 2;
/// In a large cluster, quorums are only counted while at most this many peers are suspected.
const COUNTED_PEERS_MAX: usize = 4;

type NodesByPhrase = BTreeMap<MembershipPhrase, Vec<NodeNo>>;

#[derive(Serialize, Default)]
pub(super) struct Situations {
    /// The distinct situations.
    situations: Vec<Situation>,
    /// Each change, as (time, number of events so far, index into `situations`).
    changes: Vec<(u64, usize, usize)>,
}

#[derive(Serialize, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Situation {
    what: String,
    why: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    since: Option<u64>,
    /// True if the last step is a fault that no node has noticed, and so remains the headline.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_unnoticed: bool,
    /// The nodes that count a quorum against a peer without having checked it, as (node, peer).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unchecked: Vec<(u32, u32)>,
}

impl Situations {
    pub(super) fn of(context: &NarrationContext<'_>, steps: &[NarrationStep]) -> Situations {
        let NarrationInput { trace, timeline, .. } = context.source;
        let phases = OutagePhase::without_hindsight(trace, timeline.time_origin);
        let playback = Playback::of(trace).indexing_flags(context.members.iter().copied());
        let mut pending = change_points(context, steps, &phases);
        let mut writer = SituationWriter {
            run: context,
            cursor: PageCursor::new(context, playback),
            phases,
            activity_changes: trace.activity_changes().into_iter().peekable(),
            activities: BTreeMap::new(),
            network: None,
            now: 0,
        };
        let mut indices = BTreeMap::new();
        let mut all = Situations::default();

        while let Some((at, count)) = pending.pop_first() {
            writer.advance(at, count);
            pending.extend(writer.next_deadline().map(|at| point_at(context, at)));

            let completed = &steps[..steps.partition_point(|step| step.end <= count)];
            let situation = writer.describe(completed.last());
            let index = *indices.entry(situation.clone()).or_insert(all.situations.len());
            if index == all.situations.len() {
                all.situations.push(situation);
            }
            if all.changes.last().is_none_or(|&(.., last)| last != index) {
                all.changes.push((at, count, index));
            }
        }
        all
    }
}

/// Returns the moments at which the situation may change, as (time, number of events so far).
fn change_points(
    context: &NarrationContext<'_>,
    steps: &[NarrationStep],
    phases: &[OutagePhase],
) -> BTreeSet<(u64, usize)> {
    let zero = context.source.timeline.time_origin.0;
    let mut times = BTreeSet::new();
    for event in context.events {
        // Failure reports are most of a large run, and the one that completes a quorum marks FAIL.
        if !context.is_large
            || !matches!(event.what, Kind::Reported { .. } | Kind::ReportOver { .. })
        {
            times.insert(event.at);
        }
    }
    times.extend(context.handovers.iter().map(|period| period.to + 1));
    times.extend(context.timeouts.keys().map(|&(_, at)| at));
    times.extend(context.source.trace.task_times().iter().map(|time| time.0));
    for phase in phases {
        times.extend([phase.from.0, phase.to.0]);
    }

    let mut points = BTreeSet::from([(zero, 0)]);
    points.extend(times.range(zero..).map(|&at| point_at(context, at)));
    points.extend(steps.iter().map(|step| (step.at, step.end)));
    points
}

fn point_at(context: &NarrationContext<'_>, at: u64) -> (u64, usize) {
    (at, context.events.partition_point(|event| event.at <= at))
}

struct SituationWriter<'a> {
    run: &'a NarrationContext<'a>,
    cursor: PageCursor<'a>,
    phases: Vec<OutagePhase>,
    activity_changes: Peekable<IntoIter<ActivityChange>>,
    activities: BTreeMap<NodeNo, Option<NodeActivity>>,
    /// The state of the network, if any path is cut.
    network: Option<StatusMessage<'static>>,
    now: u64,
}

impl<'a> SituationWriter<'a> {
    fn advance(&mut self, now: u64, count: usize) {
        let mut passed = self.run.events[self.cursor.applied..count].iter();
        let has_fault =
            passed.any(|event| matches!(self.run.event_kind(event), Some(EventKind::Fault(_))));
        self.cursor.advance(now, count);
        self.now = now;
        while let Some(change) = self.activity_changes.next_if(|change| change.at.0 <= now) {
            self.activities.insert(change.node, change.activity);
        }

        let cuts = self.cursor.playback.cuts();
        if cuts.is_empty() {
            self.network = None;
        } else if has_fault || self.network.is_none() {
            let is_split = cuts.separates(self.run.source.trace.plan.roster.members());
            self.network =
                Some(if is_split { StatusMessage::Partitioned } else { StatusMessage::PartlyCut });
        }
    }

    fn state(&self) -> &Playback<'a> {
        &self.cursor.playback
    }

    fn flag_index(&self) -> &FlagIndex {
        self.state().flags()
    }

    /// Returns the next time at which the situation changes even without an event.
    fn next_deadline(&self) -> Option<u64> {
        let members = self.run.members.iter();
        let elections = members.filter_map(|&node| self.state().election_deadline(node));
        let ping = self.flag_index().oldest_ping().map(|ping| ping.since.0 + PING_WAIT_MIN);
        elections.map(|until| until.0 + 1).chain(ping).filter(|&at| at > self.now).min()
    }

    fn describe(&self, last_step: Option<&NarrationStep>) -> Situation {
        if self.run.members.is_empty() {
            return situation(&self.text(StatusMessage::NoCluster), String::new());
        }

        let mut situation = self.describe_shown_nodes(last_step);
        situation.unchecked =
            self.unchecked_quorums().into_iter().map(|(node, peer)| (node.0, peer.0)).collect();
        if self.run.hides_nodes && last_step.is_some() {
            let caveat = self.run.formatter.explain(Explanation::PartialCount);
            situation.why = format!("{} {caveat}", situation.why).trim_start().to_owned();
        }
        situation
    }

    fn describe_shown_nodes(&self, last_step: Option<&NarrationStep>) -> Situation {
        if let Some(step) = last_step
            && self.is_undetected(step)
        {
            let what = format!("{} {}", step.caption.what, self.text(StatusMessage::Undetected));
            return Situation { is_unnoticed: true, ..self.awaiting_pong(what) };
        }

        let source = self.run.source;
        let tasks = source.trace.task_statuses(Time(self.now), &source.timeline.names);
        let non_members = self.non_members();
        let mut sentences =
            [vec![self.fault()], self.activities(), tasks, self.membership(&non_members)].concat();
        sentences.retain(|sentence| !sentence.is_empty());
        let fault = sentences.join(" ");
        if let Some(period) = self.run.handovers_in(self.now, self.now) {
            let gap = period.longest_gap_until(self.now).map(Explanation::HandoverDowntime);
            let reason = gap.map(|gap| self.run.formatter.explain(gap)).unwrap_or_default();
            return situation(
                &format!("{fault} {}", self.text(StatusMessage::SlotsMoving)),
                reason,
            );
        }

        let service = self.cursor.service;
        let mut details = self.details(&non_members);
        if !fault.is_empty() || !details.is_empty() || service.has_outage {
            if details.is_empty() && !self.run.hides_nodes {
                details.push(self.text(StatusMessage::NoFlags));
            }
            if fault.is_empty() && service.headline.is_empty() {
                return situation(&self.text(StatusMessage::NoEventsYet), details.join(" "));
            }
            return situation(&format!("{fault} {}", service.headline), details.join(" "));
        }

        // A node can stop responding without being down, for example during a slow command.
        if self.flag_index().oldest_ping().is_some() {
            return self.awaiting_pong(service.headline.clone());
        }
        let reason = match last_step {
            Some(_) => service.headline.clone(),
            None => self.text(StatusMessage::Introduction(&self.run.source.trace.servers())),
        };
        if self.running_nodes().is_empty() {
            return situation(&self.text(StatusMessage::NoneStarted), reason);
        }
        situation(&self.text(StatusMessage::Healthy), reason)
    }

    /// Returns true if a step is a fault that is still in effect and has not led to any flag.
    fn is_undetected(&self, step: &NarrationStep) -> bool {
        if step.next_event.is_some_and(|next| self.cursor.applied > next) {
            return false;
        }
        match self.run.first_event(step).what {
            Kind::Partition { .. } | Kind::Cut(_) => {
                let running = self.running_nodes();
                self.network.is_some()
                    && running.len() > 1
                    && !running.iter().any(|&node| self.flag_index().is_flagged(node))
            }
            Kind::Down { .. } => {
                let mut nodes =
                    step.events.iter().filter_map(|&index| self.run.events[index].what.node());
                !self.running_nodes().is_empty()
                    && nodes.all(|node| {
                        self.run.source.selected.contains(node)
                            && !self.run.memberships.is_outside(node, self.cursor.applied)
                            && !self.flag_index().is_flagged(node)
                    })
            }
            _ => false,
        }
    }

    /// Explains a headline with the oldest unanswered ping.
    fn awaiting_pong(&self, what: String) -> Situation {
        let timeout = |node| self.run.timeout(node, self.now).span();
        match self.flag_index().oldest_ping() {
            Some(PendingPing { since, node, peer }) if self.now >= since.0 + PING_WAIT_MIN => {
                // The page knows nothing before its time zero.
                let since = since.max(self.run.source.timeline.time_origin).0;
                let reason = self.text(StatusMessage::UnansweredPing {
                    node,
                    peer,
                    waited: ELAPSED_PLACEHOLDER,
                    timeout: timeout(node),
                });
                Situation { what, why: reason, since: Some(since), ..Situation::default() }
            }
            _ => {
                let mut timeouts = self.running_nodes().into_iter().map(timeout);
                let common = timeouts.next().filter(|&first| timeouts.all(|other| other == first));
                situation(&what, self.text(StatusMessage::NodeTimeout(common)))
            }
        }
    }

    /// Describes the nodes that are down, or else the paths that are cut. The result may be empty.
    fn fault(&self) -> String {
        let members = self.run.source.trace.plan.roster.members();
        let down = Vec::from_iter(members.filter(|&node| {
            matches!(self.state().process(node), ProcessState::Down | ProcessState::Paused)
        }));
        if down.is_empty() {
            return self.network.map(|status| self.text(status)).unwrap_or_default();
        }
        if down.iter().all(|&node| self.state().process(node) == ProcessState::Paused) {
            return self.text(StatusMessage::Paused(&down));
        }
        self.text(StatusMessage::Down(&down))
    }

    /// Describes the running nodes that are busy with something other than their data.
    fn activities(&self) -> Vec<String> {
        let nodes_with = |activity| {
            let mut nodes = self.running_nodes();
            nodes.retain(|node| self.activities.get(node) == Some(&Some(activity)));
            Some(nodes).filter(|nodes| !nodes.is_empty())
        };
        let mut sentences = Vec::new();
        if self.activities.values().all(Option::is_none) {
            return sentences;
        }
        if let Some(nodes) = nodes_with(NodeActivity::ShuttingDown) {
            sentences.push(self.text(StatusMessage::ShuttingDown(&nodes)));
        }
        if let Some(nodes) = nodes_with(NodeActivity::Blocked) {
            sentences.push(self.text(StatusMessage::Blocked(&nodes)));
        }
        sentences
    }

    /// Groups the nodes that have run, but are not simply members.
    fn non_members(&self) -> NodesByPhrase {
        let mut groups = NodesByPhrase::new();
        for &node in &self.run.members {
            let phrase = self.run.memberships.phrase(node, self.cursor.applied);
            if phrase != MembershipPhrase::Joined && self.state().node(node).id().is_some() {
                groups.entry(phrase).or_default().push(node);
            }
        }
        groups
    }

    fn membership(&self, non_members: &NodesByPhrase) -> Vec<String> {
        let is_fresh = |&node: &NodeNo| {
            self.run.memberships.phrase(node, self.cursor.applied) == MembershipPhrase::Outside
        };
        if let Some(nodes) = non_members.get(&MembershipPhrase::Outside)
            && nodes.len() > 1
            && self.run.members.iter().all(is_fresh)
        {
            return vec![self.text(StatusMessage::NoClusterYet(nodes))];
        }

        let groups = non_members.iter().take(DETAILS_MAX);
        groups.map(|(&phrase, nodes)| self.text(StatusMessage::Membership(nodes, phrase))).collect()
    }

    /// Returns the most important sentences about an unhealthy cluster.
    fn details(&self, non_members: &NodesByPhrase) -> Vec<String> {
        let mut details = Vec::from_iter(self.cursor.service.causes.first().cloned());
        let unchecked = self
            .unchecked_quorums()
            .first()
            .map(|&(node, peer)| self.text(StatusMessage::QuorumUnchecked { node, peer }));
        details.extend(self.election().or(unchecked).or_else(|| self.phase()));
        for (flags, is_fail) in [(&self.flag_index().fail, true), (&self.flag_index().pfail, false)]
        {
            if details.len() < DETAILS_MAX {
                details.extend(self.flags(flags, is_fail));
            }
        }

        // The node tables explain why a node outside the cluster refuses clients.
        if let Some(nodes) = non_members.values().next() {
            let NarrationContext { memberships, formatter, .. } = self.run;
            let tables = memberships.explain(nodes, self.cursor.applied, self.state(), formatter);
            let has_members = non_members.values().flatten().count() < self.running_nodes().len();
            let position = if has_members { details.len() } else { 0 };
            details.splice(position..position, tables);
        }
        details.extend(self.refusal());
        details.truncate(DETAILS_MAX);
        details
    }

    /// Returns each node that has not checked its quorum against a peer yet, with that peer.
    fn unchecked_quorums(&self) -> Vec<(NodeNo, NodeNo)> {
        let suspected = self.flag_index().pfail.by_peer();
        if self.run.is_large && suspected.len() > COUNTED_PEERS_MAX {
            return Vec::new();
        }

        let mut pairs = Vec::new();
        for (&peer, nodes) in suspected {
            pairs.extend(nodes.iter().map(|&node| (node, peer)));
        }
        pairs.retain(|&(node, peer)| self.run.has_unchecked_quorum(&self.cursor, node, peer));
        pairs
    }

    fn election(&self) -> Option<String> {
        let state = self.state();
        let mut asking = Vec::new();
        let mut waiting = Vec::new();
        for &node in &self.run.members {
            let Some(progress) = state.election_progress(node) else { continue };
            let is_current = state.election_deadline(node) >= Some(Time(self.now));
            let master = state.master_of(node).and_then(|master| state.peer_health(node, master));
            match progress {
                ElectionProgress::RequestedVotes { .. } if is_current => asking.push(node),
                ElectionProgress::Scheduled(_)
                    if is_current || master == Some(PeerHealth::Failed) =>
                {
                    waiting.push(node);
                }
                _ => {}
            }
        }

        if !asking.is_empty() {
            return Some(self.text(StatusMessage::AwaitingVotes(&asking)));
        }
        if waiting.is_empty() {
            return None;
        }
        Some(self.text(StatusMessage::AwaitingElection(&waiting)))
    }

    fn phase(&self) -> Option<String> {
        match OutagePhase::kind_at(&self.phases, Time(self.now))? {
            // The scenario's clients may not share the outage of the majority side.
            _ if !self.cursor.service.has_outage => None,
            // The flags show this phase better.
            PhaseKind::AwaitingQuorum { .. } => None,
            kind => Some(self.text(StatusMessage::Phase(kind))),
        }
    }

    fn flags(&self, flags: &FailureFlags, is_fail: bool) -> Vec<String> {
        let describe = |peers: &[NodeNo], nodes: Option<&BTreeSet<NodeNo>>| {
            let nodes = nodes.map(|nodes| Vec::from_iter(nodes.iter().copied()));
            self.text(StatusMessage::Flagged { peers, is_fail, by: nodes.as_deref() })
        };
        let Some(first) = flags.by_peer().values().next() else { return Vec::new() };

        // "A and B are flagged by C and D" implies that each of them flags both.
        let is_uniform = flags.are_uniform();
        if is_uniform || flags.by_peer().len() > DETAILS_MAX {
            return vec![describe(
                &Vec::from_iter(flags.by_peer().keys().copied()),
                is_uniform.then_some(first),
            )];
        }
        flags.by_peer().iter().map(|(&peer, nodes)| describe(&[peer], Some(nodes))).collect()
    }

    fn refusal(&self) -> Option<String> {
        let mut nodes = self.running_nodes();
        nodes.retain(|&node| !self.state().node(node).state_ok());
        let first = *nodes.first()?;
        if nodes.iter().all(|&node| self.run.memberships.is_outside(node, self.cursor.applied)) {
            return None;
        }
        let text = self.text(StatusMessage::ClusterDown(&nodes));
        // A node has no role until it has read its nodes.conf.
        if nodes.len() > 1 || self.state().node(first).role() == NodeRole::Unknown {
            return Some(text);
        }

        // The view of one node can have a gap even though the slots are served.
        let gaps = SlotSet::full().without(&self.state().slots_where(first, |_| true));
        if gaps.is_empty() {
            return Some(text);
        }
        Some(format!("{text} {}", self.text(StatusMessage::Unassigned(first, &gaps))))
    }

    /// Returns the displayed nodes that are neither down nor paused.
    fn running_nodes(&self) -> Vec<NodeNo> {
        let members = self.run.members.iter().copied();
        members.filter(|&node| self.state().process(node) == ProcessState::Running).collect()
    }

    fn text(&self, status: StatusMessage<'_>) -> String {
        self.run.formatter.describe_status(status)
    }
}

fn situation(what: &str, reason: String) -> Situation {
    Situation { what: what.trim().to_owned(), why: reason, ..Situation::default() }
}
