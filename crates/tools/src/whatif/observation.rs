//! Executes a single what-if run and extracts the outages that clients observed.

use std::ops::ControlFlow;

use crate::whatif::question::{FAULT_MARK, MITIGATION_MARK};
use sim_engine::network::NodeNo;
use sim_engine::workload::{Cause, Outage, Summary};
use sim_engine::world::ProcessStatus;
use sim_runner::runner::record::{Ending, Record, RecordEvent, Sink};
use sim_runner::runner::{self, Options};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::time::{Span, Time};

/// An upper bound on how long a write is in flight.
const MAX_IN_FLIGHT: Span = Span::secs(1);

/// The client-visible outcome of one run.
#[derive(Debug, Clone)]
pub(super) struct RunObservation {
    /// The outcome for each master's slots, in the order of `Plan::masters`.
    pub(super) shards: Vec<ShardOutcome>,
    /// The number of acknowledged writes that were lost.
    pub(super) lost: u64,
    /// The nodes that are not running at the end.
    pub(super) down: Vec<NodeNo>,
    /// Whether all slots were available before the fault.
    pub(super) started_healthy: bool,
    /// The error that ended the run early, if any.
    pub(super) failure: Option<Diagnostic>,
}

/// The availability of one master's slots after the fault.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ShardOutcome {
    /// The longest outage, if any, as its duration and its start time relative to the fault.
    pub(super) outage: Option<(Span, Span)>,
    /// The time from the fault to the end of the last outage.
    pub(super) recovered_after: Span,
    /// Whether writes succeeded at the end of the run.
    pub(super) served: bool,
    /// The replica that was promoted, if any.
    pub(super) promoted: Option<NodeNo>,
    /// The time from the mitigation to recovery. `None` if there was no mitigation or no recovery.
    pub(super) mitigated_after: Option<Span>,
}

/// A sink that records the times of the fault and the mitigation, and the workload summary.
#[derive(Debug, Default)]
struct RunNotes {
    fault: Time,
    mitigation: Option<Time>,
    summary: Option<Summary>,
    end: Time,
}

impl Sink for RunNotes {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            RecordEvent::Note(text) if text == FAULT_MARK => self.fault = record.at,
            RecordEvent::Note(text) if text == MITIGATION_MARK => self.mitigation = Some(record.at),
            RecordEvent::Workload(outcome) => {
                (self.summary, self.end) = (Some(outcome.summary.clone()), record.at);
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// Runs a plan with one seed.
pub(super) fn run(plan: &Plan, seed: Seed) -> RunObservation {
    let options = Options {
        seed: Some(seed),
        without_logs: true,
        ends_despite_clients: true,
        ..Options::default()
    };
    let mut notes = RunNotes::default();
    let finished = runner::run(plan, &options, &mut notes);
    let all = plan.roster.all();
    let runs = |&node: &NodeNo| finished.world.status(node) == ProcessStatus::Running;
    let down: Vec<NodeNo> = all.filter(|node| !runs(node)).collect();
    // If every node is down, the clients may not have recorded an outage for each slot.
    let nobody_serves = !plan.roster.members().any(|node| runs(&node));
    let failure = match finished.summary.ending {
        Ending::Done => None,
        _ => finished.summary.failure,
    };
    let RunNotes { fault, mitigation: cure, summary, end } = notes;
    let outages = summary.as_ref().map_or(&[][..], |summary| &summary.outages);
    let shards = plan.masters.iter().map(|master| {
        let overlaps = |outage: &&Outage| {
            let mut runs = master.slots.runs();
            runs.any(|(first, last)| outage.first <= last.number() && first.number() <= outage.last)
        };
        let shard_outages: Vec<&Outage> = outages.iter().filter(overlaps).collect();
        let mut outcome = shard_outcome(&shard_outages, fault);
        if nobody_serves {
            outcome.served = false;
            outcome.outage.get_or_insert((end.since(fault), Span::ZERO));
        }
        outcome.mitigated_after =
            cure.filter(|_| outcome.served).map(|cure| recovery_time(&shard_outages, cure));
        outcome.promoted =
            summary.as_ref().and_then(|summary| promoted_replica(summary, master.node));
        outcome
    });
    RunObservation {
        shards: shards.collect(),
        lost: summary.as_ref().map_or(0, |summary| summary.losses.len() as u64),
        down,
        started_healthy: !outages.iter().any(|outage| {
            // An outage can appear to start just before the fault, because of writes that were in
            // flight.
            outage.from + MAX_IN_FLIGHT < fault && outage.to >= fault
        }),
        failure,
    }
}

fn shard_outcome(outages: &[&Outage], fault: Time) -> ShardOutcome {
    let mut outcome = ShardOutcome { served: true, ..ShardOutcome::default() };
    for outage in outages.iter().filter(|outage| outage.to > fault) {
        let from = outage.from.max(fault);
        let (lasted, after) = (outage.to.since(from), from.since(fault));
        if outcome.outage.is_none_or(|(longest, _)| lasted > longest) {
            outcome.outage = Some((lasted, after));
        }
        outcome.recovered_after = outcome.recovered_after.max(outage.to.since(fault));
        outcome.served &= outage.recovered;
    }
    outcome
}

/// Returns the replica that most recently replaced `master`.
fn promoted_replica(summary: &Summary, master: NodeNo) -> Option<NodeNo> {
    summary.events.iter().rev().find_map(|event| match event.cause {
        Cause::Failover { heir, master: Some(of), .. } if of == master => Some(heir),
        _ => None,
    })
}

/// Returns the time from the mitigation to the end of the last outage.
fn recovery_time(outages: &[&Outage], mitigation: Time) -> Span {
    let ends = outages.iter().map(|outage| outage.to).max();
    ends.filter(|end| *end > mitigation).map_or(Span::ZERO, |end| end.since(mitigation))
}
