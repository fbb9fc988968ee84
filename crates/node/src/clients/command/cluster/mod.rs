//! The CLUSTER command. Each subcommand runs its checks in the same order as Redis (§9).
//!
//! A known subcommand with the wrong number of arguments gets the same error as an unknown one
//! (§9.0.1).

mod migrate_slots;
mod migration;
mod nodes;
mod report;
mod set_slot;
mod shards;
mod slot_stats;
mod slots;
#[cfg(test)]
mod tests;

pub(super) use set_slot::replicate_setslot_first;
pub(super) use slots::clusterscan;

use crate::clients::command::{CommandCall, CommandError};
use crate::effect::Notice;
use crate::effect::notice::AdminCommand;
use crate::table::PeerIx;
use sim_core::resp3::Reply;
use sim_core::{NodeId, Since};
use sim_store::commands::CommandResult;
use sim_store::commands::error::{keyword, text};

const REPLICATE_TAKES_NO_ONE: Since = Since::valkey(9, 0);

pub(super) fn cluster(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let subcommand = keyword(call.arg(1));
    if matches!(&*subcommand, "addslots" | "addslotsrange" | "setslot" | "bumpepoch") {
        call.ctx.out.notice(Notice::ClaimChanged);
    }

    // Observers of the cluster state are notified of an admin command, and again if it succeeds.
    let observed = if call.ctx.out.wants_views { admin_command(call) } else { None };
    let Some(command) = observed else { return execute(call, &subcommand) };

    call.ctx.out.view_notice(|| Notice::AdminCommandReceived(command));
    let reply = execute(call, &subcommand)?;
    if reply.error().is_none() {
        call.ctx.out.view_notice(|| Notice::AdminCommandSucceeded(command));
    }
    Ok(reply)
}

fn execute(call: &mut CommandCall<'_, '_>, subcommand: &str) -> CommandResult {
    let argc = call.args.len();
    match (subcommand, argc) {
        _ if call.is_from_later_release() => Err(call.unknown_subcommand()),
        ("help", 2) => Ok(call.help()),
        ("meet", 4 | 5) => nodes::meet(call),
        ("nodes", 2) => Ok(Reply::verbatim(call.node.bus.nodes_text(call.ctx.ids))), // §10.2
        ("myid", 2) => Ok(Reply::bulk(report::id(call, call.node.bus.myself))),      // §9.3
        ("myshardid", 2) => Ok(Reply::bulk(shards::shard_id(call, call.node.bus.myself))),
        ("slots", 2) => report::slots(call),
        ("shards", 2) => shards::shards(call),
        ("links", 2) => report::links(call),
        ("flushslots", 2) => slots::flush(call),
        ("flushslot", 3 | 4) => slots::delete_keys(call),
        ("flushslot", 5..) => Err(call.subcommand_syntax_error()),
        ("slot-stats", 4..) => slot_stats::slot_stats(call),
        ("addslots", 3..) => slots::add(call, slots::parse_slot_list),
        ("delslots", 3..) => slots::delete(call, slots::parse_slot_list),
        ("addslotsrange", 4..) if argc.is_multiple_of(2) => {
            slots::add(call, slots::parse_slot_ranges)
        }
        ("delslotsrange", 4..) if argc.is_multiple_of(2) => {
            slots::delete(call, slots::parse_slot_ranges)
        }
        ("setslot", 4..) => set_slot::set(call),
        ("bumpepoch", 2) => nodes::bump_epoch(call),
        ("info", 2) => Ok(Reply::verbatim(call.node.cluster_info_text())), // §10.1
        ("saveconfig", 2) => nodes::save_config(call),
        ("keyslot", 3) => slots::key_slot(call),
        ("countkeysinslot", 3) => slots::count_keys(call),
        ("getkeysinslot", 4) => slots::get_keys(call),
        ("forget", 3) => nodes::forget(call),
        ("replicate", 3) => nodes::replicate(call),
        ("replicate", 4) if REPLICATE_TAKES_NO_ONE.is_in(call.release()) => {
            nodes::replicate_no_one(call)
        }
        ("slaves" | "replicas", 3) => report::replicas(call),
        ("count-failure-reports", 3) => report::failure_reports(call),
        ("failover", 2 | 3) => nodes::failover(call),
        ("failover", 4..) => nodes::failover_from_master(call),
        ("set-config-epoch", 3) => nodes::set_config_epoch(call),
        ("reset", 2 | 3) => nodes::reset(call),
        ("migration", _) => migration::migration(call),
        ("migrateslots", 3..) => migrate_slots::migrate_slots(call),
        ("getslotmigrations", 2) => Ok(call.node.slot_jobs(call.ctx)),
        ("cancelslotmigrations", 2) => migrate_slots::cancel(call),
        ("syncslots", 3..) => migration::sync_slots(call),
        _ => Err(call.unknown_subcommand()),
    }
}

/// Converts a subcommand to an `AdminCommand` for the event log. Returns `None` if the subcommand
/// does not change cluster state.
fn admin_command(call: &CommandCall<'_, '_>) -> Option<AdminCommand> {
    let table = &call.node.bus.table;
    AdminCommand::parse(call.args, |id| table.find_id(call.ctx.ids, id).map(|ix| table.node(ix)))
}

/// Looks up the node whose ID is in argument `at` (§9.0.4).
fn find(call: &CommandCall<'_, '_>, at: usize) -> Option<PeerIx> {
    let id = NodeId::from_argument(call.arg(at))?;
    call.node.bus.table.find_id(call.ctx.ids, id)
}

/// Like `find`, but returns an error if the node is unknown.
fn find_or_error(call: &CommandCall<'_, '_>, at: usize) -> Result<PeerIx, CommandError> {
    find(call, at)
        .ok_or_else(|| CommandError::err(format_args!("Unknown node {}", text(call.arg(at)))))
}
