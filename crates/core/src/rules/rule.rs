//! The rules that describe how each version differs from Redis 6.2.3.
//!
//! Redis 6.2.3 is the baseline. Each difference has a row in the table below and a condition in the
//! node code. To find the condition, search for the name of the variant. Timeouts are in
//! [`Timing`], and cluster bus log messages are in `crates/node/src/bus/log_lines.rs`.
//! `docs/tables/version-rules.md` documents every rule.
//!
//! [`Timing`]: crate::rules::Timing

use crate::rules::Version;
use crate::rules::release::Release::{self, Redis, Valkey};

/// Placeholder release for proposed fixes that no real release implements.
const NO_RELEASE: Release = Redis(0, 0, 0);
/// Placeholder release for rules that have no effect, and exist only so that their names still parse.
const RETIRED: Release = Redis(0, 0, 1);

/// Generates [`Rule`] from a table of variants, names, release patterns and descriptions.
/// If a rule has two names, the first is its display name and the second is its stable name.
macro_rules! rules {
    ($($rule:ident = $name:literal $(| $stable:literal)?, $releases:pat, $sentence:literal;)+) => {
        /// A named difference in behaviour from Redis 6.2.3.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Rule {
            $(#[doc = concat!("`", $name, "`: ", $sentence)] $rule,)+
        }

        impl Rule {
            /// Every rule, in the order used by the manual.
            pub const ALL: &[Rule] = &[$(Rule::$rule),+];

            const fn facts(self) -> (&'static [&'static str], &'static str) {
                match self {
                    $(Rule::$rule => (&[$name $(, $stable)?], $sentence),)+
                }
            }

            /// Returns true if `release` implements this rule.
            #[must_use]
            pub const fn is_in(self, release: Release) -> bool {
                match self {
                    $(Rule::$rule => matches!(release, $releases),)+
                }
            }
        }
    };
}

rules! {
    // Failure detection (§6).
    SingleMasterMarksFail = "single-master-marks-fail" | "sole-master-decides",
        Redis(7, 2, 5..) | Redis(7, 3.., _) | Redis(8.., ..) | Valkey(..),
        "the only master in a cluster marks an unreachable replica as FAIL on its own";
    QuorumOfSlotOwners = "quorum-of-slot-owners" | "slot-owners-report", Valkey(..),
        "only masters that own slots send failure reports and count towards the quorum";
    CheckQuorumOnPfail = "check-quorum-on-pfail" | "suspicion-decides",
        Valkey(8, 1.., _) | Valkey(9.., ..),
        "a master with slots checks for a quorum as soon as it flags a node as PFAIL, not only \
            when gossip arrives";
    RoundFailureReportTimes = "round-failure-report-times" | "reports-in-seconds", Valkey(9.., ..),
        "failure report timestamps are rounded up to the next second";
    MarkNoaddrAsFail = "mark-noaddr-as-fail" | "other-id-means-fail",
        Valkey(8, 1.., _) | Valkey(9.., ..),
        "a node is marked as FAIL when a node with a different ID answers at its address, or \
            when nodes.conf lists it as `noaddr`";
    GossipSkipsReceiver = "gossip-skips-receiver", Redis(7, 4.., _) | Redis(8.., ..) | Valkey(8.., ..),
        "a heartbeat does not spend a gossip entry on its receiver";
    ContiguousGossipSample = "contiguous-gossip-sample" | "gossip-is-one-sample", Valkey(9, 1.., _),
        "the gossip entries of a heartbeat are neighbours in the node table instead of \
            independent random picks";
    ReconnectionsAreThrottled = "throttle-reconnections", Valkey(9.., ..),
        "beyond a budget that grows with the cluster, a peer without an inbound link is redialled \
            only 20 times per node timeout, which delays the detection of a crash";
    ReconnectOnPingTimeout = "reconnect-on-ping-timeout" | "lost-pings-are-given-up",
        Valkey(9, 2.., _),
        "a bus link is reconnected when a ping goes unanswered for the node timeout, even if \
            the peer's own pings still arrive";
    MonotonicClock = "monotonic-clock" | "clocks-are-steady", NO_RELEASE,
        "timeouts use a monotonic clock instead of the wall clock";
    NoFailReportsAfterRejoin = "no-fail-reports-after-rejoin" | "minorities-decide-nothing",
        NO_RELEASE,
        "for half a node timeout after being in a minority or stalled, a node neither marks \
            peers as FAIL nor sends failure reports";
    NoFailBeforeSlotCoverage = "no-fail-before-slot-coverage" | "newcomers-decide-nothing",
        NO_RELEASE,
        "a node does not mark peers as FAIL until it has computed the cluster size and knows \
            the owner of every slot";

    // Elections (§8.1 to §8.3).
    StartFailoverOnFail = "start-failover-on-fail" | "failure-acts-at-once", Valkey(9.., ..),
        "a replica starts failover handling as soon as its master is marked as FAIL, not at \
            the next cron tick";
    ScaleElectionDelay = "scale-election-delay" | "delays-are-short", Valkey(9.., ..),
        "election delays are multiples of 1/30 of the node timeout (at most 500 ms) instead of a fixed 500 ms";
    StaggerElectionsByShard = "stagger-elections-by-shard" | "shards-take-turns",
        Valkey(8, 1.., _) | Valkey(9.., ..),
        "when several masters fail at once, their elections are staggered in order of shard ID";
    BreakRankTiesById = "break-rank-ties-by-id" | "ties-go-by-id", Valkey(8.., ..),
        "of two replicas with the same replication offset, the one with the lower node ID ranks first";
    BestReplicaSkipsDelay = "best-replica-skips-delay" | "best-replica-asks-at-once",
        Valkey(9, 1.., _),
        "the best-ranked replica skips the election delay if every replica of its master \
            reports the master as failed";
    BestReplicaForcesVotes = "best-replica-forces-votes", Valkey(9, 1.., _),
        "if every replica reports the master as failed, the best-ranked one also gets votes \
            from masters that have not marked it as FAIL";
    ClearMasterFailFlag = "clear-master-fail-flag" | "failure-marks-end", Valkey(9, 2.., _),
        "a replica stops reporting its master as failed once the master recovers or is replaced";
    ResetElectionState = "reset-election-state" | "elections-restart",
        Valkey(8, 1.., _) | Valkey(9.., ..),
        "a replica resets an election that it has won or can no longer win, so a new one can \
            start immediately";
    IgnoreUnrequestedVotes = "ignore-unrequested-votes" | "votes-need-a-request", Valkey(9, 2.., _),
        "a replica ignores votes until it has requested them, so votes from an abandoned \
            election do not count";
    ResendVoteRequests = "resend-vote-requests" | "requests-are-repeated", NO_RELEASE,
        "a candidate resends its vote request every 500 ms to masters that have not voted for \
            it, until the election ends";
    RetryManualElection = "retry-manual-election" | "ordered-elections-are-repeated",
        NO_RELEASE,
        "in a manual failover, a replica without a quorum after 500 ms retries in a new epoch, \
            and masters may vote for it again immediately";
    CandidateSetsLastVoteEpoch = "candidate-sets-last-vote-epoch" | "candidates-have-voted", NO_RELEASE,
        "a candidate counts as having voted in its election epoch, so after winning it cannot \
            vote for a rival in that epoch";
    EmptyShardFailover = "empty-shard-failover" | "empty-masters-are-replaced",
        Valkey(8.., ..),
        "a replica also fails over a master that owns no slots";
    ResetDataAgeOnDemotion = "reset-data-age-on-demotion" | "old-masters-have-fresh-data",
        NO_RELEASE,
        "when a master becomes a replica, its data counts as fresh for the replica validity check";
    ZeroOffsetUntilSynced = "zero-offset-until-synced" | "old-offsets-do-not-count", NO_RELEASE,
        "a replica that switches masters reports offset 0 until it has synced with the new master";
    NoFailoverBeforeSync = "no-failover-before-sync" | "empty-replicas-wait", NO_RELEASE,
        "a replica that has not synced with its master since startup cannot be promoted, even \
            by a manual failover";

    // Votes (§8.4).
    NoVoteRateLimit = "no-vote-rate-limit" | "votes-are-not-spaced",
        Valkey(8, 1.., _) | Valkey(9.., ..),
        "a master may vote for two replicas of the same master without waiting in between";
    UpdateOnVoteDenial = "update-on-vote-denial" | "refusals-explain",
        Valkey(8, 1.., _) | Valkey(9.., ..),
        "a master that denies a vote because of a stale config epoch sends the replica an UPDATE";
    TakeoversHaveNoVote = "takeovers-have-no-vote", RETIRED, "retired; has no effect";
    TransferOnlyClaimedSlots = "transfer-only-claimed-slots" | "claimed-slots-are-handed-over",
        NO_RELEASE,
        "with `transfer-slots-on-demotion`, the new master receives only the slots that the old \
            master still advertises";
    AlwaysGossipFailedMasters = "always-gossip-failed-masters" | "failed-owners-are-gossiped",
        NO_RELEASE,
        "every heartbeat gossips about all failed masters that own slots, including those without an address";
    MinoritiesDoNotVote = "minorities-do-not-vote", RETIRED, "retired; has no effect";
    NoVoteDuringStartup = "no-vote-during-startup" | "restarted-masters-do-not-vote",
        Valkey(9, 1.., _),
        "a master does not vote during the two seconds after startup in which it does not serve clients";

    // Manual failovers and replication (§8.5).
    ManualFailoverRequiresLink = "manual-failover-requires-link" | "planned-failovers-need-a-link",
        NO_RELEASE,
        "in a manual failover, a replica compares its offset with its master's only while the \
            replication link is up";
    ClearPausedBeforeBroadcast = "clear-paused-before-broadcast" | "winners-tell-later",
        Redis(8, 4.., _) | Valkey(8, 1.., _) | Valkey(9.., ..),
        "the winner of a manual failover resets the failover state before broadcasting, so its \
            message does not carry the PAUSED flag";
    ManualFailoverResetsVotes = "manual-failover-resets-votes" | "manual-failovers-start-afresh",
        Valkey(8, 1.., _) | Valkey(9.., ..),
        "a manual failover discards any earlier election, and FORCE requests votes without \
            waiting for the next cron tick";
    UnpauseAfterFailover = "unpause-after-failover" | "failover-pause-ends",
        Redis(6, 2, 8..) | Redis(7.., ..) | Valkey(..),
        "the write pause ends as soon as a manual failover finishes, instead of after ten seconds";
    DisklessSyncByDefault = "diskless-sync-by-default" | "full-syncs-wait", Redis(7.., ..) | Valkey(..),
        "a full resync starts five seconds after the replica requests it, because \
            `repl-diskless-sync` defaults to `yes`";
    PsyncAfterMasterRestart = "psync-after-master-restart" | "restarted-masters-keep-history",
        Redis(7.., ..) | Valkey(..),
        "a master that restarts from its RDB file keeps the replication ID and offset in the file, \
            so its replicas can resync partially";
    ShutdownWaitsForReplicas = "shutdown-waits-for-replicas", Redis(7.., ..) | Valkey(..),
        "a shutdown pauses writes and waits up to `shutdown-timeout` for lagging replicas";

    // Epochs, slots and roles (§2.8, §5.6 to §5.11, §9.9).
    NoEpochBumpDuringElection = "no-epoch-bump-during-election" | "elections-come-first", NO_RELEASE,
        "a master does not bump its config epoch while its own replica's election is running, \
            or until it next hears from that replica; implies `skip-epochs-on-failover`";
    SkipEpochsOnFailover = "skip-epochs-on-failover" | "successors-leap", NO_RELEASE,
        "a replica that is failing over skips ahead to an epoch higher than any it may have missed";
    UpdateOnEpochTie = "update-on-epoch-tie" | "dead-owners-are-told-of", NO_RELEASE,
        "a master that claims slots with the same config epoch as their failed owner receives \
            an UPDATE and bumps its epoch";
    BroadcastEpochBump = "broadcast-epoch-bump" | "epochs-are-told",
        Redis(8, 4.., _) | Valkey(8, 1.., _) | Valkey(9.., ..),
        "a node broadcasts its new config epoch immediately after bumping it";
    BroadcastRoleChange = "broadcast-role-change" | "followers-tell-all",
        Redis(8, 4.., _) | Valkey(8, 1.., _) | Valkey(9.., ..),
        "a node broadcasts its new role immediately after switching to a new master";
    TransferSlotsOnDemotion = "transfer-slots-on-demotion" | "slots-are-handed-over",
        Redis(7, 2, 8..) | Redis(7, 4.., _) | Redis(8.., ..) | Valkey(9.., ..),
        "when a master announces that it is now a replica within the same shard, its slots \
            move to its new master immediately";
    KeepSlotsOnDemotion = "keep-slots-on-demotion" | "slots-wait-for-their-owner", Valkey(8, ..),
        "when a master announces that it is now a replica within the same shard, it keeps its \
            slots until its new master claims them";
    FollowOnlyWithinShard = "follow-only-within-shard" | "claims-respect-shards", Valkey(8.., ..),
        "with `cluster-allow-replica-migration no`, a node whose shard loses its last slot \
            follows the new owner only if that node is in the same shard";
    EmptyShardFollowsFailover = "empty-shard-follows-failover" | "empty-masters-follow", Valkey(8.., ..),
        "in a shard without slots, the nodes follow a newly promoted master with a higher config epoch";
    KeepSlotsOnShardChange = "keep-slots-on-shard-change" | "left-slots-wait", NO_RELEASE,
        "when a master announces that it is now a replica in another shard, it keeps its slots \
            until another node claims them";
    NoTransferToReplacedMaster = "no-transfer-to-replaced-master" | "replaced-heirs-get-nothing",
        NO_RELEASE,
        "slots are not handed over to a node that has itself been replaced in the meantime";
    IgnoreStaleDemotion = "ignore-stale-demotion" | "old-roles-are-dropped",
        Valkey(8, 1.., _) | Valkey(9.., ..),
        "a master's announcement that it is now a replica is ignored if its config epoch is stale";
    ClosePreviousInboundLink = "close-previous-inbound-link" | "old-connections-end",
        Redis(7.., ..) | Valkey(..),
        "when a peer reconnects, its previous inbound link is closed and any messages in \
            flight on it are dropped";
    InboundLinkKeepalive = "inbound-link-keepalive" | "inbound-links-time-out",
        Redis(6, 2, 11..) | Redis(7, 0, 9..) | Redis(7, 1.., _) | Redis(8.., ..) | Valkey(..),
        "TCP keepalive closes an inbound bus link after about four node timeouts without \
            contact, so old messages do not arrive after a long partition";
    IdentifySenderByLink = "identify-sender-by-link" | "links-identify-senders",
        Redis(7.., ..) | Valkey(..),
        "a reply on an outbound link is attributed to the node that was dialled, so the epochs \
            of a different node at that address are adopted";
    UnsentMessagesAreLost = "unsent-messages-are-lost", RETIRED, "retired; has no effect";
    IgnoreStaleMessages = "ignore-stale-messages" | "old-messages-are-dropped", NO_RELEASE,
        "a message is ignored if a newer one has already arrived from its sender or from one \
            of the sender's replicas";
    IgnoreReplicaSlotClaims = "ignore-replica-slot-claims" | "replicas-claim-nothing", Valkey(8.., ..),
        "the slots and config epoch that a replica advertises for its master are ignored";
    ReassignUnclaimedSlots = "reassign-unclaimed-slots" | "unclaimed-slots-are-free",
        Redis(7, 0, 13..) | Redis(7, 1.., _) | Redis(8.., ..) | Valkey(..),
        "a slot that its owner no longer claims goes to the next node that claims it, \
            regardless of config epochs";
    RejectSetslotToReplica = "reject-setslot-to-replica" | "slots-go-to-masters",
        Redis(7.., ..) | Valkey(..),
        "CLUSTER SETSLOT refuses to assign a slot to a replica";
    RejectAddslotsOnReplica = "reject-addslots-on-replica" | "replicas-change-no-slots",
        Valkey(9, 2.., _),
        "a replica rejects CLUSTER ADDSLOTS and DELSLOTS";
    NewOwnersTakeAnEpoch = "new-owners-take-an-epoch", RETIRED, "retired; has no effect";
    DemoteOnLastSetslot = "demote-on-last-setslot" | "last-slot-makes-a-replica",
        Redis(7.., ..) | Valkey(..),
        "a master that gives away its last slot with SETSLOT immediately becomes a replica of the new owner";
    ReplicasFollowMasters = "replicas-follow-masters", Redis(7.., ..) | Valkey(..),
        "a replica of a replica reconfigures itself to replicate the master directly";
    RepointOnMasterDemotion = "repoint-on-master-demotion" | "replicas-follow-at-once",
        Redis(8, 12.., _) | Valkey(8.., ..),
        "a replica switches to the new master as soon as its own master announces that it has \
            become a replica";
    ReplicaIgnoresSavedEpoch = "replica-ignores-saved-epoch" | "replicas-load-no-epoch",
        Redis(7, 0, 3..) | Redis(7, 1.., _) | Redis(8.., ..) | Valkey(..),
        "at startup, a replica does not load its master's config epoch from nodes.conf as its own";
    ReplicateSetslot = "replicate-setslot" | "replicas-know-open-slots", Valkey(8.., ..),
        "SETSLOT is replicated and blocks while writes are paused, so migrating and importing \
            states survive a failover and are included in a full resync, and replicas reply ASK";
    SetslotWaitsForReplicas = "setslot-waits-for-replicas", Valkey(8.., ..),
        "with `replicate-setslot`, a master executes SETSLOT only after its replicas \
            acknowledge it, and replies NOREPLICAS after 2 s";
    TryagainOnPartialMigration = "tryagain-on-partial-migration" | "split-keys-wait",
        Redis(7, 0, 3..) | Redis(7, 1.., _) | Redis(8.., ..) | Valkey(..),
        "a multi-key command gets TRYAGAIN instead of ASK if only some of its keys have been migrated";
    ImportsFollowFailovers = "imports-follow-failovers", Valkey(8.., ..),
        "a node that is importing a slot accepts a new owner for it, so a migration survives a failover";
    ImportersTakeReleasedSlots = "importers-take-released-slots", Valkey(8.., ..),
        "a master takes a slot that it is importing, with a new config epoch, once the source \
            stops claiming it";
    GrantedSlotsIgnoreEpochs = "granted-slots-ignore-epochs", Valkey(9.., ..),
        "once the source of an atomic migration has granted the slots, it accepts a claim to \
            them regardless of config epochs";
    ReplicateLostSlotDeletions = "replicate-lost-slot-deletions" | "lost-keys-leave-replicas",
        Redis(7, 2.., _) | Redis(8.., ..) | Valkey(..),
        "when a master deletes the keys of a slot that it has lost, the deletions are replicated";
    FsyncOnSetslot = "fsync-on-setslot" | "moved-slots-are-synced", NO_RELEASE,
        "SETSLOT replies only after the new slot owner has been fsynced to nodes.conf, and a \
            node fsyncs that file at startup";
    SetslotRequiresQuorum = "setslot-requires-quorum" | "moves-need-a-majority", NO_RELEASE,
        "SETSLOT assigns a slot only while a majority of masters is reachable";
    NoClaimOnMigratingSlots = "no-claim-on-migrating-slots" | "open-slots-are-not-claimed",
        NO_RELEASE,
        "a master does not claim slots that it is migrating away";
    ImportsAreDefended = "imports-are-defended", RETIRED, "retired; has no effect";
    AbortImportOnSourceFailover = "abort-import-on-source-failover" | "imports-come-from-owners",
        NO_RELEASE,
        "an atomic slot import fails and must be restarted if its source has been replaced in the meantime";
    ReplicaMigrationFallback = "replica-migration-fallback" | "dead-replicas-do-not-migrate",
        NO_RELEASE,
        "if the replica chosen to migrate to an orphaned master does not move, the next candidate does";
    ReplicaMigrationRequiresLink = "replica-migration-requires-link" | "disconnected-replicas-stay",
        NO_RELEASE,
        "a replica migrates to an orphaned master only while it is connected to its own master \
            and has heard from it recently";
    FailoverOnMasterRestart = "failover-on-master-restart" | "restarted-masters-give-way",
        NO_RELEASE,
        "a restarted master with replicas waits long enough for one of them to fail over";
    TrustGossipInMeet = "trust-gossip-in-meet" | "meetings-introduce-others",
        Valkey(8, 1.., _) | Valkey(9, ..=1, _),
        "a node that receives a MEET immediately adds the nodes in its gossip section, including failed ones";
    RetryMeet = "retry-meet" | "meetings-are-repeated",
        Valkey(8, 1.., _) | Valkey(9.., ..),
        "a node repeats MEET until it is answered, and resends it to a reachable peer that has \
            no link to it; as a result, a forgotten node that is still running flaps for a minute \
            and then rejoins";
    IgnoreOwnMessages = "ignore-own-messages" | "own-messages-are-dropped", NO_RELEASE,
        "a node ignores its own messages when another node's address leads back to itself";
    VerifyMasterIdOnSync = "verify-master-id-on-sync" | "replicas-know-their-master", NO_RELEASE,
        "a replica sends its master's node ID when it syncs, and a different node at that address refuses";
    FollowGossipedAddress = "follow-gossiped-address" | "moved-masters-are-followed", Valkey(..),
        "a replica follows its master to a new address learned through gossip";
    GossipForgottenNodes = "gossip-forgotten-nodes" | "forget-travels",
        Redis(7, 2.., _) | Redis(8.., ..) | Valkey(..),
        "CLUSTER FORGET propagates through gossip, so it only has to be sent to one node; \
            repeating it is not an error, and CLUSTER RESET clears the blacklist";
    RejectForgetOfSlotOwner = "reject-forget-of-slot-owner" | "owners-are-not-forgotten", NO_RELEASE,
        "CLUSTER FORGET is refused for a node that owns slots and while a majority of masters \
            is unreachable; a gossiped FORGET is ignored for slot owners and for a replica that \
            was just voted for";
    RestartedNodesAddNone = "restarted-nodes-add-none", RETIRED, "retired; has no effect";
    ShardIds = "shard-ids" | "nodes-have-shards",
        Redis(7, 2.., _) | Redis(8.., ..) | Valkey(..),
        "every node has a shard ID, which replicas inherit from their master and which is \
            announced on the bus";
    ResetOffsetOnShardChange = "reset-offset-on-shard-change" | "other-shards-start-empty",
        Redis(8, 12.., _) | Valkey(8.., ..),
        "a replica that moves from another shard counts as empty until it has fully synced \
            with its new master";
    NoSlotClaimsWithoutPeers = "no-slot-claims-without-peers" | "lone-nodes-claim-no-slots",
        NO_RELEASE,
        "a node that starts with no known peers does not claim slots just because it has keys in them";
    DeleteUnownedKeysOnLoad = "delete-unowned-keys-on-load" | "foreign-keys-are-deleted",
        Redis(8, 4.., _) | Valkey(8.., ..),
        "at startup, a master deletes keys in slots that another node owns";
    PromotionVerifiesKeys = "promotion-verifies-keys", Valkey(9.., ..),
        "a promoted replica checks its keys as it would at startup: it deletes those in slots \
            that another node owns, and claims unassigned slots that have keys";

    // Redis 8.12.
    DropOutdatedDemotion = "drop-outdated-demotion", Redis(8, 12.., _),
        "a master's announcement that it is now a replica is ignored if that master has since \
            announced a higher config epoch";
    ResetDataAgeOnShardChange = "reset-data-age-on-shard-change", Redis(8, 12.., _),
        "a replica that moves from another shard fails the replica validity check until it has \
            synced with its new master";
    SoftLimitCoversBacklog = "soft-limit-covers-backlog", Redis(8, 12.., _),
        "the soft limit of a replica's output buffer is at least `repl-backlog-size`";
    FailImportOnRefusedWrite = "fail-import-on-refused-write", Redis(8, 12.., _),
        "an atomic import fails instead of losing keys if the destination refuses a write, and is \
            retried once `min-replicas-to-write` is met";

    // Valkey 9.2.
    AbortElectionOnNack = "abort-election-on-nack", Valkey(9, 2.., _),
        "a master that denies a vote replies with a NACK, and a replica that can no longer reach \
            a quorum starts a new election immediately";
    ForcedVotesExpire = "forced-votes-expire", Valkey(9, 2.., _),
        "with `best-replica-forces-votes`, votes are only forced for two node timeouts after the \
            master was marked as FAIL";
    BumpEpochOnTie = "bump-epoch-on-tie", Valkey(9, 2.., _),
        "CLUSTER BUMPEPOCH, a takeover and an import take a new config epoch if another node has \
            the same or a higher one";
    RejectReplicaCycles = "reject-replica-cycles", Valkey(9, 2.., _),
        "a node ignores a peer's new master if that would make nodes replicate each other, and \
            does not start with such a cycle in nodes.conf";
    FollowClaimWithoutMaster = "follow-claim-without-master", Valkey(9, 2.., _),
        "a replica whose master is unknown follows a node that claims an unassigned slot, instead \
            of crashing";
    GrantSlotsOnlyToTarget = "grant-slots-only-to-target", Valkey(9, 2.., _),
        "with `granted-slots-ignore-epochs`, only the target of the migration can claim the slots \
            with a lower config epoch";
    SetslotInMultiDoesNotWait = "setslot-in-multi-does-not-wait", Valkey(9, 2.., _),
        "with `setslot-waits-for-replicas`, SETSLOT in a transaction runs immediately instead of \
            crashing the master";
    ShutdownFailoverSkipsNofailover = "shutdown-failover-skips-nofailover", Valkey(9, 2.., _),
        "a failover on shutdown does not promote a replica with `cluster-replica-no-failover yes`";
    SaveGossipedAddress = "save-gossiped-address", Valkey(9, 2.., _),
        "a peer's new address is saved to nodes.conf as soon as it is learned through gossip";
    ApplyClusterSettingsAtOnce = "apply-cluster-settings-at-once", Valkey(9, 2.., _),
        "CONFIG SET of `cluster-require-full-coverage` updates the cluster state, and allowing \
            failovers starts one, without waiting for the cron";
    ImportEndsDuringPause = "import-ends-during-pause", Valkey(9, 2.., _),
        "the target of an atomic migration does not crash if the migration ends while its writes \
            are paused";
    ReadPeersBeforeClients = "read-peers-before-clients", Valkey(9, 2.., _),
        "after a stall, a node reads its open bus and replication links before its clients";
}

impl Rule {
    /// Returns the stable name, which transcripts, JSON, CSV and stored campaigns use.
    #[must_use]
    pub const fn name(self) -> &'static str {
        let names = self.facts().0;
        names[names.len() - 1]
    }

    /// Returns the name that reports and the manual use.
    #[must_use]
    pub const fn display_name(self) -> &'static str {
        self.facts().0[0]
    }

    /// Returns a one-line description for `sim versions` and the manual.
    #[must_use]
    pub const fn description(self) -> &'static str {
        self.facts().1
    }

    /// Returns true if nodes no longer implement the rule. Its name is still accepted.
    #[must_use]
    pub const fn is_retired(self) -> bool {
        self.is_in(RETIRED)
    }

    /// Returns the warning to print when a retired rule is enabled.
    #[must_use]
    pub fn retirement_warning(self) -> String {
        format!("the rule `{}` is retired and has no effect", self.name())
    }

    /// Returns true if the rule only affects timing. Such a rule may hide a failure by making a
    /// race less likely, without fixing it.
    #[must_use]
    pub const fn affects_only_timing(self) -> bool {
        matches!(
            self,
            Rule::RoundFailureReportTimes
                | Rule::GossipSkipsReceiver
                | Rule::ContiguousGossipSample
                | Rule::ReconnectionsAreThrottled
                | Rule::StartFailoverOnFail
                | Rule::ScaleElectionDelay
                | Rule::StaggerElectionsByShard
                | Rule::BreakRankTiesById
                | Rule::DisklessSyncByDefault
                | Rule::ShutdownWaitsForReplicas
                | Rule::BroadcastRoleChange
                | Rule::ShardIds
                | Rule::ApplyClusterSettingsAtOnce
                | Rule::ReadPeersBeforeClients
                | Rule::SetslotWaitsForReplicas
                // Without this rule, no resharding step waits for replicas.
                | Rule::ReplicateSetslot
        )
    }

    /// Returns the names of the modelled versions that have this rule.
    #[must_use]
    pub fn versions(self) -> Vec<&'static str> {
        let having = Version::ALL.iter().filter(|(_, version)| version.has(self));
        having.map(|(name, _)| *name).collect()
    }

    /// Returns a comma-separated list of the versions that have this rule, such as
    /// `redis-8.10, valkey-9.1`.
    #[must_use]
    pub fn versions_text(self) -> String {
        match self.versions()[..] {
            [] => "no version".to_owned(),
            ref versions => versions.join(", "),
        }
    }

    /// Looks up a rule by either of its names.
    #[must_use]
    pub fn named(name: &str) -> Option<Rule> {
        Rule::ALL.iter().copied().find(|rule| rule.facts().0.contains(&name))
    }

    /// Returns the rule that is mutually exclusive with this one, if any.
    #[must_use]
    pub const fn conflicting_rule(self) -> Option<Rule> {
        match self {
            Rule::TransferSlotsOnDemotion => Some(Rule::KeepSlotsOnDemotion),
            Rule::KeepSlotsOnDemotion => Some(Rule::TransferSlotsOnDemotion),
            _ => None,
        }
    }

    pub(super) const fn bit(self) -> u128 {
        1 << self as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_released_rule_is_in_a_modelled_version() {
        for &rule in Rule::ALL {
            let is_unreleased = rule.is_in(NO_RELEASE) || rule.is_retired();
            assert_eq!(rule.versions().is_empty(), is_unreleased, "{}", rule.name());
        }
    }
}
