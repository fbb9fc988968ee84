//! Executes a reshard plan the way valkey-cli 9.1 does. It processes one source at a time and
//! prints a `#` per slot. With `--cluster-use-atomic-slot-migration`, each source's slots are moved
//! atomically.

use super::check::succeeded;
use super::load::text_of;
use super::move_slot::{MoveMode, SlotMove};
use super::plan::PlannedMove;
use super::{ClusterManager, EarlyExit, Host, MemberIx};
use sim_core::{Reply, SlotSet, Span, args};

const POLL_INTERVAL: Span = Span::millis(100);

/// The slots to move from one source.
pub(super) struct Batch {
    pub(super) source: MemberIx,
    slots: SlotSet,
}

impl Batch {
    /// Splits a plan into one batch per source.
    pub(super) fn all(plan: &[PlannedMove]) -> Vec<Batch> {
        // A source that is listed twice appears twice in the plan, with the same slots.
        plan.chunk_by(|a, b| a.source == b.source && a.slot < b.slot)
            .map(|moves| Batch {
                source: moves[0].source,
                slots: moves.iter().map(|planned| planned.slot).collect(),
            })
            .collect()
    }

    /// Formats the slots as ranges, such as `0-4 100-199`.
    pub(super) fn ranges(&self) -> String {
        let ranges = self.slots.runs().map(|(first, last)| format!("{first}-{last}"));
        ranges.collect::<Vec<_>>().join(" ")
    }
}

impl<H: Host> ClusterManager<'_, H> {
    /// Moves the slots in a plan. Prints an error and returns false if a move fails.
    pub(super) async fn apply_table(
        &mut self,
        plan: &[PlannedMove],
        target: MemberIx,
        mode: MoveMode,
    ) -> Result<bool, EarlyExit> {
        for batch in Batch::all(plan) {
            let source = batch.source;
            let atomic = self.options.use_atomic_slot_migration;
            if atomic {
                let exported = self.export(&batch, target, mode).await;
                if let Err(error) = exported {
                    self.error(format_args!("Atomic slot migration failed: {error}\n"));
                    return Ok(false);
                }
            }

            // After an atomic migration, only the bookkeeping and the progress marks are left.
            for slot in batch.slots.iter() {
                let step = SlotMove { source, target, slot, mode };
                if !atomic {
                    let is_moved = succeeded(self.move_slot(step).await)?;
                    if !is_moved {
                        self.print_move_error("clusterManagerMoveSlot failed");
                        return Ok(false);
                    }
                }
                if mode == MoveMode::Rebalance {
                    self.record_slot_move(step);
                }
                self.print("#");
            }
        }
        Ok(true)
    }

    /// Starts an atomic migration with `CLUSTER MIGRATESLOTS` and waits for it to finish.
    async fn export(
        &mut self,
        batch: &Batch,
        target: MemberIx,
        mode: MoveMode,
    ) -> Result<(), String> {
        let source = batch.source;
        let ranges = batch.ranges();
        if !mode.is_quiet() {
            let route = self.format_route(source, target);
            self.print(format!("Moving slot range {ranges} {route} via atomic slot migration"));
        }

        let mut command = args(["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"]);
        let limits = batch.slots.runs().flat_map(|(first, last)| [first, last]);
        command.extend(args(limits.map(|slot| slot.to_string())));
        command.extend(args(["NODE", self[target].name.as_str()]));
        match self.send(source, command).await {
            None => return Err("CLUSTER MIGRATESLOTS failed to run".to_owned()),
            Some(Reply::Error(error)) => return Err(error),
            Some(_) => {}
        }

        while self.is_exporting(source, &ranges).await? {
            if !mode.is_quiet() {
                self.print(".");
            }
            self.host.sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns true while the migration of `ranges` is running, and false once it has succeeded.
    /// Any other ending is an error.
    async fn is_exporting(&mut self, source: MemberIx, ranges: &str) -> Result<bool, String> {
        let migrations = match self.send(source, args(["CLUSTER", "GETSLOTMIGRATIONS"])).await {
            None => return Err("CLUSTER GETSLOTMIGRATIONS failed to run".to_owned()),
            Some(Reply::Error(error)) => return Err(error),
            Some(Reply::Array(migrations)) => migrations,
            Some(_) => {
                return Err("Expected array as reply to CLUSTER GETSLOTMIGRATIONS".to_owned());
            }
        };

        let Some(migration) = migrations.iter().find(|entry| field(entry, "slot_ranges") == ranges)
        else {
            return Err("Slot migration not found in GETSLOTMIGRATIONS".to_owned());
        };
        match field(migration, "state") {
            "success" => Ok(false),
            "cancelled" => Err("Slot migration was cancelled".to_owned()),
            "failed" => Err(field(migration, "message").to_owned()),
            _ => Ok(true),
        }
    }
}

/// Looks up a field in a flat array of names and values. Returns an empty string if it is missing.
fn field<'r>(fields: &'r Reply, name: &str) -> &'r str {
    let Reply::Array(fields) = fields else { return "" };
    let (pairs, _) = fields.as_chunks();
    pairs.iter().find(|[key, _]| text_of(key) == name).map_or("", |[_, value]| text_of(value))
}
