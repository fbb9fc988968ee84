//! MULTI, EXEC, DISCARD, WATCH (§11.9).

use std::collections::VecDeque;
use std::sync::Arc;

use crate::Node;
use crate::clients::client::Transaction;
use crate::clients::command::{
    CallLevel, CommandCall, CommandError, CommandFlags, CommandOutcome, ControlResult, Spec, acl,
    call, catalog, client_state, lookup, propagate,
};
use crate::effect::{Ctx, LinkId};
use sim_core::resp3::Reply;
use sim_core::{Args, Release, Since};
use sim_store::commands::CommandResult;
use sim_store::keys::Footprint;

/// A watched key counts as modified once it expires, even before it is deleted.
const EXEC_SEES_EXPIRY: Since = Since::redis(7, 0).and_redis_6_2(5);
/// A key that had expired before WATCH does not count as modified.
const WATCH_SEES_EXPIRY: Since = Since::redis(7, 0);
/// Since Redis 7.0, commands are not queued once a watched key has been modified.
const SKIPS_QUEUEING_AFTER_ABORT: Since = Since::redis(7, 0);
const ERROR_INCLUDES_COMMAND_NAME: Since = Since::valkey(9, 0);

pub(crate) const EXEC_ABORTED: CommandError =
    CommandError::from_static("EXECABORT Transaction discarded because of previous errors.");

/// The progress of an EXEC, kept so that it can resume after a MIGRATE.
#[derive(Debug, Clone)]
pub(crate) struct ExecProgress {
    remaining: VecDeque<Arc<Args>>,
    replies: Vec<Reply>,
}

/// Returns true if the command is executed immediately instead of being queued by MULTI.
pub(crate) fn bypasses_queue(spec: &Spec) -> bool {
    matches!(spec.name, "exec" | "discard" | "multi" | "watch" | "reset")
}

/// Returns the error for a command that `release` does not allow in a transaction.
pub(super) fn not_allowed_error(
    spec: &Spec,
    args: &[Vec<u8>],
    release: Release,
) -> Option<CommandError> {
    if !catalog::recorded_command(release, spec, args)?.has_flag("no_multi") {
        return None;
    }
    if !ERROR_INCLUDES_COMMAND_NAME.is_in(release) {
        return Some(CommandError::from_static("ERR Command not allowed inside a transaction"));
    }
    let name = spec.full_name(args, release);
    Some(CommandError::err(format_args!("Command '{name}' not allowed inside a transaction")))
}

/// Returns the command's flags. For EXEC, these include the flags of all queued commands.
#[inline]
pub(crate) fn effective_flags(
    node: &Node,
    client: LinkId,
    spec: &Spec,
    args: &[Vec<u8>],
) -> CommandFlags {
    match spec.name {
        "exec" => spec.flags | queued_flags(node, client),
        _ => command_flags(node, spec, args),
    }
}

/// Adds the write flag of a subcommand, such as FUNCTION LOAD, to the flags of its command.
#[inline]
fn command_flags(node: &Node, spec: &Spec, args: &[Vec<u8>]) -> CommandFlags {
    if !spec.subcommands.is_empty()
        && catalog::has_flag(node.config.version.release(), spec, args, CommandFlags::WRITE)
    {
        return spec.flags | CommandFlags::WRITE;
    }
    spec.flags
}

fn queued_flags(node: &Node, client: LinkId) -> CommandFlags {
    queued_commands(node, client)
        .fold(CommandFlags(0), |flags, (spec, args)| flags | command_flags(node, spec, args))
}

/// Returns true if the command has the flag. For EXEC, every queued command must have it too.
pub(super) fn all_have_flag(
    node: &Node,
    client: LinkId,
    spec: &Spec,
    args: &[Vec<u8>],
    wanted: CommandFlags,
) -> bool {
    let release = node.config.version.release();
    if !catalog::has_flag(release, spec, args, wanted) {
        return false;
    }
    spec.name != "exec"
        || queued_commands(node, client)
            .all(|(spec, args)| catalog::has_flag(release, spec, args, wanted))
}

pub(super) fn queued_commands(
    node: &Node,
    client: LinkId,
) -> impl Iterator<Item = (&'static Spec, &Arc<Args>)> {
    let transaction = node.clients.get(client).and_then(|state| state.transaction.as_ref());
    let queue = transaction.map(|transaction| transaction.queue.as_slice()).unwrap_or_default();
    queue.iter().filter_map(|args| lookup::find(&args[0]).map(|spec| (spec, args)))
}

pub(crate) fn clone_queue(node: &Node, client: LinkId) -> Vec<(&'static Spec, Arc<Args>)> {
    queued_commands(node, client).map(|(spec, args)| (spec, Arc::clone(args))).collect()
}

/// Marks the open transaction as aborted after a command is rejected. If the rejected command is
/// EXEC, discards the transaction and returns EXECABORT.
pub(crate) fn abort_on_rejection(
    node: &mut Node,
    client: LinkId,
    spec: Option<&Spec>,
    error: CommandError,
) -> CommandError {
    if spec.is_some_and(|spec| spec.name == "exec") {
        discard(node, client);
        let reason = error.as_str();
        let reason = reason.strip_prefix("ERR ").unwrap_or(reason);
        return CommandError::with_code(format_args!(
            "EXECABORT Transaction discarded because of: {reason}"
        ));
    }
    abort(node, client);
    error
}

/// Aborts the open transaction after a redirect, or discards it if EXEC itself was redirected
/// (§11.9).
pub(crate) fn abort_on_redirect(
    node: &mut Node,
    client: LinkId,
    spec: &Spec,
    error: CommandError,
) -> CommandOutcome {
    if spec.name == "exec" {
        discard(node, client);
    } else {
        abort(node, client);
    }
    CommandOutcome::Reply(error.into())
}

/// Queues a command, unless the transaction has already been aborted.
pub(super) fn enqueue(node: &mut Node, client: LinkId, args: &Arc<Args>) {
    let Some(state) = node.clients.get_mut(client) else { return };
    if state.dirty_cas && SKIPS_QUEUEING_AFTER_ABORT.is_in(node.config.version.release()) {
        return;
    }
    if let Some(transaction) = &mut state.transaction
        && !transaction.aborted
    {
        transaction.queue.push(Arc::clone(args));
    }
}

/// Returns true if a rejected command or a modified watched key will make EXEC fail.
pub(crate) fn is_aborted(node: &Node, client: LinkId) -> bool {
    let Some(state) = node.clients.get(client) else { return false };
    state.transaction.as_ref().is_some_and(|transaction| transaction.aborted || state.dirty_cas)
}

fn abort(node: &mut Node, client: LinkId) {
    let state = node.clients.get_mut(client);
    if let Some(transaction) = state.and_then(|state| state.transaction.as_mut()) {
        transaction.aborted = true;
    }
}

/// Discards the client's transaction and unwatches all its keys.
pub(crate) fn discard(node: &mut Node, client: LinkId) {
    if let Some(state) = node.clients.get_mut(client) {
        state.transaction = None;
    }
    node.clients.unwatch(client);
}

pub(crate) fn multi(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let state = client_state(call.node, call.client, call.ctx);
    if state.transaction.is_some() {
        return Err(CommandError::from_static("ERR MULTI calls can not be nested"));
    }
    state.transaction = Some(Transaction::default());
    Ok(Reply::ok())
}

pub(crate) fn discard_command(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if client_state(call.node, call.client, call.ctx).transaction.is_none() {
        return Err(CommandError::from_static("ERR DISCARD without MULTI"));
    }
    discard(call.node, call.client);
    Ok(Reply::ok())
}

/// Implements `WATCH key [key …]`.
pub(crate) fn watch(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if client_state(call.node, call.client, call.ctx).transaction.is_some() {
        return Err(CommandError::from_static("ERR WATCH inside MULTI is not allowed"));
    }
    for key in &call.args[1..] {
        let is_expired = WATCH_SEES_EXPIRY.is_in(call.release()) && is_expired(call, key);
        call.node.clients.watch(call.client, key, is_expired);
    }
    Ok(Reply::ok())
}

pub(crate) fn unwatch(call: &mut CommandCall<'_, '_>) -> CommandResult {
    call.node.clients.unwatch(call.client);
    Ok(Reply::ok())
}

/// Returns true if a key is past its deadline. WATCH and EXEC do not delete such a key.
fn is_expired(call: &CommandCall<'_, '_>, key: &[u8]) -> bool {
    let deadline = call.node.keys.get(key).and_then(|entry| entry.expires_at);
    deadline.is_some_and(|deadline| deadline < call.now())
}

/// Returns true if a key has expired since the client started to watch it.
fn has_expired_watch(call: &mut CommandCall<'_, '_>) -> bool {
    let state = client_state(call.node, call.client, call.ctx);
    let watched = state.watched.iter().cloned().zip(state.watched_databases.iter().copied());
    let live: Vec<_> = watched.filter(|(key, _)| !state.watched_expired.contains(key)).collect();

    for (key, database) in &live {
        let selected = call.node.select_database(*database);
        let has_expired = is_expired(call, key);
        call.node.select_database(selected);
        if has_expired {
            return true;
        }
    }
    false
}

/// Implements EXEC. The reply is nil if a watched key has changed.
pub(crate) fn exec(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let watched_key_expired = EXEC_SEES_EXPIRY.is_in(call.release()) && has_expired_watch(call);
    let state = client_state(call.node, call.client, call.ctx);
    let watched_key_changed = state.dirty_cas || watched_key_expired;
    let Some(transaction) = state.transaction.take() else {
        return Err(CommandError::from_static("ERR EXEC without MULTI"));
    };
    call.node.clients.unwatch(call.client);

    if transaction.aborted {
        return Err(EXEC_ABORTED);
    }
    if watched_key_changed {
        return Ok(CommandOutcome::Reply(Reply::NilArray));
    }

    let progress = ExecProgress { remaining: transaction.queue.into(), replies: Vec::new() };
    Ok(run(call.node, call.client, progress, call.ctx))
}

/// Executes the remaining commands of a transaction.
fn run(
    node: &mut Node,
    client: LinkId,
    mut progress: ExecProgress,
    ctx: &mut Ctx<'_>,
) -> CommandOutcome {
    propagate::begin_multi(node);
    while let Some(args) = progress.remaining.pop_front() {
        let database = node.clients.get(client).map_or(0, |state| state.database);
        node.select_database(database);

        // The lookup already succeeded when the command was queued.
        let Some(spec) = lookup::find(&args[0]) else { continue };
        if let Err(error) = acl::check_in_exec(node, client, spec, &args, ctx) {
            progress.push(node, ctx, error.into());
            continue;
        }

        let slot = None;
        match call(node, client, spec, &args, slot, CallLevel::Nested, ctx) {
            CommandOutcome::Reply(reply) => progress.push(node, ctx, reply),
            CommandOutcome::ReplyAndClose(reply) => {
                client_state(node, client, ctx).closes_after_reply = true;
                progress.push(node, ctx, reply);
            }
            CommandOutcome::Replies(replies) => {
                for reply in replies {
                    progress.push(node, ctx, reply);
                }
            }
            // Blocking commands never block inside a transaction.
            CommandOutcome::Blocked(_) => {}
            CommandOutcome::Migrating(mut pending) => {
                // Suspend the transaction until the target of MIGRATE has replied.
                pending.transaction = Some(progress);
                ctx.out.memory.transaction_replies = 0;
                return CommandOutcome::Migrating(pending);
            }
        }
    }

    propagate::end(node, ctx);
    ctx.out.memory.transaction_replies = 0;
    CommandOutcome::Reply(Reply::Array(progress.replies))
}

/// Resumes a transaction that was suspended by MIGRATE. `reply` is the reply to the MIGRATE
/// command.
pub(crate) fn resume(
    node: &mut Node,
    client: LinkId,
    mut progress: ExecProgress,
    reply: Reply,
    ctx: &mut Ctx<'_>,
) -> CommandOutcome {
    progress.push(node, ctx, reply);
    run(node, client, progress, ctx)
}

impl ExecProgress {
    fn push(&mut self, node: &mut Node, ctx: &mut Ctx<'_>, reply: Reply) {
        ctx.out.memory.transaction_replies += reply.footprint();
        if let Some(error) = reply.error() {
            node.server.stats.count_error(error);
        }
        self.replies.push(reply);
    }
}
