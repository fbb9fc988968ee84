//! DUMP, RESTORE and MIGRATE (§11.16).

use crate::Node;
use crate::clients::command::outcome::{AskingFlag, CommandOutcome, deliver_outcome};
use crate::clients::command::transaction::{self, ExecProgress};
use crate::clients::command::{CommandCall, CommandError, ControlResult, expect_command, wait};
use crate::effect::key_log::WriteOrigin;
use crate::effect::{CallError, CallResult, Ctx, Effect, LinkId};
use sim_core::resp3::Reply;
use sim_core::{Args, Endpoint, Millis, Release, Since, Span, args};
use sim_store::commands::CommandResult;
use sim_store::commands::EventClass;
use sim_store::commands::error::{parse_integer, text};
use sim_store::commands::key::PROPAGATES_ABSOLUTE_TTL;
use sim_store::keys::rdb::{self, RestoreError};
use sim_store::keys::{Footprint, SlotShare, StoredValue, Value};

/// Earlier releases ignore a timeout of the connect, and fail at the first write.
pub const REPORTS_CONNECT_TIMEOUT: Since = Since::redis(7, 4).and_valkey(8, 0);
/// Other releases overwrite an expired key in RESTORE REPLACE without reporting its expiry.
const REPLACE_EXPIRES_OLD_KEY: Since = Since::redis_only(8, 2);

pub(super) fn dump(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.arg(1);
    let format = call.node.config.rdb_format();
    Ok(call
        .db()
        .read(key)
        .map_or(Reply::Nil, |value| Reply::Bulk(rdb::dump_with_format(value, format))))
}

#[derive(Debug, Default)]
struct RestoreOptions {
    replace: bool,
    absolute_ttl: bool,
}

/// Parses the options of RESTORE. IDLETIME and FREQ exclude each other, and are only validated.
fn restore_options(words: &[Vec<u8>]) -> Result<RestoreOptions, CommandError> {
    let mut options = RestoreOptions::default();
    let mut idle = None;
    let mut frequency = None;

    let mut words = words.iter();
    while let Some(word) = words.next() {
        match text(word).to_ascii_lowercase().as_str() {
            "replace" => options.replace = true,
            "absttl" => options.absolute_ttl = true,
            "idletime" if frequency.is_none() => {
                let value = parse_integer(words.next().ok_or(CommandError::SYNTAX)?)?;
                if value < 0 {
                    return Err(CommandError::err("Invalid IDLETIME value, must be >= 0"));
                }
                idle = Some(value);
            }
            "freq" if idle.is_none() => {
                let value = parse_integer(words.next().ok_or(CommandError::SYNTAX)?)?;
                if !(0..=255).contains(&value) {
                    return Err(CommandError::err("Invalid FREQ value, must be >= 0 and <= 255"));
                }
                frequency = Some(value);
            }
            _ => return Err(CommandError::SYNTAX),
        }
    }
    Ok(options)
}

/// Implements `RESTORE key ttl dump [REPLACE] [ABSTTL] [IDLETIME s] [FREQ n]`, and RESTORE-ASKING
/// for a slot that is being imported (§11.6).
pub(super) fn restore(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.arg(1);
    let options = restore_options(&call.args[4..])?;
    if let Some(share) = SlotShare::parse(key, call.arg(3)) {
        call.node.keys.add_share(share);
        call.add_dirty(1);
        return Ok(Reply::ok());
    }
    if !options.replace && call.db().exists(key) {
        return Err(CommandError::from_static("BUSYKEY Target key name already exists."));
    }
    let ttl = call.integer(2)?;
    if ttl < 0 {
        return Err(CommandError::from_static("ERR Invalid TTL value, must be >= 0"));
    }
    let value = decode_value(call, call.arg(3))?;

    if REPLACE_EXPIRES_OLD_KEY.is_in(call.release()) {
        call.node.expire_if_needed(call.ctx, key);
    }

    let base = if options.absolute_ttl { Millis(0) } else { call.now() };
    // Real servers do not check for overflow, so a huge TTL gives a deadline in the past.
    let deadline = (ttl != 0).then(|| Millis(base.0.wrapping_add(ttl)));
    if deadline.is_some_and(|deadline| call.db().is_already_expired(deadline)) {
        call.db().delete(key);
        call.db().propagate_instead([b"DEL", key]);
        return Ok(Reply::ok());
    }

    call.reserve(value.footprint())?;
    let entry = StoredValue { value, expires_at: deadline, is_raw: false };
    call.db().recreate(key.into(), entry, &[("restore", key)]);

    // Propagate a relative TTL as a deadline, so that replication lag does not extend it.
    if let Some(deadline) = deadline
        && !options.absolute_ttl
        && PROPAGATES_ABSOLUTE_TTL.is_in(call.release())
    {
        let mut words = call.args.to_vec();
        words[2] = deadline.to_string().into_bytes();
        words.push(b"ABSTTL".to_vec());
        call.rewritten.push(words);
    }
    Ok(Reply::ok())
}

/// Decodes a DUMP payload.
fn decode_value(call: &mut CommandCall<'_, '_>, payload: &[u8]) -> Result<Value, CommandError> {
    let loader = call.node.config.rdb_loader();
    let decoded = call.decode(|limit| rdb::restore_with_limit(payload, loader, limit))?;
    decoded.map_err(|error| match error {
        RestoreError::Footer => {
            CommandError::from_static("ERR DUMP payload version or checksum are wrong")
        }
        RestoreError::Value => CommandError::from_static("ERR Bad data format"),
    })
}

/// A MIGRATE command that is waiting for the target's replies.
#[derive(Debug, Clone)]
pub(crate) struct PendingMigrate {
    client: LinkId,
    /// The payload to resend if the first connection fails before any key is acknowledged.
    retry_payload: Option<MigratePayload>,
    /// The database that the keys are in.
    database: u32,
    /// True if the keys go to a database with another number.
    changes_database: bool,
    /// The keys that were sent, in order.
    keys: Vec<Vec<u8>>,
    /// The number of replies (AUTH, SELECT) that precede the per-key replies.
    preamble_len: usize,
    /// The COPY option: keep the local keys.
    copy: bool,
    /// The enclosing transaction, if MIGRATE was called from EXEC.
    pub(crate) transaction: Option<ExecProgress>,
}

/// The commands to send to the target, and the timeout for each I/O step.
#[derive(Debug, Clone)]
struct MigratePayload {
    to: Endpoint,
    requests: Vec<Args>,
    timeout: Span,
}

impl MigratePayload {
    fn into_effect(self) -> Effect {
        Effect::BlockingCall { to: self.to, requests: self.requests, timeout: self.timeout }
    }
}

struct MigrateArgs<'a> {
    copy: bool,
    replace: bool,
    auth: Option<Args>,
    keys: &'a [Vec<u8>],
    timeout: Span,
    database: i64,
}

/// Parses `MIGRATE host port key db timeout [option …]`, except for the address.
fn parse_migrate_args<'a>(call: &CommandCall<'a, '_>) -> Result<MigrateArgs<'a>, CommandError> {
    /// The timeout, in milliseconds, to use if the timeout argument is zero or negative.
    const DEFAULT_TIMEOUT: i64 = 1_000;

    let mut copy = false;
    let mut replace = false;
    let mut auth = None;
    // The `key` argument is the only key, unless the KEYS option replaces it.
    let mut keys = &call.args[3..4];
    let mut words = call.args[6..].iter();
    while let Some(option) = words.next() {
        match text(option).to_ascii_lowercase().as_str() {
            "copy" => copy = true,
            "replace" => replace = true,
            "auth" => {
                let password = words.next().ok_or(CommandError::SYNTAX)?;
                auth = Some(args([b"AUTH".as_slice(), password]));
            }
            "auth2" => {
                let user = words.next().ok_or(CommandError::SYNTAX)?;
                let password = words.next().ok_or(CommandError::SYNTAX)?;
                auth = Some(args([b"AUTH".as_slice(), user, password]));
            }
            "keys" if !call.arg(3).is_empty() => {
                return Err(CommandError::from_static(
                    "ERR When using MIGRATE KEYS option, the key argument must be set to the empty \
                     string",
                ));
            }
            "keys" => {
                keys = words.as_slice();
                break;
            }
            _ => return Err(CommandError::SYNTAX),
        }
    }

    let timeout = call.integer(5)?;
    let database = call.integer(4)?;
    let timeout = if timeout <= 0 { DEFAULT_TIMEOUT } else { timeout };
    Ok(MigrateArgs { copy, replace, auth, keys, timeout: Span::millis(timeout as u64), database })
}

/// Implements `MIGRATE host port key|"" db timeout [COPY] [REPLACE] [AUTH password] [KEYS key …]`.
pub(super) fn migrate(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let options = parse_migrate_args(call)?;
    let mut existing_keys = Vec::new();
    for key in options.keys {
        if call.node.keys.share_named(key).is_some() || call.db().read(key).is_some() {
            existing_keys.push(key.clone());
        }
    }
    if existing_keys.is_empty() {
        return Ok(CommandOutcome::Reply(Reply::Status("NOKEY".to_owned())));
    }

    // `localhost` is the only name that resolves. redis-cli passes it on for the node that it names.
    let host = if call.arg(1) == b"localhost" { b"127.0.0.1" } else { call.arg(1) };
    let (Ok(ip), Ok(port)) = (text(host).parse(), text(call.arg(2)).parse()) else {
        return Err(connect_error());
    };

    // The target receives an optional AUTH, a SELECT, and one RESTORE per key.
    let mut requests: Vec<Args> = options.auth.into_iter().collect();
    requests.push(args(["SELECT".to_owned(), options.database.to_string()]));
    let preamble_len = requests.len();
    requests
        .extend(existing_keys.iter().filter_map(|key| restore_command(call, key, options.replace)));
    let to = Endpoint { ip: Some(ip), port, cport: 0, pport: 0 };
    let payload = MigratePayload { to, requests, timeout: options.timeout };
    call.ctx.out.effects.push(payload.clone().into_effect());

    Ok(CommandOutcome::Migrating(Box::new(PendingMigrate {
        client: call.client,
        retry_payload: Some(payload),
        database: call.node.keys.selected(),
        changes_database: options.database != i64::from(call.node.keys.selected()),
        keys: existing_keys,
        preamble_len,
        copy: options.copy,
        transaction: None,
    })))
}

/// Builds the RESTORE command for one key.
fn restore_command(call: &CommandCall<'_, '_>, key: &[u8], replace: bool) -> Option<Args> {
    let (ttl, dump) = if let Some(share) = call.node.keys.share_named(key) {
        (0, share.payload())
    } else {
        let entry = call.node.keys.get(key)?;
        let ttl = entry.expires_at.map_or(0, |deadline| (deadline - call.now()).0.max(1));
        (ttl, rdb::dump_with_format(&entry.value, call.node.config.rdb_format()))
    };
    let restore: &[u8] = if call.node.in_cluster_mode() { b"RESTORE-ASKING" } else { b"RESTORE" };
    let mut words = args([restore, key, ttl.to_string().as_bytes(), &dump]);
    if replace {
        words.push(b"REPLACE".to_vec());
    }
    Some(words)
}

fn connect_error() -> CommandError {
    CommandError::from_static("IOERR error or timeout connecting to the client")
}

/// Resumes a pending MIGRATE once the call to the target has completed (§11.16).
pub(crate) fn handle_call_result(node: &mut Node, result: CallResult, ctx: &mut Ctx<'_>) {
    let Some(mut pending) = node.clients.pending_migrate.take() else { return };
    let CallResult { replies, error } = result;

    // Retry once if the connection broke before the target replied for any key.
    let is_broken = matches!(error, Some(CallError::Refused | CallError::ConnectionLost));
    let has_key_replies = replies.len() > pending.preamble_len;
    if is_broken
        && !has_key_replies
        && let Some(payload) = pending.retry_payload.take()
    {
        ctx.out.effects.push(payload.into_effect());
        node.clients.pending_migrate = Some(pending);
        return;
    }

    node.select_database(pending.database);
    let target_result = apply_restore_replies(node, ctx, &pending, &replies);
    let reply = match (target_result, error) {
        // An error reply from the target takes precedence over an I/O error.
        (Err(refusal), _) => refusal.into(),
        (Ok(_), Some(io_error)) => migrate_error(io_error, node.config.version.release()).into(),
        (Ok(reply), None) => reply,
    };
    if reply.error().is_some() {
        node.server.stats.command_stats_mut(expect_command("migrate")).failed += 1;
    }

    // Continue with the enclosing transaction, if any, and then with the client's next commands.
    let PendingMigrate { client, transaction, .. } = *pending;
    let outcome = match transaction {
        Some(transaction) => transaction::resume(node, client, transaction, reply, ctx),
        None => CommandOutcome::Reply(reply),
    };
    node.select_database(0);
    deliver_outcome(node, client, outcome, AskingFlag::Clear, ctx);
    wait::process_pending(node, client, ctx);
}

/// Converts a `CallError` to the error that MIGRATE returns. Redis uses a non-blocking connect, so
/// it reports a refused connection as a write error.
fn migrate_error(error: CallError, release: Release) -> CommandError {
    CommandError::from_static(match error {
        CallError::Connect if REPORTS_CONNECT_TIMEOUT.is_in(release) => return connect_error(),
        CallError::Refused | CallError::Connect => {
            "IOERR error or timeout writing to target instance"
        }
        CallError::Timeout | CallError::ConnectionLost => {
            "IOERR error or timeout reading to target instance"
        }
    })
}

/// Deletes the keys that the target accepted. Returns the first error that the target reported.
fn apply_restore_replies(
    node: &mut Node,
    ctx: &mut Ctx<'_>,
    migrate: &PendingMigrate,
    replies: &[sim_core::Reply],
) -> CommandResult {
    // An AUTH or SELECT error fails every key, so it is only reported once at least one RESTORE
    // reply has arrived.
    let (preamble_replies, key_replies) = replies.split_at(migrate.preamble_len.min(replies.len()));
    let preamble_error = preamble_replies.iter().find_map(sim_core::Reply::error);

    let mut first_error = None;
    let mut del_command = vec![b"DEL".to_vec()];
    for (key, reply) in migrate.keys.iter().zip(key_replies) {
        if let Some(error) = preamble_error.or(reply.error()) {
            first_error.get_or_insert(error);
        } else if migrate.copy {
            // The source keeps its copy.
        } else if let Some(share) = node.keys.share_named(key) {
            node.remove_share(ctx, share.slot);
        } else {
            delete_migrated_key(node, ctx, key, migrate.changes_database);
            del_command.push(key.clone());
        }
    }
    if del_command.len() > 1 {
        node.propagate(ctx, del_command);
    }

    if let Some(error) = first_error {
        return Err(CommandError::err(format_args!("Target instance replied with error: {error}")));
    }
    Ok(Reply::ok())
}

fn delete_migrated_key(node: &mut Node, ctx: &mut Ctx<'_>, key: &[u8], changes_database: bool) {
    node.keys.remove(key);
    if changes_database {
        // As with MOVE, the key lives on under another identity.
        ctx.out.key_log.record_change(&node.keys, key, WriteOrigin::Client);
    } else {
        ctx.out.key_log.record_migration(&node.keys, key);
    }
    node.clients.touch(key);
    node.notify(ctx, EventClass::GENERIC, "del", key);
    node.server.storage.dirty += 1;
}
