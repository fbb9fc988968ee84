//! Numbers that a run comes to: lost writes, failovers, packets, how long slots were not served.

use crate::runner::record::{Record, Sink, What};
use crate::sweep::measure::BadMeasure;
use crate::sweep::service::ServedTime;
use sim_engine::workload::{Figure, Summary};
use sim_engine::world::stats::Stats;
use sim_scenario::plan::Plan;
use sim_scenario::suggest;

use std::ops::ControlFlow;

/// A number that a run comes to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Count {
    /// One of those that every run has.
    Total(Total),
    /// What became of a workload.
    Workload(String, Figure),
}

/// A number that every run has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Total {
    /// Acknowledged writes that are lost, of all workloads.
    LostWrites,
    /// Replicas that took over.
    Failovers,
    /// For how many seconds slots were not served, added up over all slots.
    SlotSeconds,
    /// The share of time in which all slots were served.
    Up,
    /// Packets of the bus that were sent.
    Packets,
    /// Their bytes.
    Bytes,
}

/// Every total and its name.
pub const TOTALS: [(&str, Total); 6] = [
    ("lost-writes", Total::LostWrites),
    ("failovers", Total::Failovers),
    ("slot-seconds", Total::SlotSeconds),
    ("up", Total::Up),
    ("packets", Total::Packets),
    ("bytes", Total::Bytes),
];

/// In what something is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// Microseconds.
    Time,
    /// A number.
    Number,
    /// Millionths of the whole.
    Share,
}

impl Unit {
    /// What it is called in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Unit::Time => "us",
            Unit::Number => "number",
            Unit::Share => "millionths",
        }
    }
}

/// The names of numbers.
pub(super) fn names() -> impl Iterator<Item = &'static str> + Clone {
    TOTALS.iter().map(|(name, _)| *name)
}

impl Count {
    /// Reads `lost-writes` or `workload shop lost`; none if it begins like no number.
    pub(super) fn parse(text: &str, plan: &Plan) -> Result<Option<Count>, BadMeasure> {
        if let Some(&(_, total)) = TOTALS.iter().find(|(name, _)| *name == text) {
            if total == Total::LostWrites && plan.workloads.is_empty() {
                let message = format!("`{text}`: no client writes anything in this scenario");
                let hint = "only the clients of a `[[workload]]` know what is lost".to_owned();
                return Err(BadMeasure { message, hint });
            }
            return Ok(Some(Count::Total(total)));
        }
        let mut words = text.split(' ');
        if words.next() != Some("workload") {
            return Ok(None);
        }
        let (name, figure) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let names: Vec<&str> =
            plan.workloads.iter().map(|its| its.settings.name.as_str()).collect();
        let is_known = names.contains(&name);
        let found = Figure::ALL.iter().find(|(known, _)| *known == figure);
        match found {
            Some(&(_, figure)) if is_known => Ok(Some(Count::Workload(name.to_owned(), figure))),
            Some(_) => {
                let message = format!("`{text}`: no workload is called `{name}`");
                Err(BadMeasure { message, hint: suggest::hint(name, names).unwrap_or_default() })
            }
            None => {
                let figures = Figure::ALL.map(|(known, _)| known);
                let hint =
                    format!("for example `workload shop lost`; known are {}", figures.join(", "));
                Err(BadMeasure { message: format!("`{text}`: which number of it?"), hint })
            }
        }
    }

    pub(super) fn unit(&self) -> Unit {
        match self {
            Count::Total(Total::Up) => Unit::Share,
            _ => Unit::Number,
        }
    }

    /// Whether the slots that are served have to be looked at all the time.
    pub(super) fn needs_service(&self) -> bool {
        matches!(self, Count::Total(Total::SlotSeconds | Total::Up))
    }

    /// What it comes to.
    pub(super) fn read(
        &self,
        books: &WriteCounts,
        service: &ServedTime,
        stats: &Stats,
    ) -> Option<u64> {
        match self {
            Count::Total(Total::LostWrites) => {
                Some(books.0.iter().map(|its| its.losses.len() as u64).sum())
            }
            Count::Total(Total::Failovers) => Some(service.failovers()),
            Count::Total(Total::SlotSeconds) => service.slot_seconds(),
            Count::Total(Total::Up) => service.up(),
            Count::Total(Total::Packets) => Some(stats.packets()),
            Count::Total(Total::Bytes) => Some(stats.bytes),
            Count::Workload(name, figure) => {
                books.0.iter().find(|its| its.name == *name).map(|its| its.figure(*figure))
            }
        }
    }
}

/// What became of what clients wrote.
#[derive(Debug, Default)]
pub struct WriteCounts(Vec<Summary>);

impl Sink for WriteCounts {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let What::Workload(outcome) = &record.what {
            self.0.push(outcome.summary.clone());
        }
        ControlFlow::Continue(())
    }
}
