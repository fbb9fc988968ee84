//! Taking members off an end of a sorted set, at once or as soon as there are any.

use crate::Node;
use crate::clients::client::{Block, ScorePopping};
use crate::clients::command::error::{self, CommandResult, integer};
use crate::clients::command::sorted_set::{changed, listed, write};
use crate::clients::command::wait::{end_wait, limit_in_seconds};
use crate::clients::command::{CommandCall, CommandError, CommandOutcome};
use crate::effect::{Ctx, LinkId};
use sim_store::keys::keyspace::Value;
use sim_store::keys::sorted_set::{ScoredMember, SortedSet};
use sim_store::resp::{Args, Reply, args};
use sim_store::rules::version::Release;

/// An end of a sorted set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScoreEnd {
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

    fn pop(self, set: &mut SortedSet, count: usize) -> Vec<ScoredMember> {
        let count = count.min(set.len());
        let one = |_| match self {
            ScoreEnd::Lowest => set.remove_at(0),
            ScoreEnd::Highest => set.remove_at(set.len() - 1),
        };
        (0..count).filter_map(one).collect()
    }

    /// What goes to replicas when members were popped: the number only if the client gave one.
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

/// What BZPOPMIN answers, or BZMPOP if the client gave a number.
fn popped(key: &[u8], popped: &[ScoredMember], in_pairs: bool, release: Release) -> Reply {
    let members = listed(popped.iter(), Some(release));
    let key = Reply::bulk(key);
    Reply::Array(match in_pairs {
        true => {
            let pairs = members.chunks(2).map(|pair| Reply::Array(pair.to_vec()));
            vec![key, Reply::Array(pairs.collect())]
        }
        false => std::iter::once(key).chain(members).collect(),
    })
}

fn pop(call: &mut CommandCall<'_, '_>, end: ScoreEnd) -> CommandResult {
    let (key, release) = (call.key(1), call.release());
    let count = match call.args {
        [_, _] => 1,
        [_, _, count] if release.is_before_7() => usize::try_from(integer(count)?).unwrap_or(0),
        [_, _, count] => error::count(count)?,
        _ => return Err(CommandError::SYNTAX),
    };
    let members = write(call, key)?.map(|set| end.pop(set, count)).unwrap_or_default();
    changed(call, key, members.len());
    Ok(Reply::Array(listed(members.iter(), Some(release))))
}

/// `ZPOPMIN key [count]`
pub(crate) fn zpopmin(call: &mut CommandCall<'_, '_>) -> CommandResult {
    pop(call, ScoreEnd::Lowest)
}

/// `ZPOPMAX key [count]`
pub(crate) fn zpopmax(call: &mut CommandCall<'_, '_>) -> CommandResult {
    pop(call, ScoreEnd::Highest)
}

/// Pops from the first sorted set that has members, if there is one.
fn pop_first(
    call: &mut CommandCall<'_, '_>,
    popping: &ScorePopping,
) -> Result<Option<Reply>, CommandError> {
    for key in &popping.keys {
        let Some(set) = write(call, key.into())? else { continue };
        let members = popping.end.pop(set, popping.count.unwrap_or(1));
        changed(call, key.into(), members.len());
        let told = popping.count.map(|_| members.len());
        call.instead.push(popping.end.propagated(key, told));
        return Ok(Some(popped(key, &members, popping.count.is_some(), call.release())));
    }
    Ok(None)
}

/// The keys, the end and the number that ZMPOP names from this word on.
fn named(call: &CommandCall<'_, '_>, first: usize) -> Result<ScorePopping, CommandError> {
    let count = error::counted(call.word(first))?;
    let at = count.checked_add(first + 1).filter(|&at| at < call.args.len());
    let at = at.ok_or(CommandError::SYNTAX)?;
    let end = ScoreEnd::parse(call.word(at))?;
    let count = match &call.args[at + 1..] {
        [] => 1,
        [keyword, count] if keyword.eq_ignore_ascii_case(b"count") => {
            let count = integer(count).ok().and_then(|count| usize::try_from(count).ok());
            let wrong = CommandError::fixed("ERR count should be greater than 0");
            count.filter(|&count| count > 0).ok_or(wrong)?
        }
        _ => return Err(CommandError::SYNTAX),
    };
    let keys = call.args[first + 1..at].to_vec();
    Ok(ScorePopping { until: None, keys, end, count: Some(count) })
}

/// `ZMPOP numkeys key [key …] MIN|MAX [COUNT count]`
pub(crate) fn zmpop(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let popping = named(call, 1)?;
    Ok(pop_first(call, &popping)?.unwrap_or(Reply::NilArray))
}

/// Pops, or waits.
fn pop_or_wait(
    call: &mut CommandCall<'_, '_>,
    popping: Result<ScorePopping, CommandError>,
) -> CommandOutcome {
    let attempt = popping.and_then(|popping| Ok((pop_first(call, &popping)?, popping)));
    match attempt {
        Err(error) => CommandOutcome::Reply(error.into()),
        Ok((Some(reply), _)) => CommandOutcome::Reply(reply),
        // A transaction does not wait.
        Ok((None, _)) if call.in_exec => CommandOutcome::Reply(Reply::NilArray),
        Ok((None, popping)) => CommandOutcome::Blocked(Block::SortedSet(popping)),
    }
}

/// `BZMPOP timeout numkeys key [key …] MIN|MAX [COUNT count]`
pub(crate) fn bzmpop(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    let popping =
        limit_in_seconds(call, 1).and_then(|until| Ok(ScorePopping { until, ..named(call, 2)? }));
    pop_or_wait(call, popping)
}

fn pop_one_or_wait(call: &mut CommandCall<'_, '_>, end: ScoreEnd) -> CommandOutcome {
    let last = call.args.len() - 1;
    let keys = call.args[1..last].to_vec();
    let popping =
        limit_in_seconds(call, last).map(|until| ScorePopping { until, keys, end, count: None });
    pop_or_wait(call, popping)
}

/// `BZPOPMIN key [key …] timeout`
pub(crate) fn bzpopmin(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    pop_one_or_wait(call, ScoreEnd::Lowest)
}

/// `BZPOPMAX key [key …] timeout`
pub(crate) fn bzpopmax(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    pop_one_or_wait(call, ScoreEnd::Highest)
}

/// Gives a client that waits members of a sorted set, if there are any.
pub(crate) fn serve(
    node: &mut Node,
    client: LinkId,
    key: &[u8],
    popping: &ScorePopping,
    ctx: &mut Ctx<'_>,
) {
    node.expire_if_needed(ctx, key);
    let Some(Value::SortedSet(set)) = node.keys.value_mut(key) else { return };
    let members = popping.end.pop(set, popping.count.unwrap_or(1));
    if set.is_empty() {
        node.keys.remove(key);
    }
    node.clients.touch(key);
    let told = popping.count.map(|_| members.len());
    node.propagate(ctx, popping.end.propagated(key, told));
    let release = node.config.version.release();
    let reply = popped(key, &members, popping.count.is_some(), release);
    node.count_slot_wait(client, key, &reply);
    end_wait(node, client, reply, ctx);
}
