//! The facts that an account consists of.

use crate::trace::operations::{ClusterChange, NodeChange, UnfinishedOperation};
use crate::trace::shard::{FailoverKind, PhaseKind, QuorumCount};
use crate::trace::{TaskPeriod, Trace, WaitOutage};
use sim_core::{Defect, SlotSet, Span, Time};
use sim_engine::{NodeNo, Site};
use sim_node::{Access, ExitReason, SyncFailure};
use sim_runner::FailedStep;

#[derive(Debug, Clone)]
pub(super) struct TimedFact<'s> {
    pub(super) at: Time,
    /// The index of the fact's event, or else of the next one. It orders simultaneous facts.
    pub(super) event: usize,
    /// The length of the outages that the fact ends or stands for.
    pub(super) downtime: Span,
    /// The number of times that an operation happened in a row.
    pub(super) occurrences: usize,
    pub(super) fact: SummaryFact<'s>,
}

impl<'s> TimedFact<'s> {
    pub(super) fn new(trace: &Trace<'_>, event: usize, fact: SummaryFact<'s>) -> TimedFact<'s> {
        let at = trace.events.get(event).map_or(trace.ended_at, |event| event.at);
        TimedFact { at, event, downtime: Span::ZERO, occurrences: 1, fact }
    }
}

#[derive(Debug, Clone, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "a run has few facts")]
pub(super) enum SummaryFact<'s> {
    // The conditions of the run.
    Defect(Defect),
    ShortTimeout {
        round_trip: Span,
        timeout: Span,
    },

    // Faults and repairs.
    NodeFault(Vec<NodeNo>, NodeEvent),
    LinkFault(Vec<(Site, Site)>, LinkFaultEvent),
    Partitioned(PartitionSummary),
    StillPartitioned(PartitionSummary),
    Healed,
    Flap(Box<FlappingCut<'s>>),

    // Operations.
    NodeChanged(Vec<NodeNo>, NodeChange),
    ClusterChanged(&'s ClusterChange),
    StepFailed(&'s FailedStep),
    MoreStepsFailed(usize),

    // The cluster's response.
    Suspected {
        nodes: Vec<NodeNo>,
        peak_flags: QuorumCount,
    },
    NotReplaced {
        master: NodeNo,
        reason: PhaseKind,
    },
    FailedWithoutSlots {
        nodes: Vec<NodeNo>,
        orphan: Option<NodeNo>,
    },
    ReplicationCut {
        master: NodeNo,
        replica: NodeNo,
    },
    Failovers {
        winners: Vec<NodeNo>,
        masters: Vec<NodeNo>,
        kind: FailoverKind,
    },
    /// A phase of an outage that an ordinary failover does not have.
    Obstacle(PhaseKind),
    /// A save or load that kept a master from serving.
    Task(TaskPeriod),
    /// The state of some slots, if it differs from the one that ends the outage's account.
    PartialState(OutageEnd),
    ServiceState(OutageEnd),
    /// Stands for the facts that a long account leaves out.
    Omitted {
        changes: usize,
        failovers: usize,
        outages: usize,
        are_repeats: bool,
    },

    // The result of the whole run.
    UnannouncedPromotion {
        winner: NodeNo,
        unaware_nodes: Vec<NodeNo>,
    },
    UnaffectedSlots(u16),
    NoTimeout,
    NoFailover,
    /// The replicas had not synced again when the run ended, or when they were promoted.
    SyncFailed(Vec<NodeNo>, SyncFailure),
    /// The nodes have exited by themselves, at least once.
    FatalExit(Vec<NodeNo>, &'s ExitReason),
    LongestResync {
        resync: TaskPeriod,
        /// The number of full resyncs that finished.
        count: usize,
    },
    /// A resync loop that has ended. Contains its position among the overflows.
    ResyncLoop(usize),
    /// Some nodes were still saving, loading or trying to sync when the run ended.
    UnfinishedTasks,
    BriefDowntime,
    WaitOutage(WaitOutage),
    SeveralClusters,
    SplitBrain,
    NoWritesLost,
    KeyLossSummary,
    Unfinished(&'s UnfinishedOperation),
    MoreUnfinished(usize),
    OpenSlots,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeEvent {
    Killed,
    Crashed,
    Exited,
    LostPower,
    Paused,
    Slept,
    ClockSet(i64),
    ClockJumped,
    ClockDrifts(i32),
    DiskSlowed,
    ConfigLost,
    ConfigTorn,
    DiskRestored,
    DiskLost,
    /// Contains the other node that began with the new address, if any.
    AddressChanged(Option<NodeNo>),
    Resumed,
    DiskRecovered,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkFaultEvent {
    Cut,
    Delayed(Span),
    Lossy(u16),
    Intercepted,
    Restored,
    DelayEnded,
    LossEnded,
    Released,
}

/// A cut that is made and repaired several times.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct FlappingCut<'s> {
    pub(super) cut: SummaryFact<'s>,
    pub(super) count: usize,
    /// The times of the first cut and the last repair.
    pub(super) from: Time,
    pub(super) to: Time,
    pub(super) longest: Span,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct PartitionSummary {
    /// The smallest side comes first.
    pub(super) sides: Vec<SideSummary>,
    /// The number of masters with slots, including those that are down.
    pub(super) masters: usize,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct SideSummary {
    pub(super) nodes: Vec<NodeNo>,
    pub(super) working_masters: usize,
    pub(super) has_clients: bool,
}

impl PartitionSummary {
    pub(super) fn has_majority(&self) -> bool {
        let count =
            |side: &SideSummary| QuorumCount { count: side.working_masters, masters: self.masters };
        self.sides.iter().any(|side| count(side).is_quorum())
    }
}

/// The end of an outage, or its state at the end of the run.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct OutageEnd {
    pub(super) slots: SlotSet,
    /// The worst state of those slots.
    pub(super) access: Access,
    pub(super) clients: ClientScope,
    pub(super) is_ongoing: bool,
    /// The most downtime of any slot, if no slot was down for the whole outage.
    pub(super) worst_slot: Option<Span>,
}

/// The clients that a fact is true for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientScope {
    All,
    MajoritySide,
    UsingNewMasters,
    /// The clients that only use masters that still reach a majority.
    UsingConnectedMasters,
    /// The clients whose node refuses them, although another node serves the slot.
    StayingWithNodes,
}

impl SummaryFact<'_> {
    /// Returns true for a fault or a repair.
    pub(super) fn is_fault(&self) -> bool {
        use SummaryFact::{Flap, Healed, LinkFault, NodeFault, Partitioned};
        matches!(self, NodeFault(..) | LinkFault(..) | Partitioned(_) | Healed | Flap(_))
    }

    pub(super) fn is_change(&self) -> bool {
        self.is_fault()
            || matches!(self, SummaryFact::NodeChanged(..) | SummaryFact::ClusterChanged(_))
    }

    /// Returns true if the sentence states the time. For other facts, the order is enough.
    pub(super) fn shows_time(&self) -> bool {
        match self {
            SummaryFact::NodeChanged(_, NodeChange::Stopped | NodeChange::Started(_)) => true,
            SummaryFact::ClusterChanged(ClusterChange::Merged(..)) | SummaryFact::StepFailed(_) => {
                true
            }
            SummaryFact::FailedWithoutSlots { .. }
            | SummaryFact::PartialState(_)
            | SummaryFact::ServiceState(_) => true,
            _ => self.is_fault(),
        }
    }
}
