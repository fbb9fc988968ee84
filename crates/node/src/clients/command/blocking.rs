//! Serving and redirecting clients that are blocked on keys.
//!
//! Blocked clients are served in FIFO order right after the command that adds data, and each pop is
//! replicated as a separate command. If the key's slot moves or the cluster goes down, the cron
//! unblocks the client with an error within about a second (§11.13).

use crate::Node;
use crate::clients::client::Block;
use crate::clients::command::wait::end_wait;
use crate::clients::command::{
    CommandCall, CommandError, CommandFlags, Spec, acl, lookup, propagate, tracking,
};
use crate::clients::redirect;
use crate::effect::{Ctx, LinkId};
use sim_store::commands::blocking::StreamReadRequest;
use sim_store::commands::{list_pop, sorted_set, stream};
use sim_store::keys::{Keyspace, Value};

/// The minimum number of clients visited per cron tick.
const MIN_CLIENTS_PER_TICK: usize = 5;

/// Serves clients blocked on keys that the last command modified.
#[inline]
pub(crate) fn serve(node: &mut Node, ctx: &mut Ctx<'_>) {
    if !node.clients.ready_keys.is_empty() {
        serve_all(node, ctx);
    }
}

fn serve_all(node: &mut Node, ctx: &mut Ctx<'_>) {
    while !node.clients.ready_keys.is_empty() {
        for key in std::mem::take(&mut node.clients.ready_keys) {
            for client in node.clients.blocked_on(&key) {
                // Keys are ready by name, so this is a no-op for a client in another database.
                let database = node.clients.get(client).map_or(0, |state| state.database);
                let selected = node.select_database(database);
                let outer = node.clients.tracked_keys.writer.replace(client);
                serve_one(node, client, &key, ctx);
                node.clients.tracked_keys.writer = outer;
                node.send_invalidations(ctx);
                node.select_database(selected);
            }
        }
    }
}

/// Serves the blocked XREADGROUP commands that depend on time: their stream has expired, or an entry
/// has become idle enough for their CLAIM option.
#[inline]
pub(super) fn serve_group_consumers(node: &mut Node, ctx: &mut Ctx<'_>) {
    // Serving a reader is a write, which has to wait for the end of a pause.
    if !node.clients.any_blocked_on_keys() || node.clients.effective_pause().is_some() {
        return;
    }

    let now = ctx.now.millis();
    let release = node.config.version.release();
    node.signal_group_consumers(|keys, request, index| {
        keys.get(&request.keys[index]).is_none()
            || stream::is_claim_due(keys, request, index, now, release)
    });
    serve(node, ctx);
}

impl Node {
    /// Marks a stream that an XREADGROUP is blocked on as ready if `should_wake` returns true for
    /// it, or if its database is gone. `should_wake` receives the stream's index among the
    /// request's keys.
    pub(crate) fn signal_group_consumers(
        &mut self,
        should_wake: impl Fn(&Keyspace, &StreamReadRequest, usize) -> bool,
    ) {
        let mut ready = Vec::new();
        for (_, client) in self.clients.iter() {
            let Some(Block::Stream(request)) = &client.block else { continue };
            if request.group.is_none() {
                continue;
            }

            let database = self.keys.database(client.database);
            for (index, key) in request.keys.iter().enumerate() {
                if database.is_none_or(|database| should_wake(database, request, index)) {
                    ready.push(key.clone());
                }
            }
        }

        for key in &ready {
            self.clients.signal_ready(key);
        }
    }
}

/// Repeats the checks of a blocked command whose key is ready. The user may have lost a permission,
/// or the key may have been migrated.
fn recheck_command(
    node: &mut Node,
    client: LinkId,
    spec: &'static Spec,
    ctx: &mut Ctx<'_>,
) -> Result<(), CommandError> {
    let Some(state) = node.clients.get(client) else { return Ok(()) };
    let Some(args) = state.blocked_command.clone() else { return Ok(()) };
    let flags = state.flags();

    acl::check(node, client, spec, &args, ctx)?;
    redirect::check(node, client, flags, spec, &args, ctx)
        .map_err(|redirect| redirect.error(node, ctx))?;
    if spec.flags.any(CommandFlags::READONLY) {
        tracking::note_reads(node, client, spec, &args);
    }
    Ok(())
}

/// Returns true if a key with this value, or its absence, wakes a blocked client.
fn unblocks_client(block: &Block, value: Option<&Value>) -> bool {
    matches!(
        (block, value),
        (Block::List(_), Some(Value::List(_)))
            | (Block::SortedSet(_), Some(Value::SortedSet(_)))
            | (Block::Stream(_), Some(Value::Stream(_)))
            | (Block::Stream(StreamReadRequest { group: Some(_), .. }), _)
    )
}

/// Resumes the command of a blocked client, if `key` now has data for it.
fn serve_one(node: &mut Node, client: LinkId, key: &[u8], ctx: &mut Ctx<'_>) {
    let Some(state) = node.clients.get(client) else { return };
    let Some(block) = state.block.clone() else { return };
    let Some(spec) = lookup::find(state.registration.last_command.as_bytes()) else { return };

    // Some releases execute the whole command again, including its ACL and routing checks.
    let is_retried = stream::RETRIES_WHOLE_COMMAND.is_in(node.config.version.release())
        && unblocks_client(&block, node.keys.get(key).map(|entry| &entry.value));
    if is_retried && let Err(error) = recheck_command(node, client, spec, ctx) {
        end_wait(node, client, error.into(), ctx);
        return;
    }

    let mut call = CommandCall {
        node,
        ctx,
        client,
        args: &[],
        spec,
        slot: None,
        in_exec: false,
        rewritten: Vec::new(),
    };
    // `Ok(None)` means that there is nothing to serve, so the client stays blocked.
    let served = match &block {
        Block::List(popping) => list_pop::serve(&mut call.db(), key, popping),
        Block::SortedSet(popping) => Ok(sorted_set::serve(&mut call.db(), key, popping)),
        Block::Stream(reading) => Ok(stream::serve(&mut call.db(), key, reading)),
        Block::Paused(_)
        | Block::Wait { .. }
        | Block::WaitAof(..)
        | Block::SetSlot(..)
        | Block::Shutdown
        | Block::Script => return,
    };

    let writes = call.rewritten;
    match served {
        Ok(None) if writes.is_empty() => {}
        // A reader that keeps waiting may have recreated its consumer.
        Ok(None) => propagate::propagate_atomically(node, ctx, None, writes),
        Ok(Some(reply)) => {
            let is_write = !writes.is_empty();
            let has_write_observer = ctx.out.wants_writes;
            propagate::propagate_atomically(node, ctx, None, writes);
            if is_write && has_write_observer {
                super::traffic_audit::note_write(node, client, ctx);
            }
            node.count_slot_wait(client, key, &reply);
            end_wait(node, client, reply, ctx);
        }
        Err(error) => end_wait(node, client, error.into(), ctx),
    }
}

/// Redirects blocked clients whose key is no longer served by this node. Like `clientsCron`, this
/// function checks only some of the clients on each tick (§11.13).
pub(super) fn redirect(node: &mut Node, ctx: &mut Ctx<'_>) {
    if !node.clients.any_blocked_on_keys() {
        return;
    }
    let batch = next_cron_batch(node);
    redirect_blocked_clients(node, ctx, batch);
}

/// Redirects those of `clients` that are blocked on a key that this node no longer serves.
pub(crate) fn redirect_blocked_clients(node: &mut Node, ctx: &mut Ctx<'_>, clients: Vec<LinkId>) {
    for client in clients {
        let Some(state) = node.clients.get(client) else { continue };
        let Some(block) = &state.block else { continue };
        let Some(key) = block.keys().first() else { continue };
        let reads = state.readonly && matches!(block, Block::Stream(_));
        if let Some(redirect) = redirect::redirect_for_blocked_client(node, key, reads) {
            let error = redirect.error(node, ctx);
            end_wait(node, client, error.into(), ctx);
        }
    }
}

/// Returns the clients to check on this tick, newest first. Each client is checked about once per
/// second.
fn next_cron_batch(node: &mut Node) -> Vec<LinkId> {
    let mut clients: Vec<(u64, LinkId)> =
        node.clients.iter().map(|(link, client)| (client.registration.id, link)).collect();
    clients.sort_unstable();
    clients.reverse();

    // Continue after the last client of the previous batch, wrapping around at the end.
    let start = clients.iter().position(|(id, _)| *id < node.clients.cron_cursor).unwrap_or(0);
    clients.rotate_left(start);
    let per_tick = clients.len() / node.config.hz.max(1) as usize;
    clients.truncate(per_tick.max(MIN_CLIENTS_PER_TICK));

    node.clients.cron_cursor = clients.last().map_or(0, |(id, _)| *id);
    clients.into_iter().map(|(_, link)| link).collect()
}

#[cfg(test)]
mod tests {
    use crate::effect::{Input, LinkId};
    use crate::lab::{CLIENT, Lab, id};
    use sim_core::{Reply, args};

    const FIRST: LinkId = LinkId(2_000_001);
    const SECOND: LinkId = LinkId(2_000_003);

    /// Returns a cluster with three masters and one replica. Node 0 owns `{b}` (slot 3300) and is
    /// the master of the replica.
    fn formed() -> Lab {
        let mut lab = Lab::formed(3, 1, 5_000);
        lab.run(3_000);
        lab.replies.clear();
        lab
    }

    fn send(lab: &mut Lab, client: LinkId, command: &str) {
        lab.input(0, Input::Command(client, args(command.split(' ')).into()));
    }

    fn replies_to(lab: &Lab, client: LinkId) -> Vec<Reply> {
        let own = lab.replies.iter().filter(|(node, to, _)| (*node, *to) == (0, client));
        own.filter_map(|(.., reply)| reply.clone()).collect()
    }

    fn pair(key: &str, element: &str) -> Reply {
        Reply::Array(vec![Reply::bulk(key), Reply::bulk(element)])
    }

    fn same_keys(lab: &mut Lab) -> bool {
        lab.run(200);
        let keys = lab.node(0).keys.clone();
        keys == lab.node(3).keys
    }

    #[test]
    fn blocked_clients_are_served_in_fifo_order() {
        let mut lab = formed();
        send(&mut lab, FIRST, "BLPOP {b}1 {b}2 0");
        send(&mut lab, SECOND, "BRPOP {b}2 0");
        send(&mut lab, SECOND, "PING");
        assert_eq!(replies_to(&lab, FIRST), []);
        let info = lab.ask(0, "INFO clients");
        assert!(info.text().unwrap().contains("blocked_clients:2\r\n"));
        lab.replies.clear();
        send(&mut lab, CLIENT, "RPUSH {b}2 x y z");
        assert_eq!(
            replies_to(&lab, CLIENT),
            [Reply::Int(3)],
            "RPUSH reports the length before any pop"
        );
        assert_eq!(replies_to(&lab, FIRST), [pair("{b}2", "x")]);
        let pong = Reply::Status("PONG".to_owned());
        assert_eq!(replies_to(&lab, SECOND), [pair("{b}2", "z"), pong]);
        assert_eq!(lab.ask(0, "LRANGE {b}2 0 -1"), Reply::Array(vec![Reply::bulk("y")]));
        assert!(same_keys(&mut lab), "the pops are replicated");
    }

    #[test]
    fn non_empty_list_does_not_block() {
        let mut lab = formed();
        lab.ask(0, "RPUSH {b} x y");
        assert_eq!(lab.ask(0, "BRPOP {b}other {b} 0"), pair("{b}", "y"));
        assert_eq!(lab.ask(0, "BLPOP {b} 0"), pair("{b}", "x"));
        assert_eq!(lab.ask(0, "EXISTS {b}"), Reply::Int(0));
        lab.ask(0, "RPUSH {b} x");
        assert_eq!(lab.ask(0, "BLMOVE {b} {b}to LEFT RIGHT 0"), Reply::bulk("x"));
        assert_eq!(lab.ask(0, "BRPOPLPUSH {b}to {b} 0"), Reply::bulk("x"));
        assert!(same_keys(&mut lab));
    }

    #[test]
    fn moved_element_unblocks_next_client() {
        let mut lab = formed();
        send(&mut lab, FIRST, "BRPOPLPUSH {b}1 {b}2 0");
        send(&mut lab, SECOND, "BLMOVE {b}2 {b}3 LEFT LEFT 0");
        send(&mut lab, CLIENT, "RPUSH {b}1 x");
        assert_eq!(replies_to(&lab, FIRST), [Reply::bulk("x")]);
        assert_eq!(replies_to(&lab, SECOND), [Reply::bulk("x")]);
        assert_eq!(lab.ask(0, "KEYS *"), Reply::Array(vec![Reply::bulk("{b}3")]));
        assert!(same_keys(&mut lab));
    }

    #[test]
    fn move_to_wrong_type_fails_and_keeps_element() {
        let mut lab = formed();
        lab.ask(0, "SET {b}2 v");
        lab.replies.clear();
        send(&mut lab, FIRST, "BRPOPLPUSH {b}1 {b}2 0");
        send(&mut lab, CLIENT, "RPUSH {b}1 x");
        assert!(replies_to(&lab, FIRST)[0].error().unwrap().starts_with("WRONGTYPE"));
        assert_eq!(lab.ask(0, "LLEN {b}1"), Reply::Int(1));
        assert!(same_keys(&mut lab));
    }

    #[test]
    fn block_ends_on_timeout_or_client_unblock() {
        let mut lab = formed();
        send(&mut lab, FIRST, "BLPOP {b} 0.5");
        lab.run(480);
        assert_eq!(replies_to(&lab, FIRST), []);
        lab.run(130);
        assert_eq!(replies_to(&lab, FIRST), [Reply::NilArray]);
        lab.replies.clear();
        send(&mut lab, FIRST, "CLIENT ID");
        let [Reply::Int(number)] = replies_to(&lab, FIRST)[..] else {
            panic!("expected an integer reply")
        };
        lab.replies.clear();
        send(&mut lab, FIRST, "BLPOP {b} 0");
        assert_eq!(lab.ask(0, &format!("CLIENT UNBLOCK {number}")), Reply::Int(1));
        assert_eq!(lab.replies[0].2, Some(Reply::NilArray));
        lab.ask(0, "RPUSH {b} x");
        assert_eq!(lab.ask(0, "LLEN {b}"), Reply::Int(1), "no client is still blocked");
    }

    #[test]
    fn transaction_never_blocks_and_serves_others_after_exec() {
        let mut lab = formed();
        send(&mut lab, FIRST, "BLPOP {b} 0");
        for words in ["MULTI", "RPUSH {b} x", "BLPOP {b} 0", "BLPOP {b} 0", "RPUSH {b} y"] {
            lab.ask(0, words);
        }
        let results = vec![Reply::Int(1), pair("{b}", "x"), Reply::NilArray, Reply::Int(1)];
        lab.replies.clear();
        send(&mut lab, CLIENT, "EXEC");
        assert_eq!(replies_to(&lab, CLIENT), [Reply::Array(results)]);
        assert_eq!(replies_to(&lab, FIRST), [pair("{b}", "y")]);
        assert!(same_keys(&mut lab));
    }

    #[test]
    fn blocked_client_is_redirected_when_slot_moves_11_13() {
        let mut lab = formed();
        send(&mut lab, FIRST, "BLPOP {b} 0");
        lab.ask(0, &format!("CLUSTER SETSLOT 3300 NODE {}", id(1)));
        lab.replies.clear();
        lab.run(1_100);
        assert_eq!(replies_to(&lab, FIRST), [Reply::Error("MOVED 3300 10.0.0.2:7000".to_owned())]);
        send(&mut lab, FIRST, "CLUSTER COUNTKEYSINSLOT 3300");
        assert_eq!(replies_to(&lab, FIRST)[1], Reply::Int(0), "the client is no longer blocked");
    }

    #[test]
    fn blocked_client_gets_clusterdown_11_13() {
        let mut lab = formed();
        lab.ask(0, "CONFIG SET cluster-require-full-coverage no");
        send(&mut lab, FIRST, "BLPOP {b} 0");
        lab.ask(0, "CLUSTER DELSLOTS 3300");
        lab.replies.clear();
        lab.run(1_100);
        let unserved = Reply::Error("CLUSTERDOWN Hash slot not served".to_owned());
        assert_eq!(replies_to(&lab, FIRST), [unserved]);
        let mut lab = formed();
        send(&mut lab, FIRST, "BLPOP {b} 0");
        lab.ask(0, "CLUSTER DELSLOTS 1");
        lab.replies.clear();
        lab.run(1_100);
        assert_eq!(
            replies_to(&lab, FIRST),
            [Reply::Error("CLUSTERDOWN The cluster is down".to_owned())]
        );
    }

    #[test]
    fn cron_visits_each_client_once_per_second_11_13() {
        let mut lab = formed();
        let clients: Vec<LinkId> = (0..60).map(|number| LinkId(3_000_001 + 2 * number)).collect();
        for client in &clients {
            send(&mut lab, *client, "BLPOP {b} 0");
        }
        lab.ask(0, &format!("CLUSTER SETSLOT 3300 NODE {}", id(1)));
        lab.replies.clear();
        let served =
            |lab: &Lab| clients.iter().filter(|it| !replies_to(lab, **it).is_empty()).count();
        lab.run(500);
        let half = served(&lab);
        assert!((20..=40).contains(&half), "{half}");
        lab.run(700);
        assert_eq!(served(&lab), 60);
    }

    #[test]
    fn invalid_blocking_arguments_are_rejected() {
        let mut lab = formed();
        for (words, error) in [
            ("BLPOP {b} x", "ERR timeout is not a float or out of range"),
            ("BLPOP {b} -1", "ERR timeout is negative"),
            ("BLMOVE {b} {b} UP LEFT 0", "ERR syntax error"),
        ] {
            assert_eq!(lab.ask(0, words), Reply::Error(error.to_owned()));
        }
        lab.ask(0, "SET {b} v");
        assert!(lab.ask(0, "BLPOP {b} 0").error().unwrap().starts_with("WRONGTYPE"));
    }
}
