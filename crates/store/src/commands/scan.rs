//! SCAN, SSCAN, HSCAN and ZSCAN.
//!
//! In Redis, a cursor identifies a hash table bucket. In the simulator, it is the hash of the next
//! element, and the cursor of SCAN also has the slot above those 32 bits. Either way, a scan returns
//! every element that is present from its start to its end.

use crate::commands::error::{CommandResult, parse_integer, text};
use crate::commands::sorted_set::STORES_INTEGRAL_SCORES;
use crate::commands::{CommandError, Db, hash, set, sorted_set};
use crate::keys::footprint::{ELEMENT_BYTES, Footprint};
use crate::keys::keyspace::{Key, KeyCursor, StoredValue};
use crate::keys::scan_table::ScanPage;
use crate::keys::sorted_set::format_score;
use crate::keys::value::Set;
use sim_core::resp3::Reply;
use sim_core::text::{float, glob, number};
use sim_core::{ByRelease, Release, Since, Slot};

const HAS_NOVALUES: Since = Since::redis(7, 4).and_valkey(8, 0);
const HAS_NOSCORES: Since = Since::valkey(8, 0);
const REJECTS_UNKNOWN_TYPES: Since = Since::valkey(8, 0);
/// Cursors are parsed with `string2ull` instead of `strtoul`.
const REJECTS_NEGATIVE_CURSORS: Since = Since::redis(7, 4).and_valkey(8, 0);
/// SCAN only visits one slot if the pattern has a fixed hash tag.
const NARROWS_TO_PATTERN_SLOT: Since = Since::redis(7, 4).and_valkey(8, 0);

/// Before Redis 7.2, the TYPE filter reports a miss for an expired key.
const TYPE_FILTER_SKIPS_KEY_MISS: Since = Since::redis(7, 2);
const SCAN_EXPIRY: ByRelease<ScanExpiry> = ByRelease(
    ScanExpiry::Matching,
    &[
        (Since::redis(8, 2), ScanExpiry::Visited),
        (Since::redis(8, 6), ScanExpiry::Matching),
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
    /// Parses the options that follow the cursor. `target` determines which of them are allowed.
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
            match name.to_ascii_lowercase().as_slice() {
                b"count" => {
                    let count = parse_integer(next_value(&mut words)?)?;
                    if count <= 0 {
                        return Err(CommandError::SYNTAX);
                    }
                    options.count = usize::try_from(count).unwrap_or(usize::MAX);
                }
                b"match" => options.pattern = Some(next_value(&mut words)?),
                b"type" if matches!(target, ScanTarget::Keys | ScanTarget::Cluster) => {
                    options.type_name = Some(type_name(next_value(&mut words)?, release)?);
                }
                b"slot" if target == ScanTarget::Cluster => {
                    let slot = next_value(&mut words)?;
                    if options.slot.is_some() {
                        return Err(CommandError::err("SLOT option can only be specified once"));
                    }
                    options.slot = Some(parse_slot(slot)?);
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

    fn matches_type(&self, entry: &StoredValue) -> bool {
        self.type_name
            .is_none_or(|name| name.eq_ignore_ascii_case(entry.value.type_name().as_bytes()))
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

fn next_value<'a>(words: &mut std::slice::Iter<'a, Vec<u8>>) -> Result<&'a [u8], CommandError> {
    words.next().map(Vec::as_slice).ok_or(CommandError::SYNTAX)
}

fn parse_slot(word: &[u8]) -> Result<Slot, CommandError> {
    let number = number::parse(word).and_then(|number| u16::try_from(number).ok());
    number.and_then(Slot::new).ok_or(CommandError::from_static("ERR Invalid or out of range slot"))
}

fn type_name(name: &[u8], release: Release) -> Result<&[u8], CommandError> {
    let is_known = TYPE_NAMES.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()));
    if !is_known && REJECTS_UNKNOWN_TYPES.is_in(release) {
        return Err(CommandError::err(format_args!("unknown type name '{}'", text(name))));
    }
    Ok(name)
}

/// Parses a cursor. As with `strtoul`, a sign is allowed and negative values wrap around.
pub(super) fn parse_cursor(mut word: &[u8], release: Release) -> Result<u64, CommandError> {
    const INVALID_CURSOR: CommandError = CommandError::from_static("ERR invalid cursor");

    if REJECTS_NEGATIVE_CURSORS.is_in(release) {
        if number::parse(word).is_some_and(|number| number < 0) {
            return Err(INVALID_CURSOR);
        }
        word = word.trim_ascii_start();
    } else if word.is_empty() {
        // `strtoul` reads an empty string as 0.
        return Ok(0);
    }

    let (digits, is_negative) = match word {
        // Rust's parser would accept the `+` as a second sign.
        [b'-', b'+', ..] => return Err(INVALID_CURSOR),
        [b'-', digits @ ..] => (digits, true),
        digits => (digits, false),
    };
    let cursor: u64 = text(digits).parse().map_err(|_| INVALID_CURSOR)?;
    Ok(if is_negative { cursor.wrapping_neg() } else { cursor })
}

pub(super) fn reply(cursor: impl ToString, elements: Vec<Reply>) -> Reply {
    Reply::Array(vec![Reply::bulk(cursor.to_string()), Reply::Array(elements)])
}

/// Implements `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`.
pub fn scan(db: &mut Db<'_>) -> CommandResult {
    let cursor = parse_cursor(db.arg(1), db.release)?;
    let options = ScanOptions::parse(&db.args[2..], ScanTarget::Keys, db.release)?;
    let Some(mut from) = decode_cursor(cursor) else { return Ok(reply(0, Vec::new())) };

    // If only the keys of one slot can match the pattern, skip all other slots.
    let mut last_slot = Slot::LAST;
    let may_narrow = NARROWS_TO_PATTERN_SLOT.is_in(db.release) && db.server.is_sharded();
    if may_narrow && let Some(slot) = options.pattern_slot() {
        last_slot = slot;
        if from.slot < slot {
            from = KeyCursor { slot, hash: 0 };
        }
    }

    let (next, keys) = scan_keys(db, &options, from, last_slot);
    Ok(reply(next.map_or(0, encode_cursor), keys))
}

fn encode_cursor(cursor: KeyCursor) -> u64 {
    (u64::from(cursor.slot.number()) << 32) | u64::from(cursor.hash)
}

/// Returns `None` for a cursor beyond the last slot.
fn decode_cursor(cursor: u64) -> Option<KeyCursor> {
    let slot = Slot::new(u16::try_from(cursor >> 32).ok()?)?;
    Some(KeyCursor { slot, hash: cursor as u32 })
}

/// A key that a scan has to check for expiry.
struct ScannedKey {
    slot: Slot,
    bytes: Vec<u8>,
    passes_filters: bool,
}

/// Scans one page of keys. Returns the next cursor, and the keys that pass the filters and have not
/// expired.
pub(super) fn scan_keys(
    db: &mut Db<'_>,
    options: &ScanOptions<'_>,
    cursor: KeyCursor,
    last_slot: Slot,
) -> (Option<KeyCursor>, Vec<Reply>) {
    let (next, candidates) = collect_candidates(db, options, cursor, last_slot);

    // In older releases, the TYPE filter looks up each key, which counts a hit or a miss.
    let counts_lookups =
        options.type_name.is_some() && !TYPE_FILTER_SKIPS_KEY_MISS.is_in(db.release);
    let mut keys = Vec::with_capacity(candidates.len());
    for candidate in candidates {
        let key = Key { bytes: &candidate.bytes, slot: candidate.slot };
        let has_expired =
            if counts_lookups { db.read(key).is_none() } else { db.expire_if_needed(key) };
        if candidate.passes_filters && !has_expired {
            keys.push(Reply::Bulk(candidate.bytes));
        }
    }
    (next, keys)
}

/// Visits one page of keys without modifying any. Returns the next cursor, and the keys that the
/// scan may have to return or expire.
fn collect_candidates(
    db: &mut Db<'_>,
    options: &ScanOptions<'_>,
    cursor: KeyCursor,
    last_slot: Slot,
) -> (Option<KeyCursor>, Vec<ScannedKey>) {
    let expiry_rule = SCAN_EXPIRY.get(db.release);
    let mut candidates = Vec::new();
    let mut visited_bytes = 0;

    let is_hidden = |slot| db.server.is_hidden(slot);
    let next = db.keys().scan(cursor, last_slot, options.count, &is_hidden, &mut |key, entry| {
        visited_bytes += key.footprint();
        let matches_pattern = options.matches(&key);
        let passes_filters = matches_pattern && options.matches_type(entry);

        // Some releases also expire keys that the filters exclude from the reply.
        let checks_expiry = match expiry_rule {
            ScanExpiry::Visited => true,
            ScanExpiry::Matching => matches_pattern,
            ScanExpiry::Returned => passes_filters,
        };
        if passes_filters || (checks_expiry && entry.expires_at.is_some()) {
            candidates.push(ScannedKey { slot: key.slot, bytes: key.to_vec(), passes_filters });
        }
    });

    db.server.charge_work(visited_bytes);
    (next, candidates)
}

/// Parses the cursor of SSCAN, HSCAN or ZSCAN. Like Redis, this ignores the bits that a table does
/// not use.
fn element_cursor(db: &Db<'_>) -> Result<u32, CommandError> {
    parse_cursor(db.arg(2), db.release).map(|cursor| cursor as u32)
}

/// Returns a page with every element, which is how Redis scans a compact encoding.
fn single_page<T>(items: impl Iterator<Item = T>) -> ScanPage<T> {
    ScanPage { items: items.collect(), next: None }
}

/// Filters a page of names and optional values, and builds the reply.
fn element_reply(
    db: &mut Db<'_>,
    options: &ScanOptions<'_>,
    page: ScanPage<(Vec<u8>, Option<Reply>)>,
) -> Reply {
    let mut elements = Vec::new();
    let mut work = 0;
    for (name, value) in page.items {
        work += name.footprint() + value.as_ref().map_or(ELEMENT_BYTES, Footprint::footprint);
        if options.matches(&name) {
            elements.push(Reply::Bulk(name));
            elements.extend(value);
        }
    }

    db.server.charge_work(work);
    reply(page.next.map_or(0, u64::from), elements)
}

/// Implements `SSCAN key cursor [MATCH pattern] [COUNT count]`.
pub fn sscan(db: &mut Db<'_>) -> CommandResult {
    let cursor = element_cursor(db)?;
    let key = db.key(1);
    let args = db.args;
    let release = db.release;
    let Some(set) = set::read(db, key)? else { return Ok(reply(0, Vec::new())) };
    let options = ScanOptions::parse(&args[3..], ScanTarget::Set, release)?;

    let page = match set {
        Set::Members(members) if !members.is_listpack(release) => {
            members.scan_page(cursor, options.count).map(Vec::from)
        }
        _ => single_page(set.members_for_release(release).into_iter()),
    };
    Ok(element_reply(db, &options, page.map(|member| (member, None))))
}

/// Implements `HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]`.
pub fn hscan(db: &mut Db<'_>) -> CommandResult {
    let cursor = element_cursor(db)?;
    let key = db.key(1);
    let args = db.args;
    let release = db.release;
    let Some(hash) = hash::read(db, key)? else { return Ok(reply(0, Vec::new())) };
    let options = ScanOptions::parse(&args[3..], ScanTarget::Hash, release)?;

    let page = if hash.is_hash_table {
        hash.fields.scan_page(cursor, options.count)
    } else {
        single_page(hash.fields.iter())
    };
    let page = page
        .map(|(field, value)| (field.to_vec(), options.with_values.then(|| Reply::bulk(value))));
    Ok(element_reply(db, &options, page))
}

/// Implements `ZSCAN key cursor [MATCH pattern] [COUNT count] [NOSCORES]`.
pub fn zscan(db: &mut Db<'_>) -> CommandResult {
    let Db { args, release, .. } = *db;
    let cursor = element_cursor(db)?;
    let Some(set) = sorted_set::read(db, db.key(1))? else { return Ok(reply(0, Vec::new())) };
    let options = ScanOptions::parse(&args[3..], ScanTarget::SortedSet, release)?;

    let page = if set.is_skiplist {
        set.scan_page(cursor, options.count)
    } else {
        single_page(set.iter().map(|entry| (&*entry.member, entry.score)))
    };
    let page = page.map(|(member, score)| {
        let score = options.with_values.then(|| scanned_score(score, set.is_skiplist, release));
        (member.to_vec(), score)
    });
    Ok(element_reply(db, &options, page))
}

/// Formats a score for ZSCAN. A small set returns the text that it stores, and a skiplist always
/// prints 17 digits.
fn scanned_score(score: f64, is_skiplist: bool, release: Release) -> Reply {
    if is_skiplist {
        return Reply::bulk(float::format_g17(score));
    }

    let is_integral = score.fract() == 0.0 && score.abs() <= float::INTEGRAL_MAX;
    if is_integral && STORES_INTEGRAL_SCORES.is_in(release) {
        Reply::bulk(float::format_shortest(score))
    } else {
        Reply::bulk(format_score(score, release))
    }
}
