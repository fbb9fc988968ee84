//! SCAN, SSCAN, HSCAN and ZSCAN.
//!
//! In Redis, a cursor identifies a hash table bucket. In the simulator, it is the hash of the next
//! element, and the cursor of SCAN also has the slot above those 32 bits. Either way, a scan returns
//! every element that is present from its start to its end.

use crate::commands::error::{CommandResult, integer, text};
use crate::commands::sorted_set::STORES_INTEGRAL_SCORES;
use crate::commands::{CommandError, Db, hash, set, sorted_set};
use crate::keys::footprint::{ELEMENT_BYTES, Footprint};
use crate::keys::keyspace::{Key, KeyCursor, StoredValue};
use crate::keys::scan_table::ScanPage;
use crate::keys::sorted_set::format_score;
use crate::keys::value::Set;
use crate::resp3::Reply;
use crate::rules::version::Release;
use crate::rules::{ByRelease, Since};
use crate::slot::Slot;
use crate::text::{float, glob, number};

const HAS_NOVALUES: Since = Since::redis(7, 4).and_valkey(8, 0);
const HAS_NOSCORES: Since = Since::valkey(8, 0);
const REJECTS_UNKNOWN_TYPES: Since = Since::valkey(8, 0);
/// Cursors are parsed with `string2ull` instead of `strtoul`.
const REJECTS_NEGATIVE_CURSORS: Since = Since::redis(7, 4).and_valkey(8, 0);
/// SCAN only visits one slot if the pattern has a fixed hash tag.
const NARROWS_TO_PATTERN_SLOT: Since = Since::redis(7, 4).and_valkey(8, 0);

/// Before Redis 7.2, the TYPE filter reports a miss for an expired key.
const TYPE_FILTER_IS_SILENT: Since = Since::redis(7, 2);
const EXPIRES: ByRelease<ScanExpiry> = ByRelease(
    ScanExpiry::Matching,
    &[
        (Since::redis(8, 2), ScanExpiry::Visited),
        (Since::redis(8, 10), ScanExpiry::Matching),
        (Since::valkey(8, 0), ScanExpiry::Returned),
    ],
);

/// The keys that SCAN deletes if they have expired.
#[derive(Debug, Clone, Copy)]
enum ScanExpiry {
    Visited,
    /// The keys that match the pattern.
    Matching,
    /// The keys that match both the pattern and the type.
    Returned,
}

const TYPE_NAMES: [&str; 6] = ["string", "list", "set", "zset", "hash", "stream"];

/// The kind of collection that a command scans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ScanTarget {
    Keys,
    Cluster,
    Set,
    Hash,
    SortedSet,
}

pub(super) struct ScanOptions<'a> {
    count: usize,
    pattern: Option<&'a [u8]>,
    type_name: Option<&'a [u8]>,
    /// The SLOT option of CLUSTERSCAN.
    pub(super) slot: Option<Slot>,
    /// False with NOVALUES or NOSCORES.
    with_values: bool,
}

impl<'a> ScanOptions<'a> {
    pub(super) fn parse(
        args: &'a [Vec<u8>],
        target: ScanTarget,
        release: Release,
    ) -> Result<ScanOptions<'a>, CommandError> {
        let mut options = ScanOptions {
            count: 10,
            pattern: None,
            type_name: None,
            slot: None,
            with_values: true,
        };
        let mut words = args.iter();
        while let Some(name) = words.next() {
            let mut value = || words.next().ok_or(CommandError::SYNTAX);
            match name.to_ascii_lowercase().as_slice() {
                b"count" => {
                    let count = Some(integer(value()?)?).filter(|&count| count > 0);
                    let count = count.ok_or(CommandError::SYNTAX)?;
                    options.count = usize::try_from(count).unwrap_or(usize::MAX);
                }
                b"match" => options.pattern = Some(value()?),
                b"type" if matches!(target, ScanTarget::Keys | ScanTarget::Cluster) => {
                    options.type_name = Some(type_name(value()?, release)?);
                }
                b"slot" if target == ScanTarget::Cluster => {
                    let slot = number::parse(value()?).and_then(|slot| u16::try_from(slot).ok());
                    if options.slot.is_some() {
                        return Err(CommandError::err("SLOT option can only be specified once"));
                    }
                    let invalid = CommandError::fixed("ERR Invalid or out of range slot");
                    options.slot = Some(slot.and_then(Slot::new).ok_or(invalid)?);
                }
                b"novalues" if HAS_NOVALUES.is_in(release) => {
                    if target != ScanTarget::Hash {
                        return Err(CommandError::err("NOVALUES option can only be used in HSCAN"));
                    }
                    options.with_values = false;
                }
                b"noscores" if HAS_NOSCORES.is_in(release) => {
                    if target != ScanTarget::SortedSet {
                        return Err(CommandError::err("NOSCORES option can only be used in ZSCAN"));
                    }
                    options.with_values = false;
                }
                _ => return Err(CommandError::SYNTAX),
            }
        }
        Ok(options)
    }

    fn matches(&self, name: &[u8]) -> bool {
        // Redis skips the pattern `*`, so it also matches an empty name.
        self.pattern.is_none_or(|pattern| pattern == b"*" || glob::matches(pattern, name))
    }

    /// Returns the only slot whose keys can match the pattern, if there is one (`patternHashSlot`).
    pub(super) fn pattern_slot(&self) -> Option<Slot> {
        let pattern = self.pattern?;
        let Some(wildcard) = pattern.iter().position(|byte| b"*?[\\".contains(byte)) else {
            return Some(Slot::of_key(pattern));
        };
        let prefix = &pattern[..wildcard];
        let open = prefix.iter().position(|&byte| byte == b'{')?;
        let length = prefix[open + 1..].iter().position(|&byte| byte == b'}')?;
        (length > 0).then(|| Slot::of_key(prefix))
    }
}

fn type_name(name: &[u8], release: Release) -> Result<&[u8], CommandError> {
    let is_known = TYPE_NAMES.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()));
    if !is_known && REJECTS_UNKNOWN_TYPES.is_in(release) {
        return Err(CommandError::err(format_args!("unknown type name '{}'", text(name))));
    }
    Ok(name)
}

/// Parses a cursor. As with `strtoul`, a sign is allowed and negative values wrap around.
pub(super) fn cursor(word: &[u8], release: Release) -> Result<u64, CommandError> {
    const INVALID: CommandError = CommandError::fixed("ERR invalid cursor");
    let word = match REJECTS_NEGATIVE_CURSORS.is_in(release) {
        true if number::parse(word).is_some_and(|number| number < 0) => return Err(INVALID),
        true => word.trim_ascii_start(),
        false if word.is_empty() => return Ok(0),
        false => word,
    };
    let (digits, is_negative) = match word {
        [b'-', b'+', ..] => return Err(INVALID),
        [b'-', digits @ ..] => (digits, true),
        digits => (digits, false),
    };
    let cursor: u64 = text(digits).parse().map_err(|_| INVALID)?;
    Ok(if is_negative { cursor.wrapping_neg() } else { cursor })
}

pub(super) fn reply(cursor: impl ToString, elements: Vec<Reply>) -> Reply {
    Reply::Array(vec![Reply::bulk(cursor.to_string()), Reply::Array(elements)])
}

/// Implements `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`.
pub fn scan(db: &mut Db<'_>) -> CommandResult {
    let cursor = cursor(db.arg(1), db.release)?;
    let options = ScanOptions::parse(&db.args[2..], ScanTarget::Keys, db.release)?;
    let Some(slot) = u16::try_from(cursor >> 32).ok().and_then(Slot::new) else {
        return Ok(reply(0, Vec::new()));
    };
    let mut from = KeyCursor { slot, hash: cursor as u32 };
    let narrows = NARROWS_TO_PATTERN_SLOT.is_in(db.release) && db.server.is_sharded();
    let only = options.pattern_slot().filter(|_| narrows);
    if let Some(slot) = only.filter(|&only| only > from.slot) {
        from = KeyCursor { slot, hash: 0 };
    }
    let (next, keys) = scan_keys(db, &options, from, only.unwrap_or(Slot::LAST));
    let next = next.map_or(0, |next| (u64::from(next.slot.number()) << 32) | u64::from(next.hash));
    Ok(reply(next, keys))
}

/// Scans one page of keys. Returns the next cursor, and the keys that pass the filters and have not
/// expired.
pub(super) fn scan_keys(
    db: &mut Db<'_>,
    options: &ScanOptions<'_>,
    from: KeyCursor,
    last: Slot,
) -> (Option<KeyCursor>, Vec<Reply>) {
    let (mut keys, mut work, expires) = (Vec::new(), 0, EXPIRES.get(db.release));
    let mut visit = |key: Key<'_>, entry: &StoredValue| {
        work += key.footprint();
        let has_type = |name: &[u8]| name.eq_ignore_ascii_case(entry.value.type_name().as_bytes());
        let is_match = options.matches(&key);
        let is_wanted = is_match && options.type_name.is_none_or(has_type);
        let is_checked = match expires {
            ScanExpiry::Visited => true,
            ScanExpiry::Matching => is_match,
            ScanExpiry::Returned => false,
        };
        if is_wanted || is_checked && entry.expires.is_some() {
            keys.push((key.slot, key.to_vec(), is_wanted));
        }
    };
    let is_hidden = |slot| db.server.is_hidden(slot);
    let next = db.keys().scan(from, last, options.count, &is_hidden, &mut visit);
    db.server.note_work(work);
    let reads = options.type_name.is_some() && !TYPE_FILTER_IS_SILENT.is_in(db.release);
    keys.retain(|(slot, bytes, is_wanted)| {
        let key = Key { bytes, slot: *slot };
        let is_live = if reads { db.read(key).is_some() } else { !db.expire_if_needed(key) };
        is_live && *is_wanted
    });
    (next, keys.into_iter().map(|(_, key, _)| Reply::Bulk(key)).collect())
}

/// Parses the cursor of SSCAN, HSCAN or ZSCAN. Like Redis, this ignores the bits that a table does
/// not use.
fn element_cursor(db: &Db<'_>) -> Result<u32, CommandError> {
    cursor(db.arg(2), db.release).map(|cursor| cursor as u32)
}

/// Returns a page with every element, which is how Redis scans a compact encoding.
fn whole<T>(items: impl Iterator<Item = T>) -> ScanPage<T> {
    ScanPage { items: items.collect(), next: None }
}

/// Filters a page of names and optional values, and builds the reply.
fn element_reply(
    db: &mut Db<'_>,
    options: &ScanOptions<'_>,
    page: ScanPage<(Vec<u8>, Option<Reply>)>,
) -> Reply {
    let size = |(name, value): &(Vec<u8>, Option<Reply>)| {
        name.footprint() + value.as_ref().map_or(ELEMENT_BYTES, Footprint::footprint)
    };
    db.server.note_work(page.items.iter().map(size).sum());
    let matching = page.items.into_iter().filter(|(name, _)| options.matches(name));
    let elements = matching.flat_map(|(name, value)| [Some(Reply::Bulk(name)), value]).flatten();
    reply(page.next.map_or(0, u64::from), elements.collect())
}

/// Implements `SSCAN key cursor [MATCH pattern] [COUNT count]`.
pub fn sscan(db: &mut Db<'_>) -> CommandResult {
    let (cursor, key, args, release) = (element_cursor(db)?, db.key(1), db.args, db.release);
    let Some(set) = set::read(db, key)? else { return Ok(reply(0, Vec::new())) };
    let options = ScanOptions::parse(&args[3..], ScanTarget::Set, release)?;
    let page = match set {
        Set::Members(members) if !members.is_listpack(release) => {
            members.page(cursor, options.count).map(Vec::from)
        }
        _ => whole(set.members_in(release).into_iter()),
    };
    Ok(element_reply(db, &options, page.map(|member| (member, None))))
}

/// Implements `HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]`.
pub fn hscan(db: &mut Db<'_>) -> CommandResult {
    let (cursor, key, args, release) = (element_cursor(db)?, db.key(1), db.args, db.release);
    let Some(hash) = hash::read(db, key)? else { return Ok(reply(0, Vec::new())) };
    let options = ScanOptions::parse(&args[3..], ScanTarget::Hash, release)?;
    let page = match hash.table {
        true => hash.fields.page(cursor, options.count),
        false => whole(hash.fields.iter()),
    };
    let page = page
        .map(|(field, value)| (field.to_vec(), options.with_values.then(|| Reply::bulk(value))));
    Ok(element_reply(db, &options, page))
}

/// Implements `ZSCAN key cursor [MATCH pattern] [COUNT count] [NOSCORES]`.
pub fn zscan(db: &mut Db<'_>) -> CommandResult {
    let (cursor, key, args, release) = (element_cursor(db)?, db.key(1), db.args, db.release);
    let Some(set) = sorted_set::read(db, key)? else { return Ok(reply(0, Vec::new())) };
    let options = ScanOptions::parse(&args[3..], ScanTarget::SortedSet, release)?;
    let page = match set.is_large {
        true => set.page(cursor, options.count),
        false => whole(set.iter().map(|it| (&*it.member, it.score))),
    };
    // A small set returns the text that it stores, and a skiplist always prints 17 digits.
    let shown = |score: f64| match set.is_large {
        true => float::general(score),
        false
            if score.fract() == 0.0
                && score.abs() <= float::WHOLE
                && STORES_INTEGRAL_SCORES.is_in(release) =>
        {
            float::shortest(score)
        }
        false => format_score(score, release),
    };
    let value = |score| options.with_values.then(|| Reply::bulk(shown(score)));
    let page = page.map(|(member, score)| (member.to_vec(), value(score)));
    Ok(element_reply(db, &options, page))
}
