//! Combines the observers that take the measurements of a run.

use crate::sweep::clock::Clocks;
use crate::sweep::count::{Count, Total, WriteCounts};
use crate::sweep::measure::{Measure, Quantity};
use crate::sweep::service::ServedTime;
use sim_engine::world::data::DataRecord;
use sim_engine::world::stats::Stats;
use sim_engine::world::{Observer, Record, Wants};
use sim_store::id::Ids;
use sim_store::time::Span;

/// The stopwatches and counters of a run.
#[derive(Debug)]
pub struct Instruments {
    clocks: Clocks,
    /// `None` if all measures are durations.
    service: Option<ServedTime>,
    counts_keys: bool,
    /// The record of data, which the caller provides once the run has ended.
    pub data: DataRecord,
}

impl Instruments {
    /// Creates the observers that `measures` need.
    pub fn new(measures: &[Measure]) -> Instruments {
        let interval = |measure: &Measure| match measure.quantity {
            Quantity::Time(course) => Some(course),
            Quantity::Count(_) => None,
        };
        let count = |measure: &Measure| match &measure.quantity {
            Quantity::Time(_) => None,
            Quantity::Count(count) => Some(count.needs_service()),
        };
        let tracks_slots = measures.iter().filter_map(count).max();
        Instruments {
            clocks: Clocks::new(measures.iter().filter_map(interval)),
            service: tracks_slots.map(ServedTime::new),
            counts_keys: measures.iter().any(|measure| {
                matches!(
                    measure.quantity,
                    Quantity::Count(Count::Total(Total::LostKeys | Total::StrandedKeys))
                )
            }),
            data: DataRecord::default(),
        }
    }

    /// Returns the value of each measure at the end of the run.
    pub fn read(
        &mut self,
        measures: &[Measure],
        writes: &WriteCounts,
        stats: &Stats,
    ) -> Vec<Option<u64>> {
        let mut times = self.clocks.read().into_iter();
        let count = |count: &Count| count.read(writes, &self.data, self.service.as_ref()?, stats);
        let value = |measure: &Measure| match &measure.quantity {
            Quantity::Time(_) => times.next().flatten().map(Span::as_micros),
            Quantity::Count(counter) => count(counter),
        };
        measures.iter().map(value).collect()
    }
}

impl Observer for Instruments {
    fn wants(&self) -> Wants {
        let counts = self.service.as_ref().map(Observer::wants);
        counts.into_iter().fold(self.clocks.wants(), Wants::or)
    }

    fn wants_data_record(&self) -> bool {
        self.counts_keys
    }

    fn record(&mut self, record: &Record<'_>, ids: &Ids) {
        self.clocks.record(record, ids);
        if let Some(service) = &mut self.service {
            service.record(record, ids);
        }
    }
}
