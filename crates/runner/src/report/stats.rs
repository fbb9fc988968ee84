//! The statistics table of a run.

use std::fmt;
use std::time::Duration;

use crate::record::Summary;
use crate::report::number::count;
use crate::report::table::{Column, table};
use sim_core::Span;
use sim_scenario::durations;

/// A human-readable table of a run's counters and speed.
#[derive(Debug)]
pub struct StatsTable<'a> {
    pub summary: &'a Summary,
    /// The real time that the run took.
    pub wall_time: Duration,
}

/// Formats a fingerprint as 16 hexadecimal digits.
#[must_use]
pub fn fingerprint(value: u64) -> String {
    format!("{value:016x}")
}

impl fmt::Display for StatsTable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stats = &self.summary.stats;
        let virtual_us = u128::from(stats.time.0);
        let wall_us = self.wall_time.as_micros().max(1);
        write_rows(
            f,
            &[
                ("events", count(stats.events)),
                ("ticks", count(stats.ticks)),
                ("packets sent", count(stats.packets())),
                ("packets lost", count(stats.lost)),
                ("bytes on the wire", count(stats.bytes)),
                ("gossip entries", count(stats.gossip_entries)),
                ("connections", count(stats.dialled)),
                ("client commands", count(stats.commands)),
                ("virtual time", seconds(stats.time.0)),
                ("wall time", seconds(wall_us as u64)),
                ("events/s", count(u128::from(stats.events) * 1_000_000 / wall_us)),
                ("packets/s", count(u128::from(stats.packets()) * 1_000_000 / wall_us)),
                ("speed-up", speed_up(virtual_us, wall_us)),
                ("fingerprint", fingerprint(self.summary.fingerprint)),
            ],
        )
    }
}

/// The table for a run on real servers, whose bus traffic is not counted.
#[derive(Debug)]
pub struct RealStatsTable<'a>(pub StatsTable<'a>);

impl fmt::Display for RealStatsTable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let StatsTable { summary: Summary { stats, fingerprint: hash, .. }, wall_time } = self.0;
        let virtual_us = u128::from(stats.time.0);
        let wall_us = wall_time.as_micros().max(1);
        write_rows(
            f,
            &[
                ("turns", count(stats.events)),
                ("client commands", count(stats.commands)),
                ("virtual time", seconds(stats.time.0)),
                ("wall time", seconds(wall_us as u64)),
                ("speed-up", speed_up(virtual_us, wall_us)),
                ("fingerprint", fingerprint(*hash)),
            ],
        )
    }
}

fn write_rows(f: &mut fmt::Formatter<'_>, rows: &[(&str, String)]) -> fmt::Result {
    let rows: Vec<[&str; 2]> = rows.iter().map(|(name, value)| [*name, value]).collect();
    f.write_str(&table(&[Column::left(17), Column::right(16).gap(1)], &rows))
}

fn seconds(micros: u64) -> String {
    format!("{} s", durations::seconds(Span(micros), 3))
}

/// Formats the ratio of virtual to wall-clock time. A large cluster can be slower than real time.
fn speed_up(virtual_us: u128, wall_us: u128) -> String {
    let hundredths = virtual_us * 100 / wall_us;
    if hundredths < 1_000 {
        return format!("{}.{:02} x", hundredths / 100, hundredths % 100);
    }
    format!("{} x", count(hundredths / 100))
}
