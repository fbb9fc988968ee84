//! Decides whether this node serves a command's keys or redirects the client, like `getNodeByQuery`
//! (§11).
//!
//! The decision uses only the local view of slot ownership. If that view is stale, the client is
//! sent to the wrong node, as in Redis.

use std::sync::Arc;

use crate::Node;
use crate::clients::client::ClientFlags;
use crate::clients::command::{
    CommandError, CommandFlags, Spec, is_shard_channel_command, script_declares_writes, transaction,
};
use crate::clients::endpoint::EndpointKind;
use crate::effect::{Ctx, LinkId};
use crate::table::PeerIx;
use sim_core::{Args, Rule, Since, Slot};
use sim_store::commands::error::parse_database;
use sim_store::keys::Key;

/// Before Redis 7.0, checking whether a key of an open slot is present counts as a read: it expires
/// the key, and reports a hit or a miss.
const CHECK_HAS_NO_SIDE_EFFECTS: Since = Since::redis(7, 0);

/// The releases that queue a command in a transaction even if its keys have left a migrating slot.
const CHECKS_KEYS_ONLY_AT_EXEC: Since = Since::valkey(9, 0);
/// The releases that drop the queue of an aborted transaction, so its EXEC is never redirected.
const ABORT_PRECEDES_ROUTING: Since = Since::valkey(8, 0);
/// The releases that route an EXEC like a shard channel command if its transaction contains one.
const EXEC_ROUTES_SHARD_CHANNELS: Since = Since::redis(7, 2);
/// The releases that route SUNSUBSCRIBE like a read of keys, so that a replica redirects it.
const UNSUBSCRIBE_READS_KEYS: Since = Since::redis_only(8, 0);
/// The releases that accept SUNSUBSCRIBE for any channel on any node.
const UNSUBSCRIBE_IS_LOCAL: Since = Since::redis_only(8, 4);

/// The reason this node cannot serve a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Redirect {
    /// The keys hash to different slots.
    CrossSlot,
    /// The slot is being migrated, and only some of the keys are on this node.
    TryAgain,
    /// This node has regained the slot but is still deleting the old keys in it.
    Trimming,
    /// The slot has no owner.
    NotServed,
    Down,
    /// The cluster is down and only allows reads.
    DownForWrites,
    /// Another node owns the slot.
    Moved(Slot, PeerIx),
    /// The slot is migrating, and a key is missing from this node.
    Ask(Slot, PeerIx),
}

type QueuedCommand = (&'static Spec, Arc<Args>);

/// The command that is being routed.
#[derive(Clone, Copy)]
struct RoutedCommand<'a> {
    spec: &'a Spec,
    args: &'a [Vec<u8>],
    /// The commands of the transaction, if the command is EXEC.
    queue: &'a [QueuedCommand],
}

/// A summary of a command's keys, used to decide on a redirect.
#[derive(Debug, Default)]
struct KeySummary<'a> {
    /// True if the client has sent READONLY.
    readonly: bool,
    /// True if a command takes shard channels in place of keys.
    has_channels: bool,
    first: &'a [u8],
    /// The first key's slot and the node that owns that slot.
    target: Option<(Slot, PeerIx)>,
    migrating: Option<PeerIx>,
    importing: bool,
    has_multiple_keys: bool,
    has_missing_key: bool,
    /// True if at least one key exists locally. Only computed for a migrating or importing slot.
    has_present_key: bool,
}

impl KeySummary<'_> {
    /// Returns true if the slot is being migrated or imported.
    #[inline]
    fn is_slot_open(&self) -> bool {
        self.migrating.is_some() || self.importing
    }

    /// Looks up the owner and the migration state of the first key's slot, and returns the owner.
    #[inline]
    fn set_slot(&mut self, node: &Node, slot: Slot) -> Result<PeerIx, Redirect> {
        let bus = &node.bus;
        let owner = bus.slots.owner(slot).ok_or(Redirect::NotServed)?;
        self.target = Some((slot, owner));

        // Only Valkey replicas have open slots. They apply them to READONLY clients.
        if self.readonly || bus.is_master() {
            if owner == bus.myself || Some(owner) == bus.my_master() {
                self.migrating = bus.slots.migrating.get(&slot).copied();
            }
            self.importing = self.migrating.is_none() && bus.slots.importing.contains_key(&slot);
        }
        Ok(owner)
    }
}

impl Redirect {
    /// Returns the error reply for this redirect (§11.2-§11.8).
    pub(crate) fn error(self, node: &Node, ctx: &Ctx<'_>) -> CommandError {
        let fixed = match self {
            Redirect::CrossSlot => "CROSSSLOT Keys in request don't hash to the same slot",
            Redirect::TryAgain => "TRYAGAIN Multiple keys request during rehashing of slot",
            Redirect::Trimming => "TRYAGAIN Slot is being trimmed",
            Redirect::NotServed => "CLUSTERDOWN Hash slot not served",
            Redirect::Down => "CLUSTERDOWN The cluster is down",
            Redirect::DownForWrites => {
                "CLUSTERDOWN The cluster is down and only accepts read commands"
            }
            Redirect::Moved(slot, to) => {
                return CommandError::with_code(format_redirect("MOVED", slot, to, node, ctx));
            }
            Redirect::Ask(slot, to) => {
                return CommandError::with_code(format_redirect("ASK", slot, to, node, ctx));
            }
        };
        CommandError::from_static(fixed)
    }
}

fn format_redirect(code: &str, slot: Slot, to: PeerIx, node: &Node, ctx: &Ctx<'_>) -> String {
    let port = ctx.ids.endpoint(node.bus.table.endpoint(to)).port;
    let name = EndpointKind::preferred(&node.config).name(node, ctx, to);
    format!("{code} {slot} {name}:{port}")
}

/// Checks that this node serves the keys of a command, or of the whole transaction for EXEC.
/// Returns their slot, or `None` if the command needs no routing (§11.2).
pub(crate) fn check(
    node: &mut Node,
    client: LinkId,
    flags: ClientFlags,
    spec: &'static Spec,
    args: &[Vec<u8>],
    ctx: &mut Ctx<'_>,
) -> Result<Option<Slot>, Redirect> {
    if !node.in_cluster_mode() {
        return Ok(None);
    }

    let mut queue = Vec::new();
    let mut keys = KeySummary { readonly: flags.readonly, ..KeySummary::default() };
    if spec.name == "exec" {
        if ABORT_PRECEDES_ROUTING.is_in(node.config.version.release())
            && transaction::is_aborted(node, client)
        {
            return Ok(None);
        }
        queue = transaction::clone_queue(node, client);

        // The transaction may select other databases. Restore the selection even after an error.
        let previous_database = node.keys.selected();
        let result = collect_queued_keys(node, &queue, &mut keys, ctx);
        node.select_database(previous_database);
        result?;
    } else {
        collect_keys(node, spec, args, &mut keys, ctx)?;
        if keys.has_missing_key && defers_missing_keys_to_exec(node, client) {
            keys.has_missing_key = false;
        }
    }

    // Any node can serve a command without keys.
    let Some((slot, owner)) = keys.target else { return Ok(None) };
    let request = RoutedCommand { spec, args, queue: &queue };
    decide(node, flags, request, &keys, slot, owner)?;
    Ok(Some(slot))
}

/// Adds the keys of a transaction to `keys`, following its SELECT commands.
fn collect_queued_keys<'a>(
    node: &mut Node,
    queue: &'a [QueuedCommand],
    keys: &mut KeySummary<'a>,
    ctx: &mut Ctx<'_>,
) -> Result<(), Redirect> {
    for (spec, args) in queue {
        if spec.name == "select"
            && let Ok(number) = parse_database(&args[1])
            && let Ok(number) = node.check_database(number)
        {
            node.select_database(number);
        }
        collect_keys(node, spec, args, keys, ctx)?;
    }

    if !EXEC_ROUTES_SHARD_CHANNELS.is_in(node.config.version.release()) {
        keys.has_channels = false;
    }
    Ok(())
}

/// Returns true if the client's command is queued even though its keys are not on this node.
fn defers_missing_keys_to_exec(node: &Node, client: LinkId) -> bool {
    CHECKS_KEYS_ONLY_AT_EXEC.is_in(node.config.version.release())
        && node.clients.get(client).is_some_and(|state| state.transaction.is_some())
}

/// Returns the redirect for a blocked client if this node no longer serves its key (§11.13). If
/// `reads` is set, a READONLY client may stay blocked on a replica.
pub(crate) fn redirect_for_blocked_client(
    node: &Node,
    key: &[u8],
    reads: bool,
) -> Option<Redirect> {
    if !node.in_cluster_mode() {
        return None;
    }
    if !node.bus.state_ok {
        return Some(Redirect::Down);
    }
    let slot = Slot::of_key(key);
    match node.bus.slots.owner(slot) {
        Some(owner) if owner == node.bus.myself => None,
        owner if reads && owner.is_some() && owner == node.bus.my_master() => None,
        _ if node.bus.slots.importing.contains_key(&slot) => None,
        Some(owner) => Some(Redirect::Moved(slot, owner)),
        None => Some(Redirect::NotServed),
    }
}

/// Adds a command's keys to `keys` (§11.2).
fn collect_keys<'a>(
    node: &mut Node,
    spec: &Spec,
    args: &'a [Vec<u8>],
    keys: &mut KeySummary<'a>,
    ctx: &mut Ctx<'_>,
) -> Result<(), Redirect> {
    // Shard channels are routed like keys, but the releases differ on SUNSUBSCRIBE.
    let mut is_channel = is_shard_channel_command(spec);
    if is_channel && spec.name == "sunsubscribe" {
        let release = node.config.version.release();
        if UNSUBSCRIBE_IS_LOCAL.is_in(release) {
            return Ok(());
        }
        is_channel = !UNSUBSCRIBE_READS_KEYS.is_in(release);
    }
    keys.has_channels |= is_channel;

    for position in spec.key_positions_in(args, node.config.version.release()) {
        let key = Key::from(&args[position]);
        let slot = key.slot;
        match keys.target {
            None => {
                keys.set_slot(node, slot)?;
                keys.first = key.bytes;
            }
            Some((first_slot, _)) if first_slot != slot => return Err(Redirect::CrossSlot),
            // Repeating the first key does not count as a multi-key request.
            Some(_) => keys.has_multiple_keys |= keys.first != key.bytes,
        }

        // While the slot is being moved, the route depends on which keys are on this node.
        if keys.is_slot_open() && !is_channel {
            if crosses_databases(node, spec, args) {
                return Err(Redirect::TryAgain);
            }
            if has_key(node, key, ctx) {
                keys.has_present_key = true;
            } else {
                keys.has_missing_key = true;
            }
        }
    }
    Ok(())
}

/// Returns true if a key exists on this node and has not expired.
fn has_key(node: &mut Node, key: Key<'_>, ctx: &mut Ctx<'_>) -> bool {
    if CHECK_HAS_NO_SIDE_EFFECTS.is_in(node.config.version.release()) {
        node.keys.get(key).is_some_and(|entry| !entry.has_expired(ctx.now.millis()))
    } else {
        node.look_up(ctx, key).is_some()
    }
}

/// Returns true for a MOVE or COPY into another database. In an open slot, the node cannot tell
/// whether the destination key exists, because it may have been migrated.
fn crosses_databases(node: &Node, spec: &Spec, args: &[Vec<u8>]) -> bool {
    let crosses = match (spec.name, args) {
        ("move", _) => true,
        ("copy", [_, _, _, options @ ..]) => options.windows(2).any(|pair| {
            pair[0].eq_ignore_ascii_case(b"db")
                && parse_database(&pair[1]).ok().map(i64::from) != Some(node.keys.selected().into())
        }),
        _ => false,
    };
    crosses && !node.config.forbids_select()
}

/// Routes a read of a key that this node does not have.
pub(crate) fn redirect_for_missing_key(
    node: &Node,
    spec: &Spec,
    slot: Slot,
    asking: bool,
) -> Result<(), Redirect> {
    let mut keys = KeySummary { has_missing_key: true, ..KeySummary::default() };
    let owner = keys.set_slot(node, slot)?;
    let flags = ClientFlags { asking, ..ClientFlags::default() };
    let request = RoutedCommand { spec, args: &[], queue: &[] };
    decide(node, flags, request, &keys, slot, owner)
}

/// Rejects a command on shard channels that the cluster state does not allow (§11.3).
fn check_state_for_channels(node: &Node) -> Result<(), Redirect> {
    if node.bus.state_ok {
        return Ok(());
    }
    let setting = node.config.get("cluster-allow-pubsubshard-when-down");
    if setting.as_deref() == Some("no") { Err(Redirect::Down) } else { Ok(()) }
}

/// Rejects a command on keys that the cluster state does not allow (§11.3).
#[inline]
pub(crate) fn check_state_for_keys(node: &Node, writes: impl Fn() -> bool) -> Result<(), Redirect> {
    if node.bus.state_ok {
        return Ok(());
    }
    if !node.config.allow_reads_when_down {
        return Err(Redirect::Down);
    }
    if writes() { Err(Redirect::DownForWrites) } else { Ok(()) }
}

/// Applies the redirect rules once the slot and its owner are known (§11.3-§11.8). Returns `Ok` if
/// this node serves the command.
#[inline(always)]
fn decide(
    node: &Node,
    flags: ClientFlags,
    request: RoutedCommand<'_>,
    keys: &KeySummary<'_>,
    slot: Slot,
    owner: PeerIx,
) -> Result<(), Redirect> {
    let RoutedCommand { spec, args, queue } = request;
    if keys.has_channels {
        check_state_for_channels(node)?;
    } else {
        check_state_for_keys(node, || is_write(node, spec, args))?;
    }

    // MIGRATE moves the keys of an open slot, so it runs on either side.
    if keys.is_slot_open() && spec.name == "migrate" && node.bus.is_master() {
        return Ok(());
    }

    // A key that is missing from a migrating slot may already be on the target.
    if let Some(target) = keys.migrating
        && keys.has_missing_key
    {
        if keys.has_present_key && node.bus.rules.version.has(Rule::TryagainOnPartialMigration) {
            return Err(Redirect::TryAgain);
        }
        // Most releases let a slot migrate to its own owner, which then serves the command.
        return if target == node.bus.myself { Ok(()) } else { Err(Redirect::Ask(slot, target)) };
    }

    // The target serves a client that follows an ASK, but a multi-key command needs all its keys.
    if keys.importing && (flags.asking || spec.flags.any(CommandFlags::ASKING)) {
        return if keys.has_multiple_keys && keys.has_missing_key {
            Err(Redirect::TryAgain)
        } else {
            Ok(())
        };
    }

    if owner == node.bus.myself {
        let is_trimming = node.slot_migration.is_trimming(slot);
        return if is_trimming { Err(Redirect::Trimming) } else { Ok(()) };
    }

    // A replica of the owner serves shard channels and the reads of READONLY clients.
    if (flags.readonly || keys.has_channels) && node.bus.my_master() == Some(owner) {
        let writes = is_write(node, spec, args)
            || queue.iter().any(|(spec, args)| is_write(node, spec, args));
        if !writes {
            return Ok(());
        }
    }

    Err(Redirect::Moved(slot, owner))
}

fn is_write(node: &Node, spec: &Spec, args: &[Vec<u8>]) -> bool {
    spec.flags.any(CommandFlags::WRITE) || script_declares_writes(node, spec, args)
}

#[cfg(test)]
mod tests {
    use crate::lab::{CLIENT, Lab, slot};
    use sim_core::Reply;

    const OK: &str = "OK";

    /// Returns a converged cluster of three masters and one replica of node 0. Node 0 owns `{b}`
    /// (slot 3300) and node 2 owns `{a}` (slot 15495).
    fn formed() -> Lab {
        let mut lab = Lab::formed(3, 1, 5_000);
        lab.run(3_000);
        lab
    }

    fn reply_text(lab: &mut Lab, node: usize, words: &str) -> String {
        match lab.ask(node, words) {
            Reply::Status(text) | Reply::Error(text) => text,
            Reply::Bulk(bytes) => String::from_utf8(bytes).unwrap(),
            other => format!("{other:?}"),
        }
    }

    fn id(node: usize) -> String {
        crate::lab::id(node).to_string()
    }

    /// Starts migrating slot 3300 from node 0 to node 1.
    fn open_slot(lab: &mut Lab) {
        assert_eq!(reply_text(lab, 0, &format!("CLUSTER SETSLOT 3300 MIGRATING {}", id(1))), OK);
        assert_eq!(reply_text(lab, 1, &format!("CLUSTER SETSLOT 3300 IMPORTING {}", id(0))), OK);
    }

    #[test]
    fn non_owner_replies_moved_11_8() {
        let mut lab = formed();
        assert_eq!(reply_text(&mut lab, 0, "SET {b} v"), OK);
        assert_eq!(reply_text(&mut lab, 1, "GET {b}"), "MOVED 3300 10.0.0.1:7000");
        assert_eq!(reply_text(&mut lab, 0, "GET {a}"), "MOVED 15495 10.0.0.3:7000");
    }

    #[test]
    fn keys_must_be_in_one_slot_11_2() {
        let mut lab = formed();
        let crossed = "CROSSSLOT Keys in request don't hash to the same slot";
        assert_eq!(reply_text(&mut lab, 0, "MSET {b}1 v {a}1 v"), crossed);
        assert_eq!(reply_text(&mut lab, 2, "DEL {b} {a}"), crossed);
        assert_eq!(reply_text(&mut lab, 0, "MSET {b}1 v {b}2 v"), OK);
        assert_eq!(lab.ask(0, "DEL {b}1 {b}1"), Reply::Int(1));
    }

    #[test]
    fn unassigned_slot_error_precedes_clusterdown_11_10() {
        let mut lab = formed();
        assert_eq!(reply_text(&mut lab, 0, "CLUSTER DELSLOTS 15495"), OK);
        assert_eq!(reply_text(&mut lab, 0, "GET {a}"), "CLUSTERDOWN Hash slot not served");
        assert_eq!(reply_text(&mut lab, 0, "GET {b}"), "CLUSTERDOWN The cluster is down");
        let crossed = "CROSSSLOT Keys in request don't hash to the same slot";
        assert_eq!(reply_text(&mut lab, 0, "MGET {b} {a}"), crossed);
        assert_eq!(reply_text(&mut lab, 0, "PING"), "PONG");
    }

    #[test]
    fn reads_can_be_allowed_when_the_cluster_is_down_11_3() {
        let mut lab = formed();
        lab.ask(0, "SET {b} v");
        lab.ask(0, "CLUSTER DELSLOTS 15495");
        lab.ask(0, "CONFIG SET cluster-allow-reads-when-down yes");
        assert_eq!(reply_text(&mut lab, 0, "GET {b}"), "v");
        let down = "CLUSTERDOWN The cluster is down and only accepts read commands";
        assert_eq!(reply_text(&mut lab, 0, "SET {b} w"), down);
    }

    #[test]
    fn without_full_coverage_the_other_slots_are_served_6_6() {
        let mut lab = formed();
        lab.ask(0, "CONFIG SET cluster-require-full-coverage no");
        lab.ask(0, "CLUSTER DELSLOTS 15495");
        assert_eq!(reply_text(&mut lab, 0, "SET {b} v"), OK);
        assert_eq!(reply_text(&mut lab, 0, "GET {a}"), "CLUSTERDOWN Hash slot not served");
    }

    #[test]
    fn missing_key_in_migrating_slot_gets_ask_11_5() {
        let mut lab = formed();
        lab.ask(0, "SET {b}here v");
        open_slot(&mut lab);
        assert_eq!(reply_text(&mut lab, 0, "GET {b}here"), "v");
        assert_eq!(reply_text(&mut lab, 0, "GET {b}gone"), "ASK 3300 10.0.0.2:7000");
        // Redis 6.2.3 replies ASK, not TRYAGAIN, when only some keys are missing.
        assert_eq!(reply_text(&mut lab, 0, "MGET {b}here {b}gone"), "ASK 3300 10.0.0.2:7000");
        assert_eq!(reply_text(&mut lab, 2, "GET {b}gone"), "MOVED 3300 10.0.0.1:7000");
    }

    #[test]
    fn importing_slot_requires_asking_11_6() {
        let mut lab = formed();
        open_slot(&mut lab);
        assert_eq!(reply_text(&mut lab, 1, "SET {b}1 v"), "MOVED 3300 10.0.0.1:7000");
        assert_eq!(reply_text(&mut lab, 1, "ASKING"), OK);
        assert_eq!(reply_text(&mut lab, 1, "SET {b}1 v"), OK);
        assert_eq!(reply_text(&mut lab, 1, "GET {b}1"), "MOVED 3300 10.0.0.1:7000");
        lab.ask(1, "ASKING");
        let again = "TRYAGAIN Multiple keys request during rehashing of slot";
        assert_eq!(reply_text(&mut lab, 1, "MGET {b}1 {b}2"), again);
        lab.ask(1, "ASKING");
        assert_eq!(reply_text(&mut lab, 1, "GET {b}2"), "Nil");
    }

    #[test]
    fn asking_lasts_one_command_or_transaction_11_11() {
        let mut lab = formed();
        open_slot(&mut lab);
        lab.ask(1, "ASKING");
        lab.ask(1, "PING");
        assert_eq!(reply_text(&mut lab, 1, "GET {b}"), "MOVED 3300 10.0.0.1:7000");
        lab.ask(1, "MULTI");
        lab.ask(1, "ASKING");
        lab.ask(1, "DISCARD");
        lab.ask(1, "ASKING");
        lab.ask(1, "MULTI");
        assert_eq!(reply_text(&mut lab, 1, "SET {b} v"), "QUEUED");
        assert_eq!(reply_text(&mut lab, 1, "SET {b} w"), "QUEUED");
        assert_eq!(lab.ask(1, "EXEC"), Reply::Array(vec![Reply::ok(), Reply::ok()]));
    }

    #[test]
    fn replica_serves_reads_after_readonly_11_7() {
        let mut lab = formed();
        assert_eq!(reply_text(&mut lab, 3, "GET {b}"), "MOVED 3300 10.0.0.1:7000");
        assert_eq!(reply_text(&mut lab, 3, "READONLY"), OK);
        assert_eq!(reply_text(&mut lab, 3, "GET {b}"), "Nil");
        assert_eq!(reply_text(&mut lab, 3, "SET {b} v"), "MOVED 3300 10.0.0.1:7000");
        assert_eq!(reply_text(&mut lab, 3, "GET {a}"), "MOVED 15495 10.0.0.3:7000");
        lab.ask(3, "READWRITE");
        assert_eq!(reply_text(&mut lab, 3, "GET {b}"), "MOVED 3300 10.0.0.1:7000");
    }

    #[test]
    fn redirected_write_aborts_the_transaction_11_9() {
        let mut lab = formed();
        lab.ask(3, "READONLY");
        lab.ask(3, "MULTI");
        assert_eq!(reply_text(&mut lab, 3, "GET {b}"), "QUEUED");
        assert_eq!(reply_text(&mut lab, 3, "SET {b} v"), "MOVED 3300 10.0.0.1:7000");
        let aborted = "EXECABORT Transaction discarded because of previous errors.";
        assert_eq!(reply_text(&mut lab, 3, "EXEC"), aborted);
        assert_eq!(reply_text(&mut lab, 3, "EXEC"), "ERR EXEC without MULTI");
    }

    #[test]
    fn exec_is_redirected_if_the_slot_has_gone_meanwhile_11_9() {
        let mut lab = formed();
        lab.ask(0, "MULTI");
        lab.ask(0, "SET {b} v");
        let (owner, to) = (lab.peer(0, 0), lab.peer(0, 1));
        lab.act(0, |node, _| {
            assert_eq!(node.bus.slots.owner(slot(3_300)), Some(owner));
            node.bus.del_slot(slot(3_300));
            node.bus.add_slot(slot(3_300), to);
        });
        assert_eq!(reply_text(&mut lab, 0, "EXEC"), "MOVED 3300 10.0.0.2:7000");
        assert!(lab.node(0).clients.get(CLIENT).unwrap().transaction.is_none());
    }

    #[test]
    fn a_write_without_keys_is_refused_by_a_replica_11_12() {
        let mut lab = formed();
        let refusal = "READONLY You can't write against a read only replica.";
        assert_eq!(reply_text(&mut lab, 3, "FLUSHALL"), refusal);
        lab.ask(3, "MULTI");
        assert_eq!(reply_text(&mut lab, 3, "FLUSHALL"), refusal);
        let aborted = "EXECABORT Transaction discarded because of previous errors.";
        assert_eq!(reply_text(&mut lab, 3, "EXEC"), aborted);
    }

    #[test]
    fn min_replicas_guard_writes_only() {
        let mut lab = formed();
        lab.ask(0, "CONFIG SET min-replicas-to-write 1");
        assert_eq!(reply_text(&mut lab, 0, "SET {b} v"), OK, "node 0 has a replica");
        lab.ask(1, "CONFIG SET min-replicas-to-write 1");
        let refusal = "NOREPLICAS Not enough good replicas to write.";
        assert_eq!(reply_text(&mut lab, 1, "SET k v"), refusal);
        assert_eq!(reply_text(&mut lab, 1, "GET k"), "Nil");
    }

    #[test]
    fn redirect_precedes_other_checks_11_1() {
        let mut lab = formed();
        let moved = "MOVED 3300 10.0.0.1:7000";
        assert_eq!(reply_text(&mut lab, 3, "SET {b} v"), moved, "not READONLY");
        lab.ask(1, "CONFIG SET min-replicas-to-write 3");
        assert!(reply_text(&mut lab, 1, "FLUSHALL").starts_with("NOREPLICAS"));
        assert_eq!(reply_text(&mut lab, 1, "SET {b} v"), moved, "not NOREPLICAS");
        lab.ask(1, "CLIENT PAUSE 100000 WRITE");
        assert_eq!(reply_text(&mut lab, 1, "SET {b} v"), moved, "the redirect is not paused");
        assert_eq!(
            reply_text(&mut lab, 1, "PING"),
            "PONG",
            "keyless commands are never redirected"
        );
    }

    #[test]
    fn migrate_is_served_on_an_open_slot_11_4() {
        let mut lab = formed();
        let migrate_out = "MIGRATE 10.0.0.2 7000 {b}gone 0 1000";
        let back = "MIGRATE 10.0.0.1 7000 {b}gone 0 1000";
        assert_eq!(reply_text(&mut lab, 1, back), "MOVED 3300 10.0.0.1:7000");
        open_slot(&mut lab);
        assert_eq!(reply_text(&mut lab, 0, "GET {b}gone"), "ASK 3300 10.0.0.2:7000");
        assert_eq!(reply_text(&mut lab, 0, migrate_out), "NOKEY");
        assert_eq!(reply_text(&mut lab, 1, "GET {b}gone"), "MOVED 3300 10.0.0.1:7000");
        assert_eq!(reply_text(&mut lab, 1, back), "NOKEY");
    }

    #[test]
    fn standalone_commands_are_rejected_11_15() {
        let mut lab = formed();
        lab.ask(0, "SET {b} v");
        for (words, error) in [
            ("SELECT 1", "ERR SELECT is not allowed in cluster mode"),
            ("MOVE {b} 1", "ERR MOVE is not allowed in cluster mode"),
            ("SWAPDB 0 1", "ERR SWAPDB is not allowed in cluster mode"),
            (
                "COPY {b} {b}2 DB 1",
                "ERR Copying to another database is not allowed in cluster mode",
            ),
            ("REPLICAOF NO ONE", "ERR REPLICAOF not allowed in cluster mode."),
            (
                "FAILOVER",
                "ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.",
            ),
        ] {
            assert_eq!(reply_text(&mut lab, 0, words), error);
        }
        assert_eq!(reply_text(&mut lab, 0, "SELECT 0"), OK);
    }
}
