//! Detects nondeterminism by comparing the turns of two runs with the same inputs.

use sim_core::Time;
use sim_engine::NodeNo;

/// The number of turns that are kept, which limits a history to 32 MB.
const MAX_TURNS: usize = 2 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Turn {
    at: Time,
    node: NodeNo,
    /// The low bits of the run's fingerprint after the turn.
    digest: u32,
}

/// The turns of a run. A long run only keeps its first turns and its last one.
#[derive(Debug, Clone, Default)]
pub struct TurnHistory {
    turns: Vec<Turn>,
    count: u64,
}

/// The first turn in which two runs differ. If the runs are too long to have kept that turn, this
/// is their last turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DivergentTurn {
    pub node: NodeNo,
    pub at: Time,
}

impl TurnHistory {
    pub(super) fn push(&mut self, at: Time, node: NodeNo, fingerprint: u64) {
        self.count += 1;
        self.turns.truncate(MAX_TURNS - 1);
        self.turns.push(Turn { at, node, digest: (fingerprint ^ fingerprint >> 32) as u32 });
    }

    pub(super) fn count(&self) -> u64 {
        self.count
    }

    /// Returns the first turn that differs from another run, or `None` if the runs are equal.
    #[must_use]
    pub fn divergence(&self, other: &TurnHistory) -> Option<DivergentTurn> {
        let common = self.turns.iter().zip(&other.turns).take_while(|(a, b)| a == b).count();
        let next_turns = [self.turns.get(common), other.turns.get(common)];
        let earlier = next_turns.into_iter().flatten().min_by_key(|turn| turn.at)?;
        Some(DivergentTurn { node: earlier.node, at: earlier.at })
    }
}
