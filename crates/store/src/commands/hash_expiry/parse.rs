//! Argument parsing for the hash field expiry commands.
//!
//! Valkey and Redis expect the same argument order but report different errors. Redis 8.4 and later
//! accept options in any order.

use crate::commands::error::{parse_integer, text};
use crate::commands::key::ExpireOptions;
use crate::commands::{CommandError, Db, TimeUnit, hash};
use sim_core::{Millis, Since};

const OPTIONS_IN_ANY_ORDER: Since = Since::redis(8, 4);
/// Valkey implemented these commands independently, with its own parser and errors.
const VALKEY_SYNTAX: Since = Since::VALKEY;
const HAS_KEY_CONDITIONS: Since = Since::valkey(9, 1);

/// Valkey's error for a `numfields` that does not match the number of fields.
pub(super) const VALKEY_BAD_NUMFIELDS: CommandError = CommandError::from_static(
    "ERR numfields should be greater than 0 and match the provided number of fields",
);
const FIELDS_MISPLACED: CommandError = CommandError::from_static(
    "ERR Mandatory argument FIELDS is missing or not at the right position",
);
const NUMFIELDS_MISMATCH: CommandError =
    CommandError::from_static("ERR The `numfields` parameter must match the number of arguments");
const NUMFIELDS_NOT_POSITIVE: CommandError =
    CommandError::from_static("ERR Number of fields must be a positive integer");
const FIELDS_MISSING: CommandError = CommandError::from_static("ERR missing FIELDS argument");
const TOO_FEW_FIELD_ARGS: CommandError =
    CommandError::from_static("ERR FIELDS requires at least numfields and one field argument");
const FIELDS_REPEATED: CommandError =
    CommandError::from_static("ERR FIELDS keyword specified multiple times");
/// The largest field expiry time that Redis supports, in Unix milliseconds.
const MAX_EXPIRY_TIME: i64 = (1 << 46) - 1;

/// The TTL change to apply to fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FieldTtl {
    Keep,
    Persist,
    ExpireAt(Millis),
}

impl FieldTtl {
    pub(super) fn deadline(self) -> Option<Millis> {
        match self {
            FieldTtl::ExpireAt(deadline) => Some(deadline),
            FieldTtl::Keep | FieldTtl::Persist => None,
        }
    }
}

/// The options of HSETEX.
pub(super) struct HsetexOptions {
    /// Valkey's NX or XX.
    pub(super) key_condition: Option<ExistenceCondition>,
    /// FNX or FXX.
    pub(super) field_condition: Option<ExistenceCondition>,
    pub(super) ttl: FieldTtl,
}

/// A condition of HSETEX.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExistenceCondition {
    NoneExist,
    AllExist,
}

impl ExistenceCondition {
    /// Returns true if a key or a field that `exists`, or does not, meets the condition.
    pub(super) fn allows(self, exists: bool) -> bool {
        match self {
            ExistenceCondition::NoneExist => !exists,
            ExistenceCondition::AllExist => exists,
        }
    }
}

/// A command that takes options in addition to its fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FieldCommand {
    /// HEXPIRE and its variants.
    Expire,
    GetEx,
    SetEx,
}

impl FieldCommand {
    fn args_per_field(self) -> usize {
        if self == FieldCommand::SetEx { 2 } else { 1 }
    }

    /// Returns Redis's error for an invalid `numfields`.
    fn invalid_count(self) -> CommandError {
        CommandError::from_static(match self {
            FieldCommand::Expire => "ERR Parameter `numFields` should be greater than 0",
            FieldCommand::GetEx | FieldCommand::SetEx => "ERR invalid number of fields",
        })
    }
}

type ArgSlice<'a> = &'a [Vec<u8>];
type ParseResult<T> = Result<T, CommandError>;

fn is_keyword(word: &[u8], keyword: &str) -> bool {
    word.eq_ignore_ascii_case(keyword.as_bytes())
}

fn deadline(db: &Db<'_>, unit: TimeUnit, word: &[u8]) -> ParseResult<Millis> {
    let is_redis = !VALKEY_SYNTAX.is_in(db.release);
    let time = parse_integer(word)?;
    if time < 0 && is_redis {
        return Err(CommandError::from_static("ERR invalid expire time, must be >= 0"));
    }

    let latest = if is_redis { MAX_EXPIRY_TIME } else { i64::MAX };
    match unit.deadline(time, db.now) {
        Some(deadline) if time >= 0 && deadline.0 <= latest => Ok(deadline),
        _ => Err(CommandError::err(format_args!("invalid expire time in '{}' command", db.name))),
    }
}

/// Parses `FIELDS count field …` after the key. `mismatch` is Valkey's error for a wrong count.
pub(super) fn fields<'a>(db: &Db<'a>, mismatch: CommandError) -> ParseResult<ArgSlice<'a>> {
    if !VALKEY_SYNTAX.is_in(db.release) {
        return strict_fields(&db.args[2..], NUMFIELDS_NOT_POSITIVE);
    }

    if !db.arg_matches(2, "fields") {
        return Err(CommandError::SYNTAX);
    }
    counted_fields(&db.args[3..], 1, mismatch)
}

/// Parses a count followed by exactly that many fields.
fn counted_fields(
    words: &[Vec<u8>],
    args_per_field: usize,
    mismatch: CommandError,
) -> ParseResult<&[Vec<u8>]> {
    let Some((count, fields)) = words.split_first() else { return Err(mismatch) };
    let expected_len = parse_integer(count)?.checked_mul(args_per_field as i64);
    if fields.is_empty() || expected_len != Some(fields.len() as i64) {
        return Err(mismatch);
    }
    Ok(fields)
}

/// Parses `FIELDS count field …` with no trailing arguments. Returns `wrong` for an invalid count.
fn strict_fields(words: &[Vec<u8>], wrong: CommandError) -> ParseResult<&[Vec<u8>]> {
    let [fields, count, names @ ..] = words else { return Err(FIELDS_MISPLACED) };
    if !is_keyword(fields, "fields") {
        return Err(FIELDS_MISPLACED);
    }
    let count = parse_integer(count).ok().filter(|count| *count > 0).ok_or(wrong)?;
    if usize::try_from(count) == Ok(names.len()) { Ok(names) } else { Err(NUMFIELDS_MISMATCH) }
}

/// Splits the arguments at the FIELDS keyword, as Valkey does.
fn split_at_fields<'a>(db: &Db<'a>, first: usize) -> ParseResult<(ArgSlice<'a>, ArgSlice<'a>)> {
    let words = &db.args[first..];
    let all_but_last = &words[..words.len() - 1];
    let keyword = all_but_last
        .iter()
        .position(|word| is_keyword(word, "fields"))
        .ok_or(VALKEY_BAD_NUMFIELDS)?;
    Ok((&words[..keyword], &words[keyword + 1..]))
}

/// Parses options and the FIELDS block in any order, and returns the arguments in that block.
///
/// `parse_option` parses one option and returns the number of arguments consumed.
fn parse_any_order<'a>(
    db: &Db<'_>,
    mut words: ArgSlice<'a>,
    command: FieldCommand,
    mut parse_option: impl FnMut(ArgSlice<'a>) -> ParseResult<usize>,
) -> ParseResult<ArgSlice<'a>> {
    let mut fields = None;
    while let Some(word) = words.first() {
        if !is_keyword(word, "fields") {
            let consumed = parse_option(words)?;
            words = &words[consumed..];
            continue;
        }

        if fields.is_some() {
            return Err(FIELDS_REPEATED);
        }
        let (block, rest) = split_field_block(db, &words[1..], command)?;
        fields = Some(block);
        words = rest;
    }
    fields.ok_or(FIELDS_MISSING)
}

/// Parses `count field …`. Returns the fields, with any values, and the arguments after them.
fn split_field_block<'a>(
    db: &Db<'_>,
    words: ArgSlice<'a>,
    command: FieldCommand,
) -> ParseResult<(ArgSlice<'a>, ArgSlice<'a>)> {
    // Only HEXPIRE and its variants check for a first field before they parse the count.
    if command == FieldCommand::Expire && words.len() < 2 {
        return Err(TOO_FEW_FIELD_ARGS);
    }

    let [count, rest @ ..] = words else { return Err(CommandError::wrong_arity(db.name)) };
    let count = match parse_integer(count) {
        Ok(count) if (1..=i32::MAX.into()).contains(&count) => count as usize,
        _ => return Err(command.invalid_count()),
    };

    rest.split_at_checked(count * command.args_per_field())
        .ok_or(CommandError::from_static("ERR wrong number of arguments"))
}

fn unknown_argument(word: &[u8]) -> CommandError {
    CommandError::err(format_args!("unknown argument: {}", text(word)))
}

/// Parses `time [NX | XX | GT | LT] FIELDS count field …`.
pub(super) fn parse_hexpire<'a>(
    db: &Db<'a>,
    unit: TimeUnit,
) -> ParseResult<(Millis, ExpireOptions, ArgSlice<'a>)> {
    // Valkey checks the time last, while Redis checks it first.
    if VALKEY_SYNTAX.is_in(db.release) {
        let (options, fields) = split_at_fields(db, 3)?;
        let options = ExpireOptions::parse(options)?;
        let fields =
            counted_fields(fields, FieldCommand::Expire.args_per_field(), VALKEY_BAD_NUMFIELDS)?;
        return Ok((deadline(db, unit, db.arg(2))?, options, fields));
    }
    let deadline = deadline(db, unit, db.arg(2))?;
    let words = &db.args[3..];

    // Before Redis 8.4, the condition has to precede FIELDS.
    if !OPTIONS_IN_ANY_ORDER.is_in(db.release) {
        let condition_count = if is_expire_condition(&words[0]) { 1 } else { 0 };
        let (conditions, rest) = words.split_at(condition_count);
        let fields = strict_fields(rest, FieldCommand::Expire.invalid_count())?;
        return Ok((deadline, ExpireOptions::parse(conditions)?, fields));
    }

    let mut conditions = Vec::new();
    let fields = parse_any_order(db, words, FieldCommand::Expire, |words| {
        if !is_expire_condition(&words[0]) {
            return Err(unknown_argument(&words[0]));
        }
        conditions.push(words[0].clone());
        Ok(1)
    })?;
    if conditions.len() > 1 {
        return Err(CommandError::from_static("ERR Multiple condition flags specified"));
    }
    Ok((deadline, ExpireOptions::parse(&conditions)?, fields))
}

fn is_expire_condition(word: &[u8]) -> bool {
    ["nx", "xx", "gt", "lt"].iter().any(|name| is_keyword(word, name))
}

/// The options of HGETEX or HSETEX in Redis, where none may be repeated.
#[derive(Default)]
struct RedisFieldOptions {
    field_condition: Option<ExistenceCondition>,
    ttl: Option<FieldTtl>,
}

impl RedisFieldOptions {
    /// Parses the option at the start of `words`, and returns the number of arguments consumed.
    fn parse_option(
        &mut self,
        db: &Db<'_>,
        words: &[Vec<u8>],
        command: FieldCommand,
    ) -> ParseResult<usize> {
        if let Some(consumed) = self.parse_ttl(db, words, command)? {
            return Ok(consumed);
        }

        let field_condition = match words[0].to_ascii_lowercase().as_slice() {
            b"fnx" if command == FieldCommand::SetEx => ExistenceCondition::NoneExist,
            b"fxx" if command == FieldCommand::SetEx => ExistenceCondition::AllExist,
            _ => return Err(unknown_argument(&words[0])),
        };
        if self.field_condition.is_some() {
            return Err(CommandError::from_static(
                "ERR Only one of FXX or FNX arguments can be specified",
            ));
        }
        self.field_condition = Some(field_condition);
        Ok(1)
    }

    /// Parses a TTL option and returns the number of arguments consumed. Returns `None` if `words`
    /// does not start with a TTL option.
    fn parse_ttl(
        &mut self,
        db: &Db<'_>,
        words: &[Vec<u8>],
        command: FieldCommand,
    ) -> ParseResult<Option<usize>> {
        // Each command has one TTL option that takes no value.
        let (flag, flag_lifetime) = match command {
            FieldCommand::SetEx => ("KEEPTTL", FieldTtl::Keep),
            _ => ("PERSIST", FieldTtl::Persist),
        };
        let unit = TimeUnit::named(&words[0]);
        if unit.is_none() && !is_keyword(&words[0], flag) {
            return Ok(None);
        }

        if self.ttl.is_some() {
            return Err(CommandError::err(format_args!(
                "Only one of EX, PX, EXAT, PXAT or {flag} arguments can be specified"
            )));
        }

        if let Some(unit) = unit {
            let time = words.get(1).ok_or(CommandError::SYNTAX)?;
            self.ttl = Some(FieldTtl::ExpireAt(deadline(db, unit, time)?));
            Ok(Some(2))
        } else {
            self.ttl = Some(flag_lifetime);
            Ok(Some(1))
        }
    }
}

/// The options of HGETEX or HSETEX in Valkey, where an option may be repeated.
#[derive(Default)]
struct ValkeyFieldOptions<'a> {
    key_condition: Option<ExistenceCondition>,
    field_condition: Option<ExistenceCondition>,
    /// The name of the TTL option, in lowercase.
    ttl_option: Option<Vec<u8>>,
    /// The unit and the unparsed value of EX, PX, EXAT or PXAT.
    time: Option<(TimeUnit, &'a [u8])>,
}

impl<'a> ValkeyFieldOptions<'a> {
    /// Parses the options, and returns them with the arguments in the FIELDS block.
    fn parse(db: &Db<'a>, command: FieldCommand) -> ParseResult<(Self, ArgSlice<'a>)> {
        let (words, fields) = split_at_fields(db, 2)?;
        let is_hsetex = command == FieldCommand::SetEx;
        let has_key_conditions = is_hsetex && HAS_KEY_CONDITIONS.is_in(db.release);

        let mut options = ValkeyFieldOptions::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let name = word.to_ascii_lowercase();
            match name.as_slice() {
                b"nx" if has_key_conditions => {
                    set_exclusive(&mut options.key_condition, ExistenceCondition::NoneExist)?
                }
                b"xx" if has_key_conditions => {
                    set_exclusive(&mut options.key_condition, ExistenceCondition::AllExist)?
                }
                b"fnx" if is_hsetex => {
                    set_exclusive(&mut options.field_condition, ExistenceCondition::NoneExist)?
                }
                b"fxx" if is_hsetex => {
                    set_exclusive(&mut options.field_condition, ExistenceCondition::AllExist)?
                }
                b"keepttl" if is_hsetex => set_exclusive(&mut options.ttl_option, name)?,
                b"persist" if !is_hsetex => set_exclusive(&mut options.ttl_option, name)?,
                _ => {
                    let unit = TimeUnit::named(word).ok_or(CommandError::SYNTAX)?;
                    let time = words.next().ok_or(CommandError::SYNTAX)?;
                    options.time = Some((unit, time));
                    set_exclusive(&mut options.ttl_option, name)?;
                }
            }
        }

        let fields = counted_fields(fields, command.args_per_field(), VALKEY_BAD_NUMFIELDS)?;
        Ok((options, fields))
    }
}

/// Selects one of several mutually exclusive options. Fails if another one is already selected.
fn set_exclusive<T: PartialEq>(chosen: &mut Option<T>, value: T) -> ParseResult<()> {
    if chosen.as_ref().is_some_and(|earlier| *earlier != value) {
        return Err(CommandError::SYNTAX);
    }
    *chosen = Some(value);
    Ok(())
}

/// Parses HGETEX as Valkey does.
fn parse_valkey_hgetex<'a>(db: &mut Db<'a>) -> ParseResult<(FieldTtl, ArgSlice<'a>)> {
    let (options, fields) = ValkeyFieldOptions::parse(db, FieldCommand::GetEx)?;
    let lifetime = match options.time {
        Some((unit, time)) => match deadline(db, unit, time) {
            Ok(deadline) => FieldTtl::ExpireAt(deadline),
            Err(error) => {
                // A wrong type takes precedence over an invalid time.
                hash::read(db, db.key(1))?;
                return Err(error);
            }
        },
        None if options.ttl_option.is_some() => FieldTtl::Persist,
        None => FieldTtl::Keep,
    };
    Ok((lifetime, fields))
}

/// Parses HSETEX as Valkey does.
fn parse_valkey_hsetex<'a>(db: &mut Db<'a>) -> ParseResult<(HsetexOptions, ArgSlice<'a>)> {
    let (options, pairs) = ValkeyFieldOptions::parse(db, FieldCommand::SetEx)?;
    let ValkeyFieldOptions { key_condition, field_condition, ttl_option, time } = options;

    let ttl = match time {
        Some((unit, time)) => match deadline(db, unit, time) {
            Ok(deadline) => FieldTtl::ExpireAt(deadline),
            Err(error) => {
                // Valkey checks the key's type and NX or XX before it looks at the time.
                let exists = hash::write(db, db.key(1))?.is_some();
                if key_condition.is_none_or(|condition| condition.allows(exists)) {
                    return Err(error);
                }
                // The condition fails, so this value is never used.
                FieldTtl::Persist
            }
        },
        // KEEPTTL is the only TTL option without a time.
        None if ttl_option.is_some() => FieldTtl::Keep,
        None => FieldTtl::Persist,
    };
    Ok((HsetexOptions { key_condition, field_condition, ttl }, pairs))
}

/// Parses the arguments of HGETEX into the TTL change and the fields.
pub(super) fn get<'a>(db: &mut Db<'a>) -> ParseResult<(FieldTtl, ArgSlice<'a>)> {
    if VALKEY_SYNTAX.is_in(db.release) {
        return parse_valkey_hgetex(db);
    }

    let command = FieldCommand::GetEx;
    let words = &db.args[2..];
    let mut options = RedisFieldOptions::default();
    let fields = if OPTIONS_IN_ANY_ORDER.is_in(db.release) {
        parse_any_order(db, words, command, |words| options.parse_option(db, words, command))?
    } else {
        // The optional TTL is followed by FIELDS, the count and at least one field.
        let consumed = options.parse_ttl(db, words, command)?.unwrap_or(0);
        let block = &words[consumed..];
        if block.len() < 3 {
            return Err(CommandError::wrong_arity(db.name));
        }
        strict_fields(block, NUMFIELDS_NOT_POSITIVE)?
    };

    Ok((options.ttl.unwrap_or(FieldTtl::Keep), fields))
}

/// Parses the arguments of HSETEX into the options and the field-value pairs.
pub(super) fn parse_hsetex<'a>(db: &mut Db<'a>) -> ParseResult<(HsetexOptions, ArgSlice<'a>)> {
    if VALKEY_SYNTAX.is_in(db.release) {
        return parse_valkey_hsetex(db);
    }

    let command = FieldCommand::SetEx;
    let mut words = &db.args[2..];
    let mut options = RedisFieldOptions::default();
    let pairs = if OPTIONS_IN_ANY_ORDER.is_in(db.release) {
        parse_any_order(db, words, command, |words| options.parse_option(db, words, command))?
    } else {
        // All options precede the FIELDS block.
        while words.first().is_some_and(|word| !is_keyword(word, "fields")) {
            let consumed = options.parse_option(db, words, command)?;
            words = &words[consumed..];
        }
        strict_pairs(db, words)?
    };

    let options = HsetexOptions {
        key_condition: None,
        field_condition: options.field_condition,
        ttl: options.ttl.unwrap_or(FieldTtl::Persist),
    };
    Ok((options, pairs))
}

/// Parses `FIELDS count field value …` with no trailing arguments.
fn strict_pairs<'a>(db: &Db<'_>, words: ArgSlice<'a>) -> ParseResult<ArgSlice<'a>> {
    let [_, count, pairs @ ..] = words else { return Err(CommandError::wrong_arity(db.name)) };
    let Ok(count @ 1..) = parse_integer(count) else {
        return Err(FieldCommand::SetEx.invalid_count());
    };
    if count.checked_mul(2) != Some(pairs.len() as i64) {
        return Err(CommandError::wrong_arity(db.name));
    }
    Ok(pairs)
}
