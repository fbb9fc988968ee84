//! Counters for a simulation run.

use sim_core::Time;
use sim_node::COUNTERS;

/// Event and traffic counts. Wall-clock time is not included, so callers must measure it
/// themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Stats {
    /// The virtual time since the start of the run.
    pub time: Time,
    /// The number of events processed, including cron ticks.
    pub events: u64,
    /// The number of cron ticks.
    pub ticks: u64,
    /// The number of bus packets sent, indexed by message type.
    #[doc(hidden)]
    pub sent: [u64; COUNTERS.len()],
    /// The number of bus packets read by their receiver.
    pub delivered: u64,
    /// The number of bus packets dropped.
    pub lost: u64,
    /// The total size of the bus packets sent.
    pub bytes: u64,
    /// The number of gossip entries sent.
    pub gossip_entries: u64,
    /// The number of replication messages sent.
    pub replication: u64,
    /// The number of connection attempts.
    pub dialled: u64,
    /// The number of client commands received.
    pub commands: u64,
}

impl Stats {
    /// Returns the total number of bus packets sent.
    #[must_use]
    pub fn packets(&self) -> u64 {
        self.sent.iter().sum()
    }
}
