//! Ranks the results of remedies.

use crate::trial::{Run, ShardOutcome};

/// The result of a remedy. Keeping keys ranks above serving slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Score {
    pub kept: u32,
    pub is_served: bool,
}

impl Score {
    /// Scores a whole cluster.
    #[must_use]
    pub fn of(run: &Run) -> Score {
        let shards = || run.shards.iter().map(Score::of_shard);
        Score { kept: shards().map(|it| it.kept).sum(), is_served: shards().all(|it| it.is_served) }
    }

    #[must_use]
    pub fn of_shard(shard: &ShardOutcome) -> Score {
        Score { kept: shard.keys.kept, is_served: shard.served && !shard.is_split }
    }
}
