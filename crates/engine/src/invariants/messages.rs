//! The kinds of violation that the checks report.
//!
//! Stored campaigns refer to a kind by its ID, so an ID must never change. A message must be unique,
//! contain no node names or numbers, and state only what its check has established.

use crate::invariants::Invariant;

/// Generates [`ViolationKind`] from a table of variants, IDs and messages, grouped by invariant.
macro_rules! violation_kinds {
    ($($invariant:ident { $($variant:ident = $id:literal, $message:literal;)+ })+) => {
        /// A specific way to violate an invariant.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum ViolationKind {
            $($($variant,)+)+
        }

        impl ViolationKind {
            const ALL: &[ViolationKind] = &[$($(ViolationKind::$variant,)+)+];

            pub(super) const fn invariant(self) -> Invariant {
                match self {
                    $($(ViolationKind::$variant)|+ => Invariant::$invariant,)+
                }
            }

            /// Returns the stable ID, such as `voted-twice`.
            #[must_use]
            pub const fn id(self) -> &'static str {
                match self {
                    $($(ViolationKind::$variant => $id,)+)+
                }
            }

            /// Returns the description, whose wording may change.
            #[must_use]
            pub const fn message(self) -> &'static str {
                match self {
                    $($(ViolationKind::$variant => $message,)+)+
                }
            }
        }
    };
}

violation_kinds! {
    OneVotePerEpoch {
        VotedTwice = "voted-twice",
            "a master voted twice in one epoch";
        VoteLostInRestart = "vote-lost-in-restart",
            "a master lost its vote in a restart and voted again in the same epoch";
    }
    ElectedByMajority {
        WonWithoutNewVoteRequest = "won-again-without-request",
            "a replica won a second time without requesting new votes";
        WonTwiceInEpoch = "won-twice-in-epoch",
            "a replica won twice in one epoch";
        StaleVotesCounted = "stale-votes-counted",
            "the winner counted votes from an earlier election";
        ElectedWithStaleMasterSet = "elected-with-stale-master-set",
            "the winner computed its quorum from an outdated set of masters";
        ElectedByMinority = "elected-by-minority",
            "the winner had votes from fewer than a majority of masters";
    }
    OneWinnerPerEpoch {
        TwoWinners = "two-winners",
            "two replicas won in the same epoch";
        WinnerVotedForRival = "winner-voted-for-rival",
            "two replicas won in the same epoch, and the first voted for the second";
    }
    WinnerHasHighestEpoch {
        TakeoverEpochNotAboveMaster = "takeover-not-above-master",
            "a TAKEOVER chose an epoch no higher than the old master's";
        TakeoverEpochNotAboveOwner = "takeover-not-above-owner",
            "a TAKEOVER chose an epoch no higher than that of a newer slot owner";
        WinnerEpochNotAboveMaster = "winner-not-above-master",
            "the winner's epoch is no higher than the old master's";
        WinnerEpochNotAboveOwner = "winner-not-above-owner",
            "the winner's epoch is no higher than that of a newer slot owner";
    }
    OwnEpochsMonotonic {
        CurrentEpochDecreased = "current-epoch-decreased",
            "a node's currentEpoch decreased";
        ConfigEpochDecreased = "config-epoch-decreased",
            "a node's configEpoch decreased";
        RestartedWithOldEpoch = "restarted-with-old-epoch",
            "a master restarted with a lower configEpoch than it had announced";
    }
    PeerEpochsMonotonic {
        PeerEpochDecreased = "peer-epoch-decreased",
            "a node accepted a lower configEpoch for a peer";
    }
    OnlyMastersOwnSlots {
        ReplicaGivenSlots = "replica-given-slots",
            "slots were assigned to a replica";
        OwnerSeenAsReplica = "owner-seen-as-replica",
            "a node treated a slot owner as a replica";
        DemotedOwnerKeptSlots = "demoted-owner-kept-slots",
            "a node still lists slots for a master that has become a replica";
    }
    HigherEpochWinsSlot {
        ClaimWithoutHigherEpoch = "claim-without-higher-epoch",
            "a slot changed owner without a higher configEpoch";
    }
    OwnedSlotsStayAssigned {
        UnassignedByStaleMessage = "unassigned-by-stale-message",
            "a node treated a master as a replica and unassigned its slots";
        UnassignedBeforeNewClaim = "unassigned-before-new-claim",
            "a node unassigned the slots of a demoted master before the new owner's claim \
                arrived";
        UnassignedWhileOwned = "unassigned-while-owned",
            "a node unassigned slots that their owner still claims";
    }
    FailRequiresQuorum {
        ReplicaReportsCounted = "replica-reports-counted",
            "failure reports from replicas counted towards the quorum";
        NonOwnerReportsCounted = "non-owner-reports-counted",
            "failure reports from nodes without slots counted towards the quorum";
        ExpiredReportsCounted = "expired-reports-counted",
            "expired failure reports counted towards the quorum";
        FailBeforeClusterSizeKnown = "fail-before-cluster-size",
            "a node marked a peer as FAIL right after starting, before it had computed the \
                cluster size";
        FailWithStaleMasterSet = "fail-with-stale-master-set",
            "a node computed the failure quorum from an outdated set of masters";
        FailByMinority = "fail-by-minority",
            "a node was marked as FAIL on reports from fewer than a majority of masters";
    }
    RejoinDelay {
        ServedEarlyAfterStart = "served-early-after-start",
            "a master served clients too soon after starting";
        ServedEarlyAfterMinority = "served-early-after-minority",
            "a master served clients too soon after leaving a minority";
    }
    JoinRequiresMeet {
        HandshakeWithoutMeet = "handshake-without-meet",
            "nodes of two clusters met without a CLUSTER MEET command";
    }
    ForgetBlacklist {
        BlacklistLostInRestart = "blacklist-lost-in-restart",
            "a node lost its blacklist in a restart and added a forgotten node back";
        ForgottenNodeReloaded = "forgotten-node-reloaded",
            "a node restarted with a nodes.conf that still listed a forgotten node";
        ReaddedByGossip = "readded-by-gossip",
            "gossip added a forgotten node back";
    }
    BestReplicaWins {
        WinnerLackedData = "winner-lacked-data",
            "the winner did not have its master's data";
        BetterReplicaPreempted = "better-replica-waiting",
            "a replica with a higher offset was about to request votes";
    }
    PersistBeforeSend {
        ConfigEpochSentUnsaved = "config-epoch-sent-unsaved",
            "a master announced its configEpoch before persisting it";
        VoteRequestSentUnsaved = "vote-request-sent-unsaved",
            "a replica requested votes before persisting the epoch";
        VoteSentUnsaved = "vote-sent-unsaved",
            "a master sent its vote before persisting it";
    }
    NoDuplicateKeys {
        KeyOnBothMasters = "key-on-both-masters",
            "a key exists on both the source and the target";
    }
    Durability {
        WinnerLackedWrite = "winner-lacked-write",
            "the promoted replica lacked a write that reached another replica";
        OldOwnerWriteDiscarded = "stale-side-discarded",
            "the new owner of a slot lacks a write that the old owner had replicated";
        LostAfterMigration = "lost-after-migration",
            "a replicated write was lost after its key had migrated to another shard";
    }
    ReplicatedWritesSurvive {
        MasterRestartedWithoutWrite = "master-restarted-without-write",
            "a master restarted without a replicated write before any replica took over";
        EmptyReplicaPromoted = "empty-replica-promoted",
            "a replica without the shard's data was promoted, and the data was discarded";
        IsolatedEmptyReplicaPromoted = "empty-replica-cut-off",
            "a replica without the shard's data was promoted while a fault separated it from a copy";
        WinnerDroppedWrite = "dropped-by-winner",
            "the elected replica had received a write but no longer has it";
        UnexplainedLoss = "unexplained-loss",
            "a write was lost for no known reason";
        ReplacedMasterKeptWriting = "replaced-master-kept-writing",
            "a master kept accepting writes long after it was replaced";
    }
    LosslessManualFailover {
        NewMasterLacksWrites = "new-master-lacks-writes",
            "the new master is missing acknowledged writes";
    }
    Availability {
        SlotsWithoutOwner = "slots-without-owner",
            "slots stay down because no master in the healthy majority claims them";
    }
    FailoverCompletes {
        MasterNotReplaced = "master-not-replaced",
            "a shard stays down although a replica has its data and a quorum is healthy";
    }
    ClusterStateRecovers {
        DownWithFailingOwner = "down-owner-failing",
            "a node stays down because it has flagged a slot owner as failing";
        DownWithUnassignedSlots = "down-slots-unassigned",
            "a node stays down because slots are unassigned in its view";
        DownWithoutReason = "down-without-reason",
            "a node stays down although its view of the cluster is healthy";
    }
    Convergence {
        RepeatedFailovers = "roles-keep-changing",
            "a shard failed over repeatedly after the last fault";
        ReplicaUsesWrongAddress = "replica-uses-wrong-address",
            "a replica keeps connecting to an address that is not its master's";
        ReplicaLinkDown = "replica-link-down",
            "a replica has no link to its master, although it can reach it";
        ReplicaDataDiffers = "replica-data-differs",
            "a replica's data differs from its master's at the same offset";
    }
    SlotMapsConverge {
        ListedOwnerLacksClaim = "slots-disowned",
            "a node lists a slot owner that does not claim the slot";
        UnassignedOnSomeNodes = "unassigned-on-some-nodes",
            "slots are assigned on some nodes and unassigned on others";
        OwnerDiffers = "owner-differs",
            "nodes disagree about a slot owner";
        RolesDiffer = "roles-differ",
            "nodes disagree about a node's role";
    }
    ReplicasFollowMasters {
        FollowsReplica = "follows-replica",
            "a replica follows another replica";
        FollowsDeadNode = "follows-dead-node",
            "a replica keeps following a lost master that has been replaced";
    }
    FailureDetection {
        FailureUndetected = "never-pfail",
            "a dead or unreachable node is not flagged as PFAIL";
        StuckInPfail = "stuck-in-pfail",
            "a dead node stays in PFAIL and is not marked as FAIL";
        UnreachableStuckInPfail = "unreachable-stuck-in-pfail",
            "an unreachable node stays in PFAIL and is not marked as FAIL";
    }
    FailIsCleared {
        LiveNodeInPfail = "live-node-in-pfail",
            "a reachable node is still flagged as PFAIL";
        LiveNodeInFail = "live-node-in-fail",
            "a reachable node is still marked as FAIL";
    }
    OldMastersBecomeReplicas {
        OldMasterNotDemoted = "stays-empty-master",
            "a replaced master remains a master without slots";
    }
    UniqueConfigEpochs {
        EpochCollision = "epoch-collision",
            "two masters have the same configEpoch";
    }
    OrphansGetReplicas {
        NoReplicaMigration = "no-replica-migrates",
            "no replica migrates to an orphaned master";
    }
    MembershipIsMutual {
        OneSidedMembership = "one-sided-membership",
            "a node knows a peer that does not know it";
    }
    NoOwnershipRollback {
        MovedSlotReverted = "moved-slot-reverted",
            "a migrated slot did not stay with its new shard";
        MovedSlotUnassigned = "moved-slot-unassigned",
            "a migrated slot has no owner";
        FailoverReverted = "failover-reverted",
            "a manual failover was reverted";
        AcceptedFailoverMissing = "accepted-failover-missing",
            "CLUSTER FAILOVER was accepted, but no failover happened";
    }
    SingleOwner {
        TwoMastersServeSlot = "two-masters-serve",
            "two masters kept serving the same slots";
    }
    MinorityStopsServing {
        BothPartitionSidesServe = "both-sides-serve",
            "masters on both sides of a partition kept serving the same slots";
        ServesInMinority = "serves-in-minority",
            "a master keeps serving although it cannot reach a majority of masters";
    }
}

impl ViolationKind {
    /// Returns the end-to-end property that this kind belongs to.
    #[must_use]
    pub const fn property(self) -> Option<Invariant> {
        match self {
            // Existing scenarios expect this kind under `replicated-writes-survive`.
            ViolationKind::ReplacedMasterKeptWriting => Some(Invariant::SingleOwner),
            _ => self.invariant().property(),
        }
    }

    /// Returns true if `invariant` is this kind's invariant or its property.
    pub(super) fn violates(self, invariant: Invariant) -> bool {
        self.invariant() == invariant || self.property() == Some(invariant)
    }

    /// Returns the kind that a campaign has stored under `id`.
    #[must_use]
    pub fn from_id(id: &str) -> Option<ViolationKind> {
        ViolationKind::ALL.iter().copied().find(|kind| kind.id() == id)
    }

    /// Returns the kind whose current message this is.
    #[must_use]
    pub fn from_message(message: &str) -> Option<ViolationKind> {
        ViolationKind::ALL.iter().copied().find(|kind| kind.message() == message)
    }
}

/// Earlier messages, which stored snapshots may contain.
const LEGACY_MESSAGES: [(ViolationKind, &str); 8] = [
    (
        ViolationKind::OwnerSeenAsReplica,
        "a stale message made a node treat a slot owner as a replica",
    ),
    (ViolationKind::DemotedOwnerKeptSlots, "a master became a replica but kept its slots"),
    (
        ViolationKind::UnassignedByStaleMessage,
        "a stale message made a node treat a master as a replica and unassign its slots",
    ),
    (ViolationKind::BetterReplicaPreempted, "a replica with more data was about to request votes"),
    (
        ViolationKind::OldOwnerWriteDiscarded,
        "a write was discarded after a replaced master had replicated it",
    ),
    (ViolationKind::SlotsWithoutOwner, "slots stay down because no master claims them"),
    (ViolationKind::RepeatedFailovers, "a shard keeps failing over after the last fault"),
    (ViolationKind::FailureUndetected, "a dead node was not flagged as PFAIL"),
];

/// Replaces each former violation message in `text` with the current one.
#[must_use]
pub fn migrate_violation_messages(text: &str) -> String {
    let mut text = text.to_owned();
    for (kind, former) in LEGACY_MESSAGES {
        text = text.replace(former, kind.message());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_messages_are_unique() {
        for &kind in ViolationKind::ALL {
            let id = kind.id();
            assert!(id.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-'), "{id}");
            assert_eq!(ViolationKind::from_id(id), Some(kind));
            assert_eq!(ViolationKind::from_message(kind.message()), Some(kind));
        }
    }

    #[test]
    fn every_invariant_can_be_violated() {
        for invariant in Invariant::ALL {
            assert!(
                ViolationKind::ALL.iter().any(|kind| kind.invariant() == invariant),
                "{invariant}"
            );
            assert_eq!(Invariant::named(invariant.name()), Some(invariant));
        }
    }
}
