//! Sorted set commands.

mod add;
mod combine;
mod pop;
mod range;

pub use add::{zadd, zincrby};
pub use combine::{combine_and_reply, combine_and_store, zintercard};
pub use pop::{ScoreEnd, bzmpop, pop, pop_one_or_block, serve, zmpop};
pub use range::{RangeKind, count, range, remove_range, zrangestore};

use crate::commands::random_member::SampleArgs;
use crate::commands::{CommandError, CommandResult, Db, Direction, EventClass};
use crate::keys::keyspace::{Key, Value};
use crate::keys::sorted_set::format_score;
use crate::keys::sorted_set::{ScoredMember, SortedSet};
use sim_core::resp3::Reply;
use sim_core::{Release, Since};

/// Since Redis 7.0, a small sorted set stores an integral score as an integer, so -0 becomes 0.
pub(super) const STORES_INTEGRAL_SCORES: Since = Since::redis(7, 0);

accessors!(SortedSet, SortedSet);

/// Stores a sorted set at `target` and replies with its size. If the set is empty, deletes the key
/// instead.
pub(super) fn store(db: &mut Db<'_>, target: Key<'_>, mut set: SortedSet) -> CommandResult {
    // Depending on the encoding, a score of -0 loses its sign when it is stored.
    let negative_zeros: Vec<ScoredMember> = set
        .iter()
        .filter(|entry| entry.score == 0.0 && entry.score.is_sign_negative())
        .cloned()
        .collect();
    for zero in negative_zeros {
        set.remove(&zero.member);
        set.insert(&zero.member, stored_score(&set, zero.score, db.release));
    }
    db.store(target, set.len(), Value::SortedSet(set))
}

/// Returns the value that `score` has once it is stored in `set`.
fn stored_score(set: &SortedSet, score: f64, release: Release) -> f64 {
    let loses_sign = !set.is_skiplist && STORES_INTEGRAL_SCORES.is_in(release);
    if score == 0.0 && loses_sign { 0.0 } else { score }
}

fn score_of(set: Option<&SortedSet>, member: &[u8], release: Release) -> Reply {
    let score = set.and_then(|set| set.score(member));
    score.map_or(Reply::Nil, |score| Reply::Double(format_score(score, release)))
}

/// Returns a member and its score.
fn member_with_score(entry: &ScoredMember, release: Release) -> Vec<Reply> {
    vec![Reply::bulk(&entry.member), Reply::Double(format_score(entry.score, release))]
}

/// Builds a reply from `members`. If `scores_for` is set, includes the scores in that release's
/// format.
fn members_reply<'s>(
    members: impl Iterator<Item = &'s ScoredMember>,
    scores_for: Option<Release>,
) -> Reply {
    match scores_for {
        Some(release) => Reply::Pairs(
            members.map(|entry| Reply::Array(member_with_score(entry, release))).collect(),
        ),
        None => Reply::Array(members.map(|entry| Reply::bulk(&entry.member)).collect()),
    }
}

pub fn zcard(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, SortedSet::len) as i64))
}

/// Implements `ZSCORE key member`.
pub fn zscore(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let member = db.arg(2);
    let release = db.release;
    Ok(score_of(read(db, key)?, member, release))
}

/// Implements `ZMSCORE key member [member …]`.
pub fn zmscore(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let members = &db.args[2..];
    let release = db.release;
    let set = read(db, key)?;
    Ok(Reply::Array(members.iter().map(|member| score_of(set, member, release)).collect()))
}

/// Implements `ZREM key member [member …]`.
pub fn zrem(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let members = &db.args[2..];
    let Some(set) = write(db, key)? else { return Ok(Reply::Int(0)) };

    let mut removed = 0;
    for member in members {
        removed += usize::from(set.remove(member).is_some());
    }
    db.notify_collection_modified(key, EventClass::SORTED_SET, "zrem", removed);
    Ok(Reply::Int(removed as i64))
}

/// Implements `ZRANK|ZREVRANK key member [WITHSCORE]`.
pub fn rank(db: &mut Db<'_>, direction: Direction) -> CommandResult {
    let member = db.arg(2);
    let release = db.release;
    let with_score = match &db.args[3..] {
        [] => false,
        [option] if option.eq_ignore_ascii_case(b"withscore") => true,
        [_] => return Err(CommandError::SYNTAX),
        _ => return Err(CommandError::wrong_arity(db.name)),
    };

    let not_found = if with_score { Reply::NilArray } else { Reply::Nil };
    let Some(set) = read(db, db.key(1))? else { return Ok(not_found) };
    let Some(mut rank) = set.rank(member) else { return Ok(not_found) };
    if direction == Direction::Reverse {
        rank = set.len() - 1 - rank;
    }

    let rank = Reply::Int(rank as i64);
    if with_score {
        return Ok(Reply::Array(vec![rank, score_of(Some(set), member, release)]));
    }
    Ok(rank)
}

/// Implements `ZRANDMEMBER key [count [WITHSCORES]]`. A negative count allows duplicates.
pub fn zrandmember(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let release = db.release;
    let options = SampleArgs::parse(db, "withscores")?;
    let len = read(db, key)?.map_or(0, SortedSet::len);
    let indices = db.sample_indices(len, options)?;

    let set = match db.keys().get(key).map(|entry| &entry.value) {
        Some(Value::SortedSet(set)) if len > 0 => set,
        _ => return Ok(options.empty_reply()),
    };
    let mut members = indices.into_iter().filter_map(|index| set.get(index));
    Ok(match options.count {
        None => members.next().map_or(Reply::Nil, |entry| Reply::bulk(&entry.member)),
        Some(_) => members_reply(members, options.with_values.then_some(release)),
    })
}
