//! The shrinking pass that rounds and shortens durations.

use sim_scenario::step::{Entry, Pattern, Step};
use sim_store::time::Span;

/// Returns variants of a step with a simpler start time, followed by variants with a simpler
/// duration.
pub(super) fn simpler(entry: &Entry) -> Vec<Entry> {
    let Entry::Step { at, after, lasts, begin, ref step } = *entry else { return Vec::new() };
    let with = |after, lasts, step| Entry::Step { at, after, lasts, begin, step };
    let delays = after.into_iter().flat_map(simpler_spans);
    let mut all: Vec<Entry> = delays.map(|after| with(Some(after), lasts, step.clone())).collect();
    let mut propose = |time, changed: &dyn Fn(Span) -> Entry| {
        all.extend(simpler_spans(time).into_iter().map(changed));
    };
    match (lasts, step) {
        (Some(lasts), _) => propose(lasts, &|lasts| with(after, Some(lasts), step.clone())),
        (None, Step::Wait(range)) if range.low == range.high => {
            propose(range.low, &|time| with(after, None, Step::wait(time)));
        }
        (None, &Step::Pattern(Pattern::Flap { ref groups, every, lasts })) => {
            let flap = |lasts| Pattern::Flap { groups: groups.clone(), every, lasts };
            propose(lasts, &|lasts| with(after, None, Step::Pattern(flap(lasts))));
        }
        _ => {}
    }
    all
}

/// Returns simpler alternatives to a duration. Values rounded to a coarser unit come first,
/// starting with the coarsest unit. Shorter values in the same unit come last.
fn simpler_spans(time: Span) -> Vec<Span> {
    const GRAINS: [u64; 7] = [10_000_000, 5_000_000, 1_000_000, 500_000, 100_000, 10_000, 1_000];
    let grain_of =
        |time: Span| GRAINS.iter().position(|grain| time.0.is_multiple_of(*grain)).unwrap_or(7);
    let own = grain_of(time);
    let mut simpler = Vec::new();
    for grain in &GRAINS[..own] {
        let below = time.0 / grain * grain;
        simpler.extend([below, below + grain].map(Span));
    }
    // Keep the unit, and either halve the duration or subtract one unit.
    if let Some(grain) = GRAINS.get(own) {
        simpler.extend([Span(time.0 / 2 / grain * grain), Span(time.0 - grain.min(&time.0))]);
    }
    simpler.retain(|other| other.0 > 0 && *other != time);
    simpler
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::shrink::candidate::ParsedStep;
    use crate::fuzz::shrink::tests::read;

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
            assert_eq!(simpler(&entry).len(), times.flat_map(simpler_spans).count(), "{text}");
            let written = ParsedStep::of(entry, &plan.roster).unwrap();
            assert_eq!(written.text(), text);
        }
    }

    #[test]
    fn durations_are_simplified_one_at_a_time() {
        let (plan, step) = read("after 3568ms pause 7004 for 1378ms");
        let simpler = simpler(&step.entry.unwrap());
        let lines = simpler.into_iter().map(|entry| ParsedStep::of(entry, &plan.roster).unwrap());
        let lines: Vec<String> = lines.map(|step| step.text().to_owned()).collect();
        assert_eq!(lines[0], "after 10s pause 7004 for 1378ms");
        assert!(lines.iter().any(|line| line == "after 3568ms pause 7004 for 1s"), "{lines:?}");
    }
}
