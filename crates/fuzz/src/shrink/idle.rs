//! The shrinking passes that remove idle time from a schedule of delayed steps, and from its setup.

use std::ops::Range;

use crate::shrink::candidate::ParsedCase;
use crate::shrink::ending;
use sim_core::{SharedSort, Span, Time};
use sim_scenario::step::{Entry, Step};

const SECOND: Span = Span::secs(1);
/// The length, in node timeouts, to which gaps are shortened. It covers a failover, and the two
/// timeouts for which a master stays marked as FAIL.
const GAP_TIMEOUTS: u64 = 4;
/// Some delays, such as that of a replica's migration, do not depend on the node timeout.
const GAP_MIN: Span = Span::secs(10);

/// Returns the length to which long gaps are shortened at the first attempt.
pub(super) fn short_gap(node_timeout: Span) -> Span {
    node_timeout.times(GAP_TIMEOUTS).max(GAP_MIN)
}

/// Returns candidates without the steps that start after the violation, which occurs `at` this time
/// into the script. The first one also stops the clients then.
pub(super) fn truncation_candidates(case: &ParsedCase, at: Span) -> Vec<ParsedCase> {
    let mut earlier = case.clone();
    earlier.steps.retain(|step| step.delay().is_none_or(|delay| delay <= at));

    let end = Span((at + SECOND).0.next_multiple_of(SECOND.0));
    vec![with_waits_at_most(&earlier, end), earlier]
}

/// Returns a candidate for each delayed step, without the other ones. The shortest comes first.
pub(super) fn single_fault_candidates(case: &ParsedCase) -> Vec<ParsedCase> {
    let is_delayed = |index: usize| case.steps[index].delay().is_some();
    let mut candidates = Vec::new();
    for kept in (0..case.steps.len()).filter(|&index| is_delayed(index)) {
        let indices = (0..case.steps.len()).filter(|&index| index == kept || !is_delayed(index));
        candidates.push(case.with_steps(indices.map(|index| case.steps[index].clone()).collect()));
    }
    candidates.shared_sort_by_key(faults_end);
    candidates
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

/// Returns a copy of a generated schedule with at most about `gap_max` between consecutive starts
/// and ends of faults. This also shortens long faults.
pub(super) fn with_short_gaps(case: &ParsedCase, gap_max: Span) -> ParsedCase {
    let mut shorter = case.clone();
    let mut busy_until = Span::ZERO;
    let mut removed = Span::ZERO;
    for event in scheduled_events(case) {
        let excess = Span::secs(event.start.0.saturating_sub((busy_until + gap_max).0) / SECOND.0);
        if excess > Span::ZERO {
            shorter = shift_events(&shorter, Span(event.start.0 - removed.0), excess);
            removed = removed + excess;
        }
        busy_until = busy_until.max(event.end);
    }
    shorter
}

/// Returns a copy whose setup, which ends at the first delayed step, is never idle for much longer
/// than `gap_max`. Later steps with `at` move along.
pub(super) fn with_short_setup(case: &ParsedCase, gap_max: Span) -> ParsedCase {
    let mut is_setup = true;
    // The position in the shortened script, counting only `at` and fixed waits.
    let mut now = Span::ZERO;
    let mut removed = Span::ZERO;
    case.map_entries(ending::start(case), |entry| {
        let Entry::Step { at, after, step, .. } = entry else { return };
        if let Some(at) = at {
            let mut start = Span(at.0.saturating_sub(removed.0));
            if is_setup {
                start = start.min(Span((now + gap_max).0.next_multiple_of(SECOND.0)));
            }
            (now, removed) = (start, Span(at.0 - start.0));
            *at = Time::ZERO + start;
        }

        is_setup &= after.is_none();
        let Some(wait) = step.fixed_wait().filter(|_| is_setup) else { return };
        if wait > gap_max {
            *step = Step::wait(gap_max);
            removed = removed + Span(wait.0 - gap_max.0);
        }
        now = now + wait.min(gap_max);
    })
}

/// Shortens the wait for the delayed faults, so that it ends about `gap_max` after the last one.
pub(super) fn with_short_wait_for_faults(case: &ParsedCase, gap_max: Span) -> ParsedCase {
    let limit = Span((faults_end(case) + gap_max).0.next_multiple_of(SECOND.0));
    with_waits_at_most(case, limit)
}

fn faults_end(case: &ParsedCase) -> Span {
    scheduled_events(case).iter().map(|event| event.end).max().unwrap_or_default()
}

fn with_waits_at_most(case: &ParsedCase, limit: Span) -> ParsedCase {
    case.map_entries(ending::start(case), |entry| {
        if let Entry::Step { step, .. } = entry
            && matches!(step, Step::Wait(range) if range.low > limit)
        {
            *step = Step::wait(limit);
        }
    })
}

/// Returns the starts and ends of the delayed steps, in order. A pattern of faults is one long event.
fn scheduled_events(case: &ParsedCase) -> Vec<Range<Span>> {
    let mut events = Vec::new();
    for step in &case.steps {
        if let Some(Entry::Step { after: Some(start), duration, ref step, .. }) = step.entry {
            let end = start + duration.unwrap_or(Span::ZERO);
            events.extend([start..start + ending::running_time(step), end..end]);
        }
    }
    events.shared_sort_by_key(|event| event.start);
    events
}

/// Returns the latest start or end of a delayed step before `time`, or zero if there is none.
fn last_event_before(case: &ParsedCase, time: Span) -> Span {
    let times = scheduled_events(case).into_iter().map(|event| event.start);
    times.filter(|&event| event < time).max().unwrap_or(Span::ZERO)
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
    fn long_gaps_are_shortened_but_not_the_setup_or_a_pattern() {
        let schedule = |steps: &[&str]| {
            let mut case = script(&[&["wait 300s"], steps, &STEPS[3..]].concat());
            case.fixed_steps = 1;
            let shorter = with_short_gaps(&case, Span::secs(10));
            let shorter = with_short_wait_for_faults(&shorter, Span::secs(10));
            assert_eq!(lines(&shorter)[0], "wait 300s");
            lines(&shorter)[1..=steps.len()].join(", ")
        };
        assert_eq!(
            schedule(&["after 30s pause 7000 for 100s", "after 35500ms kill 7001", "wait 200s"]),
            "after 10s pause 7000 for 16s, after 15500ms kill 7001, wait 36s"
        );

        let unchanged = ["after 1s flap 7000 | rest every 1s for 40s", "wait 45s"];
        assert_eq!(schedule(&unchanged), unchanged.join(", "));
    }

    #[test]
    fn only_the_gaps_of_the_setup_are_shortened_and_later_dates_move_along() {
        let steps = [
            "at +100500ms cluster info",
            "at +103s cluster nodes",
            "wait 60s",
            "wait 2s",
            "at +1h cluster info",
            "after 30s kill 7000 for 40s",
            "wait 80s",
            "at +3800s cluster nodes",
        ];
        let shorter = with_short_setup(&script(&[&steps, &STEPS[3..]].concat()), Span::secs(10));
        let timing = |line: &str| line.split(' ').take(2).collect::<Vec<_>>().join(" ");
        assert_eq!(
            Vec::from_iter(lines(&shorter).into_iter().map(timing)).join(", "),
            "at +10s, at +12500ms, wait 10s, wait 2s, at +35s, after 30s, wait 80s, at +235s, \
             stop workload, wait 90s, expect invariants"
        );
        assert_eq!(with_short_setup(&shorter, Span::secs(10)).steps, shorter.steps);
    }

    #[test]
    fn steps_after_the_violation_are_removed() {
        let candidates = truncation_candidates(&script(&STEPS), Span::millis(5_200));
        assert_eq!(lines(&candidates[0]), [&[STEPS[0], "wait 7s"], &STEPS[3..]].concat());
    }
}
