//! Executes a single what-if run and extracts the outages that clients observed.

use std::ops::ControlFlow;

use crate::whatif::question::{CURE_MARK, FAULT_MARK};
use sim_engine::network::NodeNo;
use sim_engine::workload::{Cause, Outage, Summary};
use sim_engine::world::ProcessStatus;
use sim_runner::runner::record::{Ending, Record, Sink, What};
use sim_runner::runner::{self, Options};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_store::rng::Seed;
use sim_store::time::{Span, Time};

/// An upper bound on the time that a write is in flight.
const UNDER_WAY: Span = Span::secs(1);

/// The client-visible outcome of one run.
#[derive(Debug, Clone)]
pub(super) struct ClientsView {
    /// The outcome for each master's slots, in the order of `Plan::masters`.
    pub(super) shards: Vec<Fate>,
    /// The number of acknowledged writes that were lost.
    pub(super) lost: u64,
    /// The nodes that are not running at the end.
    pub(super) down: Vec<NodeNo>,
    /// Whether all slots were available before the fault.
    pub(super) began_well: bool,
    /// The error that ended the run early, if any.
    pub(super) failure: Option<Diagnostic>,
}

/// The availability of one master's slots after the fault.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Fate {
    /// The duration of the longest outage and its start relative to the fault, or `None` if there
    /// was no outage.
    pub(super) outage: Option<(Span, Span)>,
    /// The time from the fault to the end of the last outage.
    pub(super) over: Span,
    /// Whether writes succeeded at the end of the run.
    pub(super) served: bool,
    /// The replica that was promoted, if any.
    pub(super) heir: Option<NodeNo>,
    /// The time from the mitigation to recovery. `None` if there was no mitigation or no recovery.
    pub(super) cured_after: Option<Span>,
}

/// A sink that records the times of the fault and the mitigation, and the workload summary.
#[derive(Debug, Default)]
struct RunNotes {
    fault: Time,
    cure: Option<Time>,
    summary: Option<Summary>,
    end: Time,
}

impl Sink for RunNotes {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        match &record.what {
            What::Note(text) if text == FAULT_MARK => self.fault = record.at,
            What::Note(text) if text == CURE_MARK => self.cure = Some(record.at),
            What::Workload(outcome) => {
                (self.summary, self.end) = (Some(outcome.summary.clone()), record.at);
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// Runs a plan with one seed.
pub(super) fn run(plan: &Plan, seed: Seed) -> ClientsView {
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
    let RunNotes { fault, cure, summary, end } = notes;
    let outages = summary.as_ref().map_or(&[][..], |summary| &summary.outages);
    let shards = plan.masters.iter().map(|master| {
        let is_its = |outage: &&Outage| {
            let mut runs = master.slots.runs();
            runs.any(|(first, last)| outage.first <= last.number() && first.number() <= outage.last)
        };
        let its: Vec<&Outage> = outages.iter().filter(is_its).collect();
        let mut fate = fate(&its, fault);
        if nobody_serves {
            fate.served = false;
            fate.outage.get_or_insert((end.since(fault), Span::ZERO));
        }
        fate.cured_after = cure.filter(|_| fate.served).map(|cure| cured(&its, cure));
        fate.heir = summary.as_ref().and_then(|summary| heir(summary, master.node));
        fate
    });
    ClientsView {
        shards: shards.collect(),
        lost: summary.as_ref().map_or(0, |summary| summary.losses.len() as u64),
        down,
        began_well: !outages.iter().any(|outage| {
            // An outage can appear to start just before the fault, because of writes that were in
            // flight.
            outage.from + UNDER_WAY < fault && outage.to >= fault
        }),
        failure,
    }
}

fn fate(outages: &[&Outage], fault: Time) -> Fate {
    let mut fate = Fate { served: true, ..Fate::default() };
    for outage in outages.iter().filter(|outage| outage.to > fault) {
        let from = outage.from.max(fault);
        let (lasted, after) = (outage.to.since(from), from.since(fault));
        if fate.outage.is_none_or(|(longest, _)| lasted > longest) {
            fate.outage = Some((lasted, after));
        }
        fate.over = fate.over.max(outage.to.since(fault));
        fate.served &= outage.recovered;
    }
    fate
}

/// Returns the replica that most recently replaced `master`.
fn heir(summary: &Summary, master: NodeNo) -> Option<NodeNo> {
    summary.events.iter().rev().find_map(|event| match event.cause {
        Cause::Failover { heir, master: Some(of), .. } if of == master => Some(heir),
        _ => None,
    })
}

/// Returns the time from the mitigation to the end of the last outage.
fn cured(outages: &[&Outage], cure: Time) -> Span {
    let ends = outages.iter().map(|outage| outage.to).max();
    ends.filter(|end| *end > cure).map_or(Span::ZERO, |end| end.since(cure))
}
