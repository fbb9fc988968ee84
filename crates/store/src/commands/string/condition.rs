//! Comparisons with a string's value or digest: DELEX, DELIFEQ, DIGEST and the conditions of SET.

use xxhash_rust::xxh3::xxh3_64;

use crate::commands::string::{read, write};
use crate::commands::{CommandError, CommandResult, Db, key};
use crate::keys::keyspace::{Key, Value};
use sim_core::Since;
use sim_core::resp3::Reply;

const HAS_IFEQ: Since = Since::redis(8, 4).and_valkey(8, 1);
const HAS_OTHER_COMPARISONS: Since = Since::redis(8, 4);

/// The IFEQ, IFNE, IFDEQ or IFDNE option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ValueCondition {
    wants_equal: bool,
    uses_digest: bool,
}

impl ValueCondition {
    /// Parses the option at `index`, if the release has it.
    pub(super) fn parse_option(db: &Db<'_>, index: usize) -> Option<ValueCondition> {
        let has_all = HAS_OTHER_COMPARISONS.is_in(db.release);
        if db.arg_matches(index, "ifeq") && HAS_IFEQ.is_in(db.release) {
            Some(ValueCondition { wants_equal: true, uses_digest: false })
        } else if db.arg_matches(index, "ifne") && has_all {
            Some(ValueCondition { wants_equal: false, uses_digest: false })
        } else if db.arg_matches(index, "ifdeq") && has_all {
            Some(ValueCondition { wants_equal: true, uses_digest: true })
        } else if db.arg_matches(index, "ifdne") && has_all {
            Some(ValueCondition { wants_equal: false, uses_digest: true })
        } else {
            None
        }
    }

    /// Evaluates the comparison. A missing value differs from every operand.
    pub(super) fn is_satisfied(
        self,
        value: Option<&[u8]>,
        operand: &[u8],
    ) -> Result<bool, CommandError> {
        let is_equal = match value {
            None => false,
            Some(value) if !self.uses_digest => value == operand,
            Some(_) if operand.len() != 16 => {
                return Err(CommandError::from_static(
                    "ERR must be exactly 16 hexadecimal characters",
                ));
            }
            Some(value) => digest_of(value).as_bytes().eq_ignore_ascii_case(operand),
        };
        Ok(is_equal == self.wants_equal)
    }
}

fn digest_of(value: &[u8]) -> String {
    format!("{:016x}", xxh3_64(value))
}

/// Implements `DIGEST key`.
pub fn digest(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(read(db, key)?.map_or(Reply::Nil, |value| Reply::bulk(digest_of(value))))
}

fn delete_if(db: &mut Db<'_>, key: Key<'_>, matches: bool) -> Reply {
    if matches {
        db.delete(key);
        db.propagate_instead([b"DEL", key.bytes]);
    }
    Reply::Int(matches.into())
}

/// Implements `DELEX key [IFEQ value|IFNE value|IFDEQ digest|IFDNE digest]`.
pub fn delex(db: &mut Db<'_>) -> CommandResult {
    let (key, operand) = match db.args {
        [_, _] => return key::del(db),
        [_, _, _, operand] => (db.key(1), operand),
        _ => return Err(CommandError::wrong_arity(db.name)),
    };

    // An invalid condition is only reported if the key holds a string.
    let condition = ValueCondition::parse_option(db, 2)
        .ok_or(CommandError::from_static("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE"));
    let matches = match db.read(key) {
        None => false,
        Some(Value::String(value)) => condition?.is_satisfied(Some(value), operand)?,
        Some(_) => {
            return Err(CommandError::from_static(
                "ERR Key should be of string type if conditions are specified",
            ));
        }
    };
    Ok(delete_if(db, key, matches))
}

/// Implements `DELIFEQ key value`.
pub fn delifeq(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let operand = db.arg(2);
    let matches = write(db, key)?.is_some_and(|value| value[..] == *operand);
    Ok(delete_if(db, key, matches))
}
