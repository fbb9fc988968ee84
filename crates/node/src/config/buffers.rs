//! Accessors for the limits on a replica's part of the replication stream.

use crate::config::Config;
use crate::config::table::output_limits;
use sim_core::{Rule, Since};

const HARD_LIMIT_COVERS_BACKLOG: Since = Since::redis(7, 0);

/// The `replica` class of `client-output-buffer-limit`. A limit of 0 is disabled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OutputLimit {
    pub hard: u64,
    pub soft: u64,
    pub soft_seconds: i64,
}

impl Config {
    /// Returns the hard limit that applies with a backlog of this size, or 0 if there is none.
    #[must_use]
    pub fn replica_hard_limit(&self, backlog_size: u64) -> u64 {
        let hard = self.replica_output_limit().hard;
        if hard > 0 && HARD_LIMIT_COVERS_BACKLOG.is_in(self.version.release()) {
            return hard.max(backlog_size);
        }
        hard
    }

    /// Returns the soft limit that applies, or 0 if there is none.
    #[must_use]
    pub fn replica_soft_limit(&self) -> u64 {
        let soft = self.replica_output_limit().soft;
        if soft > 0 && self.version.has(Rule::SoftLimitCoversBacklog) {
            return soft.max(self.repl_backlog_size);
        }
        soft
    }

    #[must_use]
    pub fn replica_output_limit(&self) -> OutputLimit {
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

    /// Returns true if a diskless sync sends the stream in parallel with the RDB.
    pub(crate) fn streams_during_sync(&self) -> bool {
        if self.version.release().has_rdb_channel() {
            return self.untyped_text("repl-rdb-channel", "yes") == "yes";
        }
        self.get("dual-channel-replication-enabled").is_some_and(|value| value == "yes")
    }

    /// Returns `replica-full-sync-buffer-limit`, where 0 stands for the hard output limit.
    pub(crate) fn full_sync_buffer_limit(&self) -> u64 {
        self.newer_directive_number("replica-full-sync-buffer-limit").unsigned_abs()
    }
}
