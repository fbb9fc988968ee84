//! Sorted sets.

mod add;
mod combine;
mod pop;
mod range;

pub(super) use add::{zadd, zincrby};
pub(super) use combine::{zdiff, zdiffstore, zinter, zintercard, zinterstore, zunion, zunionstore};
pub(crate) use pop::ScoreEnd;
pub(super) use pop::{bzmpop, bzpopmax, bzpopmin, serve as serve_popping, zmpop, zpopmax, zpopmin};
pub(super) use range::{
    zcount, zlexcount, zrange, zrangebylex, zrangebyscore, zrangestore, zremrangebylex,
    zremrangebyrank, zremrangebyscore, zrevrange, zrevrangebylex, zrevrangebyscore,
};

use crate::clients::command::draw::DrawQuestion;
use crate::clients::command::error::CommandResult;
use crate::clients::command::{CommandCall, CommandError};
use sim_store::keys::keyspace::{Key, Value};
use sim_store::keys::sorted_set::{ScoredMember, SortedSet};
use sim_store::resp::Reply;
use sim_store::rules::version::Release;
use sim_store::text::float;

pub(super) fn read<'c>(
    call: &'c mut CommandCall<'_, '_>,
    key: Key<'_>,
) -> Result<Option<&'c SortedSet>, CommandError> {
    match call.read(key) {
        None => Ok(None),
        Some(Value::SortedSet(set)) => Ok(Some(set)),
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

fn write<'c>(
    call: &'c mut CommandCall<'_, '_>,
    key: Key<'_>,
) -> Result<Option<&'c mut SortedSet>, CommandError> {
    match call.write(key) {
        None => Ok(None),
        Some(Value::SortedSet(set)) => Ok(Some(set)),
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

/// Counts `changes` to a sorted set, and deletes its key if nothing is left of it.
fn changed(call: &mut CommandCall<'_, '_>, key: Key<'_>, changes: usize) {
    if changes == 0 {
        return;
    }
    let value = call.node.keys.get(key).map(|entry| &entry.value);
    if matches!(value, Some(Value::SortedSet(set)) if set.is_empty()) {
        call.node.keys.remove(key);
    }
    call.node.clients.touch(&key);
    call.also_changed(changes);
}

/// Puts a sorted set in the place of what a key held, or deletes the key if the set is empty. Answers with its length.
pub(super) fn store(
    call: &mut CommandCall<'_, '_>,
    target: Key<'_>,
    set: SortedSet,
) -> CommandResult {
    let len = set.len();
    if len == 0 {
        call.delete(target);
    } else {
        call.put(target, Value::SortedSet(set))?;
    }
    Ok(Reply::Int(len as i64))
}

/// A number as a server of this release prints it.
pub(super) fn printed(number: f64, release: Release) -> String {
    match release.is_before_7_2() {
        true => float::general(number),
        false => float::shortest(number),
    }
}

fn score_of(set: Option<&SortedSet>, member: &[u8], release: Release) -> Reply {
    let score = set.and_then(|set| set.score(member));
    score.map_or(Reply::Nil, |score| Reply::bulk(printed(score, release)))
}

/// Members one behind the other, with their scores if these are wanted.
fn listed<'s>(
    members: impl Iterator<Item = &'s ScoredMember>,
    scores_for: Option<Release>,
) -> Vec<Reply> {
    let shown = members.flat_map(|it| {
        let score = scores_for.map(|release| Reply::bulk(printed(it.score, release)));
        std::iter::once(Reply::bulk(&it.member)).chain(score)
    });
    shown.collect()
}

/// ZCARD key
pub(super) fn zcard(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.key(1);
    Ok(Reply::Int(read(call, key)?.map_or(0, SortedSet::len) as i64))
}

/// ZSCORE key member
pub(super) fn zscore(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, member, release) = (call.key(1), call.word(2), call.release());
    Ok(score_of(read(call, key)?, member, release))
}

/// `ZMSCORE key member [member …]`
pub(super) fn zmscore(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, members, release) = (call.key(1), &call.args[2..], call.release());
    let set = read(call, key)?;
    Ok(Reply::Array(members.iter().map(|member| score_of(set, member, release)).collect()))
}

/// `ZREM key member [member …]`
pub(super) fn zrem(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, members) = (call.key(1), &call.args[2..]);
    let removed = write(call, key)?
        .map_or(0, |set| members.iter().filter(|member| set.remove(member).is_some()).count());
    changed(call, key, removed);
    Ok(Reply::Int(removed as i64))
}

fn rank(call: &mut CommandCall<'_, '_>, from_the_end: bool) -> CommandResult {
    let (key, member, release) = (call.key(1), call.word(2), call.release());
    let with_score = match call.args {
        [_, _, _] => false,
        [_, _, _, word] if word.eq_ignore_ascii_case(b"withscore") => true,
        [_, _, _, _] => return Err(CommandError::SYNTAX),
        _ => return Err(CommandError::arity(call.spec.name)),
    };
    let found = read(call, key)?.and_then(|set| {
        let rank = set.rank(member)?;
        let rank = if from_the_end { set.len() - 1 - rank } else { rank };
        Some((Reply::Int(rank as i64), set.score(member)?))
    });
    Ok(match found {
        Some((rank, score)) if with_score => {
            Reply::Array(vec![rank, Reply::bulk(printed(score, release))])
        }
        Some((rank, _)) => rank,
        None if with_score => Reply::NilArray,
        None => Reply::Nil,
    })
}

/// `ZRANK key member [WITHSCORE]`
pub(super) fn zrank(call: &mut CommandCall<'_, '_>) -> CommandResult {
    rank(call, false)
}

/// `ZREVRANK key member [WITHSCORE]`
pub(super) fn zrevrank(call: &mut CommandCall<'_, '_>) -> CommandResult {
    rank(call, true)
}

/// `ZRANDMEMBER key [count [WITHSCORES]]`: a negative count may repeat members.
pub(super) fn zrandmember(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, release) = (call.key(1), call.release());
    let question = DrawQuestion::parse(call, "withscores")?;
    let len = read(call, key)?.map_or(0, SortedSet::len);
    let drawn = call.draw_places(len, question)?;
    let set = match call.node.keys.get(key).map(|entry| &entry.value) {
        Some(Value::SortedSet(set)) if len > 0 => set,
        _ => {
            return Ok(if question.count.is_none() {
                Reply::Nil
            } else {
                Reply::Array(Vec::new())
            });
        }
    };
    let members = drawn.into_iter().filter_map(|at| set.get(at));
    let mut shown = listed(members, question.in_pairs.then_some(release));
    Ok(match question.count {
        None => shown.pop().unwrap_or(Reply::Nil),
        Some(_) => Reply::Array(shown),
    })
}
