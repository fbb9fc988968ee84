//! INCREX, which increments a number within bounds and sets its TTL.

use crate::commands::string::options::Expiry;
use crate::commands::string::write;
use crate::commands::{CommandError, CommandResult, Db, EventClass, TimeUnit};
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_core::text::{LongDouble, ParsedLongDouble, number};

const LBOUND_ABOVE_UBOUND: CommandError =
    CommandError::from_static("ERR LBOUND can't be greater than UBOUND");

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
struct IncrexResult {
    /// The new value, or `None` if the result was out of bounds.
    stored: Option<String>,
    /// The resulting value and the applied increment.
    reply: [Reply; 2],
}

fn integer(word: &[u8], name: &str) -> Result<i64, CommandError> {
    number::parse(word)
        .ok_or_else(|| CommandError::err(format_args!("{name} is not an integer or out of range")))
}

/// Parses a float, and returns `None` for an infinite one.
fn float(word: &[u8], name: &str) -> Result<Option<LongDouble>, CommandError> {
    match LongDouble::parse(word) {
        Some(ParsedLongDouble::Finite(number)) => Ok(Some(number)),
        Some(ParsedLongDouble::Infinite) => Ok(None),
        None => Err(CommandError::err(format_args!("{name} is not a valid float"))),
    }
}

/// The LBOUND or UBOUND of a float increment.
#[derive(Debug, Clone, Copy)]
enum IncrexBound {
    MinusInfinity,
    Finite(LongDouble),
    PlusInfinity,
}

impl IncrexBound {
    fn parse(word: Option<&[u8]>, name: &str, default: LongDouble) -> Result<Self, CommandError> {
        let Some(word) = word else { return Ok(IncrexBound::Finite(default)) };
        Ok(match float(word, name)? {
            Some(number) => IncrexBound::Finite(number),
            None if word.starts_with(b"-") => IncrexBound::MinusInfinity,
            None => IncrexBound::PlusInfinity,
        })
    }
}

fn double_reply(number: LongDouble) -> Reply {
    Reply::Double(number.format())
}

impl<'a> IncrexOptions<'a> {
    /// Parses the options. None may be repeated, and ENX cannot be combined with PERSIST.
    fn parse(db: &Db<'a>) -> Result<IncrexOptions<'a>, CommandError> {
        let mut options = IncrexOptions::default();
        let mut index = 2;
        while index < db.args.len() {
            let has_expiry = options.expiry != Expiry::Unspecified;
            let has_persist = options.expiry == Expiry::Persist;

            match db.arg(index).to_ascii_lowercase().as_slice() {
                b"saturate" if !options.saturates => options.saturates = true,
                b"enx" if !options.keeps_ttl && !has_persist => options.keeps_ttl = true,
                b"persist" if !options.keeps_ttl && !has_expiry => options.expiry = Expiry::Persist,
                name => {
                    // Every other option takes the next argument as its value.
                    index += 1;
                    options.parse_value(db, name, index)?;
                }
            }
            index += 1;
        }
        Ok(options)
    }

    /// Parses the argument at `index` as the value of the option `name`.
    fn parse_value(&mut self, db: &Db<'a>, name: &[u8], index: usize) -> Result<(), CommandError> {
        let value = db.args.get(index).ok_or(CommandError::SYNTAX)?;
        match name {
            b"byint" if self.step.is_none() => {
                self.step = Some(IncrexStep::Integer(integer(value, "Increment")?));
            }
            b"byfloat" if self.step.is_none() => {
                let step = float(value, "Increment")?
                    .ok_or(CommandError::from_static("ERR BYFLOAT increment cannot be Infinity"))?;
                self.step = Some(IncrexStep::Float(step));
            }
            b"lbound" if self.lower.is_none() => self.lower = Some(value),
            b"ubound" if self.upper.is_none() => self.upper = Some(value),
            _ if self.expiry == Expiry::Unspecified => {
                let unit = TimeUnit::named(name).ok_or(CommandError::SYNTAX)?;
                self.expiry = Expiry::At { time_index: index, unit };
            }
            _ => return Err(CommandError::SYNTAX),
        }
        Ok(())
    }

    /// Validates the TTL options and returns the current value of the key.
    fn current_value<'d>(&self, db: &'d mut Db<'_>) -> Result<&'d [u8], CommandError> {
        if self.expiry.deadline(db)?.is_none() && self.keeps_ttl {
            return Err(CommandError::from_static("ERR ENX flag requires an expiration"));
        }
        let key = db.key(1);
        Ok(write(db, key)?.map_or(b"0".as_slice(), |value| &value[..]))
    }

    fn add_integer(&self, db: &mut Db<'_>, step: i64) -> Result<IncrexResult, CommandError> {
        let lower = self.lower.map_or(Ok(i64::MIN), |word| integer(word, "LBOUND"))?;
        let upper = self.upper.map_or(Ok(i64::MAX), |word| integer(word, "UBOUND"))?;
        if lower > upper {
            return Err(LBOUND_ABOVE_UBOUND);
        }

        let before = integer(self.current_value(db)?, "value")?;
        let after = before.saturating_add(step).clamp(lower, upper);
        let is_clamped = before.checked_add(step) != Some(after);
        if is_clamped && !self.saturates {
            return Ok(IncrexResult { stored: None, reply: [before, 0].map(Reply::Int) });
        }
        let overflow = CommandError::from_static("ERR applied increment would overflow");
        let applied = after.checked_sub(before).ok_or(overflow)?;
        Ok(IncrexResult {
            stored: Some(after.to_string()),
            reply: [after, applied].map(Reply::Int),
        })
    }

    /// Returns the lower and the upper bound. An open end becomes the most extreme finite number.
    fn float_bounds(&self) -> Result<(LongDouble, LongDouble), CommandError> {
        use IncrexBound::{Finite, MinusInfinity, PlusInfinity};

        let min = LongDouble::MAX.negated();
        let max = LongDouble::MAX;
        let lower = IncrexBound::parse(self.lower, "LBOUND", min)?;
        let upper = IncrexBound::parse(self.upper, "UBOUND", max)?;

        match (lower, upper) {
            (Finite(lower), Finite(upper)) if lower.compare(upper).is_le() => Ok((lower, upper)),
            (Finite(lower), PlusInfinity) => Ok((lower, max)),
            (MinusInfinity, Finite(upper)) => Ok((min, upper)),
            (MinusInfinity, PlusInfinity) => Ok((min, max)),
            (MinusInfinity, MinusInfinity) | (PlusInfinity, PlusInfinity) => {
                Err(CommandError::not_modelled("increx with equal infinite bounds"))
            }
            _ => Err(LBOUND_ABOVE_UBOUND),
        }
    }

    /// Computes the result of BYFLOAT, without storing it.
    fn add_float(&self, db: &mut Db<'_>, step: LongDouble) -> Result<IncrexResult, CommandError> {
        let (lower, upper) = self.float_bounds()?;
        let before = float(self.current_value(db)?, "value")?
            .ok_or(CommandError::from_static("ERR value cannot be Infinity"))?;

        let (after, is_clamped) = match before.checked_add(step) {
            Some(sum) if sum.compare(lower).is_lt() => (lower, true),
            Some(sum) if sum.compare(upper).is_gt() => (upper, true),
            Some(sum) => (sum, false),
            // The sum has overflowed in the direction of the step.
            None if step.compare(LongDouble::ZERO).is_lt() => (lower, true),
            None => (upper, true),
        };
        // Without SATURATE, an out-of-bounds result leaves the value unchanged.
        if is_clamped && !self.saturates {
            let reply = [before, LongDouble::ZERO].map(double_reply);
            return Ok(IncrexResult { stored: None, reply });
        }

        let applied = after
            .checked_add(before.negated())
            .ok_or(CommandError::from_static("ERR applied increment would be Infinity"))?;
        Ok(IncrexResult { stored: Some(after.format()), reply: [after, applied].map(double_reply) })
    }

    /// Stores the new value, applies the TTL options and propagates the result as a SET.
    fn store(&self, db: &mut Db<'_>, value: &[u8], event: &str) -> Result<(), CommandError> {
        let key = db.key(1);
        let mut deadline = self.expiry.deadline(db)?;
        // ENX never replaces an existing TTL.
        if self.keeps_ttl && db.deadline_of(key).is_some() {
            deadline = None;
        }
        if deadline.is_some_and(|deadline| db.is_already_expired(deadline)) {
            db.expire_now(key);
            return Ok(());
        }

        db.update_string(key, value);
        db.notify_modified(&key, EventClass::STRING, event);

        if let Some(deadline) = deadline {
            db.expire_at(key, deadline);
            let deadline = deadline.to_string();
            db.propagate_instead([b"SET", key.bytes, value, b"PXAT", deadline.as_bytes()]);
        } else if self.expiry == Expiry::Persist {
            let had_ttl = db.keys_mut().set_expiry(key, None).is_some();
            if had_ttl {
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
    // Valkey's command of this name has other options and replies.
    if Since::VALKEY.is_in(db.release) {
        return Err(CommandError::not_modelled("increx"));
    }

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
