//! Ranks the results of remedies.

use sim_analysis::trial::{Outcome, ShardOutcome};

/// The result of a remedy. Keeping keys ranks above serving slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Score {
    kept_keys: u32,
    pub(crate) is_served: bool,
}

impl Score {
    /// Scores a whole cluster.
    #[must_use]
    pub(crate) fn of(run: &Outcome) -> Score {
        let mut total = Score { kept_keys: 0, is_served: true };
        for shard in run.shards.iter().map(Score::of_shard) {
            total.kept_keys += shard.kept_keys;
            total.is_served &= shard.is_served;
        }
        total
    }

    #[must_use]
    fn of_shard(shard: &ShardOutcome) -> Score {
        Score { kept_keys: shard.keys.kept, is_served: shard.staying.is_served && !shard.is_split }
    }
}
