//! Adds up outages.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::service::{OutagePeriod, ServiceHistory, SlotService};
use sim_core::{Owners, SharedSort, SlotSet, Span, Time};

/// A set of outages, ordered by their start.
#[derive(Debug, Clone, Default)]
pub struct Downtime(Vec<OutagePeriod>);

/// A group of slots with approximately the same downtime.
#[derive(Debug, Clone, PartialEq)]
pub struct SlotsOutage {
    pub slots: SlotSet,
    /// The longest downtime in the group.
    pub time: Span,
    /// True if the slots were still unavailable at the end of the run.
    pub is_ongoing: bool,
}

/// The outages that have the same reason.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct OutageCause {
    /// The state of the slots. `node` and `served_by` are left out.
    pub service: SlotService,
    pub nodes: Vec<NodeNo>,
    pub downtime: Downtime,
}

/// The downtime of one slot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SlotDowntime {
    time: Span,
    is_ongoing: bool,
}

impl ServiceHistory {
    #[must_use]
    pub fn downtime(&self) -> Downtime {
        Downtime(self.outages())
    }
}

impl FromIterator<OutagePeriod> for Downtime {
    fn from_iter<I: IntoIterator<Item = OutagePeriod>>(periods: I) -> Downtime {
        let mut periods = Vec::from_iter(periods);
        periods.shared_sort_by_key(|period| (period.from, period.first));
        Downtime(periods)
    }
}

impl Downtime {
    #[must_use]
    pub fn periods(&self) -> &[OutagePeriod] {
        &self.0
    }

    /// Returns only the outages that match.
    #[must_use]
    pub fn filter(&self, matches: impl Fn(&OutagePeriod) -> bool) -> Downtime {
        Downtime(self.0.iter().copied().filter(matches).collect())
    }

    /// Returns true if an outage has not ended.
    #[must_use]
    pub fn is_ongoing(&self) -> bool {
        self.0.iter().any(|period| period.is_ongoing)
    }

    /// Returns the start and end of each interval in which at least one slot was not served.
    #[must_use]
    pub fn intervals(&self) -> Vec<(Time, Time)> {
        let mut intervals: Vec<(Time, Time)> = Vec::new();
        for period in &self.0 {
            match intervals.last_mut() {
                Some((_, end)) if period.from <= *end => *end = period.to.max(*end),
                _ => intervals.push((period.from, period.to)),
            }
        }
        intervals
    }

    /// Returns the time during which at least one slot was not served.
    #[must_use]
    pub fn total(&self) -> Span {
        Span(self.intervals().iter().map(|&(from, to)| to.since(from).0).sum())
    }

    /// Returns the downtime in microseconds, summed over all slots.
    #[must_use]
    pub fn slot_micros(&self) -> u128 {
        let mut total = 0;
        for period in &self.0 {
            let slots = period.first.up_to(period.last).len() as u128;
            total += slots * u128::from(period.length().0);
        }
        total
    }

    /// Returns the slots that had an outage.
    #[must_use]
    pub fn slots(&self) -> SlotSet {
        let mut slots = SlotSet::default();
        for period in &self.0 {
            slots.insert_run(period.first, period.last);
        }
        slots
    }

    /// Returns the downtime of each group of slots, longest first.
    #[must_use]
    pub fn by_slots(&self) -> Vec<SlotsOutage> {
        // The `owner` of a slot range is the value stored for it, here its downtime.
        let mut runs = self.per_slot().runs().to_vec();
        runs.shared_sort_by_key(|run| Reverse(run.owner));

        // A range joins the previous group if their downtimes are nearly equal.
        let mut groups: Vec<SlotsOutage> = Vec::new();
        for run in runs {
            let SlotDowntime { time, is_ongoing } = run.owner;
            if let Some(group) = groups.last_mut()
                && group.is_ongoing == is_ongoing
                && is_similar(group.time, time)
            {
                group.slots.insert_run(run.first, run.last);
            } else {
                let mut slots = SlotSet::default();
                slots.insert_run(run.first, run.last);
                groups.push(SlotsOutage { slots, time, is_ongoing });
            }
        }
        groups
    }

    /// Adds up the outages of each slot.
    fn per_slot(&self) -> Owners<SlotDowntime> {
        let mut totals: Owners<SlotDowntime> = Owners::new();
        for period in &self.0 {
            // Overwrite the whole range, and then add the earlier totals back.
            let earlier: Vec<_> = totals.within(period.first, period.last).collect();
            let added = SlotDowntime { time: period.length(), is_ongoing: period.is_ongoing };
            totals.assign(period.first, period.last, Some(added));
            for run in earlier {
                let sum = SlotDowntime { time: run.owner.time + added.time, ..added };
                totals.assign(run.first, run.last, Some(sum));
            }
        }
        totals
    }

    /// Groups the outages by their reason. Ongoing ones come first, and then the longest.
    #[must_use]
    pub fn by_cause(&self) -> Vec<OutageCause> {
        let mut groups: BTreeMap<SlotService, Downtime> = BTreeMap::new();
        for period in &self.0 {
            let service = SlotService { node: None, served_by: None, ..period.service };
            groups.entry(service).or_default().0.push(*period);
        }

        let mut causes = Vec::new();
        for (service, downtime) in groups {
            let mut nodes: Vec<_> =
                downtime.0.iter().filter_map(|period| period.service.node).collect();
            nodes.sort_unstable();
            nodes.dedup();
            causes.push(OutageCause { service, nodes, downtime });
        }
        causes.shared_sort_by_cached_key(|cause| {
            Reverse((cause.downtime.is_ongoing(), cause.downtime.total()))
        });
        causes
    }
}

/// Returns true if two downtimes are close enough to be reported together. They can differ slightly
/// because masters learn about the same event at different times.
fn is_similar(longer: Span, shorter: Span) -> bool {
    let difference = longer.as_micros() - shorter.as_micros();
    difference <= (longer.as_micros() / 20).max(20_000)
}
