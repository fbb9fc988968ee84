//! The ziplist encoding, in which each entry starts with the length of the previous one.

use crate::keys::rdb::decode_signed;
use sim_core::text::number;

/// The size of an empty ziplist: total size, tail offset, entry count and end marker.
pub(super) const EMPTY_BYTES: usize = 11;
const HEAD_BYTES: usize = 10;
const END: u8 = 0xff;
/// The first byte of a five-byte `prevlen` field. Smaller lengths take one byte.
const BIG_PREVLEN: u8 = 254;
/// Strings of at least this length are never encoded as integers.
const INTEGER_STRING_LIMIT: usize = 32;

/// Encodes a sequence of strings as a ziplist.
pub(super) fn write(entries: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let mut out = vec![0; HEAD_BYTES];
    let mut tail_offset = HEAD_BYTES;
    let mut count = 0_usize;
    for entry in entries {
        let previous_len = out.len() - tail_offset;
        tail_offset = out.len();
        write_prevlen(&mut out, previous_len);
        write_content(&mut out, entry.as_ref());
        count += 1;
    }
    out.push(END);

    // Fill in the header. A count of `u16::MAX` means that readers must traverse the list to get
    // its length.
    let size = out.len() as u32;
    let count = u16::try_from(count).unwrap_or(u16::MAX);
    out[0..4].copy_from_slice(&size.to_le_bytes());
    out[4..8].copy_from_slice(&(tail_offset as u32).to_le_bytes());
    out[8..10].copy_from_slice(&count.to_le_bytes());
    out
}

fn write_prevlen(out: &mut Vec<u8>, previous_len: usize) {
    if previous_len < usize::from(BIG_PREVLEN) {
        out.push(previous_len as u8);
    } else {
        out.push(BIG_PREVLEN);
        out.extend((previous_len as u32).to_le_bytes());
    }
}

/// Returns the encoded size of an entry, excluding its `prevlen` field.
pub(super) fn content_bytes(entry: &[u8]) -> usize {
    match as_number(entry) {
        Some(0..=12) => 1,
        Some(number) => 1 + width(number).1,
        None => {
            let header_bytes = match entry.len() {
                0..0x40 => 1,
                0x40..0x4000 => 2,
                _ => 5,
            };
            header_bytes + entry.len()
        }
    }
}

/// Returns the size of the `prevlen` field for a previous entry of this length.
pub(super) const fn prevlen_bytes(previous: usize) -> usize {
    if previous < BIG_PREVLEN as usize { 1 } else { 5 }
}

/// Returns the entry's value if it should be encoded as an integer.
fn as_number(entry: &[u8]) -> Option<i64> {
    if entry.len() < INTEGER_STRING_LIMIT { number::parse(entry) } else { None }
}

/// Writes an entry without its `prevlen` field.
fn write_content(out: &mut Vec<u8>, entry: &[u8]) {
    if let Some(number) = as_number(entry) {
        write_integer(out, number);
        return;
    }

    // A string starts with its length in 6, 14 or 32 bits.
    match entry.len() {
        len @ 0..0x40 => out.push(len as u8),
        len @ 0x40..0x4000 => out.extend((0x4000 | len as u16).to_be_bytes()),
        len => {
            out.push(0x80);
            out.extend((len as u32).to_be_bytes());
        }
    }
    out.extend_from_slice(entry);
}

/// Writes an integer in its smallest encoding.
fn write_integer(out: &mut Vec<u8>, number: i64) {
    if let 0..=12 = number {
        return out.push(0xf1 + number as u8);
    }
    let (code, width) = width(number);
    out.push(code);
    out.extend(&number.to_le_bytes()[..width]);
}

/// Returns the encoding byte and the width in bytes for an integer.
fn width(number: i64) -> (u8, usize) {
    const I24: std::ops::Range<i64> = -(1 << 23)..1 << 23;
    match number {
        _ if i8::try_from(number).is_ok() => (0xfe, 1),
        _ if i16::try_from(number).is_ok() => (0xc0, 2),
        _ if I24.contains(&number) => (0xf0, 3),
        _ if i32::try_from(number).is_ok() => (0xd0, 4),
        _ => (0xe0, 8),
    }
}

/// Decodes a ziplist. Returns `None` if it is malformed.
pub(super) fn read(bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    let size = u32::from_le_bytes(bytes.get(..4)?.try_into().ok()?);
    if size as usize != bytes.len() || bytes.len() < EMPTY_BYTES || *bytes.last()? != END {
        return None;
    }
    let mut rest = &bytes[HEAD_BYTES..bytes.len() - 1];
    let mut entries = Vec::new();
    while let Some((&previous, after)) = rest.split_first() {
        rest = if previous < BIG_PREVLEN { after } else { after.get(4..)? };
        let (entry, after) = read_content(rest)?;
        entries.push(entry);
        rest = after;
    }
    Some(entries)
}

/// Decodes an entry after its `prevlen` field, and returns it with the remaining input.
fn read_content(bytes: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let (&encoding, rest) = bytes.split_first()?;
    match encoding {
        // Strings with a length of 6, 14 and 32 bits.
        0x00..0x40 => read_string(rest, usize::from(encoding)),
        0x40..0x80 => {
            let (&low, rest) = rest.split_first()?;
            read_string(rest, usize::from(u16::from_be_bytes([encoding & 0x3f, low])))
        }
        0x80 => {
            let (length, rest) = rest.split_first_chunk()?;
            read_string(rest, u32::from_be_bytes(*length) as usize)
        }

        // The integers 0 to 12 are part of the encoding byte. Others follow it in 1 to 8 bytes.
        0xf1..=0xfd => Some(((encoding - 0xf1).to_string().into_bytes(), rest)),
        0xfe => read_integer(rest, 1),
        0xc0 => read_integer(rest, 2),
        0xf0 => read_integer(rest, 3),
        0xd0 => read_integer(rest, 4),
        0xe0 => read_integer(rest, 8),
        _ => None,
    }
}

fn read_string(bytes: &[u8], length: usize) -> Option<(Vec<u8>, &[u8])> {
    let (string, rest) = bytes.split_at_checked(length)?;
    Some((string.to_vec(), rest))
}

fn read_integer(bytes: &[u8], width: usize) -> Option<(Vec<u8>, &[u8])> {
    let (integer, rest) = bytes.split_at_checked(width)?;
    Some((decode_signed(integer).to_string().into_bytes(), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_round_trips_and_has_the_predicted_size() {
        let integers = [0, 12, 13, -1, 128, 1 << 15, 1 << 23, i64::MIN];
        let mut entries = integers.map(|integer| integer.to_string().into_bytes()).to_vec();
        entries.extend([0, 63, 64, 16_383, 16_384].map(|len| vec![b'x'; len]));
        for entry in &entries {
            assert_eq!(write([entry]).len(), EMPTY_BYTES + 1 + content_bytes(entry));
        }
        assert_eq!(read(&write(&entries)), Some(entries));
    }
}
