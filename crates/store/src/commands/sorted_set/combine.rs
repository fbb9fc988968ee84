//! ZUNION, ZINTER, ZDIFF, their STORE variants and ZINTERCARD.

use std::collections::BTreeMap;

use crate::commands::db::QUOTES_COMMAND_NAME;
use crate::commands::error::{CommandResult, integer};
use crate::commands::float_syntax::FloatSyntax;
use crate::commands::set::{LOOKUP_COST, SetOperation};
use crate::commands::sorted_set::{listed, store};
use crate::commands::{CommandError, Db};
use crate::keys::footprint::Footprint;
use crate::keys::keyspace::Value;
use crate::keys::sorted_set::{ScoredMember, SortedSet};
use crate::resp3::Reply;
use crate::rules::Since;

const HAS_COUNT_AGGREGATE: Since = Since::redis(8, 8);

/// The AGGREGATE option, which combines the scores of a member found in several sets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Aggregate {
    #[default]
    Sum,
    Min,
    Max,
    /// Sums the weights of the sets that contain the member.
    Count,
}

impl Aggregate {
    fn of(self, one: f64, other: f64) -> f64 {
        match self {
            Aggregate::Sum | Aggregate::Count => number_or_zero(one + other),
            Aggregate::Min if other < one => other,
            Aggregate::Max if other > one => other,
            Aggregate::Min | Aggregate::Max => one,
        }
    }
}

/// Maps NaN to zero, as Redis does for `inf + -inf` and `inf * 0`.
fn number_or_zero(number: f64) -> f64 {
    if number.is_nan() { 0.0 } else { number }
}

/// The parsed arguments of a sorted set operation.
struct CombineArgs<'a> {
    /// The input keys, with `None` for those that do not exist.
    sources: Vec<Option<&'a [u8]>>,
    weights: Vec<f64>,
    aggregate: Aggregate,
    with_scores: bool,
    limit: usize,
}

/// The command variant, which determines the options it accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CombinePurpose {
    Show,
    Store,
    Count,
}

impl<'a> CombineArgs<'a> {
    /// Parses the arguments starting at `numkeys`. Like Redis, reads the keys before the options.
    fn parse(
        db: &mut Db<'a>,
        at: usize,
        combination: SetOperation,
        purpose: CombinePurpose,
    ) -> Result<CombineArgs<'a>, CommandError> {
        let count = db.integer(at)?;
        let count = usize::try_from(count).ok().filter(|&count| count > 0).ok_or_else(|| {
            let name = db.name;
            match QUOTES_COMMAND_NAME.is_in(db.release) {
                true => CommandError::err(format_args!(
                    "at least 1 input key is needed for '{name}' command"
                )),
                false => {
                    CommandError::err(format_args!("at least 1 input key is needed for {name}"))
                }
            }
        })?;
        let end = count.checked_add(at + 1).filter(|&end| end <= db.args.len());
        let end = end.ok_or(CommandError::SYNTAX)?;
        let stores = purpose == CombinePurpose::Store;
        let sources = db.args[at + 1..end].iter().map(|key| source(db, key, stores));
        let mut options = CombineArgs {
            sources: sources.collect::<Result<_, _>>()?,
            weights: vec![1.0; count],
            aggregate: Aggregate::Sum,
            with_scores: false,
            limit: usize::MAX,
        };
        let has_weights =
            combination != SetOperation::Difference && purpose != CombinePurpose::Count;
        let mut at = end;
        while at < db.args.len() {
            let left = db.args.len() - at - 1;
            if has_weights && left >= count && db.is(at, "weights") {
                options.weights =
                    weights(&db.args[at + 1..=at + count], FloatSyntax::number(db.release))?;
                at += count;
            } else if has_weights && left >= 1 && db.is(at, "aggregate") {
                options.aggregate = aggregate(db, at + 1)?;
                at += 1;
            } else if purpose == CombinePurpose::Show && db.is(at, "withscores") {
                options.with_scores = true;
            } else if purpose == CombinePurpose::Count && left >= 1 && db.is(at, "limit") {
                options.limit = limit(db.arg(at + 1))?;
                at += 1;
            } else {
                return Err(CommandError::SYNTAX);
            }
            at += 1;
        }
        Ok(options)
    }

    /// Computes the resulting sorted set. An intersection only visits the members of the smallest
    /// input, and a difference those of the first.
    fn evaluate(
        &self,
        db: &mut Db<'_>,
        combination: SetOperation,
    ) -> Result<SortedSet, CommandError> {
        let mut sources: Vec<_> = self.sources.iter().copied().zip(&self.weights).collect();
        if combination != SetOperation::Difference {
            // Floating-point addition is not associative, so process the inputs smallest first,
            // like Redis.
            sources.sort_by_key(|(key, _)| CombineInput::at(db, *key).len());
        }
        let visited = if combination == SetOperation::Union { sources.len() } else { 1 };
        let (visited, probed) = sources.split_at(visited);
        let size = |(key, _): &(_, _)| CombineInput::at(db, *key).0.map_or(0, Footprint::footprint);
        let bytes = 2 * visited.iter().map(size).sum::<u64>();
        db.server.check_buffer(bytes)?;
        db.server.note_work(bytes.saturating_mul(LOOKUP_COST + probed.len() as u64));
        let weighted = |weight: &f64, score| {
            weight * if self.aggregate == Aggregate::Count { 1.0 } else { score }
        };
        let mut all = BTreeMap::new();
        for (key, weight) in visited {
            for ScoredMember { score, member } in CombineInput::at(db, *key).members() {
                let score = number_or_zero(weighted(weight, score));
                all.entry(member)
                    .and_modify(|before| *before = self.aggregate.of(*before, score))
                    .or_insert(score);
            }
        }
        for (key, weight) in probed {
            let input = CombineInput::at(db, *key);
            all.retain(|member, score| match input.score(member) {
                Some(other) if combination == SetOperation::Intersection => {
                    // Like Redis, pass a NaN product on to the aggregate.
                    *score = self.aggregate.of(*score, weighted(weight, other));
                    true
                }
                other => other.is_none() && combination == SetOperation::Difference,
            });
        }
        Ok(all.into_iter().map(|(member, score)| ScoredMember { score, member }).collect())
    }
}

/// A sorted set, a missing key, or a plain set, whose members have a score of 1.
struct CombineInput<'v>(Option<&'v Value>);

impl<'v> CombineInput<'v> {
    fn at(db: &'v Db<'_>, key: Option<&[u8]>) -> CombineInput<'v> {
        CombineInput(key.and_then(|key| db.keys().get(key)).map(|entry| &entry.value))
    }

    fn len(&self) -> usize {
        match self.0 {
            Some(Value::SortedSet(set)) => set.len(),
            Some(Value::Set(set)) => set.len(),
            _ => 0,
        }
    }

    fn score(&self, member: &[u8]) -> Option<f64> {
        match self.0? {
            Value::SortedSet(set) => set.score(member),
            Value::Set(set) => set.contains(member).then_some(1.0),
            _ => None,
        }
    }

    fn members(&self) -> Vec<ScoredMember> {
        let one = |member: Vec<u8>| ScoredMember { score: 1.0, member: member.into() };
        match self.0 {
            Some(Value::SortedSet(set)) => set.iter().cloned().collect(),
            Some(Value::Set(set)) => set.members().into_iter().map(one).collect(),
            _ => Vec::new(),
        }
    }
}

fn weights(words: &[Vec<u8>], syntax: FloatSyntax) -> Result<Vec<f64>, CommandError> {
    let weights = words.iter().map(|word| syntax.parse(word));
    let wrong = CommandError::fixed("ERR weight value is not a float");
    weights.collect::<Option<_>>().ok_or(wrong)
}

fn aggregate(db: &Db<'_>, at: usize) -> Result<Aggregate, CommandError> {
    match db.arg(at).to_ascii_lowercase().as_slice() {
        b"sum" => Ok(Aggregate::Sum),
        b"min" => Ok(Aggregate::Min),
        b"max" => Ok(Aggregate::Max),
        b"count" if HAS_COUNT_AGGREGATE.is_in(db.release) => Ok(Aggregate::Count),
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

/// Checks the type of an input key, and returns the key if it exists.
fn source<'k>(
    db: &mut Db<'_>,
    key: &'k [u8],
    stores: bool,
) -> Result<Option<&'k [u8]>, CommandError> {
    match db.source(key.into(), stores) {
        None => Ok(None),
        Some(Value::SortedSet(_) | Value::Set(_)) => Ok(Some(key)),
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

/// Implements ZINTER, ZUNION and ZDIFF.
pub fn combine_and_reply(db: &mut Db<'_>, combination: SetOperation) -> CommandResult {
    let options = CombineArgs::parse(db, 1, combination, CombinePurpose::Show)?;
    let set = options.evaluate(db, combination)?;
    Ok(listed(set.iter(), options.with_scores.then_some(db.release)))
}

/// Implements ZINTERSTORE, ZUNIONSTORE and ZDIFFSTORE.
pub fn combine_and_store(db: &mut Db<'_>, combination: SetOperation) -> CommandResult {
    let options = CombineArgs::parse(db, 2, combination, CombinePurpose::Store)?;
    let (target, set) = (db.key(1), options.evaluate(db, combination)?);
    store(db, target, set)
}

/// Implements `ZINTERCARD numkeys key [key …] [LIMIT limit]`.
pub fn zintercard(db: &mut Db<'_>) -> CommandResult {
    let options = CombineArgs::parse(db, 1, SetOperation::Intersection, CombinePurpose::Count)?;
    let len = options.evaluate(db, SetOperation::Intersection)?.len();
    Ok(Reply::Int(len.min(options.limit) as i64))
}
