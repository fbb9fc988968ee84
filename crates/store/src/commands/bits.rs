//! Bitmap commands. Bit 0 is the most significant bit of the first byte.

use crate::commands::error::{CommandResult, parse_integer};
use crate::commands::string::{MAX_BYTES, read, resolve_offset, write};
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::footprint;
use crate::keys::keyspace::{Key, Value};
use sim_core::resp3::Reply;
use sim_core::{Release, Since};

/// Since Redis 7.0, a write that does not change any bits is neither counted as a change nor
/// propagated.
pub(super) const SKIPS_UNCHANGED_BITS: Since = Since::redis(7, 0);
const HAS_RANGE_UNITS: Since = Since::redis(7, 0);
/// Since Redis 7.2, an invalid range is an error even if the key does not exist.
const CHECKS_RANGE_FIRST: Since = Since::redis(7, 2);
const BITCOUNT_END_IS_OPTIONAL: Since = Since::valkey(8, 0);
/// Since Redis 8.2, BITOP has DIFF, DIFF1, ANDOR and ONE.
const HAS_SET_OPERATORS: Since = Since::redis(8, 2);

/// Parses a bit offset. If `width` is given, the offset may also be written as `#n`, which means
/// `n * width`.
pub(super) fn parse_bit_offset(word: &[u8], width: Option<u32>) -> Result<usize, CommandError> {
    let (digits, unit) = match (word.strip_prefix(b"#"), width) {
        (Some(digits), Some(width)) => (digits, i64::from(width)),
        _ => (word, 1),
    };

    match parse_integer(digits).ok().and_then(|number| number.checked_mul(unit)) {
        Some(offset) if (0..MAX_BYTES * 8).contains(&offset) => Ok(offset as usize),
        _ => Err(CommandError::from_static("ERR bit offset is not an integer or out of range")),
    }
}

pub(super) fn bit(bytes: &[u8], offset: usize) -> bool {
    bytes.get(offset / 8).is_some_and(|byte| byte >> (7 - offset % 8) & 1 == 1)
}

pub(super) fn set_bit(bytes: &mut [u8], offset: usize, on: bool) {
    let mask = 1 << (7 - offset % 8);
    if on {
        bytes[offset / 8] |= mask;
    } else {
        bytes[offset / 8] &= !mask;
    }
}

/// Zero-pads the string at `key` so that it includes `last_bit`. Returns the string and whether it
/// was already long enough.
pub(super) fn grow_to_bit<'c>(
    db: &'c mut Db<'_>,
    key: Key<'_>,
    last_bit: usize,
) -> Result<(&'c mut Vec<u8>, bool), CommandError> {
    let min_len = last_bit / 8 + 1;
    let is_new = write(db, key)?.is_none();
    db.reserve_string(&key, min_len)?;

    if is_new {
        db.keys_mut().insert(key, Value::String(Vec::new()));
        db.notify_created(&key);
    }
    db.keys_mut().make_raw(key);

    let bytes = write(db, key)?.ok_or(CommandError::WRONG_TYPE)?;
    let was_long_enough = bytes.len() >= min_len;
    if !was_long_enough {
        footprint::zero_extend(bytes, min_len);
    }
    Ok((bytes, was_long_enough))
}

/// Implements `SETBIT key offset value`.
pub fn setbit(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let offset = parse_bit_offset(db.arg(2), None)?;
    let new = match parse_integer(db.arg(3)) {
        Ok(0) => false,
        Ok(1) => true,
        _ => return Err(CommandError::from_static("ERR bit is not an integer or out of range")),
    };

    let (bytes, was_long_enough) = grow_to_bit(db, key, offset)?;
    let old = bit(bytes, offset);
    set_bit(bytes, offset, new);

    let is_changed = old != new || !was_long_enough;
    if is_changed || !SKIPS_UNCHANGED_BITS.is_in(db.release) {
        db.notify_modified(&key, EventClass::STRING, "setbit");
    }
    Ok(Reply::Int(i64::from(old)))
}

/// Implements `GETBIT key offset`.
pub fn getbit(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let offset = parse_bit_offset(db.arg(2), None)?;
    let is_set = read(db, key)?.is_some_and(|bytes| bit(bytes, offset));
    Ok(Reply::Int(i64::from(is_set)))
}

/// The range argument of BITCOUNT or BITPOS.
#[derive(Debug, Clone, Copy, Default)]
struct BitRange {
    start: i64,
    end: Option<i64>,
    in_bits: bool,
}

impl BitRange {
    /// Parses `[start [end [BYTE|BIT]]]`. With `checks_unit_first`, an invalid unit is reported
    /// before an invalid end.
    fn parse(
        words: &[Vec<u8>],
        release: Release,
        checks_unit_first: bool,
    ) -> Result<BitRange, CommandError> {
        let max_words = if HAS_RANGE_UNITS.is_in(release) { 3 } else { 2 };
        if words.len() > max_words {
            return Err(CommandError::SYNTAX);
        }

        let start = words.first().map_or(Ok(0), |word| parse_integer(word))?;
        let parsed_unit = match words.get(2) {
            None => Ok(false),
            Some(unit) if unit.eq_ignore_ascii_case(b"byte") => Ok(false),
            Some(unit) if unit.eq_ignore_ascii_case(b"bit") => Ok(true),
            Some(_) => Err(CommandError::SYNTAX),
        };
        if checks_unit_first && let Err(error) = parsed_unit {
            return Err(error);
        }

        let end = words.get(1).map(|word| parse_integer(word)).transpose()?;
        Ok(BitRange { start, end, in_bits: parsed_unit? })
    }

    /// Parses the range of BITCOUNT. Where the end is optional, the unit is checked before it.
    fn for_bitcount(words: &[Vec<u8>], release: Release) -> Result<BitRange, CommandError> {
        let is_end_optional = BITCOUNT_END_IS_OPTIONAL.is_in(release);
        if words.len() == 1 && !is_end_optional {
            return Err(CommandError::SYNTAX);
        }
        BitRange::parse(words, release, is_end_optional)
    }

    /// Parses the range of BITPOS, whose end is always optional.
    fn for_bitpos(words: &[Vec<u8>], release: Release) -> Result<BitRange, CommandError> {
        BitRange::parse(words, release, true)
    }

    /// Resolves the range to bit offsets in a string of the given length.
    fn bit_offsets(self, bytes: usize) -> std::ops::Range<usize> {
        let unit = if self.in_bits { 1 } else { 8 };
        let len = (bytes * 8 / unit) as i64;
        let start = resolve_offset(self.start, len);
        let end = resolve_offset(self.end.unwrap_or(-1), len).min(len - 1);
        if start > end {
            return 0..0;
        }
        start as usize * unit..(end as usize + 1) * unit
    }
}

/// Counts the set bits in a range.
fn count_ones(bytes: &[u8], range: std::ops::Range<usize>) -> u32 {
    let aligned = range.start.next_multiple_of(8)..range.end / 8 * 8;
    if aligned.is_empty() {
        return range.filter(|offset| bit(bytes, *offset)).count() as u32;
    }

    // Count whole bytes at once, and only the partial bytes at either end bit by bit.
    let whole_bytes = &bytes[aligned.start / 8..aligned.end / 8];
    let in_whole_bytes: u32 = whole_bytes.iter().map(|byte| byte.count_ones()).sum();
    let edges = (range.start..aligned.start).chain(aligned.end..range.end);
    in_whole_bytes + edges.filter(|offset| bit(bytes, *offset)).count() as u32
}

/// Returns the offset of the first bit in `range` that equals `wanted`.
fn find_bit(bytes: &[u8], range: std::ops::Range<usize>, wanted: bool) -> Option<usize> {
    let skip_byte = if wanted { 0 } else { 0xff };
    let mut offset = range.start;
    while offset < range.end {
        if offset.is_multiple_of(8) && bytes[offset / 8] == skip_byte {
            offset += 8;
        } else if bit(bytes, offset) == wanted {
            return Some(offset);
        } else {
            offset += 1;
        }
    }
    None
}

/// Implements `BITCOUNT key [start end [BYTE|BIT]]`.
pub fn bitcount(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let range_args = &db.args[2..];
    let release = db.release;

    // Newer releases reject an invalid range even if the key is missing.
    if CHECKS_RANGE_FIRST.is_in(release) {
        BitRange::for_bitcount(range_args, release)?;
    }
    let Some(bytes) = read(db, key)? else { return Ok(Reply::Int(0)) };

    // Redis 7.0 returns early for a reversed range, before it has checked the unit.
    let has_unit = range_args.len() == 3 && HAS_RANGE_UNITS.is_in(release);
    let without_unit = if has_unit { &range_args[..2] } else { range_args };
    let bounds = BitRange::for_bitcount(without_unit, release)?;
    let is_reversed = bounds.start < 0 && bounds.end.is_some_and(|end| end < bounds.start);
    if is_reversed {
        return Ok(Reply::Int(0));
    }

    let offsets = BitRange::for_bitcount(range_args, release)?.bit_offsets(bytes.len());
    Ok(Reply::Int(count_ones(bytes, offsets).into()))
}

/// Implements `BITPOS key bit [start [end [BYTE|BIT]]]`.
pub fn bitpos(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let range_args = &db.args[3..];
    let release = db.release;
    let seeks_set_bit = match db.integer_arg(2)? {
        0 => false,
        1 => true,
        _ => return Err(CommandError::from_static("ERR The bit argument must be 1 or 0.")),
    };

    // Newer releases reject an invalid range even if the key is missing.
    if CHECKS_RANGE_FIRST.is_in(release) {
        BitRange::for_bitpos(range_args, release)?;
    }
    let Some(bytes) = read(db, key)? else {
        // A missing key counts as an endless string of zeros.
        return Ok(Reply::Int(if seeks_set_bit { -1 } else { 0 }));
    };

    let range = BitRange::for_bitpos(range_args, release)?;
    let offsets = range.bit_offsets(bytes.len());
    if let Some(offset) = find_bit(bytes, offsets.clone(), seeks_set_bit) {
        return Ok(Reply::Int(offset as i64));
    }

    // Without an explicit end, the string is treated as padded with zeros on the right.
    let is_zero_padded = !seeks_set_bit && range.end.is_none() && !offsets.is_empty();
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

    /// Computes one byte of BITOP's result from the corresponding byte of each source.
    fn apply(self, first: u8, others: impl Iterator<Item = u8>) -> u8 {
        match self {
            BitOperation::And => others.fold(first, |all, byte| all & byte),
            BitOperation::Or => others.fold(first, |all, byte| all | byte),
            BitOperation::Xor => others.fold(first, |all, byte| all ^ byte),
            BitOperation::Not => !first,
            BitOperation::Diff => first & !others.fold(0, |all, byte| all | byte),
            BitOperation::Diff1 => !first & others.fold(0, |all, byte| all | byte),
            BitOperation::AndOr => first & others.fold(0, |all, byte| all | byte),
            // Keeps the bits that are set in exactly one source.
            BitOperation::One => {
                let mut seen = first;
                let mut repeated = 0;
                for byte in others {
                    repeated |= seen & byte;
                    seen |= byte;
                }
                seen & !repeated
            }
        }
    }
}

/// Implements `BITOP operation destination key [key …]`.
pub fn bitop(db: &mut Db<'_>) -> CommandResult {
    let operation = BitOperation::parse(db.arg(1), db.release)?;
    let target = db.key(2);
    let keys = &db.args[3..];

    if operation == BitOperation::Not && keys.len() > 1 {
        return Err(CommandError::from_static(
            "ERR BITOP NOT must be called with a single source key.",
        ));
    }
    let needs_two_sources =
        matches!(operation, BitOperation::Diff | BitOperation::Diff1 | BitOperation::AndOr);
    if needs_two_sources && keys.len() < 2 {
        return Err(CommandError::err(format_args!(
            "BITOP {} must be called with at least two source keys.",
            String::from_utf8_lossy(db.arg(1)).to_uppercase()
        )));
    }

    let mut sources = Vec::new();
    for key in keys {
        sources.push(read(db, key.into())?.cloned().unwrap_or_default());
    }
    let len = sources.iter().map(Vec::len).max().unwrap_or(0);
    if len == 0 {
        db.delete(target);
        return Ok(Reply::Int(0));
    }

    db.reserve_string(&target, len)?;
    let mut result = vec![0; len];
    for (index, byte) in result.iter_mut().enumerate() {
        let first = byte_or_zero(&sources[0], index);
        let others = sources[1..].iter().map(|source| byte_or_zero(source, index));
        *byte = operation.apply(first, others);
    }

    db.put_string(target, &result);
    Ok(Reply::Int(len as i64))
}

fn byte_or_zero(bytes: &[u8], index: usize) -> u8 {
    bytes.get(index).copied().unwrap_or(0)
}
