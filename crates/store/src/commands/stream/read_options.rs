//! Parses the arguments of XREAD and XREADGROUP.

use std::ops::Range;

use crate::commands::blocking::{GroupReader, StreamReadRequest, deadline_in_millis};
use crate::commands::error::{is_keyword, text};
use crate::commands::stream::{id, read};
use crate::commands::{CommandError, Db};
use crate::keys::stream::{Stream, StreamId};
use crate::rules::Since;
use crate::rules::version::Release;

const UNBALANCED_ERROR_NAMES_COMMAND: Since = Since::redis(7, 2);
const PLUS_IS_LAST_ENTRY: Since = Since::redis(7, 4);
/// In Valkey, `+` refers to the stream's last ID, even if the entry with that ID has been deleted.
const PLUS_IS_LAST_ID: Since = Since::VALKEY;
const PLUS_ACCEPTS_NEW_STREAM: Since = Since::redis(7, 4).and_valkey(9, 0);
const SCRIPTS_MAY_BLOCK: Since = Since::redis(7, 2);
const HAS_CLAIM: Since = Since::redis(8, 4);
const HAS_REPLY_LIMITS: Since = Since::redis(8, 10);

/// Parses the command. Also returns true if it has the BLOCK option.
pub(super) fn parse(db: &mut Db<'_>) -> Result<(StreamReadRequest, bool), CommandError> {
    let (is_group, words) = (db.name == "xreadgroup", db.args.len());
    let has_limits = HAS_REPLY_LIMITS.is_in(db.release);
    let (mut until, mut blocks, mut at) = (None, false, 1);
    let (mut count, mut max_count, mut max_size) = (None, None, None);
    let (mut names, mut no_ack, mut claims_after) = (None, false, None);
    while at < words && !(db.is(at, "streams") && at + 1 < words) {
        let has_value = at + 1 < words;
        if db.is(at, "block") && has_value {
            if db.server.is_in_script() && !SCRIPTS_MAY_BLOCK.is_in(db.release) {
                let name = text(db.arg(0));
                return Err(CommandError::err(format_args!(
                    "{name} command is not allowed with BLOCK option from scripts"
                )));
            }
            (until, blocks) = (deadline_in_millis(db.arg(at + 1), db.now)?, true);
        } else if db.is(at, "count") && has_value {
            count = positive(db, at + 1)?;
        } else if db.is(at, "maxcount") && has_value && has_limits {
            let invalid = CommandError::fixed("ERR MAXCOUNT must be a positive integer");
            max_count = Some(positive(db, at + 1)?.ok_or(invalid)?);
        } else if db.is(at, "maxsize") && has_value && has_limits {
            let invalid = CommandError::fixed("ERR MAXSIZE must be a positive integer");
            max_size = Some(positive(db, at + 1)?.ok_or(invalid)?);
        } else if db.is(at, "claim") && has_value && HAS_CLAIM.is_in(db.release) {
            only_for_groups(is_group, "CLAIM")?;
            claims_after = Some(min_idle_time(db, at + 1)?);
        } else if db.is(at, "group") && at + 2 < words {
            only_for_groups(is_group, "GROUP")?;
            names = Some((db.arg(at + 1).to_vec(), db.arg(at + 2).to_vec()));
            at += 1;
        } else if db.is(at, "noack") {
            only_for_groups(is_group, "NOACK")?;
            no_ack = true;
            at += 1;
            continue;
        } else {
            return Err(CommandError::SYNTAX);
        }
        at += 2;
    }
    let named = db.args.get(at + 1..).ok_or(CommandError::SYNTAX)?;
    if !named.len().is_multiple_of(2) {
        return Err(unbalanced(db));
    }
    if is_group && names.is_none() {
        return Err(CommandError::fixed("ERR Missing GROUP option for XREADGROUP"));
    }
    if max_count.is_some() && max_count < count {
        return Err(CommandError::fixed("ERR MAXCOUNT must be greater than or equal to COUNT"));
    }
    let group = names
        .map(|(group, consumer)| Box::new(GroupReader { group, consumer, no_ack, claims_after }));
    let (keys, ids) = named.split_at(named.len() / 2);
    let name = group.as_deref().map(|reader| reader.group.as_slice());
    let after = keys.iter().zip(ids).map(|(key, word)| start(db, key, word, name));
    let request = StreamReadRequest {
        until,
        keys: keys.to_vec(),
        after: after.collect::<Result<_, _>>()?,
        latest: (0..ids.len()).filter(|at| ids[*at] == b"+").collect(),
        count: count.unwrap_or(usize::MAX),
        max_count: max_count.unwrap_or(usize::MAX),
        max_size,
        group,
    };
    Ok((request, blocks))
}

/// Parses an integer, and returns it if it is positive.
fn positive(db: &Db<'_>, at: usize) -> Result<Option<usize>, CommandError> {
    let number = db.integer(at)?;
    Ok((number > 0).then(|| usize::try_from(number).unwrap_or(usize::MAX)))
}

fn min_idle_time(db: &Db<'_>, at: usize) -> Result<i64, CommandError> {
    match db.integer(at) {
        Ok(idle @ 0..) => Ok(idle),
        Ok(_) => Err(CommandError::fixed("ERR min-idle-time must be a positive integer")),
        Err(_) => Err(CommandError::fixed("ERR min-idle-time is not an integer or out of range")),
    }
}

fn only_for_groups(is_group: bool, option: &str) -> Result<(), CommandError> {
    match is_group {
        true => Ok(()),
        false => Err(CommandError::err(format_args!(
            "The {option} option is only supported by XREADGROUP. You called XREAD instead."
        ))),
    }
}

fn unbalanced(db: &Db<'_>) -> CommandError {
    let (name, what) = match db.name {
        _ if !UNBALANCED_ERROR_NAMES_COMMAND.is_in(db.release) => ("XREAD", "an ID or '$'"),
        "xreadgroup" => ("'xreadgroup'", "an ID or '>'"),
        _ if PLUS_IS_LAST_ENTRY.is_in(db.release) => ("'xread'", "an ID, '+', or '$'"),
        _ => ("'xread'", "an ID or '$'"),
    };
    CommandError::err(format_args!(
        "Unbalanced {name} list of streams: for each stream key {what} must be specified."
    ))
}

/// Looks up a stream, and checks that it has the consumer group, if one is given.
pub(super) fn look_up<'d>(
    db: &'d mut Db<'_>,
    key: &[u8],
    group: Option<&[u8]>,
) -> Result<Option<&'d Stream>, CommandError> {
    let stream = read(db, key.into())?;
    match group.filter(|group| !stream.is_some_and(|stream| stream.groups.contains_key(*group))) {
        None => Ok(stream),
        Some(group) => Err(CommandError::coded(format_args!(
            "NOGROUP No such key '{}' or consumer group '{}' in XREADGROUP with GROUP option",
            text(key),
            text(group)
        ))),
    }
}

/// Parses the exclusive start ID. `>` is represented as `StreamId::MAX`.
fn start(
    db: &mut Db<'_>,
    key: &[u8],
    word: &[u8],
    group: Option<&[u8]>,
) -> Result<StreamId, CommandError> {
    let release = db.release;
    let has_plus = PLUS_IS_LAST_ENTRY.is_in(release) || PLUS_IS_LAST_ID.is_in(release);
    let last = look_up(db, key, group)?.map(|stream| stream.last_id);
    match word {
        b"+" if !has_plus => id(word, 0),
        b"$" | b"+" if group.is_some() => Err(CommandError::err(format_args!(
            "The {0} ID is meaningless in the context of XREADGROUP: you want to read the history \
             of this consumer by specifying a proper ID, or use the > ID to get new messages. The \
             {0} ID would just return an empty result set.",
            text(word)
        ))),
        b"+" if last == Some(StreamId::default()) && !PLUS_ACCEPTS_NEW_STREAM.is_in(release) => {
            Err(CommandError::fixed("ERR the stream last element ID is 0-0"))
        }
        b"$" | b"+" => Ok(last.unwrap_or_default()),
        b">" if group.is_some() => Ok(StreamId::MAX),
        b">" => Err(CommandError::fixed(
            "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> \
             <consumer> option.",
        )),
        _ => id(word, 0),
    }
}

/// Returns the exclusive start ID that `+` stands for.
pub(super) fn before_latest(stream: &Stream, release: Release) -> StreamId {
    let last = stream.iter().next_back().filter(|_| !PLUS_IS_LAST_ID.is_in(release));
    last.map_or(stream.last_id, |item| item.id).previous().unwrap_or_default()
}

/// Finds the keys of XREAD or XREADGROUP, which are the first half of the arguments after STREAMS.
/// A command with an option that `release` lacks has no keys.
pub fn read_keys(args: &[Vec<u8>], release: Release) -> Option<Range<usize>> {
    let mut at = 1;
    loop {
        let word = args.get(at)?;
        let is = |name| is_keyword(word, name);
        at += match () {
            () if is("streams") => break,
            () if is("noack") => 1,
            () if is("block") || is("count") => 2,
            () if is("claim") && HAS_CLAIM.is_in(release) => 2,
            () if (is("maxcount") || is("maxsize")) && HAS_REPLY_LIMITS.is_in(release) => 2,
            () if is("group") => 3,
            () => return None,
        };
    }
    let count = args.len() - at - 1;
    count.is_multiple_of(2).then_some(at + 1..at + 1 + count / 2)
}
