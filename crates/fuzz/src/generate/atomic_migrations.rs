//! Generates atomic slot migrations.

use crate::generate::schedule::ScheduleBuilder;
use crate::generate::{choose, one_in};
use sim_core::{ByRelease, Since, Span, Version};
use sim_engine::{Armed, DeathKind, Fault, Point};
use sim_node::Milestone;
use sim_scenario::argv;

const MIGRATION_COMMAND: ByRelease<Option<MigrationCommand>> = ByRelease(
    None,
    &[
        (Since::redis(8, 4), Some(MigrationCommand::Import)),
        (Since::valkey(9, 0), Some(MigrationCommand::Export)),
    ],
);

/// The command that starts an atomic slot migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MigrationCommand {
    /// `CLUSTER MIGRATION IMPORT`, sent to the target (Redis).
    Import,
    /// `CLUSTER MIGRATESLOTS`, sent to the source (Valkey).
    Export,
}

/// The migration states in which a crash can be injected.
struct CrashStates {
    target: [&'static str; 4],
    source: [&'static str; 4],
}

/// The number of slots in a migration that does not take the source's whole range.
const PARTIAL_MIGRATION_SLOTS: u16 = 100;

impl MigrationCommand {
    /// Returns the command that `version` supports, if any.
    pub(crate) fn of(version: &str) -> Option<MigrationCommand> {
        MIGRATION_COMMAND.get(Version::named(version)?.release())
    }

    const fn crash_states(self) -> CrashStates {
        match self {
            MigrationCommand::Import => CrashStates {
                target: ["accumulate-buffer", "ready-to-stream", "wait-stream-eof", "takeover"],
                source: ["send-bulk-and-stream", "handoff", "stream-eof", "completed"],
            },
            MigrationCommand::Export => CrashStates {
                target: [
                    "receiving-snapshot",
                    "waiting-for-paused",
                    "failover-requested",
                    "success",
                ],
                source: ["snapshotting", "replicating", "failover-paused", "success"],
            },
        }
    }
}

impl ScheduleBuilder<'_> {
    /// Migrates some or all of a master's slots. May also slow down the transfer and crash either
    /// side midway.
    pub(super) fn move_slots(&mut self, duration: Span) {
        let Some(command) = self.migration_command else { return };
        // The older version of an upgrade might lack the command.
        if self.upgrade.is_some() {
            return;
        }
        self.uses_atomic_migration = true;

        // A shard has the same index as its original master.
        let source = self.shard;
        let target = self.pick_other_master();
        let Some((first_slot, last_owned)) = self.nodes.slots(source) else { return };
        let last_slot =
            if one_in(self.rng, 2) { last_owned } else { first_slot + PARTIAL_MIGRATION_SLOTS - 1 };

        if one_in(self.rng, 2) {
            self.emit(self.command(source, argv!["config", "set", "rdb-key-save-delay", 20_000]));
        }
        if one_in(self.rng, 3) && self.has_crash_points {
            let states = command.crash_states();
            if one_in(self.rng, 2) {
                self.crash_in_random_state(&states.target, target, duration);
            } else {
                self.crash_in_random_state(&states.source, source, duration);
            }
        }

        match command {
            MigrationCommand::Import => {
                let import = argv!["cluster", "migration", "import", first_slot, last_slot];
                self.emit(self.command(target, import));
            }
            MigrationCommand::Export => {
                let id = self.nodes.id_of(target);
                let export = argv![
                    "cluster",
                    "migrateslots",
                    "slotsrange",
                    first_slot,
                    last_slot,
                    "node",
                    id
                ];
                self.emit(self.command(source, export));
            }
        }
        self.extend_by(self.crash_point_lifetime() + duration);
    }

    /// Kills `node` for `duration` when its migration reaches a random one of `states`.
    fn crash_in_random_state(&mut self, states: &[&str], node: u32, duration: Span) {
        let state = choose(self.rng, states);
        let milestone = Milestone::all().into_iter().find(|known| known.name() == state);
        let point = Point::At(milestone.expect("`crash_states` lists only milestones"));

        let number = self.nodes.number(node);
        self.emit_for(duration, Fault::Arm(number, Armed { point, blow: DeathKind::Kill }));
        self.emit_later(self.crash_point_lifetime(), Fault::Disarm(number));
    }
}
