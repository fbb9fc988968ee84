//! Command dispatch, modelled on `processCommand` and `call`.
//!
//! `table` lists every command. Data type commands are implemented in [`sim_store::commands`], and
//! commands that need node state are implemented here. Replies are emitted as
//! [effects](crate::effect::Effect::Frame).

mod acl;
mod blocking;
mod call;
mod catalog;
mod client_filter;
mod client_line;
pub(crate) mod client_list;
mod cluster;
mod config;
mod connection;
mod databases;
mod db;
mod debug;
mod diagnostics;
mod dry_run;
mod flush;
mod function;
mod gate;
mod help;
mod lookup;
mod maxmemory;
mod memory_demand;
pub(crate) mod migrate;
mod module;
mod monitor;
mod outcome;
mod prediction;
pub(crate) mod propagate;
mod publish;
mod replicate;
mod script;
mod server;
mod shard_channels;
mod shutdown;
pub(crate) mod slowlog;
mod spec;
mod standalone;
mod table;
#[cfg(test)]
mod tests;
mod tracking;
mod traffic_audit;
pub(crate) mod transaction;
mod unknown;
mod wait;
mod wait_aof;

pub use crate::clients::command::acl::{Login, password_hash};
pub use crate::clients::command::debug::DEBUG_REFUSED;
pub use crate::clients::command::dry_run::AdmissionCache;
pub use crate::clients::command::lookup::{
    find_newer, has_valid_arity, is_modelled, is_query, is_unmodelled_newer, names, spec_of,
};
pub use crate::clients::command::migrate::REPORTS_CONNECT_TIMEOUT;
pub use crate::clients::command::spec::{KeyPositions, Spec};
pub use crate::clients::command::traffic_audit::{
    has_postponed_command, keys_of_write, may_block, may_write, migrates_atomically, name_and_key,
    next_client_timeout, pauses_writes,
};
pub(crate) use acl::{AclUsers, DEFAULT_USER, DenialReason, check_peer_permission, may_read_key};
pub(crate) use blocking::redirect_blocked_clients;
pub(crate) use call::CommandCall;
pub(crate) use client_list::{client_address, ephemeral_port};
pub(crate) use dry_run::PublishedAdmission;
pub(crate) use error::{BAD_PASSWORD, NO_PASSWORD_CONFIGURED, NOT_AUTHENTICATED};
pub(crate) use lookup::{expect_command, sorted_commands};
pub(crate) use maxmemory::MemoryLimit;
pub(crate) use migrate::handle_call_result;
pub(crate) use outcome::{CommandOutcome, ControlResult};
pub(crate) use script::{ScriptCache, script_declares_writes};
pub(crate) use shard_channels::is_shard_channel_command;
pub(crate) use shutdown::{ShutdownState, fail_blocked_shutdowns};
pub(crate) use sim_store::commands::CommandError;
pub(crate) use spec::CommandFlags;
pub(crate) use unknown::check_replicated;
pub(crate) use wait::pause_flags;

use std::sync::Arc;

use crate::Node;
use crate::clients::client::{Block, Client, ClientFlags};
use crate::clients::command::monitor::MonitorSource;
use crate::clients::command::outcome::AskingFlag;
use crate::clients::command::spec::CommandHandler;
use crate::clients::command::unknown::SUBCOMMANDS_ARE_COMMANDS;
use crate::clients::redirect;
use crate::clients::slot_traffic::CommandCost;
use crate::effect::{Ctx, LinkId};
use sim_core::resp3::Reply;
use sim_core::text::Level;
use sim_core::{Args, ByRelease, Rule, Since, Slot};
use sim_store::commands::error;
use sim_store::keys::Footprint;

/// Since Valkey 9.0, an unauthenticated client gets NOAUTH even for an unknown command.
const AUTH_PRECEDES_LOOKUP: Since = Since::valkey(9, 0);

/// The error returned while the dataset is loading (§9.0.2).
pub(crate) const LOADING: ByRelease<&str> = ByRelease(
    "LOADING Redis is loading the dataset in memory",
    &[(Since::valkey(8, 0), "LOADING Valkey is loading the dataset in memory")],
);

const READONLY: &str = "READONLY You can't write against a read only replica.";
const MASTER_DOWN: CommandError = CommandError::from_static(
    "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
);

/// Whether a command runs by itself or as a part of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CallLevel {
    TopLevel,
    /// In a transaction or a script.
    Nested,
}

/// Executes a client command, or queues it if the client is blocked. The reply is emitted as an
/// effect.
#[inline]
pub(crate) fn execute(node: &mut Node, client: LinkId, args: &Arc<Args>, ctx: &mut Ctx<'_>) {
    if args.is_empty() {
        return;
    }
    let Some(state) = node.clients.get_mut(client) else { return };
    state.last_seen = ctx.now.secs();
    if state.block.is_some() {
        state.pending.push_back(Arc::clone(args));
        return;
    }
    process(node, client, args, ctx);
}

/// Cleans up after a client disconnects.
pub(crate) fn client_disconnected(node: &mut Node, client: LinkId, ctx: &mut Ctx<'_>) {
    if node.clients.get(client).is_some() {
        node.log(ctx, Level::Verbose, format_args!("Client closed connection"));
    }
    node.clients.remove(client);
    node.handle_replica_closed(ctx, client);
}

/// Executes a command for a client that is not blocked and sends the reply. Then serves any clients
/// that the command unblocked.
fn process(node: &mut Node, client: LinkId, args: &Arc<Args>, ctx: &mut Ctx<'_>) {
    if ctx.out.wants_writes && ctx.out.predictions.contains(args) {
        prediction::report_prediction(node, client, args, ctx);
    }

    let start = ctx.out.effects.len();
    let outcome = dispatch(node, client, args, ctx);
    node.select_database(0);
    let is_asking = args[0].eq_ignore_ascii_case(b"asking");
    let asking = if is_asking { AskingFlag::Keep } else { AskingFlag::Clear };
    outcome::deliver_outcome(node, client, outcome, asking, ctx);

    node.send_invalidations(ctx);
    if ctx.out.effects.len() > start + 1 {
        node.postpone_own_messages(ctx, client, start);
    }
    blocking::serve(node, ctx);
}

/// Looks up and checks a command, then executes it or queues it in the open transaction.
fn dispatch(
    node: &mut Node,
    client: LinkId,
    args: &Arc<Args>,
    ctx: &mut Ctx<'_>,
) -> CommandOutcome {
    if args[0].eq_ignore_ascii_case(b"quit") {
        return CommandOutcome::ReplyAndClose(Reply::ok());
    }
    let spec = match look_up_command(node, client, args, ctx) {
        Ok(spec) => spec,
        Err(rejection) => return rejection,
    };

    let flags = begin_command(node, client, spec, args);
    let slot = match check(node, client, flags, spec, args, ctx) {
        Ok(slot) => slot,
        Err(outcome) => {
            // A postponed command has no reply yet, and does not count as rejected.
            if matches!(outcome, CommandOutcome::Reply(_)) {
                node.server
                    .stats
                    .call_stats_mut(spec, args, node.config.version.release())
                    .rejected += 1;
            }
            return outcome;
        }
    };

    let outcome = if flags.in_transaction && !transaction::bypasses_queue(spec) {
        if let Err(cause) = node.reserve_memory(ctx, args.footprint()) {
            return reject(node, client, Some(spec), cause.into());
        }
        transaction::enqueue(node, client, args);
        CommandOutcome::Reply(Reply::Status("QUEUED".to_owned()))
    } else {
        call(node, client, spec, args, slot, CallLevel::TopLevel, ctx)
    };

    // A blocked command only counts towards its slot's statistics once it is served.
    if matches!(outcome, CommandOutcome::Blocked(_)) {
        client_state(node, client, ctx).blocked_command = Some(Arc::clone(args));
        if slot.is_some() {
            node.note_blocked_command(client, args);
        }
    } else if let Some(slot) = slot {
        node.count_slot_input(spec, args, slot);
    }
    outcome
}

/// Finds the command that `args` invokes, or rejects the request.
#[inline(always)]
fn look_up_command(
    node: &mut Node,
    client: LinkId,
    args: &Args,
    ctx: &mut Ctx<'_>,
) -> Result<&'static Spec, CommandOutcome> {
    let release = node.config.version.release();
    let spec = lookup::find_in(&args[0], release);

    if AUTH_PRECEDES_LOOKUP.is_in(release) {
        let is_exempt = spec.is_some_and(|spec| spec.flags.any(CommandFlags::NO_AUTH));
        if !is_exempt && acl::needs_auth(node, client) {
            return Err(reject(node, client, spec, CommandError::NOT_AUTHENTICATED));
        }
    }

    let Some(spec) = spec else {
        let error = unknown::command(args, release);
        ctx.out.unmodelled.record(&error);
        return Err(reject(node, client, None, error));
    };
    if unknown::has_unknown_subcommand(spec, args, release) {
        return Err(reject(node, client, None, unknown::subcommand(args, release)));
    }
    Ok(spec)
}

/// Records the command for CLIENT LIST, selects the client's database and returns its flags.
#[inline(always)]
fn begin_command(node: &mut Node, client: LinkId, spec: &Spec, args: &Args) -> ClientFlags {
    let Some(state) = node.clients.get_mut(client) else { return ClientFlags::default() };

    let release = node.config.version.release();
    let lists_subcommand =
        spec.flags.any(CommandFlags::LISTS_SUBCOMMAND) && SUBCOMMANDS_ARE_COMMANDS.is_in(release);
    let subcommand = if lists_subcommand { spec.subcommand(args, release) } else { None };
    state.registration.last_command = subcommand.unwrap_or(spec.name);

    let flags = state.flags();
    let database = state.database;
    node.select_database(database);
    flags
}

/// Runs the pre-execution checks in the same order as Redis. On success, returns the slot of the
/// command's keys. If the command is rejected or postponed, returns its outcome instead.
fn check(
    node: &mut Node,
    client: LinkId,
    flags: ClientFlags,
    spec: &'static Spec,
    args: &Arc<Args>,
    ctx: &mut Ctx<'_>,
) -> Result<Option<Slot>, CommandOutcome> {
    let release = node.config.version.release();
    if let Err(error) = unknown::check_arity(spec, args, release) {
        return Err(reject(node, client, Some(spec), error));
    }
    if spec.name == "debug" && debug::is_disabled(node) {
        return Err(reject(node, client, Some(spec), CommandError::from_static(DEBUG_REFUSED)));
    }
    if let Err(error) = acl::check(node, client, spec, args, ctx) {
        return Err(reject(node, client, Some(spec), error));
    }
    if flags.in_transaction
        && let Some(error) = transaction::not_allowed_error(spec, args, release)
    {
        return Err(reject(node, client, Some(spec), error));
    }
    if matches!(spec.handler, CommandHandler::NotModelled) {
        let error = CommandError::not_modelled(spec.name);
        ctx.out.unmodelled.record(&error);
        return Err(reject(node, client, Some(spec), error));
    }

    // Redirect the client unless this node serves the keys.
    let mut slot = None;
    if spec.may_have_keys() || spec.name == "exec" {
        match redirect::check(node, client, flags, spec, args, ctx) {
            Ok(key_slot) => slot = key_slot,
            Err(redirect) => {
                let error = redirect.error(node, ctx);
                return Err(transaction::abort_on_redirect(node, client, spec, error));
            }
        }
    }

    // The node's own state may still rule the command out, or a pause may postpone it.
    let is_out_of_memory = node.config.maxmemory != 0 && node.update_memory_limit();
    let Err(refusal) = gate::check(node, client, flags, spec, args, is_out_of_memory) else {
        return Ok(slot);
    };
    match refusal.into_error(node, spec, args) {
        Some(error) => Err(reject(node, client, Some(spec), error)),
        None => Err(CommandOutcome::blocked(Block::Paused(Arc::clone(args)))),
    }
}

impl Node {
    /// Returns true if this node is a disconnected replica with `replica-serve-stale-data no`.
    fn refuses_stale_reads(&self) -> bool {
        !self.config.replica_serve_stale_data
            && self.replication.master.is_some()
            && !self.replication.upstream.is_connected()
    }
}

/// Executes a command, then handles propagation, statistics, MONITOR and the slow log.
fn call(
    node: &mut Node,
    client: LinkId,
    spec: &'static Spec,
    args: &Arc<Args>,
    slot: Option<Slot>,
    level: CallLevel,
    ctx: &mut Ctx<'_>,
) -> CommandOutcome {
    let in_exec = level == CallLevel::Nested;
    node.process.cached_time = ctx.now.millis();
    let dirty_before = node.server.storage.dirty;
    let offset_before = node.replication.history.offset;
    let first_effect = ctx.out.effects.len();
    let database = node.keys.selected();

    // MONITOR shows a script before the commands that it calls.
    let is_script = script::is_script_command(spec);
    let source = if node.clients.scripts.is_running {
        MonitorSource::Script
    } else {
        MonitorSource::Client(client)
    };
    if is_script {
        monitor::feed(node, source, spec, args, ctx);
    }

    let mut call =
        CommandCall { node, ctx, client, args, spec, slot, in_exec, rewritten: Vec::new() };
    let outcome = run_tracked(&mut call);
    let rewritten = call.rewritten;
    if is_script {
        // A SELECT inside a script ends with the script.
        node.select_database(database);
    } else {
        monitor::feed(node, source, spec, args, ctx);
    }

    if node.server.storage.dirty > dirty_before {
        // EXEC and scripts propagate each of their commands individually.
        if spec.name != "exec" && !is_script {
            propagate::propagate_write(node, ctx, slot, args, rewritten);
        }
        let has_write_observer = ctx.out.wants_writes;
        if has_write_observer {
            traffic_audit::note_write(node, client, ctx);
        }
    }
    let offset_after = node.replication.history.offset;

    // Update the command statistics, the slow log and the slot statistics.
    let failed = matches!(&outcome, CommandOutcome::Reply(reply) if reply.error().is_some());
    node.server.stats.count_call(spec, args, node.config.version.release(), failed);
    let effects = &ctx.out.effects[first_effect..];
    // Only simulated sleeps count towards a command's duration.
    let duration = slowlog::total_sleep_time(effects);
    slowlog::record(node, client, spec, args, duration, ctx);
    if !in_exec && let Some(slot) = slot {
        let replicated_bytes = offset_after.saturating_sub(offset_before);
        let cost = CommandCost { duration, replicated_bytes };
        node.count_slot_output(spec, slot, &outcome, effects, cost);
    }

    // Remember the offset that a later WAIT waits for. Older releases advance it after any command.
    let advances_wait = offset_after != offset_before
        || !wait::AWAITS_OWN_WRITES.is_in(node.config.version.release());
    if advances_wait && let Some(state) = node.clients.get_mut(client) {
        state.write_offset = offset_after;
    }
    outcome
}

/// Runs a command, and attributes its reads and writes to its client for client-side caching.
#[inline(always)]
fn run_tracked(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    let outer_writer = call.node.clients.tracked_keys.writer.replace(call.client);
    let mut outcome = match run_handler(call) {
        Ok(outcome) => outcome,
        Err(error) => {
            call.ctx.out.unmodelled.record(&error);
            error.into()
        }
    };
    call.check_reply(&mut outcome);
    call.node.clients.tracked_keys.writer = outer_writer;

    if call.node.clients.tracked_keys.is_used() && call.spec.flags.any(CommandFlags::READONLY) {
        tracking::note_reads(call.node, call.client, call.spec, call.args);
    }
    outcome
}

/// Reserves memory for a command and runs its handler from the command table.
#[inline(always)]
fn run_handler(call: &mut CommandCall<'_, '_>) -> ControlResult {
    call.admit()?;
    match call.spec.handler {
        CommandHandler::Data(handler) => handler(&mut call.db()).map(CommandOutcome::Reply),
        CommandHandler::Blocking(handler) => handler(&mut call.db()).map(CommandOutcome::from),
        CommandHandler::Immediate(handler) => handler(call).map(CommandOutcome::Reply),
        CommandHandler::ClusterOnly(_) if !call.node.in_cluster_mode() => {
            Err(CommandError::NO_CLUSTER)
        }
        CommandHandler::ClusterOnly(handler) => match cluster::replicate_setslot_first(call) {
            Some(outcome) => Ok(outcome),
            None => handler(call).map(CommandOutcome::Reply),
        },
        CommandHandler::Control(handler) => handler(call),
        // `check` has already rejected these commands.
        CommandHandler::NotModelled | CommandHandler::NameOnly => {
            Ok(CommandOutcome::Replies(Vec::new()))
        }
    }
}

/// Rejects a command without executing it, and aborts the client's open transaction.
fn reject(
    node: &mut Node,
    client: LinkId,
    spec: Option<&'static Spec>,
    error: CommandError,
) -> CommandOutcome {
    CommandOutcome::Reply(transaction::abort_on_rejection(node, client, spec, error).into())
}

/// Returns the state of the client that sent the current command.
fn client_state<'n>(node: &'n mut Node, client: LinkId, ctx: &Ctx<'_>) -> &'n mut Client {
    node.clients.get_or_insert(client, ctx.now.secs())
}

/// Runs the parts of `serverCron` that handle clients, key expiry and persistence (§0.1.4).
#[inline]
pub fn cron(node: &mut Node, ctx: &mut Ctx<'_>) {
    let now = ctx.now.millis();
    if node.config.idle_timeout != 0 {
        node.close_idle_clients(ctx);
    }
    blocking::redirect(node, ctx);
    node.active_expire(ctx);
    blocking::serve_group_consumers(node, ctx);
    node.storage_cron(ctx);

    // This clears a pause that has expired.
    node.clients.is_paused(now);
}

/// Runs the client part of `beforeSleep`: replies to unblocked clients and executes commands
/// postponed by a pause (§0.2).
#[inline(always)]
pub(crate) fn before_sleep(node: &mut Node, ctx: &mut Ctx<'_>) {
    if !node.clients.blocked_order.is_empty() {
        wait::unblock_ready(node, ctx);
        // In all real releases, nodes.conf has already been saved by this point. Changes made by
        // these commands are not saved until the next event loop iteration, unless this rule is on.
        if node.config.version.has(Rule::FsyncOnSetslot) {
            node.before_sleep(ctx);
        }
    }

    node.broadcast_invalidations(ctx);
    if node.replication.acks_wanted {
        node.request_acks(ctx);
    }

    // Drop the subscriptions and counters of slots that have left this shard.
    let subscriptions = &node.clients.subscriptions;
    if !subscriptions.shard_channels.is_empty() || !subscriptions.slot_owners.is_empty() {
        node.close_lost_channels(ctx);
    }
    if !node.clients.slot_traffic.is_empty() {
        node.forget_lost_slots();
    }
}
