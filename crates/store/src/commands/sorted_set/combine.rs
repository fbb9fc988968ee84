//! ZUNION, ZINTER, ZDIFF, their STORE variants and ZINTERCARD.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::commands::db::QUOTES_COMMAND_NAME;
use crate::commands::error::{CommandResult, cardinality_limit};
use crate::commands::float_syntax::FloatSyntax;
use crate::commands::set::{LOOKUP_COST, SetOperation};
use crate::commands::sorted_set::{members_reply, store};
use crate::commands::{CommandError, Db};
use crate::keys::footprint::Footprint;
use crate::keys::keyspace::Value;
use crate::keys::sorted_set::{ScoredMember, SortedSet};
use sim_core::Since;
use sim_core::resp3::Reply;

const HAS_COUNT_AGGREGATE: Since = Since::redis(8, 8);

type MemberScores = BTreeMap<Arc<[u8]>, f64>;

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
    fn combine(self, total: f64, score: f64) -> f64 {
        match self {
            Aggregate::Sum | Aggregate::Count => nan_to_zero(total + score),
            Aggregate::Min if score < total => score,
            Aggregate::Max if score > total => score,
            Aggregate::Min | Aggregate::Max => total,
        }
    }

    /// Applies the weight of an input to one of its scores. COUNT ignores the score.
    fn apply_weight(self, weight: f64, score: f64) -> f64 {
        if self == Aggregate::Count { weight } else { weight * score }
    }
}

/// Maps NaN to zero, as Redis does for `inf + -inf` and `inf * 0`.
fn nan_to_zero(number: f64) -> f64 {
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
enum CombineMode {
    Reply,
    Store,
    Count,
}

impl<'a> CombineArgs<'a> {
    /// Parses the arguments starting at `numkeys`. Like Redis, reads the keys before the options.
    fn parse(
        db: &mut Db<'a>,
        numkeys_index: usize,
        operation: SetOperation,
        mode: CombineMode,
    ) -> Result<CombineArgs<'a>, CommandError> {
        let keys = input_keys(db, numkeys_index)?;
        let mut sources = Vec::with_capacity(keys.len());
        for key in keys {
            sources.push(source(db, key, mode == CombineMode::Store)?);
        }

        let mut options = CombineArgs {
            sources,
            weights: vec![1.0; keys.len()],
            aggregate: Aggregate::Sum,
            with_scores: false,
            limit: usize::MAX,
        };
        let combines_scores = operation != SetOperation::Difference && mode != CombineMode::Count;

        let mut index = numkeys_index + 1 + keys.len();
        while index < db.args.len() {
            let values = &db.args[index + 1..];
            let has_value = !values.is_empty();
            if db.arg_matches(index, "weights") && combines_scores && values.len() >= keys.len() {
                options.weights = weights(&values[..keys.len()], FloatSyntax::number(db.release))?;
                index += 1 + keys.len();
            } else if db.arg_matches(index, "aggregate") && combines_scores && has_value {
                options.aggregate = aggregate(db, index + 1)?;
                index += 2;
            } else if db.arg_matches(index, "withscores") && mode == CombineMode::Reply {
                options.with_scores = true;
                index += 1;
            } else if db.arg_matches(index, "limit") && mode == CombineMode::Count && has_value {
                options.limit = cardinality_limit(&values[0])?;
                index += 2;
            } else {
                return Err(CommandError::SYNTAX);
            }
        }
        Ok(options)
    }

    /// Computes the resulting sorted set. An intersection only visits the members of the smallest
    /// input, and a difference those of the first.
    fn evaluate(
        &self,
        db: &mut Db<'_>,
        operation: SetOperation,
    ) -> Result<SortedSet, CommandError> {
        /// The number of copies of a member that exist at once.
        const COPIES_PER_MEMBER: u64 = 2;

        // Floating-point addition is not associative, so process the inputs smallest first, like
        // Redis.
        let mut sources: Vec<_> = self.sources.iter().copied().zip(&self.weights).collect();
        if operation != SetOperation::Difference {
            sources.sort_by_key(|(key, _)| CombineInput::look_up(db, *key).len());
        }
        // Each member of the visited inputs is looked up in the probed inputs.
        let visited_count = if operation == SetOperation::Union { sources.len() } else { 1 };
        let (visited, probed) = sources.split_at(visited_count);

        // Charge for the memory and the lookups before doing the work.
        let mut bytes = 0;
        for &(key, _) in visited {
            bytes += COPIES_PER_MEMBER * CombineInput::look_up(db, key).footprint();
        }
        db.server.check_buffer(bytes)?;
        db.server.charge_work(bytes.saturating_mul(LOOKUP_COST + probed.len() as u64));

        // Start with the members of the visited inputs, then filter them with the other inputs.
        let mut scores = MemberScores::new();
        for &(key, &weight) in visited {
            self.add_input(&mut scores, &CombineInput::look_up(db, key), weight);
        }
        for &(key, &weight) in probed {
            let input = CombineInput::look_up(db, key);
            if operation == SetOperation::Intersection {
                self.intersect_input(&mut scores, &input, weight);
            } else {
                scores.retain(|member, _| input.score(member).is_none());
            }
        }

        Ok(scores.into_iter().map(|(member, score)| ScoredMember { score, member }).collect())
    }

    /// Adds the members of `input`, aggregating the scores of those already present.
    fn add_input(&self, scores: &mut MemberScores, input: &CombineInput<'_>, weight: f64) {
        for ScoredMember { score, member } in input.members() {
            let score = nan_to_zero(self.aggregate.apply_weight(weight, score));
            scores
                .entry(member)
                .and_modify(|total| *total = self.aggregate.combine(*total, score))
                .or_insert(score);
        }
    }

    /// Keeps only the members that are also in `input`, and aggregates their scores.
    fn intersect_input(&self, scores: &mut MemberScores, input: &CombineInput<'_>, weight: f64) {
        scores.retain(|member, total| {
            let Some(score) = input.score(member) else { return false };
            // Like Redis, pass a NaN product on to the aggregate.
            *total = self.aggregate.combine(*total, self.aggregate.apply_weight(weight, score));
            true
        });
    }
}

/// A sorted set, a missing key, or a plain set, whose members have a score of 1.
struct CombineInput<'v>(Option<&'v Value>);

impl<'v> CombineInput<'v> {
    fn look_up(db: &'v Db<'_>, key: Option<&[u8]>) -> CombineInput<'v> {
        CombineInput(key.and_then(|key| db.keys().get(key)).map(|entry| &entry.value))
    }

    fn footprint(&self) -> u64 {
        self.0.map_or(0, Footprint::footprint)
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
        match self.0 {
            Some(Value::SortedSet(set)) => set.iter().cloned().collect(),
            Some(Value::Set(set)) => set
                .members()
                .into_iter()
                .map(|member| ScoredMember { score: 1.0, member: member.into() })
                .collect(),
            _ => Vec::new(),
        }
    }
}

fn weights(words: &[Vec<u8>], syntax: FloatSyntax) -> Result<Vec<f64>, CommandError> {
    let weights = words.iter().map(|word| syntax.parse(word));
    let wrong = CommandError::from_static("ERR weight value is not a float");
    weights.collect::<Option<_>>().ok_or(wrong)
}

fn aggregate(db: &Db<'_>, index: usize) -> Result<Aggregate, CommandError> {
    match db.arg(index).to_ascii_lowercase().as_slice() {
        b"sum" => Ok(Aggregate::Sum),
        b"min" => Ok(Aggregate::Min),
        b"max" => Ok(Aggregate::Max),
        b"count" if HAS_COUNT_AGGREGATE.is_in(db.release) => Ok(Aggregate::Count),
        _ => Err(CommandError::SYNTAX),
    }
}

/// Parses `numkeys key [key …]`, starting at `index`, and returns the keys.
fn input_keys<'a>(db: &Db<'a>, index: usize) -> Result<&'a [Vec<u8>], CommandError> {
    let Ok(count @ 1..) = usize::try_from(db.integer_arg(index)?) else {
        let command = if QUOTES_COMMAND_NAME.is_in(db.release) {
            format!("'{}' command", db.name)
        } else {
            db.name.to_owned()
        };
        return Err(CommandError::err(format_args!(
            "at least 1 input key is needed for {command}"
        )));
    };
    db.args[index + 1..].get(..count).ok_or(CommandError::SYNTAX)
}

/// Checks the type of an input key, and returns the key if it exists.
fn source<'k>(
    db: &mut Db<'_>,
    key: &'k [u8],
    stores: bool,
) -> Result<Option<&'k [u8]>, CommandError> {
    match db.read_source(key.into(), stores) {
        None => Ok(None),
        Some(Value::SortedSet(_) | Value::Set(_)) => Ok(Some(key)),
        Some(_) => Err(CommandError::WRONG_TYPE),
    }
}

/// Implements ZINTER, ZUNION and ZDIFF.
pub fn combine_and_reply(db: &mut Db<'_>, operation: SetOperation) -> CommandResult {
    let options = CombineArgs::parse(db, 1, operation, CombineMode::Reply)?;
    let set = options.evaluate(db, operation)?;
    Ok(members_reply(set.iter(), options.with_scores.then_some(db.release)))
}

/// Implements ZINTERSTORE, ZUNIONSTORE and ZDIFFSTORE.
pub fn combine_and_store(db: &mut Db<'_>, operation: SetOperation) -> CommandResult {
    let options = CombineArgs::parse(db, 2, operation, CombineMode::Store)?;
    let target = db.key(1);
    let set = options.evaluate(db, operation)?;
    store(db, target, set)
}

/// Implements `ZINTERCARD numkeys key [key …] [LIMIT limit]`.
pub fn zintercard(db: &mut Db<'_>) -> CommandResult {
    let options = CombineArgs::parse(db, 1, SetOperation::Intersection, CombineMode::Count)?;
    let len = options.evaluate(db, SetOperation::Intersection)?.len();
    Ok(Reply::Int(len.min(options.limit) as i64))
}
