//! Describes the moments between steps. Every sentence is derived from the state at that moment, so
//! it cannot outlive the facts.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::page::event::PageEventKind as Kind;
use crate::page::narration::NarrationContext;
use crate::page::narration::flags::{FailureFlagMap, Health, PendingPing};
use crate::page::narration::replay::{PageReplay, ReplayedNode, ReplayedProcess};
use crate::page::narration::steps::NarrationStep;
use sim_analysis::trace::formatter::{Explanation, StatusMessage};
use sim_analysis::trace::{Cuts, EventKind, Outage, PhaseKind};
use sim_core::{SlotSet, Span, Time};
use sim_engine::NodeNo;

/// An unanswered ping is described once it has been pending for this many microseconds.
const PING_WAIT_MIN: u64 = 50_000;
/// The viewer replaces this with the time since [`Situation::since`].
const ELAPSED_PLACEHOLDER: &str = "{waited}";
const DETAILS_MAX: usize = 2;
/// In a large cluster, quorums are only counted while at most this many peers are suspected.
const COUNTED_PEERS_MAX: usize = 4;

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
        let mut pending = change_points(context, steps);
        let mut writer = SituationWriter {
            run: context,
            state: PageReplay::new(context),
            cuts: Cuts::default(),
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
    for phase in context.source.outages.iter().flat_map(|outage| &outage.phases) {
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
    state: PageReplay<'a>,
    cuts: Cuts,
    /// The state of the network, if any path is cut.
    network: Option<StatusMessage<'static>>,
    now: u64,
}

impl SituationWriter<'_> {
    fn advance(&mut self, now: u64, count: usize) {
        let directory = &self.run.source.trace.plan.roster;
        let mut has_fault = false;
        for event in &self.run.events[self.state.applied..count] {
            if let Some(EventKind::Fault(fault)) = self.run.event_kind(event) {
                self.cuts.apply(fault, directory.members());
                has_fault = true;
            }
        }
        if self.cuts.is_empty() {
            self.network = None;
        } else if has_fault {
            let is_split = self.cuts.separates(directory.members());
            self.network =
                Some(if is_split { StatusMessage::Partitioned } else { StatusMessage::PartlyCut });
        }

        self.state.advance(count);
        self.now = now;
    }

    /// Returns the next time at which the situation changes even without an event.
    fn next_deadline(&self) -> Option<u64> {
        let elections = self.run.members.iter().filter_map(|&node| self.state.node(node).election);
        let ping = self.state.flags.pending_pings.first().map(|ping| ping.since + PING_WAIT_MIN);
        elections.map(|election| election.until + 1).chain(ping).filter(|&at| at > self.now).min()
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
        let fault = format!("{} {}", self.fault(), tasks.join(" ")).trim().to_owned();
        if let Some(period) = self.run.handovers_in(self.now, self.now) {
            let reason =
                self.run.formatter.explain(Explanation::HandoverDowntime(Span(period.longest_gap)));
            return situation(
                &format!("{fault} {}", self.text(StatusMessage::SlotsMoving)),
                reason,
            );
        }

        let service = self.state.service;
        let mut details = self.details();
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
        if !self.state.flags.pending_pings.is_empty() {
            return self.awaiting_pong(service.headline.clone());
        }
        let reason = match last_step {
            Some(_) => service.headline.clone(),
            None => self.text(StatusMessage::Introduction(&self.run.source.trace.servers())),
        };
        if self.nodes_where(ReplayedNode::is_up).is_empty() {
            return situation(&self.text(StatusMessage::NoneStarted), reason);
        }
        situation(&self.text(StatusMessage::Healthy), reason)
    }

    /// Returns true if a step is a fault that is still in effect and has not led to any flag.
    fn is_undetected(&self, step: &NarrationStep) -> bool {
        if step.next_event.is_some_and(|next| self.state.applied > next) {
            return false;
        }
        match self.run.first_event(step).what {
            Kind::Partition { .. } | Kind::Cut(_) => {
                let running = self.nodes_where(ReplayedNode::is_up);
                self.network.is_some()
                    && running.len() > 1
                    && !running.iter().any(|&node| self.state.flags.is_flagged(node))
            }
            Kind::Down { .. } => {
                let mut nodes =
                    step.events.iter().filter_map(|&index| self.run.events[index].what.node());
                !self.nodes_where(ReplayedNode::is_up).is_empty()
                    && nodes.all(|node| {
                        self.run.source.selected.contains(node)
                            && !self.state.flags.is_flagged(node)
                    })
            }
            _ => false,
        }
    }

    /// Explains a headline with the oldest unanswered ping.
    fn awaiting_pong(&self, what: String) -> Situation {
        let timeout = |node| self.run.timeout(node, self.now).span();
        match self.state.flags.pending_pings.first() {
            Some(&PendingPing { since, node, peer }) if self.now >= since + PING_WAIT_MIN => {
                let reason = self.text(StatusMessage::UnansweredPing {
                    node,
                    peer,
                    waited: ELAPSED_PLACEHOLDER,
                    timeout: timeout(node),
                });
                Situation { what, why: reason, since: Some(since), ..Situation::default() }
            }
            _ => {
                let mut timeouts = self.nodes_where(ReplayedNode::is_up).into_iter().map(timeout);
                let common = timeouts.next().filter(|&first| timeouts.all(|other| other == first));
                situation(&what, self.text(StatusMessage::NodeTimeout(common)))
            }
        }
    }

    /// Describes the nodes that are down, or else the paths that are cut. The result may be empty.
    fn fault(&self) -> String {
        let members = self.run.source.trace.plan.roster.members();
        let down = Vec::from_iter(members.filter(|&node| self.state.node(node).has_stopped()));
        if down.is_empty() {
            return self.network.map(|status| self.text(status)).unwrap_or_default();
        }
        if down.iter().all(|&node| self.state.node(node).process == ReplayedProcess::Paused) {
            return self.text(StatusMessage::Paused(&down));
        }
        self.text(StatusMessage::Down(&down))
    }

    /// Returns the most important sentences about an unhealthy cluster.
    fn details(&self) -> Vec<String> {
        let mut details = Vec::from_iter(self.state.service.causes.first().cloned());
        let unchecked = self
            .unchecked_quorums()
            .first()
            .map(|&(node, peer)| self.text(StatusMessage::QuorumUnchecked { node, peer }));
        details.extend(self.election().or(unchecked).or_else(|| self.phase()));
        for (flags, is_fail) in [(&self.state.flags.fail, true), (&self.state.flags.pfail, false)] {
            if details.len() < DETAILS_MAX {
                details.extend(self.flags(flags, is_fail));
            }
        }
        details.extend(self.refusal());
        details.truncate(DETAILS_MAX);
        details
    }

    /// Returns each node that has not checked its quorum against a peer yet, with that peer.
    fn unchecked_quorums(&self) -> Vec<(NodeNo, NodeNo)> {
        let suspected = &self.state.flags.pfail.by_peer;
        if self.run.is_large && suspected.len() > COUNTED_PEERS_MAX {
            return Vec::new();
        }

        let mut pairs = Vec::new();
        for (&peer, nodes) in suspected {
            pairs.extend(nodes.iter().map(|&node| (node, peer)));
        }
        pairs.retain(|&(node, peer)| {
            self.run.has_unchecked_quorum(&self.state, self.now, node, peer)
        });
        pairs
    }

    fn election(&self) -> Option<String> {
        let asking = self.nodes_where(|node| {
            node.is_up()
                && node
                    .election
                    .is_some_and(|election| election.has_started && self.now <= election.until)
        });
        if !asking.is_empty() {
            return Some(self.text(StatusMessage::AwaitingVotes(&asking)));
        }

        let waiting = self.nodes_where(|node| {
            let Some(election) = node.election else { return false };
            let is_needed = node.master.is_some_and(|master| node.health(master) == Health::Fail);
            node.is_up() && !election.has_started && (is_needed || self.now <= election.until)
        });
        if waiting.is_empty() {
            return None;
        }
        Some(self.text(StatusMessage::AwaitingElection(&waiting)))
    }

    fn phase(&self) -> Option<String> {
        match Outage::phase_kind_at(self.run.source.outages, Time(self.now))? {
            // The outage may begin with a later event of this instant.
            _ if !self.state.service.has_outage => None,
            // The flags show this phase better.
            PhaseKind::AwaitingQuorum { .. } => None,
            kind => Some(self.text(StatusMessage::Phase(kind))),
        }
    }

    fn flags(&self, flags: &FailureFlagMap, is_fail: bool) -> Vec<String> {
        let describe = |peers: &[NodeNo], nodes: Option<&BTreeSet<NodeNo>>| {
            let nodes = nodes.map(|nodes| Vec::from_iter(nodes.iter().copied()));
            self.text(StatusMessage::Flagged { peers, is_fail, by: nodes.as_deref() })
        };
        let Some(first) = flags.by_peer.values().next() else { return Vec::new() };

        // "A and B are flagged by C and D" implies that each of them flags both.
        let is_uniform = flags.are_uniform();
        if is_uniform || flags.by_peer.len() > DETAILS_MAX {
            return vec![describe(
                &Vec::from_iter(flags.by_peer.keys().copied()),
                is_uniform.then_some(first),
            )];
        }
        flags.by_peer.iter().map(|(&peer, nodes)| describe(&[peer], Some(nodes))).collect()
    }

    fn refusal(&self) -> Option<String> {
        let nodes = self.nodes_where(|node| node.is_up() && !node.is_ok);
        let state = self.state.node(*nodes.first()?);
        let text = self.text(StatusMessage::ClusterDown(&nodes));
        if nodes.len() > 1 || state.process == ReplayedProcess::Starting {
            return Some(text);
        }

        // The view of one node can have a gap even though the slots are served.
        let gaps = SlotSet::full().without(&state.slots_of(|_| true));
        if gaps.is_empty() {
            return Some(text);
        }
        Some(format!("{text} {}", self.text(StatusMessage::Unassigned(nodes[0], &gaps))))
    }

    fn nodes_where(&self, matches: impl Fn(&ReplayedNode) -> bool) -> Vec<NodeNo> {
        self.run.members.iter().copied().filter(|&node| matches(self.state.node(node))).collect()
    }

    fn text(&self, status: StatusMessage<'_>) -> String {
        self.run.formatter.describe_status(status)
    }
}

fn situation(what: &str, reason: String) -> Situation {
    Situation { what: what.trim().to_owned(), why: reason, ..Situation::default() }
}
