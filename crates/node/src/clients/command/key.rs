//! Keys whatever they hold: deleting, renaming, expiring, counting.

use crate::clients::command::error::{self, CommandResult, text};
use crate::clients::command::{CommandCall, CommandError, help};
use crate::effect::Notice;
use sim_store::keys::footprint::Footprint;
use sim_store::keys::keyspace::{Keyspace, StoredValue, Value};
use sim_store::resp::Reply;
use sim_store::slot::Slot;
use sim_store::text::glob;
use sim_store::time::Millis;

/// `DEL key [key …]`; from outside, UNLINK looks the same.
pub(super) fn del(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let mut deleted = 0;
    for key in &call.args[1..] {
        call.node.expire_if_needed(call.ctx, key);
        deleted += i64::from(call.delete(key));
    }
    Ok(Reply::Int(deleted))
}

/// `EXISTS key [key …]` and `TOUCH key [key …]`
pub(super) fn exists(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let keys = &call.args[1..];
    Ok(Reply::Int(keys.iter().filter(|key| call.read(*key).is_some()).count() as i64))
}

/// KEYS pattern
pub(super) fn keys(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let pattern = call.word(1);
    let now = call.now();
    let incoming = call.node.incoming_slots();
    let is_seen = |key: &[u8]| incoming.is_empty() || !incoming.contains(Slot::of_key(key));
    let matching = call.node.keys.iter().filter(|(key, entry)| {
        glob::matches(pattern, key)
            && entry.expires.is_none_or(|expires| now <= expires)
            && is_seen(key)
    });
    Ok(Reply::Array(matching.map(|(key, _)| Reply::bulk(key)).collect()))
}

/// RANDOMKEY
pub(super) fn randomkey(call: &mut CommandCall<'_, '_>) -> CommandResult {
    /// A replica that holds nothing but dead keys gives up after so many draws.
    const DRAWS: u32 = 100;
    // Keys that are being imported are not here yet.
    let incoming = call.node.incoming_slots();
    let is_here = |key: &[u8]| incoming.is_empty() || !incoming.contains(Slot::of_key(key));
    for _ in 0..DRAWS {
        let Ok(len) = u32::try_from(count_seen(call)) else { break };
        if len == 0 {
            return Ok(Reply::Nil);
        }
        let drawn = call.node.server.draws.below(len) as usize;
        let key = {
            let mut seen = call.node.keys.iter().filter(|(key, _)| is_here(key));
            seen.nth(drawn).map(|(key, _)| key.to_vec())
        };
        let Some(key) = key else {
            break;
        };
        let dead = call.node.expire_if_needed(call.ctx, &key);
        if !dead || call.node.keys.get(&key).is_some() {
            return Ok(Reply::Bulk(key));
        }
    }
    Ok(Reply::Nil)
}

/// DBSIZE
pub(super) fn dbsize(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(Reply::Int(count_seen(call) as i64))
}

/// How many keys there are, without those that are being imported.
fn count_seen(call: &CommandCall<'_, '_>) -> usize {
    let keys = &call.node.keys;
    let incoming = call.node.incoming_slots();
    keys.len() - incoming.iter().map(|slot| keys.count_in_slot(slot)).sum::<usize>()
}

/// Reads the options of FLUSHALL and FLUSHDB: at most one of SYNC and ASYNC.
fn check_flush(call: &CommandCall<'_, '_>) -> Result<(), CommandError> {
    match call.args {
        [_] => Ok(()),
        [_, _] if call.is(1, "sync") || call.is(1, "async") => Ok(()),
        _ => Err(CommandError::SYNTAX),
    }
}

fn flush(call: &mut CommandCall<'_, '_>) {
    call.node.flush_ends_migrations(call.ctx);
    let flushed = call.node.empty_keys();
    call.ctx.out.memory.note_bulk_change();
    call.ctx.out.notice(Notice::Flushed);
    call.also_changed(flushed);
}

/// `FLUSHDB [ASYNC|SYNC]`
pub(super) fn flushdb(call: &mut CommandCall<'_, '_>) -> CommandResult {
    check_flush(call)?;
    flush(call);
    Ok(Reply::ok())
}

/// `FLUSHALL [ASYNC|SYNC]`: with save points, the file on disk becomes empty at once, too.
pub(super) fn flushall(call: &mut CommandCall<'_, '_>) -> CommandResult {
    check_flush(call)?;
    flush(call);
    call.node.flush_file(call.ctx);
    call.also_changed(1);
    Ok(Reply::ok())
}

/// When EXPIRE and its like change a key's time to die. Redis 6.2 does it always.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ExpireOptions {
    /// NX: it has none.
    absent: bool,
    /// XX: it has one.
    present: bool,
    /// GT: the new one is later. None is later than all.
    later: bool,
    /// LT: the new one is earlier.
    earlier: bool,
}

impl ExpireOptions {
    pub(super) fn parse(words: &[Vec<u8>]) -> Result<ExpireOptions, CommandError> {
        let mut options = ExpireOptions::default();
        for word in words {
            match word.to_ascii_lowercase().as_slice() {
                b"nx" => options.absent = true,
                b"xx" => options.present = true,
                b"gt" => options.later = true,
                b"lt" => options.earlier = true,
                _ => {
                    let word = text(word);
                    return Err(CommandError::err(format_args!("Unsupported option {word}")));
                }
            }
        }
        if options.absent && (options.present || options.later || options.earlier) {
            return Err(CommandError::fixed(
                "ERR NX and XX, GT or LT options at the same time are not compatible",
            ));
        }
        if options.later && options.earlier {
            return Err(CommandError::fixed(
                "ERR GT and LT options at the same time are not compatible",
            ));
        }
        Ok(options)
    }

    pub(super) fn allow(self, before: Option<Millis>, deadline: Millis) -> bool {
        !(self.absent && before.is_some()
            || self.present && before.is_none()
            || self.later && before.is_none_or(|before| deadline <= before)
            || self.earlier && before.is_some_and(|before| deadline >= before))
    }
}

/// EXPIRE and its like: `unit` milliseconds each, counted from `base`.
fn expire_at(call: &mut CommandCall<'_, '_>, base: Millis, unit: i64) -> CommandResult {
    let key = call.word(1);
    let time = call.integer(2)?;
    let options = ExpireOptions::parse(&call.args[3..])?;
    let deadline = time.checked_mul(unit).and_then(|span| span.checked_add(base.0));
    let Some(deadline) = deadline.map(Millis) else {
        return Err(CommandError::err(format_args!("invalid expire time in {}", call.spec.name)));
    };
    if !call.exists(key) {
        return Ok(Reply::Int(0));
    }
    let before = call.node.keys.get(key).and_then(|entry| entry.expires);
    if !options.allow(before, deadline) {
        return Ok(Reply::Int(0));
    }
    if deadline <= call.now() && call.node.replication.master.is_none() {
        call.delete(key);
        call.propagate_instead([b"DEL", key]);
    } else {
        call.node.keys.set_expiry(key, Some(deadline));
        call.touched(key);
        if !call.release().is_before_7() {
            call.propagate_instead([b"PEXPIREAT", key, deadline.to_string().as_bytes()]);
        }
    }
    Ok(Reply::Int(1))
}

/// `EXPIRE key seconds [NX|XX|GT|LT]`
pub(super) fn expire(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let now = call.now();
    expire_at(call, now, 1_000)
}

/// `PEXPIRE key milliseconds [NX|XX|GT|LT]`
pub(super) fn pexpire(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let now = call.now();
    expire_at(call, now, 1)
}

/// `EXPIREAT key seconds [NX|XX|GT|LT]`
pub(super) fn expireat(call: &mut CommandCall<'_, '_>) -> CommandResult {
    expire_at(call, Millis(0), 1_000)
}

/// `PEXPIREAT key milliseconds [NX|XX|GT|LT]`
pub(super) fn pexpireat(call: &mut CommandCall<'_, '_>) -> CommandResult {
    expire_at(call, Millis(0), 1)
}

/// How long a key has to live; −1 for ever, −2 if it is not there.
fn time_left(call: &mut CommandCall<'_, '_>) -> i64 {
    let key = call.word(1);
    if call.read(key).is_none() {
        return -2;
    }
    match call.node.keys.get(key).and_then(|entry| entry.expires) {
        Some(deadline) => (deadline - call.now()).0.max(0),
        None => -1,
    }
}

/// TTL key: rounded to the nearest second.
pub(super) fn ttl(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let left = time_left(call);
    Ok(Reply::Int(if left < 0 { left } else { left.saturating_add(500) / 1_000 }))
}

/// PTTL key
pub(super) fn pttl(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(Reply::Int(time_left(call)))
}

/// When a key dies, in milliseconds of Unix time; -1 if it lives on, -2 if there is none.
fn deadline(call: &mut CommandCall<'_, '_>) -> i64 {
    let key = call.word(1);
    if call.read(key).is_none() {
        return -2;
    }
    call.node.keys.get(key).and_then(|entry| entry.expires).map_or(-1, |deadline| deadline.0)
}

/// EXPIRETIME key: rounded to the nearest second.
pub(super) fn expiretime(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let deadline = deadline(call);
    Ok(Reply::Int(if deadline < 0 { deadline } else { deadline.saturating_add(500) / 1_000 }))
}

/// PEXPIRETIME key
pub(super) fn pexpiretime(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(Reply::Int(deadline(call)))
}

/// PERSIST key
pub(super) fn persist(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.word(1);
    let persisted = call.exists(key) && call.node.keys.set_expiry(key, None).is_some();
    if persisted {
        call.touched(key);
    }
    Ok(Reply::Int(i64::from(persisted)))
}

/// TYPE key
pub(super) fn type_of(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.word(1);
    Ok(Reply::Status(call.read(key).map_or("none", Value::type_name).to_owned()))
}

/// RENAME key newkey
pub(super) fn rename(call: &mut CommandCall<'_, '_>) -> CommandResult {
    rename_to(call, true)?;
    Ok(Reply::ok())
}

/// RENAMENX key newkey
pub(super) fn renamenx(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(Reply::Int(i64::from(rename_to(call, false)?)))
}

/// Renames a key, over another if `overwrite`; says whether it did.
fn rename_to(call: &mut CommandCall<'_, '_>, overwrite: bool) -> Result<bool, CommandError> {
    let (from, to) = (call.word(1), call.word(2));
    if !call.exists(from) {
        return Err(CommandError::NO_SUCH_KEY);
    }
    if from == to || (!overwrite && call.exists(to)) {
        return Ok(false);
    }
    call.node.keys.remove(to);
    if let Some(entry) = call.node.keys.remove(from) {
        insert(&mut call.node.keys, to, entry);
    }
    call.node.clients.touch(from);
    call.touched(to);
    Ok(true)
}

fn insert(keys: &mut Keyspace, key: &[u8], entry: StoredValue) {
    keys.insert(key, entry.value);
    keys.set_expiry(key, entry.expires);
    if entry.raw {
        keys.make_raw(key);
    }
}

/// `COPY source destination [DB 0] [REPLACE]`
pub(super) fn copy(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (from, to) = (call.word(1), call.word(2));
    let mut replace = false;
    let mut is_elsewhere = false;
    let mut at = 3;
    while at < call.args.len() {
        if call.is(at, "replace") {
            replace = true;
        } else if call.is(at, "db") && at + 1 < call.args.len() {
            at += 1;
            let database = error::database(call.word(at))?;
            is_elsewhere = !error::is_first_database(database)?;
        } else {
            return Err(CommandError::SYNTAX);
        }
        at += 1;
    }
    if is_elsewhere && !call.node.in_cluster_mode() {
        return Err(CommandError::OTHER_DATABASE);
    }
    if is_elsewhere {
        return Err(CommandError::fixed(
            "ERR Copying to another database is not allowed in cluster mode",
        ));
    }
    if from == to {
        return Err(CommandError::SAME_OBJECT);
    }
    if !call.exists(from) || (call.exists(to) && !replace) {
        return Ok(Reply::Int(0));
    }
    call.reserve(call.node.keys.get(from).map_or(0, Footprint::footprint))?;
    call.node.keys.remove(to);
    if let Some(entry) = call.node.keys.get(from).cloned() {
        insert(&mut call.node.keys, to, entry);
    }
    call.touched(to);
    Ok(Reply::Int(1))
}

/// OBJECT ENCODING|FREQ|IDLETIME|REFCOUNT key
pub(super) fn object(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.args.len() == 2 && call.is(1, "help") {
        return Ok(help::object(call.release()));
    }
    let known = ["encoding", "freq", "idletime", "refcount"];
    if call.args.len() != 3 || !known.iter().any(|name| call.is(1, name)) {
        return Err(call.unknown_subcommand());
    }
    let key = call.word(2);
    let release = call.release();
    // It does not count as a lookup.
    let dead = call.node.expire_if_needed(call.ctx, key);
    let Some(entry) = call.node.keys.get(key).filter(|_| !dead) else { return Ok(Reply::Nil) };
    match text(call.word(1)).to_ascii_lowercase().as_str() {
        "encoding" => Ok(Reply::bulk(entry.encoding_in(release))),
        "freq" => Err(CommandError::fixed(
            "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please \
             note that when switching between policies at runtime LRU and LFU data will take \
             some time to adjust.",
        )),
        "idletime" => Ok(Reply::Int(0)),
        _ => Ok(Reply::Int(references(entry))),
    }
}

/// Small numbers are shared by all keys that hold them and by the server itself.
pub(super) fn references(entry: &StoredValue) -> i64 {
    const SHARED: std::ops::Range<i64> = 0..10_000;
    let Value::String(bytes) = &entry.value else { return 1 };
    match sim_store::text::number::parse(bytes) {
        Some(number) if !entry.raw && SHARED.contains(&number) => i64::from(i32::MAX),
        _ => 1,
    }
}
