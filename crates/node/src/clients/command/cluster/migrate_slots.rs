//! Valkey 9's atomic slot migration commands, MIGRATESLOTS and CANCELSLOTMIGRATIONS.

use crate::clients::command::cluster::{find, slots};
use crate::clients::command::error::{CommandResult, text};
use crate::clients::command::{CommandCall, CommandError};
use crate::table::PeerIx;
use sim_store::resp3::Reply;
use sim_store::slot::{Slot, SlotSet};
use sim_store::text::number;

fn refuse<T>(why: impl std::fmt::Display) -> Result<T, CommandError> {
    Err(CommandError::err(why))
}

/// Implements `CLUSTER MIGRATESLOTS SLOTSRANGE first last … NODE id [SLOTSRANGE …]`.
pub(super) fn migrate_slots(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if let Some(obstacle) = call.node.migration_precondition_error() {
        return refuse(obstacle);
    }
    let mut moves: Vec<(SlotSet, PeerIx)> = Vec::new();
    let mut at = 2;
    while at < call.args.len() {
        if !call.is(at, "slotsrange") {
            return Err(CommandError::SYNTAX);
        }
        let (moved, next) = ranges(call, at + 1)?;
        if let Some(slot) = call.node.slot_migration.exported_slot(&moved) {
            return refuse(format_args!("I am already migrating slot {slot}."));
        }
        let is_taken = |slot: Slot| moves.iter().any(|(taken, _)| taken.contains(slot));
        if moved.iter().any(is_taken) {
            return refuse("Slot ranges in migrations overlap");
        }
        if next + 1 >= call.args.len() || !call.is(next, "node") {
            return Err(CommandError::SYNTAX);
        }
        moves.push((moved, target(call, next + 1)?));
        at = next + 2;
    }
    call.node.export_slots(call.ctx, moves);
    Ok(Reply::ok())
}

/// Parses slot ranges up to the first non-numeric argument. Returns the slots and the index of that
/// argument. This node must own all of the slots.
fn ranges(call: &CommandCall<'_, '_>, from: usize) -> Result<(SlotSet, usize), CommandError> {
    let mut all = SlotSet::default();
    let mut runs: Vec<(Slot, Slot)> = Vec::new();
    let mut owner = None;
    let mut at = from;
    while at < call.args.len() && number::parse(call.arg(at)).is_some() {
        let first = slots::parse(call.arg(at))?;
        if at + 1 >= call.args.len() {
            return refuse("No end slot for final slot range");
        }
        let last = slots::parse(call.arg(at + 1))?;
        if first > last {
            return refuse(format_args!(
                "Start slot number {first} is greater than end slot number {last}."
            ));
        }
        for ((first, _), range_owner) in call.node.bus.slots.parts((first, last)) {
            let Some(range_owner) = range_owner else {
                return refuse(format_args!("Slot {first} has no node served."));
            };
            if *owner.get_or_insert(range_owner) != range_owner {
                return refuse("Requested slots span multiple shards");
            }
        }
        if let Some((low, high)) = runs.iter().find(|(low, high)| first <= *high && *low <= last) {
            return refuse(format_args!(
                "Slot range {first}-{last} overlaps with previous range {low}-{high}."
            ));
        }
        runs.push((first, last));
        all.insert_run(first, last);
        at += 2;
    }
    match owner {
        None => refuse("No slot ranges specified"),
        Some(owner) if owner != call.node.bus.myself => {
            refuse("Slots are not served by this node.")
        }
        Some(_) => Ok((all, at)),
    }
}

fn target(call: &CommandCall<'_, '_>, at: usize) -> Result<PeerIx, CommandError> {
    let name = text(call.arg(at));
    if name.len() != 40 {
        return refuse(format_args!("Invalid node name: {name}"));
    }
    match find(call, at) {
        None => refuse(format_args!("Unknown node name: {name}")),
        Some(node) if node == call.node.bus.myself => refuse("Target node can not be this node."),
        Some(node) => Ok(node),
    }
}

pub(super) fn cancel(call: &mut CommandCall<'_, '_>) -> CommandResult {
    match call.node.cancel_jobs(call.ctx) {
        true => Ok(Reply::ok()),
        false => refuse("No migrations ongoing"),
    }
}
