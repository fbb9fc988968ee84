//! Finds a reply, a final state or a time that tells the two builds apart.

use std::collections::BTreeSet;
use std::fmt;

use crate::model_check::outcome::ObservedOutcome;
use crate::model_check::{Aspect, RunProperty, TimedEvent};
use sim_core::Span;
use sim_scenario::durations::human_readable;

/// A property that a run of the new build had, and the baseline's run with the same seed did not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ObservedDifference {
    Value {
        aspect: Aspect,
        subject: String,
        new: Option<String>,
        baseline: Option<String>,
    },
    /// An event did or did not occur by this time after the first step.
    Time {
        event: TimedEvent,
        limit: Span,
        occurs: bool,
    },
}

impl ObservedDifference {
    /// Returns all differences between two runs of `steps`, with causes before their usual effects.
    pub(super) fn between(
        new: &ObservedOutcome,
        baseline: &ObservedOutcome,
        steps: &[String],
        tolerance: Span,
    ) -> Vec<ObservedDifference> {
        let mut found = Vec::new();
        let aspects: BTreeSet<&Aspect> = new.values.keys().chain(baseline.values.keys()).collect();
        for aspect in aspects {
            if new.values.get(aspect) != baseline.values.get(aspect) {
                found.push(ObservedDifference::Value {
                    aspect: aspect.clone(),
                    subject: aspect.describe(steps),
                    new: new.values.get(aspect).cloned(),
                    baseline: baseline.values.get(aspect).cloned(),
                });
            }
        }

        let events: BTreeSet<_> = new.times.keys().chain(baseline.times.keys()).collect();
        for &event in events {
            let limit = match (new.times.get(&event), baseline.times.get(&event)) {
                (Some(a), Some(b)) if a.0.abs_diff(b.0) > tolerance.0 => Span(a.0.midpoint(b.0)),
                (Some(&time), None) | (None, Some(&time)) => time + tolerance.times(20),
                _ => continue,
            };
            let limit = Span::millis(limit.as_millis());
            found.push(ObservedDifference::Time {
                event,
                limit,
                occurs: new.occurs_by(event, limit),
            });
        }
        found
    }

    pub(super) fn holds_in(&self, outcome: &ObservedOutcome) -> bool {
        match self {
            ObservedDifference::Value { aspect, new, .. } => {
                outcome.values.get(aspect) == new.as_ref()
            }
            ObservedDifference::Time { event, limit, occurs } => {
                outcome.occurs_by(*event, *limit) == *occurs
            }
        }
    }

    /// Returns the kind of fact, which stays the same when steps or nodes are removed.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            ObservedDifference::Value { aspect, .. } => aspect.fact.kind(),
            ObservedDifference::Time { event, .. } => RunProperty::Time(*event).kind(),
        }
    }
}

impl fmt::Display for ObservedDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ObservedDifference::Value { subject, new, baseline, .. } => {
                let [new, baseline] = [new, baseline].map(|value| match value {
                    Some(text) => format!("`{}`", text.replace('\n', "; ")),
                    None => "none".to_owned(),
                });
                write!(f, "{subject}: {new} instead of {baseline}")
            }
            ObservedDifference::Time { event, limit, occurs } => {
                let verb = if *occurs { "occurs" } else { "does not occur" };
                write!(
                    f,
                    "{event} {verb} within {} of the initial random wait",
                    human_readable(*limit)
                )
            }
        }
    }
}
