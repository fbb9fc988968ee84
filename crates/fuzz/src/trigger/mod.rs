//! Detects the events that trigger known weaknesses.
//!
//! An [`EventLog`] records the faults and notices of a run. After a violation, the log is replayed
//! up to that moment (`history`), and three sets of detectors (`elections`, `slots` and `members`)
//! report which triggers occurred, and in which shard. The detectors see only the log, so they
//! cannot tell which defects or rules a scenario declares.

mod elections;
mod history;
mod log;
mod members;
mod quorum;
mod slots;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

pub(crate) use log::EventLog;

pub(crate) type Triggers = BTreeSet<IssueTrigger>;

/// An event without which a known weakness cannot show.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum IssueTrigger {
    /// A node votes in the epoch in which it has requested votes itself.
    #[serde(rename = "candidate-votes")]
    CandidateAlsoVotes,
    /// A replica needs an election less than four node timeouts after its previous one.
    SecondElection,
    /// A replica counts a vote that it has not requested in its current election.
    UnrequestedVote,
    /// Two replicas of one shard request votes in the same epoch.
    SplitVote,
    /// A vote is denied because another election or an epoch bump has used up the epoch.
    #[serde(rename = "epoch-taken")]
    EpochAlreadyUsed,
    /// A vote for a manual failover is denied because of another failover.
    ManualFailoverDenied,
    /// A vote is denied because the replica claims a slot with an outdated config epoch.
    DeniedForStaleEpoch,
    /// A vote is denied because of a recent vote for the same shard.
    #[serde(rename = "denied-too-soon")]
    DeniedForRecentVote,
    /// A vote is denied by a master that is wrong about the replica's role or master.
    DeniedForStaleRole,
    /// A vote request arrives before the FAIL message, or while the voter is unreachable or starting.
    #[serde(rename = "request-mistimed")]
    VoteRequestMistimed,
    /// A node that was unreachable during a FAIL broadcast has still not marked the master as FAIL.
    #[serde(rename = "missed-fail")]
    MissedFailBroadcast,
    /// A master votes after it has been replaced.
    ReplacedMasterVotes,
    /// A promoted replica votes in an epoch in which its old master has voted for another candidate.
    SuccessorVotesAgain,
    /// A replica skips the election delay before a sibling has announced that the master has failed.
    #[serde(rename = "delay-skipped")]
    ElectionDelaySkipped,
    /// A replica is elected before it has received a sibling's final offset.
    #[serde(rename = "sibling-unheard")]
    SiblingOffsetUnknown,
    /// A replica is elected although it knows of a sibling with a higher offset.
    LowerRankWins,
    /// A replica is elected while the old master is running, and another replica can go on following that.
    LiveMasterReplaced,
    /// A replica is elected without an administrative command.
    AutomaticFailover,
    /// A replica is promoted by FORCE or TAKEOVER.
    ForcedFailover,
    /// A TAKEOVER and another promotion replace the same master.
    #[serde(rename = "rival-takeover")]
    ConcurrentTakeover,
    /// A replica that has restarted is promoted by TAKEOVER.
    TakeoverAfterRestart,
    /// Two manual failovers in one shard overlap.
    OverlappingFailovers,
    /// A master that paused for a manual failover becomes a replica.
    PausedMasterDemoted,
    /// A manual failover completes while the replication link is down.
    FailoverWithoutLink,
    /// A manual failover times out, and the master did not list the replica as its own when the
    /// replica accepted the command.
    FailoverRequestIgnored,
    /// A manual failover completes although the master has restarted since it paused writes.
    PauseLostInRestart,
    /// A replica that has not synced since it started is promoted.
    #[serde(rename = "promoted-since-start")]
    UnsyncedPromotionAfterStart,
    /// A former master is promoted before it has synced with its successor.
    #[serde(rename = "promoted-since-demotion")]
    UnsyncedPromotionAfterDemotion,
    /// A replica is promoted after CLUSTER REPLICATE, before it has synced with the new master.
    #[serde(rename = "promoted-since-replicate")]
    UnsyncedPromotionAfterReplicate,
    /// A replica is promoted after replica migration, before it has synced with the new master.
    #[serde(rename = "promoted-since-migration")]
    UnsyncedPromotionAfterMigration,
    /// A replica is promoted before its first sync in a shard that it has joined as a sub-replica,
    /// although its previous master did not belong to that shard.
    #[serde(rename = "promoted-since-stale-chain")]
    UnsyncedPromotionAfterStaleChain,
    /// A former master is promoted before it has synced with its successor, and no synced replica
    /// could have competed.
    #[serde(rename = "promoted-unsynced-without-rival")]
    UnsyncedPromotionWithoutRival,
    /// A former master that has not synced with its successor finds its data too old.
    DemotedDataTooOld,
    /// A replica that has not synced with its current master finds its data too old.
    UnsyncedDataTooOld,
    /// A replica that has been disconnected from its master finds its data too old.
    DisconnectedDataTooOld,
    /// A master fails before its predecessor has synced with it.
    SuccessorFailsEarly,
    /// A master dies or is replaced before a peer has learned its config epoch.
    EpochUnannounced,
    /// A replica is promoted with an epoch no higher than one that it missed, and one of the two
    /// epochs was taken without a vote.
    PromotedWithLowEpoch,
    /// A master bumps its epoch while it is being replaced.
    BumpDuringFailover,
    /// A master has the same config epoch as a dead master of its shard.
    #[serde(rename = "epoch-ties-with-dead")]
    EpochCollisionWithDeadMaster,
    /// An election winner restarts as a master, and its predecessor does not know of the election.
    UnannouncedWinnerRestarts,
    /// A master resumes after it was replaced while paused.
    ReplacedWhilePaused,
    /// A replaced master that has restarted begins to serve its old slots.
    ReplacedMasterRestarts,
    /// At least three healthy, reachable masters are replaced without a command.
    RepeatedFailovers,

    /// CLUSTER SETSLOT assigns a slot to a replica.
    #[serde(rename = "slot-given-to-replica")]
    SlotAssignedToReplica,
    /// A replica executes CLUSTER ADDSLOTS or DELSLOTS.
    ReplicaChangesSlots,
    /// CLUSTER SETSLOT assigns a slot to a node that is not importing it.
    #[serde(rename = "slot-given-without-import")]
    SlotAssignedWithoutImport,
    /// The old owner of a reassigned slot has a config epoch at least as high as the new owner's.
    OldOwnerHasHigherEpoch,
    /// The old owner of an imported slot bumps its epoch, and some node assigns the slot back.
    ImportedSlotReverts,
    /// Two migrations with different sources or targets overlap.
    ConcurrentMigrations,
    /// A slot is reassigned on a node that cannot reach a majority of masters.
    MigrationInMinority,
    /// The source or target of a migration is replaced before its replica has seen the outcome.
    FailoverAfterMigration,
    /// Slots are migrated away from a master whose successor does not know of the migration.
    #[serde(rename = "migration-from-replaced")]
    MigrationFromReplacedMaster,
    /// Slots are migrated to a master that is replaced before its successor knows of the migration.
    #[serde(rename = "migration-to-replaced")]
    MigrationToReplacedMaster,
    /// An atomic migration completes after the source's write pause has expired.
    SlowAtomicMigration,
    /// A node assigns a migrated slot to a successor of its old owner.
    MigratedSlotHandedOver,
    /// A node unassigns the slots of a master that it now sees as a replica.
    DemotionUnassignsSlots,
    /// A node sees a master become the replica of another master, and leaves slots with it.
    HandoverSkipped,
    /// A node that knows no peers claims slots without a command.
    LoneNodeClaimsSlots,
    /// A master loses a slot to another node and gets it back, without being a replica in between.
    SlotRegained,

    /// A node adopts a role or epoch that is already outdated.
    StaleMessage,
    /// A node sees a replica that was once promoted as a master again.
    SuccessorSeenAsMaster,
    /// A replica follows a node that is itself a replica.
    FollowsReplica,
    /// A replica follows a failed master that has no slots.
    EmptyMasterFails,
    /// A replica still follows a failed master that has no slots, and finds its data too old.
    EmptyShardDataTooOld,
    /// A master with slots has no running replica.
    OrphanedMaster,
    /// A master with slots still has no replica after CLUSTER REPLICATE has taken away its last one.
    LastReplicaReassigned,
    /// A replica is still unable to load the RDB format of its master.
    RdbUnreadable,
    /// A replica migrates away from a master that is dead or unreachable.
    #[serde(rename = "leaves-dead-master")]
    ReplicaLeavesDeadMaster,
    /// A replica syncs from a node other than the master that it is configured to follow.
    #[serde(rename = "syncs-from-stranger")]
    SyncsFromWrongNode,
    /// A master has just restarted, or a replica does a full resync because its master restarted.
    /// For a promise, an earlier restart of a master without replicas also counts.
    RestartLosesData,
    /// A master restarts after a replica has marked it as FAIL, but before any replica is elected.
    RestartAfterFail,
    /// A replaced master restarts with its old slots while no running master has taken them over.
    RestartWithoutSuccessor,
    /// A node restarts as a master.
    MasterRestarts,
    /// A node restarts with older slots, an older epoch or a peer that it had forgotten.
    ConfigRolledBack,
    /// A peer still flags a node that is running again after a power failure.
    FlaggedAfterReboot,
    /// A node's clock jumps.
    ClockJumps,
    /// A node starts at another address.
    AddressChanges,
    /// At least two nodes change their address.
    SeveralAddressesChange,
    /// A node restarts or is reset with a new ID.
    IdChanges,
    /// A report from a master without slots, or from a former master, counts towards a quorum.
    SlotlessReport,
    /// The only master with slots flags a node as PFAIL.
    #[serde(rename = "sole-master-suspects")]
    OnlyMasterFlagsPfail,
    /// A node that has not yet been in the `ok` state marks a peer as FAIL with too small a quorum.
    #[serde(rename = "newcomer-marks-fail")]
    NewNodeMarksFail,
    /// A healthy, reachable node is marked as FAIL after a partition or a stall.
    #[serde(rename = "healthy-node-fails")]
    HealthyNodeMarkedFail,
    /// A node computes a majority from an outdated set of masters during or just after a partition.
    OutdatedMasterSet,
    /// A master reaches a majority of the masters, but not of the outdated set that it still counts.
    OutdatedQuorumTooLarge,
    /// A master is cut off from too many masters to serve, but from too few to be marked as FAIL.
    PartialPartition,
    /// A master stays down because it is cut off from the successor of a master that it has marked as FAIL.
    SuccessorUnreachable,
    /// A node keeps a FAIL flag on a master that it is cut off from, after its peers have cleared
    /// theirs.
    FailNotCleared,
    /// A node is forgotten while it owns slots, or takes over slots after it was forgotten.
    OwnerForgotten,
    /// A forgotten node is added back after its blacklist entry has expired, or is still known to
    /// a peer that did not receive the command.
    ForgetIncomplete,
    /// A node adds a forgotten node back after a restart.
    ForgetLostInRestart,
    /// A running node knows a running peer that does not know it.
    OneSidedMembership,
    /// A running master has forgotten a master that is down and has not been replaced.
    DeadOwnerForgotten,
    /// A running master has forgotten a running master that has taken over slots.
    WinnerForgotten,
    /// A node has not marked a node without slots as FAIL, after missing the broadcast or losing the flag in
    /// a restart.
    MissedFailWithoutSlots,
    /// A replica clears the FAIL flag of its master, which is cut off from a majority of masters.
    ReplicaClearsFail,
    /// A replica has missed the FAIL message about its master, which it can still reach although a
    /// majority of masters cannot.
    ReplicaMissesFail,
    /// A master takes a slot that it is importing, without a command, from a node that still claims it.
    StaleImportCompletes,
    /// A node adds the ID that it had before a reset as a peer, at its own address.
    #[serde(rename = "knows-own-former-id")]
    AddsOwnFormerId,
    /// A former master is promoted in another shard, which it has joined without syncing.
    #[serde(rename = "promoted-since-emptied")]
    UnsyncedPromotionInOtherShard,
}
