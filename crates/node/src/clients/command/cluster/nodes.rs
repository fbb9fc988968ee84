//! CLUSTER subcommands for membership, replication and epochs: MEET, FORGET, REPLICATE, FAILOVER,
//! RESET, BUMPEPOCH, SET-CONFIG-EPOCH and SAVECONFIG.

use std::net::IpAddr;

use crate::bus::Bus;
use crate::bus::manual_failover::FailoverMode;
use crate::clients::command::cluster::{find, find_or_error};
use crate::clients::command::{CommandCall, CommandError};
use crate::effect::KnownDifference;
use crate::wire::packet::Epoch;
use sim_core::resp3::Reply;
use sim_core::text::number;
use sim_core::{Endpoint, NodeId, Rule, Since};
use sim_store::commands::CommandResult;
use sim_store::commands::error::text;

const FAILOVER_TAKES_REPLICAID: Since = Since::valkey(9, 0);
const SURVIVES_TAKEOVER_DURING_IMPORT: Since = Since::valkey(9, 2);
const MEET_ERRORS_OMIT_TCP: Since = Since::redis(7, 2);
const MEET_CHECKS_PORTS: Since = Since::valkey(8, 1);
const REPLICATE_IS_IDEMPOTENT: Since = Since::valkey(8, 0);

/// Implements `CLUSTER MEET ip port [bus-port]` (§9.2).
pub(super) fn meet(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let checks_ports = MEET_CHECKS_PORTS.is_in(call.release());
    let port = parse_port(call, call.arg(3), "base")?;
    if checks_ports && valid_port(port).is_none() {
        return Err(CommandError::from_static("ERR Port number is out of range"));
    }

    let bus_port = match call.args.get(4) {
        Some(argument) => parse_port(call, argument, "bus")?,
        None => port.saturating_add(Endpoint::BUS_PORT_OFFSET.into()),
    };
    if checks_ports && valid_port(bus_port).is_none() {
        return Err(CommandError::from_static("ERR Cluster bus port number is out of range"));
    }

    let Some(to) = endpoint(&text(call.arg(2)), port, bus_port) else {
        return Err(CommandError::err(format_args!(
            "Invalid node address specified: {}:{}",
            text(call.arg(2)),
            text(call.arg(3))
        )));
    };
    call.node.bus.start_handshake(call.ctx, to);
    Ok(Reply::ok())
}

/// Returns the endpoint if `ip` is a literal IP address and both ports are valid.
fn endpoint(ip: &str, port: i64, cport: i64) -> Option<Endpoint> {
    let ip: IpAddr = ip.parse().ok()?;
    Some(Endpoint { ip: Some(ip), port: valid_port(port)?, cport: valid_port(cport)?, pport: 0 })
}

/// Parses a port of CLUSTER MEET without checking its range. `kind` names the port in the error.
fn parse_port(
    call: &CommandCall<'_, '_>,
    argument: &[u8],
    kind: &str,
) -> Result<i64, CommandError> {
    number::parse(argument).ok_or_else(|| {
        let protocol = if MEET_ERRORS_OMIT_TCP.is_in(call.release()) { "" } else { "TCP " };
        let argument = text(argument);
        CommandError::err(format_args!("Invalid {protocol}{kind} port specified: {argument}"))
    })
}

fn valid_port(port: i64) -> Option<u16> {
    u16::try_from(port).ok().filter(|&port| port != 0)
}

/// Implements `CLUSTER BUMPEPOCH` (§9.10).
pub(super) fn bump_epoch(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let bumped = call.node.with_bus(call.ctx, Bus::bump_epoch_without_consensus);
    let bus = &call.node.bus;
    let epoch = bus.table.peer(bus.myself).config_epoch;
    Ok(Reply::Status(format!("{} {epoch}", if bumped { "BUMPED" } else { "STILL" })))
}

/// Implements `CLUSTER SAVECONFIG` (§9.11).
pub(super) fn save_config(call: &mut CommandCall<'_, '_>) -> CommandResult {
    call.node.bus.save_and_sync_config(call.ctx);
    Ok(Reply::ok())
}

/// Implements `CLUSTER FORGET id` (§9.17).
pub(super) fn forget(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if find(call, 2).is_none() && is_already_forgotten(call) {
        return Ok(Reply::ok());
    }

    let node = find_or_error(call, 2)?;
    let bus = &call.node.bus;
    if node == bus.myself {
        return Err(CommandError::from_static("ERR I tried hard but I can't forget myself..."));
    }
    if bus.my_master() == Some(node) {
        return Err(CommandError::from_static("ERR Can't forget my master!"));
    }

    if bus.rules.version.has(Rule::RejectForgetOfSlotOwner) {
        if bus.owns_slots(node) {
            return Err(CommandError::from_static("ERR Can't forget a node that owns slots"));
        }
        // If this node cannot reach a majority of masters, its view of slot ownership may be stale.
        if !bus.reaches_majority(call.ctx.now.millis(), call.node.config.node_timeout) {
            return Err(CommandError::from_static(
                "ERR Can't forget a node while most masters are silent",
            ));
        }
    }

    call.node.cancel_migration_with_node(call.ctx, call.node.bus.table.node(node));
    let client = call.node.describe_current_client();
    call.node.with_bus(call.ctx, |bus, ctx| bus.forget(ctx, node, &client));
    Ok(Reply::ok())
}

/// Returns true if the ID is blacklisted in a version that gossips FORGET. The gossip may arrive
/// before a script that sends the command to every node, so those versions reply OK.
fn is_already_forgotten(call: &mut CommandCall<'_, '_>) -> bool {
    if !call.node.bus.rules.version.has(Rule::GossipForgottenNodes) {
        return false;
    }
    let Some(id) = NodeId::from_argument(call.arg(2)) else { return false };

    let now = call.node.unix_now();
    let bus = &mut call.node.bus;
    let Some(&node) = bus.blacklist.keys().find(|&&node| call.ctx.ids.id(node) == id) else {
        return false;
    };
    bus.blacklisted(node, now)
}

/// Implements `CLUSTER REPLICATE id` (§9.18).
pub(super) fn replicate(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let master = find_or_error(call, 2)?;
    let bus = &call.node.bus;
    if master == bus.myself {
        return Err(CommandError::from_static("ERR Can't replicate myself"));
    }
    if bus.table.flags(master).is_replica() {
        return Err(CommandError::from_static("ERR I can only replicate a master, not a replica."));
    }

    let slots = bus.table.peer(bus.myself).slot_count;
    if bus.is_master() && (slots != 0 || call.node.has_own_keys()) {
        return Err(CommandError::from_static(
            "ERR To set a master the node must be empty and without assigned slots.",
        ));
    }

    if bus.my_master() == Some(master) && REPLICATE_IS_IDEMPOTENT.is_in(call.release()) {
        return Ok(Reply::ok());
    }
    call.node.with_bus(call.ctx, |bus, ctx| bus.replicate(ctx, master));
    Ok(Reply::ok())
}

/// Implements `CLUSTER REPLICATE NO ONE` (Valkey 9.0), which turns a replica into an empty master
/// in a new shard.
pub(super) fn replicate_no_one(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if !call.arg_equals(2, "no") || !call.arg_equals(3, "one") {
        return Err(call.subcommand_syntax_error());
    }
    if !call.node.bus.is_master() {
        let client = call.node.describe_current_client();
        call.node.with_bus(call.ctx, |bus, ctx| bus.leave_master(ctx, &client));
    }
    Ok(Reply::ok())
}

/// Implements `CLUSTER FAILOVER [FORCE|TAKEOVER]` (§9.15).
pub(super) fn failover(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let mut mode = FailoverMode::Coordinated;
    for index in 2..call.args.len() {
        if call.arg_equals(index, "takeover") {
            mode = FailoverMode::Takeover;
        } else if call.arg_equals(index, "force") {
            // TAKEOVER takes precedence, regardless of the order.
            if mode == FailoverMode::Coordinated {
                mode = FailoverMode::Force;
            }
        } else {
            return Err(CommandError::SYNTAX);
        }
    }
    start_failover(call, mode)
}

fn start_failover(call: &mut CommandCall<'_, '_>, mode: FailoverMode) -> CommandResult {
    if mode == FailoverMode::Takeover
        && !call.node.is_master()
        && call.node.has_import_job()
        && !SURVIVES_TAKEOVER_DURING_IMPORT.is_in(call.release())
    {
        call.ctx.out.known_differences.note(KnownDifference::CrashDuringImport);
    }

    let client = call.node.describe_current_client();
    Ok(call.node.with_bus(call.ctx, |bus, ctx| bus.start_manual_failover(ctx, mode, &client)))
}

/// Implements `CLUSTER FAILOVER FORCE REPLICAID id` (Valkey 9.0). A master that is shutting down
/// sends this command to all of its replicas through the replication stream. Only the replica with
/// the given ID starts a failover.
pub(super) fn failover_from_master(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if !FAILOVER_TAKES_REPLICAID.is_in(call.release()) {
        return Err(call.subcommand_syntax_error());
    }
    if call.node.replication.upstream.link() != Some(call.client)
        || !call.arg_equals(3, "replicaid")
    {
        return failover(call);
    }
    if call.args.len() == 5 && find(call, 4) == Some(call.node.bus.myself) {
        return start_failover(call, FailoverMode::ForcedByMaster);
    }
    Ok(Reply::ok())
}

/// Implements `CLUSTER SET-CONFIG-EPOCH epoch` (§9.16).
pub(super) fn set_config_epoch(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let number = call.integer(2)?;
    let Ok(epoch) = u64::try_from(number).map(Epoch) else {
        let text = format_args!("Invalid config epoch specified: {number}");
        return Err(CommandError::err(text));
    };

    let bus = &call.node.bus;
    if bus.table.len() > 1 {
        return Err(CommandError::from_static(
            "ERR The user can assign a config epoch only when the node does not know any other \
             node.",
        ));
    }
    if bus.table.peer(bus.myself).config_epoch != Epoch(0) {
        return Err(CommandError::from_static("ERR Node config epoch is already non-zero"));
    }

    call.node.with_bus(call.ctx, |bus, ctx| bus.assign_epoch(ctx, epoch));
    Ok(Reply::ok())
}

/// Implements `CLUSTER RESET [HARD|SOFT]` (§9.21).
pub(super) fn reset(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let hard = match call.args.len() {
        3 if call.arg_equals(2, "hard") => true,
        3 if !call.arg_equals(2, "soft") => return Err(CommandError::SYNTAX),
        _ => false,
    };
    if call.node.bus.is_master() && call.node.has_own_keys() {
        return Err(CommandError::from_static(
            "ERR CLUSTER RESET can't be called with master nodes containing keys",
        ));
    }
    let client = call.node.describe_current_client();
    call.node.with_bus(call.ctx, |bus, ctx| bus.reset_cluster(ctx, hard, &client));
    Ok(Reply::ok())
}
