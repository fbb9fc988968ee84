//! Idempotent producers: the IDMP options of XADD, XCFGSET and XIDMPRECORD.

use xxhash_rust::xxh3::xxh3_128;

use crate::commands::error::{CommandResult, is_keyword, parse_integer};
use crate::commands::stream::{parse_id, write};
use crate::commands::{CommandError, Db};
use sim_core::resp3::Reply;

/// The IDMP or IDMPAUTO option of XADD.
#[derive(Debug, Clone, Copy)]
pub(super) struct IdempotentId<'a> {
    pub(super) producer: &'a [u8],
    /// The ID, or `None` to derive it from the entry.
    name: Option<&'a [u8]>,
}

impl<'a> IdempotentId<'a> {
    /// Parses the option at `index`, if there is one.
    pub(super) fn parse(db: &Db<'a>, index: usize) -> Option<IdempotentId<'a>> {
        match &db.args[index + 1..] {
            [producer, name, ..] if db.arg_matches(index, "idmp") => {
                Some(IdempotentId { producer, name: Some(name) })
            }
            [producer, ..] if db.arg_matches(index, "idmpauto") => {
                Some(IdempotentId { producer, name: None })
            }
            _ => None,
        }
    }

    /// Returns the number of arguments that follow the option's keyword.
    pub(super) fn value_count(self) -> usize {
        if self.name.is_some() { 2 } else { 1 }
    }

    /// Rejects empty IDs.
    pub(super) fn check(self) -> Result<(), CommandError> {
        if self.producer.is_empty() {
            let option = if self.name.is_some() { "IDMP" } else { "IDMPAUTO" };
            return Err(CommandError::err(format_args!(
                "syntax error, {option} requires a non-empty producer ID"
            )));
        }
        if self.name == Some(b"") {
            return Err(CommandError::from_static(
                "ERR syntax error, IDMP requires a non-empty idempotent ID",
            ));
        }
        Ok(())
    }

    /// Returns the ID for an entry. As in Redis, a derived ID ignores the order of the fields.
    pub(super) fn name(self, words: &[Vec<u8>]) -> Vec<u8> {
        if let Some(name) = self.name {
            return name.to_vec();
        }

        let mut sum = 0_u128;
        for pair in words.chunks(2) {
            let field_len = (pair[0].len() as u64).to_le_bytes();
            let hash = xxh3_128(&[&field_len, &pair.concat()[..]].concat());
            sum = sum.wrapping_add(hash);
        }
        sum.to_le_bytes().into()
    }
}

/// An option of XCFGSET.
struct IdmpSetting {
    name: &'static str,
    max: i64,
    unit: &'static str,
    value: Option<u64>,
}

impl IdmpSetting {
    fn set(&mut self, word: &[u8]) -> Result<(), CommandError> {
        let IdmpSetting { name, max, unit, .. } = *self;
        if self.value.is_some() {
            return Err(CommandError::err(format_args!("{name} specified multiple times")));
        }

        let value = parse_integer(word)?;
        if !(1..=max).contains(&value) {
            return Err(CommandError::err(format_args!(
                "{name} must be between 1 and {max} {unit}"
            )));
        }
        self.value = Some(value.unsigned_abs());
        Ok(())
    }
}

/// Implements `XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE count]`.
pub fn xcfgset(db: &mut Db<'_>) -> CommandResult {
    let options = &db.args[2..];
    let stream = write(db, db.key(1))?.ok_or(CommandError::NO_SUCH_KEY)?;
    if options.is_empty() {
        return Err(CommandError::from_static("ERR At least one parameter must be specified"));
    }

    let mut duration =
        IdmpSetting { name: "IDMP-DURATION", max: 86_400, unit: "seconds", value: None };
    let mut max_size =
        IdmpSetting { name: "IDMP-MAXSIZE", max: 10_000, unit: "entries", value: None };
    for option in options.chunks(2) {
        match option {
            [name, value] if is_keyword(name, duration.name) => duration.set(value)?,
            [name, value] if is_keyword(name, max_size.name) => max_size.set(value)?,
            _ => return Err(CommandError::SYNTAX),
        }
    }

    // Changing either setting discards the IDs recorded so far.
    let log = &mut stream.idempotency;
    let duration = duration.value.unwrap_or(log.duration);
    let max_size = max_size.value.unwrap_or(log.max_size);
    if duration != log.duration || max_size != log.max_size {
        log.duration = duration;
        log.max_size = max_size;
        log.producers.clear();
        db.server.count_changes(1);
    }
    Ok(Reply::ok())
}

/// Implements `XIDMPRECORD key producer idempotent-id entry-id`, which AOF rewrites use.
pub fn xidmprecord(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let producer = db.arg(2);
    let idempotent_id = db.arg(3);
    let now = db.now;
    let id = parse_id(db.arg(4))?;
    if producer.is_empty() {
        return Err(CommandError::from_static("ERR producer ID must be non-empty"));
    }
    if idempotent_id.is_empty() {
        return Err(CommandError::from_static("ERR idempotent ID must be non-empty"));
    }

    let stream = write(db, key)?.ok_or(CommandError::NO_SUCH_KEY)?;
    if stream.get(id).is_none() {
        return Err(CommandError::from_static("ERR No such message in stream"));
    }

    match stream.idempotency.find(producer, idempotent_id, now) {
        Some(recorded_id) if recorded_id == id => {}
        Some(_) => {
            return Err(CommandError::from_static(
                "ERR IID already exists for this producer with a different stream ID",
            ));
        }
        None => {
            stream.idempotency.record(producer, idempotent_id.to_vec(), id);
            db.server.count_changes(1);
        }
    }
    Ok(Reply::ok())
}
