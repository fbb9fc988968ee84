//! WAIT, CLIENT PAUSE and the unblocking of clients (§0.2, §8.5.3).

use crate::Node;
use crate::clients::client::{AwaitedAcks, Block, Pause};
use crate::clients::command::outcome::{AskingFlag, CommandOutcome, deliver_outcome};
use crate::clients::command::{
    CommandCall, CommandError, CommandFlags, ControlResult, Spec, catalog, client_state, process,
    script, transaction,
};
use crate::effect::admission::PauseReason;
use crate::effect::{Ctx, LinkId};
use sim_core::resp3::Reply;
use sim_core::{Millis, Rule, Since};
use sim_store::commands::blocking::{ListPop, SortedSetPop, StreamReadRequest, deadline_in_millis};
use sim_store::commands::error::is_keyword;

/// A command that propagates nothing no longer advances the offset that WAIT waits for.
pub(super) const AWAITS_OWN_WRITES: Since = Since::redis(7, 2);
/// The error for WAIT on a replica no longer refers to Redis 4.0.
const OMITS_REDIS_VERSION: Since = Since::valkey(8, 0);

impl Node {
    /// Returns true if a command received on `link` has to wait for a client pause to end. Only
    /// this node's replicas are exempt (§8.5.3).
    pub(crate) fn is_paused_for(&self, link: LinkId, flags: CommandFlags) -> bool {
        let is_held_back = match self.clients.effective_pause() {
            None => false,
            Some(Pause::Writes) => flags.any(CommandFlags::WRITE | CommandFlags::MAY_REPLICATE),
            Some(Pause::All) => true,
        };
        is_held_back && self.replication.replica(link).is_none()
    }
}

/// Returns true if a client's command has to wait for the end of a pause.
pub(super) fn is_paused(node: &Node, client: LinkId, spec: &Spec, args: &[Vec<u8>]) -> bool {
    if node.is_paused_for(client, pause_flags(node, spec, args)) {
        return true;
    }
    spec.name == "exec"
        && transaction::queued_commands(node, client)
            .any(|(spec, args)| node.is_paused_for(client, pause_flags(node, spec, args)))
}

/// Returns the flags that decide whether a write pause applies. Since Redis 7.0, subcommands and
/// scripts have their own.
pub(crate) fn pause_flags(node: &Node, spec: &Spec, args: &[Vec<u8>]) -> CommandFlags {
    let release = node.config.version.release();
    let writes = match spec.subcommand(args, release) {
        // With `replicate-setslot`, SETSLOT is replicated (§8.5.3).
        Some("cluster|setslot") => Some(node.config.version.has(Rule::ReplicateSetslot)),
        Some(_) => {
            catalog::recorded_command(release, spec, args).map(|info| info.has_flag("write"))
        }
        None => script::declared_flags(node, spec, args).map(|flags| !flags.no_writes),
    };
    match writes {
        Some(true) => CommandFlags::WRITE,
        Some(false) => CommandFlags::READONLY,
        None => spec.flags,
    }
}

/// Unblocks clients whose condition is met or whose timeout has expired, in the order they blocked.
pub(crate) fn unblock_ready(node: &mut Node, ctx: &mut Ctx<'_>) {
    // MIGRATE blocks the whole server.
    if node.clients.pending_migrate.is_some() {
        return;
    }

    let now = ctx.now.millis();
    let mut waiting = std::mem::take(&mut node.clients.blocked_order);
    for link in waiting.drain(..) {
        let Some(client) = node.clients.get(link) else {
            // A replication link has no client state.
            node.resume_replication_link(ctx, link);
            continue;
        };
        if let Some(block) = &client.block
            && !is_wait_over(node, block, now)
        {
            node.clients.blocked_order.push(link);
            continue;
        }

        client_state(node, link, ctx).last_seen = ctx.now.secs();
        // The client may already have been unblocked, for example by CLIENT UNBLOCK.
        if let Some(block) = node.clients.unblock(link) {
            complete_blocked_command(node, link, block, ctx);
        }
        process_pending(node, link, ctx);
    }
    // A client that follows each write with WAIT would otherwise allocate the list each time.
    if node.clients.blocked_order.is_empty() {
        node.clients.blocked_order = waiting;
    }
}

/// Returns true if a blocked client's condition is met or its timeout has expired.
#[inline]
fn is_wait_over(node: &Node, block: &Block, now: Millis) -> bool {
    match block {
        Block::Paused(_) => node.clients.effective_pause().is_none(),
        // Only SCRIPT KILL or a cancelled shutdown can unblock this client.
        Block::Script | Block::Shutdown => false,
        Block::Wait { deadline, offset, replicas }
        | Block::SetSlot(AwaitedAcks { deadline, offset, replicas }, _) => {
            node.count_acks(*offset) >= *replicas || has_timed_out(*deadline, now)
        }
        Block::WaitAof(awaited, is_local) => {
            node.is_aof_wait_over(awaited, *is_local) || has_timed_out(awaited.deadline, now)
        }
        Block::List(ListPop { deadline, .. })
        | Block::SortedSet(SortedSetPop { deadline, .. })
        | Block::Stream(StreamReadRequest { deadline, .. }) => has_timed_out(*deadline, now),
    }
}

fn has_timed_out(deadline: Option<Millis>, now: Millis) -> bool {
    deadline.is_some_and(|deadline| deadline < now)
}

/// Executes or replies to the command of a client whose wait is over.
fn complete_blocked_command(node: &mut Node, link: LinkId, block: Block, ctx: &mut Ctx<'_>) {
    match block {
        Block::Paused(args) => process(node, link, &args, ctx),
        Block::Wait { offset, .. } => {
            let replicas = node.count_acks(offset);
            end_wait(node, link, Reply::Int(replicas), ctx);
        }
        Block::WaitAof(awaited, needs_local_fsync) => {
            let reply = node.aof_wait_reply(&awaited, needs_local_fsync);
            end_wait(node, link, reply, ctx);
        }
        Block::SetSlot(awaited, args) => {
            if node.count_acks(awaited.offset) >= awaited.replicas {
                client_state(node, link, ctx).is_acknowledged = true;
                process(node, link, &args, ctx);
            } else {
                end_wait(node, link, CommandError::NO_REPLICAS.into(), ctx);
            }
        }
        // These commands have timed out without receiving data.
        Block::List(_) | Block::SortedSet(_) | Block::Stream(_) => {
            end_wait(node, link, Reply::NilArray, ctx);
        }
        Block::Script | Block::Shutdown => {}
    }
}

/// Unblocks a client and sends it `reply`.
pub(super) fn end_wait(node: &mut Node, link: LinkId, reply: Reply, ctx: &mut Ctx<'_>) {
    node.clients.unblock(link);
    deliver_outcome(node, link, CommandOutcome::Reply(reply), AskingFlag::Clear, ctx);
}

/// Executes the commands that a client sent while it was blocked, until it blocks again.
pub(crate) fn process_pending(node: &mut Node, link: LinkId, ctx: &mut Ctx<'_>) {
    while node.clients.pending_migrate.is_none()
        && let Some(client) = node.clients.get_mut(link)
        && client.block.is_none()
        && let Some(args) = client.pending.pop_front()
    {
        process(node, link, &args, ctx);
    }
}

/// Implements `WAIT replicas timeout`.
pub(crate) fn wait(call: &mut CommandCall<'_, '_>) -> ControlResult {
    if call.node.replication.master.is_some() {
        let since = if OMITS_REDIS_VERSION.is_in(call.release()) { "" } else { "since Redis 4.0 " };
        return Err(CommandError::err(format_args!(
            "WAIT cannot be used with replica instances. Please also note that {since}if a replica \
             is configured to be writable (which is not the default) writes to replicas are just \
             local and are not propagated."
        )));
    }
    let replicas = call.integer(1)?;
    let deadline = deadline_in_millis(call.arg(2), call.now())?;

    let offset = call.node.clients.get(call.client).map_or(0, |client| client.write_offset);
    let acknowledged = call.node.count_acks(offset);
    if acknowledged >= replicas || call.in_exec {
        return Ok(CommandOutcome::Reply(Reply::Int(acknowledged)));
    }
    call.node.replication.acks_wanted = true;
    Ok(CommandOutcome::blocked(Block::Wait { deadline, offset, replicas }))
}

/// Implements `CLIENT PAUSE timeout [WRITE|ALL]`.
pub(crate) fn pause(call: &mut CommandCall<'_, '_>) -> Result<Reply, CommandError> {
    let kind = match &call.args[3..] {
        [mode] if is_keyword(mode, "all") => Pause::All,
        [mode] if is_keyword(mode, "write") => Pause::Writes,
        [_] => return Err(CommandError::from_static("ERR CLIENT PAUSE mode must be WRITE or ALL")),
        _ => Pause::All,
    };
    let until = deadline_in_millis(call.arg(2), call.now())?.unwrap_or(Millis::NEVER);
    let now = call.now();
    call.node.clients.note_pause_start(now);
    call.node.clients.pause(until, kind, PauseReason::Command);
    Ok(Reply::ok())
}

#[cfg(test)]
mod tests {
    use crate::effect::{Input, LinkId};
    use crate::lab::{CLIENT, Lab, id};
    use sim_core::{Reply, Version, args};

    /// Returns the replies recorded for `client`.
    fn replies_to(lab: &Lab, client: LinkId) -> Vec<Reply> {
        let own = lab.replies.iter().filter(|(_, to, _)| *to == client);
        own.filter_map(|(.., reply)| reply.clone()).collect()
    }

    fn send(lab: &mut Lab, node: usize, client: LinkId, words: &str) {
        lab.input(node, Input::Command(client, args(words.split(' ')).into()));
    }

    fn formed() -> Lab {
        let mut lab = Lab::formed(3, 3, 5_000);
        lab.run(3_000);
        lab
    }

    #[test]
    fn asking_survives_a_pause_11_11() {
        let mut lab = formed();
        lab.ask(1, &format!("CLUSTER SETSLOT 3300 IMPORTING {}", id(0)));
        lab.ask(1, "CLIENT PAUSE 1000 WRITE");
        lab.replies.clear();
        send(&mut lab, 1, CLIENT, "ASKING");
        send(&mut lab, 1, CLIENT, "SET {b} v");
        assert_eq!(replies_to(&lab, CLIENT), [Reply::ok()], "SET is paused");
        lab.run(1_500);
        assert_eq!(replies_to(&lab, CLIENT), [Reply::ok(), Reply::ok()]);
        send(&mut lab, 1, CLIENT, "SET {b} v");
        let moved = Reply::Error("MOVED 3300 10.0.0.1:7000".to_owned());
        assert_eq!(replies_to(&lab, CLIENT)[2], moved, "ASKING applies to one command only");
    }

    #[test]
    fn write_pause_blocks_replicated_setslot_8_5_3() {
        for (name, waits) in [("redis-8.10", false), ("valkey-8.1", true), ("valkey-9.1", true)] {
            let mut lab = formed();
            lab.set_version(Version::named(name).unwrap());
            lab.ask(1, "CLIENT PAUSE 1000 WRITE");
            lab.replies.clear();
            send(&mut lab, 1, CLIENT, "CLUSTER SETSLOT 3300 STABLE");
            assert_eq!(replies_to(&lab, CLIENT).is_empty(), waits, "{name}");
            lab.run(1_500);
            assert_eq!(replies_to(&lab, CLIENT), [Reply::ok()]);
        }
    }

    #[test]
    fn reply_skip_applies_to_a_blocked_command_8_5_3() {
        let mut lab = formed();
        lab.ask(0, "CLIENT PAUSE 1000 WRITE");
        lab.replies.clear();
        send(&mut lab, 0, CLIENT, "CLIENT REPLY SKIP");
        send(&mut lab, 0, CLIENT, "SET {b} v");
        lab.run(1_500);
        send(&mut lab, 0, CLIENT, "CLIENT REPLY SKIP");
        send(&mut lab, 0, CLIENT, "WAIT 2 100");
        lab.run(500);
        assert_eq!(replies_to(&lab, CLIENT), []);
        send(&mut lab, 0, CLIENT, "GET {b}");
        assert_eq!(replies_to(&lab, CLIENT), [Reply::bulk("v")]);
    }

    #[test]
    fn pipelined_commands_run_after_client_unblock() {
        let other = LinkId(1_000_005);
        let mut lab = formed();
        let Reply::Int(number) = lab.ask(0, "CLIENT ID") else { panic!("expected an integer") };
        lab.replies.clear();
        send(&mut lab, 0, CLIENT, "WAIT 2 0");
        send(&mut lab, 0, CLIENT, "PING");
        send(&mut lab, 0, other, &format!("CLIENT UNBLOCK {number}"));
        lab.run(200);
        assert_eq!(replies_to(&lab, other), [Reply::Int(1)]);
        assert_eq!(replies_to(&lab, CLIENT), [Reply::Int(0), Reply::Status("PONG".to_owned())]);
    }

    #[test]
    fn cluster_state_updates_before_paused_commands_run_0_2() {
        let mut lab = formed();
        lab.ask(0, "CLIENT PAUSE 100000 WRITE");
        let other = LinkId(1_000_005);
        lab.replies.clear();
        send(&mut lab, 0, other, "SET {b} v");
        for words in ["MULTI", "CLIENT UNPAUSE", "CLUSTER DELSLOTS 1", "EXEC"] {
            send(&mut lab, 0, CLIENT, words);
        }
        // The slot is deleted and the cluster state is updated before the paused SET runs, all in
        // the same event loop iteration.
        let down = Reply::Error("CLUSTERDOWN The cluster is down".to_owned());
        assert_eq!(replies_to(&lab, other), [down]);
    }
}
