//! Slots that move with all their keys at once.

use crate::fuzz::draw::lines::PlanWriter;
use crate::fuzz::draw::pick;
use sim_store::rules::{Since, Version};
use sim_store::time::Span;

/// How an atomic migration of slots is ordered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MoveCommand {
    /// `CLUSTER MIGRATION IMPORT`, at the new owner.
    Import,
    /// `CLUSTER MIGRATESLOTS`, at the old one.
    Export,
}

/// States in which the new owner, or the old one, may die.
type States = [&'static [&'static str]; 2];

impl MoveCommand {
    /// How nodes of a version are told, if they can be.
    pub(in crate::fuzz) fn of(version: &str) -> Option<MoveCommand> {
        let release = Version::named(version)?.release();
        let has = |since: Since| since.is_in(release);
        match (has(Since::redis(8, 4)), has(Since::valkey(9, 0))) {
            (_, true) => Some(MoveCommand::Export),
            (true, false) => Some(MoveCommand::Import),
            (false, false) => None,
        }
    }

    const fn states(self) -> States {
        match self {
            MoveCommand::Import => [
                &["accumulate-buffer", "ready-to-stream", "wait-stream-eof", "takeover"],
                &["send-bulk-and-stream", "handoff", "stream-eof", "completed"],
            ],
            MoveCommand::Export => [
                &["receiving-snapshot", "waiting-for-paused", "failover-requested", "success"],
                &["snapshotting", "replicating", "failover-paused", "success"],
            ],
        }
    }
}

impl PlanWriter<'_> {
    /// Some or all slots of a master go to another one. The keys may take their time, and one of the two may die on
    /// the way.
    pub(super) fn move_slots(&mut self, lasts: Span) {
        let Some(command) = self.moves.filter(|_| self.upgrade.is_none()) else { return };
        self.moves_slots = true;
        let (from, to) = (self.shard, self.other_master());
        let Some(range) = sim_store::slot::deal(self.cast.masters as usize).nth(from as usize)
        else {
            return;
        };
        let (first, last) = range.into_inner();
        let last = if self.draws.below(2) == 0 { last } else { first + 99 };
        let [old, new] = [from, to].map(|node| self.cast.port(node));
        if self.draws.below(2) == 0 {
            self.say(format!("redis-cli -p {old} config set rdb-key-save-delay 20000"));
        }
        if self.draws.below(3) == 0 {
            let side = pick(self.draws, 2);
            let states = command.states()[side];
            let state = states[pick(self.draws, states.len())];
            let name = if side == 0 { &new } else { &old };
            self.say(format!("crash {name} at {state} for {lasts}"));
            self.say_later(self.timeout.times(4), format!("disarm {name}"));
        }
        self.say(match command {
            MoveCommand::Import => {
                format!("redis-cli -p {new} cluster migration import {first} {last}")
            }
            MoveCommand::Export => format!(
                "redis-cli -p {old} cluster migrateslots slotsrange {first} {last} node {{{new}.id}}"
            ),
        });
        self.takes(self.timeout.times(4) + lasts);
    }
}
