//! ZADD and ZINCRBY.

use crate::commands::float_syntax::FloatSyntax;
use crate::commands::sorted_set::{stored_score, write, write_or_create};
use crate::commands::{CommandError, CommandResult, Db, EventClass};
use crate::keys::sorted_set::format_score;
use sim_core::resp3::Reply;

#[derive(Debug, Clone, Copy, Default)]
struct ZaddOptions {
    /// NX: only add new members.
    only_new: bool,
    /// XX: only update existing members.
    only_existing: bool,
    /// GT: only update a member if its score increases.
    if_greater: bool,
    /// LT: only update a member if its score decreases.
    if_less: bool,
    /// CH: count updated members in the reply as well as added ones.
    counts_changed: bool,
    /// INCR: add to the existing score.
    increments: bool,
}

impl ZaddOptions {
    /// Parses the options and returns them with the index of the first score.
    fn parse(db: &Db<'_>, increments: bool) -> Result<(ZaddOptions, usize), CommandError> {
        let mut options = ZaddOptions { increments, ..ZaddOptions::default() };
        let mut index = 2;
        while index < db.args.len() {
            match db.arg(index).to_ascii_lowercase().as_slice() {
                b"nx" => options.only_new = true,
                b"xx" => options.only_existing = true,
                b"gt" => options.if_greater = true,
                b"lt" => options.if_less = true,
                b"ch" => options.counts_changed = true,
                b"incr" => options.increments = true,
                _ => break,
            }
            index += 1;
        }

        // The remaining arguments are score-member pairs.
        let remaining = db.args.len() - index;
        if remaining == 0 || !remaining.is_multiple_of(2) {
            return Err(CommandError::SYNTAX);
        }

        options.check_conflicts(remaining / 2)?;
        Ok((options, index))
    }

    fn check_conflicts(&self, pair_count: usize) -> Result<(), CommandError> {
        if self.only_new && self.only_existing {
            return Err(CommandError::from_static(
                "ERR XX and NX options at the same time are not compatible",
            ));
        }
        if (self.only_new && (self.if_greater || self.if_less)) || (self.if_greater && self.if_less)
        {
            return Err(CommandError::from_static(
                "ERR GT, LT, and/or NX options at the same time are not compatible",
            ));
        }
        if self.increments && pair_count > 1 {
            return Err(CommandError::from_static(
                "ERR INCR option supports a single increment-element pair",
            ));
        }
        Ok(())
    }

    /// Returns the member's new score, or `None` if the options prevent the update. Fails if the
    /// result is NaN.
    fn new_score(&self, old: Option<f64>, given: f64) -> Result<Option<f64>, CommandError> {
        let old = match old {
            None if self.only_existing => return Ok(None),
            None => return Ok(Some(given)),
            Some(_) if self.only_new => return Ok(None),
            Some(old) => old,
        };

        let new = if self.increments { old + given } else { given };
        if new.is_nan() {
            return Err(CommandError::from_static("ERR resulting score is not a number (NaN)"));
        }

        let passes_gt = !self.if_greater || new > old;
        let passes_lt = !self.if_less || new < old;
        Ok(if passes_gt && passes_lt { Some(new) } else { None })
    }
}

/// Adds or updates the score-member pairs that start at argument `first_score`.
fn add(db: &mut Db<'_>, options: ZaddOptions, first_score: usize) -> CommandResult {
    let key = db.key(1);
    let release = db.release;

    // Parse every score first, so that an invalid one leaves the set unchanged.
    let syntax = FloatSyntax::number(release);
    let mut pairs = Vec::new();
    for [score, member] in db.args[first_score..].as_chunks().0 {
        let score = syntax.parse(score).ok_or(CommandError::NOT_A_FLOAT)?;
        pairs.push((score, member));
    }

    // XX never creates the key.
    if options.only_existing && write(db, key)?.is_none() {
        return Ok(if options.increments { Reply::Nil } else { Reply::Int(0) });
    }

    let set = write_or_create(db, key)?;
    let mut added = 0;
    let mut updated = 0;
    let mut last_score = None;
    for (given_score, member) in pairs {
        let old_score = set.score(member);
        let Some(score) = options.new_score(old_score, given_score)? else { continue };
        set.insert(member, stored_score(set, score, release));
        last_score = Some(score);
        if old_score.is_none() {
            added += 1;
        } else if old_score != Some(score) {
            updated += 1;
        }
    }

    let event = if options.increments { "zincr" } else { "zadd" };
    db.notify_collection_modified(key, EventClass::SORTED_SET, event, added + updated);

    // INCR takes a single member, and replies with its new score.
    if options.increments {
        return Ok(
            last_score.map_or(Reply::Nil, |score| Reply::Double(format_score(score, release)))
        );
    }
    let count = if options.counts_changed { added + updated } else { added };
    Ok(Reply::Int(count as i64))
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
