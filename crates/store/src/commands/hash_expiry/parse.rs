//! Argument parsing for the hash field expiry commands.
//!
//! Valkey and Redis expect the same argument order but report different errors. Redis 8.4 and later
//! accept options in any order.

use crate::commands::error::{integer, text};
use crate::commands::key::ExpireOptions;
use crate::commands::{CommandError, Db, TimeUnit, hash};
use crate::rules::Since;
use crate::time::Millis;

const OPTIONS_IN_ANY_ORDER: Since = Since::redis(8, 4);
/// Valkey implemented these commands independently, with its own parser and errors.
const VALKEY_SYNTAX: Since = Since::VALKEY;
const HAS_KEY_CONDITIONS: Since = Since::valkey(9, 1);

/// Valkey's error for a `numfields` that does not match the number of fields.
pub(super) const BAD_COUNT: CommandError = CommandError::fixed(
    "ERR numfields should be greater than 0 and match the provided number of fields",
);
const MISPLACED: CommandError =
    CommandError::fixed("ERR Mandatory argument FIELDS is missing or not at the right position");
const MISMATCH: CommandError =
    CommandError::fixed("ERR The `numfields` parameter must match the number of arguments");
const BAD_NUMBER: CommandError =
    CommandError::fixed("ERR Number of fields must be a positive integer");
const MISSING: CommandError = CommandError::fixed("ERR missing FIELDS argument");
const TOO_SHORT: CommandError =
    CommandError::fixed("ERR FIELDS requires at least numfields and one field argument");
const REPEATED: CommandError = CommandError::fixed("ERR FIELDS keyword specified multiple times");
/// The largest field expiry time that Redis supports, in Unix milliseconds.
const LATEST: i64 = (1 << 46) - 1;

/// The TTL change to apply to fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FieldTtl {
    Keep,
    Persist,
    Until(Millis),
}

impl FieldTtl {
    pub(super) fn deadline(self) -> Option<Millis> {
        match self {
            FieldTtl::Until(at) => Some(at),
            FieldTtl::Keep | FieldTtl::Persist => None,
        }
    }
}

/// The options of HSETEX.
pub(super) struct SetOptions {
    /// Valkey's NX or XX.
    pub(super) of_key: Option<Existence>,
    /// FNX or FXX.
    pub(super) of_fields: Option<Existence>,
    pub(super) lifetime: FieldTtl,
}

/// A condition of HSETEX.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Existence {
    None,
    All,
}

type ArgSlice<'a> = &'a [Vec<u8>];
type Parsed<T> = Result<T, CommandError>;

fn is_keyword(word: &[u8], keyword: &str) -> bool {
    word.eq_ignore_ascii_case(keyword.as_bytes())
}

fn deadline(db: &Db<'_>, unit: TimeUnit, word: &[u8]) -> Parsed<Millis> {
    let is_redis = !VALKEY_SYNTAX.is_in(db.release);
    let time = integer(word)?;
    if time < 0 && is_redis {
        return Err(CommandError::fixed("ERR invalid expire time, must be >= 0"));
    }
    let at = unit.deadline(time, db.now).filter(|at| time >= 0 && (!is_redis || at.0 <= LATEST));
    let name = db.name;
    let wrong = || CommandError::err(format_args!("invalid expire time in '{name}' command"));
    at.ok_or_else(wrong)
}

/// Parses `FIELDS count field …` after the key. On Valkey, a count mismatch returns the error
/// `wrong`.
pub(super) fn fields<'a>(db: &Db<'a>, wrong: CommandError) -> Parsed<ArgSlice<'a>> {
    match VALKEY_SYNTAX.is_in(db.release) {
        true if !db.is(2, "fields") => Err(CommandError::SYNTAX),
        true => counted(&db.args[3..], 1, wrong),
        false => strict_fields(&db.args[2..], BAD_NUMBER),
    }
}

/// Parses a count followed by exactly that many fields. `each` is the number of arguments per
/// field.
fn counted(words: &[Vec<u8>], each: usize, wrong: CommandError) -> Parsed<&[Vec<u8>]> {
    let Some((count, fields)) = words.split_first() else { return Err(wrong) };
    let count = usize::try_from(integer(count)?).ok().and_then(|count| count.checked_mul(each));
    if count == Some(fields.len()) && !fields.is_empty() { Ok(fields) } else { Err(wrong) }
}

/// Parses `FIELDS count field …` with no trailing arguments. Returns `wrong` for an invalid count.
fn strict_fields(words: &[Vec<u8>], wrong: CommandError) -> Parsed<&[Vec<u8>]> {
    let [fields, count, names @ ..] = words else { return Err(MISPLACED) };
    if !is_keyword(fields, "fields") {
        return Err(MISPLACED);
    }
    let count = integer(count).ok().filter(|count| *count > 0).ok_or(wrong)?;
    if usize::try_from(count) == Ok(names.len()) { Ok(names) } else { Err(MISMATCH) }
}

/// Splits the arguments at the FIELDS keyword, as Valkey does.
fn around_fields<'a>(db: &Db<'a>, first: usize) -> Parsed<(ArgSlice<'a>, ArgSlice<'a>)> {
    let words = &db.args[first..];
    let at = words[..words.len() - 1].iter().position(|word| is_keyword(word, "fields"));
    let at = at.ok_or(BAD_COUNT)?;
    Ok((&words[..at], &words[at + 1..]))
}

/// Parses options and the FIELDS block in any order.
///
/// `option` parses one option and returns the number of arguments consumed. `each` is the number of
/// arguments per field. `wrong` is the error for an invalid count, and `cut_off` for a missing one.
fn parse_any_order<'a>(
    words: ArgSlice<'a>,
    each: usize,
    (wrong, cut_off): (&CommandError, CommandError),
    mut option: impl FnMut(ArgSlice<'a>) -> Parsed<usize>,
) -> Parsed<Option<ArgSlice<'a>>> {
    let (mut fields, mut at) = (None, 0);
    while at < words.len() {
        if !is_keyword(&words[at], "fields") {
            at += option(&words[at..])?;
            continue;
        }
        if fields.is_some() {
            return Err(REPEATED);
        }
        let [count, names @ ..] = &words[at + 1..] else { return Err(cut_off) };
        // Only HEXPIRE and its variants check for a first field before they parse the count.
        if names.is_empty() && cut_off == TOO_SHORT {
            return Err(TOO_SHORT);
        }
        let count = integer(count).ok().filter(|count| (1..=i32::MAX.into()).contains(count));
        let count = count.ok_or_else(|| wrong.clone())?;
        let count = usize::try_from(count).ok().and_then(|count| count.checked_mul(each));
        let named = count.and_then(|count| names.get(..count));
        let named = named.ok_or(CommandError::fixed("ERR wrong number of arguments"))?;
        fields = Some(named);
        at += 2 + named.len();
    }
    Ok(fields)
}

fn unknown(word: &[u8]) -> CommandError {
    CommandError::err(format_args!("unknown argument: {}", text(word)))
}

/// Parses `time [NX | XX | GT | LT] FIELDS count field …`.
pub(super) fn expire<'a>(
    db: &Db<'a>,
    time: TimeUnit,
) -> Parsed<(Millis, ExpireOptions, ArgSlice<'a>)> {
    /// Redis's error for an invalid `numfields`.
    const NO_COUNT: CommandError =
        CommandError::fixed("ERR Parameter `numFields` should be greater than 0");
    if VALKEY_SYNTAX.is_in(db.release) {
        let (options, fields) = around_fields(db, 3)?;
        let options = ExpireOptions::parse(options)?;
        let fields = counted(fields, 1, BAD_COUNT)?;
        return Ok((deadline(db, time, db.arg(2))?, options, fields));
    }
    let deadline = deadline(db, time, db.arg(2))?;
    let is_condition =
        |word: &[u8]| ["nx", "xx", "gt", "lt"].iter().any(|name| is_keyword(word, name));
    let words = &db.args[3..];
    if !OPTIONS_IN_ANY_ORDER.is_in(db.release) {
        let options = usize::from(is_condition(&words[0]));
        let fields = strict_fields(&words[options..], NO_COUNT)?;
        return Ok((deadline, ExpireOptions::parse(&words[..options])?, fields));
    }
    let mut conditions = Vec::new();
    let fields = parse_any_order(words, 1, (&NO_COUNT, TOO_SHORT), |words| {
        if !is_condition(&words[0]) {
            return Err(unknown(&words[0]));
        }
        conditions.push(words[0].clone());
        Ok(1)
    })?;
    let fields = fields.ok_or(MISSING)?;
    if conditions.len() > 1 {
        return Err(CommandError::fixed("ERR Multiple condition flags specified"));
    }
    Ok((deadline, ExpireOptions::parse(&conditions)?, fields))
}

/// Parses a TTL option and returns the number of arguments consumed. Returns `None` if the next
/// argument is not a TTL option. `same` is the name of the TTL option that takes no value (PERSIST
/// or KEEPTTL).
fn lifetime(
    db: &Db<'_>,
    words: &[Vec<u8>],
    (same, meaning): (&str, FieldTtl),
    found: &mut Option<FieldTtl>,
) -> Parsed<Option<usize>> {
    let time = TimeUnit::named(&words[0]);
    if time.is_none() && !is_keyword(&words[0], same) {
        return Ok(None);
    }
    if found.is_some() {
        let text = format!(
            "Only one of EX, PX, EXAT, PXAT or {} arguments can be specified",
            same.to_uppercase()
        );
        return Err(CommandError::err(text));
    }
    let Some(time) = time else {
        *found = Some(meaning);
        return Ok(Some(1));
    };
    let value = words.get(1).ok_or(CommandError::SYNTAX)?;
    *found = Some(FieldTtl::Until(deadline(db, time, value)?));
    Ok(Some(2))
}

/// Parses HGETEX or HSETEX as Valkey does. An option may be repeated, and the time is checked after
/// the key.
fn valkey_options<'a>(db: &mut Db<'a>, sets: bool) -> Parsed<(SetOptions, ArgSlice<'a>)> {
    fn choose<T: PartialEq>(chosen: &mut Option<T>, value: T) -> Parsed<()> {
        match chosen.replace(value) {
            Some(before) if Some(&before) != chosen.as_ref() => Err(CommandError::SYNTAX),
            _ => Ok(()),
        }
    }
    let (options, fields) = around_fields(db, 2)?;
    let has_key_conditions = sets && HAS_KEY_CONDITIONS.is_in(db.release);
    let (mut of_key, mut of_fields, mut ttl_option, mut time) = (None, None, None, None);
    let mut options = options.iter();
    while let Some(word) = options.next() {
        let option = word.to_ascii_lowercase();
        match option.as_slice() {
            b"nx" if has_key_conditions => choose(&mut of_key, Existence::None)?,
            b"xx" if has_key_conditions => choose(&mut of_key, Existence::All)?,
            b"fnx" if sets => choose(&mut of_fields, Existence::None)?,
            b"fxx" if sets => choose(&mut of_fields, Existence::All)?,
            b"keepttl" if sets => choose(&mut ttl_option, option)?,
            b"persist" if !sets => choose(&mut ttl_option, option)?,
            _ => {
                time = Some(TimeUnit::named(word).zip(options.next()).ok_or(CommandError::SYNTAX)?);
                choose(&mut ttl_option, option)?;
            }
        }
    }
    let fields = counted(fields, 1 + usize::from(sets), BAD_COUNT)?;
    let lifetime = match time {
        Some((unit, word)) => match deadline(db, unit, word) {
            Ok(at) => FieldTtl::Until(at),
            Err(error) if sets => {
                let exists = hash::write(db, db.key(1))?.is_some();
                if of_key.is_none_or(|wanted| exists == (wanted == Existence::All)) {
                    return Err(error);
                }
                // NX or XX fails first, so the time is never used.
                FieldTtl::Persist
            }
            Err(error) => return hash::read(db, db.key(1)).and(Err(error)),
        },
        None if sets == ttl_option.is_some() => FieldTtl::Keep,
        None => FieldTtl::Persist,
    };
    Ok((SetOptions { of_key, of_fields, lifetime }, fields))
}

/// Parses the arguments of HGETEX into the TTL change and the fields.
pub(super) fn get<'a>(db: &mut Db<'a>) -> Parsed<(FieldTtl, ArgSlice<'a>)> {
    const NO_COUNT: CommandError = CommandError::fixed("ERR invalid number of fields");
    let same = ("persist", FieldTtl::Persist);
    let mut found = None;
    if VALKEY_SYNTAX.is_in(db.release) {
        return valkey_options(db, false).map(|(options, fields)| (options.lifetime, fields));
    }
    let fields = if OPTIONS_IN_ANY_ORDER.is_in(db.release) {
        let fields = parse_any_order(
            &db.args[2..],
            1,
            (&NO_COUNT, CommandError::arity(db.name)),
            |words| lifetime(db, words, same, &mut found)?.ok_or_else(|| unknown(&words[0])),
        )?;
        fields.ok_or(MISSING)?
    } else {
        let words = &db.args[2..];
        let taken = lifetime(db, words, same, &mut found)?.unwrap_or(0);
        if words.len() - taken < 3 {
            return Err(CommandError::arity(db.name));
        }
        strict_fields(&words[taken..], BAD_NUMBER)?
    };
    Ok((found.unwrap_or(FieldTtl::Keep), fields))
}

/// Parses the arguments of HSETEX into the options and the field-value pairs.
pub(super) fn set<'a>(db: &mut Db<'a>) -> Parsed<(SetOptions, ArgSlice<'a>)> {
    const NO_COUNT: CommandError = CommandError::fixed("ERR invalid number of fields");
    if VALKEY_SYNTAX.is_in(db.release) {
        return valkey_options(db, true);
    }
    let same = ("keepttl", FieldTtl::Keep);
    let (mut of_fields, mut found) = (None, None);
    let mut option = |words: &[Vec<u8>]| {
        let wanted = match words[0].to_ascii_lowercase().as_slice() {
            b"fnx" => Existence::None,
            b"fxx" => Existence::All,
            _ => return lifetime(db, words, same, &mut found)?.ok_or_else(|| unknown(&words[0])),
        };
        match of_fields.replace(wanted) {
            None => Ok(1),
            _ => Err(CommandError::fixed("ERR Only one of FXX or FNX arguments can be specified")),
        }
    };
    let pairs = if OPTIONS_IN_ANY_ORDER.is_in(db.release) {
        parse_any_order(&db.args[2..], 2, (&NO_COUNT, CommandError::arity(db.name)), option)?
            .ok_or(MISSING)?
    } else {
        let mut words = &db.args[2..];
        while words.first().is_some_and(|word| !is_keyword(word, "fields")) {
            words = &words[option(words)?..];
        }
        let [_, count, pairs @ ..] = words else { return Err(CommandError::arity(db.name)) };
        let count = integer(count).ok().filter(|count| *count > 0).ok_or(NO_COUNT)?;
        if count.checked_mul(2) != Some(pairs.len() as i64) {
            return Err(CommandError::arity(db.name));
        }
        pairs
    };
    let lifetime = found.unwrap_or(FieldTtl::Persist);
    Ok((SetOptions { of_key: None, of_fields, lifetime }, pairs))
}
