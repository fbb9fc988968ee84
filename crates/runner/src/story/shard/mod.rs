//! Finds what a shard is waiting for at one time. The phases of an outage, `sim why` and the cause
//! of a failed assertion all present this answer.
//!
//! A [`Ledger`] replays the nodes' state and decisions, and they select the [`Wait`]: the flags on
//! the master, the replica that may stand, its election, and the announcement. A fault only supplies
//! the [`Silence`], which is the reason why one node gets no replies from another. It comes from
//! the evidence in `causes`.

mod episodes;
mod failover;
mod ledger;
mod reachability;
mod refusal;
mod timers;

pub(super) use episodes::{Episode, Failover, FailoverKind, Failures};
pub(super) use ledger::Ledger;

use sim_engine::network::NodeNo;
use sim_engine::service::{PauseReason, SlotService, UnavailableCause};
use sim_engine::stage::NEVER;
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::slot::Slot;
use sim_store::time::{Millis, Span, Time};

use crate::story::causes::Silence;
use crate::story::narration::FewNodes;

/// The reason why slots are still not served, or a master has not been replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Wait {
    /// Too few masters have flagged the master so far, but a quorum will (§6.1).
    NodeTimeout {
        master: NodeNo,
        timeout: Span,
        /// The reason for the missing replies, unless the master is plainly down or cut off.
        silence: Option<Silence>,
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
        silence: Option<Silence>,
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
        flags: Tally,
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
        by: FewNodes,
    },
    /// The replica has not marked its master as FAIL yet (§6.3).
    Quorum {
        master: NodeNo,
        replica: NodeNo,
    },
    /// Other nodes mark the master as FAIL, but it still replies to the replica.
    StillReplies {
        master: NodeNo,
        replica: NodeNo,
        /// The votes in the election that the replica has abandoned, if it held one.
        votes: Option<Tally>,
    },
    /// The replica has not requested votes yet (§8.2.4).
    ElectionDelay {
        replica: NodeNo,
        follows_timeout: bool,
    },
    Votes {
        replica: NodeNo,
    },
    /// An election has failed, and the next one is not due yet (§8.2.3).
    ElectionRetry {
        replica: NodeNo,
        /// The votes in that election, unless the replica won it or never requested any.
        votes: Option<Tally>,
        interval: Span,
        follows_timeout: bool,
    },
    /// Like `ElectionRetry`, if several replicas asked for the same epoch in a version that does not
    /// stagger their elections.
    SplitVote {
        replica: NodeNo,
        interval: Span,
        follows_timeout: bool,
    },
    /// A former master holds writes although its manual failover is over (§8.5.4).
    LeftoverPause {
        node: NodeNo,
    },
    /// The node has not acted on a promotion yet.
    Announcement {
        node: NodeNo,
        winner: NodeNo,
    },
    /// The node knows of the promotion, but ignores claims to a slot that it imports (§5.8.3).
    OpenSlot {
        node: NodeNo,
        master: NodeNo,
        slot: Slot,
        /// True if the node imports further slots of the master.
        has_more: bool,
    },
    /// The node keeps FAIL for a master that is back (§6.5.2).
    FailHold {
        node: NodeNo,
        master: NodeNo,
        hold: Span,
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
        follows_timeout: bool,
    },
    /// A timer has outlasted its setting, because the node's clock was set back.
    ClockSetBack {
        node: NodeNo,
    },
    NoReplica {
        master: NodeNo,
        /// The replicas that do not respond either.
        silent: FewNodes,
    },
    /// A majority of masters exists, but the replica does not reach it.
    ReplicaCutOff {
        master: NodeNo,
        replica: NodeNo,
        reached: Tally,
    },
    /// Too few masters reply to the node.
    NoMajority {
        node: NodeNo,
        reached: Tally,
    },
    /// The node gets no replies from a master that it needs.
    Partition {
        node: NodeNo,
        master: NodeNo,
        silence: Silence,
    },
    DataTooOld {
        replica: NodeNo,
        /// The time since the last contact with the master, when the replica checked it.
        age: Millis,
        limit: Millis,
    },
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

impl Wait {
    /// Returns true for a step towards the replacement of a master, or an obstacle to it.
    pub(super) fn is_about_failover(self) -> bool {
        use Wait::{
            AddressLost, DataTooOld, ElectionDelay, ElectionRetry, FailoverDisabled, Forgotten,
            NoReplica, ReplicaCutOff, SplitVote, StillReplies, Undetected, Votes,
        };
        matches!(
            self,
            Undetected { .. }
                | AddressLost { .. }
                | Forgotten { .. }
                | StillReplies { .. }
                | ElectionDelay { .. }
                | Votes { .. }
                | ElectionRetry { .. }
                | SplitVote { .. }
                | NoReplica { .. }
                | ReplicaCutOff { .. }
                | DataTooOld { .. }
                | FailoverDisabled { .. }
        )
    }

    /// Returns true if the wait is no part of an ordinary failover or recovery, and does not simply
    /// restate a fault.
    pub(super) fn is_obstacle(self) -> bool {
        use UnavailableCause::{Stopped, Suspended, Unreachable};
        match self {
            Wait::NoReplica { .. }
            | Wait::NoMajority { .. }
            | Wait::ReplicaCutOff { .. }
            | Wait::AddressLost { .. }
            | Wait::ClockSetBack { .. }
            | Wait::DataTooOld { .. }
            | Wait::FailoverDisabled { .. }
            | Wait::SplitVote { .. }
            | Wait::Unassigned { .. } => true,
            Wait::Undetected { flags, timeout, .. } => flags.count == 0 && timeout.is_some(),
            Wait::ElectionRetry { votes, .. } => votes.is_some(),
            Wait::Obstacle(service) => {
                !matches!(service.access.cause(), None | Some(Stopped | Suspended | Unreachable))
            }
            _ => false,
        }
    }

    /// Returns true if the wait is a node timeout itself, rather than a time that depends on it.
    pub(crate) fn is_node_timeout(self) -> bool {
        matches!(
            self,
            Wait::NodeTimeout { .. } | Wait::PendingPing { .. } | Wait::LongerTimeout { .. }
        )
    }

    pub(super) fn is_failover_pause(self) -> bool {
        let Wait::Obstacle(service) = self else { return false };
        service.access.cause() == Some(UnavailableCause::Pause(PauseReason::Failover))
    }

    /// Converts the figures of a notice. Redis subtracts the node timeout from the age before it
    /// compares the two, so the timeout is added back to both.
    pub(super) fn data_too_old(
        replica: NodeNo,
        age: Millis,
        allowed: Millis,
        timeout: Millis,
    ) -> Wait {
        Wait::DataTooOld { replica, age: age + timeout, limit: allowed + timeout }
    }
}

/// A number of masters, out of all those with slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Tally {
    pub count: usize,
    pub masters: usize,
}

impl Tally {
    #[must_use]
    pub fn quorum(self) -> usize {
        majority(self.masters)
    }

    #[must_use]
    pub fn is_quorum(self) -> bool {
        self.count >= self.quorum()
    }
}

pub(super) struct Finding {
    pub(super) wait: Wait,
    /// The time at which the wait ends even without any event.
    pub(super) until: Time,
    /// The failed master that the wait concerns.
    pub(super) master: Option<NodeIx>,
}

impl From<Wait> for Finding {
    fn from(wait: Wait) -> Finding {
        Finding { wait, until: NEVER, master: None }
    }
}
