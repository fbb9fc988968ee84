//! CLUSTER SETSLOT (§9.9).
//!
//! With `replicate-setslot`, a master also replicates the command. With
//! `setslot-waits-for-replicas`, it replicates the command first and executes it once every replica
//! has acknowledged it.

use crate::bus::SlotAction;
use crate::clients::client::{AwaitedAcks, Block};
use crate::clients::command::cluster::{find, find_or_error, slots};
use crate::clients::command::{CommandCall, CommandError, CommandOutcome};
use crate::effect::end::CrashCause;
use crate::table::PeerIx;
use sim_core::resp3::Reply;
use sim_core::{ByRelease, Millis, Rule, Since, Slot, args};
use sim_store::commands::CommandResult;
use sim_store::commands::blocking::deadline_in_millis;
use sim_store::commands::error::text;

/// Replicas that announce no version are older than replicated SETSLOT.
const SKIPS_OLD_REPLICAS: Since = Since::valkey(8, 0);
const TAKES_TIMEOUT: Since = Since::valkey(8, 0);
const REFUSES_ITSELF_AS_PEER: Since = Since::valkey(9, 1);

/// The source line of the assertion that fails if SETSLOT blocks inside MULTI.
const EXEC_ASSERTION_LINE: ByRelease<&str> = ByRelease(
    "multi.c:278",
    &[
        (Since::valkey(8, 0), "multi.c:233"),
        (Since::valkey(8, 1), "multi.c:244"),
        (Since::valkey(9, 0), "multi.c:245"),
        (Since::valkey(9, 1), "multi.c:278"),
    ],
);

/// The default time to wait for replicas when SETSLOT has no TIMEOUT option.
const DEFAULT_TIMEOUT: Millis = Millis(2_000);

const INVALID_ACTION: CommandError = CommandError::from_static(
    "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP",
);

/// A validated SETSLOT command.
struct SetSlot {
    slot: Slot,
    action: SlotAction,
    /// The deadline for replica acknowledgements, or `None` to wait forever.
    deadline: Option<Millis>,
}

/// In versions that require it, replicates a valid SETSLOT before executing it and blocks the
/// client in the meantime. Returns `None` if the command should run immediately.
pub(in crate::clients::command) fn replicate_setslot_first(
    call: &mut CommandCall<'_, '_>,
) -> Option<CommandOutcome> {
    if !must_wait_for_replicas(call) {
        return None;
    }
    // An invalid command runs immediately, and reports its error then.
    let SetSlot { deadline, .. } = check(call).ok()?;
    if call.in_exec {
        return Some(crash_in_transaction(call));
    }

    // Valkey accepts any later offset, even that of a SELECT which precedes the command.
    let offset = call.node.replication.history.offset + 1;
    let command = args(call.args);
    call.node.propagate_to_replicas(call.ctx, command.clone());
    call.node.replication.acks_wanted = true;

    let replicas = eligible_replicas(call) as i64;
    let awaited = AwaitedAcks { deadline, offset, replicas };
    Some(CommandOutcome::blocked(Block::SetSlot(awaited, command.into())))
}

/// Counts the online replicas that can execute SETSLOT.
fn eligible_replicas(call: &CommandCall<'_, '_>) -> usize {
    let needs_version = SKIPS_OLD_REPLICAS.is_in(call.release());
    call.node
        .replication
        .online()
        .filter(|replica| !needs_version || replica.release.is_some())
        .count()
}

/// Returns true for a SETSLOT that online replicas have yet to acknowledge.
fn must_wait_for_replicas(call: &CommandCall<'_, '_>) -> bool {
    let bus = &call.node.bus;
    if !bus.rules.version.has(Rule::ReplicateSetslot) || !waits_for_replicas(call) {
        return false;
    }
    if call.args.len() < 4 || !call.arg_equals(1, "setslot") {
        return false;
    }

    let has_online_replica = bus.is_master()
        && !bus.table.replicas(bus.myself).is_empty()
        && eligible_replicas(call) > 0;
    has_online_replica
        && call.node.clients.get(call.client).is_some_and(|client| !client.is_acknowledged)
}

/// Returns true if a replicated SETSLOT is sent to the replicas before it is executed, not after.
fn waits_for_replicas(call: &CommandCall<'_, '_>) -> bool {
    let version = call.node.bus.rules.version;
    let is_exempt = call.in_exec && version.has(Rule::SetslotInMultiDoesNotWait);
    version.has(Rule::SetslotWaitsForReplicas) && !is_exempt
}

/// Reproduces a Valkey crash: SETSLOT blocks the client inside MULTI, which trips an assertion in
/// EXEC.
fn crash_in_transaction(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    let location = EXEC_ASSERTION_LINE.get(call.release());
    call.node.crash(call.ctx, CrashCause::Assertion("c->flag.blocked == 0", location));
    CommandOutcome::Replies(Vec::new())
}

/// Implements `CLUSTER SETSLOT slot …`.
pub(super) fn set(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let SetSlot { slot, action, .. } = check(call)?;
    let has_keys = call.node.keys.has_data_in(slot);
    call.node.with_bus(call.ctx, |bus, ctx| bus.set_slot(ctx, slot, action, has_keys));
    let version = call.node.bus.rules.version;
    if version.has(Rule::ReplicateSetslot) && !waits_for_replicas(call) && !call.is_from_master() {
        call.node.propagate_to_replicas(call.ctx, args(call.args));
    }
    Ok(Reply::ok())
}

/// Validates the command, running the checks in the same order as Redis.
fn check(call: &CommandCall<'_, '_>) -> Result<SetSlot, CommandError> {
    let bus = &call.node.bus;
    let is_replicated = bus.rules.version.has(Rule::ReplicateSetslot)
        && call.node.replication.upstream.link() == Some(call.client);
    if !bus.is_master() && !is_replicated {
        return Err(CommandError::from_static("ERR Please use SETSLOT only with masters."));
    }
    if let Some(conflict) = call.node.setslot_job_conflict() {
        return Err(CommandError::err(conflict));
    }

    let slot = slots::parse(call.arg(2))?;
    if let Some(conflict) = call.node.setslot_conflict(slot)
        && bus.is_master()
    {
        return Err(CommandError::err(conflict));
    }

    // Every action except STABLE is followed by a node ID.
    let required_args = if call.arg_equals(3, "stable") { 4 } else { 5 };
    let has_options = call.args.len() > required_args && TAKES_TIMEOUT.is_in(call.release());
    if call.args.len() != required_args && !has_options {
        return Err(INVALID_ACTION);
    }

    let action = parse_action(call, slot)?;
    let deadline = parse_timeout_option(call, required_args)?;
    Ok(SetSlot { slot, action, deadline })
}

/// Parses the action of SETSLOT, and checks that it is possible for `slot`.
fn parse_action(call: &CommandCall<'_, '_>, slot: Slot) -> Result<SlotAction, CommandError> {
    let bus = &call.node.bus;
    let is_owner = bus.slots.owner(slot) == Some(bus.myself);

    if call.arg_equals(3, "migrating") {
        if bus.is_master() && !is_owner {
            return Err(CommandError::err(format_args!("I'm not the owner of hash slot {slot}")));
        }
        Ok(SlotAction::MigrateTo(parse_peer(call)?))
    } else if call.arg_equals(3, "importing") {
        if is_owner {
            return Err(CommandError::err(format_args!(
                "I'm already the owner of hash slot {slot}"
            )));
        }
        Ok(SlotAction::ImportFrom(parse_peer(call)?))
    } else if call.arg_equals(3, "stable") {
        Ok(SlotAction::Stable)
    } else if call.arg_equals(3, "node") {
        Ok(SlotAction::AssignTo(new_owner(call, slot)?))
    } else {
        Err(INVALID_ACTION)
    }
}

/// Parses the TIMEOUT option from the arguments starting at `first`. Like Valkey, this ignores any
/// other arguments.
fn parse_timeout_option(
    call: &CommandCall<'_, '_>,
    first: usize,
) -> Result<Option<Millis>, CommandError> {
    let mut until = Some(call.now() + DEFAULT_TIMEOUT);
    for at in (first..call.args.len()).filter(|&at| call.arg_equals(at, "timeout")) {
        if at + 1 == call.args.len() {
            return Err(CommandError::from_static("ERR Missing timeout value"));
        }
        until = deadline_in_millis(call.arg(at + 1), call.now())?;
    }
    Ok(until)
}

/// Returns the node named by SETSLOT MIGRATING or IMPORTING.
fn parse_peer(call: &CommandCall<'_, '_>) -> Result<PeerIx, CommandError> {
    let other = find(call, 4).ok_or_else(|| {
        CommandError::err(format_args!("I don't know about node {}", text(call.arg(4))))
    })?;
    if other == call.node.bus.myself && REFUSES_ITSELF_AS_PEER.is_in(call.release()) {
        return Err(CommandError::from_static("ERR Target node is myself"));
    }
    require_master(call, other)
}

/// Returns an error if the target is a replica and `reject-setslot-to-replica` is enabled.
fn require_master(call: &CommandCall<'_, '_>, node: PeerIx) -> Result<PeerIx, CommandError> {
    let bus = &call.node.bus;
    if bus.table.flags(node).is_replica() && bus.rules.version.has(Rule::RejectSetslotToReplica) {
        return Err(CommandError::from_static("ERR Target node is not a master"));
    }
    Ok(node)
}

/// Returns the node named by SETSLOT NODE, after checking that the slot can be assigned to it.
fn new_owner(call: &CommandCall<'_, '_>, slot: Slot) -> Result<PeerIx, CommandError> {
    let to = require_master(call, find_or_error(call, 4)?)?;
    let bus = &call.node.bus;
    if bus.rules.version.has(Rule::SetslotRequiresQuorum)
        && bus.is_master()
        && !bus.reaches_majority(call.now(), call.node.config.node_timeout)
    {
        return Err(CommandError::from_static(
            "ERR Can't move a slot while most masters are silent",
        ));
    }

    let gives_slot_away = to != bus.myself && bus.slots.owner(slot) == Some(bus.myself);
    if gives_slot_away && call.node.keys.has_data_in(slot) {
        return Err(CommandError::err(format_args!(
            "Can't assign hashslot {slot} to a different node while I still hold keys for this \
             hash slot."
        )));
    }
    Ok(to)
}
