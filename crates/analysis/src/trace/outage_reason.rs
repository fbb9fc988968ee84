//! The reasons of an outage, for the reports that have no room for all of its phases.

use crate::trace::format::{DisplayNames, capitalize};
use crate::trace::shard::{PhaseKind, TraceCursor};
use crate::trace::{NoReplyCause, Outage, OutagePhase, Trace};
use sim_core::Time;
use sim_engine::{Downtime, NodeNo};
use sim_node::UnavailableCause;
use sim_scenario::units::plural;

/// The most reasons that get their own sentence.
const SENTENCES_MAX: usize = 3;

/// A phase in which some slots are, according to the decisions that the nodes have recorded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutageReason {
    pub kind: PhaseKind,
    /// The masters from which the node gets no replies, if it lacks a quorum.
    silent_masters: Vec<(NodeNo, NoReplyCause)>,
}

impl OutageReason {
    /// Returns the distinct reasons for the slots of `downtime` that are down at `time`. A missing
    /// quorum comes first, because no failover can succeed without one.
    #[must_use]
    pub fn all_at(trace: &Trace<'_>, downtime: &Downtime, time: Time) -> Vec<OutageReason> {
        let current = downtime
            .filter(|period| period.from <= time && (time < period.to || period.is_ongoing));
        let intervals = downtime.intervals();
        let Some(&(_, end)) = intervals.iter().find(|&&(from, to)| from <= time && time <= to)
        else {
            return Vec::new();
        };

        let mut cursor = TraceCursor::new(trace);
        cursor.seek(time);
        let mut reasons: Vec<OutageReason> = Vec::new();
        for period in current.periods() {
            let kind = cursor.find_phase(period.into(), end).kind;
            match kind {
                // Every node of a minority has the same reason.
                PhaseKind::NoMajority { .. }
                    if reasons.iter().any(OutageReason::is_no_majority) => {}
                _ if reasons.iter().any(|reason| reason.kind == kind) => {}
                PhaseKind::NoMajority { node, .. }
                | PhaseKind::ReplicaCutOff { replica: node, .. } => {
                    reasons.insert(
                        0,
                        OutageReason { kind, silent_masters: cursor.silent_masters(node) },
                    );
                }
                _ => reasons.push(OutageReason { kind, silent_masters: Vec::new() }),
            }
        }
        reasons
    }

    /// Returns the reasons why the outage between two times took longer than a failover does, apart from
    /// the kinds in `known`. There are none unless such obstacles fill a third of it.
    pub(crate) fn of_delay(
        trace: &Trace<'_>,
        from: Time,
        to: Time,
        known: &[OutageReason],
    ) -> Vec<OutageReason> {
        let Some(outage) = Outage::at(trace, from + to.since(from).half()) else {
            return Vec::new();
        };
        let is_wanted = |kind: PhaseKind| {
            delays_failover(kind) && known.iter().all(|reason| reason.kind.name() != kind.name())
        };

        let mut phases = outage.rounded_phases();
        phases.retain(|phase| phase.to > from && is_wanted(phase.kind));
        let total: u64 = phases.iter().map(|phase| phase.length().0).sum();
        let longest = phases.into_iter().max_by_key(OutagePhase::length);
        let Some(phase) = longest.filter(|_| 3 * total >= to.since(from).0) else {
            return Vec::new();
        };

        let mut reasons =
            OutageReason::all_at(trace, &outage.downtime, phase.from + phase.length().half());
        reasons.retain(|reason| is_wanted(reason.kind));
        reasons
    }

    /// Returns true if no timer removes the reason.
    #[must_use]
    pub fn is_lasting(&self) -> bool {
        self.kind.is_lasting()
    }

    #[must_use]
    pub fn is_no_majority(&self) -> bool {
        matches!(self.kind, PhaseKind::NoMajority { .. })
    }

    /// Returns true if a failed master has no running replica that may replace it.
    #[must_use]
    pub fn is_no_replica(&self) -> bool {
        matches!(self.kind, PhaseKind::NoReplica { .. } | PhaseKind::FailoverDisabled { .. })
    }

    /// Returns true if the remaining nodes are too few, whatever the protocol does.
    #[must_use]
    pub fn is_shortage(&self) -> bool {
        let is_missing = |&(_, cause): &(NodeNo, NoReplyCause)| {
            matches!(cause, NoReplyCause::Dead | NoReplyCause::Paused | NoReplyCause::CutOff)
        };
        match self.kind {
            PhaseKind::NoMajority { .. } | PhaseKind::ReplicaCutOff { .. } => {
                self.silent_masters.iter().all(is_missing)
            }
            PhaseKind::Obstacle(service) => {
                service.access.cause() == Some(UnavailableCause::NoReplicas)
            }
            _ => self.is_no_replica(),
        }
    }

    /// Returns the sentences that state the first few of `reasons`.
    #[must_use]
    pub fn describe_all(reasons: &[OutageReason], names: &DisplayNames) -> String {
        let count = if reasons.len() > SENTENCES_MAX { SENTENCES_MAX - 1 } else { reasons.len() };
        let (shown, omitted) = reasons.split_at(count);
        let mut sentences = Vec::from_iter(shown.iter().map(|reason| reason.describe(names)));
        if !omitted.is_empty() {
            let mut kinds = Vec::from_iter(omitted.iter().map(|reason| reason.kind.name()));
            kinds.sort_unstable();
            kinds.dedup();
            let shards = plural(omitted.len(), "more shard");
            sentences.push(format!("{shards} are affected ({}).", kinds.join(", ")));
        }
        sentences.join(" ")
    }

    fn describe(&self, names: &DisplayNames) -> String {
        format!("{}: {}.", capitalize(self.kind.name()), self.clause(names))
    }

    /// Returns the reason as the timeline has it, followed by the causes of any missing replies.
    #[must_use]
    pub fn clause(&self, names: &DisplayNames) -> String {
        let mut text = self.kind.reason(names);
        if let Some(setting) = self.kind.setting().filter(|setting| !text.contains(setting)) {
            text += &format!(" ({setting})");
        }

        let mut remaining = self.silent_masters.clone();
        remaining.sort_unstable_by_key(|&(node, _)| node);
        while let Some(&(_, cause)) = remaining.first() {
            let alike = remaining.extract_if(.., |&mut (_, other)| other == cause);
            let masters = Vec::from_iter(alike.map(|(node, _)| node));
            text += &format!("; {}", cause.clause_for(&names.list(&masters), masters.len()));
        }
        text
    }

    /// Returns a few words on the first of `reasons`, for a table.
    #[must_use]
    pub fn summarise(reasons: &[OutageReason], names: &DisplayNames) -> String {
        let Some(first) = reasons.first() else { return String::new() };
        let name = first.kind.name();
        match first.kind {
            PhaseKind::NoMajority { reachable, .. }
            | PhaseKind::ReplicaCutOff { reachable, .. } => {
                format!("{name}: {} of {} masters left", reachable.count, reachable.masters)
            }
            _ if reasons.len() > 1 => format!("{name}, and {} more", reasons.len() - 1),
            PhaseKind::NoReplica { master, .. } => {
                format!("{name} left for {}", names.name(master))
            }
            PhaseKind::FailoverDisabled { replica } | PhaseKind::DataTooOld { replica, .. } => {
                format!("{name} on {}", names.name(replica))
            }
            _ => name.to_owned(),
        }
    }
}

/// Returns true for a phase that an ordinary failover does not have.
fn delays_failover(kind: PhaseKind) -> bool {
    match kind {
        // The masters' timers are still running.
        PhaseKind::Undetected { flags, timeout: Some(_), .. } => flags.count > 0,
        PhaseKind::SplitVote { .. } | PhaseKind::ElectionRetry { .. } => true,
        PhaseKind::BusyMaster { has_replica, .. } => !has_replica,
        _ => kind.is_lasting(),
    }
}
