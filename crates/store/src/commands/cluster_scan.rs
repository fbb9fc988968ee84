//! CLUSTERSCAN, which scans the keys of the whole cluster with one cursor (Valkey 9.1).
//!
//! A cursor has the form `FINGERPRINT-{TAG}-POSITION`. It is routed like a key, so the hash tag
//! takes the client to the owner of the next slot.

use std::sync::LazyLock;

use crate::commands::error::{CommandResult, text};
use crate::commands::scan::{self, ScanOptions, ScanTarget};
use crate::commands::{CommandError, Db};
use crate::keys::keyspace::KeyCursor;
use crate::slot::Slot;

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
                (*byte, number) = (digits[number % digits.len()], number / digits.len());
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
    let (fingerprint, tag) = (parts.next()?, parts.next()?);
    let position = scan::cursor(parts.next()?, db.release).ok()?;
    let hash = if fingerprint == FINGERPRINT.as_bytes() { position as u32 } else { 0 };
    Some(KeyCursor { slot: Slot::of_key(tag), hash })
}

/// Implements `CLUSTERSCAN cursor [MATCH pattern] [COUNT count] [TYPE type] [SLOT slot]`.
/// `range_end` is the last of the consecutive slots that have the same owner as the cursor's slot.
pub fn clusterscan(db: &mut Db<'_>, range_end: Slot) -> CommandResult {
    let options = ScanOptions::parse(&db.args[2..], ScanTarget::Cluster, db.release)?;
    let start_of = |slot| KeyCursor { slot, hash: 0 };
    let reply = |next: Option<KeyCursor>, keys| {
        scan::reply(next.map_or_else(|| "0".to_owned(), format_cursor), keys)
    };
    let from = match db.arg(1) {
        b"0" => None,
        _ => Some(parse_cursor(db).ok_or(CommandError::fixed("ERR Invalid cursor"))?),
    };
    if from.zip(options.slot).is_some_and(|(from, slot)| from.slot != slot) {
        return Err(CommandError::fixed("ERR Cursor slot mismatch with SLOT argument"));
    }
    let only = match (options.slot, options.pattern_slot()) {
        (Some(slot), Some(matching)) if slot != matching => return Ok(reply(None, Vec::new())),
        (slot, matching) => slot.or(matching),
    };
    // This node may not own the slot to scan, so only return a cursor that leads there.
    let Some(from) = from else {
        return Ok(reply(only.or(Slot::new(0)).map(start_of), Vec::new()));
    };
    if let Some(only) = only.filter(|&only| only != from.slot) {
        return Ok(reply((only > from.slot).then(|| start_of(only)), Vec::new()));
    }
    let last = only.unwrap_or(range_end.max(from.slot));
    let (next, keys) = scan::scan_keys(db, &options, from, last);
    let following = Slot::new(last.number() + 1).filter(|_| only.is_none());
    Ok(reply(next.or(following.map(start_of)), keys))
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
