//! Records the situations of a run in which a real server is known to differ from the model.

/// A behaviour of real servers that the model lacks, and that can change detection, failover or
/// data loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KnownDifference {
    CrashDuringPause,
    CrashDuringImport,
    CrashInPausedImport,
    CrashOnLeftoverKeys,
    MigratedDatabase,
    RefusedImport,
    EarlyWaitAof,
    ResumedDatabase,
    ReadsDuringLoad,
    SlowSave,
    SlowRewrite,
    ReloadSyncsAof,
    CrashInMixedCluster,
    HangInReplicaCycle,
    SecretParsedAsClientIp,
    RestrictedImport,
}

impl KnownDifference {
    /// Returns the name that `test.unmodelled` accepts.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            KnownDifference::CrashDuringPause => "crash-during-pause",
            KnownDifference::CrashDuringImport => "crash-during-import",
            KnownDifference::CrashInPausedImport => "crash-in-paused-import",
            KnownDifference::CrashOnLeftoverKeys => "crash-on-leftover-keys",
            KnownDifference::MigratedDatabase => "migrated-database",
            KnownDifference::RefusedImport => "refused-import",
            KnownDifference::EarlyWaitAof => "early-waitaof",
            KnownDifference::ResumedDatabase => "resumed-database",
            KnownDifference::ReadsDuringLoad => "reads-during-load",
            KnownDifference::SlowSave => "slow-save",
            KnownDifference::SlowRewrite => "slow-rewrite",
            KnownDifference::ReloadSyncsAof => "reload-syncs-aof",
            KnownDifference::CrashInMixedCluster => "crash-in-mixed-cluster",
            KnownDifference::HangInReplicaCycle => "hang-in-replica-cycle",
            KnownDifference::SecretParsedAsClientIp => "secret-as-address",
            KnownDifference::RestrictedImport => "restricted-import",
        }
    }

    /// Describes the behaviour of a real server.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            KnownDifference::CrashDuringPause => {
                "a real master can crash if it loses a slot with keys while writes are paused"
            }
            KnownDifference::CrashDuringImport => {
                "on real servers, TAKEOVER during an atomic import can crash the old master"
            }
            KnownDifference::CrashInPausedImport => {
                "a real master crashes if an atomic import fails while its writes are paused"
            }
            KnownDifference::CrashOnLeftoverKeys => {
                "a real server crashes if it already has keys in a slot that it imports atomically"
            }
            KnownDifference::MigratedDatabase => {
                "on real servers, a write during an atomic migration can reach the wrong database"
            }
            KnownDifference::RefusedImport => {
                "a real master with too few good replicas loses the keys that it imports atomically"
            }
            KnownDifference::RestrictedImport => {
                "on a real server, an atomic migration fails with NOPERM unless `primaryuser` may \
                 run CLUSTER SYNCSLOTS and, if there are keys, SELECT and their writes"
            }
            KnownDifference::EarlyWaitAof => {
                "with `appendfsync everysec`, a real server can answer WAITAOF before the fsync"
            }
            KnownDifference::ResumedDatabase => {
                "a real replica that restarts from its RDB file can write to the wrong database"
            }
            KnownDifference::ReadsDuringLoad => {
                "with `swapdb`, a real replica can serve its old keys instead of replying LOADING"
            }
            KnownDifference::SlowSave => {
                "a real server waits for the slow disk to sync an RDB file"
            }
            KnownDifference::SlowRewrite => {
                "a real server also blocks on the slow disk when an AOF rewrite starts"
            }
            KnownDifference::ReloadSyncsAof => {
                "on a real server, DEBUG RELOAD does not sync the AOF"
            }
            KnownDifference::CrashInMixedCluster => {
                "Redis 7.2.0 to 7.2.3 can crash if a peer announces no shard ID"
            }
            KnownDifference::SecretParsedAsClientIp => {
                "a real Valkey node gives clients an invalid address for a Redis 8 peer"
            }
            KnownDifference::HangInReplicaCycle => {
                "a real server hangs when it looks for the master of nodes that replicate each other"
            }
        }
    }
}

/// The known differences that a run has reached, in the order of their first occurrence.
#[derive(Debug, Clone, Default)]
pub struct ReachedDifferences(Vec<KnownDifference>);

impl ReachedDifferences {
    #[cold]
    pub(crate) fn note(&mut self, difference: KnownDifference) {
        if !self.0.contains(&difference) {
            self.0.push(difference);
        }
    }

    #[must_use]
    pub fn as_slice(&self) -> &[KnownDifference] {
        &self.0
    }
}
