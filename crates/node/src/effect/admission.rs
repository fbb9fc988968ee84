//! Describes to observers how a node would treat a client's next read and write.

use std::net::SocketAddr;

use sim_core::{NodeIx, Slot};

/// The treatment of single-key commands by one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Admission {
    /// The treatment of a command that the node does not redirect.
    pub access: Access,
    /// True if the node keeps postponed writes waiting. This can outlast its ownership of their
    /// slots (§8.5.4).
    pub has_postponed_writes: bool,
    /// The slots that are not routed by ownership alone, in ascending order.
    pub open_slots: Vec<(Slot, SlotRoute)>,
}

/// An exception to routing by ownership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlotRoute {
    /// The node replies ASK for keys that it does not have.
    Migrating(AskTarget),
    /// The node accepts commands that follow ASKING.
    Importing,
    /// The node owns the slot, but replies TRYAGAIN.
    Trimming,
}

/// The destination of an ASK redirect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AskTarget {
    pub name: NodeIx,
    /// The address in the redirect, or `None` if the target is flagged `noaddr`.
    pub address: Option<SocketAddr>,
}

/// The commands that succeed, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    Served,
    /// Reads succeed, and writes wait.
    WritesPostponed(UnavailableCause),
    /// Reads succeed, and writes get an error.
    WritesRefused(UnavailableCause),
    /// Neither reads nor writes succeed.
    Down(UnavailableCause),
}

/// The reason why a command does not succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnavailableCause {
    /// Clients are paused.
    Pause(PauseReason),
    /// NOREPLICAS.
    NoReplicas,
    /// OOM.
    OutOfMemory,
    /// READONLY, from a replica that owns slots.
    ReadOnly,
    /// MASTERDOWN, from a replica that owns slots.
    MasterDown,
    /// CLUSTERDOWN.
    ClusterDown(DownReason),
    /// LOADING.
    Loading,
    /// BUSY.
    BusyScript,
    /// TRYAGAIN, until the keys that an atomic migration left behind are deleted.
    Trimming,
    /// The source of a migration replies ASK, and the target redirects the client again.
    RedirectLoop,
    /// The source of a migration replies ASK with no address, or one that the target has left.
    StaleAddress,
    /// The process is in a long system call or command.
    Blocked,
    /// The process has received SIGSTOP.
    Suspended,
    /// The process has crashed or exited, or does not listen yet.
    Stopped,
    /// The network does not connect the client with the node.
    Unreachable,
    /// No node considers itself the owner.
    Unclaimed,
}

/// The reason why clients are paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum PauseReason {
    Failover,
    /// `CLIENT PAUSE`.
    Command,
    /// The last step of an atomic slot migration.
    Migration,
    /// A shutdown is waiting for replicas.
    Shutdown,
    #[default]
    Unknown,
}

/// The reason for `cluster_state:fail` (§6.6).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DownReason {
    Minority,
    /// A slot is unassigned or its owner has failed, and full coverage is required.
    Coverage,
    /// The node waits after starting or after leaving a minority.
    Delay,
    Unknown,
}

impl Access {
    #[must_use]
    pub const fn cause(self) -> Option<UnavailableCause> {
        match self {
            Access::Served => None,
            Access::WritesPostponed(reason)
            | Access::WritesRefused(reason)
            | Access::Down(reason) => Some(reason),
        }
    }

    /// Returns true if a read gets a reply, even an error.
    #[must_use]
    pub const fn is_responsive(self) -> bool {
        use UnavailableCause::{Blocked, Pause, Stopped, Suspended, Unclaimed, Unreachable};
        !matches!(
            self,
            Access::Down(Pause(_) | Blocked | Suspended | Stopped | Unreachable | Unclaimed)
        )
    }

    /// Returns the name in JSON output.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Access::Served => "served",
            Access::WritesPostponed(_) => "writes-held",
            Access::WritesRefused(_) => "writes-refused",
            Access::Down(_) => "down",
        }
    }
}

impl UnavailableCause {
    /// Returns the name in JSON output.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            UnavailableCause::Pause(PauseReason::Failover) => "failover-pause",
            UnavailableCause::Pause(PauseReason::Command) => "client-pause",
            UnavailableCause::Pause(PauseReason::Migration) => "migration-pause",
            UnavailableCause::Pause(PauseReason::Shutdown) => "shutdown-pause",
            UnavailableCause::Pause(PauseReason::Unknown) => "pause",
            UnavailableCause::NoReplicas => "no-replicas",
            UnavailableCause::OutOfMemory => "out-of-memory",
            UnavailableCause::ReadOnly => "read-only",
            UnavailableCause::MasterDown => "master-down",
            UnavailableCause::ClusterDown(DownReason::Minority) => "minority",
            UnavailableCause::ClusterDown(DownReason::Coverage) => "coverage",
            UnavailableCause::ClusterDown(DownReason::Delay) => "rejoin-delay",
            UnavailableCause::ClusterDown(DownReason::Unknown) => "cluster-down",
            UnavailableCause::Loading => "loading",
            UnavailableCause::BusyScript => "busy-script",
            UnavailableCause::Trimming => "trimming",
            UnavailableCause::RedirectLoop => "redirect-loop",
            UnavailableCause::StaleAddress => "stale-address",
            UnavailableCause::Blocked => "blocked",
            UnavailableCause::Suspended => "frozen",
            UnavailableCause::Stopped => "stopped",
            UnavailableCause::Unreachable => "unreachable",
            UnavailableCause::Unclaimed => "unclaimed",
        }
    }

    /// Returns the redis.conf directive that asks for this refusal.
    #[must_use]
    pub const fn setting(self) -> Option<&'static str> {
        match self {
            UnavailableCause::NoReplicas => Some("min-replicas-to-write"),
            UnavailableCause::OutOfMemory => Some("maxmemory"),
            UnavailableCause::MasterDown => Some("replica-serve-stale-data"),
            UnavailableCause::ClusterDown(DownReason::Coverage) => {
                Some("cluster-require-full-coverage")
            }
            _ => None,
        }
    }
}
