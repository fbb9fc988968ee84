//! ZADD and ZINCRBY.

use std::cmp::Ordering;

use crate::commands::float_syntax::FloatSyntax;
use crate::commands::sorted_set::{stored_score, write, write_or_create};
use crate::commands::{CommandError, CommandResult, Db, EventClass};
use crate::keys::sorted_set::format_score;
use crate::resp3::Reply;

#[derive(Debug, Clone, Copy, Default)]
struct ZaddOptions {
    /// NX: only add new members.
    absent: bool,
    /// XX: only update existing members.
    present: bool,
    /// GT or LT: only update a member if the new score is greater than (GT) or less than (LT) the
    /// current score.
    only_if: Option<Ordering>,
    /// CH: count updated members in the reply as well as added ones.
    counts_changed: bool,
    /// INCR: add to the existing score.
    increments: bool,
}

impl ZaddOptions {
    /// Parses the options and returns them with the index of the first score.
    fn parse(db: &Db<'_>, increments: bool) -> Result<(ZaddOptions, usize), CommandError> {
        let mut options = ZaddOptions { increments, ..ZaddOptions::default() };
        let (mut greater, mut less) = (false, false);
        let mut at = 2;
        while at < db.args.len() {
            match db.arg(at).to_ascii_lowercase().as_slice() {
                b"nx" => options.absent = true,
                b"xx" => options.present = true,
                b"gt" => greater = true,
                b"lt" => less = true,
                b"ch" => options.counts_changed = true,
                b"incr" => options.increments = true,
                _ => break,
            }
            at += 1;
        }
        let pairs = db.args.len() - at;
        if pairs == 0 || !pairs.is_multiple_of(2) {
            return Err(CommandError::SYNTAX);
        }
        if options.absent && options.present {
            return Err(CommandError::fixed(
                "ERR XX and NX options at the same time are not compatible",
            ));
        }
        if (options.absent && (greater || less)) || (greater && less) {
            return Err(CommandError::fixed(
                "ERR GT, LT, and/or NX options at the same time are not compatible",
            ));
        }
        if options.increments && pairs > 2 {
            return Err(CommandError::fixed(
                "ERR INCR option supports a single increment-element pair",
            ));
        }
        let less = less.then_some(Ordering::Less);
        options.only_if = greater.then_some(Ordering::Greater).or(less);
        Ok((options, at))
    }

    /// Returns the member's new score, or `None` if the options prevent the update. Fails if the
    /// result is NaN.
    fn score(&self, before: Option<f64>, given: f64) -> Result<Option<f64>, CommandError> {
        let Some(before) = before else { return Ok((!self.present).then_some(given)) };
        if self.absent {
            return Ok(None);
        }
        let score = if self.increments { before + given } else { given };
        if score.is_nan() {
            return Err(CommandError::fixed("ERR resulting score is not a number (NaN)"));
        }
        let order = score.partial_cmp(&before);
        Ok(self.only_if.is_none_or(|wanted| order == Some(wanted)).then_some(score))
    }
}

fn add(db: &mut Db<'_>, options: ZaddOptions, first: usize) -> CommandResult {
    let (key, release) = (db.key(1), db.release);
    let syntax = FloatSyntax::number(release);
    let pairs = db.args[first..].chunks_exact(2);
    let pairs = pairs.map(|pair| Some((syntax.parse(&pair[0])?, &pair[1])));
    let pairs: Vec<(f64, &Vec<u8>)> =
        pairs.collect::<Option<_>>().ok_or(CommandError::NOT_A_FLOAT)?;
    if options.present && write(db, key)?.is_none() {
        return Ok(if options.increments { Reply::Nil } else { Reply::Int(0) });
    }
    let set = write_or_create(db, key)?;
    let (mut added, mut updated, mut last) = (0, 0, None);
    for (given, member) in pairs {
        let before = set.score(member);
        last = options.score(before, given)?;
        let Some(score) = last else { continue };
        set.insert(member, stored_score(set, score, release));
        match before {
            None => added += 1,
            Some(before) => updated += usize::from(before != score),
        }
    }
    let event = if options.increments { "zincr" } else { "zadd" };
    db.edited(key, EventClass::SORTED_SET, event, added + updated);
    if options.increments {
        return Ok(last.map_or(Reply::Nil, |score| Reply::Double(format_score(score, release))));
    }
    Ok(Reply::Int((added + if options.counts_changed { updated } else { 0 }) as i64))
}

/// Implements `ZADD key [NX|XX] [GT|LT] [CH] [INCR] score member [score member …]`.
pub fn zadd(db: &mut Db<'_>) -> CommandResult {
    let (options, first) = ZaddOptions::parse(db, false)?;
    add(db, options, first)
}

/// Implements `ZINCRBY key increment member`.
pub fn zincrby(db: &mut Db<'_>) -> CommandResult {
    // Redis shares the parser with ZADD, so an increment such as `nx` is taken for an option.
    let (options, first) = ZaddOptions::parse(db, true)?;
    add(db, options, first)
}
