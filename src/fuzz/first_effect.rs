//! The cause of a breach that is too rare for statistics.
//!
//! A run in which the nodes follow another rule is the same run until this rule makes a difference. If it makes the first one
//! right before an invariant would be broken, and the invariant holds, then the rule is the cause: there was no time for luck.
//! In a cluster that is not well in the end, that is when the nodes have told anything new for the last time.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use rayon::prelude::*;

use crate::fuzz::change::{RuleChange, with_change};
use crate::fuzz::signature::Signature;
use crate::fuzz::trial;
use crate::id::Ids;
use crate::scenario::plan::Plan;
use crate::time::{EventId, Span, Time};
use crate::world::observe::{Observer, Record, Wants, What};

/// The first difference may come so long before a breach: a vote that should not count does so when its election begins, up to a
/// second later (§8.2.4).
const SHORTLY: Span = Span::secs(1);
/// Differences within this time begin together.
const TOGETHER: Span = Span::millis(50);

/// The change that keeps an invariant from being broken and begins to act last, if that is right before it would be broken.
/// Of those that begin together it is the first one.
pub(super) fn last_that_prevents(
    plan: &Plan,
    target: &Signature,
    changes: &[RuleChange],
) -> Option<RuleChange> {
    let event = trial::find_breach(plan, target)?;
    let (original, _) = follow(plan, target, TimedEvents::default());
    let breach = event.unwrap_or(original.last_news);
    let original = Arc::new(original.events);
    let acts_from = |&change: &RuleChange| {
        let course =
            TimedEvents { original: Some(Arc::clone(&original)), ..TimedEvents::default() };
        let (course, is_broken) = follow(&with_change(plan, change)?, target, course);
        let begin = course.differs_from.filter(|&at| !is_broken && at + SHORTLY >= breach)?;
        Some((begin, change))
    };
    let all: Vec<_> = changes.par_iter().filter_map(acts_from).collect();
    let last = all.iter().map(|&(begin, _)| begin).max()?;
    all.into_iter().find(|&(begin, _)| begin + TOGETHER >= last).map(|(_, change)| change)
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
    /// When a node has told anything new last.
    last_news: Time,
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
        if matches!(record.what, What::Notice { .. }) {
            self.last_news = record.at;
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
