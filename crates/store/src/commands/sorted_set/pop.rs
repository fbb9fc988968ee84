//! Sorted set pops and their blocking variants.

use crate::commands::blocking::{BlockedOnType, BlockingOutcome, BlockingResult, SortedSetPop};
use crate::commands::error::{self, CommandResult, parse_integer};
use crate::commands::sorted_set::{member_with_score, members_reply, write};
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::keyspace::Value;
use crate::keys::sorted_set::{ScoredMember, SortedSet};
use sim_core::resp3::Reply;
use sim_core::{Args, Millis, Release, Since, args};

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
        let mut popped = Vec::new();
        for _ in 0..count.min(set.len()) {
            let index = match self {
                ScoreEnd::Lowest => 0,
                ScoreEnd::Highest => set.len() - 1,
            };
            popped.extend(set.remove_at(index));
        }
        popped
    }

    /// Returns the command to propagate for a pop. The command only includes a count if the client
    /// specified one.
    fn propagated_command(self, key: &[u8], count: Option<usize>) -> Args {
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
fn pop_reply(key: &[u8], popped: &[ScoredMember], in_pairs: bool, release: Release) -> Reply {
    let members = popped.iter().map(|entry| member_with_score(entry, release));
    let key = Reply::bulk(key);
    if in_pairs {
        Reply::Array(vec![key, Reply::Array(members.map(Reply::Array).collect())])
    } else {
        Reply::Array(std::iter::once(key).chain(members.flatten()).collect())
    }
}

/// Implements `ZPOPMIN|ZPOPMAX key [count]`.
pub fn pop(db: &mut Db<'_>, end: ScoreEnd) -> CommandResult {
    let key = db.key(1);
    let count = match &db.args[2..] {
        [] => None,
        [count] if REJECTS_NEGATIVE_COUNT.is_in(db.release) => Some(error::count(count)?),
        // Older releases accept a count below 1, and do not even look up the key.
        [count] => match usize::try_from(parse_integer(count)?) {
            Ok(0) | Err(_) => return Ok(Reply::Array(Vec::new())),
            Ok(count) => Some(count),
        },
        _ => return Err(CommandError::SYNTAX),
    };

    let members = match write(db, key)? {
        Some(set) => end.pop(set, count.unwrap_or(1)),
        None => Vec::new(),
    };
    db.notify_collection_modified(key, EventClass::SORTED_SET, end.event(), members.len());

    if count.is_some() {
        let score_format = Some(db.release);
        return Ok(members_reply(members.iter(), score_format));
    }
    // Without a count, the reply is a flat array of member and score in both RESP2 and RESP3.
    let pair = members.first().map(|entry| member_with_score(entry, db.release));
    Ok(Reply::Array(pair.unwrap_or_default()))
}

/// Pops from the first non-empty sorted set, if any.
fn pop_first(db: &mut Db<'_>, request: &SortedSetPop) -> Result<Option<Reply>, CommandError> {
    for key in &request.keys {
        let Some(set) = write(db, key.into())? else { continue };
        let members = request.end.pop(set, request.count.unwrap_or(1));
        db.notify_collection_modified(
            key.into(),
            EventClass::SORTED_SET,
            request.end.event(),
            members.len(),
        );
        let count = request.count.map(|_| members.len());
        db.server.propagate_instead(request.end.propagated_command(key, count));
        return Ok(Some(pop_reply(key, &members, request.count.is_some(), db.release)));
    }
    Ok(None)
}

fn multi_pop(
    db: &Db<'_>,
    first: usize,
    deadline: Option<Millis>,
) -> Result<SortedSetPop, CommandError> {
    let (keys, end, count) = db.multi_pop(first, ScoreEnd::parse)?;
    Ok(SortedSetPop { deadline, keys, end, count: Some(count) })
}

/// Implements `ZMPOP numkeys key [key …] MIN|MAX [COUNT count]`.
pub fn zmpop(db: &mut Db<'_>) -> CommandResult {
    let request = multi_pop(db, 1, None)?;
    Ok(pop_first(db, &request)?.unwrap_or(Reply::NilArray))
}

fn pop_or_block(db: &mut Db<'_>, request: SortedSetPop) -> BlockingResult {
    Ok(match pop_first(db, &request)? {
        Some(reply) => BlockingOutcome::Done(reply),
        None => db.block(BlockedOnType::SortedSet(request), Reply::NilArray),
    })
}

/// Implements `BZMPOP timeout numkeys key [key …] MIN|MAX [COUNT count]`.
pub fn bzmpop(db: &mut Db<'_>) -> BlockingResult {
    let request = multi_pop(db, 2, db.deadline_in_seconds(1)?)?;
    pop_or_block(db, request)
}

/// Implements `BZPOPMIN|BZPOPMAX key [key …] timeout`.
pub fn pop_one_or_block(db: &mut Db<'_>, end: ScoreEnd) -> BlockingResult {
    let last = db.args.len() - 1;
    let deadline = db.deadline_in_seconds(last)?;
    let keys = db.args[1..last].to_vec();
    pop_or_block(db, SortedSetPop { deadline, keys, end, count: None })
}

/// Serves a blocked client from the sorted set at `key`. Returns `None` if the client has to keep waiting.
pub fn serve(db: &mut Db<'_>, key: &[u8], request: &SortedSetPop) -> Option<Reply> {
    let Value::SortedSet(set) = db.write(key)? else { return None };
    let members = request.end.pop(set, request.count.unwrap_or(1));
    db.notify(EventClass::SORTED_SET, request.end.event(), key);
    db.remove_if_empty(key.into());
    db.touch(key);
    db.server.propagate_instead(
        request.end.propagated_command(key, request.count.map(|_| members.len())),
    );
    Some(pop_reply(key, &members, request.count.is_some(), db.release))
}
