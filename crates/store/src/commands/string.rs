//! String commands.

use crate::commands::key::PROPAGATES_ABSOLUTE_TTL;
use crate::commands::{CommandError, CommandResult, Db, TimeUnit};
use crate::keys::footprint;
use crate::keys::keyspace::{Key, StoredValue, Value};
use crate::resp3::Reply;
use crate::text::number;
use crate::time::Millis;

/// The maximum length of a string (`proto-max-bulk-len`).
pub(super) const MAX_BYTES: i64 = 512 << 20;

accessors!(String, Vec<u8>);

fn bulk_or_nil(bytes: Option<&Vec<u8>>) -> Reply {
    bytes.map_or(Reply::Nil, Reply::bulk)
}

/// The TTL option of SET and GETEX.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Expiry {
    /// No TTL option. SET clears the TTL and GETEX keeps it.
    #[default]
    Unspecified,
    /// The KEEPTTL option of SET, or the PERSIST option of GETEX.
    Keyword,
    /// The EX, PX, EXAT or PXAT option. `word` is the index of the argument that holds the time.
    At { word: usize, unit: TimeUnit },
}

/// The options of SET and GETEX.
#[derive(Debug, Default)]
struct SetOptions {
    expiry: Expiry,
    absent: bool,
    present: bool,
    get: bool,
}

impl SetOptions {
    /// Parses the options starting at index `at`.
    fn parse(db: &Db<'_>, at: usize, keyword: &str, set: bool) -> Result<SetOptions, CommandError> {
        let mut options = SetOptions::default();
        let mut at = at;
        while at < db.args.len() {
            if set && db.is(at, "nx") && !options.present && !options.get {
                options.absent = true;
            } else if set && db.is(at, "xx") && !options.absent {
                options.present = true;
            } else if set && db.is(at, "get") && !options.absent {
                options.get = true;
            } else if db.is(at, keyword)
                && matches!(options.expiry, Expiry::Unspecified | Expiry::Keyword)
            {
                options.expiry = Expiry::Keyword;
            } else {
                options.expiry = options.time(db, at)?;
                at += 1;
            }
            at += 1;
        }
        Ok(options)
    }

    /// Parses EX, PX, EXAT or PXAT at index `at`. If the same option is repeated, the last value
    /// wins.
    fn time(&self, db: &Db<'_>, at: usize) -> Result<Expiry, CommandError> {
        let unit = TimeUnit::named(db.arg(at)).filter(|_| at + 1 < db.args.len());
        let unit = unit.ok_or(CommandError::SYNTAX)?;
        match self.expiry {
            Expiry::Unspecified => {}
            Expiry::At { unit: other, .. } if other == unit => {}
            _ => return Err(CommandError::SYNTAX),
        }
        Ok(Expiry::At { word: at + 1, unit })
    }

    /// Returns the time at which the key expires.
    fn deadline(&self, db: &Db<'_>) -> Result<Option<Millis>, CommandError> {
        match self.expiry {
            Expiry::At { word, unit } => deadline(db, word, unit).map(Some),
            _ => Ok(None),
        }
    }
}

/// Parses the TTL argument at index `word` and returns the deadline. The TTL must be positive.
fn deadline(db: &Db<'_>, word: usize, unit: TimeUnit) -> Result<Millis, CommandError> {
    let invalid = || CommandError::err(format_args!("invalid expire time in {}", db.name));
    let number = db.integer(word)?;
    unit.deadline(number, db.now).filter(|_| number > 0).ok_or_else(invalid)
}

/// Implements `SET key value [NX|XX] [GET] [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL]`.
pub fn set(db: &mut Db<'_>) -> CommandResult {
    let (key, value) = (db.key(1), db.arg(2));
    if db.args.len() == 3 {
        db.put_string(key, value);
        return Ok(Reply::ok());
    }
    let options = SetOptions::parse(db, 3, "keepttl", true)?;
    let deadline = options.deadline(db)?;
    if (options.absent && db.exists(key)) || (options.present && !db.exists(key)) {
        return Ok(Reply::Nil);
    }
    let reply = if options.get { bulk_or_nil(read(db, key)?) } else { Reply::ok() };
    let kept = match options.expiry {
        Expiry::Keyword => db.keys().get(key).and_then(|entry| entry.expires),
        _ => None,
    };
    db.put_string(key, value);
    if let Some(deadline) = deadline.or(kept) {
        db.keys_mut().set_expiry(key, Some(deadline));
    }
    match deadline {
        Some(deadline) => propagate_set(db, &key, value, options.expiry, deadline),
        None if options.get => {
            let is_get = |word: &&Vec<u8>| word.eq_ignore_ascii_case(b"get");
            let (start, rest) = db.args.split_at(3);
            db.propagate_instead(start.iter().chain(rest.iter().filter(|word| !is_get(word))));
        }
        None => {}
    }
    Ok(reply)
}

/// Propagates a SET command with its TTL in milliseconds. Before Redis 7, relative TTLs are
/// propagated as is, so a replica only starts the countdown when it receives the command.
fn propagate_set(db: &mut Db<'_>, key: &[u8], value: &[u8], expiry: Expiry, deadline: Millis) {
    let (keyword, number) = match expiry {
        Expiry::At { unit, .. } if unit.is_absolute => ("PXAT", deadline),
        _ if PROPAGATES_ABSOLUTE_TTL.is_in(db.release) => ("PXAT", deadline),
        _ => ("PX", deadline - db.now),
    };
    let number = number.to_string();
    db.propagate_instead([b"SET", key, value, keyword.as_bytes(), number.as_bytes()]);
}

/// Implements `SETNX key value`.
pub fn setnx(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    if db.exists(key) {
        return Ok(Reply::Int(0));
    }
    db.put_string(key, db.arg(2));
    Ok(Reply::Int(1))
}

/// Implements `SETEX|PSETEX key time value`.
pub fn set_with_expiry(db: &mut Db<'_>, unit: TimeUnit) -> CommandResult {
    let deadline = deadline(db, 2, unit)?;
    let key = db.key(1);
    db.put_string(key, db.arg(3));
    db.keys_mut().set_expiry(key, Some(deadline));
    propagate_set(db, &key, db.arg(3), Expiry::Unspecified, deadline);
    Ok(Reply::ok())
}

pub fn get(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(bulk_or_nil(read(db, key)?))
}

/// Implements `GETEX key [EX s|PX ms|EXAT s|PXAT ms|PERSIST]`.
pub fn getex(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let options = SetOptions::parse(db, 2, "persist", false)?;
    let Some(bytes) = read(db, key)? else { return Ok(Reply::Nil) };
    let reply = Reply::bulk(bytes);
    match (options.expiry, options.deadline(db)?) {
        (Expiry::At { unit, .. }, Some(deadline)) if unit.is_absolute && deadline <= db.now => {
            db.delete(key);
            db.propagate_instead([b"DEL", key.bytes]);
        }
        (expiry, Some(deadline)) => {
            db.keys_mut().set_expiry(key, Some(deadline));
            db.touched(&key);
            let (command, number) = match expiry {
                Expiry::At { unit, .. } if unit.is_absolute => ("PEXPIREAT", deadline),
                _ if PROPAGATES_ABSOLUTE_TTL.is_in(db.release) => ("PEXPIREAT", deadline),
                _ => ("PEXPIRE", deadline - db.now),
            };
            db.propagate_instead([command.as_bytes(), key.bytes, number.to_string().as_bytes()]);
        }
        (Expiry::Keyword, None) if db.keys_mut().set_expiry(key, None).is_some() => {
            db.touched(&key);
            db.propagate_instead([b"PERSIST", key.bytes]);
        }
        _ => {}
    }
    Ok(reply)
}

pub fn getdel(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let reply = bulk_or_nil(read(db, key)?);
    db.delete(key);
    db.propagate_instead([b"DEL", key.bytes]);
    Ok(reply)
}

/// Implements `GETSET key value`.
pub fn getset(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let reply = bulk_or_nil(read(db, key)?);
    db.put_string(key, db.arg(2));
    db.propagate_instead([b"SET", key.bytes, db.arg(2)]);
    Ok(reply)
}

/// Implements `SETRANGE key offset value`.
pub fn setrange(db: &mut Db<'_>) -> CommandResult {
    let (key, piece) = (db.key(1), db.arg(3));
    let offset = db.integer(2)?;
    if offset < 0 {
        return Err(CommandError::fixed("ERR offset is out of range"));
    }
    let length = write(db, key)?.map(|bytes| bytes.len());
    if piece.is_empty() {
        return Ok(Reply::Int(length.unwrap_or(0) as i64));
    }
    if offset.saturating_add(piece.len() as i64) > MAX_BYTES {
        return Err(CommandError::fixed(
            "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
        ));
    }
    db.reserve_string(&key, offset as usize + piece.len())?;
    // The cast cannot overflow because the size was checked above.
    let offset = offset as usize;
    let bytes = write_or_create(db, key)?;
    if bytes.len() < offset + piece.len() {
        footprint::zero_extend(bytes, offset + piece.len());
    }
    bytes[offset..offset + piece.len()].copy_from_slice(piece);
    let length = bytes.len();
    db.keys_mut().make_raw(key);
    db.touched(&key);
    Ok(Reply::Int(length as i64))
}

/// Implements GETRANGE and its old name, SUBSTR.
pub fn getrange(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let (start, end) = (db.integer(2)?, db.integer(3)?);
    let Some(bytes) = read(db, key)? else { return Ok(Reply::bulk("")) };
    if start < 0 && end < 0 && start > end {
        return Ok(Reply::bulk(""));
    }
    let len = bytes.len() as i64;
    let from_end = |index: i64| if index < 0 { (len + index).max(0) } else { index };
    let (start, end) = (from_end(start), from_end(end).min(len - 1));
    if start > end || len == 0 {
        return Ok(Reply::bulk(""));
    }
    Ok(Reply::bulk(&bytes[start as usize..=end as usize]))
}

/// Implements `MGET key [key …]`.
pub fn mget(db: &mut Db<'_>) -> CommandResult {
    let keys = &db.args[1..];
    let values = keys.iter().map(|key| match db.read(key) {
        Some(Value::String(bytes)) => Reply::bulk(bytes),
        _ => Reply::Nil,
    });
    Ok(Reply::Array(values.collect()))
}

/// Returns the key-value arguments of MSET or MSETNX, checking that they come in pairs.
fn pairs<'a>(db: &Db<'a>) -> Result<&'a [Vec<u8>], CommandError> {
    if db.args.len().is_multiple_of(2) {
        return Err(CommandError::fixed("ERR wrong number of arguments for MSET"));
    }
    Ok(&db.args[1..])
}

/// Implements `MSET key value [key value …]`.
pub fn mset(db: &mut Db<'_>) -> CommandResult {
    for pair in pairs(db)?.chunks_exact(2) {
        db.put_string(&pair[0], &pair[1]);
    }
    Ok(Reply::ok())
}

/// Implements `MSETNX key value [key value …]`.
pub fn msetnx(db: &mut Db<'_>) -> CommandResult {
    let pairs = pairs(db)?;
    if pairs.chunks_exact(2).any(|pair| db.exists(&pair[0])) {
        return Ok(Reply::Int(0));
    }
    for pair in pairs.chunks_exact(2) {
        db.put_string(&pair[0], &pair[1]);
    }
    Ok(Reply::Int(1))
}

/// Adds `step` to an integer value, for INCR, DECR, INCRBY and DECRBY.
pub fn add(db: &mut Db<'_>, step: i64) -> CommandResult {
    let key = db.key(1);
    db.expire_if_needed(key);
    let plus = |before: i64| {
        let overflow = CommandError::fixed("ERR increment or decrement would overflow");
        before.checked_add(step).ok_or(overflow)
    };
    let after = match db.keys_mut().entry_mut(key) {
        Some(StoredValue { value: Value::String(bytes), raw, .. }) => {
            let after = plus(number::parse(bytes).ok_or(CommandError::NOT_AN_INTEGER)?)?;
            bytes.clear();
            number::write(after, bytes);
            *raw = false;
            after
        }
        Some(_) => return Err(CommandError::WRONG_TYPE),
        None => {
            let after = plus(0)?;
            db.keys_mut().insert_string(key, after.to_string().as_bytes());
            after
        }
    };
    db.touched(&key);
    Ok(Reply::Int(after))
}

/// Implements `INCRBY key increment`.
pub fn incrby(db: &mut Db<'_>) -> CommandResult {
    let step = db.integer(2)?;
    add(db, step)
}

/// Implements `DECRBY key decrement`.
pub fn decrby(db: &mut Db<'_>) -> CommandResult {
    // Negating `i64::MIN` wraps around to itself, as it does in Redis.
    let step = db.integer(2)?.wrapping_neg();
    add(db, step)
}

/// Implements `APPEND key value`.
pub fn append(db: &mut Db<'_>) -> CommandResult {
    let (key, tail) = (db.key(1), db.arg(2));
    let length = match write(db, key)? {
        Some(bytes) => {
            footprint::make_room(bytes, bytes.len() + tail.len());
            bytes.extend_from_slice(tail);
            let length = bytes.len();
            db.keys_mut().make_raw(key);
            length
        }
        None => {
            db.keys_mut().insert_string(key, tail);
            tail.len()
        }
    };
    db.touched(&key);
    Ok(Reply::Int(length as i64))
}

pub fn strlen(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, Vec::len) as i64))
}
