//! Adds up outages.

use std::collections::BTreeMap;

use crate::network::NodeNo;
use crate::service::{OutagePeriod, ServiceHistory, SlotService};
use sim_store::slot::SlotSet;
use sim_store::slot::owners::Owners;
use sim_store::time::{Span, Time};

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
    pub lasts: bool,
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

impl ServiceHistory {
    #[must_use]
    pub fn downtime(&self) -> Downtime {
        Downtime(self.outages())
    }
}

impl FromIterator<OutagePeriod> for Downtime {
    fn from_iter<I: IntoIterator<Item = OutagePeriod>>(periods: I) -> Downtime {
        let mut periods = Vec::from_iter(periods);
        periods.sort_by_key(|period| (period.from, period.first));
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
    pub fn lasts(&self) -> bool {
        self.0.iter().any(|period| period.lasts)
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
        let area = |period: &OutagePeriod| {
            period.first.up_to(period.last).len() as u128 * u128::from(period.length().0)
        };
        self.0.iter().map(area).sum()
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
        let mut totals: Owners<(Span, bool)> = Owners::new();
        for period in &self.0 {
            let earlier: Vec<_> = totals.within(period.first, period.last).collect();
            totals.assign(period.first, period.last, Some((period.length(), period.lasts)));
            for run in earlier {
                totals.assign(
                    run.first,
                    run.last,
                    Some((run.owner.0 + period.length(), period.lasts)),
                );
            }
        }

        let mut runs = totals.runs().to_vec();
        runs.sort_by_key(|run| std::cmp::Reverse(run.owner));
        let mut groups: Vec<SlotsOutage> = Vec::new();
        for run in runs {
            let (time, lasts) = run.owner;
            match groups.last_mut() {
                Some(longer) if longer.lasts == lasts && is_alike(longer.time, time) => {
                    longer.slots.insert_run(run.first, run.last);
                }
                _ => {
                    let mut slots = SlotSet::default();
                    slots.insert_run(run.first, run.last);
                    groups.push(SlotsOutage { slots, time, lasts });
                }
            }
        }
        groups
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
            let mut nodes: Vec<_> = downtime.0.iter().filter_map(|it| it.service.node).collect();
            nodes.sort_unstable();
            nodes.dedup();
            causes.push(OutageCause { service, nodes, downtime });
        }
        causes
            .sort_by_cached_key(|it| std::cmp::Reverse((it.downtime.lasts(), it.downtime.total())));
        causes
    }
}

/// Returns true if two downtimes are close enough to be reported together. They can differ slightly
/// because masters learn about the same event at different times.
fn is_alike(longer: Span, shorter: Span) -> bool {
    let apart = longer.as_micros() - shorter.as_micros();
    apart <= (longer.as_micros() / 20).max(20_000)
}
