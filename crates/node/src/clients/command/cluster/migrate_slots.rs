//! Valkey 9's atomic slot migration commands, MIGRATESLOTS and CANCELSLOTMIGRATIONS.

use crate::clients::command::cluster::{find, slots};
use crate::clients::command::{CommandCall, CommandError};
use crate::table::PeerIx;
use sim_core::resp3::Reply;
use sim_core::text::number;
use sim_core::{Slot, SlotSet};
use sim_store::commands::CommandResult;
use sim_store::commands::error::text;

fn refuse<T>(reason: impl std::fmt::Display) -> Result<T, CommandError> {
    Err(CommandError::err(reason))
}

/// Implements `CLUSTER MIGRATESLOTS SLOTSRANGE first last … NODE id [SLOTSRANGE …]`.
pub(super) fn migrate_slots(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if let Some(precondition_error) = call.node.migration_precondition_error() {
        return refuse(precondition_error);
    }

    let mut migrations: Vec<(SlotSet, PeerIx)> = Vec::new();
    let mut index = 2;
    while index < call.args.len() {
        if !call.arg_equals(index, "slotsrange") {
            return Err(CommandError::SYNTAX);
        }
        let (slots, after_ranges) = parse_ranges(call, index + 1)?;
        index = after_ranges;

        if let Some(slot) = call.node.slot_migration.exported_slot(&slots) {
            return refuse(format_args!("I am already migrating slot {slot}."));
        }
        for (earlier, _) in &migrations {
            if slots.iter().any(|slot| earlier.contains(slot)) {
                return refuse("Slot ranges in migrations overlap");
            }
        }

        if index + 1 >= call.args.len() || !call.arg_equals(index, "node") {
            return Err(CommandError::SYNTAX);
        }
        migrations.push((slots, parse_target(call, index + 1)?));
        index += 2;
    }

    call.node.export_slots(call.ctx, migrations);
    Ok(Reply::ok())
}

/// Parses slot ranges up to the first non-numeric argument. Returns the slots and the index of that
/// argument. This node must own all of the slots.
fn parse_ranges(
    call: &CommandCall<'_, '_>,
    first_arg: usize,
) -> Result<(SlotSet, usize), CommandError> {
    let mut slots = SlotSet::default();
    let mut runs: Vec<(Slot, Slot)> = Vec::new();
    let mut common_owner = None;
    let mut index = first_arg;
    while index < call.args.len() && number::parse(call.arg(index)).is_some() {
        let (first, last) = parse_range(call, index)?;

        // All slots must have the same owner.
        for ((slot, _), slot_owner) in call.node.bus.slots.split_by_owner((first, last)) {
            if slot_owner.is_none() {
                return refuse(format_args!("Slot {slot} has no node served."));
            }
            if common_owner.is_some() && common_owner != slot_owner {
                return refuse("Requested slots span multiple shards");
            }
            common_owner = slot_owner;
        }

        if let Some((low, high)) = runs.iter().find(|(low, high)| first <= *high && *low <= last) {
            return refuse(format_args!(
                "Slot range {first}-{last} overlaps with previous range {low}-{high}."
            ));
        }
        runs.push((first, last));
        slots.insert_run(first, last);
        index += 2;
    }

    match common_owner {
        None => refuse("No slot ranges specified"),
        Some(common_owner) if common_owner != call.node.bus.myself => {
            refuse("Slots are not served by this node.")
        }
        Some(_) => Ok((slots, index)),
    }
}

/// Parses the start slot at `index` and the end slot after it.
fn parse_range(call: &CommandCall<'_, '_>, index: usize) -> Result<(Slot, Slot), CommandError> {
    let first = slots::parse(call.arg(index))?;
    let Some(last) = call.args.get(index + 1) else {
        return refuse("No end slot for final slot range");
    };
    let last = slots::parse(last)?;
    if first > last {
        return refuse(format_args!(
            "Start slot number {first} is greater than end slot number {last}."
        ));
    }
    Ok((first, last))
}

fn parse_target(call: &CommandCall<'_, '_>, at: usize) -> Result<PeerIx, CommandError> {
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
    let has_cancelled = call.node.cancel_jobs(call.ctx);
    if has_cancelled { Ok(Reply::ok()) } else { refuse("No migrations ongoing") }
}
