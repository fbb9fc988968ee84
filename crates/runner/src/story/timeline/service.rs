//! For how long slots were not served.

use std::collections::BTreeMap;

use sim_store::slot::{SLOTS, Slot, SlotSet};
use sim_store::time::{Span, Time};

/// For how long slots were not served.
#[derive(Debug)]
pub(super) struct SlotOutages {
    all: SlotSet,
    since: Time,
    out: SlotSet,
    /// Whether writes only waited, in all that time.
    only_held: bool,
    times: Vec<Span>,
}

/// Slots that were not served for about equally long: for how long at most.
#[derive(Debug, Clone, PartialEq)]
pub struct SlotsOutage {
    /// The slots.
    pub slots: SlotSet,
    /// For how long.
    pub time: Span,
    /// They are not served yet.
    pub lasts: bool,
}

/// Whether two outages are the same to a reader: masters hear of the same thing at slightly different times.
fn is_alike(longer: Span, shorter: Span) -> bool {
    let apart = longer.as_micros() - shorter.as_micros();
    apart <= (longer.as_micros() / 20).max(20_000)
}

impl SlotOutages {
    pub(super) fn new(now: Time) -> SlotOutages {
        let times = vec![Span::ZERO; usize::from(SLOTS)];
        let mut all = SlotSet::default();
        Slot::all().for_each(|slot| all.insert(slot));
        SlotOutages { all, since: now, out: SlotSet::default(), only_held: true, times }
    }

    /// From now on these slots are served. `held` says whether the others would be if no master waited.
    pub(super) fn change(&mut self, now: Time, served: &SlotSet, held: bool) {
        let passed = now.since(self.since);
        for slot in self.out.iter().filter(|_| passed > Span::ZERO) {
            self.times[slot.index()] = self.times[slot.index()] + passed;
        }
        self.since = now;
        self.out = self.all.without(served);
        self.only_held &= self.out.is_empty() || held;
    }

    /// What it all comes to, the longest first.
    pub(super) fn end(mut self, now: Time) -> (Vec<SlotsOutage>, bool) {
        let lasting = self.out.clone();
        self.change(now, &SlotSet::default(), true);
        let mut all: BTreeMap<(Span, bool), SlotSet> = BTreeMap::new();
        for slot in Slot::all() {
            let key = (self.times[slot.index()], lasting.contains(slot));
            all.entry(key).or_default().insert(slot);
        }
        let out = all.into_iter().rev().filter(|((time, _), _)| *time > Span::ZERO);
        let mut outages: Vec<SlotsOutage> = Vec::new();
        for ((time, lasts), slots) in out {
            match outages.last_mut() {
                Some(longer) if longer.lasts == lasts && is_alike(longer.time, time) => {
                    longer.slots.unite(&slots);
                }
                _ => outages.push(SlotsOutage { slots, time, lasts }),
            }
        }
        (outages, self.only_held)
    }
}
