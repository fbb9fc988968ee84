//! The releases of Redis and Valkey.

use std::fmt;

use crate::rules::Since;
use Release::{Redis, Valkey};

/// A server product with its major, minor and patch version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    Redis(u8, u8, u8),
    /// Valkey was forked from Redis 7.2.4.
    Valkey(u8, u8, u8),
}

impl Release {
    #[must_use]
    pub const fn number(self) -> (u8, u8, u8) {
        let (Redis(major, minor, patch) | Valkey(major, minor, patch)) = self;
        (major, minor, patch)
    }

    /// Returns a key that identifies the product and the major and minor version. It sorts the
    /// series of Redis before those of Valkey, each from oldest to newest.
    #[must_use]
    pub const fn series(self) -> impl Copy + Ord {
        let (major, minor, _) = self.number();
        (matches!(self, Valkey(..)), major, minor)
    }

    /// Returns true if both releases have the same product and major and minor version.
    #[must_use]
    pub fn is_in_series_of(self, other: Release) -> bool {
        self.series() == other.series()
    }

    /// Returns the product and the major and minor version, such as `Redis 8.4`.
    #[must_use]
    pub fn series_title(self) -> String {
        let (major, minor, _) = self.number();
        format!("{} {major}.{minor}", self.product())
    }

    pub(super) const fn product(self) -> &'static str {
        match self {
            Redis(..) => "Redis",
            Valkey(..) => "Valkey",
        }
    }

    /// Returns true if logs use the Redis 7.2 format, which includes node names and demotes many
    /// warnings to notices.
    #[must_use]
    pub const fn logs_node_names(self) -> bool {
        Since::redis(7, 2).is_in(self)
    }

    /// Returns true if a replica keeps its cached master and its sub-replicas until the RDB from
    /// the new master arrives.
    #[must_use]
    pub const fn keeps_history_while_syncing(self) -> bool {
        Since::redis(7, 0).is_in(self)
    }

    /// Returns true if a full resync sends the RDB over a separate connection (the RDB channel), in
    /// parallel with the replication stream.
    #[must_use]
    pub const fn has_rdb_channel(self) -> bool {
        Since::redis(8, 0).is_in(self)
    }
}

/// Formats the version number without the product name.
impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (major, minor, patch) = self.number();
        write!(f, "{major}.{minor}.{patch}")
    }
}
