//! The events that can cause acknowledged writes to be lost.

use crate::network::NodeNo;
use sim_core::Time;

/// An event that caused, or could have caused, the loss of acknowledged writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteLossEvent {
    /// The time of the event. For `WriteLossCause::StaleMaster`, this is when the stale master discarded the
    /// writes. Until then, it is the first time at which the slot's new owner lacked one of them.
    pub at: Time,
    pub cause: WriteLossCause,
    /// The number of acknowledged writes lost.
    pub lost: u64,
}

/// The cause of a write loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteLossCause {
    /// A replica was promoted before it had received the writes.
    Failover {
        /// The promoted replica.
        successor: NodeNo,
        /// The previous owner of the slots, if known.
        master: Option<NodeNo>,
        /// The promoted replica's new config epoch.
        epoch: u64,
    },
    /// A master acknowledged the writes after another node had replaced it. The writes are
    /// discarded when the stale master resyncs from its replacement.
    StaleMaster {
        /// The stale master.
        master: NodeNo,
        /// The node that replaced the stale master. This is the promoted replica, or the original
        /// master if the failover was undone.
        successor: NodeNo,
        /// The config epoch of the node that replaced the stale master.
        epoch: u64,
        /// Whether the stale master has already resynced, or deleted the keys of the lost slots.
        is_resolved: bool,
    },
    /// A process restarted, and the writes had not been saved to its disk.
    Restart(NodeNo),
    /// A process ended before the writes were in a file or on another node, and no master has served
    /// their slot since.
    Exit(NodeNo),
    /// A node flushed all of its keys.
    Flush(NodeNo),
    /// The slot has migrated to this node with older data.
    Migration(NodeNo),
    /// No observed event explains the loss.
    Unknown(NodeNo),
}

impl WriteLossCause {
    /// Returns the name of the cause, as used in reports.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            WriteLossCause::Failover { .. } => "failover",
            WriteLossCause::StaleMaster { .. } => "merge",
            WriteLossCause::Restart(_) => "restart",
            WriteLossCause::Exit(_) => "exit",
            WriteLossCause::Flush(_) => "flush",
            WriteLossCause::Migration(_) => "migration",
            WriteLossCause::Unknown(_) => "unseen",
        }
    }
}
