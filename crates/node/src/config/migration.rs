//! The directives about slots that came after Redis 6.2.

use crate::config::Config;
use sim_store::time::Millis;

impl Config {
    /// What a directive of a later release is set to, or its default there, if it is a number.
    fn later_number(&self, name: &str) -> i64 {
        self.get(name).and_then(|text| text.parse().ok()).unwrap_or_default()
    }

    /// Whether what passes for each slot is counted.
    pub(crate) fn counts_slots(&self) -> bool {
        self.kept.get("cluster-slot-stats-enabled").is_some_and(|value| value != "no")
    }

    /// How many bytes of writes the destination may lack when the source begins to hold writes back.
    pub(crate) fn slot_handoff_max_lag(&self) -> u64 {
        let bytes = self.later_number("cluster-slot-migration-handoff-max-lag-bytes");
        u64::try_from(bytes).unwrap_or_default()
    }

    /// The same in Valkey, until the target has to ask for the slots.
    pub(crate) fn slot_export_pause(&self) -> Millis {
        Millis(2 * self.later_number("cluster-manual-failover-timeout"))
    }

    /// How long the source holds writes back for a destination that does not take the slots.
    pub(crate) fn slot_write_pause_timeout(&self) -> Millis {
        Millis(self.later_number("cluster-slot-migration-write-pause-timeout"))
    }
}
