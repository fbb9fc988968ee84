//! Bitmap commands. Bit 0 is the most significant bit of the first byte.

use crate::commands::error::{CommandResult, integer};
use crate::commands::string::{MAX_BYTES, read, write};
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::footprint;
use crate::keys::keyspace::{Key, Value};
use crate::resp3::Reply;
use crate::rules::Since;
use crate::rules::version::Release;

/// Since Redis 7.0, a write that does not change any bits is neither counted as a change nor
/// propagated.
pub(super) const SKIPS_UNCHANGED_BITS: Since = Since::redis(7, 0);
const HAS_RANGE_UNITS: Since = Since::redis(7, 0);
/// Since Redis 7.2, an invalid range is an error even if the key does not exist.
const CHECKS_RANGE_FIRST: Since = Since::redis(7, 2);
const BITCOUNT_END_IS_OPTIONAL: Since = Since::VALKEY;
/// Since Redis 8.2, BITOP has DIFF, DIFF1, ANDOR and ONE.
const HAS_SET_OPERATORS: Since = Since::redis(8, 2);

/// Parses a bit offset. If `width` is given, the offset may also be written as `#n`, which means
/// `n * width`.
pub(super) fn offset(word: &[u8], width: Option<u32>) -> Result<usize, CommandError> {
    let wrong = CommandError::fixed("ERR bit offset is not an integer or out of range");
    let (digits, unit) = match (word.strip_prefix(b"#"), width) {
        (Some(digits), Some(width)) => (digits, i64::from(width)),
        _ => (word, 1),
    };
    let offset = integer(digits).ok().and_then(|number| number.checked_mul(unit));
    let offset = offset.filter(|offset| (0..MAX_BYTES * 8).contains(offset));
    offset.map(|offset| offset as usize).ok_or(wrong)
}

pub(super) fn bit(bytes: &[u8], at: usize) -> bool {
    bytes.get(at / 8).is_some_and(|byte| byte >> (7 - at % 8) & 1 == 1)
}

pub(super) fn set_bit(bytes: &mut [u8], at: usize, on: bool) {
    let mask = 1 << (7 - at % 8);
    match on {
        true => bytes[at / 8] |= mask,
        false => bytes[at / 8] &= !mask,
    }
}

/// Zero-pads the string at `key` so that it includes `last_bit`. Returns the string and whether it
/// was already long enough.
pub(super) fn grow_to_bit<'c>(
    db: &'c mut Db<'_>,
    key: Key<'_>,
    last_bit: usize,
) -> Result<(&'c mut Vec<u8>, bool), CommandError> {
    let is_new = write(db, key)?.is_none();
    db.reserve_string(&key, last_bit / 8 + 1)?;
    if is_new {
        db.keys_mut().insert(key, Value::String(Vec::new()));
        db.created(&key);
    }
    db.keys_mut().make_raw(key);
    let bytes = write(db, key)?.ok_or(CommandError::WRONG_TYPE)?;
    let is_long = bytes.len() > last_bit / 8;
    if !is_long {
        footprint::zero_extend(bytes, last_bit / 8 + 1);
    }
    Ok((bytes, is_long))
}

/// Implements `SETBIT key offset value`.
pub fn setbit(db: &mut Db<'_>) -> CommandResult {
    let (key, at) = (db.key(1), offset(db.arg(2), None)?);
    let on = match integer(db.arg(3)) {
        Ok(on @ 0..=1) => on == 1,
        _ => return Err(CommandError::fixed("ERR bit is not an integer or out of range")),
    };
    let always_counts = !SKIPS_UNCHANGED_BITS.is_in(db.release);
    let (bytes, was_long) = grow_to_bit(db, key, at)?;
    let before = bit(bytes, at);
    set_bit(bytes, at, on);
    if always_counts || before != on || !was_long {
        db.modified(&key, EventClass::STRING, "setbit");
    }
    Ok(Reply::Int(i64::from(before)))
}

/// Implements `GETBIT key offset`.
pub fn getbit(db: &mut Db<'_>) -> CommandResult {
    let (key, at) = (db.key(1), offset(db.arg(2), None)?);
    Ok(Reply::Int(i64::from(read(db, key)?.is_some_and(|bytes| bit(bytes, at)))))
}

/// The range argument of BITCOUNT or BITPOS.
#[derive(Debug, Clone, Copy, Default)]
struct BitRange {
    start: i64,
    end: Option<i64>,
    in_bits: bool,
}

impl BitRange {
    /// Parses `[start [end [BYTE|BIT]]]`. Where the end is optional, the unit is checked before it.
    fn parse(
        words: &[Vec<u8>],
        release: Release,
        unit_first: bool,
    ) -> Result<BitRange, CommandError> {
        if words.len() > 2 + usize::from(HAS_RANGE_UNITS.is_in(release)) {
            return Err(CommandError::SYNTAX);
        }
        let start = words.first().map_or(Ok(0), |word| integer(word))?;
        let end = words.get(1).map(|word| integer(word)).transpose();
        let in_bits = match words.get(2) {
            Some(unit) if unit.eq_ignore_ascii_case(b"bit") => true,
            Some(unit) if !unit.eq_ignore_ascii_case(b"byte") => {
                return Err(end.err().filter(|_| !unit_first).unwrap_or(CommandError::SYNTAX));
            }
            _ => false,
        };
        Ok(BitRange { start, end: end?, in_bits })
    }

    /// Resolves the range to bit offsets in a string of the given length.
    fn bit_offsets(self, bytes: usize) -> std::ops::Range<usize> {
        let unit = if self.in_bits { 1 } else { 8 };
        let len = (bytes * 8 / unit) as i64;
        let from_end = |index: i64| if index < 0 { (len + index).max(0) } else { index };
        let (start, end) = (from_end(self.start), from_end(self.end.unwrap_or(-1)).min(len - 1));
        if start > end {
            return 0..0;
        }
        start as usize * unit..(end as usize + 1) * unit
    }
}

/// Counts the set bits in a range.
fn ones(bytes: &[u8], range: std::ops::Range<usize>) -> u32 {
    let whole = range.start.next_multiple_of(8)..range.end / 8 * 8;
    if whole.start >= whole.end {
        return range.filter(|at| bit(bytes, *at)).count() as u32;
    }
    let edges = (range.start..whole.start).chain(whole.end..range.end);
    let inner = bytes[whole.start / 8..whole.end / 8].iter().map(|byte| byte.count_ones());
    inner.sum::<u32>() + edges.filter(|at| bit(bytes, *at)).count() as u32
}

/// Implements `BITCOUNT key [start end [BYTE|BIT]]`.
pub fn bitcount(db: &mut Db<'_>) -> CommandResult {
    let (key, words, release) = (db.key(1), &db.args[2..], db.release);
    let range = || match words.len() {
        1 if !BITCOUNT_END_IS_OPTIONAL.is_in(release) => Err(CommandError::SYNTAX),
        _ => BitRange::parse(words, release, BITCOUNT_END_IS_OPTIONAL.is_in(release)),
    };
    if CHECKS_RANGE_FIRST.is_in(release) {
        range()?;
    }
    let Some(bytes) = read(db, key)? else { return Ok(Reply::Int(0)) };
    // Redis 7.0 returns early for a reversed range, before it has checked the unit.
    let has_unit = words.len() == 3 && HAS_RANGE_UNITS.is_in(release);
    let bounds = if has_unit { BitRange::parse(&words[..2], release, false)? } else { range()? };
    if bounds.start < 0 && bounds.end.is_some_and(|end| end < bounds.start) {
        return Ok(Reply::Int(0));
    }
    let range = range()?;
    Ok(Reply::Int(ones(bytes, range.bit_offsets(bytes.len())).into()))
}

/// Implements `BITPOS key bit [start [end [BYTE|BIT]]]`.
pub fn bitpos(db: &mut Db<'_>) -> CommandResult {
    let (key, words, release) = (db.key(1), &db.args[3..], db.release);
    let wanted = match db.integer(2)? {
        bit @ 0..=1 => bit == 1,
        _ => return Err(CommandError::fixed("ERR The bit argument must be 1 or 0.")),
    };
    if CHECKS_RANGE_FIRST.is_in(release) {
        BitRange::parse(words, release, true)?;
    }
    let Some(bytes) = read(db, key)? else { return Ok(Reply::Int(if wanted { -1 } else { 0 })) };
    let range = BitRange::parse(words, release, true)?;
    let offsets = range.bit_offsets(bytes.len());
    let skip_byte = if wanted { 0 } else { 0xff };
    let mut at = offsets.start;
    while at < offsets.end {
        if at % 8 == 0 && bytes[at / 8] == skip_byte {
            at += 8;
        } else if bit(bytes, at) == wanted {
            return Ok(Reply::Int(at as i64));
        } else {
            at += 1;
        }
    }
    // Without an explicit end, the string is treated as padded with zeros on the right.
    let is_zero_padded = !wanted && range.end.is_none() && !offsets.is_empty();
    Ok(Reply::Int(if is_zero_padded { offsets.end as i64 } else { -1 }))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BitOperation {
    And,
    Or,
    Xor,
    Not,
    /// Bits set in the first string and in none of the others.
    Diff,
    /// Bits set in any other string but not in the first.
    Diff1,
    /// Bits set in the first string and in at least one other.
    AndOr,
    /// Bits set in exactly one string.
    One,
}

impl BitOperation {
    fn parse(word: &[u8], release: Release) -> Result<BitOperation, CommandError> {
        let is_new = HAS_SET_OPERATORS.is_in(release);
        Ok(match word.to_ascii_lowercase().as_slice() {
            b"and" => BitOperation::And,
            b"or" => BitOperation::Or,
            b"xor" => BitOperation::Xor,
            b"not" => BitOperation::Not,
            b"diff" if is_new => BitOperation::Diff,
            b"diff1" if is_new => BitOperation::Diff1,
            b"andor" if is_new => BitOperation::AndOr,
            b"one" if is_new => BitOperation::One,
            _ => return Err(CommandError::SYNTAX),
        })
    }

    /// Computes one byte of the result.
    fn apply(self, first: u8, others: impl Iterator<Item = u8>) -> u8 {
        match self {
            BitOperation::And => others.fold(first, |all, byte| all & byte),
            BitOperation::Or => others.fold(first, |all, byte| all | byte),
            BitOperation::Xor => others.fold(first, |all, byte| all ^ byte),
            BitOperation::Not => !first,
            BitOperation::Diff => first & !others.fold(0, |all, byte| all | byte),
            BitOperation::Diff1 => !first & others.fold(0, |all, byte| all | byte),
            BitOperation::AndOr => first & others.fold(0, |all, byte| all | byte),
            BitOperation::One => {
                let (once, more) = others
                    .fold((first, 0), |(once, more), byte| (once | byte, more | (once & byte)));
                once & !more
            }
        }
    }
}

/// Implements `BITOP operation destination key [key …]`.
pub fn bitop(db: &mut Db<'_>) -> CommandResult {
    let operation = BitOperation::parse(db.arg(1), db.release)?;
    let (target, keys) = (db.key(2), &db.args[3..]);
    if operation == BitOperation::Not && keys.len() > 1 {
        return Err(CommandError::fixed("ERR BITOP NOT must be called with a single source key."));
    }
    let needs_two = [BitOperation::Diff, BitOperation::Diff1, BitOperation::AndOr];
    if needs_two.contains(&operation) && keys.len() < 2 {
        return Err(CommandError::err(format_args!(
            "BITOP {} must be called with at least two source keys.",
            String::from_utf8_lossy(db.arg(1)).to_uppercase()
        )));
    }
    let mut strings = Vec::new();
    for key in keys {
        strings.push(read(db, key.into())?.cloned().unwrap_or_default());
    }
    let len = strings.iter().map(Vec::len).max().unwrap_or(0);
    if len == 0 {
        db.delete(target);
        return Ok(Reply::Int(0));
    }
    let byte = |string: &Vec<u8>, at: usize| string.get(at).copied().unwrap_or(0);
    let result = (0..len).map(|at| {
        operation.apply(byte(&strings[0], at), strings[1..].iter().map(|string| byte(string, at)))
    });
    db.reserve_string(&target, len)?;
    db.put_string(target, &result.collect::<Vec<u8>>());
    Ok(Reply::Int(len as i64))
}
