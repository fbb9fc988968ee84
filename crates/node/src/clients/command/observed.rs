//! Supports the audit of client traffic.

use crate::Node;
use crate::clients::command::spec_of;
use crate::effect::{Ctx, Effect, LinkId};

/// Returns the name of the command that `args` invokes, and its first key.
#[must_use]
pub fn name_and_key(args: &[Vec<u8>]) -> Option<(&'static str, Option<&[u8]>)> {
    let spec = spec_of(args)?;
    let has_keys = spec.may_have_keys() && spec.accepts_argc(args.len());
    let first = has_keys.then(|| spec.key_positions(args).next()).flatten();
    Some((spec.name, first.and_then(|at| args.get(at)).map(Vec::as_slice)))
}

/// Returns true while the node postpones the writes of its clients.
#[must_use]
pub fn pauses_writes(node: &Node) -> bool {
    node.clients.effective_pause().is_some()
}

/// Reports that the client's current command has changed the dataset. Call this after the command
/// has been propagated, so that the offset covers it.
#[cold]
pub(super) fn note_write(node: &Node, client: LinkId, ctx: &mut Ctx<'_>) {
    ctx.out.effects.push(Effect::Wrote { client, offset: node.replication.history.offset });
}
