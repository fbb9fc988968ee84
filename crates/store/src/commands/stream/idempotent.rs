//! Idempotent producers: the IDMP options of XADD, XCFGSET and XIDMPRECORD.

use xxhash_rust::xxh3::xxh3_128;

use crate::commands::error::CommandResult;
use crate::commands::stream::{id, write};
use crate::commands::{CommandError, Db};
use crate::resp3::Reply;

/// The IDMP or IDMPAUTO option of XADD.
#[derive(Debug, Clone, Copy)]
pub(super) struct IdempotentId<'a> {
    pub(super) producer: &'a [u8],
    /// The ID, or `None` to derive it from the entry.
    name: Option<&'a [u8]>,
}

impl<'a> IdempotentId<'a> {
    /// Parses the option at `at`, if there is one. Returns the number of values that it has.
    pub(super) fn parse(
        db: &Db<'a>,
        at: usize,
        found: &mut Option<IdempotentId<'a>>,
    ) -> Result<Option<usize>, CommandError> {
        let (option, producer, name) = match &db.args[at + 1..] {
            [producer, name, ..] if db.is(at, "idmp") => ("IDMP", producer, Some(name.as_slice())),
            [producer, ..] if db.is(at, "idmpauto") => ("IDMPAUTO", producer, None),
            _ => return Ok(None),
        };
        let problem = match found.replace(IdempotentId { producer, name }) {
            Some(_) => "IDMP/IDMPAUTO specified multiple times".to_owned(),
            None if producer.is_empty() => format!("{option} requires a non-empty producer ID"),
            None if name == Some(b"") => "IDMP requires a non-empty idempotent ID".to_owned(),
            None => return Ok(Some(1 + usize::from(name.is_some()))),
        };
        Err(CommandError::err(format_args!("syntax error, {problem}")))
    }

    /// Returns the ID for an entry. As in Redis, a derived ID ignores the order of the fields.
    pub(super) fn name(self, words: &[Vec<u8>]) -> Vec<u8> {
        let hash = |pair: &[Vec<u8>]| {
            xxh3_128(&[&(pair[0].len() as u64).to_le_bytes(), &pair.concat()[..]].concat())
        };
        let derive = || words.chunks(2).map(hash).fold(0, u128::wrapping_add).to_le_bytes().into();
        self.name.map_or_else(derive, <[u8]>::to_vec)
    }
}

/// Implements `XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]`.
pub fn xcfgset(db: &mut Db<'_>) -> CommandResult {
    const OPTIONS: [(&str, i64, &str); 2] =
        [("IDMP-DURATION", 86_400, "seconds"), ("IDMP-MAXSIZE", 10_000, "entries")];
    let key = db.key(1);
    write(db, key)?.ok_or(CommandError::NO_SUCH_KEY)?;
    let mut values = [None; 2];
    for at in (2..db.args.len()).step_by(2) {
        let option = OPTIONS.iter().position(|(name, ..)| db.is(at, name));
        let option = option.filter(|_| at + 1 < db.args.len()).ok_or(CommandError::SYNTAX)?;
        let (name, max, unit) = OPTIONS[option];
        if values[option].is_some() {
            return Err(CommandError::err(format_args!("{name} specified multiple times")));
        }
        let value = db.integer(at + 1)?;
        if !(1..=max).contains(&value) {
            return Err(CommandError::err(format_args!(
                "{name} must be between 1 and {max} {unit}"
            )));
        }
        values[option] = Some(value.unsigned_abs());
    }
    if values == [None; 2] {
        return Err(CommandError::fixed("ERR At least one parameter must be specified"));
    }
    let log = &mut write(db, key)?.ok_or(CommandError::NO_SUCH_KEY)?.idempotency;
    let new = (values[0].unwrap_or(log.duration), values[1].unwrap_or(log.max_size));
    if new != (log.duration, log.max_size) {
        (log.duration, log.max_size) = new;
        log.producers.clear();
        db.server.count_changes(1);
    }
    Ok(Reply::ok())
}

/// Implements `XIDMPRECORD key producer idempotent-id entry-id`, which AOF rewrites use.
pub fn xidmprecord(db: &mut Db<'_>) -> CommandResult {
    let (key, producer, name, now) = (db.key(1), db.arg(2), db.arg(3), db.now);
    let id = id(db.arg(4), 0)?;
    if producer.is_empty() {
        return Err(CommandError::fixed("ERR producer ID must be non-empty"));
    }
    if name.is_empty() {
        return Err(CommandError::fixed("ERR idempotent ID must be non-empty"));
    }
    let stream = write(db, key)?.ok_or(CommandError::NO_SUCH_KEY)?;
    stream.get(id).ok_or(CommandError::fixed("ERR No such message in stream"))?;
    match stream.idempotency.find(producer, name, now) {
        Some(known) if known == id => {}
        Some(_) => {
            return Err(CommandError::fixed(
                "ERR IID already exists for this producer with a different stream ID",
            ));
        }
        None => {
            stream.idempotency.record(producer, name.to_vec(), id);
            db.server.count_changes(1);
        }
    }
    Ok(Reply::ok())
}
