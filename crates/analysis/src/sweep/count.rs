//! Measures that are counts rather than durations, such as lost writes, failovers, packets and slot
//! downtime.

use crate::sweep::measure::BadMeasure;
use crate::sweep::service::AvailabilityTracker;
use sim_engine::{Counter, DataRecord, Stats, WorkloadSummary};
use sim_runner::{FailedStep, Record, RecordEvent, Sink, SinkHooks};
use sim_scenario::plan::Plan;
use sim_scenario::suggest;

use std::ops::ControlFlow;

/// A count that is measured over a whole run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Count {
    /// A cluster-wide total.
    Total(Total),
    /// A statistic from the summary of the named workload.
    Workload(String, Counter),
}

/// A cluster-wide total.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Total {
    /// The number of acknowledged writes lost, across all workloads.
    LostWrites,
    /// The number of replica promotions.
    Failovers,
    /// The downtime in seconds, summed over all slots.
    SlotSeconds,
    /// The fraction of time during which all slots were served.
    Availability,
    /// The number of bus packets sent.
    Packets,
    /// The number of bus bytes sent.
    Bytes,
    /// The number of keys that lost their last copy.
    LostKeys,
    /// The number of keys that end up where clients cannot read them.
    StrandedKeys,
}

/// The name of each total.
pub const TOTALS: [(&str, Total); 8] = [
    ("lost-writes", Total::LostWrites),
    ("lost-keys", Total::LostKeys),
    ("stranded-keys", Total::StrandedKeys),
    ("failovers", Total::Failovers),
    ("slot-seconds", Total::SlotSeconds),
    ("up", Total::Availability),
    ("packets", Total::Packets),
    ("bytes", Total::Bytes),
];

/// The unit of a measure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// Microseconds.
    Time,
    /// A count.
    Number,
    /// Parts per million.
    Share,
}

impl Unit {
    /// Returns the unit's name in JSON output.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Unit::Time => "us",
            Unit::Number => "number",
            Unit::Share => "millionths",
        }
    }
}

/// Returns the names of all totals.
pub(super) fn names() -> impl Iterator<Item = &'static str> + Clone {
    TOTALS.iter().map(|(name, _)| *name)
}

impl Count {
    /// Parses a count such as `lost-writes` or `workload shop lost`. Returns `None` if the text is
    /// not a count.
    pub(super) fn parse(text: &str, plan: &Plan) -> Result<Option<Count>, BadMeasure> {
        if text.split(' ').next() == Some("workload") {
            return Count::parse_workload_counter(text, plan).map(Some);
        }

        let Some(&(_, total)) = TOTALS.iter().find(|(name, _)| *name == text) else {
            return Ok(None);
        };
        if total == Total::LostWrites && plan.workloads.is_empty() {
            let message = format!("`{text}`: this scenario has no workload");
            let hint =
                "add a `[[workload]]`; lost writes are only tracked for workloads".to_owned();
            return Err(BadMeasure { message, hint });
        }
        Ok(Some(Count::Total(total)))
    }

    /// Parses `workload NAME FIGURE`.
    fn parse_workload_counter(text: &str, plan: &Plan) -> Result<Count, BadMeasure> {
        let mut arguments = text.split(' ').skip(1);
        let name = arguments.next().unwrap_or_default();
        let counter_name = arguments.next().unwrap_or_default();

        let Some(&(_, counter)) = Counter::ALL.iter().find(|(known, _)| *known == counter_name)
        else {
            let counters = Counter::ALL.map(|(known, _)| known).join(", ");
            let message = format!("`{text}`: expected a workload figure");
            let hint = format!("for example `workload shop lost`; available figures: {counters}");
            return Err(BadMeasure { message, hint });
        };

        let workloads: Vec<&str> =
            plan.workloads.iter().map(|workload| workload.settings.name.as_str()).collect();
        if !workloads.contains(&name) {
            let message = format!("`{text}`: unknown workload `{name}`");
            let hint = suggest::hint(name, workloads).unwrap_or_default();
            return Err(BadMeasure { message, hint });
        }
        Ok(Count::Workload(name.to_owned(), counter))
    }

    pub(super) fn unit(&self) -> Unit {
        match self {
            Count::Total(Total::Availability) => Unit::Share,
            _ => Unit::Number,
        }
    }

    /// Returns true if this count requires tracking the served slots throughout the run.
    pub(super) fn needs_service(&self) -> bool {
        matches!(self, Count::Total(Total::SlotSeconds | Total::Availability))
    }

    /// Returns the final value of this count.
    pub(super) fn read(
        &self,
        writes: &WorkloadSummaries,
        data: &DataRecord,
        service: &AvailabilityTracker,
        stats: &Stats,
    ) -> Option<u64> {
        let workloads = &writes.summaries;
        match self {
            Count::Total(Total::LostWrites) => {
                Some(workloads.iter().map(|summary| summary.losses.len() as u64).sum())
            }
            Count::Total(Total::Failovers) => Some(service.failovers()),
            Count::Total(Total::SlotSeconds) => service.slot_seconds(stats.time),
            Count::Total(Total::Availability) => service.availability_ppm(stats.time),
            Count::Total(Total::Packets) => Some(stats.packets()),
            Count::Total(Total::Bytes) => Some(stats.bytes),
            Count::Total(Total::LostKeys) => data.lost_keys(),
            Count::Total(Total::StrandedKeys) => data.stranded_keys(),
            Count::Workload(name, counter) => {
                let summary = workloads.iter().find(|summary| summary.name == *name)?;
                Some(summary.counter(*counter))
            }
        }
    }
}

/// A sink that collects the summaries of a run's workloads.
#[derive(Debug, Default)]
pub struct WorkloadSummaries {
    summaries: Vec<WorkloadSummary>,
    /// The run only looks for failed steps if this is set.
    pub failed_steps: Option<Vec<FailedStep>>,
}

impl Sink for WorkloadSummaries {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Workload(outcome) = &record.what {
            self.summaries.push(outcome.summary.clone());
        }
        ControlFlow::Continue(())
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for WorkloadSummaries {
    fn failed_steps(&mut self) -> Option<&mut Vec<FailedStep>> {
        self.failed_steps.as_mut()
    }
}
