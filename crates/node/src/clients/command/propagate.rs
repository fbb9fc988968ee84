//! Propagation of writes to the replication stream (A.3).
//!
//! A write is normally replicated verbatim. If its effect is random or depends on local state, it
//! is rewritten to a deterministic equivalent. The writes of a transaction are wrapped in MULTI and
//! EXEC.

use std::sync::Arc;

use crate::Node;
use crate::clients::command::spec::CommandHandler;
use crate::clients::command::{CommandCall, CommandError, Spec, blocking};
use crate::effect::{Ctx, LinkId};
use crate::wire::replication::Write;
use sim_core::resp3::Reply;
use sim_core::{Args, Slot, args};
use sim_store::commands::CommandResult;

/// Tracks whether propagated commands need to be wrapped in MULTI and EXEC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum MultiState {
    /// Not in a transaction.
    #[default]
    Outside,
    /// In a transaction that has not written anything yet.
    Begun,
    /// In a transaction whose MULTI has already been propagated.
    Propagated,
}

/// Propagates a command that modified the dataset, or its rewritten form if there is one.
pub(super) fn propagate_write(
    node: &mut Node,
    ctx: &mut Ctx<'_>,
    slot: Option<Slot>,
    args: &Arc<Args>,
    rewritten: Vec<Args>,
) {
    if !node.must_propagate() || node.clients.scripts.is_unreplicated {
        return;
    }
    if rewritten.is_empty() {
        node.propagate_in(ctx, slot, Arc::clone(args));
    } else {
        propagate_atomically(node, ctx, slot, rewritten);
    }
}

/// Propagates a list of commands. Two or more commands are wrapped in a transaction.
pub(super) fn propagate_atomically(
    node: &mut Node,
    ctx: &mut Ctx<'_>,
    slot: Option<Slot>,
    commands: Vec<Args>,
) {
    let opens_transaction =
        commands.len() > 1 && node.replication.multi_state == MultiState::Outside;
    if opens_transaction {
        begin_multi(node);
    }
    for command in commands {
        node.propagate_in(ctx, slot, command);
    }
    if opens_transaction {
        end(node, ctx);
    }
}

/// Starts wrapping propagated commands in a transaction. Returns the previous state.
pub(super) fn begin_multi(node: &mut Node) -> MultiState {
    let before = node.replication.multi_state;
    if before == MultiState::Outside {
        node.replication.multi_state = MultiState::Begun;
    }
    before
}

/// Ends the transaction, propagating EXEC if MULTI was propagated.
pub(super) fn end(node: &mut Node, ctx: &mut Ctx<'_>) {
    if std::mem::take(&mut node.replication.multi_state) == MultiState::Propagated {
        node.propagate(ctx, args(["EXEC"]));
    }
}

/// Reserves memory for a command from the master and runs its handler.
#[inline(always)]
fn run_replicated(call: &mut CommandCall<'_, '_>) -> CommandResult {
    call.admit()?;
    match call.spec.handler {
        CommandHandler::Data(handler) => handler(&mut call.db()),
        CommandHandler::Immediate(handler) | CommandHandler::ClusterOnly(handler) => handler(call),
        _ => Ok(Reply::Nil),
    }
}

impl Node {
    /// Applies a write from the master, skipping the usual client checks. Returns the error if the
    /// command fails.
    pub(crate) fn apply_from_master(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        spec: &'static Spec,
        write: &Write,
    ) -> Option<CommandError> {
        let previous_database = self.select_database(write.database());
        let mut call = CommandCall {
            node: self,
            ctx,
            client: link,
            args: write.args(),
            spec,
            slot: write.slot(),
            in_exec: false,
            rewritten: Vec::new(),
        };

        let mut error = None;
        if matches!(
            spec.handler,
            CommandHandler::Data(_) | CommandHandler::Immediate(_) | CommandHandler::ClusterOnly(_)
        ) {
            let refusals_before = call.ctx.out.memory.refusals();
            error = run_replicated(&mut call).err();

            // A replica cannot skip a write, so exceeding the memory budget is fatal.
            if ctx.out.memory.refusals() > refusals_before {
                self.crash_over_budget(ctx, write.wire_bytes());
                return None;
            }
        }
        self.select_database(previous_database);

        // The write may unblock clients that are reading from this replica.
        blocking::serve(self, ctx);
        error
    }
}
