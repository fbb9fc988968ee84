//! Parses the arguments of XREAD and XREADGROUP.

use std::ops::Range;

use crate::commands::blocking::{GroupConsumer, StreamReadRequest, deadline_in_millis};
use crate::commands::error::{is_keyword, text};
use crate::commands::stream::{parse_id, read};
use crate::commands::{CommandError, Db};
use crate::keys::stream::{Stream, StreamId};
use sim_core::{Millis, Release, Since};

const UNBALANCED_ERROR_NAMES_COMMAND: Since = Since::redis(7, 2);
const PLUS_IS_LAST_ENTRY: Since = Since::redis(7, 4);
/// In Valkey, `+` refers to the stream's last ID, even if the entry with that ID has been deleted.
const PLUS_IS_LAST_ID: Since = Since::valkey(8, 0);
const PLUS_ACCEPTS_NEW_STREAM: Since = Since::redis(7, 4).and_valkey(9, 0);
const SCRIPTS_MAY_BLOCK: Since = Since::redis(7, 2);
const HAS_CLAIM: Since = Since::redis(8, 4);
const HAS_REPLY_LIMITS: Since = Since::redis(8, 10);

/// The options that precede STREAMS.
#[derive(Default)]
struct XreadOptions<'a> {
    blocks: bool,
    deadline: Option<Millis>,
    count: Option<usize>,
    max_count: Option<usize>,
    max_size: Option<usize>,
    group: Option<&'a [u8]>,
    consumer: &'a [u8],
    no_ack: bool,
    claim_min_idle: Option<i64>,
}

impl<'a> XreadOptions<'a> {
    /// Parses the options, and returns them with the arguments after STREAMS.
    fn parse(db: &Db<'a>) -> Result<(Self, &'a [Vec<u8>]), CommandError> {
        let mut options = XreadOptions::default();
        let mut index = 1;
        while index < db.args.len() {
            match &db.args[index + 1..] {
                streams @ [_, ..] if db.arg_matches(index, "streams") => {
                    return Ok((options, streams));
                }
                [group, consumer, ..] if db.arg_matches(index, "group") => {
                    require_xreadgroup(db, "GROUP")?;
                    options.group = Some(group);
                    options.consumer = consumer;
                    index += 3;
                }
                _ if db.arg_matches(index, "noack") => {
                    require_xreadgroup(db, "NOACK")?;
                    options.no_ack = true;
                    index += 1;
                }
                [] => return Err(CommandError::SYNTAX),
                _ => {
                    options.parse_numeric_option(db, index)?;
                    index += 2;
                }
            }
        }

        // STREAMS is mandatory.
        Err(CommandError::SYNTAX)
    }

    /// Parses the option at `index`, whose value is the next argument.
    fn parse_numeric_option(&mut self, db: &Db<'_>, index: usize) -> Result<(), CommandError> {
        let value_index = index + 1;
        let has_limits = HAS_REPLY_LIMITS.is_in(db.release);

        if db.arg_matches(index, "block") {
            check_may_block(db)?;
            self.blocks = true;
            self.deadline = deadline_in_millis(db.arg(value_index), db.now)?;
        } else if db.arg_matches(index, "count") {
            self.count = parse_positive(db, value_index)?;
        } else if db.arg_matches(index, "maxcount") && has_limits {
            let invalid = CommandError::from_static("ERR MAXCOUNT must be a positive integer");
            self.max_count = Some(parse_positive(db, value_index)?.ok_or(invalid)?);
        } else if db.arg_matches(index, "maxsize") && has_limits {
            let invalid = CommandError::from_static("ERR MAXSIZE must be a positive integer");
            self.max_size = Some(parse_positive(db, value_index)?.ok_or(invalid)?);
        } else if db.arg_matches(index, "claim") && HAS_CLAIM.is_in(db.release) {
            require_xreadgroup(db, "CLAIM")?;
            self.claim_min_idle = Some(min_idle_time(db, value_index)?);
        } else {
            return Err(CommandError::SYNTAX);
        }
        Ok(())
    }

    fn group_consumer(&self) -> Option<GroupConsumer> {
        Some(GroupConsumer {
            group: self.group?.to_vec(),
            consumer: self.consumer.to_vec(),
            no_ack: self.no_ack,
            claim_min_idle: self.claim_min_idle,
        })
    }
}

/// Parses the command. Also returns true if it has the BLOCK option.
pub(super) fn parse(db: &mut Db<'_>) -> Result<(StreamReadRequest, bool), CommandError> {
    let (options, streams) = XreadOptions::parse(db)?;
    if !streams.len().is_multiple_of(2) {
        return Err(unbalanced_streams_error(db));
    }
    if db.name == "xreadgroup" && options.group.is_none() {
        return Err(CommandError::from_static("ERR Missing GROUP option for XREADGROUP"));
    }
    if let Some(max_count) = options.max_count
        && options.count.is_some_and(|count| count > max_count)
    {
        return Err(CommandError::from_static(
            "ERR MAXCOUNT must be greater than or equal to COUNT",
        ));
    }

    // STREAMS is followed by all the keys, and then by one ID for each key.
    let (keys, ids) = streams.split_at(streams.len() / 2);
    let mut after_ids = Vec::with_capacity(keys.len());
    for (key, id) in keys.iter().zip(ids) {
        after_ids.push(start(db, key, id, options.group)?);
    }

    let request = StreamReadRequest {
        deadline: options.deadline,
        keys: keys.to_vec(),
        after_ids,
        last_entry_streams: (0..ids.len()).filter(|&index| ids[index] == b"+").collect(),
        count: options.count.unwrap_or(usize::MAX),
        max_count: options.max_count.unwrap_or(usize::MAX),
        max_size: options.max_size,
        group: options.group_consumer().map(Box::new),
    };
    Ok((request, options.blocks))
}

fn check_may_block(db: &Db<'_>) -> Result<(), CommandError> {
    if db.server.is_in_script() && !SCRIPTS_MAY_BLOCK.is_in(db.release) {
        let name = text(db.arg(0));
        return Err(CommandError::err(format_args!(
            "{name} command is not allowed with BLOCK option from scripts"
        )));
    }
    Ok(())
}

/// Parses an integer, and returns it if it is positive.
fn parse_positive(db: &Db<'_>, index: usize) -> Result<Option<usize>, CommandError> {
    let number = db.integer_arg(index)?;
    Ok((number > 0).then(|| usize::try_from(number).unwrap_or(usize::MAX)))
}

fn min_idle_time(db: &Db<'_>, index: usize) -> Result<i64, CommandError> {
    match db.integer_arg(index) {
        Ok(idle @ 0..) => Ok(idle),
        Ok(_) => Err(CommandError::from_static("ERR min-idle-time must be a positive integer")),
        Err(_) => {
            Err(CommandError::from_static("ERR min-idle-time is not an integer or out of range"))
        }
    }
}

fn require_xreadgroup(db: &Db<'_>, option: &str) -> Result<(), CommandError> {
    if db.name != "xreadgroup" {
        return Err(CommandError::err(format_args!(
            "The {option} option is only supported by XREADGROUP. You called XREAD instead."
        )));
    }
    Ok(())
}

fn unbalanced_streams_error(db: &Db<'_>) -> CommandError {
    let (name, choices) = match db.name {
        _ if !UNBALANCED_ERROR_NAMES_COMMAND.is_in(db.release) => ("XREAD", "an ID or '$'"),
        "xreadgroup" => ("'xreadgroup'", "an ID or '>'"),
        _ if PLUS_IS_LAST_ENTRY.is_in(db.release) => ("'xread'", "an ID, '+', or '$'"),
        _ => ("'xread'", "an ID or '$'"),
    };
    CommandError::err(format_args!(
        "Unbalanced {name} list of streams: for each stream key {choices} must be specified."
    ))
}

/// Looks up a stream, and checks that it has the consumer group, if one is given.
pub(super) fn look_up<'d>(
    db: &'d mut Db<'_>,
    key: &[u8],
    group: Option<&[u8]>,
) -> Result<Option<&'d Stream>, CommandError> {
    let stream = read(db, key.into())?;
    let Some(group) = group else { return Ok(stream) };

    let has_group = stream.is_some_and(|stream| stream.groups.contains_key(group));
    if !has_group {
        return Err(CommandError::with_code(format_args!(
            "NOGROUP No such key '{}' or consumer group '{}' in XREADGROUP with GROUP option",
            text(key),
            text(group)
        )));
    }
    Ok(stream)
}

/// Parses the ID after which to read: an explicit ID, `$` (the stream's last ID), `+` (read its
/// last entry) or `>` (entries new to the group, represented as `StreamId::MAX`).
fn start(
    db: &mut Db<'_>,
    key: &[u8],
    word: &[u8],
    group: Option<&[u8]>,
) -> Result<StreamId, CommandError> {
    let release = db.release;
    let supports_plus = PLUS_IS_LAST_ENTRY.is_in(release) || PLUS_IS_LAST_ID.is_in(release);
    let last_id = look_up(db, key, group)?.map(|stream| stream.last_id);

    match word {
        // A release without `+` rejects it like any other invalid ID.
        b"+" if !supports_plus => parse_id(word),
        b"$" | b"+" if group.is_some() => Err(CommandError::err(format_args!(
            "The {0} ID is meaningless in the context of XREADGROUP: you want to read the history \
             of this consumer by specifying a proper ID, or use the > ID to get new messages. The \
             {0} ID would just return an empty result set.",
            text(word)
        ))),
        b"+" if last_id == Some(StreamId::default()) && !PLUS_ACCEPTS_NEW_STREAM.is_in(release) => {
            Err(CommandError::from_static("ERR the stream last element ID is 0-0"))
        }
        // The ID for `+` is a placeholder: `id_before_last_entry` resolves it when the stream is read.
        b"$" | b"+" => Ok(last_id.unwrap_or_default()),
        b">" if group.is_some() => Ok(StreamId::MAX),
        b">" => Err(CommandError::from_static(
            "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> \
             <consumer> option.",
        )),
        _ => parse_id(word),
    }
}

/// Returns the exclusive start ID that `+` stands for.
pub(super) fn id_before_last_entry(stream: &Stream, release: Release) -> StreamId {
    let latest = match stream.iter().next_back() {
        Some(entry) if !PLUS_IS_LAST_ID.is_in(release) => entry.id,
        _ => stream.last_id,
    };
    latest.previous().unwrap_or_default()
}

/// Finds the keys of XREAD or XREADGROUP, which are the first half of the arguments after STREAMS.
/// A command with an option that `release` lacks has no keys.
pub fn read_keys(args: &[Vec<u8>], release: Release) -> Option<Range<usize>> {
    let mut index = 1;
    while !is_keyword(args.get(index)?, "streams") {
        index += 1 + value_count(&args[index], release)?;
    }

    let first_key = index + 1;
    let remaining = args.len() - first_key;
    if !remaining.is_multiple_of(2) {
        return None;
    }
    Some(first_key..first_key + remaining / 2)
}

/// Returns the number of values that an option takes, or `None` if `release` lacks the option.
fn value_count(option: &[u8], release: Release) -> Option<usize> {
    if is_keyword(option, "noack") {
        return Some(0);
    }
    if is_keyword(option, "group") {
        return Some(2);
    }

    let is_reply_limit = is_keyword(option, "maxcount") || is_keyword(option, "maxsize");
    let takes_one_value = is_keyword(option, "block")
        || is_keyword(option, "count")
        || (is_keyword(option, "claim") && HAS_CLAIM.is_in(release))
        || (is_reply_limit && HAS_REPLY_LIMITS.is_in(release));
    takes_one_value.then_some(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;

    #[test]
    fn keys_are_found_after_the_options() {
        for (command, keys) in [
            ("XREAD COUNT 2 STREAMS a b 0 0", Some(4..6)),
            ("XREADGROUP GROUP streams streams NOACK STREAMS a >", Some(6..7)),
            ("XREAD STREAMS a b 0", None),
            ("XREAD MAXCOUNT 2 STREAMS a 0", None),
            ("XREAD COUNT", None),
        ] {
            assert_eq!(
                read_keys(&args(command.split(' ')), Release::Redis(6, 2, 3)),
                keys,
                "{command}"
            );
        }
    }
}
