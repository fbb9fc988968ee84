//! The owners of slots, and moving slots: ADDSLOTS, DELSLOTS, FLUSHSLOTS, SETSLOT, and what is in a slot (§9.7-§9.9,
//! §9.12-§9.14).

use std::collections::BTreeSet;

use crate::node::bus::{BusLine, PongTo, Todo};
use crate::node::clients::command::cluster::{find, known};
use crate::node::clients::command::error::{CommandResult, text};
use crate::node::clients::command::{CommandCall, CommandError};
use crate::node::rules::{Defect, Rule};
use crate::node::table::PeerIx;
use crate::node::text::number;
use crate::resp::{Reply, args};
use crate::slot::Slot;

/// The slot with this number, if there is one.
fn slot(number: i64) -> Option<Slot> {
    u16::try_from(number).ok().and_then(Slot::new)
}

/// A slot as an argument (§9.0.6).
pub(super) fn parse(argument: &[u8]) -> Result<Slot, CommandError> {
    let number = number::parse(argument);
    number.and_then(slot).ok_or(CommandError::fixed("ERR Invalid or out of range slot"))
}

/// What has changed must be saved and may change the state of the cluster.
fn done(call: &mut CommandCall<'_, '_>) -> CommandResult {
    call.node.bus.todo.add(Todo::UPDATE | Todo::SAVE);
    Ok(Reply::ok())
}

/// CLUSTER FLUSHSLOTS (§9.7)
pub(super) fn flush(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if !call.node.keys.is_empty() {
        return Err(CommandError::fixed("ERR DB must be empty to perform CLUSTER FLUSHSLOTS."));
    }
    let me = call.node.bus.myself;
    call.node.bus.del_node_slots(me);
    done(call)
}

/// `CLUSTER FLUSHSLOT slot [ASYNC|SYNC]`: deletes all keys of a slot (since Valkey 9.0).
pub(super) fn delete_keys(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let slot = parse(call.word(2))?;
    if call.args.len() == 4 && !call.is(3, "async") && !call.is(3, "sync") {
        return Err(CommandError::SYNTAX);
    }
    if !call.node.bus.is_master() && call.node.config.replica_read_only {
        return Err(CommandError::fixed("READONLY You can't write against a read only replica."));
    }
    let keys: Vec<Vec<u8>> = call.node.keys.keys_in_slot(slot).map(<[u8]>::to_vec).collect();
    for key in keys {
        call.delete(&key);
        call.propagate_instead([b"DEL".as_slice(), &key]);
    }
    Ok(Reply::ok())
}

/// The slots that a command names. They must have an owner, or must have none.
type NamedSlots = fn(&CommandCall<'_, '_>, bool) -> Result<BTreeSet<Slot>, CommandError>;

/// The slots of ADDSLOTS and DELSLOTS. Nothing is done before all of them are right.
pub(super) fn listed(
    call: &CommandCall<'_, '_>,
    assigned: bool,
) -> Result<BTreeSet<Slot>, CommandError> {
    let mut slots = BTreeSet::new();
    for argument in &call.args[2..] {
        take(call, &mut slots, parse(argument)?, assigned)?;
    }
    Ok(slots)
}

/// The slots of ADDSLOTSRANGE and DELSLOTSRANGE, which name the first and the last of each range.
pub(super) fn ranged(
    call: &CommandCall<'_, '_>,
    assigned: bool,
) -> Result<BTreeSet<Slot>, CommandError> {
    let mut slots = BTreeSet::new();
    for bounds in call.args[2..].chunks(2) {
        let (first, last) = (parse(&bounds[0])?, parse(&bounds[1])?);
        if first > last {
            return Err(CommandError::err(format_args!(
                "start slot number {first} is greater than end slot number {last}"
            )));
        }
        for slot in Slot::all().filter(|slot| (first..=last).contains(slot)) {
            take(call, &mut slots, slot, assigned)?;
        }
    }
    Ok(slots)
}

/// One more slot that a command names.
fn take(
    call: &CommandCall<'_, '_>,
    slots: &mut BTreeSet<Slot>,
    slot: Slot,
    assigned: bool,
) -> Result<(), CommandError> {
    let has_owner = call.node.bus.slots.owner(slot).is_some();
    if has_owner != assigned {
        let state = if assigned { "unassigned" } else { "busy" };
        return Err(CommandError::err(format_args!("Slot {slot} is already {state}")));
    }
    if !slots.insert(slot) {
        return Err(CommandError::err(format_args!("Slot {slot} specified multiple times")));
    }
    Ok(())
}

/// Every release lets a replica add and delete slots.
fn may_change_slots(call: &CommandCall<'_, '_>) -> Result<(), CommandError> {
    let bus = &call.node.bus;
    match !bus.is_master() && bus.rules.version.has(Rule::ReplicasChangeNoSlots) {
        true => Err(CommandError::fixed("ERR Please use this command only with masters.")),
        false => Ok(()),
    }
}

/// CLUSTER ADDSLOTS and ADDSLOTSRANGE (§9.8)
pub(super) fn add(call: &mut CommandCall<'_, '_>, named: NamedSlots) -> CommandResult {
    may_change_slots(call)?;
    let me = call.node.bus.myself;
    let slots = named(call, false)?;
    call.node.cancel_migration_of(call.ctx, &slots);
    for slot in slots {
        call.node.bus.slots.importing.remove(&slot);
        call.node.bus.add_slot(slot, me);
    }
    done(call)
}

/// CLUSTER DELSLOTS and DELSLOTSRANGE: whatever the owners are, in my view only (§9.8).
pub(super) fn delete(call: &mut CommandCall<'_, '_>, named: NamedSlots) -> CommandResult {
    may_change_slots(call)?;
    let slots = named(call, true)?;
    slots.iter().try_for_each(|&slot| defend(call, slot))?;
    call.node.cancel_migration_of(call.ctx, &slots);
    for slot in slots {
        call.node.bus.slots.importing.remove(&slot);
        call.node.bus.del_slot(slot);
    }
    done(call)
}

/// CLUSTER SETSLOT slot … (§9.9)
pub(super) fn set(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if !call.node.bus.is_master() {
        if call.node.replication.upstream.link() == Some(call.client) {
            return set_as_told(call);
        }
        return Err(CommandError::fixed("ERR Please use SETSLOT only with masters."));
    }
    let slot = parse(call.word(2))?;
    if let Some(obstacle) = call.node.migration_obstacle(slot) {
        return Err(CommandError::err(format_args!("{obstacle}")));
    }
    let with_id = call.args.len() == 5;
    if call.is(3, "migrating") && with_id {
        migrating(call, slot)?;
    } else if call.is(3, "importing") && with_id {
        importing(call, slot)?;
    } else if call.is(3, "stable") && call.args.len() == 4 {
        call.node.log_cluster(call.ctx, BusLine::SlotStable { slot });
        call.node.bus.slots.importing.remove(&slot);
        call.node.bus.slots.migrating.remove(&slot);
    } else if call.is(3, "node") && with_id {
        assign(call, slot)?;
    } else {
        return Err(CommandError::fixed(
            "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP",
        ));
    }
    if call.is(3, "node") && call.node.bus.rules.version.has(Rule::MovedSlotsAreSynced) {
        call.node.bus.todo.add(Todo::FSYNC);
    }
    if call.node.bus.rules.version.has(Rule::ReplicasKnowOpenSlots) {
        call.node.tell_replicas(call.ctx, args(call.args));
    }
    done(call)
}

/// My master has opened, closed or given away a slot. It has made sure that it may, but for me the other node may be a
/// replica by now.
fn set_as_told(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let slot = parse(call.word(2))?;
    let other = if call.args.len() == 5 { find(call, 4) } else { None };
    let other = other.map(|node| must_be_master(call, node)).transpose()?;
    let bus = &mut call.node.bus;
    bus.slots.importing.remove(&slot);
    bus.slots.migrating.remove(&slot);
    match other {
        Some(to) if call.is(3, "migrating") => {
            call.node.bus.slots.migrating.insert(slot, to);
        }
        Some(from) if call.is(3, "importing") => {
            call.node.bus.slots.importing.insert(slot, from);
        }
        Some(owner) => {
            call.node.bus.del_slot(slot);
            call.node.bus.add_slot(slot, owner);
        }
        None => {}
    }
    done(call)
}

/// The other side of an open slot.
fn other_side(call: &CommandCall<'_, '_>) -> Result<PeerIx, CommandError> {
    let other = find(call, 4).ok_or_else(|| {
        CommandError::err(format_args!("I don't know about node {}", text(call.word(4))))
    })?;
    must_be_master(call, other)
}

/// In later versions only masters get slots.
fn must_be_master(call: &CommandCall<'_, '_>, node: PeerIx) -> Result<PeerIx, CommandError> {
    let bus = &call.node.bus;
    if bus.table.flags(node).is_replica() && bus.rules.version.has(Rule::SlotsGoToMasters) {
        return Err(CommandError::fixed("ERR Target node is not a master"));
    }
    Ok(node)
}

fn migrating(call: &mut CommandCall<'_, '_>, slot: Slot) -> Result<(), CommandError> {
    if call.node.bus.slots.owner(slot) != Some(call.node.bus.myself) {
        return Err(CommandError::err(format_args!("I'm not the owner of hash slot {slot}")));
    }
    let to = other_side(call)?;
    let line = BusLine::SlotMigrating { slot, to: call.node.bus.id_of(call.ctx.ids, to) };
    call.node.log_cluster(call.ctx, line);
    call.node.bus.slots.migrating.insert(slot, to);
    Ok(())
}

fn importing(call: &mut CommandCall<'_, '_>, slot: Slot) -> Result<(), CommandError> {
    if call.node.bus.slots.owner(slot) == Some(call.node.bus.myself) {
        let text = format_args!("I'm already the owner of hash slot {slot}");
        return Err(CommandError::err(text));
    }
    let from = other_side(call)?;
    let line = BusLine::SlotImporting { slot, from: call.node.bus.id_of(call.ctx.ids, from) };
    call.node.log_cluster(call.ctx, line);
    call.node.bus.slots.importing.insert(slot, from);
    Ok(())
}

/// SETSLOT NODE: a slot gets an owner, whichever it had before (§9.9).
fn assign(call: &mut CommandCall<'_, '_>, slot: Slot) -> Result<(), CommandError> {
    let to = must_be_master(call, known(call, 4)?)?;
    let (bus, now) = (&call.node.bus, call.ctx.now.millis());
    if bus.rules.version.has(Rule::MovesNeedAMajority)
        && !bus.hears_most_masters(now, call.node.config.node_timeout)
    {
        return Err(CommandError::fixed("ERR Can't move a slot while most masters are silent"));
    }
    let me = call.node.bus.myself;
    let was_mine = call.node.bus.slots.owner(slot) == Some(me);
    let keys = call.node.keys.count_in_slot(slot);
    if was_mine && to != me && keys > 0 {
        return Err(CommandError::err(format_args!(
            "Can't assign hashslot {slot} to a different node while I still hold keys for this \
             hash slot."
        )));
    }
    if to != me && call.node.bus.slots.migrating.get(&slot) != Some(&to) {
        defend(call, slot)?;
    }
    let (bus, ids) = (&call.node.bus, &*call.ctx.ids);
    let line = BusLine::SlotAssigned { slot, to: bus.id_of(ids, to), shard: bus.shard_id(ids, to) };
    call.node.log_cluster(call.ctx, line);
    if keys == 0 {
        call.node.bus.slots.migrating.remove(&slot);
    }
    call.node.bus.del_slot(slot);
    call.node.bus.add_slot(slot, to);
    if was_mine && to != me {
        follow_if_empty(call, to);
    }
    let is_imported = call.node.bus.slots.importing.contains_key(&slot);
    let always = call.node.bus.rules.version.has(Rule::NewOwnersTakeAnEpoch);
    if to == me && !is_imported {
        call.node.leap(call.ctx, &[Rule::NewOwnersTakeAnEpoch]);
    }
    if to == me && (is_imported || always) {
        close_import(call, slot);
    }
    Ok(())
}

/// An order to give up a slot that I have just imported, and am not giving away, comes from another reshard or repair at the
/// same time (`imports-are-defended`).
fn defend(call: &CommandCall<'_, '_>, slot: Slot) -> Result<(), CommandError> {
    let (bus, now) = (&call.node.bus, call.ctx.now.millis());
    let is_new = bus.imported.get(&slot).is_some_and(|&(_, until)| now < until);
    if is_new && bus.slots.owner(slot) == Some(bus.myself) {
        return Err(CommandError::err(format_args!("I have just imported hash slot {slot}")));
    }
    Ok(())
}

/// A master that has given its last slot away becomes a replica of the new owner, in later versions.
fn follow_if_empty(call: &mut CommandCall<'_, '_>, to: PeerIx) {
    let node = &mut *call.node;
    let is_empty = node.bus.table.peer(node.bus.myself).slot_count == 0;
    if is_empty
        && node.config.allow_replica_migration
        && node.bus.rules.version.has(Rule::LastSlotMakesAReplica)
    {
        let (of, shard) = (node.bus.id_of(call.ctx.ids, to), node.bus.shard_id(call.ctx.ids, to));
        node.log_cluster(call.ctx, BusLine::NowReplica { of, shard });
        node.set_my_master(call.ctx, to);
        node.bus.todo.add(Todo::SAVE | Todo::UPDATE | Todo::FSYNC);
    }
}

/// A slot that I have imported is mine: a new epoch makes all other nodes believe it.
fn close_import(call: &mut CommandCall<'_, '_>, slot: Slot) {
    let stays = call.node.bus.rules.defects.has(Defect::ImportsKeepTheEpoch);
    if !stays && call.node.bump_epoch_without_consensus(call.ctx) {
        call.node.log_cluster(call.ctx, BusLine::EpochAfterImport { slot });
    }
    if let Some(from) = call.node.bus.slots.importing.remove(&slot) {
        call.node.defend_import(call.ctx, slot, from);
    }
    // A command that has waited for the end of a pause is carried out when nodes.conf was saved already. Valkey saves once more
    // before it tells the others.
    match call.node.config.version.is_valkey() {
        true => call.node.bus.todo.add(Todo::TELL_ALL),
        false => call.node.broadcast_pong(call.ctx, PongTo::All),
    }
}

/// CLUSTER KEYSLOT key (§9.12)
pub(super) fn key_slot(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(Reply::Int(Slot::of_key(call.word(2)).number().into()))
}

/// CLUSTER COUNTKEYSINSLOT slot (§9.13)
pub(super) fn count_keys(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let slot = slot(call.integer(2)?).ok_or(CommandError::fixed("ERR Invalid slot"))?;
    Ok(Reply::Int(call.node.keys.count_in_slot(slot) as i64))
}

/// CLUSTER GETKEYSINSLOT slot count (§9.14)
pub(super) fn get_keys(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (number, count) = (call.integer(2)?, call.integer(3)?);
    let (Some(slot), Ok(count)) = (slot(number), usize::try_from(count)) else {
        return Err(CommandError::fixed("ERR Invalid slot or number of keys"));
    };
    let keys = call.node.keys.keys_in_slot(slot).take(count);
    Ok(Reply::Array(keys.map(Reply::bulk).collect()))
}
