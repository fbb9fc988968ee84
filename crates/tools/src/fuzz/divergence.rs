//! Finds the cause of a violation that is too rare to reproduce with other seeds.
//!
//! Changing a rule does not affect a run until the rule first applies. The run is therefore
//! replayed up to that point and continued with new seeds. The rule is the cause if enough seeds
//! trigger the violation without the change, and none trigger it with the change.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use rayon::prelude::*;

use crate::fuzz::change::{RuleChange, with_change};
use crate::fuzz::evidence::{Reseed, SAMPLE_SIZE, SeedSample};
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use sim_engine::world::observe::{Observer, Record, Wants};
use sim_scenario::plan::Plan;
use sim_store::id::Ids;
use sim_store::time::{EventId, Span, Time};

/// Runs that diverge within this interval of each other are treated as tied.
const TIE_WINDOW: Span = Span::millis(50);
/// The maximum number of seeds to try per divergence point.
const LATE_SEEDS: u64 = 128;

/// Finds the changes that prevent the violation, and returns the last one to take effect during the
/// run. Ties go to the earlier entry in `changes`.
pub(super) fn last_that_prevents(
    plan: &Plan,
    target: &Signature,
    changes: &[RuleChange],
) -> Option<RuleChange> {
    let original = Arc::new(run_traced(plan, target, TimedEvents::default()).0.events);
    let divergence = |&change: &RuleChange| {
        let trace = TimedEvents { original: Some(Arc::clone(&original)), ..TimedEvents::default() };
        let changed = with_change(plan, change)?;
        let (trace, is_broken) = run_traced(&changed, target, trace);
        Some((trace.differs_from.filter(|_| !is_broken)?, change, changed))
    };
    let mut left: Vec<_> = changes.par_iter().filter_map(divergence).collect();
    while let Some(last) = left.iter().map(|&(begin, ..)| begin).max() {
        let next = left.iter().position(|&(begin, ..)| begin + TIE_WINDOW >= last)?;
        let (begin, change, changed) = left.remove(next);
        let seeds = Reseed::From(begin + Span::micros(1));
        let runs = SeedSample::gather(plan, target, seeds, LATE_SEEDS, SAMPLE_SIZE);
        // Give up, since reseeding earlier would make the violation even harder to reproduce.
        if !runs.is_sufficient() {
            return None;
        }
        if runs.is_fixed_in(&changed) {
            return Some(change);
        }
    }
    None
}

/// Runs `plan`, and returns its event trace and whether it triggered `target`.
fn run_traced(plan: &Plan, target: &Signature, trace: TimedEvents) -> (TimedEvents, bool) {
    let trace = Rc::new(RefCell::new(trace));
    let report = trial::watch(plan, Box::new(Rc::clone(&trace)));
    let is_broken = report.violations().any(|other| target.is_of(other));
    (trace.take(), is_broken)
}

/// A trace of event times and IDs, used to find where two runs diverge.
#[derive(Default)]
struct TimedEvents {
    events: Vec<(Time, EventId)>,
    /// The trace to compare against.
    original: Option<Arc<Vec<(Time, EventId)>>>,
    /// The time of the first difference from `original`.
    differs_from: Option<Time>,
}

impl Observer for TimedEvents {
    fn wants(&self) -> Wants {
        Wants {
            packets: true,
            links: true,
            faults: true,
            notices: true,
            beliefs: true,
            ..Wants::default()
        }
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        if self.differs_from.is_some() {
            return;
        }
        let event = (record.at, record.event);
        if let Some(original) = &self.original
            && original.get(self.events.len()) != Some(&event)
        {
            let original_at = original.get(self.events.len()).map_or(record.at, |&(at, _)| at);
            self.differs_from = Some(record.at.min(original_at));
        }
        self.events.push(event);
    }
}
