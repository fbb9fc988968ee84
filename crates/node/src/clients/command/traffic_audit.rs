//! Supports the audit of client traffic.

use crate::Node;
use crate::clients::command::spec::{CommandFlags, CommandHandler};
use crate::clients::command::{script, spec_of};
use crate::effect::{Ctx, Effect, LinkId};
use sim_core::{Millis, Span};

/// Returns the name of the command that `args` invokes, and its first key.
#[must_use]
pub fn name_and_key(args: &[Vec<u8>]) -> Option<(&'static str, Option<&[u8]>)> {
    let spec = spec_of(args)?;
    if !spec.may_have_keys() || !spec.accepts_argc(args.len()) {
        return Some((spec.name, None));
    }
    let first_key = spec.key_positions(args).next().and_then(|position| args.get(position));
    Some((spec.name, first_key.map(Vec::as_slice)))
}

/// Returns the keys of a write command. Any other command has none.
#[must_use]
pub fn keys_of_write(args: &[Vec<u8>]) -> Vec<&[u8]> {
    let Some(spec) = spec_of(args) else { return Vec::new() };
    if !spec.flags.any(CommandFlags::WRITE)
        || !spec.may_have_keys()
        || !spec.accepts_argc(args.len())
    {
        return Vec::new();
    }
    spec.key_positions(args).filter_map(|at| args.get(at)).map(Vec::as_slice).collect()
}

/// Returns true for a write command, a script or EXEC.
#[must_use]
pub fn may_write(args: &[Vec<u8>]) -> bool {
    spec_of(args).is_some_and(|spec| {
        spec.flags.any(CommandFlags::WRITE)
            || spec.name == "exec"
            || script::is_script_command(spec)
    })
}

/// Returns true if the command waits for data when there is none.
#[must_use]
pub fn may_block(args: &[Vec<u8>]) -> bool {
    let Some(spec) = spec_of(args) else { return false };
    if matches!(spec.name, "xread" | "xreadgroup") {
        return args.iter().any(|word| word.eq_ignore_ascii_case(b"block"));
    }
    matches!(spec.handler, CommandHandler::Blocking(_)) && spec.categories.contains(&"blocking")
}

/// Returns true while the node postpones the writes of its clients.
#[must_use]
pub fn pauses_writes(node: &Node) -> bool {
    node.clients.effective_pause().is_some()
}

/// Returns the time until the next client pause or blocking command times out.
#[must_use]
pub fn next_client_timeout(node: &Node, now: Millis) -> Option<Span> {
    let (_, pause_end) = node.clients.pause_period();
    let blocks = node.clients.iter().filter_map(|(_, client)| client.block.as_ref()?.deadline());
    let next = blocks.chain([pause_end]).filter(|&deadline| deadline >= now).min()?;
    Some(Millis(next.0.saturating_sub(now.0)).span())
}

/// Returns true while the node takes part in an atomic slot migration.
#[must_use]
pub fn migrates_atomically(node: &Node) -> bool {
    !node.slot_migration.is_idle()
}

/// Returns true if a pause has postponed the command of a client, other than the node's master.
#[must_use]
pub fn has_postponed_command(node: &Node) -> bool {
    let master_link = node.replication.upstream.link();
    node.clients.paused_links().any(|link| Some(link) != master_link)
}

/// Reports that the client's current command has changed the dataset. Call this after the command
/// has been propagated, so that the offset covers it.
#[cold]
pub(super) fn note_write(node: &Node, client: LinkId, ctx: &mut Ctx<'_>) {
    ctx.out.effects.push(Effect::WriteApplied { client, offset: node.replication.history.offset });
}
