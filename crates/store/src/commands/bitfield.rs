//! BITFIELD and BITFIELD_RO.

use crate::commands::bits::{SKIPS_UNCHANGED_BITS, bit, grow_to_bit, offset, set_bit};
use crate::commands::{CommandError, CommandResult, Db, EventClass, string};
use crate::resp3::Reply;
use crate::text::number;

/// The type and bit offset of an integer within a string.
#[derive(Debug, Clone, Copy)]
struct Bitfield {
    is_signed: bool,
    width: u32,
    at: usize,
}

/// The OVERFLOW behaviour for results that do not fit in the field.
#[derive(Debug, Clone, Copy, Default)]
enum Overflow {
    #[default]
    Wrap,
    Saturate,
    Fail,
}

/// A BITFIELD subcommand.
#[derive(Debug, Clone, Copy)]
enum FieldAction {
    Get,
    Set(i64, Overflow),
    Increment(i64, Overflow),
}

impl Bitfield {
    fn parse(kind: &[u8], at: &[u8]) -> Result<Bitfield, CommandError> {
        let wrong = CommandError::fixed(
            "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported \
             but i64 is.",
        );
        let (is_signed, widest, width) = match kind {
            [b'i', width @ ..] => (true, 64, width),
            [b'u', width @ ..] => (false, 63, width),
            _ => return Err(wrong),
        };
        let width = number::parse(width).filter(|width| (1..=widest).contains(width));
        let width = width.ok_or(wrong)? as u32;
        Ok(Bitfield { is_signed, width, at: offset(at, Some(width))? })
    }

    fn get(self, bytes: &[u8]) -> i128 {
        let places = self.at..self.at + self.width as usize;
        self.wrap(places.fold(0, |number, at| number << 1 | i128::from(bit(bytes, at))))
    }

    fn set(self, bytes: &mut [u8], number: i128) {
        for bit in 0..self.width {
            set_bit(bytes, self.at + bit as usize, number >> (self.width - 1 - bit) & 1 == 1);
        }
    }

    /// Truncates a number to the field's width, sign-extending it if the field is signed.
    fn wrap(self, number: i128) -> i128 {
        let rest = number & ((1 << self.width) - 1);
        let is_negative = self.is_signed && rest >> (self.width - 1) == 1;
        if is_negative { rest - (1 << self.width) } else { rest }
    }

    /// Applies the overflow behaviour. Returns `None` if the number overflows in FAIL mode.
    fn fit(self, number: i128, overflow: Overflow) -> Option<i128> {
        let (least, greatest) = match self.is_signed {
            true => (-(1 << (self.width - 1)), (1 << (self.width - 1)) - 1),
            false => (0, (1 << self.width) - 1),
        };
        match overflow {
            _ if (least..=greatest).contains(&number) => Some(number),
            Overflow::Wrap => Some(self.wrap(number)),
            Overflow::Saturate => Some(number.clamp(least, greatest)),
            Overflow::Fail => None,
        }
    }

    /// Returns the offset of the last bit that the action writes, or `None` for GET.
    fn last_written(self, action: FieldAction) -> Option<usize> {
        (!matches!(action, FieldAction::Get)).then_some(self.at + self.width as usize - 1)
    }
}

fn parse(db: &Db<'_>) -> Result<Vec<(Bitfield, FieldAction)>, CommandError> {
    let (mut actions, mut overflow, mut at) = (Vec::new(), Overflow::default(), 2);
    while at < db.args.len() {
        let left = db.args.len() - at - 1;
        if db.is(at, "overflow") && left >= 1 {
            overflow = match db.arg(at + 1).to_ascii_lowercase().as_slice() {
                b"wrap" => Overflow::Wrap,
                b"sat" => Overflow::Saturate,
                b"fail" => Overflow::Fail,
                _ => return Err(CommandError::fixed("ERR Invalid OVERFLOW type specified")),
            };
            at += 2;
            continue;
        }
        let is_get = db.is(at, "get") && left >= 2;
        let is_set = db.is(at, "set") && left >= 3;
        let is_increment = db.is(at, "incrby") && left >= 3;
        if !(is_get || is_set || is_increment) {
            return Err(CommandError::SYNTAX);
        }
        let field = Bitfield::parse(db.arg(at + 1), db.arg(at + 2))?;
        actions.push(match is_get {
            true => (field, FieldAction::Get),
            false if is_set => (field, FieldAction::Set(db.integer(at + 3)?, overflow)),
            false => (field, FieldAction::Increment(db.integer(at + 3)?, overflow)),
        });
        at += if is_get { 3 } else { 4 };
    }
    Ok(actions)
}

/// Executes one subcommand. Returns its reply and, if it wrote a value, whether that changed.
fn act(bytes: &mut [u8], field: Bitfield, action: FieldAction) -> (Reply, Option<bool>) {
    let before = field.get(bytes);
    let (wanted, overflow, shows_old) = match action {
        FieldAction::Get => return (Reply::Int(before as i64), None),
        // The range check of Redis overflows for a number this small, and takes it for too large.
        FieldAction::Set(number, overflow @ Overflow::Saturate)
            if field.is_signed
                && field.width < 64
                && (i64::MAX >> (64 - field.width)).checked_sub(number).is_none() =>
        {
            (i128::MAX, overflow, true)
        }
        FieldAction::Set(number, overflow) if field.is_signed => {
            (i128::from(number), overflow, true)
        }
        // For an unsigned field, a negative value is reinterpreted as a large positive one.
        FieldAction::Set(number, overflow) => (i128::from(number as u64), overflow, true),
        FieldAction::Increment(step, overflow) => (before + i128::from(step), overflow, false),
    };
    let Some(after) = field.fit(wanted, overflow) else { return (Reply::Nil, None) };
    field.set(bytes, after);
    (Reply::Int(if shows_old { before } else { after } as i64), Some(before != after))
}

fn execute(db: &mut Db<'_>, actions: &[(Bitfield, FieldAction)]) -> CommandResult {
    let key = db.key(1);
    let last_written = actions.iter().filter_map(|(field, action)| field.last_written(*action));
    let Some(last_written) = last_written.max() else {
        let bytes = string::read(db, key)?.map(Vec::as_slice).unwrap_or_default();
        let shown = actions.iter().map(|(field, _)| Reply::Int(field.get(bytes) as i64));
        return Ok(Reply::Array(shown.collect()));
    };
    let always_counts = !SKIPS_UNCHANGED_BITS.is_in(db.release);
    let (bytes, was_long) = grow_to_bit(db, key, last_written)?;
    let (replies, changes): (Vec<Reply>, Vec<Option<bool>>) =
        actions.iter().map(|(field, action)| act(bytes, *field, *action)).unzip();
    let changes = match always_counts {
        // Even a write that fails with OVERFLOW FAIL counts.
        true => actions.iter().filter(|(_, action)| !matches!(action, FieldAction::Get)).count(),
        false => {
            changes.into_iter().flatten().filter(|is_changed| *is_changed || !was_long).count()
        }
    };
    db.edited(key, EventClass::STRING, "setbit", changes);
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
    if actions.iter().any(|(field, action)| field.last_written(*action).is_some()) {
        return Err(CommandError::fixed("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    execute(db, &actions)
}
