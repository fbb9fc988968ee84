//! BITFIELD and BITFIELD_RO.

use crate::commands::bits::{SKIPS_UNCHANGED_BITS, bit, grow_to_bit, parse_bit_offset, set_bit};
use crate::commands::error::parse_integer;
use crate::commands::{CommandError, CommandResult, Db, EventClass, string};
use sim_core::resp3::Reply;
use sim_core::text::number;

/// The type and bit offset of an integer within a string.
#[derive(Debug, Clone, Copy)]
struct Bitfield {
    is_signed: bool,
    width: u32,
    offset: usize,
}

/// The OVERFLOW behaviour for results that do not fit in the field.
#[derive(Debug, Clone, Copy, Default)]
enum Overflow {
    #[default]
    Wrap,
    Saturate,
    Fail,
}

impl Overflow {
    fn parse(word: &[u8]) -> Result<Overflow, CommandError> {
        match word.to_ascii_lowercase().as_slice() {
            b"wrap" => Ok(Overflow::Wrap),
            b"sat" => Ok(Overflow::Saturate),
            b"fail" => Ok(Overflow::Fail),
            _ => Err(CommandError::from_static("ERR Invalid OVERFLOW type specified")),
        }
    }
}

/// A BITFIELD subcommand.
#[derive(Debug, Clone, Copy)]
enum FieldAction {
    Get,
    Set(i64, Overflow),
    Increment(i64, Overflow),
}

impl Bitfield {
    fn parse(encoding: &[u8], position: &[u8]) -> Result<Bitfield, CommandError> {
        const INVALID_TYPE: CommandError = CommandError::from_static(
            "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported \
             but i64 is.",
        );

        let (is_signed, digits) = match encoding {
            [b'i', digits @ ..] => (true, digits),
            [b'u', digits @ ..] => (false, digits),
            _ => return Err(INVALID_TYPE),
        };
        let max_width = if is_signed { 64 } else { 63 };
        let width = match number::parse(digits) {
            Some(width) if (1..=max_width).contains(&width) => width as u32,
            _ => return Err(INVALID_TYPE),
        };

        Ok(Bitfield { is_signed, width, offset: parse_bit_offset(position, Some(width))? })
    }

    fn get(self, bytes: &[u8]) -> i128 {
        let mut number = 0;
        for offset in self.offset..self.offset + self.width as usize {
            number = number << 1 | i128::from(bit(bytes, offset));
        }
        self.wrap(number)
    }

    fn set(self, bytes: &mut [u8], number: i128) {
        for bit in 0..self.width {
            let is_set = number >> (self.width - 1 - bit) & 1 == 1;
            set_bit(bytes, self.offset + bit as usize, is_set);
        }
    }

    /// Truncates a number to the field's width, sign-extending it if the field is signed.
    fn wrap(self, number: i128) -> i128 {
        let rest = number & ((1 << self.width) - 1);
        let is_negative = self.is_signed && rest >> (self.width - 1) == 1;
        if is_negative { rest - (1 << self.width) } else { rest }
    }

    /// Applies the overflow behaviour. Returns `None` if the number overflows in FAIL mode.
    fn apply_overflow(self, number: i128, overflow: Overflow) -> Option<i128> {
        let value_bits = if self.is_signed { self.width - 1 } else { self.width };
        let max = (1 << value_bits) - 1;
        let min = if self.is_signed { -max - 1 } else { 0 };
        if (min..=max).contains(&number) {
            return Some(number);
        }

        match overflow {
            Overflow::Wrap => Some(self.wrap(number)),
            Overflow::Saturate => Some(number.clamp(min, max)),
            Overflow::Fail => None,
        }
    }

    /// Interprets the argument of SET as Redis does, before the overflow behaviour is applied.
    fn set_operand(self, number: i64, overflow: Overflow) -> i128 {
        // For an unsigned field, a negative value is reinterpreted as a large positive one.
        if !self.is_signed {
            return i128::from(number as u64);
        }

        // Redis's range check overflows for a very small number, and treats it as too large.
        if matches!(overflow, Overflow::Saturate) && self.width < 64 {
            let max = i64::MAX >> (64 - self.width);
            if max.checked_sub(number).is_none() {
                return i128::MAX;
            }
        }
        i128::from(number)
    }

    /// Returns the offset of the last bit that the action writes, or `None` for GET.
    fn last_written_bit(self, action: FieldAction) -> Option<usize> {
        match action {
            FieldAction::Get => None,
            _ => Some(self.offset + self.width as usize - 1),
        }
    }
}

/// Parses the subcommands. An OVERFLOW option applies to all the writes that follow it.
fn parse(db: &Db<'_>) -> Result<Vec<(Bitfield, FieldAction)>, CommandError> {
    let mut actions = Vec::new();
    let mut overflow = Overflow::default();

    let mut index = 2;
    while index < db.args.len() {
        match &db.args[index + 1..] {
            [mode, ..] if db.arg_matches(index, "overflow") => {
                overflow = Overflow::parse(mode)?;
                index += 2;
            }
            [encoding, offset, ..] if db.arg_matches(index, "get") => {
                let field = Bitfield::parse(encoding, offset)?;
                actions.push((field, FieldAction::Get));
                index += 3;
            }
            [encoding, offset, value, ..] if db.arg_matches(index, "set") => {
                let field = Bitfield::parse(encoding, offset)?;
                actions.push((field, FieldAction::Set(parse_integer(value)?, overflow)));
                index += 4;
            }
            [encoding, offset, step, ..] if db.arg_matches(index, "incrby") => {
                let field = Bitfield::parse(encoding, offset)?;
                actions.push((field, FieldAction::Increment(parse_integer(step)?, overflow)));
                index += 4;
            }
            _ => return Err(CommandError::SYNTAX),
        }
    }
    Ok(actions)
}

/// The effect of a subcommand on its field.
enum FieldEffect {
    Read,
    /// OVERFLOW FAIL prevented the write.
    Rejected,
    /// The write stored the value that the field already had.
    Unchanged,
    Changed,
}

/// Executes one subcommand.
fn apply(bytes: &mut [u8], field: Bitfield, action: FieldAction) -> (Reply, FieldEffect) {
    let old = field.get(bytes);
    let new = match action {
        FieldAction::Get => return (Reply::Int(old as i64), FieldEffect::Read),
        FieldAction::Set(number, overflow) => {
            field.apply_overflow(field.set_operand(number, overflow), overflow)
        }
        FieldAction::Increment(step, overflow) => {
            field.apply_overflow(old + i128::from(step), overflow)
        }
    };
    let Some(new) = new else { return (Reply::Nil, FieldEffect::Rejected) };
    field.set(bytes, new);

    // SET replies with the old value, and INCRBY with the new one.
    let result = if matches!(action, FieldAction::Set(..)) { old } else { new };
    let effect = if old == new { FieldEffect::Unchanged } else { FieldEffect::Changed };
    (Reply::Int(result as i64), effect)
}

/// Executes the subcommands in order, and replies with the result of each.
fn execute(db: &mut Db<'_>, actions: &[(Bitfield, FieldAction)]) -> CommandResult {
    let key = db.key(1);
    let last_written_bit =
        actions.iter().filter_map(|(field, action)| field.last_written_bit(*action)).max();

    // A command that only reads must not create or grow the string.
    let Some(last_written_bit) = last_written_bit else {
        let bytes = string::read(db, key)?.map(Vec::as_slice).unwrap_or_default();
        let values = actions.iter().map(|(field, _)| Reply::Int(field.get(bytes) as i64));
        return Ok(Reply::Array(values.collect()));
    };

    // Older releases count a write as a change even if it leaves the string as it was.
    let counts_every_write = !SKIPS_UNCHANGED_BITS.is_in(db.release);
    let (bytes, was_long_enough) = grow_to_bit(db, key, last_written_bit)?;
    let mut replies = Vec::with_capacity(actions.len());
    let mut changes = 0;
    for &(field, action) in actions {
        let (reply, effect) = apply(bytes, field, action);
        replies.push(reply);

        let counts_as_change = match effect {
            FieldEffect::Read => false,
            FieldEffect::Rejected => counts_every_write,
            FieldEffect::Unchanged => counts_every_write || !was_long_enough,
            FieldEffect::Changed => true,
        };
        if counts_as_change {
            changes += 1;
        }
    }

    db.notify_collection_modified(key, EventClass::STRING, "setbit", changes);
    Ok(Reply::Array(replies))
}

/// Implements BITFIELD.
pub fn bitfield(db: &mut Db<'_>) -> CommandResult {
    let actions = parse(db)?;
    execute(db, &actions)
}

/// Implements `BITFIELD_RO key [GET type offset] …`.
pub fn bitfield_ro(db: &mut Db<'_>) -> CommandResult {
    let actions = parse(db)?;
    if actions.iter().any(|(field, action)| field.last_written_bit(*action).is_some()) {
        return Err(CommandError::from_static("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    execute(db, &actions)
}
