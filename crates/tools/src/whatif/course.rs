//! One run: what clients have seen of a fault.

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

/// Longer than any write is under way.
const UNDER_WAY: Span = Span::secs(1);

/// What clients have seen.
#[derive(Debug, Clone)]
pub(super) struct ClientsView {
    /// How the slots of each master fared, in the order of the plan.
    pub(super) shards: Vec<Fate>,
    /// How many acknowledged writes are lost.
    pub(super) lost: u64,
    /// The nodes that do not run at the end.
    pub(super) down: Vec<NodeNo>,
    /// Whether all slots were served before anything happened.
    pub(super) began_well: bool,
    /// What went wrong with the run itself.
    pub(super) failure: Option<Diagnostic>,
}

/// How the slots of a master fared from the fault on.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Fate {
    /// The longest time in which no write succeeded, and when it began; none if writes always did.
    pub(super) outage: Option<(Span, Span)>,
    /// How long after the fault the last such time was over.
    pub(super) over: Span,
    /// Whether writes succeeded at the end.
    pub(super) served: bool,
    /// Which replica has taken over.
    pub(super) heir: Option<NodeNo>,
    /// How long after the cure writes succeeded, if there was one, and they did.
    pub(super) cured_after: Option<Span>,
}

/// Remembers when what was done, and what the clients say.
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

/// Carries out a plan.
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
    // Clients that find no node at all may have nothing to say of single slots.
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
            // What was under way when it happened was sent before.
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

/// The replica that has taken over for a master, and kept its slots.
fn heir(summary: &Summary, master: NodeNo) -> Option<NodeNo> {
    summary.events.iter().rev().find_map(|event| match event.cause {
        Cause::Failover { heir, master: Some(of), .. } if of == master => Some(heir),
        _ => None,
    })
}

/// How long after the cure the last outage was over.
fn cured(outages: &[&Outage], cure: Time) -> Span {
    let ends = outages.iter().map(|outage| outage.to).max();
    ends.filter(|end| *end > cure).map_or(Span::ZERO, |end| end.since(cure))
}
