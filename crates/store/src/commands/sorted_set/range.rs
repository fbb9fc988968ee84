//! Sorted set range commands, by rank, score or lexicographic order.

use std::ops::Range;

use crate::commands::error::{CommandResult, parse_integer};
use crate::commands::float_syntax::FloatSyntax;
use crate::commands::list::resolve_range;
use crate::commands::sorted_set::{members_reply, read, store, write};
use crate::commands::{CommandError, Db, Direction, EventClass};
use crate::keys::keyspace::Value;
use crate::keys::sorted_set::{RangeBound, ScoredMember, SortedSet};
use sim_core::resp3::Reply;
use sim_core::{Release, Since};

/// A negative LIMIT offset normally selects nothing. In a skiplist, Valkey counts it from the end.
const COUNTS_OFFSET_FROM_END: Since = Since::valkey(8, 0);

/// How the bounds of a range are interpreted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RangeKind {
    Ranks,
    Scores,
    /// Lexicographic bounds (BYLEX).
    Lex,
}

#[derive(Debug, Clone, Copy)]
enum SortedRange<'a> {
    Ranks(i64, i64),
    Scores([RangeBound<f64>; 2]),
    Lex([RangeBound<&'a [u8]>; 2]),
}

impl SortedRange<'_> {
    fn parse<'a>(
        kind: RangeKind,
        start: &'a [u8],
        end: &'a [u8],
        release: Release,
    ) -> Result<SortedRange<'a>, CommandError> {
        Ok(match kind {
            RangeKind::Ranks => SortedRange::Ranks(parse_integer(start)?, parse_integer(end)?),
            RangeKind::Scores => {
                SortedRange::Scores([score(start, release)?, score(end, release)?])
            }
            RangeKind::Lex => SortedRange::Lex([member(start)?, member(end)?]),
        })
    }

    /// Resolves the range to indices in `set`. If `reverse` is set, ranks count from the highest
    /// score.
    fn indices(&self, set: &SortedSet, reverse: bool) -> Range<usize> {
        match *self {
            SortedRange::Ranks(start, end) => {
                let range = resolve_range(start, end, set.len());
                let len = set.len();
                if reverse { len - range.end..len - range.start } else { range }
            }
            SortedRange::Scores(ends) => set.ranks_in_score_range(ends),
            SortedRange::Lex(ends) => set.ranks_in_lex_range(ends),
        }
    }
}

fn score(text: &[u8], release: Release) -> Result<RangeBound<f64>, CommandError> {
    let wrong = CommandError::from_static("ERR min or max is not a float");
    let syntax = FloatSyntax::bound(release);
    match text.strip_prefix(b"(") {
        Some(open) => syntax.parse(open).map(RangeBound::Exclusive).ok_or(wrong),
        None => syntax.parse(text).map(RangeBound::Inclusive).ok_or(wrong),
    }
}

fn member(text: &[u8]) -> Result<RangeBound<&[u8]>, CommandError> {
    match text {
        b"-" => Ok(RangeBound::NegativeInfinity),
        b"+" => Ok(RangeBound::PositiveInfinity),
        [b'[', member @ ..] => Ok(RangeBound::Inclusive(member)),
        [b'(', member @ ..] => Ok(RangeBound::Exclusive(member)),
        _ => Err(CommandError::from_static("ERR min or max not valid string range item")),
    }
}

/// The default count of the LIMIT option.
const NO_LIMIT: i64 = -1;

/// The options that follow the bounds of a range, before they are checked for conflicts.
struct ZrangeOptions {
    kind: Option<RangeKind>,
    reverse: bool,
    with_scores: bool,
    offset: i64,
    count: i64,
}

impl ZrangeOptions {
    /// Parses the options from `index` on. A command such as ZREVRANGEBYSCORE has an `implied` kind
    /// and direction, and accepts no option that would change them.
    fn parse(
        db: &Db<'_>,
        mut index: usize,
        implied: Option<(RangeKind, Direction)>,
        stores_result: bool,
    ) -> Result<ZrangeOptions, CommandError> {
        let mut options = ZrangeOptions {
            kind: None,
            reverse: false,
            with_scores: false,
            offset: 0,
            count: NO_LIMIT,
        };
        if let Some((kind, direction)) = implied {
            options.kind = Some(kind);
            options.reverse = direction == Direction::Reverse;
        }

        while index < db.args.len() {
            if db.arg_matches(index, "withscores") && !stores_result {
                options.with_scores = true;
            } else if db.arg_matches(index, "limit") && index + 2 < db.args.len() {
                options.offset = db.integer_arg(index + 1)?;
                options.count = db.integer_arg(index + 2)?;
                index += 2;
            } else if db.arg_matches(index, "rev") && implied.is_none() && !options.reverse {
                options.reverse = true;
            } else if db.arg_matches(index, "bylex") && options.kind.is_none() {
                options.kind = Some(RangeKind::Lex);
            } else if db.arg_matches(index, "byscore") && options.kind.is_none() {
                options.kind = Some(RangeKind::Scores);
            } else {
                return Err(CommandError::SYNTAX);
            }
            index += 1;
        }
        Ok(options)
    }
}

/// The parsed arguments of ZRANGE and related commands.
struct RangeArgs<'a> {
    range: SortedRange<'a>,
    /// Return the highest scores first.
    reverse: bool,
    with_scores: bool,
    /// The LIMIT offset.
    skip: i64,
    /// The LIMIT count.
    limit: usize,
}

impl RangeArgs<'_> {
    /// Parses the range bounds at `bounds_index` and the options after them. `implied` holds the
    /// options implied by the command name, which cannot also be given explicitly.
    fn parse<'a>(
        db: &Db<'a>,
        bounds_index: usize,
        implied: Option<(RangeKind, Direction)>,
        stores_result: bool,
    ) -> Result<RangeArgs<'a>, CommandError> {
        let options = ZrangeOptions::parse(db, bounds_index + 2, implied, stores_result)?;
        let kind = options.kind.unwrap_or(RangeKind::Ranks);

        if options.count != NO_LIMIT && kind == RangeKind::Ranks {
            return Err(CommandError::from_static(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or \
                 BYLEX",
            ));
        }
        if options.with_scores && kind == RangeKind::Lex {
            return Err(CommandError::from_static(
                "ERR syntax error, WITHSCORES not supported in combination with BYLEX",
            ));
        }

        // A reversed range of scores or members is written as `max min`.
        let mut start = db.arg(bounds_index);
        let mut end = db.arg(bounds_index + 1);
        if options.reverse && kind != RangeKind::Ranks {
            std::mem::swap(&mut start, &mut end);
        }

        Ok(RangeArgs {
            range: SortedRange::parse(kind, start, end, db.release)?,
            reverse: options.reverse,
            with_scores: options.with_scores,
            skip: if kind == RangeKind::Ranks { 0 } else { options.offset },
            // A negative count means no limit.
            limit: usize::try_from(options.count).unwrap_or(usize::MAX),
        })
    }

    fn select<'s>(&self, set: &'s SortedSet, release: Release) -> Vec<&'s ScoredMember> {
        let indices = self.range.indices(set, self.reverse);
        let from_end = self.skip < 0 && set.is_skiplist && COUNTS_OFFSET_FROM_END.is_in(release);
        let skip = if from_end { self.skip + indices.len() as i64 } else { self.skip };
        let skip = usize::try_from(skip).unwrap_or(usize::MAX);

        let members = set.range(indices);
        if self.reverse {
            members.rev().skip(skip).take(self.limit).collect()
        } else {
            members.skip(skip).take(self.limit).collect()
        }
    }
}

/// Implements ZRANGE. For older commands such as ZREVRANGE and ZRANGEBYSCORE, `implied` gives the
/// range kind and direction implied by the name.
pub fn range(db: &mut Db<'_>, implied: Option<(RangeKind, Direction)>) -> CommandResult {
    let options = RangeArgs::parse(db, 2, implied, false)?;
    let key = db.key(1);
    let release = db.release;
    let found = read(db, key)?.map(|set| options.select(set, release)).unwrap_or_default();
    Ok(members_reply(found.into_iter(), options.with_scores.then_some(release)))
}

/// Implements `ZRANGESTORE destination key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count]`.
pub fn zrangestore(db: &mut Db<'_>) -> CommandResult {
    let options = RangeArgs::parse(db, 3, None, true)?;
    let target = db.key(1);
    let source = db.key(2);
    let release = db.release;
    let found = match db.read_source_for_store(source) {
        None => SortedSet::default(),
        Some(Value::SortedSet(set)) => options.select(set, release).into_iter().cloned().collect(),
        Some(_) => return Err(CommandError::WRONG_TYPE),
    };
    store(db, target, found)
}

/// Implements `ZCOUNT|ZLEXCOUNT key min max`.
pub fn count(db: &mut Db<'_>, kind: RangeKind) -> CommandResult {
    let range = SortedRange::parse(kind, db.arg(2), db.arg(3), db.release)?;
    let key = db.key(1);
    Ok(Reply::Int(read(db, key)?.map_or(0, |set| range.indices(set, false).len()) as i64))
}

/// Implements `ZREMRANGEBYRANK|ZREMRANGEBYSCORE|ZREMRANGEBYLEX key min max`.
pub fn remove_range(db: &mut Db<'_>, kind: RangeKind) -> CommandResult {
    let range = SortedRange::parse(kind, db.arg(2), db.arg(3), db.release)?;
    let key = db.key(1);
    let Some(set) = write(db, key)? else { return Ok(Reply::Int(0)) };

    // Remove from the back so that the remaining indices stay valid.
    let mut removed = 0;
    for index in range.indices(set, false).rev() {
        removed += usize::from(set.remove_at(index).is_some());
    }
    db.notify_collection_modified(key, EventClass::SORTED_SET, db.name, removed);
    Ok(Reply::Int(removed as i64))
}
