//! The events that can lose acknowledged writes.

use crate::network::NodeNo;
use sim_store::time::Time;

/// An event that lost acknowledged writes, or could have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Event {
    /// The time of the event. For a merge, this is the time of the resync, or of the first lost
    /// write if the resync has not happened yet.
    pub at: Time,
    pub cause: Cause,
    /// The number of acknowledged writes lost.
    pub lost: u64,
}

/// The reason that acknowledged writes were lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A replica was promoted before it had received the writes.
    Failover {
        /// The promoted replica.
        heir: NodeNo,
        /// The previous owner of the slots, if known.
        master: Option<NodeNo>,
        /// The promoted replica's new config epoch.
        epoch: u64,
    },
    /// A master acknowledged the writes after another node had replaced it. They are discarded when
    /// it resyncs from that node.
    Merge {
        /// The stale master.
        master: NodeNo,
        /// The node that replaced it. This is its promoted replica, or the original master if the
        /// failover was undone.
        heir: NodeNo,
        /// The replacement's config epoch.
        epoch: u64,
        /// Whether the stale master has already resynced as a replica.
        over: bool,
    },
    /// A process restarted from a disk that lacked the writes.
    Restart(NodeNo),
    /// A node flushed all of its keys.
    Flush(NodeNo),
    /// No observed event explains the loss.
    Unseen(NodeNo),
}

impl Cause {
    /// Returns the name of the cause, as used in reports.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Cause::Failover { .. } => "failover",
            Cause::Merge { .. } => "merge",
            Cause::Restart(_) => "restart",
            Cause::Flush(_) => "flush",
            Cause::Unseen(_) => "unseen",
        }
    }
}
