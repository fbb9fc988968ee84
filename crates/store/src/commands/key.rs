//! Commands that work on keys of any type, such as DEL, RENAME and EXPIRE.

use crate::commands::error::{self, CommandResult, text};
use crate::commands::{CommandError, Db, EventClass, TimeUnit};
use crate::keys::footprint::Footprint;
use crate::keys::keyspace::{CLUSTER_HAS_DATABASES, StoredValue, Value};
use sim_core::resp3::Reply;
use sim_core::text::glob;
use sim_core::{Millis, Since, Slot, args};

/// Since Redis 7.0, replicas receive a Unix time instead of a relative TTL.
pub const PROPAGATES_ABSOLUTE_TTL: Since = Since::redis(7, 0);

/// Implements DEL and UNLINK, which are indistinguishable to clients.
pub fn del(db: &mut Db<'_>) -> CommandResult {
    let mut deleted = 0;
    for key in &db.args[1..] {
        db.expire_if_needed(key);
        deleted += i64::from(db.delete(key));
    }
    Ok(Reply::Int(deleted))
}

/// Implements EXISTS and TOUCH.
pub fn exists(db: &mut Db<'_>) -> CommandResult {
    let keys = &db.args[1..];
    Ok(Reply::Int(keys.iter().filter(|key| db.read(*key).is_some()).count() as i64))
}

/// Implements `KEYS pattern`.
pub fn keys(db: &mut Db<'_>) -> CommandResult {
    let pattern = db.arg(1);
    let now = db.now;
    let hidden = db.server.hidden_slots();

    let matching = db.keys().iter().filter(|(key, entry)| {
        glob::matches(pattern, key)
            && entry.expires_at.is_none_or(|expires| now <= expires)
            && (hidden.is_empty() || !hidden.contains(Slot::of_key(key)))
    });
    Ok(Reply::Array(matching.map(|(key, _)| Reply::bulk(key)).collect()))
}

/// Implements RANDOMKEY. Picks again if the key turns out to have expired.
pub fn randomkey(db: &mut Db<'_>) -> CommandResult {
    /// The number of picks after which a server that may not delete expired keys returns one.
    const MAX_ATTEMPTS: u32 = 100;
    let mut attempts = 0;
    while let Some(key) = random_visible_key(db) {
        let has_expired = db.expire_if_needed(&key);
        if !has_expired {
            return Ok(Reply::Bulk(key));
        }

        // An expired key that was not deleted could be picked forever.
        if db.keys().get(&key).is_some() {
            attempts += 1;
        }
        if attempts == MAX_ATTEMPTS {
            return Ok(Reply::Bulk(key));
        }
    }
    Ok(Reply::Nil)
}

/// Picks a random key, except from the slots that the server hides from KEYS, SCAN and RANDOMKEY.
fn random_visible_key(db: &mut Db<'_>) -> Option<Vec<u8>> {
    let index = random_index(db, db.keys().len())?;
    let key = db.keys().key_at(index)?;
    if !db.server.is_hidden(Slot::of_key(key)) {
        return Some(key.to_vec());
    }

    // Pick again among the visible keys. This visits every slot, but is rarely needed.
    let mut index = random_index(db, count_visible(db))?;
    let keys = db.keys();
    let hidden = db.server.hidden_slots();
    for slot in keys.slots().filter(|&slot| !hidden.contains(slot)) {
        let count = keys.count_in_slot(slot);
        if index < count {
            return keys.key_in_slot(slot, index).map(Vec::from);
        }
        index -= count;
    }
    None
}

fn random_index(db: &mut Db<'_>, len: usize) -> Option<usize> {
    let len = u32::try_from(len).ok().filter(|&len| len > 0)?;
    Some(db.server.rng().below(len) as usize)
}

pub fn dbsize(db: &mut Db<'_>) -> CommandResult {
    let count = if db.server.counts_hidden_keys() { db.keys().len() } else { count_visible(db) };
    Ok(Reply::Int(count as i64))
}

/// Counts the keys outside hidden slots.
fn count_visible(db: &Db<'_>) -> usize {
    let keys = db.keys();
    let hidden = db.server.hidden_slots();
    keys.len() - hidden.iter().map(|slot| keys.count_in_slot(slot)).sum::<usize>()
}

/// The conditions under which the EXPIRE commands change a TTL.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ExpireOptions {
    /// NX: only if there is no TTL.
    if_no_ttl: bool,
    /// XX: only if there is a TTL.
    if_has_ttl: bool,
    /// GT: only if the new expiry is later. A missing TTL counts as infinite.
    if_later: bool,
    /// LT: only if the new expiry is earlier.
    if_earlier: bool,
}

impl ExpireOptions {
    /// Parses the NX, XX, GT and LT conditions, and rejects incompatible combinations.
    pub(super) fn parse(words: &[Vec<u8>]) -> Result<ExpireOptions, CommandError> {
        let mut options = ExpireOptions::default();
        for word in words {
            match word.to_ascii_lowercase().as_slice() {
                b"nx" => options.if_no_ttl = true,
                b"xx" => options.if_has_ttl = true,
                b"gt" => options.if_later = true,
                b"lt" => options.if_earlier = true,
                _ => {
                    let word = text(word);
                    return Err(CommandError::err(format_args!("Unsupported option {word}")));
                }
            }
        }

        if options.if_no_ttl && (options.if_has_ttl || options.if_later || options.if_earlier) {
            return Err(CommandError::from_static(
                "ERR NX and XX, GT or LT options at the same time are not compatible",
            ));
        }
        if options.if_later && options.if_earlier {
            return Err(CommandError::from_static(
                "ERR GT and LT options at the same time are not compatible",
            ));
        }
        Ok(options)
    }

    /// Returns true if the conditions allow the `old` deadline to be replaced with `new`.
    pub(super) fn allow(self, old: Option<Millis>, new: Millis) -> bool {
        let Some(old) = old else { return !self.if_has_ttl && !self.if_later };
        let fails_gt = self.if_later && new <= old;
        let fails_lt = self.if_earlier && new >= old;
        !self.if_no_ttl && !fails_gt && !fails_lt
    }
}

/// Implements `EXPIRE|PEXPIRE|EXPIREAT|PEXPIREAT key time [NX|XX|GT|LT]`.
pub fn expire(db: &mut Db<'_>, unit: TimeUnit) -> CommandResult {
    let key = db.key(1);
    let options = ExpireOptions::parse(&db.args[3..])?;
    let deadline =
        unit.deadline(db.integer_arg(2)?, db.now).ok_or_else(|| db.invalid_expire_time())?;

    if !db.exists(key) || !options.allow(db.deadline_of(key), deadline) {
        return Ok(Reply::Int(0));
    }
    if db.is_already_expired(deadline) {
        db.expire_now(key);
        return Ok(Reply::Int(1));
    }

    db.expire_at(key, deadline);
    db.record_change(&key);
    if PROPAGATES_ABSOLUTE_TTL.is_in(db.release) {
        // The conditions are kept, so a replica that lacks them skips the command.
        let command = args([b"PEXPIREAT", key.bytes, deadline.to_string().as_bytes()]);
        db.propagate_instead(command.iter().chain(&db.args[3..]));
    }
    Ok(Reply::Int(1))
}

/// Implements TTL, PTTL, EXPIRETIME and PEXPIRETIME. Replies -2 if the key does not exist and -1 if
/// it has no TTL.
pub fn ttl(db: &mut Db<'_>, unit: TimeUnit) -> CommandResult {
    let key = db.arg(1);
    if db.read(key).is_none() {
        return Ok(Reply::Int(-2));
    }
    let millis = match db.keys().get(key).and_then(|entry| entry.expires_at) {
        None => -1,
        Some(deadline) if unit.is_absolute => deadline.0,
        Some(deadline) => (deadline - db.now).0.max(0),
    };
    if millis < 0 {
        return Ok(Reply::Int(millis));
    }

    let rounded = millis.saturating_add(unit.millis / 2) / unit.millis;
    Ok(Reply::Int(rounded))
}

pub fn persist(db: &mut Db<'_>) -> CommandResult {
    let key = db.arg(1);
    if !db.exists(key) {
        return Ok(Reply::Int(0));
    }

    let had_ttl = db.keys_mut().set_expiry(key, None).is_some();
    if had_ttl {
        db.notify_modified(key, EventClass::GENERIC, "persist");
    }
    Ok(Reply::Int(i64::from(had_ttl)))
}

pub fn type_of(db: &mut Db<'_>) -> CommandResult {
    let key = db.arg(1);
    Ok(Reply::Status(db.read(key).map_or("none", Value::type_name).to_owned()))
}

/// Implements `RENAME key newkey`.
pub fn rename(db: &mut Db<'_>) -> CommandResult {
    rename_to(db, true)?;
    Ok(Reply::ok())
}

/// Implements `RENAMENX key newkey`.
pub fn renamenx(db: &mut Db<'_>) -> CommandResult {
    Ok(Reply::Int(i64::from(rename_to(db, false)?)))
}

/// Renames a key and returns true on success. An existing destination is only replaced if
/// `overwrite` is set.
fn rename_to(db: &mut Db<'_>, overwrite: bool) -> Result<bool, CommandError> {
    let from = db.arg(1);
    let to = db.arg(2);
    if !db.exists(from) {
        return Err(CommandError::NO_SUCH_KEY);
    }
    if from == to || (db.exists(to) && !overwrite) {
        return Ok(false);
    }
    if let Some(entry) = db.remove(from.into()) {
        db.touch(from);
        db.recreate(to.into(), entry, &[("rename_from", from), ("rename_to", to)]);
    }
    Ok(true)
}

/// The options of COPY.
struct KeyCopyOptions {
    target_db: u32,
    replace: bool,
}

impl KeyCopyOptions {
    fn parse(db: &Db<'_>) -> Result<KeyCopyOptions, CommandError> {
        let mut options = KeyCopyOptions { target_db: db.keys().selected(), replace: false };
        let mut words = db.args[3..].iter();
        while let Some(word) = words.next() {
            if error::is_keyword(word, "replace") {
                options.replace = true;
            } else if error::is_keyword(word, "db") {
                let number = words.next().ok_or(CommandError::SYNTAX)?;
                options.target_db = db.server.check_database(error::parse_database(number)?)?;
            } else {
                return Err(CommandError::SYNTAX);
            }
        }
        Ok(options)
    }
}

/// Implements `COPY source destination [DB number] [REPLACE]`.
pub fn copy(db: &mut Db<'_>) -> CommandResult {
    let source = db.arg(1);
    let target = db.arg(2);
    let source_db = db.keys().selected();
    let KeyCopyOptions { target_db, replace } = KeyCopyOptions::parse(db)?;

    if target_db != 0 && db.server.is_sharded() && !CLUSTER_HAS_DATABASES.is_in(db.release) {
        return Err(CommandError::from_static(
            "ERR Copying to another database is not allowed in cluster mode",
        ));
    }
    if source == target && source_db == target_db {
        return Err(CommandError::SAME_OBJECT);
    }
    if db.read_source_for_store(source.into()).is_none() {
        return Ok(Reply::Int(0));
    }

    db.server.select(target_db);
    let target_exists = db.exists(target);
    db.server.select(source_db);
    if target_exists && !replace {
        return Ok(Reply::Int(0));
    }

    db.server.reserve(db.keys().get(source).map_or(0, Footprint::footprint))?;
    if let Some(entry) = db.keys().get(source).cloned() {
        db.server.select(target_db);
        db.recreate(target.into(), entry, &[("copy_to", target)]);
        db.server.select(source_db);
    }
    Ok(Reply::Int(1))
}

/// Implements `OBJECT ENCODING|FREQ|IDLETIME|REFCOUNT key`.
pub fn object(db: &mut Db<'_>) -> CommandResult {
    if db.args.len() == 2 && db.arg_matches(1, "help") {
        return Ok(db.server.help());
    }
    let known = ["encoding", "freq", "idletime", "refcount"];
    if db.args.len() != 3 || !known.iter().any(|name| db.arg_matches(1, name)) {
        return Err(db.server.unknown_subcommand());
    }

    // OBJECT does not count as a keyspace hit or miss.
    let key = db.arg(2);
    let has_expired = db.expire_if_needed(key);
    if has_expired {
        return Ok(Reply::Nil);
    }
    let Some(entry) = db.keys().get(key) else { return Ok(Reply::Nil) };

    match error::keyword(db.arg(1)).as_str() {
        "encoding" => Ok(Reply::bulk(entry.encoding_for_release(db.release))),
        "freq" if db.server.has_lfu_policy() => Err(CommandError::not_modelled("object freq")),
        "freq" => Err(CommandError::from_static(
            "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please \
             note that when switching between policies at runtime LRU and LFU data will take \
             some time to adjust.",
        )),
        "idletime" => Err(CommandError::not_modelled("object idletime")),
        // Only REFCOUNT is left.
        _ => Ok(Reply::Int(refcount(entry))),
    }
}

/// Returns the OBJECT REFCOUNT of a value. Small integers are shared objects, which report
/// `i32::MAX`.
pub fn refcount(entry: &StoredValue) -> i64 {
    const SHARED_INTEGERS: std::ops::Range<i64> = 0..10_000;
    let Value::String(bytes) = &entry.value else { return 1 };
    match sim_core::text::number::parse(bytes) {
        Some(number) if !entry.is_raw && SHARED_INTEGERS.contains(&number) => i64::from(i32::MAX),
        _ => 1,
    }
}
