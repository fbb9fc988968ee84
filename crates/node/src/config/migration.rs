//! Accessors for the slot migration and slot statistics directives added after Redis 6.2.

use crate::config::{Config, newer_directive};
use sim_core::Millis;

impl Config {
    /// Returns the numeric value of a post-6.2 directive. A version that lacks the directive gets
    /// its default, which matters if a version rule was added.
    pub(super) fn newer_directive_number(&self, name: &str) -> i64 {
        let text = newer_directive(name).map(|later| self.newer_directive_text(later));
        text.and_then(|text| text.parse().ok()).unwrap_or_default()
    }

    /// Returns true if per-slot statistics are enabled.
    pub(crate) fn slot_stats_enabled(&self) -> bool {
        self.untyped.get("cluster-slot-stats-enabled").is_some_and(|value| value != "no")
    }

    /// Returns the maximum replication lag, in bytes, at which the source of a slot migration may
    /// pause writes.
    pub(crate) fn slot_handoff_max_lag(&self) -> u64 {
        let bytes = self.newer_directive_number("cluster-slot-migration-handoff-max-lag-bytes");
        u64::try_from(bytes).unwrap_or_default()
    }

    /// Returns how long a Valkey migration source pauses writes while waiting for the target to
    /// request the slots.
    pub(crate) fn slot_export_pause(&self) -> Millis {
        self.timing().failover_pause()
    }

    /// Returns how long a Redis source pauses writes while it waits for the destination to take
    /// over the slots.
    pub(crate) fn slot_write_pause_timeout(&self) -> Millis {
        Millis(self.newer_directive_number("cluster-slot-migration-write-pause-timeout"))
    }
}
