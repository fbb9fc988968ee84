//! The cause of a breach that is too rare to come again with other seeds.
//!
//! A run in which the nodes follow another rule is the same run until this rule makes a difference. So the run is kept up to that
//! moment, and goes on from there with other seeds. If the breach comes again with enough of them, and with none when the nodes
//! follow the rule, then the rule is its cause.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use rayon::prelude::*;

use crate::fuzz::change::{RuleChange, with_change};
use crate::fuzz::evidence::{BREACHES, BreachRuns, OtherSeeds};
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use sim_engine::world::observe::{Observer, Record, Wants};
use sim_scenario::plan::Plan;
use sim_store::id::Ids;
use sim_store::time::{EventId, Span, Time};

/// Differences within this time begin together.
const TOGETHER: Span = Span::millis(50);
/// With how many seeds a run goes on at most.
const LATE_SEEDS: u64 = 128;

/// The change that keeps an invariant from being broken and begins to act last. Of those that begin together it is the first one.
pub(super) fn last_that_prevents(
    plan: &Plan,
    target: &Signature,
    changes: &[RuleChange],
) -> Option<RuleChange> {
    let original = Arc::new(follow(plan, target, TimedEvents::default()).0.events);
    let acts_from = |&change: &RuleChange| {
        let course =
            TimedEvents { original: Some(Arc::clone(&original)), ..TimedEvents::default() };
        let changed = with_change(plan, change)?;
        let (course, is_broken) = follow(&changed, target, course);
        Some((course.differs_from.filter(|_| !is_broken)?, change, changed))
    };
    let mut left: Vec<_> = changes.par_iter().filter_map(acts_from).collect();
    while let Some(last) = left.iter().map(|&(begin, ..)| begin).max() {
        let next = left.iter().position(|&(begin, ..)| begin + TOGETHER >= last)?;
        let (begin, change, changed) = left.remove(next);
        let seeds = OtherSeeds::From(begin + Span::micros(1));
        let runs = BreachRuns::gather(plan, target, seeds, LATE_SEEDS, BREACHES);
        // From an earlier moment on it would come again even less often.
        if !runs.are_enough() {
            return None;
        }
        if runs.ends(&changed) {
            return Some(change);
        }
    }
    None
}

/// The course of a run of this plan, and whether the invariant is broken in it.
fn follow(plan: &Plan, target: &Signature, course: TimedEvents) -> (TimedEvents, bool) {
    let course = Rc::new(RefCell::new(course));
    let report = trial::watch(plan, Box::new(Rc::clone(&course)));
    let is_broken = report.breaches().any(|other| target.is_of(other));
    (course.take(), is_broken)
}

/// What happens in a run, told by times and numbers of events alone.
#[derive(Default)]
struct TimedEvents {
    events: Vec<(Time, EventId)>,
    /// Another run to compare with.
    original: Option<Arc<Vec<(Time, EventId)>>>,
    /// When something has happened first that is different there.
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
            let there = original.get(self.events.len()).map_or(record.at, |&(at, _)| at);
            self.differs_from = Some(record.at.min(there));
        }
        self.events.push(event);
    }
}
