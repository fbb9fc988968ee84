//! Records the situations of a run in which a real server is known to differ from the model.

/// A behaviour of real servers that the model lacks, and that can change detection, failover or
/// data loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KnownDifference {
    CrashDuringImport,
    MigratedDatabase,
    EarlyWaitAof,
    ResumedDatabase,
    ReadsDuringLoad,
    ReloadSyncsAof,
    CrashInMixedCluster,
    HangInReplicaCycle,
    SecretParsedAsClientIp,
}

impl KnownDifference {
    pub const ALL: [KnownDifference; 9] = [
        KnownDifference::CrashDuringImport,
        KnownDifference::MigratedDatabase,
        KnownDifference::EarlyWaitAof,
        KnownDifference::ResumedDatabase,
        KnownDifference::ReadsDuringLoad,
        KnownDifference::ReloadSyncsAof,
        KnownDifference::CrashInMixedCluster,
        KnownDifference::HangInReplicaCycle,
        KnownDifference::SecretParsedAsClientIp,
    ];

    /// Returns the name that `test.unmodelled` accepts.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            KnownDifference::CrashDuringImport => "crash-during-import",
            KnownDifference::MigratedDatabase => "migrated-database",
            KnownDifference::EarlyWaitAof => "early-waitaof",
            KnownDifference::ResumedDatabase => "resumed-database",
            KnownDifference::ReadsDuringLoad => "reads-during-load",
            KnownDifference::ReloadSyncsAof => "reload-syncs-aof",
            KnownDifference::CrashInMixedCluster => "crash-in-mixed-cluster",
            KnownDifference::HangInReplicaCycle => "hang-in-replica-cycle",
            KnownDifference::SecretParsedAsClientIp => "secret-as-address",
        }
    }

    /// Describes the behaviour of a real server.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            KnownDifference::CrashDuringImport => {
                "on real servers, TAKEOVER during an atomic import can crash the old master"
            }
            KnownDifference::MigratedDatabase => {
                "on real servers, a write during an atomic migration can reach the wrong database"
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
