//! Measures how long each slot was unavailable.

use std::collections::BTreeMap;

use sim_store::slot::SlotSet;
use sim_store::slot::owners::Owners;
use sim_store::time::{Span, Time};

/// Accumulates the downtime of every slot.
#[derive(Debug)]
pub(super) struct SlotOutages {
    since: Time,
    out: SlotSet,
    /// True if writes have so far only been paused, never refused.
    only_held: bool,
    /// The downtime so far of the slots that have had any.
    times: Owners<Span>,
}

/// A group of slots with approximately the same downtime.
#[derive(Debug, Clone, PartialEq)]
pub struct SlotsOutage {
    pub slots: SlotSet,
    /// The longest downtime in the group.
    pub time: Span,
    /// True if the slots were still unavailable at the end of the run.
    pub lasts: bool,
}

/// Returns true if two downtimes are close enough to be reported together. They can differ slightly
/// because masters learn about the same event at different times.
fn is_alike(longer: Span, shorter: Span) -> bool {
    let apart = longer.as_micros() - shorter.as_micros();
    apart <= (longer.as_micros() / 20).max(20_000)
}

impl SlotOutages {
    pub(super) fn new(now: Time) -> SlotOutages {
        SlotOutages { since: now, out: SlotSet::default(), only_held: true, times: Owners::new() }
    }

    /// Records the slots that are served from `now` on. `held` is true if some slots are
    /// unavailable because their master has paused writes.
    pub(super) fn change(&mut self, now: Time, served: &SlotSet, held: bool) {
        let passed = now.since(self.since);
        for (first, last) in self.out.runs().filter(|_| passed > Span::ZERO) {
            let earlier: Vec<_> = self.times.within(first, last).collect();
            self.times.assign(first, last, Some(passed));
            for run in earlier {
                self.times.assign(run.first, run.last, Some(run.owner + passed));
            }
        }
        self.since = now;
        self.out = SlotSet::full().without(served);
        self.only_held &= self.out.is_empty() || held;
    }

    /// Returns the outages, longest first. The flag is true if writes were only paused and never
    /// refused.
    pub(super) fn end(mut self, now: Time) -> (Vec<SlotsOutage>, bool) {
        let lasting = self.out.clone();
        self.change(now, &SlotSet::default(), true);
        let mut all: BTreeMap<(Span, bool), SlotSet> = BTreeMap::new();
        for (slots, lasts) in [(SlotSet::full().without(&lasting), false), (lasting, true)] {
            for run in slots.runs().flat_map(|(first, last)| self.times.within(first, last)) {
                all.entry((run.owner, lasts)).or_default().insert_run(run.first, run.last);
            }
        }
        let mut outages: Vec<SlotsOutage> = Vec::new();
        for ((time, lasts), slots) in all.into_iter().rev() {
            match outages.last_mut() {
                Some(longer) if longer.lasts == lasts && is_alike(longer.time, time) => {
                    longer.slots.union_with(&slots);
                }
                _ => outages.push(SlotsOutage { slots, time, lasts }),
            }
        }
        (outages, self.only_held)
    }
}
