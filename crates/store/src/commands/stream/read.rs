//! XREAD and XREADGROUP.

use crate::commands::blocking::{
    BlockingOutcome, BlockingResult, GroupReader, KeyWait, StreamReadRequest, deadline_in_millis,
};
use crate::commands::error::{integer, text};
use crate::commands::stream::deliver::{GroupRead, propagate_all};
use crate::commands::stream::{entry_reply, id, read};
use crate::commands::{CommandError, Db};
use crate::keys::keyspace::Value;
use crate::keys::stream::{Stream, StreamId};
use crate::resp3::Reply;
use crate::rules::Since;
use crate::rules::version::Release;
use crate::time::Millis;

const UNBALANCED_ERROR_NAMES_COMMAND: Since = Since::redis(7, 2);
const PLUS_IS_LAST_ENTRY: Since = Since::redis(7, 4);
/// In Valkey, `+` refers to the stream's last ID, even if the entry with that ID has been deleted.
const PLUS_IS_LAST_ID: Since = Since::VALKEY;

/// The parsed arguments of XREAD or XREADGROUP.
struct StreamRead {
    blocks: bool,
    reading: StreamReadRequest,
}

/// Implements `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key …] id [id …]`.
pub fn xread(db: &mut Db<'_>) -> BlockingResult {
    let StreamRead { blocks, reading } = parse_args(db)?;
    let mut found = Vec::new();
    for (at, key) in reading.keys.iter().enumerate() {
        if let Some(Value::Stream(stream)) = db.read(key) {
            found.extend(of_stream(stream, key, &reading, at));
        }
    }
    Ok(reply_or_block(db, found, blocks.then_some(reading)))
}

/// Implements XREADGROUP.
pub fn xreadgroup(db: &mut Db<'_>) -> BlockingResult {
    let StreamRead { blocks, reading } = parse_args(db)?;
    let (now, release) = (db.now, db.release);
    reserve_deliveries(db, &reading)?;
    let (mut found, mut all_propagated) = (Vec::new(), Vec::new());
    for (at, key) in reading.keys.iter().enumerate() {
        let Some(Value::Stream(stream)) = db.write(key) else { continue };
        let Some(group_read) = of_group(&reading, at, now, release) else { continue };
        let (items, propagated) = group_read.execute(stream);
        found.extend(items.map(|items| of_key(key, items)));
        if !propagated.is_empty() {
            db.server.touch(key, propagated.len());
            all_propagated.extend(propagated);
        }
    }
    propagate_all(db, all_propagated);
    Ok(reply_or_block(db, found, blocks.then_some(reading)))
}

fn parse_args(db: &mut Db<'_>) -> Result<StreamRead, CommandError> {
    let is_group = db.name == "xreadgroup";
    let (mut until, mut blocks, mut count, mut at) = (None, false, usize::MAX, 1);
    let mut group: Option<GroupReader> = None;
    let mut no_ack = false;
    let words = db.args.len();
    while at < words && !(db.is(at, "streams") && at + 1 < words) {
        if db.is(at, "block") && at + 1 < words {
            (until, blocks) = (deadline_in_millis(db.arg(at + 1), db.now)?, true);
        } else if db.is(at, "count") && at + 1 < words {
            let limit = usize::try_from(integer(db.arg(at + 1))?).unwrap_or(0);
            count = if limit == 0 { usize::MAX } else { limit };
        } else if db.is(at, "group") && at + 2 < words {
            only_for_groups(is_group, "GROUP")?;
            let (name, consumer) = (db.arg(at + 1).to_vec(), db.arg(at + 2).to_vec());
            group = Some(GroupReader { group: name, consumer, no_ack: false });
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
    if at >= words {
        return Err(CommandError::SYNTAX);
    }
    let named = &db.args[at + 1..];
    if !named.len().is_multiple_of(2) {
        return Err(unbalanced(db));
    }
    if is_group && group.is_none() {
        return Err(CommandError::fixed("ERR Missing GROUP option for XREADGROUP"));
    }
    let group = group.map(|group| Box::new(GroupReader { no_ack, ..group }));
    let (keys, ids) = named.split_at(named.len() / 2);
    let mut after = Vec::new();
    for (key, text) in keys.iter().zip(ids) {
        after.push(start(db, key, text, group.as_deref())?);
    }
    Ok(StreamRead {
        blocks,
        reading: StreamReadRequest { until, keys: keys.to_vec(), after, count, group },
    })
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

/// Parses the exclusive start ID. `>` is represented as `StreamId::MAX`.
fn start(
    db: &mut Db<'_>,
    key: &[u8],
    word: &[u8],
    group: Option<&GroupReader>,
) -> Result<StreamId, CommandError> {
    let release = db.release;
    let stream = read(db, key.into())?;
    let last = stream.map_or(StreamId::default(), |stream| stream.last_id);
    if let Some(GroupReader { group, .. }) = group
        && !stream.is_some_and(|stream| stream.groups.contains_key(group))
    {
        return Err(CommandError::coded(format_args!(
            "NOGROUP No such key '{}' or consumer group '{}' in XREADGROUP with GROUP option",
            text(key),
            text(group)
        )));
    }
    match (word, group) {
        (b"$", Some(_)) => Err(CommandError::fixed(
            "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history \
             of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ \
             ID would just return an empty result set.",
        )),
        (b"$", None) => Ok(last),
        (b">", Some(_)) => Ok(StreamId::MAX),
        (b">", None) => Err(CommandError::fixed(
            "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> \
             <consumer> option.",
        )),
        (b"+", None) if PLUS_IS_LAST_ID.is_in(release) => Ok(last.previous().unwrap_or_default()),
        (b"+", None) if PLUS_IS_LAST_ENTRY.is_in(release) => {
            let last = stream.and_then(|stream| stream.iter().next_back());
            Ok(last.and_then(|item| item.id.previous()).unwrap_or_default())
        }
        _ => id(word, 0),
    }
}

/// Serves a blocked client from the stream at `key`. Returns `None` if the client has to keep waiting.
pub fn serve(db: &mut Db<'_>, key: &[u8], reading: &StreamReadRequest) -> Option<Reply> {
    let at = reading.keys.iter().position(|other| other == key)?;
    let (now, release) = (db.now, db.release);
    let Some(GroupReader { group, .. }) = reading.group.as_deref() else {
        let Value::Stream(stream) = &db.keys().get(key)?.value else { return None };
        return Some(Reply::PairedMap(of_stream(stream, key, reading, at)?.into()));
    };
    let Value::Stream(stream) = db.keys_mut().value_mut(key)? else { return None };
    if !stream.groups.contains_key(group) {
        return Some(Reply::Error(
            "NOGROUP the consumer group this client was blocked on no longer exists".to_owned(),
        ));
    }
    let (items, propagated) = of_group(reading, at, now, release)?.execute(stream);
    let reply = of_key(key, items?);
    db.touch(key);
    propagate_all(db, propagated);
    Some(Reply::PairedMap(reply.into()))
}

fn of_stream(
    stream: &Stream,
    key: &[u8],
    reading: &StreamReadRequest,
    at: usize,
) -> Option<[Reply; 2]> {
    let from = reading.after[at].next()?;
    let items: Vec<Reply> =
        stream.range(from, StreamId::MAX).take(reading.count).map(entry_reply).collect();
    (!items.is_empty()).then(|| of_key(key, items))
}

/// Builds the `GroupRead` for the stream at index `at`.
fn of_group<'r>(
    reading: &'r StreamReadRequest,
    at: usize,
    now: Millis,
    release: Release,
) -> Option<GroupRead<'r>> {
    let reader = reading.group.as_deref()?;
    let (key, after) = (reading.keys[at].as_slice(), reading.after[at]);
    Some(GroupRead { key, reader, after, count: reading.count, now, release })
}

fn of_key(key: &[u8], items: Vec<Reply>) -> [Reply; 2] {
    [Reply::bulk(key), Reply::Array(items)]
}

/// Reserves memory for the new entries that XREADGROUP will deliver.
fn reserve_deliveries(db: &mut Db<'_>, reading: &StreamReadRequest) -> Result<(), CommandError> {
    let Some(reader) = reading.group.as_deref() else { return Ok(()) };
    for (key, _) in reading.keys.iter().zip(&reading.after).filter(|(_, id)| **id == StreamId::MAX)
    {
        let value = db.keys().get(key).map(|entry| &entry.value);
        let Some(Value::Stream(stream)) = value else { continue };
        let Some(group) = stream.groups.get(&reader.group) else { continue };
        let entries = stream.entries_after(group.last_id).take(reading.count).count();
        if entries > 0 {
            db.reserve_claims(entries, [key, &reader.group, &reader.consumer])?;
        }
    }
    Ok(())
}

/// Replies with the entries that were found. If there are no entries and the command has the BLOCK
/// option, blocks the client instead.
fn reply_or_block(
    db: &Db<'_>,
    found: Vec<[Reply; 2]>,
    wait: Option<StreamReadRequest>,
) -> BlockingOutcome {
    match wait {
        _ if !found.is_empty() => BlockingOutcome::Done(Reply::PairedMap(found.into_flattened())),
        Some(reading) => db.block(KeyWait::Stream(reading), Reply::NilArray),
        None => BlockingOutcome::Done(Reply::NilArray),
    }
}
