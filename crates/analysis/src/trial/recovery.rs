//! Judges whether a cluster has recovered, from the decisions that its nodes have recorded.

use crate::trace::format::DisplayNames;
use crate::trace::{OutageReason, Overflow, PhaseKind, Trace};
use sim_core::{SlotSet, Time};
use sim_engine::{Downtime, LONG_STALL, OutagePeriod, ServiceHistory};
use sim_runner::RestartLoop;

/// The state in which a run ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RunEnd {
    /// Clients on the majority side are served in all slots.
    #[default]
    Recovered,
    /// Some slots are down for a reason that no timer removes.
    Stuck,
    /// The cluster may still recover by itself, so the result is undecided.
    OutOfTime,
}

/// The end of a run, and its reasons.
#[derive(Debug, Clone, Default)]
pub struct Recovery {
    pub end: RunEnd,
    /// The reasons why slots are down at the end. After a recovery, they are those that prolonged the
    /// longest outage, if any did.
    pub reasons: Vec<OutageReason>,
    /// Other reasons for which the slots had been down for long, before those at the end.
    pub(super) earlier_reasons: Vec<OutageReason>,
    /// The replicas that will not sync again.
    pub resync_loops: Vec<Overflow>,
    /// The pods that their probes keep stopping.
    pub restart_loops: Vec<RestartLoop>,
}

impl Recovery {
    /// Judges a run whose faults began at `fault`. Its timers must have had time to expire since the
    /// last one.
    #[must_use]
    pub fn of(trace: &Trace<'_>, fault: Time) -> Recovery {
        let downtime = since_fault(trace.service.majority_history(), fault);
        let mut outages = downtime.intervals();
        outages.retain(|&(from, to)| to.since(from) >= LONG_STALL);
        let mut recovery = Recovery { resync_loops: trace.resync_loops(), ..Recovery::default() };

        if downtime.is_ongoing() {
            recovery.reasons = OutageReason::all_at(trace, &downtime, trace.ended_at);
            let is_stuck = recovery.reasons.iter().all(OutageReason::is_lasting);
            recovery.end = if is_stuck { RunEnd::Stuck } else { RunEnd::OutOfTime };
            if let Some(&(from, to)) = outages.last() {
                recovery.earlier_reasons =
                    OutageReason::of_delay(trace, from.max(fault), to, &recovery.reasons);
            }
        } else if let Some((from, to)) =
            outages.into_iter().max_by_key(|&(from, to)| to.since(from))
        {
            recovery.reasons = OutageReason::of_delay(trace, from.max(fault), to, &[]);
        }
        recovery
    }

    /// Takes into account that no node has done anything for as long as any timer takes. A gap in the
    /// analysis does not make such a cluster undecided.
    pub fn note_silence(&mut self) {
        let is_final = |it: &OutageReason| it.is_lasting() || it.kind == PhaseKind::Unexplained;
        if self.end == RunEnd::OutOfTime && self.reasons.iter().all(is_final) {
            self.end = RunEnd::Stuck;
        }
    }

    /// Takes into account that the servers of these pods never finish loading.
    pub fn note_restart_loops(&mut self, loops: Vec<RestartLoop>) {
        let is_final = |reason: &OutageReason| {
            let busy_node = match reason.kind {
                PhaseKind::BusyMaster { task, .. } | PhaseKind::BusyReplica(task) => {
                    Some(task.node)
                }
                PhaseKind::Obstacle(service) => service.node,
                _ => None,
            };
            reason.is_lasting() || loops.iter().any(|it| Some(it.node) == busy_node)
        };
        if self.end == RunEnd::OutOfTime && self.reasons.iter().all(is_final) {
            self.end = RunEnd::Stuck;
        }
        self.restart_loops = loops;
    }

    /// Returns the sentences on the reasons, in the order in which they arose.
    #[must_use]
    pub fn describe(&self, names: &DisplayNames) -> String {
        let last = OutageReason::describe_all(&self.reasons, names);
        match self.earlier_reasons.first() {
            Some(earlier) => format!("At first, {}. {last}", earlier.clause(names)),
            None => last,
        }
    }
}

/// Returns the outages that end after the fault. A migration that was broken before the fault is left
/// out, because one such slot would hide the effect of the fault on its whole shard.
pub(super) fn since_fault(history: &ServiceHistory, fault: Time) -> Downtime {
    let downtime = history.downtime().filter(|period| period.to > fault || period.is_ongoing);
    let is_migrating = |period: &OutagePeriod| period.service.ask_source.is_some();
    let broken: SlotSet =
        downtime.filter(|period| is_migrating(period) && period.from < fault).slots();
    downtime.filter(|period| !(is_migrating(period) && broken.contains(period.first)))
}
