//! What a node does and believes that leaves no line in its log, or a line without the reasons.
//!
//! Notices are for observers: they say what was decided, and the evidence on which it was decided, in the numbers
//! that the node compared. There are two kinds. *Turns* are rare, and people measure them. *Beliefs* are what a node
//! has come to think of the others and of itself: roles, owners of slots, epochs, and reports of failures. Of these a
//! large cluster has very many. Neither is even put together when there is no observer.

use crate::config::Config;
use crate::wire::packet::Epoch;
use sim_store::id::{GroupIx, NodeIx};
use sim_store::rules::Version;
use sim_store::slot::Slot;
use sim_store::time::{Millis, Span};

/// Something that a node has decided, or has come to believe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Notice {
    /// I suspect this node (§6.1).
    Pfail {
        /// The node.
        about: NodeIx,
        /// Why.
        why: Suspicion,
    },
    /// It answers again before the majority knew.
    PfailCleared(NodeIx),
    /// It is in FAIL for me now (§6.3, §5.10).
    Fail {
        /// The node.
        about: NodeIx,
        /// By whose word.
        by: FailEvidence,
    },
    /// It is in FAIL no more (§6.5).
    FailCleared(NodeIx),
    /// `Cluster state changed` (§6.6).
    State {
        /// Whether the cluster is ok for me now.
        ok: bool,
        /// Why.
        why: Coverage,
    },
    /// My master has failed, or I was told to take its place: I shall ask for votes after this delay, if no other
    /// replica has been elected by then (§8.2.4, §8.2.5).
    Candidate {
        /// How long I wait from now on.
        delay: Millis,
        /// How many other replicas know more, as far as I know.
        rank: u32,
        /// How much I know of my master's stream.
        offset: u64,
    },
    /// I do not ask for votes, as my data is too old (§8.2.2).
    DataTooOld {
        /// How old it is, as it is compared.
        age: Millis,
        /// How old it may be.
        allowed: Millis,
    },
    /// I ask for votes (§8.2.8).
    Election {
        /// In this epoch.
        epoch: Epoch,
        /// How many other replicas know more, as far as I know.
        rank: u32,
        /// How long I have waited for it.
        delay: Millis,
        /// How much I know of my master's stream.
        offset: u64,
    },
    /// Too few have voted for me in time (§8.3b).
    ElectionExpired {
        /// The epoch in which I asked.
        epoch: Epoch,
        /// How many have voted for me.
        votes: u32,
        /// How many would have been enough.
        needed: u32,
    },
    /// I vote for this replica (§8.4).
    Vote {
        /// The replica.
        to: NodeIx,
        /// The epoch, in which I vote for no other replica.
        epoch: Epoch,
    },
    /// I do not vote for this replica (§8.4).
    VoteRefused {
        /// The replica.
        to: NodeIx,
        /// The epoch of its request.
        epoch: Epoch,
        /// Why not.
        why: Denial,
    },
    /// This master has voted for me (§5.10).
    VoteReceived {
        /// The master.
        from: NodeIx,
        /// The epoch in which it has voted.
        epoch: Epoch,
        /// How many have.
        votes: u32,
        /// How many are enough.
        needed: u32,
    },
    /// I was a replica and have taken over what my master had (§8.6).
    Promoted {
        /// My master.
        over: NodeIx,
        /// The epoch from which on the slots are mine.
        epoch: Epoch,
        /// With whose consent.
        by: Mandate,
    },
    /// My replica is to take my place: I hold back writes until it has all of them (§8.5.4).
    Yields(NodeIx),
    /// My master can spare me: I go to one that has no replica left (§8.7).
    Migrated {
        /// My master.
        from: NodeIx,
        /// My new master.
        to: NodeIx,
    },
    /// Slots are to go from one master to another with all their keys at once, and I am one of the two. That they have
    /// gone is told as a belief.
    SlotMigration {
        /// Their owner.
        from: NodeIx,
        /// The node that is to get them.
        to: NodeIx,
        /// How many they are.
        slots: u16,
        /// Whether that begins. Otherwise it has failed.
        begins: bool,
    },
    /// Slots are mine from now on, with all the keys that another node has sent me.
    Imported {
        /// The other node.
        from: NodeIx,
        /// The first slot.
        first: Slot,
        /// The last one.
        last: Slot,
    },
    /// My data set was dropped for my master's (A.9).
    Loaded,
    /// My process has loaded its data and takes commands.
    Serving,
    /// All my keys were deleted at once.
    Flushed,
    /// This is my name: I have just started, or have got a new one (§9.21.5).
    Myself(NodeIx),
    /// A node whose name I do not know yet stands in my table under this one (§3.8).
    Stranger(NodeIx),
    /// This node stands in my table under its real name.
    Known(NodeIx),
    /// It stands in my table no more (§2.5).
    Forgotten(NodeIx),
    /// Belief: a master says that this node fails, and had not said so (§6.4).
    Reported {
        /// The node.
        about: NodeIx,
        /// The master.
        by: NodeIx,
    },
    /// Belief: a master's report about this node does not count any more. It was taken back, or is too
    /// old (§6.4).
    ReportOver {
        /// The node.
        about: NodeIx,
        /// The master.
        by: NodeIx,
    },
    /// Belief: this is what a node does in the cluster.
    Role {
        /// The node; it may be myself.
        of: NodeIx,
        /// What it does.
        role: NodeRole,
    },
    /// Belief: these slots, from the first to the last, have another owner.
    Slots {
        /// The first.
        first: Slot,
        /// The last.
        last: Slot,
        /// Their owner before, if they had one.
        from: Option<NodeIx>,
        /// Their owner now, if they have one.
        to: Option<NodeIx>,
    },
    /// Belief: a node's configEpoch (§2.8).
    ConfigEpoch {
        /// The node; it may be myself.
        of: NodeIx,
        /// Its epoch.
        epoch: Epoch,
    },
    /// Belief: the greatest epoch that I have heard of (§2.8).
    CurrentEpoch(Epoch),
    /// Belief: my master's stream reaches me (`master_link_status:up`, A.1), or does no more.
    MasterLink {
        /// Whether it does.
        up: bool,
    },
    /// Belief: this is what my configuration says.
    Settings(Settings),
    /// Belief: I have done nothing for this long, as my process was stopped or waited for something.
    Stalled(Millis),
    /// Belief: a client has told me to do nothing for this long (DEBUG SLEEP).
    Asleep(Span),
    /// Belief: an administrator has told me to do this, and what I say next comes of it.
    Ordered(Order),
    /// Belief: I have said that I have done it.
    Obeyed(Order),
    /// Belief: that is all that has changed with what I have just handled. Until then, what I have told of
    /// my view may not fit together.
    AllTold,
}

impl Notice {
    /// Whether it is a belief, not a turn.
    #[must_use]
    pub const fn is_belief(&self) -> bool {
        matches!(
            self,
            Notice::Reported { .. }
                | Notice::ReportOver { .. }
                | Notice::Role { .. }
                | Notice::Slots { .. }
                | Notice::ConfigEpoch { .. }
                | Notice::CurrentEpoch(_)
                | Notice::MasterLink { .. }
                | Notice::Settings(_)
                | Notice::Stalled(_)
                | Notice::Asleep(_)
                | Notice::Ordered(_)
                | Notice::Obeyed(_)
                | Notice::AllTold
        )
    }
}

/// What an administrator tells a node to do with its view of the cluster, or with its place there (§9).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// CLUSTER MEET
    Meet,
    /// CLUSTER FORGET
    Forget(NodeIx),
    /// CLUSTER RESET
    Reset,
    /// CLUSTER REPLICATE
    Replicate,
    /// CLUSTER FAILOVER
    FailOver,
    /// CLUSTER FAILOVER FORCE
    ForceFailOver,
    /// CLUSTER FAILOVER TAKEOVER
    TakeOver,
    /// CLUSTER ADDSLOTS, DELSLOTS or FLUSHSLOTS
    ChangeSlots,
    /// CLUSTER SETSLOT IMPORTING
    Import(Slot),
    /// CLUSTER SETSLOT MIGRATING
    Migrate(Slot),
    /// CLUSTER SETSLOT STABLE
    Close(Slot),
    /// CLUSTER SETSLOT NODE
    GiveSlot(Slot, NodeIx),
    /// CLUSTER BUMPEPOCH or SET-CONFIG-EPOCH
    ChangeEpoch,
    /// CLUSTER MIGRATION IMPORT
    ImportSlots,
    /// CLUSTER MIGRATESLOTS
    ExportSlots,
    /// CLUSTER MIGRATION CANCEL or CANCELSLOTMIGRATIONS
    CancelMigrations,
}

/// What a node's configuration says of its part in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Settings {
    /// The version whose rules it follows.
    pub version: Version,
    /// `cluster-node-timeout`: others may be silent for this long.
    pub node_timeout: Millis,
    /// `cluster-replica-validity-factor`
    pub replica_validity_factor: i64,
    /// `cluster-replica-no-failover`
    pub replica_no_failover: bool,
    /// `cluster-migration-barrier`
    pub migration_barrier: u32,
    /// `cluster-allow-replica-migration`
    pub allow_replica_migration: bool,
    /// `cluster-require-full-coverage`
    pub require_full_coverage: bool,
}

impl From<&Config> for Settings {
    fn from(config: &Config) -> Settings {
        Settings {
            version: config.version,
            node_timeout: config.node_timeout,
            replica_validity_factor: config.replica_validity_factor,
            replica_no_failover: config.replica_no_failover,
            migration_barrier: config.migration_barrier,
            allow_replica_migration: config.allow_replica_migration,
            require_full_coverage: config.require_full_coverage,
        }
    }
}

/// Why a node is suspected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Suspicion {
    /// It has left a ping unanswered, and has sent nothing else either, for longer than is allowed.
    Silent {
        /// For how long, by my clock.
        unanswered: Millis,
        /// The node timeout.
        allowed: Millis,
    },
    /// It was suspected when it came into my table: by the node that told me of it, or by myself when I wrote my
    /// nodes.conf.
    Inherited,
}

/// By whose word a node is in FAIL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailEvidence {
    /// By that of a majority of the masters, which I have counted.
    Majority {
        /// The masters that could not reach it, myself among them if I am one.
        reporters: GroupIx,
        /// How many are enough.
        needed: u32,
    },
    /// By the FAIL message of this node, which has counted.
    Message(NodeIx),
    /// It was in FAIL when it came into my table: for the node that told me of it, or for myself when I wrote my
    /// nodes.conf.
    Inherited,
}

/// Why the cluster is ok for a node, or is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coverage {
    /// I reach a majority of the masters, and all slots are served that have to be.
    Served {
        /// How many masters I reach.
        reachable: u32,
        /// How many there are.
        masters: u32,
    },
    /// I do not reach a majority of the masters.
    Minority {
        /// How many I reach.
        reachable: u32,
        /// How many there are.
        masters: u32,
    },
    /// So many slots have no owner.
    Unassigned(u16),
    /// This node owns slots and is in FAIL.
    OwnerFailed(NodeIx),
}

/// With whose consent a replica takes its master's place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mandate {
    /// With that of a majority of the masters.
    Votes {
        /// The masters that have voted.
        from: GroupIx,
        /// How many are enough.
        needed: u32,
    },
    /// Without any: CLUSTER FAILOVER TAKEOVER (§9.15).
    Nobody,
}

/// Why a vote is not given (§8.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Denial {
    /// The request is of this epoch, and I know of a later one.
    OldRequest(Epoch),
    /// I have voted in this epoch.
    AlreadyVoted,
    /// The sender of the request is a master.
    IsMaster,
    /// I do not know whose replica it is.
    MasterUnknown,
    /// Its master has not failed.
    MasterUp,
    /// I was just started, and do not serve yet (Valkey 9.1).
    JustStarted,
    /// I have voted for another replica of its master, and may not do so again for so long.
    TooSoon(Millis),
    /// This slot belongs to a node with this greater epoch.
    OldSlot(Slot, Epoch),
}

/// What a node does in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NodeRole {
    /// That is not known yet.
    #[default]
    Unknown,
    /// It is a master, with slots or without.
    Master,
    /// It is a replica of this master, if that is known.
    Replica(Option<NodeIx>),
}
