//! List commands.

use crate::commands::error::{self, CommandResult, parse_integer};
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::footprint::Footprint;
use crate::keys::keyspace::{Key, Value};
pub(super) use crate::keys::list::List;
use sim_core::resp3::Reply;
use sim_core::{ByRelease, Since};

/// A pop with a count returns an array for a list and a null array for a missing
/// key, even if the count is 0.
const COUNTED_POP_RETURNS_ARRAY: Since = Since::redis(7, 0).and_redis_6_2(7);
/// LPOS and LREM reject a number that they cannot negate.
const REJECTS_SMALLEST_INTEGER: Since = Since::redis(7, 2);
/// Some releases pass the index of LSET through a 32-bit integer.
const TRUNCATES_LSET_INDEX: ByRelease<bool> =
    ByRelease(false, &[(Since::redis(7, 2), true), (Since::redis(8, 10), false)]);
/// An LTRIM that removes nothing is still reported, but does not count as a change for WATCH.
const SKIPS_UNCHANGED_TRIM: Since = Since::valkey(8, 1);
const ZERO_RANK_HINT: ByRelease<&str> = ByRelease(
    ", ...",
    &[(Since::redis(7, 0), " ... or use negative to start from the end of the list")],
);

/// The LEFT (head) or RIGHT (tail) end of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListEnd {
    Head,
    Tail,
}

impl ListEnd {
    pub(super) fn parse(word: &[u8]) -> Result<ListEnd, CommandError> {
        if word.eq_ignore_ascii_case(b"left") {
            Ok(ListEnd::Head)
        } else if word.eq_ignore_ascii_case(b"right") {
            Ok(ListEnd::Tail)
        } else {
            Err(CommandError::SYNTAX)
        }
    }

    /// Returns the name of the command that pops from this end.
    pub(super) fn pop_command(self) -> &'static str {
        match self {
            ListEnd::Head => "LPOP",
            ListEnd::Tail => "RPOP",
        }
    }

    pub(super) fn push_event(self) -> &'static str {
        match self {
            ListEnd::Head => "lpush",
            ListEnd::Tail => "rpush",
        }
    }

    pub(super) fn pop_event(self) -> &'static str {
        match self {
            ListEnd::Head => "lpop",
            ListEnd::Tail => "rpop",
        }
    }

    /// Returns the LMOVE keyword for this end.
    pub(super) fn keyword(self) -> &'static str {
        match self {
            ListEnd::Head => "LEFT",
            ListEnd::Tail => "RIGHT",
        }
    }

    pub(super) fn push(self, list: &mut List, element: Vec<u8>) {
        match self {
            ListEnd::Head => list.push_front(element),
            ListEnd::Tail => list.push_back(element),
        }
    }

    pub(super) fn pop(self, list: &mut List) -> Option<Vec<u8>> {
        match self {
            ListEnd::Head => list.pop_front(),
            ListEnd::Tail => list.pop_back(),
        }
    }

    /// Pops up to `count` elements, as the iterator is consumed.
    pub(super) fn drain(self, list: &mut List, count: usize) -> impl Iterator<Item = Vec<u8>> {
        std::iter::from_fn(move || self.pop(list)).take(count)
    }
}

accessors!(List, List);

/// Records `changes` to a list and reports them as `event`, even if there are none. Deletes the key
/// if the list is now empty.
pub(super) fn notify_list_modified(db: &mut Db<'_>, key: Key<'_>, event: &str, changes: usize) {
    db.notify(EventClass::LIST, event, &key);
    db.remove_if_empty(key);
    db.server.touch(&key, changes);
}

/// Implements `LPUSH|RPUSH key element [element …]`.
pub fn push(db: &mut Db<'_>, end: ListEnd) -> CommandResult {
    let key = db.key(1);
    let elements = &db.args[2..];
    let list = write_or_create(db, key)?;
    for element in elements {
        end.push(list, element.clone());
    }
    let len = list.len();
    notify_list_modified(db, key, end.push_event(), elements.len());
    Ok(Reply::Int(len as i64))
}

/// Implements `LPUSHX|RPUSHX key element [element …]`.
pub fn push_existing(db: &mut Db<'_>, end: ListEnd) -> CommandResult {
    if write(db, db.key(1))?.is_none() { Ok(Reply::Int(0)) } else { push(db, end) }
}

/// Implements `LINSERT key BEFORE|AFTER pivot element`.
pub fn linsert(db: &mut Db<'_>) -> CommandResult {
    let is_after = db.arg_matches(2, "after");
    if !is_after && !db.arg_matches(2, "before") {
        return Err(CommandError::SYNTAX);
    }
    let key = db.key(1);
    let pivot = db.arg(3);
    let element = db.arg(4);

    let Some(list) = write(db, key)? else { return Ok(Reply::Int(0)) };
    let Some(pivot_index) = list.iter().position(|other| other == pivot) else {
        let visited = list.len();
        charge_for_search(db, visited, pivot);
        return Ok(Reply::Int(-1));
    };

    let index = if is_after { pivot_index + 1 } else { pivot_index };
    list.insert(index, element.to_vec());
    let len = list.len();

    charge_for_search(db, pivot_index, pivot);
    notify_list_modified(db, key, "linsert", 1);
    Ok(Reply::Int(len as i64))
}

/// Charges a calling script for comparing `visited` elements with `wanted`.
fn charge_for_search(db: &mut Db<'_>, visited: usize, wanted: &[u8]) {
    db.server.charge_work(wanted.footprint().saturating_mul(visited as u64));
}

pub fn llen(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, List::len) as i64))
}

/// Resolves an index, counting negative values from the tail. Returns `None` if it is out of range.
fn resolve_index(index: i64, len: usize) -> Option<usize> {
    let index = if index < 0 { index + len as i64 } else { index };
    usize::try_from(index).ok().filter(|&index| index < len)
}

/// Resolves an inclusive index range, counting negative values from the tail.
pub(super) fn resolve_range(start: i64, end: i64, len: usize) -> std::ops::Range<usize> {
    let from_tail = |index: i64| if index < 0 { index.saturating_add(len as i64) } else { index };
    let start = from_tail(start).max(0);
    let end = from_tail(end).min(len as i64 - 1);
    if start > end { 0..0 } else { start as usize..end as usize + 1 }
}

/// Implements `LINDEX key index`.
pub fn lindex(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let index = db.arg(2);
    let Some(list) = read(db, key)? else { return Ok(Reply::Nil) };
    let Some(position) = resolve_index(parse_integer(index)?, list.len()) else {
        return Ok(Reply::Nil);
    };
    Ok(list.get(position).map_or(Reply::Nil, Reply::bulk))
}

/// Implements `LSET key index element`.
pub fn lset(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let index = db.arg(2);
    let element = db.arg(3);
    let truncates = TRUNCATES_LSET_INDEX.get(db.release);
    let list = write(db, key)?.ok_or(CommandError::NO_SUCH_KEY)?;

    let mut index = parse_integer(index)?;
    if truncates {
        index = i64::from(index as i32);
    }
    let position = resolve_index(index, list.len())
        .ok_or(CommandError::from_static("ERR index out of range"))?;

    list.set(position, element.to_vec());
    notify_list_modified(db, key, "lset", 1);
    Ok(Reply::ok())
}

/// Implements `LPOP|RPOP key [count]`.
pub fn pop(db: &mut Db<'_>, end: ListEnd) -> CommandResult {
    let key = db.key(1);
    let count = match db.args {
        [_, _] => None,
        [_, _, count] => Some(error::count(count)?),
        _ => return Err(CommandError::wrong_arity(db.name)),
    };

    // Releases differ in their replies to a count of 0, and to a count with a missing key.
    let returns_array = count.is_some() && COUNTED_POP_RETURNS_ARRAY.is_in(db.release);
    if count == Some(0) && !returns_array {
        return Ok(Reply::NilArray);
    }
    let Some(list) = write(db, key)? else {
        return Ok(if returns_array { Reply::NilArray } else { Reply::Nil });
    };
    if count == Some(0) {
        return Ok(Reply::Array(Vec::new()));
    }

    let mut popped: Vec<Reply> = end.drain(list, count.unwrap_or(1)).map(Reply::Bulk).collect();
    notify_list_modified(db, key, end.pop_event(), popped.len());
    Ok(match count {
        Some(_) => Reply::Array(popped),
        None => popped.pop().unwrap_or(Reply::Nil),
    })
}

/// Implements `LRANGE key start stop`.
pub fn lrange(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let start = db.integer_arg(2)?;
    let end = db.integer_arg(3)?;
    let Some(list) = read(db, key)? else { return Ok(Reply::Array(Vec::new())) };
    let range = resolve_range(start, end, list.len());
    Ok(Reply::Array(list.range(range).map(Reply::bulk).collect()))
}

/// Implements `LTRIM key start stop`.
pub fn ltrim(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let start = db.integer_arg(2)?;
    let end = db.integer_arg(3)?;
    let Some(list) = write(db, key)? else { return Ok(Reply::ok()) };
    let range = resolve_range(start, end, list.len());
    let removed = list.len() - range.len();
    list.trim(range);
    if removed == 0 && SKIPS_UNCHANGED_TRIM.is_in(db.release) {
        db.notify(EventClass::LIST, "ltrim", &key);
    } else {
        notify_list_modified(db, key, "ltrim", removed);
    }
    Ok(Reply::ok())
}

struct LposOptions {
    rank: i64,
    count: Option<usize>,
    /// The maximum number of elements to compare.
    max_len: usize,
}

impl LposOptions {
    fn parse(db: &Db<'_>) -> Result<LposOptions, CommandError> {
        let mut options = LposOptions { rank: 1, count: None, max_len: usize::MAX };
        for option in db.args[3..].chunks(2) {
            let [name, value] = option else { return Err(CommandError::SYNTAX) };

            if error::is_keyword(name, "rank") {
                options.rank = parse_rank(db, value)?;
            } else if error::is_keyword(name, "count") {
                let count = error::count(value)
                    .map_err(|_| CommandError::from_static("ERR COUNT can't be negative"))?;
                options.count = Some(count);
            } else if error::is_keyword(name, "maxlen") {
                let max_len = error::count(value)
                    .map_err(|_| CommandError::from_static("ERR MAXLEN can't be negative"))?;
                options.max_len = if max_len == 0 { usize::MAX } else { max_len };
            } else {
                return Err(CommandError::SYNTAX);
            }
        }
        Ok(options)
    }
}

fn parse_rank(db: &Db<'_>, word: &[u8]) -> Result<i64, CommandError> {
    match parse_integer(word)? {
        0 => Err(CommandError::err(format_args!(
            "RANK can't be zero: use 1 to start from the first match, 2 from the second{}",
            ZERO_RANK_HINT.get(db.release)
        ))),
        i64::MIN if REJECTS_SMALLEST_INTEGER.is_in(db.release) => Err(CommandError::NOT_NEGATABLE),
        rank => Ok(rank),
    }
}

/// Implements `LPOS key element [RANK rank] [COUNT count] [MAXLEN length]`.
pub fn lpos(db: &mut Db<'_>) -> CommandResult {
    let options = LposOptions::parse(db)?;
    let element = db.arg(2);
    let Some(list) = read(db, db.key(1))? else {
        return Ok(if options.count.is_some() { Reply::Array(Vec::new()) } else { Reply::Nil });
    };

    let max_results = match options.count {
        None => 1,
        Some(0) => usize::MAX,
        Some(count) => count,
    };
    let max_visited = list.len().min(options.max_len);

    // RANK n starts with the nth match, counting from the tail if n is negative.
    let mut positions = Vec::new();
    let mut matches = 0;
    let mut visited = 0;
    while visited < max_visited && positions.len() < max_results {
        let index = if options.rank > 0 { visited } else { list.len() - 1 - visited };
        visited += 1;
        if list.get(index).is_some_and(|other| other == element) {
            matches += 1;
            if matches >= options.rank.unsigned_abs() {
                positions.push(Reply::Int(index as i64));
            }
        }
    }
    charge_for_search(db, visited, element);

    Ok(match options.count {
        Some(_) => Reply::Array(positions),
        None => positions.pop().unwrap_or(Reply::Nil),
    })
}

/// Implements `LREM key count element`.
pub fn lrem(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let count = db.integer_arg(2)?;
    let element = db.arg(3);
    if count == i64::MIN && REJECTS_SMALLEST_INTEGER.is_in(db.release) {
        return Err(CommandError::NOT_NEGATABLE);
    }
    let Some(list) = write(db, key)? else { return Ok(Reply::Int(0)) };

    // A count of 0 removes every occurrence, and a negative count searches from the tail.
    let limit = match usize::try_from(count.unsigned_abs()) {
        Ok(0) | Err(_) => usize::MAX,
        Ok(limit) => limit,
    };
    let (mut indices, visited) = if count < 0 {
        find_occurrences(list.iter().enumerate().rev(), element, limit)
    } else {
        find_occurrences(list.iter().enumerate(), element, limit)
    };
    indices.sort_unstable();
    list.remove_all(&indices);

    charge_for_search(db, visited, element);
    if !indices.is_empty() {
        notify_list_modified(db, key, "lrem", indices.len());
    }
    Ok(Reply::Int(indices.len() as i64))
}

/// Returns the indices of up to `limit` occurrences of `wanted`, and the number of elements visited.
fn find_occurrences<'l>(
    elements: impl Iterator<Item = (usize, &'l Vec<u8>)>,
    wanted: &[u8],
    limit: usize,
) -> (Vec<usize>, usize) {
    let mut indices = Vec::new();
    let mut visited = 0;
    for (index, element) in elements {
        visited += 1;
        if element == wanted {
            indices.push(index);
            if indices.len() == limit {
                break;
            }
        }
    }
    (indices, visited)
}

/// Implements RPOPLPUSH and the core of LMOVE and BLMOVE.
pub fn move_element(db: &mut Db<'_>, from: ListEnd, to: ListEnd) -> CommandResult {
    let source = db.key(1);
    let target = db.key(2);
    if write(db, source)?.is_none() {
        return Ok(Reply::Nil);
    }

    // Check the type of the destination before removing anything from the source.
    write_or_create(db, target)?;
    let element = write(db, source)?.and_then(|list| from.pop(list)).unwrap_or_default();
    if let Some(list) = write(db, target)? {
        to.push(list, element.clone());
    }

    db.touch(&target);
    db.notify(EventClass::LIST, to.push_event(), &target);
    notify_list_modified(db, source, from.pop_event(), 1);
    Ok(Reply::Bulk(element))
}

/// Implements `LMOVE source destination LEFT|RIGHT LEFT|RIGHT`.
pub fn lmove(db: &mut Db<'_>) -> CommandResult {
    let from = ListEnd::parse(db.arg(3))?;
    let to = ListEnd::parse(db.arg(4))?;
    move_element(db, from, to)
}
