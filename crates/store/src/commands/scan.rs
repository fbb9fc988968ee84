//! SCAN, SSCAN, HSCAN and ZSCAN.
//!
//! In Redis, the cursor identifies a hash table bucket. In the simulator, it is an index into the
//! ordered keys, so adding or deleting a key before the cursor can make the scan repeat or skip a
//! key. A real Redis scan may repeat keys but never skips them.

use crate::commands::error::{CommandResult, integer};
use crate::commands::{CommandError, Db};
use crate::keys::keyspace::Value;
use crate::keys::sorted_set::format_score;
use crate::keys::value::Set;
use crate::resp3::Reply;
use crate::slot::Slot;
use crate::text::glob;

struct ScanOptions<'a> {
    count: usize,
    pattern: Option<&'a [u8]>,
    type_name: Option<&'a [u8]>,
}

fn options<'a>(args: &'a [Vec<u8>], keyspace: bool) -> Result<ScanOptions<'a>, CommandError> {
    let mut options = ScanOptions { count: 10, pattern: None, type_name: None };
    let mut words = args.iter();
    while let Some(name) = words.next() {
        let value = words.next().ok_or(CommandError::SYNTAX)?;
        if name.eq_ignore_ascii_case(b"count") {
            let count = integer(value)?;
            options.count = usize::try_from(count)
                .ok()
                .filter(|&count| count > 0)
                .ok_or(CommandError::SYNTAX)?;
        } else if name.eq_ignore_ascii_case(b"match") {
            options.pattern = Some(value);
        } else if keyspace && name.eq_ignore_ascii_case(b"type") {
            options.type_name = Some(value);
        } else {
            return Err(CommandError::SYNTAX);
        }
    }
    Ok(options)
}

impl ScanOptions<'_> {
    fn match_key(&self, key: &[u8]) -> bool {
        self.pattern.is_none_or(|pattern| glob::matches(pattern, key))
    }
}

/// Parses a cursor. Negative values wrap around, as with `strtoul`.
fn cursor(word: &[u8]) -> Result<usize, CommandError> {
    let invalid = CommandError::fixed("ERR invalid cursor");
    let (digits, negative) = match word.strip_prefix(b"-") {
        Some(digits) => (digits, true),
        None => (word, false),
    };
    let text = std::str::from_utf8(digits).map_err(|_| invalid.clone())?;
    let cursor: usize = text.parse().map_err(|_| invalid)?;
    Ok(if negative { cursor.wrapping_neg() } else { cursor })
}

fn page(cursor: usize, elements: Vec<Reply>) -> Reply {
    Reply::Array(vec![Reply::bulk(cursor.to_string()), Reply::Array(elements)])
}

/// Implements `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`.
pub fn scan(db: &mut Db<'_>) -> CommandResult {
    let cursor = cursor(db.arg(1))?;
    let options = options(&db.args[2..], true)?;
    let now = db.now;
    let keys = db.keys();
    let next = cursor.saturating_add(options.count);
    let seen = keys.iter().skip(cursor).take(options.count).filter(|(key, entry)| {
        let right_type = options
            .type_name
            .is_none_or(|name| entry.value.type_name().as_bytes().eq_ignore_ascii_case(name));
        right_type && options.match_key(key) && entry.expires.is_none_or(|deadline| now <= deadline)
    });
    let hidden = db.server.hidden_slots();
    let is_visible = |key: &[u8]| hidden.is_empty() || !hidden.contains(Slot::of_key(key));
    let seen = seen.filter(|(key, _)| is_visible(key)).map(|(key, _)| Reply::bulk(key)).collect();
    Ok(page(if next < keys.len() { next } else { 0 }, seen))
}

/// Implements `SSCAN key cursor [MATCH pattern] [COUNT count]`.
pub fn sscan(db: &mut Db<'_>) -> CommandResult {
    let cursor = cursor(db.arg(2))?;
    let Some(value) = db.read(&db.args[1]) else { return Ok(page(0, Vec::new())) };
    let Value::Set(set) = value else { return Err(CommandError::WRONG_TYPE) };
    let (members, whole) = (set.members(), matches!(set, Set::Integers(_)));
    let options = options(&db.args[3..], false)?;
    let (next, range) = window(cursor, options.count, members.len(), whole);
    let seen = members[range].iter().filter(|member| options.match_key(member));
    Ok(page(next, seen.map(Reply::bulk).collect()))
}

/// Implements `HSCAN key cursor [MATCH pattern] [COUNT count]`.
pub fn hscan(db: &mut Db<'_>) -> CommandResult {
    let cursor = cursor(db.arg(2))?;
    let args = db.args;
    let Some(value) = db.read(&args[1]) else { return Ok(page(0, Vec::new())) };
    let Value::Hash(hash) = value else { return Err(CommandError::WRONG_TYPE) };
    let options = options(&args[3..], false)?;
    let (next, range) = window(cursor, options.count, hash.fields.len(), !hash.table);
    let seen = range
        .filter_map(|at| hash.fields.get_index(at))
        .filter(|(field, _)| options.match_key(field))
        .flat_map(|(field, value)| [Reply::bulk(field), Reply::bulk(value)]);
    Ok(page(next, seen.collect()))
}

/// Implements `ZSCAN key cursor [MATCH pattern] [COUNT count]`.
pub fn zscan(db: &mut Db<'_>) -> CommandResult {
    let cursor = cursor(db.arg(2))?;
    let (args, release) = (db.args, db.release);
    let Some(value) = db.read(&args[1]) else { return Ok(page(0, Vec::new())) };
    let Value::SortedSet(set) = value else { return Err(CommandError::WRONG_TYPE) };
    let options = options(&args[3..], false)?;
    let (next, range) = window(cursor, options.count, set.len(), !set.is_large);
    let seen = set.range(range).filter(|it| options.match_key(&it.member));
    let seen =
        seen.flat_map(|it| [Reply::bulk(&it.member), Reply::bulk(format_score(it.score, release))]);
    Ok(page(next, seen.collect()))
}

/// Returns the next cursor and the range of elements for this call. A collection with a compact
/// encoding is returned in full by a single call.
fn window(cursor: usize, count: usize, len: usize, whole: bool) -> (usize, std::ops::Range<usize>) {
    if whole {
        return (0, 0..len);
    }
    let start = cursor.min(len);
    let end = start.saturating_add(count).min(len);
    (if end < len { end } else { 0 }, start..end)
}
