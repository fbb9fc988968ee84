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

impl CommandCall<'_, '_> {
    /// Lets this go to the replicas in place of the command.
    pub(crate) fn propagate_instead<W: AsRef<[u8]>>(&mut self, words: impl IntoIterator<Item = W>) {
        self.instead.push(args(words));
    }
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
    match instead.len() {
        0 => node.propagate_in(ctx, slot, Arc::clone(args)),
        1 => instead.into_iter().for_each(|args| node.propagate_in(ctx, slot, args)),
        _ => {
            let outer = begin(node);
            instead.into_iter().for_each(|args| node.propagate_in(ctx, slot, args));
            if outer == Transacting::No {
                end(node, ctx);
            }
        }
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
        if let Action::Answer(command) | Action::InCluster(command) = spec.action {
            // A write that failed at the master was not sent.
            let refusals = call.ctx.out.memory.refusals();
            let _ = call.admit().and_then(|()| command(&mut call));
            if ctx.out.memory.refusals() > refusals {
                return self.die_of_memory_budget(ctx, write.wire_bytes());
            }
        }
        // Clients that read here may have waited for that.
        blocking::serve(self, ctx);
    }
}
