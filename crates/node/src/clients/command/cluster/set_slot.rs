//! CLUSTER SETSLOT: opening a slot, closing it, and giving it an owner (§9.9).
//!
//! With `replicas-know-open-slots` a master sends the command to its replicas, too. With `setslot-waits-for-replicas` it does that first,
//! and carries the command out when all have acknowledged it.

use crate::bus::{BusLine, PongTo, Todo};
use crate::clients::client::{Acknowledgements, Block};
use crate::clients::command::cluster::{find, known, slots};
use crate::clients::command::error::{CommandResult, text};
use crate::clients::command::{CommandCall, CommandError, CommandOutcome, wait};
use crate::effect::end::Bug;
use crate::table::PeerIx;
use sim_store::resp::args;
use sim_store::rules::version::Release;
use sim_store::rules::{Defect, Rule};
use sim_store::slot::Slot;
use sim_store::time::Millis;

/// How long a master waits for its replicas, unless the command has a TIMEOUT.
const PATIENCE: Millis = Millis(2_000);

/// A command that has passed all checks.
struct SetSlot {
    slot: Slot,
    action: SlotAction,
    /// Until when the master waits for its replicas. `None` is for ever.
    until: Option<Millis>,
}

#[derive(Clone, Copy)]
enum SlotAction {
    MigrateTo(PeerIx),
    ImportFrom(PeerIx),
    Close,
    AssignTo(PeerIx),
}

/// Sends a command to the replicas and lets the client wait, if it is SETSLOT and that has to come first. A wrong one is not sent.
pub(in crate::clients::command) fn ask_replicas(
    call: &mut CommandCall<'_, '_>,
) -> Option<CommandOutcome> {
    let node = &*call.node;
    let has_to_ask = node.bus.rules.version.has(Rule::ReplicasKnowOpenSlots)
        && node.bus.rules.version.has(Rule::SetslotWaitsForReplicas)
        && call.args.len() >= 4
        && call.is(1, "setslot")
        && node.bus.is_master()
        && !node.bus.table.replicas(node.bus.myself).is_empty()
        && node.replication.online().next().is_some()
        && !node.clients.get(call.client)?.is_acknowledged;
    let SetSlot { until, .. } = has_to_ask.then(|| check(call).ok())??;
    if call.in_exec {
        return Some(crash_in_transaction(call));
    }
    let command = args(call.args);
    call.node.tell_replicas(call.ctx, command.clone());
    call.node.replication.acks_wanted = true;
    let offset = call.node.replication.history.offset;
    let replicas = call.node.replication.online().count() as i64;
    let awaited = Acknowledgements { until, offset, replicas };
    Some(CommandOutcome::Blocked(Block::SetSlot(awaited, command.into())))
}

/// Valkey lets the client wait although it is in a transaction, and EXEC asserts that it does not.
fn crash_in_transaction(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    let place = match call.release() {
        Release::Valkey(..9, ..) => "multi.c:244",
        _ => "multi.c:278",
    };
    call.node.crash(call.ctx, Bug::Assertion("c->flag.blocked == 0", place));
    CommandOutcome::Replies(Vec::new())
}

/// CLUSTER SETSLOT slot …
pub(super) fn set(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let SetSlot { slot, action, .. } = check(call)?;
    let (node, ctx) = (&mut *call.node, &mut *call.ctx);
    match action {
        SlotAction::MigrateTo(to) => {
            node.log_cluster(ctx, BusLine::SlotMigrating { slot, to: node.bus.id_of(ctx.ids, to) });
            node.bus.slots.migrating.insert(slot, to);
        }
        SlotAction::ImportFrom(from) => {
            let line = BusLine::SlotImporting { slot, from: node.bus.id_of(ctx.ids, from) };
            node.log_cluster(ctx, line);
            node.bus.slots.importing.insert(slot, from);
        }
        SlotAction::Close => {
            node.log_cluster(ctx, BusLine::SlotStable { slot });
            node.bus.slots.importing.remove(&slot);
            node.bus.slots.migrating.remove(&slot);
        }
        SlotAction::AssignTo(to) => assign(call, slot, to),
    }
    let version = call.node.bus.rules.version;
    if version.has(Rule::ReplicasKnowOpenSlots)
        && !version.has(Rule::SetslotWaitsForReplicas)
        && !call.is_from_master()
    {
        call.node.tell_replicas(call.ctx, args(call.args));
    }
    slots::done(call)
}

/// The checks, in the order of the server.
fn check(call: &CommandCall<'_, '_>) -> Result<SetSlot, CommandError> {
    let bus = &call.node.bus;
    if !bus.is_master() && call.node.replication.upstream.link() != Some(call.client) {
        return Err(CommandError::fixed("ERR Please use SETSLOT only with masters."));
    }
    let slot = slots::parse(call.word(2))?;
    if let Some(obstacle) = call.node.migration_obstacle(slot).filter(|_| bus.is_master()) {
        return Err(CommandError::err(format_args!("{obstacle}")));
    }
    let has_options = bus.rules.version.is_valkey();
    let has = |words: usize| call.args.len() == words || has_options && call.args.len() > words;
    let is_mine = bus.slots.owner(slot) == Some(bus.myself);
    let (action, words) = if call.is(3, "migrating") && has(5) {
        if bus.is_master() && !is_mine {
            return Err(CommandError::err(format_args!("I'm not the owner of hash slot {slot}")));
        }
        (SlotAction::MigrateTo(other_side(call)?), 5)
    } else if call.is(3, "importing") && has(5) {
        if is_mine {
            let text = format_args!("I'm already the owner of hash slot {slot}");
            return Err(CommandError::err(text));
        }
        (SlotAction::ImportFrom(other_side(call)?), 5)
    } else if call.is(3, "stable") && has(4) {
        (SlotAction::Close, 4)
    } else if call.is(3, "node") && has(5) {
        (SlotAction::AssignTo(new_owner(call, slot)?), 5)
    } else {
        return Err(CommandError::fixed(
            "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP",
        ));
    };
    Ok(SetSlot { slot, action, until: time_limit(call, words)? })
}

/// What TIMEOUT says among the words from `first` on. Valkey ignores other words.
fn time_limit(call: &CommandCall<'_, '_>, first: usize) -> Result<Option<Millis>, CommandError> {
    let mut until = Some(call.now() + PATIENCE);
    for at in (first..call.args.len()).filter(|&at| call.is(at, "timeout")) {
        if at + 1 == call.args.len() {
            return Err(CommandError::fixed("ERR Missing timeout value"));
        }
        until = wait::limit_in_millis(call, at + 1)?;
    }
    Ok(until)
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

/// The node that SETSLOT NODE names, if the slot may go there.
fn new_owner(call: &CommandCall<'_, '_>, slot: Slot) -> Result<PeerIx, CommandError> {
    let to = must_be_master(call, known(call, 4)?)?;
    let bus = &call.node.bus;
    if bus.rules.version.has(Rule::MovesNeedAMajority)
        && bus.is_master()
        && !bus.hears_most_masters(call.now(), call.node.config.node_timeout)
    {
        return Err(CommandError::fixed("ERR Can't move a slot while most masters are silent"));
    }
    if to == bus.myself {
        return Ok(to);
    }
    if bus.slots.owner(slot) == Some(bus.myself) && call.node.keys.count_in_slot(slot) > 0 {
        return Err(CommandError::err(format_args!(
            "Can't assign hashslot {slot} to a different node while I still hold keys for this \
             hash slot."
        )));
    }
    if bus.slots.migrating.get(&slot) != Some(&to) {
        slots::defend(call, slot)?;
    }
    Ok(to)
}

/// SETSLOT NODE: a slot gets an owner, whichever it had before.
fn assign(call: &mut CommandCall<'_, '_>, slot: Slot, to: PeerIx) {
    let (bus, ids) = (&call.node.bus, &*call.ctx.ids);
    let (me, version) = (bus.myself, bus.rules.version);
    let was_mine = bus.slots.owner(slot) == Some(me);
    let line = BusLine::SlotAssigned { slot, to: bus.id_of(ids, to), shard: bus.shard_id(ids, to) };
    call.node.log_cluster(call.ctx, line);
    let bus = &mut call.node.bus;
    if call.node.keys.count_in_slot(slot) == 0 {
        bus.slots.migrating.remove(&slot);
    }
    bus.del_slot(slot);
    bus.add_slot(slot, to);
    if version.has(Rule::MovedSlotsAreSynced) {
        bus.todo.add(Todo::FSYNC);
    }
    if !bus.is_master() && bus.my_master() == Some(to) {
        bus.slots.importing.remove(&slot);
    }
    let is_imported = bus.slots.importing.contains_key(&slot);
    if was_mine && to != me {
        follow_if_empty(call, to);
    }
    if to == me && !is_imported {
        call.node.leap(call.ctx, &[Rule::NewOwnersTakeAnEpoch]);
    }
    if to == me && (is_imported || version.has(Rule::NewOwnersTakeAnEpoch)) {
        close_import(call, slot);
    }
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
