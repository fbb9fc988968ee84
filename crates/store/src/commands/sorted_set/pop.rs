//! Sorted set pops and their blocking variants.

use crate::commands::blocking::{BlockingOutcome, BlockingResult, KeyWait, SortedSetPop};
use crate::commands::error::{self, CommandResult, integer};
use crate::commands::sorted_set::{listed, scored, write};
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::keyspace::Value;
use crate::keys::sorted_set::{ScoredMember, SortedSet};
use crate::resp::{Args, args};
use crate::resp3::Reply;
use crate::rules::Since;
use crate::rules::version::Release;
use crate::time::Millis;

/// Before Redis 7.0, a count below 1 gives an empty reply without even looking up the key.
const REJECTS_NEGATIVE_COUNT: Since = Since::redis(7, 0);

/// The MIN or MAX end of a sorted set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScoreEnd {
    Lowest,
    Highest,
}

impl ScoreEnd {
    fn parse(word: &[u8]) -> Result<ScoreEnd, CommandError> {
        if word.eq_ignore_ascii_case(b"min") {
            Ok(ScoreEnd::Lowest)
        } else if word.eq_ignore_ascii_case(b"max") {
            Ok(ScoreEnd::Highest)
        } else {
            Err(CommandError::SYNTAX)
        }
    }

    fn event(self) -> &'static str {
        match self {
            ScoreEnd::Lowest => "zpopmin",
            ScoreEnd::Highest => "zpopmax",
        }
    }

    fn pop(self, set: &mut SortedSet, count: usize) -> Vec<ScoredMember> {
        let count = count.min(set.len());
        let one = |_| match self {
            ScoreEnd::Lowest => set.remove_at(0),
            ScoreEnd::Highest => set.remove_at(set.len() - 1),
        };
        (0..count).filter_map(one).collect()
    }

    /// Returns the command to propagate for a pop. The command only includes a count if the client
    /// specified one.
    fn propagated(self, key: &[u8], count: Option<usize>) -> Args {
        let name = match self {
            ScoreEnd::Lowest => "ZPOPMIN",
            ScoreEnd::Highest => "ZPOPMAX",
        };
        let mut words = args([name.as_bytes(), key]);
        words.extend(count.map(|count| count.to_string().into_bytes()));
        words
    }
}

/// Builds the reply for BZPOPMIN and BZPOPMAX. If `in_pairs` is set, uses the nested format of
/// ZMPOP and BZMPOP instead.
fn popped(key: &[u8], popped: &[ScoredMember], in_pairs: bool, release: Release) -> Reply {
    let members = popped.iter().map(|it| scored(it, release));
    let key = Reply::bulk(key);
    Reply::Array(match in_pairs {
        true => vec![key, Reply::Array(members.map(Reply::Array).collect())],
        false => std::iter::once(key).chain(members.flatten()).collect(),
    })
}

/// Implements `ZPOPMIN|ZPOPMAX key [count]`.
pub fn pop(db: &mut Db<'_>, end: ScoreEnd) -> CommandResult {
    let (key, release) = (db.key(1), db.release);
    let count = match db.args {
        [_, _] => 1,
        [_, _, count] if !REJECTS_NEGATIVE_COUNT.is_in(release) => {
            usize::try_from(integer(count)?).unwrap_or(0)
        }
        [_, _, count] => error::count(count)?,
        _ => return Err(CommandError::SYNTAX),
    };
    if count == 0 && !REJECTS_NEGATIVE_COUNT.is_in(release) {
        return Ok(Reply::Array(Vec::new()));
    }
    let members = write(db, key)?.map(|set| end.pop(set, count)).unwrap_or_default();
    db.edited(key, EventClass::SORTED_SET, end.event(), members.len());
    Ok(match db.args {
        // Without a count, the reply is a flat array of member and score in both RESP2 and RESP3.
        [_, _] => Reply::Array(members.first().map(|it| scored(it, release)).unwrap_or_default()),
        _ => listed(members.iter(), Some(release)),
    })
}

/// Pops from the first non-empty sorted set, if any.
fn pop_first(db: &mut Db<'_>, popping: &SortedSetPop) -> Result<Option<Reply>, CommandError> {
    for key in &popping.keys {
        let Some(set) = write(db, key.into())? else { continue };
        let members = popping.end.pop(set, popping.count.unwrap_or(1));
        db.edited(key.into(), EventClass::SORTED_SET, popping.end.event(), members.len());
        let count = popping.count.map(|_| members.len());
        db.server.propagate_instead(popping.end.propagated(key, count));
        return Ok(Some(popped(key, &members, popping.count.is_some(), db.release)));
    }
    Ok(None)
}

fn multi_pop(
    db: &Db<'_>,
    first: usize,
    until: Option<Millis>,
) -> Result<SortedSetPop, CommandError> {
    let (keys, end, count) = db.multi_pop(first, ScoreEnd::parse)?;
    Ok(SortedSetPop { until, keys, end, count: Some(count) })
}

/// Implements `ZMPOP numkeys key [key …] MIN|MAX [COUNT count]`.
pub fn zmpop(db: &mut Db<'_>) -> CommandResult {
    let popping = multi_pop(db, 1, None)?;
    Ok(pop_first(db, &popping)?.unwrap_or(Reply::NilArray))
}

fn pop_or_block(db: &mut Db<'_>, popping: SortedSetPop) -> BlockingResult {
    Ok(match pop_first(db, &popping)? {
        Some(reply) => BlockingOutcome::Done(reply),
        None => db.block(KeyWait::SortedSet(popping), Reply::NilArray),
    })
}

/// Implements `BZMPOP timeout numkeys key [key …] MIN|MAX [COUNT count]`.
pub fn bzmpop(db: &mut Db<'_>) -> BlockingResult {
    let popping = multi_pop(db, 2, db.deadline_in_seconds(1)?)?;
    pop_or_block(db, popping)
}

/// Implements `BZPOPMIN|BZPOPMAX key [key …] timeout`.
pub fn pop_one_or_block(db: &mut Db<'_>, end: ScoreEnd) -> BlockingResult {
    let last = db.args.len() - 1;
    let (until, keys) = (db.deadline_in_seconds(last)?, db.args[1..last].to_vec());
    pop_or_block(db, SortedSetPop { until, keys, end, count: None })
}

/// Serves a blocked client from the sorted set at `key`. Returns `None` if the client has to keep waiting.
pub fn serve(db: &mut Db<'_>, key: &[u8], popping: &SortedSetPop) -> Option<Reply> {
    let Value::SortedSet(set) = db.write(key)? else { return None };
    let members = popping.end.pop(set, popping.count.unwrap_or(1));
    db.notify(EventClass::SORTED_SET, popping.end.event(), key);
    db.remove_if_empty(key.into());
    db.touch(key);
    db.server.propagate_instead(popping.end.propagated(key, popping.count.map(|_| members.len())));
    Some(popped(key, &members, popping.count.is_some(), db.release))
}
