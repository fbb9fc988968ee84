//! Combines the observers that take the measurements of a run.

use crate::sweep::clock::IntervalTimers;
use crate::sweep::count::{Count, Total, WorkloadSummaries};
use crate::sweep::measure::{Measure, Quantity};
use crate::sweep::service::AvailabilityTracker;
use sim_core::{Ids, Span};
use sim_engine::{DataRecord, Observer, Stats, Subscription, WorldRecord};

/// The stopwatches and counters of a run.
#[derive(Debug)]
pub struct RunMeasurements {
    timers: IntervalTimers,
    /// `None` if all measures are durations.
    service: Option<AvailabilityTracker>,
    counts_keys: bool,
    /// The record of data, which the caller provides once the run has ended.
    pub data: DataRecord,
}

impl RunMeasurements {
    /// Creates the observers that `measures` need.
    pub fn new(measures: &[Measure]) -> RunMeasurements {
        let mut intervals = Vec::new();
        let mut counts = Vec::new();
        for measure in measures {
            match &measure.quantity {
                Quantity::Time(interval) => intervals.push(*interval),
                Quantity::Count(count) => counts.push(count),
            }
        }

        let tracks_slots = counts.iter().any(|count| count.needs_service());
        let counts_keys = counts
            .iter()
            .any(|count| matches!(count, Count::Total(Total::LostKeys | Total::StrandedKeys)));
        RunMeasurements {
            timers: IntervalTimers::new(intervals.into_iter()),
            service: if counts.is_empty() {
                None
            } else {
                Some(AvailabilityTracker::new(tracks_slots))
            },
            counts_keys,
            data: DataRecord::default(),
        }
    }

    /// Returns the value of each measure at the end of the run.
    pub fn read(
        &mut self,
        measures: &[Measure],
        writes: &WorkloadSummaries,
        stats: &Stats,
    ) -> Vec<Option<u64>> {
        // There is one stopwatch for each timed measure, in the same order.
        let mut times = self.timers.read().into_iter();
        let service = self.service.as_ref();

        let mut values = Vec::with_capacity(measures.len());
        for measure in measures {
            let value = match &measure.quantity {
                Quantity::Time(_) => times.next().flatten().map(Span::as_micros),
                Quantity::Count(count) => {
                    service.and_then(|service| count.read(writes, &self.data, service, stats))
                }
            };
            values.push(value);
        }
        values
    }
}

impl Observer for RunMeasurements {
    fn subscription(&self) -> Subscription {
        match &self.service {
            Some(service) => self.timers.subscription().union(service.subscription()),
            None => self.timers.subscription(),
        }
    }

    fn wants_data_record(&self) -> bool {
        self.counts_keys
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        self.timers.record(record, ids);
        if let Some(service) = &mut self.service {
            service.record(record, ids);
        }
    }
}
