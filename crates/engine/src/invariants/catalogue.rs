//! The lists of invariants and exemptions.

use std::fmt;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use Invariant::{Availability, Convergence, Durability, SingleOwner};

struct InvariantRow {
    /// The display name, followed by the stable name if that differs.
    names: &'static [&'static str],
    kind: InvariantKind,
    property: Option<Invariant>,
    description: &'static str,
}

/// Generates [`Invariant`] from a table of variants, names, kinds, properties and descriptions.
/// If an invariant has two names, the first is its display name and the second is its stable name.
macro_rules! invariants {
    ($($variant:ident = $name:literal $(| $stable:literal)?, $kind:ident, $property:expr, $description:literal;)+) => {
        /// A condition that a cluster should satisfy despite faults.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Invariant {
            $(#[doc = concat!("`", $name, "`: ", $description)] $variant,)+
            /// A scenario's own `expect` step, when the fuzzer searches for a way to fail it. The
            /// checker never reports this, and it is not part of [`Invariant::ALL`].
            Promise,
        }

        impl Invariant {
            /// All invariants, in declaration order.
            pub const ALL: [Invariant; [$($name),+].len()] = [$(Invariant::$variant),+];

            const fn row(self) -> InvariantRow {
                match self {
                    $(Invariant::$variant => InvariantRow {
                        names: &[$name $(, $stable)?],
                        kind: InvariantKind::$kind,
                        property: $property,
                        description: $description,
                    },)+
                    Invariant::Promise => InvariantRow {
                        names: &["promise"],
                        kind: InvariantKind::Safety,
                        property: None,
                        description: "the scenario's own expectations are met",
                    },
                }
            }
        }
    };
}

invariants! {
    OneVotePerEpoch = "one-vote-per-epoch", Safety, None,
        "a master votes at most once per epoch, even across restarts";
    ElectedByMajority = "elected-by-majority", Safety, None,
        "an election winner has the votes of a majority of the masters that own slots";
    OneWinnerPerEpoch = "one-winner-per-epoch", Safety, None,
        "at most one replica wins an election in each epoch";
    WinnerHasHighestEpoch = "winner-has-highest-epoch" | "winner-is-newest", Safety, None,
        "a promoted replica has a higher config epoch than every previous owner of its slots";
    OwnEpochsMonotonic = "own-epochs-monotonic" | "own-epochs-never-fall", Safety, None,
        "a node's own epochs never decrease, even across restarts";
    PeerEpochsMonotonic = "peer-epochs-monotonic" | "known-epochs-never-fall", Safety, None,
        "the config epoch that a node records for a peer never decreases";
    OnlyMastersOwnSlots = "only-masters-own-slots", Safety, None,
        "in every node's view, slots are owned only by masters";
    HigherEpochWinsSlot = "higher-epoch-wins-slot" | "newer-claims-win", Safety, None,
        "a slot changes owner only through a claim with a higher config epoch or an admin \
            command";
    OwnedSlotsStayAssigned = "owned-slots-stay-assigned", Safety, None,
        "a node never unassigns a slot that a live master still owns";
    ReplicasFollowMasters = "replicas-follow-masters", Safety, Some(Convergence),
        "among nodes that reach each other, every replica comes to follow a master, never \
            another replica or a replaced node";
    FailRequiresQuorum = "fail-requires-quorum" | "fail-needs-a-majority", Safety, None,
        "a node is marked as FAIL only after a majority of masters has reported it";
    MinorityStopsServing = "minority-stops-serving" | "minorities-stop-serving",
        Safety, Some(SingleOwner),
        "a master that cannot reach a majority of masters stops serving within a bounded \
            time";
    RejoinDelay = "rejoin-delay" | "rejoining-masters-wait", Safety, None,
        "a master that rejoins the majority waits before it serves clients again";
    LosslessManualFailover = "lossless-manual-failover" | "manual-failovers-lose-nothing",
        Safety, Some(Durability),
        "CLUSTER FAILOVER without FORCE or TAKEOVER loses no acknowledged write";
    JoinRequiresMeet = "join-requires-meet" | "strangers-stay-out", Safety, None,
        "two clusters merge only through CLUSTER MEET";
    ForgetBlacklist = "forget-blacklist" | "forgotten-nodes-stay-away", Safety, None,
        "a forgotten node is not added back for one minute";
    ReplicatedWritesSurvive = "replicated-writes-survive", Safety, Some(Durability),
        "an acknowledged write survives a restart of its master and the promotion of an \
            empty replica";
    BestReplicaWins = "best-replica-wins", Safety, None,
        "the eligible replica with the most data wins the election";
    PersistBeforeSend = "persist-before-send" | "saved-before-said", Safety, None,
        "a node persists its epochs and votes before it sends them to other nodes";
    NoDuplicateKeys = "no-duplicate-keys" | "one-copy-of-each-key", Safety, None,
        "during a slot migration, no key exists on both the source and the target";
    FailureDetection = "failure-detection" | "dead-nodes-are-detected",
        Liveness, Some(Convergence),
        "every node that can reach a majority of masters eventually marks a dead node as \
            FAIL";
    FailoverCompletes = "failover-completes" | "shards-get-new-masters",
        Liveness, Some(Availability),
        "a replica with the shard's data replaces a lost master if a majority of masters can \
            vote";
    SlotMapsConverge = "slot-maps-converge" | "nodes-come-to-agree", Liveness, Some(Convergence),
        "nodes that reach each other and the owner of a slot come to agree on that owner";
    ClusterStateRecovers = "cluster-state-recovers" | "clusters-come-back",
        Liveness, Some(Availability),
        "a node that reaches a majority of masters comes to report cluster_state:ok if all \
            slots have a live owner that it has heard from";
    OldMastersBecomeReplicas = "old-masters-become-replicas", Liveness, Some(Convergence),
        "a master that was replaced during an outage rejoins as a replica";
    UniqueConfigEpochs = "unique-config-epochs" | "epochs-come-to-differ",
        Liveness, Some(Convergence),
        "two masters with slots that reach each other do not keep the same config epoch";
    OrphansGetReplicas = "orphans-get-replicas", Liveness, Some(Convergence),
        "an orphaned master gets a replica from a master that has one to spare";
    FailIsCleared = "fail-is-cleared", Liveness, Some(Convergence),
        "a node does not keep a failure flag on a live node that it reaches";
    MembershipIsMutual = "membership-is-mutual", Liveness, Some(Convergence),
        "if two nodes reach each other and one knows the other, both come to know each other";
    NoOwnershipRollback = "no-ownership-rollback" | "moved-slots-stay-moved",
        Liveness, Some(Convergence),
        "a confirmed slot migration or failover is never reverted";
    Durability = "durability", Safety, Some(Durability),
        "a write that a surviving replica received is not lost";
    Availability = "availability", Liveness, Some(Availability),
        "once a quorum and a copy of each shard are healthy and connected, their slots are \
            served within a bounded time";
    Convergence = "convergence", Liveness, Some(Convergence),
        "among nodes that reach each other, roles and slot owners stop changing, the nodes \
            agree, and replicas are in sync";
    SingleOwner = "single-owner", Safety, Some(SingleOwner),
        "two masters accept writes for the same slot only for a bounded time";
}

/// The class of an invariant, which determines the exit code for a violation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum InvariantKind {
    /// Something bad never happens.
    Safety,
    /// Something good happens within a bounded time after the last fault.
    Liveness,
}

impl Invariant {
    /// The four end-to-end properties.
    pub const PROPERTIES: [Invariant; 4] = [Durability, Availability, Convergence, SingleOwner];

    /// Returns the checks of single protocol rules, which are not part of any property.
    pub fn protocol_rules() -> impl Iterator<Item = Invariant> {
        Invariant::ALL.into_iter().filter(|invariant| invariant.property().is_none())
    }

    /// Returns the stable name, which transcripts, JSON, CSV and stored campaigns use.
    #[must_use]
    pub const fn name(self) -> &'static str {
        let names = self.row().names;
        names[names.len() - 1]
    }

    /// Returns the name that reports and the manual use.
    #[must_use]
    pub const fn display_name(self) -> &'static str {
        self.row().names[0]
    }

    /// Returns whether this is a safety or a liveness invariant.
    #[must_use]
    pub const fn kind(self) -> InvariantKind {
        self.row().kind
    }

    /// Returns the end-to-end property that this invariant is part of. A property returns itself,
    /// and a check of a single protocol rule returns `None`.
    #[must_use]
    pub const fn property(self) -> Option<Invariant> {
        self.row().property
    }

    /// Returns a one-line description.
    #[must_use]
    pub const fn description(self) -> &'static str {
        self.row().description
    }

    /// Looks up an invariant by either of its names.
    #[must_use]
    pub fn named(name: &str) -> Option<Invariant> {
        Invariant::ALL.into_iter().find(|invariant| invariant.row().names.contains(&name))
    }
}

impl Serialize for Invariant {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Invariant {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Invariant, D::Error> {
        let name = String::deserialize(deserializer)?;
        Invariant::named(&name)
            .ok_or_else(|| D::Error::custom(format!("unknown invariant `{name}`")))
    }
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.display_name())
    }
}

/// A reason for leaving one shard, slot, node or write out of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Exemption {
    /// `unreplicated-write`
    UnreplicatedWrite,
    /// `no-copy`
    NoCopy,
    /// `open-slot`
    OpenSlot,
    /// `unassigned-slot`
    UnassignedSlot,
    /// `removed-node`
    RemovedNode,
    /// `unreachable-master`
    UnreachableMaster,
    /// `unknown-peer`
    UnknownPeer,
    /// `degraded-master`
    DegradedMaster,
    /// `deleted-key`
    DeletedKey,
    /// `unsteady-clock`
    UnsteadyClock,
    /// `omitted-slots`
    OmittedSlots,
    /// `blocked-process`
    BlockedProcess,
}

impl Exemption {
    /// All exemptions, in declaration order.
    pub const ALL: [Exemption; 12] = [
        Exemption::UnreplicatedWrite,
        Exemption::NoCopy,
        Exemption::OpenSlot,
        Exemption::UnassignedSlot,
        Exemption::RemovedNode,
        Exemption::UnreachableMaster,
        Exemption::UnknownPeer,
        Exemption::DegradedMaster,
        Exemption::DeletedKey,
        Exemption::UnsteadyClock,
        Exemption::OmittedSlots,
        Exemption::BlockedProcess,
    ];

    /// Returns the name that reports use.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Exemption::UnreplicatedWrite => "unreplicated-write",
            Exemption::NoCopy => "no-copy",
            Exemption::OpenSlot => "open-slot",
            Exemption::UnassignedSlot => "unassigned-slot",
            Exemption::RemovedNode => "removed-node",
            Exemption::UnreachableMaster => "unreachable-master",
            Exemption::UnknownPeer => "unknown-peer",
            Exemption::DegradedMaster => "degraded-master",
            Exemption::DeletedKey => "deleted-key",
            Exemption::UnsteadyClock => "unsteady-clock",
            Exemption::OmittedSlots => "omitted-slots",
            Exemption::BlockedProcess => "blocked-process",
        }
    }

    /// Returns a one-line description.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Exemption::UnreplicatedWrite => {
                "a write may be lost if no surviving replica received it"
            }
            Exemption::NoCopy => {
                "a shard may stay down if no healthy node has its data and is allowed to fail over"
            }
            Exemption::OpenSlot => "nodes may disagree about a slot whose migration is unfinished",
            Exemption::UnassignedSlot => {
                "a slot that an operator left unassigned need not be served"
            }
            Exemption::RemovedNode => {
                "peers may disagree about a node ID that was forgotten, reset or erased"
            }
            Exemption::UnreachableMaster => {
                "a node need not learn which slots and replicas a master has while it is cut off from it"
            }
            Exemption::UnknownPeer => {
                "a node need not agree with a peer that it does not know, nor detect its failure"
            }
            Exemption::DegradedMaster => {
                "a master with a slow link, a slow disk or a drifting clock may be replaced repeatedly"
            }
            Exemption::DeletedKey => {
                "a write may be missing if a client deleted or flushed its key"
            }
            Exemption::UnsteadyClock => {
                "a delay may end early on a node that was paused, or whose clock jumped or drifted"
            }
            Exemption::OmittedSlots => {
                "later versions ignore the epoch of an owner whose last message may have lacked the slots"
            }
            Exemption::BlockedProcess => {
                "deadlines start again once a blocked process continues, as after a slow MIGRATE"
            }
        }
    }
}
