//! Tracks which processes have run, so that a reader can skip the state of all others.

use crate::network::NodeNo;

/// A position in the sequence of everything that can change a process or the network.
#[derive(Debug, Clone, Copy)]
pub struct Activity {
    /// The number of inputs to processes, and of changes to their status.
    turns: u64,
    last_node: NodeNo,
    /// The value of `turns` after the last turn of another node than `last_node`.
    last_switch: u64,
    disruptions: u64,
}

/// The part of the world that may have changed between two values of [`Activity`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Touched {
    Nothing,
    Node(NodeNo),
    AnyNode,
    /// A process has started or exited, or a fault was injected. Paths, addresses and disks may have
    /// changed too.
    Everything,
}

impl Activity {
    pub(super) const START: Activity =
        Activity { turns: 0, last_node: NodeNo(0), last_switch: 0, disruptions: 0 };

    #[inline]
    pub(super) fn touch(&mut self, node: NodeNo) {
        if node != self.last_node {
            self.last_switch = self.turns;
        }
        self.turns = self.turns.wrapping_add(1);
        self.last_node = node;
    }

    pub(super) fn touch_everything(&mut self) {
        self.disruptions += 1;
    }

    #[must_use]
    #[inline]
    pub fn since(self, earlier: Activity) -> Touched {
        if self.disruptions != earlier.disruptions {
            return Touched::Everything;
        }
        match self.turns - earlier.turns {
            0 => Touched::Nothing,
            _ if self.last_switch <= earlier.turns => Touched::Node(self.last_node),
            _ => Touched::AnyNode,
        }
    }
}
