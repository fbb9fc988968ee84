//! The statistics table of a run.

use std::fmt;
use std::time::Duration;

use crate::runner::record::Summary;
use crate::story::narration::count;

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
        let mut row = |name: &str, value: String| writeln!(f, "{name:<16}{value:>18}");
        row("events", count(stats.events))?;
        row("ticks", count(stats.ticks))?;
        row("packets sent", count(stats.packets()))?;
        row("packets lost", count(stats.lost))?;
        row("bytes on the wire", count(stats.bytes))?;
        row("gossip entries", count(stats.gossip_entries))?;
        row("connections", count(stats.dialled))?;
        row("client commands", count(stats.commands))?;
        row("virtual time", seconds(virtual_us))?;
        row("wall time", seconds(wall_us))?;
        row("events/s", count(u128::from(stats.events) * 1_000_000 / wall_us))?;
        row("packets/s", count(u128::from(stats.packets()) * 1_000_000 / wall_us))?;
        row("speed-up", format!("{} x", count(virtual_us / wall_us)))?;
        row("fingerprint", fingerprint(self.summary.fingerprint))
    }
}

/// The table for a run on real servers, whose bus traffic is not counted.
#[derive(Debug)]
pub struct RealStatsTable<'a>(pub StatsTable<'a>);

impl fmt::Display for RealStatsTable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let StatsTable { summary: Summary { stats, fingerprint: hash, .. }, wall_time } = self.0;
        let (virtual_us, wall_us) = (u128::from(stats.time.0), wall_time.as_micros().max(1));
        let mut row = |name: &str, value: String| writeln!(f, "{name:<16}{value:>18}");
        row("turns", count(stats.events))?;
        row("client commands", count(stats.commands))?;
        row("virtual time", seconds(virtual_us))?;
        row("wall time", seconds(wall_us))?;
        row("speed-up", format!("{} x", count(virtual_us / wall_us)))?;
        row("fingerprint", fingerprint(*hash))
    }
}

fn seconds(us: u128) -> String {
    format!("{}.{:03} s", count(us / 1_000_000), us / 1_000 % 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_have_three_decimals() {
        assert_eq!(seconds(3_600_001_999), "3,600.001 s");
    }
}
