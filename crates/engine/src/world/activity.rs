//! Tracks which processes have run, so that a reader can skip the state of all others.

use crate::network::NodeNo;

/// A position in the sequence of everything that can change a process or the network.
#[derive(Debug, Clone, Copy)]
pub struct ActivityCounter {
    /// The number of inputs to processes, and of changes to their status.
    events: u64,
    last_node: NodeNo,
    /// The value of `turns` after the last turn of another node than `last_node`.
    last_node_switch: u64,
    disruptions: u64,
}

/// The part of the world that may have changed between two values of [`ActivityCounter`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeScope {
    None,
    Node(NodeNo),
    AnyNode,
    /// A process has started or exited, or a fault was injected. Paths, addresses and disks may have
    /// changed too.
    All,
}

impl ActivityCounter {
    pub(super) const START: ActivityCounter =
        ActivityCounter { events: 0, last_node: NodeNo(0), last_node_switch: 0, disruptions: 0 };

    #[inline]
    pub(super) fn touch(&mut self, node: NodeNo) {
        if node != self.last_node {
            self.last_node_switch = self.events;
        }
        self.events = self.events.wrapping_add(1);
        self.last_node = node;
    }

    pub(super) fn touch_all(&mut self) {
        self.disruptions += 1;
    }

    #[must_use]
    #[inline]
    pub fn changes_since(self, earlier: ActivityCounter) -> ChangeScope {
        if self.disruptions != earlier.disruptions {
            return ChangeScope::All;
        }
        match self.events - earlier.events {
            0 => ChangeScope::None,
            _ if self.last_node_switch <= earlier.events => ChangeScope::Node(self.last_node),
            _ => ChangeScope::AnyNode,
        }
    }
}
