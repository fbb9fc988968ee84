//! The ziplist encoding, in which each entry starts with the length of the previous one.

use crate::keys::rdb::signed;
use crate::text::number;

/// The size of an empty ziplist: total size, tail offset, entry count and end marker.
pub(super) const FRAME_BYTES: usize = 11;
const HEAD_BYTES: usize = 10;
const END: u8 = 0xff;
/// Strings of at least this length are never encoded as integers.
const NUMBER_BYTES: usize = 32;

pub(super) fn write(entries: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let mut out = vec![0; HEAD_BYTES];
    let (mut previous, mut tail, mut count) = (0, HEAD_BYTES, 0_usize);
    for entry in entries {
        let entry = entry.as_ref();
        tail = out.len();
        match u8::try_from(previous).ok().filter(|&previous| previous < 254) {
            Some(previous) => out.push(previous),
            None => {
                out.push(254);
                out.extend((previous as u32).to_le_bytes());
            }
        }
        content(&mut out, entry);
        previous = out.len() - tail;
        count += 1;
    }
    out.push(END);
    let size = out.len() as u32;
    out[0..4].copy_from_slice(&size.to_le_bytes());
    out[4..8].copy_from_slice(&(tail as u32).to_le_bytes());
    // A count of `u16::MAX` means that readers must traverse the list to get its length.
    let count = u16::try_from(count).unwrap_or(u16::MAX);
    out[8..10].copy_from_slice(&count.to_le_bytes());
    out
}

/// Returns the encoded size of an entry, excluding its `prevlen` field.
pub(super) fn content_bytes(entry: &[u8]) -> usize {
    match as_number(entry) {
        Some(0..=12) => 1,
        Some(number) => 1 + width(number).1,
        None => {
            entry.len()
                + [1, 2, 5][usize::from(entry.len() >= 0x40) + usize::from(entry.len() >= 0x4000)]
        }
    }
}

/// Returns the size of the `prevlen` field for a previous entry of this length.
pub(super) const fn prevlen_bytes(previous: usize) -> usize {
    if previous < 254 { 1 } else { 5 }
}

/// Returns the entry's value if it should be encoded as an integer.
fn as_number(entry: &[u8]) -> Option<i64> {
    if entry.len() < NUMBER_BYTES { number::parse(entry) } else { None }
}

/// Writes an entry without its `prevlen` field.
fn content(out: &mut Vec<u8>, entry: &[u8]) {
    match as_number(entry) {
        Some(number) => integer(out, number),
        None => {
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
    }
}

/// Writes an integer in its smallest encoding.
fn integer(out: &mut Vec<u8>, number: i64) {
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
    if size as usize != bytes.len() || bytes.len() < FRAME_BYTES || *bytes.last()? != END {
        return None;
    }
    let mut rest = &bytes[HEAD_BYTES..bytes.len() - 1];
    let mut entries = Vec::new();
    while let Some((&previous, after)) = rest.split_first() {
        rest = if previous < 254 { after } else { after.get(4..)? };
        let (entry, after) = read_content(rest)?;
        entries.push(entry);
        rest = after;
    }
    Some(entries)
}

fn read_content(bytes: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let (&code, rest) = bytes.split_first()?;
    let (length, rest) = match code {
        0x00..0x40 => (usize::from(code), rest),
        0x40..0x80 => {
            let (&low, rest) = rest.split_first()?;
            (usize::from(u16::from_be_bytes([code & 0x3f, low])), rest)
        }
        0x80 => {
            let (length, rest) = rest.split_at_checked(4)?;
            (u32::from_be_bytes(length.try_into().ok()?) as usize, rest)
        }
        0xf1..=0xfd => return Some(((code - 0xf1).to_string().into_bytes(), rest)),
        _ => {
            let width = match code {
                0xfe => 1,
                0xc0 => 2,
                0xf0 => 3,
                0xd0 => 4,
                0xe0 => 8,
                _ => return None,
            };
            let (number, rest) = rest.split_at_checked(width)?;
            return Some((signed(number).to_string().into_bytes(), rest));
        }
    };
    let (entry, rest) = rest.split_at_checked(length)?;
    Some((entry.to_vec(), rest))
}
