//! CLUSTERSCAN, which scans the keys of the whole cluster with one cursor (Valkey 9.1).
//!
//! A cursor has the form `FINGERPRINT-{TAG}-POSITION`. It is routed like a key, so the hash tag
//! takes the client to the owner of the next slot.

use std::sync::LazyLock;

use crate::commands::error::{CommandResult, text};
use crate::commands::scan::{self, ScanOptions, ScanTarget};
use crate::commands::{CommandError, Db};
use crate::keys::keyspace::KeyCursor;
use sim_core::Slot;
use sim_core::resp3::Reply;

/// Identifies the hash function that a position refers to. A cursor with another fingerprint
/// restarts its slot. All simulated nodes use the same function.
const FINGERPRINT: &str = "sim";

/// The first of the shortest alphanumeric hash tags for each slot, padded with spaces.
static TAGS: LazyLock<Vec<[u8; 3]>> = LazyLock::new(|| {
    let mut tags = vec![[b' '; 3]; Slot::all().len()];
    let digits: Vec<u8> = (0..=u8::MAX).filter(u8::is_ascii_alphanumeric).collect();
    for len in 1..=3 {
        for mut number in 0..digits.len().pow(len as u32) {
            let mut tag = [b' '; 3];
            for byte in tag[..len].iter_mut().rev() {
                *byte = digits[number % digits.len()];
                number /= digits.len();
            }
            let known = &mut tags[Slot::of_key(&tag[..len]).index()];
            if known[0] == b' ' {
                *known = tag;
            }
        }
    }
    tags
});

fn format_cursor(KeyCursor { slot, hash }: KeyCursor) -> String {
    let tag = text(TAGS[slot.index()].trim_ascii_end());
    format!("{}-{{{tag}}}-{hash}", if hash == 0 { "0" } else { FINGERPRINT })
}

fn parse_cursor(db: &Db<'_>) -> Option<KeyCursor> {
    let mut parts = db.arg(1).splitn(3, |&byte| byte == b'-');
    let fingerprint = parts.next()?;
    let tag = parts.next()?;
    let position = scan::parse_cursor(parts.next()?, db.release).ok()?;
    let hash = if fingerprint == FINGERPRINT.as_bytes() { position as u32 } else { 0 };
    Some(KeyCursor { slot: Slot::of_key(tag), hash })
}

/// Implements `CLUSTERSCAN cursor [MATCH pattern] [COUNT count] [TYPE type] [SLOT slot]`.
/// `range_end` is the last of the consecutive slots that have the same owner as the cursor's slot.
pub fn clusterscan(db: &mut Db<'_>, range_end: Slot) -> CommandResult {
    let options = ScanOptions::parse(&db.args[2..], ScanTarget::Cluster, db.release)?;
    let cursor = match db.arg(1) {
        b"0" => None,
        _ => Some(parse_cursor(db).ok_or(CommandError::from_static("ERR Invalid cursor"))?),
    };

    // Both the SLOT option and the pattern can restrict the scan to a single slot.
    let pattern_slot = options.pattern_slot();
    if let Some(slot) = options.slot {
        if cursor.is_some_and(|cursor| cursor.slot != slot) {
            return Err(CommandError::from_static("ERR Cursor slot mismatch with SLOT argument"));
        }
        if pattern_slot.is_some_and(|pattern_slot| pattern_slot != slot) {
            return Ok(page_reply(None, Vec::new()));
        }
    }
    if let Some(slot) = options.slot.or(pattern_slot) {
        return Ok(scan_single_slot(db, &options, cursor, slot));
    }

    // A new scan starts at slot 0, which another node may own, so only return a cursor for it.
    let Some(cursor) = cursor else {
        return Ok(page_reply(Slot::new(0).map(slot_start_cursor), Vec::new()));
    };

    let last_slot = range_end.max(cursor.slot);
    let (next_in_range, keys) = scan::scan_keys(db, &options, cursor, last_slot);
    let next_range_start = Slot::new(last_slot.number() + 1).map(slot_start_cursor);
    Ok(page_reply(next_in_range.or(next_range_start), keys))
}

/// Continues a scan that is restricted to `slot`.
fn scan_single_slot(
    db: &mut Db<'_>,
    options: &ScanOptions<'_>,
    cursor: Option<KeyCursor>,
    slot: Slot,
) -> Reply {
    match cursor {
        Some(cursor) if cursor.slot == slot => {
            let (next, keys) = scan::scan_keys(db, options, cursor, slot);
            page_reply(next, keys)
        }
        Some(cursor) if cursor.slot > slot => page_reply(None, Vec::new()),
        // This node may not own the slot, so only return a cursor that leads there.
        _ => page_reply(Some(slot_start_cursor(slot)), Vec::new()),
    }
}

fn slot_start_cursor(slot: Slot) -> KeyCursor {
    KeyCursor { slot, hash: 0 }
}

/// Builds the reply. `next` is `None` if the scan is complete.
fn page_reply(next: Option<KeyCursor>, keys: Vec<Reply>) -> Reply {
    scan::reply(next.map_or_else(|| "0".to_owned(), format_cursor), keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_slot_has_a_cursor_that_is_routed_to_it() {
        for slot in Slot::all() {
            assert_eq!(Slot::of_key(format_cursor(KeyCursor { slot, hash: 7 }).as_bytes()), slot);
        }
    }
}
