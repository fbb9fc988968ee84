//! The facts that an account consists of.

use crate::runner::failed_step::FailedStep;
use crate::story::Story;
use crate::story::operations::{ClusterChange, NodeChange, Unfinished};
use crate::story::shard::{FailoverKind, Tally, Wait};
use sim_engine::network::{NodeNo, Site};
use sim_engine::service::Access;
use sim_store::rules::Defect;
use sim_store::slot::SlotSet;
use sim_store::time::{Span, Time};

#[derive(Debug, Clone)]
pub(super) struct Timed<'s> {
    pub(super) at: Time,
    /// The index of the fact's event, or else of the next one. It orders simultaneous facts.
    pub(super) event: usize,
    /// The length of the outages that the fact ends or stands for.
    pub(super) downtime: Span,
    /// The number of times that an operation happened in a row.
    pub(super) occurrences: usize,
    pub(super) fact: Fact<'s>,
}

impl<'s> Timed<'s> {
    pub(super) fn new(story: &Story<'_>, event: usize, fact: Fact<'s>) -> Timed<'s> {
        let at = story.turns.get(event).map_or(story.ended, |event| event.at);
        Timed { at, event, downtime: Span::ZERO, occurrences: 1, fact }
    }
}

#[derive(Debug, Clone, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "a run has few facts")]
pub(super) enum Fact<'s> {
    // The conditions of the run.
    Defect(Defect),
    ShortTimeout {
        round_trip: Span,
        timeout: Span,
    },

    // Faults and repairs.
    Nodes(Vec<NodeNo>, NodeEvent),
    Links(Vec<(Site, Site)>, LinkEvent),
    Split(Split),
    StillSplit(Split),
    Healed,
    Flap(Box<Flap<'s>>),

    // Operations.
    Changed(Vec<NodeNo>, NodeChange),
    Cluster(&'s ClusterChange),
    StepFailed(&'s FailedStep),
    MoreStepsFailed(usize),

    // The cluster's response.
    Suspected {
        nodes: Vec<NodeNo>,
        peak: Tally,
    },
    NotReplaced {
        master: NodeNo,
        wait: Wait,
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
    Obstacle(Wait),
    Recovered(Service),
    Service(Service),
    /// Stands for the facts that a long account leaves out.
    Omitted {
        changes: usize,
        failovers: usize,
        outages: usize,
        are_repeats: bool,
    },

    // The result of the whole run.
    Unheard {
        winner: NodeNo,
        unaware: Vec<NodeNo>,
    },
    Spared(u16),
    NoTimeout,
    NoFailover,
    BriefDowntime,
    SeveralClusters,
    SplitBrain,
    WritesKept,
    FateOfKeys,
    Unfinished(&'s Unfinished),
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
pub(super) enum LinkEvent {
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
pub(super) struct Flap<'s> {
    pub(super) cut: Fact<'s>,
    pub(super) times: usize,
    /// The times of the first cut and the last repair.
    pub(super) from: Time,
    pub(super) to: Time,
    pub(super) longest: Span,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Split {
    /// The smallest side comes first.
    pub(super) sides: Vec<Side>,
    /// The number of masters with slots, including those that are down.
    pub(super) masters: usize,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Side {
    pub(super) nodes: Vec<NodeNo>,
    pub(super) working_masters: usize,
    pub(super) has_clients: bool,
}

impl Split {
    pub(super) fn has_majority(&self) -> bool {
        let tally = |side: &Side| Tally { count: side.working_masters, masters: self.masters };
        self.sides.iter().any(|side| tally(side).is_quorum())
    }
}

/// The end of an outage, or its state at the end of the run.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Service {
    pub(super) slots: SlotSet,
    /// The worst state of those slots.
    pub(super) access: Access,
    pub(super) clients: Clients,
    pub(super) is_ongoing: bool,
    /// The most downtime of any slot, if no slot was down for the whole outage.
    pub(super) worst_slot: Option<Span>,
}

/// The clients that a fact is true for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clients {
    All,
    MajoritySide,
    OfNewMasters,
    /// The clients that only use masters that still reach a majority.
    OfConnectedMasters,
}

impl Fact<'_> {
    /// Returns true for a fault or a repair.
    pub(super) fn is_fault(&self) -> bool {
        use Fact::{Flap, Healed, Links, Nodes, Split};
        matches!(self, Nodes(..) | Links(..) | Split(_) | Healed | Flap(_))
    }

    pub(super) fn is_change(&self) -> bool {
        self.is_fault() || matches!(self, Fact::Changed(..) | Fact::Cluster(_))
    }

    /// Returns true if the sentence states the time. For other facts, the order is enough.
    pub(super) fn shows_time(&self) -> bool {
        match self {
            Fact::Changed(_, NodeChange::Stopped | NodeChange::Started(_)) => true,
            Fact::Cluster(ClusterChange::Merged(..)) | Fact::StepFailed(_) => true,
            Fact::FailedWithoutSlots { .. } | Fact::Recovered(_) | Fact::Service(_) => true,
            _ => self.is_fault(),
        }
    }
}
