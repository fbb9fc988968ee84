//! How long things take by the protocol, and how many masters are a majority.

use std::ops::{Add, Div};

use crate::rules::{Rule, Version};
use crate::time::Millis;

/// How many of so many masters with slots are a majority (§6.3).
pub fn majority<N: From<u8> + Div<Output = N> + Add<Output = N>>(masters: N) -> N {
    masters / N::from(2) + N::from(1)
}

/// How long things take for a node of this version with this `cluster-node-timeout` (§1.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    version: Version,
    node_timeout: Millis,
}

impl Timing {
    /// For a node of this version with this node timeout.
    #[must_use]
    pub const fn new(version: Version, node_timeout: Millis) -> Timing {
        Timing { version, node_timeout }
    }

    /// For how long a failure report counts (§6.4).
    #[must_use]
    pub const fn report_validity(self) -> Millis {
        self.node_timeout.times(2)
    }

    /// How long a master with slots stays in FAIL at least, although it answers (§6.5).
    #[must_use]
    pub const fn fail_undo(self) -> Millis {
        self.node_timeout.times(2)
    }

    /// How long a master does not serve after its start (§6.6.2).
    #[must_use]
    pub const fn writable_delay(self) -> Millis {
        Millis(2_000)
    }

    /// How long a master does not serve after it was in a minority (§6.6.6).
    #[must_use]
    pub fn rejoin_delay(self) -> Millis {
        self.node_timeout.clamp(Millis(500), Millis(5_000))
    }

    /// How long a forgotten node is kept out (§2.9).
    #[must_use]
    pub const fn blacklist(self) -> Millis {
        Millis(60_000)
    }

    /// After how long a manual failover is given up (§8.5.1).
    #[must_use]
    pub const fn manual_failover(self) -> Millis {
        Millis(5_000)
    }

    /// For how long a master stops writes for a manual failover; nothing lifts the pause early (§8.5.4).
    #[must_use]
    pub const fn failover_pause(self) -> Millis {
        Millis(10_000)
    }

    /// How long a master waits after a vote before it votes for another replica of the same master, if it waits
    /// (§8.4.5).
    #[must_use]
    pub const fn vote_spacing(self) -> Option<Millis> {
        match self.version.has(Rule::VotesAreNotSpaced) {
            true => None,
            false => Some(self.node_timeout.times(2)),
        }
    }

    /// How long each replica waits before it asks for votes, so that news of the failure can spread (§8.2.4).
    #[must_use]
    pub fn election_delay(self) -> Millis {
        match self.version.has(Rule::DelaysAreShort) {
            true => Millis(self.node_timeout.0 / 30).clamp(Millis(1), Millis(500)),
            false => Millis(500),
        }
    }

    /// A replica waits for a random time on top, which is shorter than this (§8.2.4).
    #[must_use]
    pub fn election_jitter(self) -> Millis {
        self.election_delay()
    }

    /// How much longer a replica waits for each other one that has more of the data (§8.3).
    #[must_use]
    pub fn rank_delay(self) -> Millis {
        self.election_delay().times(2)
    }

    /// How much longer a replica waits for each failed shard before its own, if shards wait for each other.
    #[must_use]
    pub fn shard_delay(self) -> Millis {
        self.election_delay()
    }

    /// How much longer a replica without data waits (§8.2.4).
    #[must_use]
    pub const fn empty_replica_delay(self) -> Millis {
        Millis(if self.version.has(Rule::DelaysAreShort) { 500 } else { 0 })
    }

    /// How long a master has had no working replica before one of another master goes to it (§8.7).
    #[must_use]
    pub const fn migration_patience(self) -> Millis {
        Millis(5_000)
    }

    /// For how long votes can come in (§8.2.4).
    #[must_use]
    pub fn election_timeout(self) -> Millis {
        self.node_timeout.times(2).max(Millis(2_000))
    }

    /// How long after its begin a lost election is repeated (§8.2.4).
    #[must_use]
    pub fn election_retry(self) -> Millis {
        self.election_timeout().times(2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_half_are_a_majority_6_3() {
        assert_eq!([1, 2, 3, 4, 5].map(majority::<u32>), [1, 2, 2, 3, 3]);
    }

    #[test]
    fn short_node_timeouts_have_their_limits() {
        let of = |timeout| Timing::new(Version::default(), Millis(timeout));
        assert_eq!([100, 3_000, 15_000].map(|it| of(it).rejoin_delay().0), [500, 3_000, 5_000]);
        assert_eq!([100, 3_000].map(|it| of(it).election_timeout().0), [2_000, 6_000]);
        assert_eq!([100, 3_000].map(|it| of(it).election_retry().0), [4_000, 12_000]);
    }
}
