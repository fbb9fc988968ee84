//! Traces each event back to a fault, a command or a process start.
//!
//! Most causes are taken directly from the notices, which list the failure reports and votes that
//! were counted, or the sender of a message. The remaining causes are inferred from the state of
//! the cluster at the time. For example, a peer times out because it is down or because the path to
//! it is cut. A cause always precedes its effect.

mod connectivity;
mod facts;
mod failover;
pub(crate) mod impairments;
mod service;
mod tasks;
mod views;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use connectivity::silent_since;
pub(super) use facts::is_impairment;
pub(crate) use facts::is_repair;
pub(crate) use impairments::NoReplyCause;
pub(super) use impairments::{Impairment, ImpairmentIndex, QUEUED_FSYNCS, ReplyWait};

use crate::trace::causes::facts::{Fact, LatestFacts};
use crate::trace::{EventKind, Trace, TraceEvent};
use sim_core::NodeIx;
use sim_engine::{NodeNo, View};
use sim_node::{Exit, FailEvidence, Notice, PfailReason};

/// The causal graph of a story. Events are identified by their indices.
#[derive(Debug)]
pub struct CausalGraph {
    /// The direct causes of all events, in the order of the events.
    causes: Vec<usize>,
    /// The position in `causes` at which each event starts, followed by the length of `causes`.
    offsets: Vec<usize>,
}

impl CausalGraph {
    /// Computes the causes of every event.
    #[must_use]
    pub fn of(trace: &Trace<'_>) -> CausalGraph {
        let view = trace.initial_view().clone();
        let mut tracer = CauseTracer { trace, view, facts: LatestFacts::default(), position: 0 };
        let mut causes = Vec::new();
        let mut offsets = vec![0];
        for (at, event) in trace.events.iter().enumerate() {
            tracer.position = at;
            let mut found = tracer.causes(event);
            found.extend(trace.rescheduling(at).map(|moved| moved.original));
            found.sort_unstable();
            found.dedup();
            causes.append(&mut found);
            offsets.push(causes.len());
            tracer.facts.record(trace, &tracer.view, at, event);
            event.kind.apply_except_reports(&mut tracer.view);
        }
        CausalGraph { causes, offsets }
    }

    /// Returns the direct causes of an event.
    #[must_use]
    pub fn direct_causes(&self, event: usize) -> &[usize] {
        match self.offsets.get(event..) {
            Some(&[start, end, ..]) => &self.causes[start..end],
            _ => &[],
        }
    }

    /// Returns the given events and all their transitive causes.
    #[must_use]
    pub fn transitive_causes(&self, events: impl IntoIterator<Item = usize>) -> BTreeSet<usize> {
        let mut all = BTreeSet::new();
        let mut pending: Vec<usize> = events.into_iter().collect();
        while let Some(event) = pending.pop() {
            if all.insert(event) {
                pending.extend(self.direct_causes(event));
            }
        }
        all
    }

    /// Returns the direct causes of each row, as row indices. Causal chains are followed through
    /// events that belong to no row, or to a later one: a row that merges several events can begin
    /// before the cause of its last event.
    #[must_use]
    pub(crate) fn row_causes(&self, rows: &[&[usize]]) -> Vec<Vec<usize>> {
        let mut row_of_event = BTreeMap::new();
        for (row, events) in rows.iter().enumerate() {
            row_of_event.extend(events.iter().map(|&event| (event, row)));
        }

        rows.iter()
            .enumerate()
            .map(|(row, events)| self.causes_of_row(row, events, &row_of_event))
            .collect()
    }

    /// Follows each causal chain of a row's `events` until it reaches an earlier row.
    fn causes_of_row(
        &self,
        row: usize,
        events: &[usize],
        row_of_event: &BTreeMap<usize, usize>,
    ) -> Vec<usize> {
        let mut earlier_rows = BTreeSet::new();
        let mut visited = BTreeSet::new();
        let mut pending = events.to_vec();

        while let Some(event) = pending.pop() {
            for &cause in self.direct_causes(event) {
                let is_new = visited.insert(cause);
                if !is_new {
                    continue;
                }
                if let Some(&cause_row) = row_of_event.get(&cause)
                    && cause_row < row
                {
                    earlier_rows.insert(cause_row);
                } else {
                    pending.push(cause);
                }
            }
        }
        earlier_rows.into_iter().collect()
    }

    /// Finds a gap in the causal chain of `event`. Returns the earliest ancestor that has no known
    /// cause and is not an external action.
    #[must_use]
    pub fn find_gap(&self, trace: &Trace<'_>, event: usize) -> Option<usize> {
        let is_gap =
            |at: &usize| self.direct_causes(*at).is_empty() && !trace.events[*at].is_external();
        self.transitive_causes([event]).into_iter().find(is_gap)
    }
}

impl TraceEvent {
    /// Returns true if the event originated outside the cluster. Such events are root causes.
    #[must_use]
    pub fn is_external(&self) -> bool {
        match self.kind {
            EventKind::Input(_)
            | EventKind::Fault(_)
            | EventKind::Started(..)
            | EventKind::Crashed(_) => true,
            ref kind if kind.is_blocking_task_start() => true,
            EventKind::Exited(_, exit) => exit != Some(Exit::Fatal),
            EventKind::CommandRejected(..)
            | EventKind::StaleAddresses { .. }
            | EventKind::Observed(..) => false,
            EventKind::Notice(_, notice) => {
                matches!(
                    notice,
                    Notice::AdminCommandReceived(_) | Notice::Settings(_) | Notice::DebugSleep(_)
                )
            }
        }
    }
}

/// Replays the events in order while tracking the state before each one.
struct CauseTracer<'s> {
    trace: &'s Trace<'s>,
    view: View,
    facts: LatestFacts,
    /// The index of the event that is being traced.
    position: usize,
}

impl CauseTracer<'_> {
    /// Returns the node that has or had this ID.
    fn node_with_id(&self, name: NodeIx) -> Option<NodeNo> {
        self.trace.node(name)
    }

    /// Returns the indices of the earlier events that directly caused `event`.
    fn causes(&self, event: &TraceEvent) -> Vec<usize> {
        // If a fault hit the node at the same moment, do not attribute the event to the running
        // command.
        if let Some(command) = event.command_event
            && !self.coincides_with_fault(event)
        {
            return vec![command];
        }
        match event.kind {
            EventKind::Input(_) | EventKind::Fault(_) | EventKind::Observed(..) => Vec::new(),
            EventKind::Started(node, _) => {
                let restart = self.facts.last(Fact::KubeletRestart(node));
                let previous_start = self.facts.last(Fact::StartedOrResumed(node));
                Vec::from_iter(restart.filter(|_| restart > previous_start))
            }
            EventKind::CommandRejected(node, _, ref error) => match error.split(' ').next() {
                Some("CLUSTERDOWN") => self.facts.latest_of([
                    Fact::StateChanged(node),
                    Fact::StartedOrResumed(node),
                    Fact::OwnConfigChanged(node),
                ]),
                Some("LOADING" | "READONLY") => self
                    .facts
                    .latest_of([Fact::StartedOrResumed(node), Fact::OwnConfigChanged(node)]),
                // No decision of the cluster protocol causes the other errors.
                _ => Vec::new(),
            },
            EventKind::StaleAddresses { node, ref peers, .. } => {
                let moved = peers.iter().chain([&node]).copied().map(Fact::AddressChanged);
                self.facts.latest_of_each(moved)
            }
            EventKind::Crashed(node) => self.cause_of_exit(node, None),
            EventKind::Exited(node, exit) => self.cause_of_exit(node, exit),
            EventKind::Notice(node, Notice::Task(task, stage)) => {
                self.cause_of_task(node, task, stage)
            }
            // Attribute state that was loaded from disk to the process start.
            EventKind::Notice(node, _) if event.is_loaded_state => {
                self.facts.latest_of_each([Fact::StartedOrResumed(node)])
            }
            EventKind::Notice(node, notice) => self.cause_of_notice(event, node, notice),
        }
    }

    /// Returns true if a process started or exited at the same instant as a fault on that node.
    fn coincides_with_fault(&self, event: &TraceEvent) -> bool {
        let kill_event = event.kind.node().and_then(|node| self.facts.last(Fact::Killed(node)));
        event.kind.is_start_or_exit()
            && kill_event.is_some_and(|at| self.trace.events[at].at == event.at)
    }

    /// Returns the cause of a process exit: a crash, an injected fault, an armed crash point or a
    /// fatal problem with the node's files.
    fn cause_of_exit(&self, node: NodeNo, exit: Option<Exit>) -> Vec<usize> {
        if let Some(crash) = self.down_since(node) {
            return vec![crash];
        }

        // A signal from before the latest start or resume does not count.
        let started = self.facts.last(Fact::StartedOrResumed(node));
        if let Some(killed) = self.facts.last(Fact::Killed(node))
            && started.is_none_or(|started| started < killed)
        {
            return vec![killed];
        }

        if let Some(armed) = self.facts.last(Fact::CrashPointArmed(node)) {
            return vec![armed];
        }
        if exit == Some(Exit::Fatal) {
            return self.facts.latest_of([Fact::DiskChanged(node), Fact::StartedOrResumed(node)]);
        }
        Vec::new()
    }

    /// Returns the event in which a node exited or was paused, if it is still unresponsive.
    fn down_since(&self, node: NodeNo) -> Option<usize> {
        let down_event = self.facts.last(Fact::ProcessDown(node))?;
        if self.view.node(node).is_responsive() { None } else { Some(down_event) }
    }

    /// Returns the indices of the events that caused `node` to emit a notice.
    fn cause_of_notice(&self, event: &TraceEvent, node: NodeNo, notice: Notice) -> Vec<usize> {
        let facts = &self.facts;
        match notice {
            Notice::Pfail {
                peer: about,
                reason: PfailReason::PingTimeout { elapsed, timeout },
            } => {
                let Some(peer) = self.node_with_id(about) else { return Vec::new() };
                self.cause_of_suspicion(node, peer, elapsed, timeout)
            }
            Notice::Pfail { peer: about, .. }
            | Notice::Fail { peer: about, evidence: FailEvidence::Inherited } => {
                self.cause_of_learned_failure(event, node, about)
            }
            Notice::ReportAdded { suspect: about, reporter } => self
                .node_with_id(reporter)
                .map_or_else(Vec::new, |by| self.first_failure_flag(by, about)),
            Notice::Fail { peer: about, evidence: FailEvidence::Majority { reporters, .. } } => {
                // Valkey needs no reports if another ID replies (`mark-noaddr-as-fail`).
                let address_lost = facts.last(Fact::AddressLost(node, about));
                if let Some(address_lost) =
                    address_lost.filter(|&index| self.trace.events[index].event == event.event)
                {
                    return vec![address_lost];
                }
                let reports = self.trace.node_list(reporters).iter();
                let reports = reports.filter_map(|&by| facts.reports.latest(node, about, by));
                reports.chain(facts.last(Fact::PfailSet(node, about))).collect()
            }
            Notice::Fail { peer: about, evidence: FailEvidence::Message(from) } => {
                match self.node_with_id(from) {
                    Some(from) => facts.latest_of_each([Fact::FailSet(from, about)]),
                    None => self.cause_of_learned_failure(event, node, about),
                }
            }
            Notice::PfailCleared(about) | Notice::FailCleared(about) => {
                self.cause_of_clearing(node, about)
            }
            Notice::AddressLost { peer: about, responder } => {
                self.cause_of_lost_address(about, responder)
            }
            Notice::OutputLimitExceeded { .. } => self.cause_of_overflow(),
            Notice::Stalled(_) => self.cause_of_stall(node),
            Notice::State { ok: false, reason } => self.cause_of_state_fail(event, node, reason),
            Notice::State { ok: true, .. } => self.cause_of_state_ok(node),
            Notice::ElectionScheduled { .. }
            | Notice::DataTooOld { .. }
            | Notice::Election { .. }
            | Notice::ElectionExpired { .. }
            | Notice::Vote { .. }
            | Notice::VoteRefused { .. }
            | Notice::VoteReceived { .. }
            | Notice::Promoted { .. }
            | Notice::ManualFailover(_)
            | Notice::ManualElection
            | Notice::ManualFailoverExpired(_)
            | Notice::WritesPaused(_)
            | Notice::ReplicaMigrated { .. } => self.cause_of_failover(event, node, notice),
            _ => self.cause_of_view_change(event, node, notice),
        }
    }

    /// Traces a failure flag that the node learned from a peer back to the original PFAIL or FAIL
    /// event.
    fn cause_of_learned_failure(
        &self,
        event: &TraceEvent,
        node: NodeNo,
        about: NodeIx,
    ) -> Vec<usize> {
        let from = event.sender.into_iter().chain([node]);
        let failure_flags =
            from.flat_map(|member| [Fact::FailSet(member, about), Fact::PfailSet(member, about)]);
        self.facts.latest_of(failure_flags)
    }
}

#[cfg(test)]
mod tests {
    use super::CausalGraph;

    fn graph(direct: &[Vec<usize>]) -> CausalGraph {
        let offsets = (0..=direct.len()).map(|event| direct[..event].concat().len()).collect();
        CausalGraph { causes: direct.concat(), offsets }
    }

    #[test]
    fn links_skip_hidden_events_and_stop_at_the_nearest_row() {
        let causes = graph(&[vec![], vec![0], vec![1], vec![2]]);
        assert_eq!(causes.row_causes(&[&[0], &[2], &[3]]), [vec![], vec![0], vec![1]]);
    }

    #[test]
    fn links_pass_through_later_rows() {
        let causes = graph(&[vec![], vec![], vec![0], vec![2]]);
        assert_eq!(causes.row_causes(&[&[0], &[1, 3], &[2]]), [vec![], vec![0], vec![0]]);
    }
}
