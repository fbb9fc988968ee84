//! The shrinking pass that rounds and shortens durations.

use crate::shrink::candidate::ParsedCase;
use sim_core::Span;
use sim_scenario::step::{Entry, Pattern, Step};

/// Returns candidates in which all durations before index `end` are rounded, the coarsest first.
pub(super) fn rounded_candidates(case: &ParsedCase, end: usize) -> Vec<ParsedCase> {
    let mut candidates = Vec::new();
    for grain in [Span::secs(1), Span::millis(100)] {
        candidates.push(case.map_entries(end, |entry| round_durations(entry, grain)));
    }
    candidates
}

fn round_durations(entry: &mut Entry, grain: Span) {
    let Entry::Step { after, duration: lasts, step, .. } = entry else { return };
    *after = after.map(|delay| round(delay, grain));
    *lasts = lasts.map(|duration| round(duration, grain));
    match step {
        Step::Wait(range) if range.low == range.high => *step = Step::wait(round(range.low, grain)),
        Step::Pattern(Pattern::Flap { duration: lasts, .. }) => *lasts = round(*lasts, grain),
        _ => {}
    }
}

/// Rounds `span` to the nearest positive multiple of `grain`.
fn round(span: Span, grain: Span) -> Span {
    let grains = (span.0 + grain.0 / 2) / grain.0;
    Span(grains.max(1) * grain.0)
}

/// Returns candidates with simpler durations in the step at `index`.
pub(super) fn simpler_durations_at(case: &ParsedCase, index: usize) -> Vec<ParsedCase> {
    let Some(entry) = &case.steps[index].entry else { return Vec::new() };
    simpler_timings(entry).into_iter().filter_map(|entry| case.with_entry(index, entry)).collect()
}

/// Returns a candidate in which the fault at `index` is shorter by one part in `divisor`, rounded down to
/// whole seconds, or to tenths below two seconds.
pub(super) fn shorter_fault_at(case: &ParsedCase, index: usize, divisor: u64) -> Vec<ParsedCase> {
    let Some(mut entry) = case.steps[index].entry.clone() else { return Vec::new() };
    let duration = match &mut entry {
        Entry::Step { duration: Some(duration), .. }
        | Entry::Step { step: Step::Pattern(Pattern::Flap { duration, .. }), .. } => duration,
        _ => return Vec::new(),
    };

    let shorter = duration.0 - duration.0 / divisor;
    let grain = if shorter < Span::secs(2).0 { Span::millis(100) } else { Span::secs(1) };
    if shorter < grain.0 {
        return Vec::new();
    }
    *duration = Span(shorter - shorter % grain.0);
    Vec::from_iter(case.with_entry(index, entry))
}

/// Returns candidates in which the fixed wait at `index` is a shorter round time, the shortest first.
pub(super) fn shorter_waits_at(case: &ParsedCase, index: usize) -> Vec<ParsedCase> {
    let next_shorter = |&wait: &Span| simpler_spans(wait).into_iter().find(|&other| other < wait);
    let waits = std::iter::successors(case.steps[index].fixed_wait(), next_shorter).skip(1);
    let with_wait = |wait| {
        let mut entry = case.steps[index].entry.clone()?;
        if let Entry::Step { step, .. } = &mut entry {
            *step = Step::wait(wait);
        }
        case.with_entry(index, entry)
    };
    let mut candidates = Vec::from_iter(waits.filter_map(with_wait));
    candidates.reverse();
    candidates
}

/// Returns variants of a step with a simpler start time, followed by variants with a simpler
/// duration.
fn simpler_timings(entry: &Entry) -> Vec<Entry> {
    let Entry::Step { at, after, duration: lasts, start_offset, ref step } = *entry else {
        return Vec::new();
    };
    let mut variants = Vec::new();

    if let Some(delay) = after {
        for delay in simpler_spans(delay) {
            let after = Some(delay);
            variants.push(Entry::Step {
                at,
                after,
                duration: lasts,
                start_offset,
                step: step.clone(),
            });
        }
    }

    if let Some(duration) = lasts {
        for duration in simpler_spans(duration) {
            let lasts = Some(duration);
            variants.push(Entry::Step {
                at,
                after,
                duration: lasts,
                start_offset,
                step: step.clone(),
            });
        }
    } else {
        for step in with_simpler_duration(step) {
            variants.push(Entry::Step { at, after, duration: lasts, start_offset, step });
        }
    }
    variants
}

/// Returns variants of a fixed wait or a flap, whose duration is part of the step itself.
fn with_simpler_duration(step: &Step) -> Vec<Step> {
    match step {
        Step::Wait(range) if range.low == range.high => {
            simpler_spans(range.low).into_iter().map(Step::wait).collect()
        }
        Step::Pattern(Pattern::Flap { groups, interval, duration }) => simpler_spans(*duration)
            .into_iter()
            .map(|duration| Pattern::Flap { groups: groups.clone(), interval: *interval, duration })
            .map(Step::Pattern)
            .collect(),
        _ => Vec::new(),
    }
}

/// Returns simpler alternatives to a duration. Values rounded to a coarser unit come first,
/// starting with the coarsest unit. A shorter value in the same unit comes last.
fn simpler_spans(time: Span) -> Vec<Span> {
    const ROUNDING_UNITS_US: [u64; 4] = [1_000_000, 100_000, 10_000, 1_000];
    let mut simpler = Vec::new();
    for grain in ROUNDING_UNITS_US {
        let units = time.0 / grain;
        if time.0.is_multiple_of(grain) {
            simpler.push(Span(round_number_below(units) * grain));
            break;
        }
        simpler.extend([units, units + 1].map(|units| Span(units * grain)));
    }
    simpler.retain(|other| other.0 > 0 && *other != time);
    simpler
}

/// Returns the largest of 0, 1, 2, 3, 5, 10, 20, 30, 50 and so on that is less than `number`.
fn round_number_below(number: u64) -> u64 {
    let below = number.saturating_sub(1);
    let Some(power) = below.checked_ilog10().map(|digits| 10_u64.pow(digits)) else { return 0 };
    match below / power {
        digit @ 1..=3 => digit * power,
        4 => 3 * power,
        _ => 5 * power,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrink::candidate::ParsedStep;
    use crate::shrink::tests::read;

    #[test]
    fn all_durations_of_a_step_are_simplified() {
        for (text, after, lasting_for) in [
            ("after 3568ms pause 7004 for 1378ms", Some(3_568), Some(1_378)),
            ("wait 90s", None, Some(90_000)),
            ("wait 1s..2s", None, None),
            ("after 2s redis-cli -p 7005 cluster failover takeover", Some(2_000), None),
            ("expect invariants hold", None, None),
            ("after 5s flap 7001 | rest every 50ms for 3s", Some(5_000), Some(3_000)),
            ("after 7001ms swizzle 7000 7001 every 7002ms", Some(7_001), None),
        ] {
            let (plan, step) = read(text);
            let entry = step.entry.unwrap();
            let Entry::Step { after: read_after, .. } = &entry else { panic!("{text}") };
            assert_eq!(*read_after, after.map(Span::millis), "{text}");
            let times = [after, lasting_for].into_iter().flatten().map(Span::millis);
            assert_eq!(
                simpler_timings(&entry).len(),
                times.flat_map(simpler_spans).count(),
                "{text}"
            );
            let written = ParsedStep::of(entry, &plan.roster).unwrap();
            assert_eq!(written.text(), text);
        }
    }

    #[test]
    fn whole_units_step_down_through_round_numbers() {
        let numbers = [0, 1, 2, 4, 5, 6, 10, 11, 45, 90, 102];
        assert_eq!(numbers.map(round_number_below), [0, 0, 1, 3, 3, 5, 5, 10, 30, 50, 100]);
    }

    #[test]
    fn the_shortest_wait_comes_first() {
        let (case, _) = read("wait 17577ms");
        let candidates = shorter_waits_at(&case, 0);
        let lines = Vec::from_iter(candidates.iter().map(|case| case.steps[0].text()));
        assert_eq!(lines.join(", "), "wait 1s, wait 2s, wait 3s, wait 5s, wait 10s, wait 17s");
    }

    #[test]
    fn durations_are_simplified_one_at_a_time() {
        let (plan, step) = read("after 3568ms pause 7004 for 1378ms");
        let simpler = simpler_timings(&step.entry.unwrap());
        let lines = simpler.into_iter().map(|entry| ParsedStep::of(entry, &plan.roster).unwrap());
        let lines: Vec<String> = lines.map(|step| step.text().to_owned()).collect();
        assert_eq!(lines[0], "after 3s pause 7004 for 1378ms");
        assert!(lines.iter().any(|line| line == "after 3568ms pause 7004 for 1s"), "{lines:?}");
    }
}
