//! Finds what a shard is waiting for at one time. The phases of an outage, `sim why` and the cause
//! of a failed assertion all present this answer.
//!
//! A [`TraceCursor`] replays the nodes' state and decisions, and they select the [`PhaseKind`]: the flags on
//! the master, the replica that may stand, its election, and the announcement. A fault only supplies
//! the [`NoReplyCause`], which is the reason why one node gets no replies from another. It comes from
//! the evidence in `causes`.

mod cursor;
mod episodes;
mod failover;
mod reachability;
mod refusal;
mod timers;

pub(super) use cursor::TraceCursor;
pub(super) use episodes::{Failover, FailoverKind, FailureEpisode, FailureHistory};
pub(super) use refusal::UnservedSlots;

use sim_core::{Millis, NodeIx, Slot, Span, Time, majority};
use sim_engine::{NEVER, NodeNo, NodeView, SlotService};
use sim_node::{PauseReason, SyncFailure, UnavailableCause};

use crate::trace::causes::NoReplyCause;
use crate::trace::format::ShortNodeList;
use crate::trace::{SyncSetback, TaskPeriod};

/// The reason why slots are still not served, or a master has not been replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PhaseKind {
    /// Too few masters have flagged the master so far, but a quorum will (§6.1).
    NodeTimeout {
        master: NodeNo,
        timeout: Span,
        /// The reason for the missing replies, unless the master is plainly down or cut off.
        cause: Option<NoReplyCause>,
    },
    /// The first part of a `NodeTimeout` or `LongerTimeout`: the master whose flag will complete the
    /// quorum has no ping pending, so its timer is not running yet (§7.4.3).
    NextPing {
        master: NodeNo,
        voter: NodeNo,
        /// True if the ping comes well after half of the timeout.
        is_late: bool,
    },
    /// The rest of a `NodeTimeout` that began with `NextPing`.
    PendingPing {
        master: NodeNo,
        voter: NodeNo,
        timeout: Span,
        cause: Option<NoReplyCause>,
    },
    /// Like `NodeTimeout`, if the quorum needs a master whose timeout is longer than another's.
    LongerTimeout {
        master: NodeNo,
        voter: NodeNo,
        timeout: Span,
    },
    /// The master returns, or the outage ends otherwise, before any node marks it as FAIL.
    Undetected {
        master: NodeNo,
        flags: QuorumCount,
        /// The node timeout, or `None` if no fault affects the links from the other masters.
        timeout: Option<Span>,
    },
    /// Another ID replies at the master's address, so its peers no longer ping it (§5.5.4).
    AddressLost {
        master: NodeNo,
        occupant: NodeNo,
    },
    /// So many masters have forgotten the master that no quorum knows it.
    Forgotten {
        master: NodeNo,
        by: ShortNodeList,
    },
    /// The replica has not marked its master as FAIL yet (§6.3).
    AwaitingQuorum {
        master: NodeNo,
        replica: NodeNo,
    },
    /// Other nodes mark the master as FAIL, but it still replies to the replica.
    MasterStillReachable {
        master: NodeNo,
        replica: NodeNo,
        /// The votes in the election that the replica has abandoned, if it held one.
        votes: Option<QuorumCount>,
    },
    /// The replica has not requested votes yet (§8.2.4).
    ElectionDelay {
        replica: NodeNo,
        scales_with_timeout: bool,
    },
    AwaitingVotes {
        replica: NodeNo,
    },
    /// An election has failed, and the next one is not due yet (§8.2.3).
    ElectionRetry {
        replica: NodeNo,
        /// The votes in that election, unless the replica won it or never requested any.
        votes: Option<QuorumCount>,
        interval: Span,
        scales_with_timeout: bool,
    },
    /// Like `ElectionRetry`, if several replicas asked for the same epoch in a version that does not
    /// stagger their elections.
    SplitVote {
        replica: NodeNo,
        interval: Span,
        scales_with_timeout: bool,
    },
    /// A former master holds writes although its manual failover is over (§8.5.4).
    LeftoverPause {
        node: NodeNo,
    },
    /// The node has not acted on a promotion yet.
    PromotionPropagation {
        node: NodeNo,
        winner: NodeNo,
    },
    /// The node knows of the promotion, but ignores claims to a slot that it imports (§5.8.3).
    OpenSlot {
        node: NodeNo,
        master: NodeNo,
        slot: Slot,
        /// True if the node imports further slots of the master.
        has_more_slots: bool,
    },
    /// The node keeps FAIL for a master that is back (§6.5.2).
    FailUndoDelay {
        node: NodeNo,
        master: NodeNo,
        delay: Span,
    },
    /// The fault is over, but the node has not received a PONG yet.
    Reconnection {
        node: NodeNo,
    },
    /// See §6.6.2.
    StartupDelay {
        node: NodeNo,
        delay: Span,
    },
    /// See §6.6.6.
    RejoinDelay {
        node: NodeNo,
        delay: Span,
        scales_with_timeout: bool,
    },
    /// A timer has outlasted its setting, because the node's clock was set back.
    ClockSetBack {
        node: NodeNo,
    },
    NoReplica {
        master: NodeNo,
        /// The replicas that do not respond either.
        unresponsive: ShortNodeList,
    },
    /// A majority of masters exists, but the replica does not reach it.
    ReplicaCutOff {
        master: NodeNo,
        replica: NodeNo,
        reachable: QuorumCount,
    },
    /// Too few masters reply to the node.
    NoMajority {
        node: NodeNo,
        reachable: QuorumCount,
    },
    /// The node gets no replies from a master that it needs.
    Partition {
        node: NodeNo,
        master: NodeNo,
        cause: NoReplyCause,
    },
    DataTooOld {
        replica: NodeNo,
        /// The time since the last contact with the master, when the replica checked it.
        age: Millis,
        limit: Millis,
        /// The reason why the replica could not get newer data, if retries could not help.
        sync_failure: Option<SyncFailure>,
        /// The reason why its latest sync did not finish.
        setback: Option<SyncSetback>,
    },
    /// The master is saving or loading its data, and no failover is under way to help its clients.
    BusyMaster {
        task: TaskPeriod,
        has_replica: bool,
    },
    /// The replica runs no cron while it saves or loads its data, so it cannot start an election.
    BusyReplica(TaskPeriod),
    FailoverDisabled {
        replica: NodeNo,
    },
    /// Some slots have no owner in the node's view.
    Unassigned {
        node: NodeNo,
    },
    /// The node's state is `ok`, but it replies only after writing nodes.conf (§0.1.2).
    ConfigSave {
        node: NodeNo,
    },
    /// A reason outside failure detection and failover, such as loading.
    Obstacle(SlotService),
    Unexplained,
}

impl PhaseKind {
    /// Returns true for a step towards the replacement of a master, or an obstacle to it.
    pub(super) fn is_about_failover(self) -> bool {
        use PhaseKind::{
            AddressLost, AwaitingVotes, DataTooOld, ElectionDelay, ElectionRetry, FailoverDisabled,
            Forgotten, MasterStillReachable, NoReplica, ReplicaCutOff, SplitVote, Undetected,
        };
        matches!(
            self,
            Undetected { .. }
                | AddressLost { .. }
                | Forgotten { .. }
                | MasterStillReachable { .. }
                | ElectionDelay { .. }
                | AwaitingVotes { .. }
                | ElectionRetry { .. }
                | SplitVote { .. }
                | NoReplica { .. }
                | ReplicaCutOff { .. }
                | DataTooOld { .. }
                | FailoverDisabled { .. }
                | PhaseKind::BusyMaster { .. }
                | PhaseKind::BusyReplica(_)
        )
    }

    /// Returns true if the wait is no part of an ordinary failover or recovery, and does not simply
    /// restate a fault.
    pub(super) fn is_obstacle(self) -> bool {
        use UnavailableCause::{Stopped, Suspended, Unreachable};
        match self {
            PhaseKind::NoReplica { .. }
            | PhaseKind::NoMajority { .. }
            | PhaseKind::ReplicaCutOff { .. }
            | PhaseKind::AddressLost { .. }
            | PhaseKind::ClockSetBack { .. }
            | PhaseKind::DataTooOld { .. }
            | PhaseKind::FailoverDisabled { .. }
            | PhaseKind::SplitVote { .. }
            | PhaseKind::BusyReplica(_)
            | PhaseKind::Unassigned { .. } => true,
            PhaseKind::BusyMaster { has_replica, .. } => !has_replica,
            PhaseKind::Undetected { flags, timeout, .. } => flags.count == 0 && timeout.is_some(),
            PhaseKind::ElectionRetry { votes, .. } => votes.is_some(),
            PhaseKind::Obstacle(service) => {
                !matches!(service.access.cause(), None | Some(Stopped | Suspended | Unreachable))
            }
            _ => false,
        }
    }

    /// Returns true if no timer ends the wait, so that it lasts for as long as the faults do.
    pub(crate) fn is_lasting(self) -> bool {
        use UnavailableCause::{
            Blocked, BusyScript, ClusterDown, Loading, Pause, Stopped, Suspended, Trimming,
        };
        match self {
            PhaseKind::Undetected { .. }
            | PhaseKind::AddressLost { .. }
            | PhaseKind::Forgotten { .. }
            | PhaseKind::MasterStillReachable { .. }
            | PhaseKind::OpenSlot { .. }
            | PhaseKind::NoReplica { .. }
            | PhaseKind::ReplicaCutOff { .. }
            | PhaseKind::NoMajority { .. }
            | PhaseKind::Partition { .. }
            | PhaseKind::DataTooOld { .. }
            | PhaseKind::FailoverDisabled { .. }
            | PhaseKind::Unassigned { .. } => true,

            PhaseKind::Obstacle(service) => !matches!(
                service.access.cause(),
                None | Some(
                    Pause(_)
                        | ClusterDown(_)
                        | Loading
                        | BusyScript
                        | Trimming
                        | Blocked
                        | Suspended
                        | Stopped
                )
            ),

            PhaseKind::NodeTimeout { .. }
            | PhaseKind::NextPing { .. }
            | PhaseKind::PendingPing { .. }
            | PhaseKind::LongerTimeout { .. }
            | PhaseKind::AwaitingQuorum { .. }
            | PhaseKind::ElectionDelay { .. }
            | PhaseKind::AwaitingVotes { .. }
            | PhaseKind::ElectionRetry { .. }
            | PhaseKind::SplitVote { .. }
            | PhaseKind::LeftoverPause { .. }
            | PhaseKind::PromotionPropagation { .. }
            | PhaseKind::FailUndoDelay { .. }
            | PhaseKind::Reconnection { .. }
            | PhaseKind::StartupDelay { .. }
            | PhaseKind::RejoinDelay { .. }
            | PhaseKind::ClockSetBack { .. }
            | PhaseKind::BusyMaster { .. }
            | PhaseKind::BusyReplica(_)
            | PhaseKind::ConfigSave { .. }
            | PhaseKind::Unexplained => false,
        }
    }

    /// Returns true if the wait is a node timeout itself, rather than a time that depends on it.
    pub(crate) fn is_node_timeout(self) -> bool {
        matches!(
            self,
            PhaseKind::NodeTimeout { .. }
                | PhaseKind::PendingPing { .. }
                | PhaseKind::LongerTimeout { .. }
        )
    }

    pub(super) fn is_failover_pause(self) -> bool {
        let PhaseKind::Obstacle(service) = self else { return false };
        service.access.cause() == Some(UnavailableCause::Pause(PauseReason::Failover))
    }

    /// Converts the figures of a notice. Redis subtracts the node timeout from the age before it
    /// compares the two, so the timeout is added back to both.
    pub(super) fn data_too_old(
        replica: NodeNo,
        age: Millis,
        allowed: Millis,
        view: &NodeView,
        setback: Option<SyncSetback>,
    ) -> PhaseKind {
        let timeout = view.node_timeout();
        let sync_failure = view.sync_failure();
        PhaseKind::DataTooOld {
            replica,
            age: age + timeout,
            limit: allowed + timeout,
            sync_failure,
            setback,
        }
    }
}

/// A number of masters, out of all those with slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct QuorumCount {
    pub(crate) count: usize,
    pub(crate) masters: usize,
}

impl QuorumCount {
    #[must_use]
    pub(crate) fn quorum(self) -> usize {
        majority(self.masters)
    }

    #[must_use]
    pub(crate) fn is_quorum(self) -> bool {
        self.count >= self.quorum()
    }
}

pub(super) struct CurrentPhase {
    pub(super) kind: PhaseKind,
    /// The time at which the wait ends even without any event.
    pub(super) until: Time,
    /// The failed master that the wait concerns.
    pub(super) master: Option<NodeIx>,
}

impl From<PhaseKind> for CurrentPhase {
    fn from(kind: PhaseKind) -> CurrentPhase {
        CurrentPhase { kind, until: NEVER, master: None }
    }
}
