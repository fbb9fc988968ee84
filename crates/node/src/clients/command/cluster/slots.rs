//! Subcommands that assign slots (ADDSLOTS, DELSLOTS, FLUSHSLOTS) or inspect their keys (§9.7,
//! §9.8, §9.12-§9.14).

use crate::clients::command::{CommandCall, CommandError};
use sim_core::resp3::Reply;
use sim_core::text::number;
use sim_core::{Rule, Since, Slot, SlotSet};
use sim_store::commands::CommandResult;
use sim_store::commands::cluster_scan;
use sim_store::keys::SlotShare;

const PARSES_ALL_SLOTS_FIRST: Since = Since::redis(7, 0);
/// A replica's error names the commands that it rejects, which include FLUSHSLOTS.
const NAMES_REJECTED_SLOT_COMMANDS: Since = Since::valkey(9, 2);

fn slot(number: i64) -> Option<Slot> {
    u16::try_from(number).ok().and_then(Slot::new)
}

/// Parses a slot number argument (§9.0.6).
pub(super) fn parse(argument: &[u8]) -> Result<Slot, CommandError> {
    let number = number::parse(argument);
    number.and_then(slot).ok_or(CommandError::from_static("ERR Invalid or out of range slot"))
}

/// Implements `CLUSTER FLUSHSLOTS` (§9.7).
pub(super) fn flush(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if NAMES_REJECTED_SLOT_COMMANDS.is_in(call.release()) {
        may_change_slots(call)?;
    }
    if call.node.has_own_keys() {
        return Err(CommandError::from_static(
            "ERR DB must be empty to perform CLUSTER FLUSHSLOTS.",
        ));
    }
    call.node.bus.flush_slots();
    Ok(Reply::ok())
}

/// Implements `CLUSTER FLUSHSLOT slot [ASYNC|SYNC]` (Valkey 9.0), which deletes every key in a
/// slot.
pub(super) fn delete_keys(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let slot = parse(call.arg(2))?;
    if call.args.len() == 4 && !call.arg_equals(3, "async") && !call.arg_equals(3, "sync") {
        return Err(CommandError::SYNTAX);
    }
    if !call.node.bus.is_master() && call.node.config.replica_read_only {
        return Err(CommandError::from_static(
            "READONLY You can't write against a read only replica.",
        ));
    }

    let selected = call.node.keys.selected();
    let databases: Vec<u32> = call.node.keys.databases().map(|(database, _)| database).collect();
    for database in databases {
        call.node.select_database(database);
        let keys: Vec<Vec<u8>> = call.node.keys.keys_in_slot(slot).map(<[u8]>::to_vec).collect();
        for key in keys {
            call.db().delete(&key);
            // A rewritten command is propagated in the client's database, so deletions from the
            // other databases have to be propagated now.
            if database == selected {
                call.db().propagate_instead([b"DEL".as_slice(), &key]);
            } else {
                call.node.propagate(call.ctx, vec![b"DEL".to_vec(), key]);
            }
        }
    }
    call.node.select_database(selected);
    call.node.remove_share(call.ctx, slot);
    Ok(Reply::ok())
}

/// Parses a command's slot arguments. The boolean says whether the slots must be assigned (true) or
/// unassigned (false).
type SlotArgsParser = fn(&CommandCall<'_, '_>, bool) -> Result<SlotSet, CommandError>;

/// Parses the slot arguments of ADDSLOTS or DELSLOTS. Every slot is validated before any change is
/// made.
pub(super) fn parse_slot_list(
    call: &CommandCall<'_, '_>,
    assigned: bool,
) -> Result<SlotSet, CommandError> {
    let mut slots = SlotSet::default();
    let mut arguments = call.args[2..].iter();
    while let Some(argument) = arguments.next() {
        let Err(conflict) = insert_unique(call, &mut slots, parse(argument)?, assigned) else {
            continue;
        };
        // An invalid number later in the list takes precedence.
        if PARSES_ALL_SLOTS_FIRST.is_in(call.release()) {
            for later in arguments {
                parse(later)?;
            }
        }
        return Err(conflict);
    }
    Ok(slots)
}

/// Parses the slot ranges of ADDSLOTSRANGE or DELSLOTSRANGE.
pub(super) fn parse_slot_ranges(
    call: &CommandCall<'_, '_>,
    assigned: bool,
) -> Result<SlotSet, CommandError> {
    let mut slots = SlotSet::default();
    for bounds in call.args[2..].chunks(2) {
        let (first, last) = parse_range(bounds)?;
        for slot in first.up_to(last) {
            insert_unique(call, &mut slots, slot, assigned)?;
        }
    }
    Ok(slots)
}

/// Adds a slot to `slots`, rejecting duplicates. The slot must have an owner if `assigned` is true,
/// and must be unassigned otherwise.
fn insert_unique(
    call: &CommandCall<'_, '_>,
    slots: &mut SlotSet,
    slot: Slot,
    assigned: bool,
) -> Result<(), CommandError> {
    let has_owner = call.node.bus.slots.owner(slot).is_some();
    if has_owner != assigned {
        let state = if assigned { "unassigned" } else { "busy" };
        return Err(CommandError::err(format_args!("Slot {slot} is already {state}")));
    }
    if slots.contains(slot) {
        return Err(CommandError::err(format_args!("Slot {slot} specified multiple times")));
    }
    slots.insert(slot);
    Ok(())
}

/// Rejects slot changes on a replica if the `reject-addslots-on-replica` rule is enabled.
fn may_change_slots(call: &CommandCall<'_, '_>) -> Result<(), CommandError> {
    let bus = &call.node.bus;
    if bus.is_master() || !bus.rules.version.has(Rule::RejectAddslotsOnReplica) {
        return Ok(());
    }
    if !NAMES_REJECTED_SLOT_COMMANDS.is_in(call.release()) {
        return Err(CommandError::from_static("ERR Please use this command only with masters."));
    }

    let commands = if call.arg_equals(1, "flushslots") {
        "FLUSHSLOTS"
    } else if call.arg_equals(1, "addslots") || call.arg_equals(1, "delslots") {
        "ADDSLOTS/DELSLOTS"
    } else {
        "ADDSLOTSRANGE/DELSLOTSRANGE"
    };
    Err(CommandError::err(format_args!("Please use {commands} only with primaries.")))
}

/// Implements CLUSTER ADDSLOTS and ADDSLOTSRANGE (§9.8).
pub(super) fn add(call: &mut CommandCall<'_, '_>, named: SlotArgsParser) -> CommandResult {
    may_change_slots(call)?;
    let slots = named(call, false)?;
    call.node.cancel_migration_of_slots(call.ctx, &slots);
    call.node.bus.set_owner(&slots, Some(call.node.bus.myself));
    Ok(Reply::ok())
}

/// Implements CLUSTER DELSLOTS and DELSLOTSRANGE. These commands also accept slots owned by other
/// nodes, but only change this node's view of the cluster (§9.8).
pub(super) fn delete(call: &mut CommandCall<'_, '_>, named: SlotArgsParser) -> CommandResult {
    may_change_slots(call)?;
    let slots = named(call, true)?;
    call.node.cancel_migration_of_slots(call.ctx, &slots);
    call.node.bus.set_owner(&slots, None);
    Ok(Reply::ok())
}

/// Implements `CLUSTER KEYSLOT key` (§9.12).
pub(super) fn key_slot(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(Reply::Int(Slot::of_key(call.arg(2)).number().into()))
}

/// Implements `CLUSTER COUNTKEYSINSLOT slot` (§9.13).
pub(super) fn count_keys(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let slot = slot(call.integer(2)?).ok_or(CommandError::from_static("ERR Invalid slot"))?;
    if call.node.hides_unowned_slot(slot) {
        return Ok(Reply::Int(0));
    }
    let shares = usize::from(call.node.lists_share(slot));
    Ok(Reply::Int((call.node.keys.count_in_slot(slot) + shares) as i64))
}

/// Implements `CLUSTER GETKEYSINSLOT slot count` (§9.14).
pub(super) fn get_keys(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let number = call.integer(2)?;
    let count = call.integer(3)?;
    let (Some(slot), Ok(count)) = (slot(number), usize::try_from(count)) else {
        return Err(CommandError::from_static("ERR Invalid slot or number of keys"));
    };
    let count = if call.node.hides_unowned_slot(slot) { 0 } else { count };
    let share = call.node.lists_share(slot).then(|| SlotShare::key_name(slot).into_bytes());
    let keys = call.node.keys.keys_in_slot(slot).chain(share.as_deref()).take(count);
    Ok(Reply::Array(keys.map(Reply::bulk).collect()))
}

/// Implements `CLUSTERSCAN cursor [option …]`, which scans up to the next change of slot owner.
pub(crate) fn clusterscan(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let slot = Slot::of_key(call.arg(1));
    let range = call.node.bus.slots.split_by_owner((slot, Slot::LAST)).next();
    cluster_scan::clusterscan(&mut call.db(), range.map_or(slot, |((_, last), _)| last))
}

/// Parses the first and the last slot of a range.
pub(super) fn parse_range(bounds: &[Vec<u8>]) -> Result<(Slot, Slot), CommandError> {
    let first = parse(&bounds[0])?;
    let last = parse(&bounds[1])?;
    if first > last {
        return Err(CommandError::err(format_args!(
            "start slot number {first} is greater than end slot number {last}"
        )));
    }
    Ok((first, last))
}
