//! The shrinking passes that remove idle time from a schedule of delayed steps.

use crate::shrink::candidate::ParsedCase;
use crate::shrink::ending;
use sim_core::Span;
use sim_scenario::step::{Entry, Step};

const SECOND: Span = Span::secs(1);

/// Returns candidates without the steps that start after the violation, which occurs `at` this time
/// into the script. The first one also stops the clients then.
pub(super) fn truncation_candidates(case: &ParsedCase, at: Span) -> Vec<ParsedCase> {
    let mut earlier = case.clone();
    earlier.steps.retain(|step| step.delay().is_none_or(|delay| delay <= at));

    let end = Span((at + SECOND).0.next_multiple_of(SECOND.0));
    let stopped = earlier.map_entries(ending::start(&earlier), |entry| {
        if let Entry::Step { step, .. } = entry
            && matches!(step, Step::Wait(range) if range.low > end)
        {
            *step = Step::wait(end);
        }
    });
    vec![stopped, earlier]
}

/// Returns candidates in which the step at `index`, and everything after it, occurs sooner.
pub(super) fn earlier_start_candidates(case: &ParsedCase, index: usize) -> Vec<ParsedCase> {
    let Some(start) = case.steps[index].delay() else { return Vec::new() };

    // Shifting by whole seconds keeps the phase of the nodes' cron ticks.
    let idle_seconds = (start.0 - last_event_before(case, start).0) / SECOND.0;
    let mut candidates = Vec::new();
    for kept_seconds in [1, 4, 12] {
        let removed_seconds = idle_seconds.saturating_sub(kept_seconds);
        if removed_seconds > 1 {
            candidates.push(shift_events(case, start, Span::secs(removed_seconds)));
        }
    }
    candidates
}

/// Returns the latest start or end of a delayed step before `time`, or zero if there is none.
fn last_event_before(case: &ParsedCase, time: Span) -> Span {
    let mut events = Vec::new();
    for step in &case.steps {
        if let Some(Entry::Step { after: Some(start), duration, .. }) = step.entry {
            events.extend([start, start + duration.unwrap_or(Span::ZERO)]);
        }
    }
    events.into_iter().filter(|&event| event < time).max().unwrap_or(Span::ZERO)
}

/// Moves every event at or after `from` forward by `by`.
fn shift_events(case: &ParsedCase, from: Span, by: Span) -> ParsedCase {
    let shift = |time: Span| if time >= from { Span(time.0 - by.0) } else { time };
    case.map_entries(ending::start(case), |entry| {
        let Entry::Step { after, duration, step, .. } = entry else { return };
        if let Some(start) = *after {
            *after = Some(shift(start));
            *duration = duration.map(|duration| Span(shift(start + duration).0 - shift(start).0));
        } else if let Step::Wait(range) = step {
            *step = Step::wait(shift(range.low));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::tests::{lines, script};

    const STEPS: [&str; 6] = [
        "after 2s pause 7000 for 50s",
        "after 40500ms kill 7001 for 3s",
        "wait 52s",
        "stop workload w",
        "wait 90s",
        "expect invariants hold",
    ];

    #[test]
    fn later_events_move_together() {
        let candidates = earlier_start_candidates(&script(&STEPS), 1);
        let body = ["after 2s pause 7000 for 13s", "after 3500ms kill 7001 for 3s", "wait 15s"];
        assert_eq!(lines(&candidates[0]), [&body, &STEPS[3..]].concat());
        assert!(earlier_start_candidates(&candidates[0], 1).is_empty());
    }

    #[test]
    fn steps_after_the_violation_are_removed() {
        let candidates = truncation_candidates(&script(&STEPS), Span::millis(5_200));
        assert_eq!(lines(&candidates[0]), [&[STEPS[0], "wait 7s"], &STEPS[3..]].concat());
    }
}
