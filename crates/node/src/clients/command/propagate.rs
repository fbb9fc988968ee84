//! What writes leave in the replication stream (A.3).
//!
//! A command that changed something goes to the replicas as it was sent, unless its effect depends on
//! chance or on this node's view: then something goes that has the same effect everywhere. What a
//! transaction changed goes between MULTI and EXEC.

use std::sync::Arc;

use crate::Node;
use crate::clients::command::spec::Action;
use crate::clients::command::{CommandCall, Spec, blocking};
use crate::effect::{Ctx, LinkId};
use crate::wire::replication::Write;
use sim_store::resp::{Args, args};
use sim_store::resp3::Reply;
use sim_store::slot::Slot;

/// Whether what is propagated belongs to a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Transacting {
    /// It does not.
    #[default]
    No,
    /// It does, and nothing was changed yet.
    Begun,
    /// It does, and MULTI is in the stream.
    Announced,
}

/// A command has changed something.
pub(super) fn changed(
    node: &mut Node,
    ctx: &mut Ctx<'_>,
    slot: Option<Slot>,
    args: &Arc<Args>,
    instead: Vec<Args>,
) {
    if !node.records_writes() || node.clients.scripts.is_unreplicated {
        return;
    }
    match instead.is_empty() {
        true => node.propagate_in(ctx, slot, Arc::clone(args)),
        false => atomically(node, ctx, slot, instead),
    }
}

/// Propagates commands, as a transaction if there are several.
pub(super) fn atomically(
    node: &mut Node,
    ctx: &mut Ctx<'_>,
    slot: Option<Slot>,
    commands: Vec<Args>,
) {
    let outer = (commands.len() > 1).then(|| begin(node));
    commands.into_iter().for_each(|args| node.propagate_in(ctx, slot, args));
    if outer == Some(Transacting::No) {
        end(node, ctx);
    }
}

/// What follows belongs to a transaction. Returns whether it did so before.
pub(super) fn begin(node: &mut Node) -> Transacting {
    let before = node.replication.transacting;
    if before == Transacting::No {
        node.replication.transacting = Transacting::Begun;
    }
    before
}

/// A transaction is over.
pub(super) fn end(node: &mut Node, ctx: &mut Ctx<'_>) {
    if std::mem::take(&mut node.replication.transacting) == Transacting::Announced {
        node.propagate(ctx, args(["EXEC"]));
    }
}

impl Node {
    /// Carries out a write of my master: without any of the checks that a client's command has to
    /// pass, and without an answer.
    pub(crate) fn apply_from_master(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        spec: &'static Spec,
        write: &Write,
    ) {
        let mut call = CommandCall {
            node: self,
            ctx,
            client: link,
            args: write.args(),
            spec,
            slot: write.slot(),
            in_exec: false,
            instead: Vec::new(),
        };
        if matches!(spec.action, Action::Data(_) | Action::Answer(_) | Action::InCluster(_)) {
            // A write that failed at the master was not sent.
            let refusals = call.ctx.out.memory.refusals();
            let _ = call.admit().and_then(|()| match spec.action {
                Action::Data(command) => command(&mut call.db()),
                Action::Answer(command) | Action::InCluster(command) => command(&mut call),
                _ => Ok(Reply::Nil),
            });
            if ctx.out.memory.refusals() > refusals {
                return self.die_of_memory_budget(ctx, write.wire_bytes());
            }
        }
        // Clients that read here may have waited for that.
        blocking::serve(self, ctx);
    }
}
