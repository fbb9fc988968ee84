//! The advice that a diagnosis gives.

use crate::diagnosis::Problem;
use sim_core::{NodeId, SlotSet};
use sim_scenario::diagnostic::{Diagnostic, Rejected};

/// A problem and its part of the plan. The remedies of all findings are meant to be applied in
/// order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiagnosisFinding {
    /// The problem.
    pub problem: Problem,
    /// The remedy, or `None` if the problem needs none of its own or no tested remedy resolved it.
    pub remedy: Option<TestedRemedy>,
    /// The error that prevented a remedy from being tested.
    pub error: Option<RemedyError>,
    /// The reason why no remedy was looked for.
    pub deferral: Option<Deferral>,
}

/// Why a problem has no remedy of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deferral {
    /// The remedies for other problems resolve it too.
    Covered,
    /// Its remedy depends on the state that the other remedies leave behind.
    NextRound,
}

/// The error returned when a remedy cannot be tested because its test scenario is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {}", .0.message, .0.label)]
pub struct RemedyError(pub Diagnostic);

impl From<Box<Rejected>> for RemedyError {
    fn from(mut rejected: Box<Rejected>) -> RemedyError {
        RemedyError(rejected.diagnostics.swap_remove(0))
    }
}

/// A remedy that resolved a problem in simulation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestedRemedy {
    /// The kind of the first branch.
    pub kind: RemedyKind,
    /// The shell commands of the first branch of each step.
    pub commands: Vec<String>,
    /// The steps. In each, the operator follows the first branch whose case applies. The repair of a
    /// shard is one step, and the safeguards of all shards precede the first repair.
    pub steps: Vec<Vec<AdviceBranch>>,
    /// The names of the histories on which the remedy was tested.
    pub histories: Vec<&'static str>,
}

impl TestedRemedy {
    pub(super) fn new(
        steps: Vec<Vec<AdviceBranch>>,
        histories: Vec<&'static str>,
    ) -> Option<TestedRemedy> {
        let first_branches = steps.iter().filter_map(|step| step.first());
        let kind = first_branches.clone().next()?.kind;
        let commands = first_branches.flat_map(|branch| branch.commands.clone()).collect();
        Some(TestedRemedy { kind, commands, steps, histories })
    }
}

/// One alternative of a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdviceBranch {
    /// The kind of remedy.
    pub kind: RemedyKind,
    /// The situation that this branch is for.
    pub case: Option<BranchCase>,
    /// The test for whether the node in `case` has a copy at all.
    pub condition: Option<Precondition>,
    /// The master whose failure this branch repairs.
    pub(crate) master: Option<NodeId>,
    /// The keys that are lost if this branch is followed.
    pub loss: Option<KeyLoss>,
    /// The nodes to start before running the commands.
    pub(crate) starts: Vec<NodeId>,
    pub commands: Vec<String>,
    /// The checks and backups that precede the commands.
    pub safeguards: Vec<Safeguard>,
}

impl AdviceBranch {
    pub(super) fn new(kind: RemedyKind, commands: Vec<String>) -> AdviceBranch {
        AdviceBranch {
            kind,
            case: None,
            condition: None,
            master: None,
            loss: None,
            starts: Vec::new(),
            commands,
            safeguards: Vec::new(),
        }
    }
}

/// A fact that the listings do not show, but that decides between remedies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Precondition {
    /// The command, a DBSIZE on this node, prints more than 0.
    HasKeys(NodeId, String),
    /// This stopped node still has its nodes.conf and its RDB or append-only file.
    HasFiles(NodeId),
}

/// A situation that the operator must recognise to choose a branch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum BranchCase {
    /// This node has the most recent copy of its shard.
    HasNewestCopy(NodeId),
    /// No node has a copy of the shard.
    NoCopy,
    /// The stopped nodes will never return.
    PermanentlyDown,
}

/// The copies that a step can erase, with the commands that assess and save them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Safeguard {
    pub(crate) test: SafetyTest,
    /// Whether the input already fails the test, so that the step is withheld.
    pub(crate) has_failed: bool,
    /// The nodes that have the copies.
    pub(crate) nodes: Vec<NodeId>,
    /// The slots that the test is about.
    pub(crate) slots: SlotSet,
    pub checks: Vec<String>,
    /// The commands that write the copies of running nodes to disk.
    pub(crate) backups: Vec<String>,
    /// The commands that copy missing keys from a standalone server to the cluster.
    pub(crate) restores: Vec<String>,
    /// The commands that prevent elections during the step.
    pub(crate) election_blocks: Vec<String>,
    /// The commands that allow them again.
    pub(crate) election_unblocks: Vec<String>,
}

impl Safeguard {
    pub(super) fn new(test: SafetyTest, nodes: Vec<NodeId>) -> Safeguard {
        Safeguard {
            test,
            nodes,
            has_failed: false,
            slots: SlotSet::default(),
            checks: Vec::new(),
            backups: Vec::new(),
            restores: Vec::new(),
            election_blocks: Vec::new(),
            election_unblocks: Vec::new(),
        }
    }

    /// Combines the safeguards that have the same test. Those of different shards stay apart.
    pub(crate) fn merge<'a>(guards: impl IntoIterator<Item = &'a Safeguard>) -> Vec<Safeguard> {
        let mut merged: Vec<Safeguard> = Vec::new();
        for guard in guards {
            let is_per_shard = matches!(guard.test, SafetyTest::NewestCopy(_));
            let same = merged.iter_mut().find(|other| {
                other.test == guard.test && (!is_per_shard || other.slots == guard.slots)
            });
            match same {
                None => merged.push(guard.clone()),
                Some(other) if other == guard => {}
                Some(other) => {
                    other.slots.union_with(&guard.slots);
                    append_new(&mut other.nodes, &guard.nodes);
                    append_new(&mut other.checks, &guard.checks);
                    append_new(&mut other.backups, &guard.backups);
                    append_new(&mut other.restores, &guard.restores);
                    append_new(&mut other.election_blocks, &guard.election_blocks);
                    append_new(&mut other.election_unblocks, &guard.election_unblocks);
                }
            }
        }
        merged
    }
}

pub(super) fn append_new<T: Clone + PartialEq>(list: &mut Vec<T>, items: &[T]) {
    for item in items {
        if !list.contains(item) {
            list.push(item.clone());
        }
    }
}

/// The order in which the repairs of all shards are printed and simulated. Before the first, the
/// operator inspects and backs up every shard, prevents elections and starts the chosen nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RepairPhase {
    /// Reconnects a master that was started.
    Restart,
    Promote,
    Readmit,
    AbandonData,
}

impl RepairPhase {
    /// Returns `None` for a kind that does not repair a shard.
    pub(crate) fn of(kind: RemedyKind) -> Option<RepairPhase> {
        match kind {
            RemedyKind::Start => Some(RepairPhase::Restart),
            RemedyKind::Promote | RemedyKind::TakeOver | RemedyKind::StartReplica => {
                Some(RepairPhase::Promote)
            }
            RemedyKind::Readmit => Some(RepairPhase::Readmit),
            RemedyKind::Reassign => Some(RepairPhase::AbandonData),
            _ => None,
        }
    }
}

/// The observation that decides whether a step is safe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) enum SafetyTest {
    /// The copy that is kept must be the most recent one.
    NewestCopy(Option<Staleness>),
    /// No replica may be ahead of its master.
    InSync,
    /// The masters of these replicas must not have restarted from older data. INFO is inconclusive.
    NoRollback,
    /// The data of each replica must fit its `maxmemory`.
    FitsMaxmemory,
    /// There is no test, only a backup.
    BackupOnly,
    /// The nodes must not have writes that the cluster lacks.
    NoNewerDataOnDisk,
    /// The losers of a dispute must not have writes that the winner lacks.
    DisputedWrites,
    /// The keys of each unowned slot must be on one master.
    KeysOnOneMaster,
    /// The masters that do not get some slots must not have keys in them.
    NoKeysInOtherSlots,
    /// The replicas of failing masters must have automatic failover disabled.
    FailoverDisabled,
    /// All keys of an open slot must be on the node that receives its new keys.
    OpenSlotCounts,
    /// Each replica must have a link to its master before it is promoted.
    LinkUp,
    /// No slot may be open, apart from those that the input shows.
    NoOtherOpenSlots,
    /// A master must claim no more slots than the input shows.
    NoExtraSlotClaims,
    /// The nodes.conf of a stopped node must not outrank the owners of its former slots.
    NoSavedSlotClaims,
    /// The nodes must be empty.
    NoKeys,
    /// The nodes outside a shard must not have its most recent copy.
    NoCopyOutsideShard,
    /// The nodes that count as down must not be running.
    NodesStopped,
    /// All keys must be in database 0.
    OnlyDatabaseZero,
    /// The masters of these stopped replicas must not have restarted or been promoted since.
    MasterUnchanged,
    /// A master seems to have lost keys. These nodes stay stopped until the cluster has their writes.
    MissingKeys,
    /// The replicas that move to another shard must have automatic failover disabled until they
    /// have synced.
    NoFailoverBeforeSync,
}

/// Evidence that a replica lacks recent writes of its failed master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Staleness {
    /// INFO shows that this replica lost its link long before the master's last pong.
    LinkLostEarlier(NodeId),
    /// A replica logged that its data is too old for a failover.
    DataTooOld,
    /// The logs show that a replica copied the master after it had restarted without data.
    SyncedFromEmptyMaster,
}

/// Keys that are lost, or that may be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyLoss {
    /// The writes that a node received after it last saved its data.
    SinceLastSave,
    /// The writes that a replica did not receive from its master.
    Unreplicated,
    /// All keys of these slots.
    Slots(Box<SlotSet>),
    /// The keys of unowned slots that no running master has.
    KeysOfStoppedNodes,
    /// The writes since a failover, if the former master later returns with an importing slot.
    SinceFailover,
    /// The keys of unowned slots that are on another master than the one that gets the slots.
    KeysOfOtherMasters,
    /// The keys that only a replica has, because it resyncs from its master.
    KeysOfReplicas,
}

/// The kind of action that a remedy takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemedyKind {
    /// Do nothing; the problem resolves itself.
    Wait,
    /// Get another node's listing before taking any action.
    CollectListing,
    /// Restart the stopped processes.
    Start,
    /// Promote replicas with CLUSTER FAILOVER TAKEOVER, which needs no votes.
    TakeOver,
    /// Promote replicas that have automatic failover disabled.
    Promote,
    /// Enable automatic failover on replicas.
    EnableFailover,
    /// Run `redis-cli --cluster fix`.
    ClusterFix,
    /// Bump the slot owner's config epoch, so that every node accepts its claim.
    BumpEpoch,
    /// Assign the unowned slots to a master.
    AddSlots,
    /// Reconnect nodes with CLUSTER MEET.
    Meet,
    /// Run a manual failover of live masters.
    FailOver,
    /// Reassign nodes as replicas with CLUSTER REPLICATE.
    Replicate,
    /// Add a new server as a replica.
    AddNode,
    /// Rebalance the slots.
    Rebalance,
    /// Add a new server as a master, then rebalance.
    AddMaster,
    /// Remove stale entries with CLUSTER FORGET on every node.
    Forget,
    /// Start a replica whose master is gone, and promote it.
    StartReplica,
    /// Readmit a master that has kept its keys but lost its nodes.conf.
    Readmit,
    /// Give up a shard's keys, and assign its slots to another master.
    Reassign,
    /// Assign unowned slots to the masters that have their keys.
    AssignUnownedSlots,
    /// Join a node that knows no peer, as a replica.
    Join,
    /// Get CLUSTER NODES, because the commands need values that the input lacks.
    CollectNodeIds,
    /// Change nothing, because the repair failed in simulation.
    Untested,
}
