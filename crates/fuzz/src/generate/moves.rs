//! Generates atomic slot migrations.

use crate::generate::pick;
use crate::generate::schedule::ScheduleBuilder;
use sim_engine::world::Fault;
use sim_engine::world::points::{Armed, DeathKind, Point};
use sim_node::Milestone;
use sim_scenario::argv;
use sim_store::rules::{ByRelease, Since, Version};
use sim_store::time::Span;

const MOVE_COMMAND: ByRelease<Option<MoveCommand>> = ByRelease(
    None,
    &[
        (Since::redis(8, 4), Some(MoveCommand::Import)),
        (Since::valkey(9, 0), Some(MoveCommand::Export)),
    ],
);

/// The command that starts an atomic slot migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MoveCommand {
    /// `CLUSTER MIGRATION IMPORT`, sent to the target (Redis).
    Import,
    /// `CLUSTER MIGRATESLOTS`, sent to the source (Valkey).
    Export,
}

/// The migration states in which a crash can be injected, as `[target, source]`.
type States = [&'static [&'static str]; 2];

impl MoveCommand {
    /// Returns the command that `version` supports, if any.
    pub(crate) fn of(version: &str) -> Option<MoveCommand> {
        MOVE_COMMAND.get(Version::named(version)?.release())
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

impl ScheduleBuilder<'_> {
    /// Migrates some or all of a master's slots. May also slow down the transfer and crash either
    /// side midway.
    pub(super) fn move_slots(&mut self, lasts: Span) {
        let Some(command) = self.moves.filter(|_| self.upgrade.is_none()) else { return };
        self.moves_slots = true;
        let (from, to) = (self.shard, self.other_master());
        let Some((first, last)) = self.nodes.slots(from) else { return };
        let last = if self.rng.below(2) == 0 { last } else { first + 99 };
        if self.rng.below(2) == 0 {
            self.emit(self.command(from, argv!["config", "set", "rdb-key-save-delay", 20_000]));
        }
        if self.rng.below(3) == 0 && self.has_crash_points {
            let side = pick(self.rng, 2);
            let states = command.states()[side];
            let state = states[pick(self.rng, states.len())];
            let state = Milestone::all().into_iter().find(|known| known.name() == state);
            let point = Point::At(state.expect("`states` lists only milestones"));
            let node = self.nodes.number([to, from][side]);
            self.emit_for(lasts, Fault::Arm(node, Armed { point, blow: DeathKind::Kill }));
            self.emit_later(self.timeout.times(4), Fault::Disarm(node));
        }
        let id = self.nodes.id_of(to);
        let (node, command) = match command {
            MoveCommand::Import => (to, argv!["cluster", "migration", "import", first, last]),
            MoveCommand::Export => {
                (from, argv!["cluster", "migrateslots", "slotsrange", first, last, "node", id])
            }
        };
        self.emit(self.command(node, command));
        self.extend_by(self.timeout.times(4) + lasts);
    }
}
