//! Accessors for the limits on a replica's part of the replication stream.

use crate::config::Config;
use crate::config::table::output_limits;

/// The `replica` class of `client-output-buffer-limit`. A limit of 0 is disabled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct OutputLimit {
    pub(crate) hard: u64,
    pub(crate) soft: u64,
    pub(crate) soft_seconds: i64,
}

impl Config {
    pub(crate) fn replica_output_limit(&self) -> OutputLimit {
        let limits = output_limits(self);
        let words: Vec<&str> = limits.split(' ').collect();
        let Some(["slave", hard, soft, seconds]) =
            words.chunks(4).find(|class| class[0] == "slave")
        else {
            return OutputLimit::default();
        };
        OutputLimit {
            hard: hard.parse().unwrap_or_default(),
            soft: soft.parse().unwrap_or_default(),
            soft_seconds: seconds.parse().unwrap_or_default(),
        }
    }

    /// Returns `replica-full-sync-buffer-limit`, where 0 stands for the hard output limit.
    pub(crate) fn full_sync_buffer_limit(&self) -> u64 {
        self.newer_directive_number("replica-full-sync-buffer-limit").unsigned_abs()
    }
}
