//! ZUNION, ZINTER and ZDIFF, and the forms of them that store or count.

use std::collections::BTreeMap;

use crate::clients::command::error::{CommandResult, integer};
use crate::clients::command::sorted_set::{listed, store};
use crate::clients::command::{CommandCall, CommandError};
use sim_store::keys::keyspace::Value;
use sim_store::keys::sorted_set::{ScoredMember, SortedSet};
use sim_store::resp::Reply;
use sim_store::text::float;

/// How sorted sets are put together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Combination {
    Union,
    Intersection,
    Difference,
}

/// What becomes of the scores of a member that several sets have.
#[derive(Debug, Clone, Copy, Default)]
enum Aggregate {
    #[default]
    Sum,
    Min,
    Max,
}

impl Aggregate {
    fn of(self, one: f64, other: f64) -> f64 {
        match self {
            Aggregate::Sum => number_or_zero(one + other),
            Aggregate::Min => one.min(other),
            Aggregate::Max => one.max(other),
        }
    }
}

/// The opposite infinities have no sum, and infinity times zero is no number: both count as zero.
fn number_or_zero(number: f64) -> f64 {
    if number.is_nan() { 0.0 } else { number }
}

/// What is put together, and what is wanted of it.
struct CombineQuestion<'a> {
    keys: &'a [Vec<u8>],
    weights: Vec<f64>,
    aggregate: Aggregate,
    with_scores: bool,
    limit: usize,
}

/// Which options there are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CombinePurpose {
    Show,
    Store,
    Count,
}

impl CombineQuestion<'_> {
    /// Reads the words from the number of keys on.
    fn parse<'a>(
        call: &CommandCall<'a, '_>,
        at: usize,
        combination: Combination,
        purpose: CombinePurpose,
    ) -> Result<CombineQuestion<'a>, CommandError> {
        let count = call.integer(at)?;
        let count = usize::try_from(count).ok().filter(|&count| count > 0).ok_or_else(|| {
            let name = call.spec.name;
            match call.release().is_before_7() {
                true => {
                    CommandError::err(format_args!("at least 1 input key is needed for {name}"))
                }
                false => CommandError::err(format_args!(
                    "at least 1 input key is needed for '{name}' command"
                )),
            }
        })?;
        let end = count.checked_add(at + 1).filter(|&end| end <= call.args.len());
        let end = end.ok_or(CommandError::SYNTAX)?;
        let mut question = CombineQuestion {
            keys: &call.args[at + 1..end],
            weights: vec![1.0; count],
            aggregate: Aggregate::Sum,
            with_scores: false,
            limit: usize::MAX,
        };
        let has_weights =
            combination != Combination::Difference && purpose != CombinePurpose::Count;
        let mut at = end;
        while at < call.args.len() {
            let left = call.args.len() - at - 1;
            if has_weights && left >= count && call.is(at, "weights") {
                question.weights = weights(&call.args[at + 1..=at + count])?;
                at += count;
            } else if has_weights && left >= 1 && call.is(at, "aggregate") {
                question.aggregate = aggregate(call.word(at + 1))?;
                at += 1;
            } else if purpose == CombinePurpose::Show && call.is(at, "withscores") {
                question.with_scores = true;
            } else if purpose == CombinePurpose::Count && left >= 1 && call.is(at, "limit") {
                question.limit = limit(call.word(at + 1))?;
                at += 1;
            } else {
                return Err(CommandError::SYNTAX);
            }
            at += 1;
        }
        Ok(question)
    }

    /// The sorted set that comes of it.
    fn answer(
        &self,
        call: &mut CommandCall<'_, '_>,
        combination: Combination,
    ) -> Result<SortedSet, CommandError> {
        let mut sources = Vec::new();
        for (key, weight) in self.keys.iter().zip(&self.weights) {
            sources.push((source(call, key)?, *weight));
        }
        if combination != Combination::Difference {
            // Sums of fractions depend on the order.
            sources.sort_by_key(|(source, _)| source.len());
        }
        let mut sources = sources.into_iter().map(|(source, weight)| {
            let weighted = |it: ScoredMember| (it.member, number_or_zero(weight * it.score));
            source.into_iter().map(weighted).collect::<BTreeMap<_, _>>()
        });
        let mut all = sources.next().unwrap_or_default();
        for source in sources {
            match combination {
                Combination::Union => source.into_iter().for_each(|(member, score)| {
                    all.entry(member)
                        .and_modify(|before| *before = self.aggregate.of(*before, score))
                        .or_insert(score);
                }),
                Combination::Intersection => all.retain(|member, score| {
                    let other = source.get(member);
                    *score = other.map_or(*score, |other| self.aggregate.of(*score, *other));
                    other.is_some()
                }),
                Combination::Difference => all.retain(|member, _| !source.contains_key(member)),
            }
        }
        Ok(all.into_iter().map(|(member, score)| ScoredMember { score, member }).collect())
    }
}

fn weights(words: &[Vec<u8>]) -> Result<Vec<f64>, CommandError> {
    let weights = words.iter().map(|word| float::parse(word));
    let wrong = CommandError::fixed("ERR weight value is not a float");
    weights.collect::<Option<_>>().ok_or(wrong)
}

fn aggregate(word: &[u8]) -> Result<Aggregate, CommandError> {
    match word.to_ascii_lowercase().as_slice() {
        b"sum" => Ok(Aggregate::Sum),
        b"min" => Ok(Aggregate::Min),
        b"max" => Ok(Aggregate::Max),
        _ => Err(CommandError::SYNTAX),
    }
}

fn limit(word: &[u8]) -> Result<usize, CommandError> {
    let limit = integer(word).ok().and_then(|limit| usize::try_from(limit).ok());
    match limit.ok_or(CommandError::fixed("ERR LIMIT can't be negative"))? {
        0 => Ok(usize::MAX),
        limit => Ok(limit),
    }
}

/// The members of a sorted set, or those of a set, each of which counts one.
fn source(call: &mut CommandCall<'_, '_>, key: &[u8]) -> Result<Vec<ScoredMember>, CommandError> {
    match call.read(key) {
        None => Ok(Vec::new()),
        Some(Value::SortedSet(set)) => Ok(set.iter().cloned().collect()),
        Some(Value::Set(set)) => {
            let one = |member: Vec<u8>| ScoredMember { score: 1.0, member: member.into() };
            Ok(set.members().into_iter().map(one).collect())
        }
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

fn show(call: &mut CommandCall<'_, '_>, combination: Combination) -> CommandResult {
    let question = CombineQuestion::parse(call, 1, combination, CombinePurpose::Show)?;
    let set = question.answer(call, combination)?;
    Ok(Reply::Array(listed(set.iter(), question.with_scores.then_some(call.release()))))
}

fn store_combined(call: &mut CommandCall<'_, '_>, combination: Combination) -> CommandResult {
    let question = CombineQuestion::parse(call, 2, combination, CombinePurpose::Store)?;
    let (target, set) = (call.key(1), question.answer(call, combination)?);
    store(call, target, set)
}

/// `ZUNION numkeys key [key …] [WEIGHTS weight …] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]`
pub(crate) fn zunion(call: &mut CommandCall<'_, '_>) -> CommandResult {
    show(call, Combination::Union)
}

/// `ZINTER numkeys key [key …] [WEIGHTS weight …] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]`
pub(crate) fn zinter(call: &mut CommandCall<'_, '_>) -> CommandResult {
    show(call, Combination::Intersection)
}

/// `ZDIFF numkeys key [key …] [WITHSCORES]`
pub(crate) fn zdiff(call: &mut CommandCall<'_, '_>) -> CommandResult {
    show(call, Combination::Difference)
}

/// `ZUNIONSTORE destination numkeys key [key …] [WEIGHTS weight …] [AGGREGATE SUM|MIN|MAX]`
pub(crate) fn zunionstore(call: &mut CommandCall<'_, '_>) -> CommandResult {
    store_combined(call, Combination::Union)
}

/// `ZINTERSTORE destination numkeys key [key …] [WEIGHTS weight …] [AGGREGATE SUM|MIN|MAX]`
pub(crate) fn zinterstore(call: &mut CommandCall<'_, '_>) -> CommandResult {
    store_combined(call, Combination::Intersection)
}

/// `ZDIFFSTORE destination numkeys key [key …]`
pub(crate) fn zdiffstore(call: &mut CommandCall<'_, '_>) -> CommandResult {
    store_combined(call, Combination::Difference)
}

/// `ZINTERCARD numkeys key [key …] [LIMIT limit]`
pub(crate) fn zintercard(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let question =
        CombineQuestion::parse(call, 1, Combination::Intersection, CombinePurpose::Count)?;
    let len = question.answer(call, Combination::Intersection)?.len();
    Ok(Reply::Int(len.min(question.limit) as i64))
}
