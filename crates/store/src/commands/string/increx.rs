//! INCREX, which increments a number within bounds and sets its TTL.

use std::cmp::Ordering;

use crate::commands::string::options::Expiry;
use crate::commands::string::write;
use crate::commands::{CommandError, CommandResult, Db, EventClass, TimeUnit};
use crate::resp3::Reply;
use crate::text::long_double::{LongDouble, LongDoubleText};
use crate::text::number;

const CROSSED_BOUNDS: CommandError = CommandError::fixed("ERR LBOUND can't be greater than UBOUND");

/// The BYINT or BYFLOAT option.
#[derive(Debug, Clone, Copy)]
enum IncrexStep {
    Integer(i64),
    Float(LongDouble),
}

#[derive(Debug, Default)]
struct IncrexOptions<'a> {
    step: Option<IncrexStep>,
    lower: Option<&'a [u8]>,
    upper: Option<&'a [u8]>,
    /// SATURATE: clamp a result that is out of bounds, instead of leaving the key unchanged.
    saturates: bool,
    expiry: Expiry,
    /// ENX: only set the TTL if the key has none.
    keeps_ttl: bool,
}

/// The result of an increment.
struct Incremented {
    /// The new value, or `None` if the result was out of bounds.
    stored: Option<String>,
    /// The resulting value and the applied increment.
    reply: [Reply; 2],
}

fn integer(word: &[u8], name: &str) -> Result<i64, CommandError> {
    let invalid = || CommandError::err(format_args!("{name} is not an integer or out of range"));
    number::parse(word).ok_or_else(invalid)
}

/// Parses a float, and returns `None` for an infinite one.
fn float(word: &[u8], name: &str) -> Result<Option<LongDouble>, CommandError> {
    match LongDouble::parse(word) {
        Some(LongDoubleText::Finite(number)) => Ok(Some(number)),
        Some(LongDoubleText::Infinite) => Ok(None),
        None => Err(CommandError::err(format_args!("{name} is not a valid float"))),
    }
}

impl<'a> IncrexOptions<'a> {
    fn parse(db: &Db<'a>) -> Result<IncrexOptions<'a>, CommandError> {
        let mut options = IncrexOptions::default();
        let mut at = 2;
        while at < db.args.len() {
            at += 1 + options.take(db, at)?;
        }
        Ok(options)
    }

    /// Parses the option at index `at` and returns the number of values it consumed.
    fn take(&mut self, db: &Db<'a>, at: usize) -> Result<usize, CommandError> {
        let has_no_expiry = self.expiry == Expiry::Unspecified;
        let value = db.args.get(at + 1).map(Vec::as_slice);
        let mut consumed = 1;
        match (db.arg(at).to_ascii_lowercase().as_slice(), value) {
            (b"byint", Some(step)) if self.step.is_none() => {
                self.step = Some(IncrexStep::Integer(integer(step, "Increment")?));
            }
            (b"byfloat", Some(step)) if self.step.is_none() => {
                let infinite = CommandError::fixed("ERR BYFLOAT increment cannot be Infinity");
                self.step = Some(IncrexStep::Float(float(step, "Increment")?.ok_or(infinite)?));
            }
            (b"lbound", Some(_)) if self.lower.is_none() => self.lower = value,
            (b"ubound", Some(_)) if self.upper.is_none() => self.upper = value,
            (b"saturate", _) if !self.saturates => (self.saturates, consumed) = (true, 0),
            (b"enx", _) if !self.keeps_ttl && self.expiry != Expiry::Keyword => {
                (self.keeps_ttl, consumed) = (true, 0);
            }
            (b"persist", _) if has_no_expiry && !self.keeps_ttl => {
                (self.expiry, consumed) = (Expiry::Keyword, 0);
            }
            (word, Some(_)) if has_no_expiry => {
                let unit = TimeUnit::named(word).ok_or(CommandError::SYNTAX)?;
                self.expiry = Expiry::At { word: at + 1, unit };
            }
            _ => return Err(CommandError::SYNTAX),
        }
        Ok(consumed)
    }

    /// Validates the TTL options and returns the current value of the key.
    fn current<'d>(&self, db: &'d mut Db<'_>) -> Result<&'d [u8], CommandError> {
        if self.expiry.deadline(db)?.is_none() && self.keeps_ttl {
            return Err(CommandError::fixed("ERR ENX flag requires an expiration"));
        }
        let key = db.key(1);
        Ok(write(db, key)?.map_or(b"0".as_slice(), |value| &value[..]))
    }

    fn add_integer(&self, db: &mut Db<'_>, step: i64) -> Result<Incremented, CommandError> {
        let lower = self.lower.map_or(Ok(i64::MIN), |word| integer(word, "LBOUND"))?;
        let upper = self.upper.map_or(Ok(i64::MAX), |word| integer(word, "UBOUND"))?;
        if lower > upper {
            return Err(CROSSED_BOUNDS);
        }
        let before = integer(self.current(db)?, "value")?;
        let after = before.saturating_add(step).clamp(lower, upper);
        if !self.saturates && before.checked_add(step) != Some(after) {
            return Ok(Incremented { stored: None, reply: [before, 0].map(Reply::Int) });
        }
        let overflow = CommandError::fixed("ERR applied increment would overflow");
        let applied = after.checked_sub(before).ok_or(overflow)?;
        Ok(Incremented { stored: Some(after.to_string()), reply: [after, applied].map(Reply::Int) })
    }

    fn float_bounds(&self) -> Result<(LongDouble, LongDouble), CommandError> {
        let (least, greatest) = (LongDouble::MAX.negated(), LongDouble::MAX);
        let lower = self.lower.map_or(Ok(Some(least)), |word| float(word, "LBOUND"))?;
        let upper = self.upper.map_or(Ok(Some(greatest)), |word| float(word, "UBOUND"))?;
        let is_negative = |word: Option<&[u8]>| word.is_some_and(|word| word.starts_with(b"-"));
        if (lower, upper) == (None, None) && is_negative(self.lower) == is_negative(self.upper) {
            return Err(CommandError::not_modelled("increx with equal infinite bounds"));
        }
        let lower = lower.or(is_negative(self.lower).then_some(least));
        let upper = upper.or((!is_negative(self.upper)).then_some(greatest));
        lower
            .zip(upper)
            .filter(|(lower, upper)| lower.compare(*upper).is_le())
            .ok_or(CROSSED_BOUNDS)
    }

    fn add_float(&self, db: &mut Db<'_>, step: LongDouble) -> Result<Incremented, CommandError> {
        let (lower, upper) = self.float_bounds()?;
        let infinite = CommandError::fixed("ERR value cannot be Infinity");
        let before = float(self.current(db)?, "value")?.ok_or(infinite)?;
        let (after, is_within) = match before.plus(step) {
            Some(sum) if sum.compare(lower) == Ordering::Less => (lower, false),
            Some(sum) if sum.compare(upper) == Ordering::Greater => (upper, false),
            Some(sum) => (sum, true),
            None => (if step.compare(LongDouble::ZERO).is_lt() { lower } else { upper }, false),
        };
        let shown = |number: LongDouble| Reply::Double(number.print());
        if !is_within && !self.saturates {
            return Ok(Incremented { stored: None, reply: [before, LongDouble::ZERO].map(shown) });
        }
        let overflow = CommandError::fixed("ERR applied increment would be Infinity");
        let applied = after.plus(before.negated()).ok_or(overflow)?;
        Ok(Incremented { stored: Some(after.print()), reply: [after, applied].map(shown) })
    }

    /// Stores the new value, applies the TTL options and propagates the result as a SET.
    fn store(&self, db: &mut Db<'_>, value: &[u8], event: &str) -> Result<(), CommandError> {
        let key = db.key(1);
        let keeps_ttl = self.keeps_ttl && db.deadline_of(key).is_some();
        let deadline = self.expiry.deadline(db)?.filter(|_| !keeps_ttl);
        if deadline.is_some_and(|deadline| db.has_passed(deadline)) {
            db.expire_now(key);
            return Ok(());
        }
        db.update_string(key, value);
        db.modified(&key, EventClass::STRING, event);
        if let Some(deadline) = deadline {
            db.expire_at(key, deadline);
            let deadline = deadline.to_string();
            db.propagate_instead([b"SET", key.bytes, value, b"PXAT", deadline.as_bytes()]);
        } else if self.expiry == Expiry::Keyword {
            if db.keys_mut().set_expiry(key, None).is_some() {
                db.notify(EventClass::GENERIC, "persist", &key);
            }
            db.propagate_instead([b"SET", key.bytes, value]);
        } else {
            db.propagate_instead([b"SET", key.bytes, value, b"KEEPTTL"]);
        }
        Ok(())
    }
}

/// Implements `INCREX key [BYINT n|BYFLOAT n] [LBOUND n] [UBOUND n] [SATURATE] [expiry] [ENX]`.
pub fn increx(db: &mut Db<'_>) -> CommandResult {
    let options = IncrexOptions::parse(db)?;
    let (result, event) = match options.step.unwrap_or(IncrexStep::Integer(1)) {
        IncrexStep::Integer(step) => (options.add_integer(db, step)?, "incrby"),
        IncrexStep::Float(step) => (options.add_float(db, step)?, "incrbyfloat"),
    };
    if let Some(value) = result.stored {
        options.store(db, value.as_bytes(), event)?;
    }
    Ok(Reply::Array(result.reply.into()))
}
