//! The timeouts, delays and quorum size of the cluster protocol.

use std::ops::{Add, Div};

use crate::rules::{Rule, Version};
use crate::time::Millis;

/// Returns the quorum for a cluster with `masters` slot-owning masters (§6.3).
pub fn majority<N: From<u8> + Div<Output = N> + Add<Output = N>>(masters: N) -> N {
    masters / N::from(2) + N::from(1)
}

/// The protocol timeouts derived from a node's version and `cluster-node-timeout` (§1.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    version: Version,
    node_timeout: Millis,
    manual_failover: Millis,
    blacklist: Millis,
}

impl Default for Timing {
    fn default() -> Timing {
        Timing::new(Version::default(), Millis::default())
    }
}

impl Timing {
    #[must_use]
    pub const fn new(version: Version, node_timeout: Millis) -> Timing {
        Timing { version, node_timeout, manual_failover: Millis(5_000), blacklist: Millis(60_000) }
    }

    /// Applies `cluster-manual-failover-timeout`.
    #[must_use]
    pub const fn with_manual_failover(self, manual_failover: Millis) -> Timing {
        Timing { manual_failover, ..self }
    }

    /// Applies `cluster-blacklist-ttl`.
    #[must_use]
    pub const fn with_blacklist(self, blacklist: Millis) -> Timing {
        Timing { blacklist, ..self }
    }

    /// Returns how long a failure report remains valid (§6.4).
    #[must_use]
    pub const fn report_validity(self) -> Millis {
        self.node_timeout.times(2)
    }

    /// Returns the minimum time before FAIL is cleared for a reachable master with slots (§6.5).
    #[must_use]
    pub const fn fail_undo_time(self) -> Millis {
        self.node_timeout.times(2)
    }

    /// Returns how long a master waits after startup before serving clients (§6.6.2).
    #[must_use]
    pub const fn writable_delay(self) -> Millis {
        Millis(2_000)
    }

    /// Returns how long a master waits before serving clients after leaving a minority partition
    /// (§6.6.6).
    #[must_use]
    pub fn rejoin_delay(self) -> Millis {
        self.node_timeout.clamp(Millis(500), Millis(5_000))
    }

    /// Returns how long a forgotten node stays on the blacklist (§2.9).
    #[must_use]
    pub const fn blacklist(self) -> Millis {
        self.blacklist
    }

    /// Returns the timeout of a manual failover (§8.5.1).
    #[must_use]
    pub const fn manual_failover(self) -> Millis {
        self.manual_failover
    }

    /// Returns how long a master pauses writes for a manual failover. Redis 6.2.3 never lifts the
    /// pause early (§8.5.4).
    #[must_use]
    pub const fn failover_pause(self) -> Millis {
        self.manual_failover.times(2)
    }

    /// Returns the minimum time between two votes for replicas of the same master, or `None` if
    /// this version has no such limit (§8.4.5).
    #[must_use]
    pub const fn min_vote_interval(self) -> Option<Millis> {
        if self.version.has(Rule::NoVoteRateLimit) {
            return None;
        }
        Some(self.node_timeout.times(2))
    }

    /// Returns the fixed delay before an election, which gives the FAIL message time to propagate
    /// (§8.2.4).
    #[must_use]
    pub fn election_delay(self) -> Millis {
        if self.version.has(Rule::ScaleElectionDelay) {
            Millis(self.node_timeout.0 / 30).clamp(Millis(1), Millis(500))
        } else {
            Millis(500)
        }
    }

    /// Returns the exclusive upper bound of the random delay added before an election (§8.2.4).
    #[must_use]
    pub fn election_jitter(self) -> Millis {
        self.election_delay()
    }

    /// Returns the extra election delay per rank. A replica's rank is the number of replicas with a
    /// higher replication offset (§8.3).
    #[must_use]
    pub fn rank_delay(self) -> Millis {
        self.election_delay().times(2)
    }

    /// Returns the extra election delay per failed shard ranked ahead of this one
    /// (`stagger-elections-by-shard`).
    #[must_use]
    pub fn shard_delay(self) -> Millis {
        self.election_delay()
    }

    /// Returns the extra election delay for a replica with no data (§8.2.4).
    #[must_use]
    pub const fn empty_replica_delay(self) -> Millis {
        Millis(if self.version.has(Rule::ScaleElectionDelay) { 500 } else { 0 })
    }

    /// Returns how long a master must be orphaned before a replica migrates to it (§8.7).
    #[must_use]
    pub const fn replica_migration_delay(self) -> Millis {
        Millis(5_000)
    }

    /// Returns how long a candidate waits for votes (§8.2.4).
    #[must_use]
    pub fn election_timeout(self) -> Millis {
        self.node_timeout.times(2).max(Millis(2_000))
    }

    /// Returns the time from the start of a failed election until the next attempt (§8.2.4).
    #[must_use]
    pub fn election_retry(self) -> Millis {
        self.election_timeout().times(2)
    }

    /// Returns the longest a node can stay idle before it retries an election (§8.2.4) or migrates
    /// to another master (§8.7). Every other timer of the bus, except for a ban, is shorter.
    #[must_use]
    pub fn max_idle_interval(self) -> Millis {
        let election = self.election_retry() + self.election_delay() + self.election_jitter();
        election.max(self.replica_migration_delay() + Millis(1_000))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majority_is_more_than_half_6_3() {
        assert_eq!([1, 2, 3, 4, 5].map(majority::<u32>), [1, 2, 2, 3, 3]);
    }

    #[test]
    fn delays_are_clamped() {
        let of = |timeout| Timing::new(Version::default(), Millis(timeout));
        assert_eq!([100, 3_000, 15_000].map(|it| of(it).rejoin_delay().0), [500, 3_000, 5_000]);
        assert_eq!([100, 3_000].map(|it| of(it).election_timeout().0), [2_000, 6_000]);
        assert_eq!([100, 3_000].map(|it| of(it).election_retry().0), [4_000, 12_000]);
    }
}
