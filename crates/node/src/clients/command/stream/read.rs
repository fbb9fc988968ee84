//! XREAD and XREADGROUP: reading what is new.

use crate::Node;
use crate::clients::client::{Block, GroupReader, Reading};
use crate::clients::command::error::{integer, text};
use crate::clients::command::propagate::{self, Transacting};
use crate::clients::command::stream::deliver::{GroupRead, tell};
use crate::clients::command::stream::{id, read, shown};
use crate::clients::command::wait::limit_in_millis;
use crate::clients::command::{CommandCall, CommandError, CommandOutcome};
use crate::effect::Ctx;
use sim_store::keys::keyspace::Value;
use sim_store::keys::stream::{Stream, StreamId};
use sim_store::resp::Reply;
use sim_store::rules::version::Release;
use sim_store::time::Millis;

/// What XREAD or XREADGROUP was asked.
struct StreamRead {
    blocks: bool,
    reading: Reading,
}

/// `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key …] id [id …]`
pub(crate) fn xread(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    let StreamRead { blocks, reading } = match question(call) {
        Ok(question) => question,
        Err(error) => return CommandOutcome::Reply(error.into()),
    };
    let mut found = Vec::new();
    for (at, key) in reading.keys.iter().enumerate() {
        if let Some(Value::Stream(stream)) = call.read(key) {
            found.extend(of_stream(stream, key, &reading, at));
        }
    }
    if !found.is_empty() {
        return CommandOutcome::Reply(Reply::Array(found));
    }
    // A transaction does not wait.
    if !blocks || call.in_exec {
        return CommandOutcome::Reply(Reply::NilArray);
    }
    CommandOutcome::Blocked(Block::Stream(reading))
}

/// `XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key …] id [id …]`
pub(crate) fn xreadgroup(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    let StreamRead { blocks, reading } = match question(call) {
        Ok(question) => question,
        Err(error) => return CommandOutcome::Reply(error.into()),
    };
    let (now, release) = (call.now(), call.release());
    if let Err(error) = reserve_deliveries(call, &reading) {
        return error.into();
    }
    let (mut found, mut all_told) = (Vec::new(), Vec::new());
    for (at, key) in reading.keys.iter().enumerate() {
        let Some(Value::Stream(stream)) = call.write(key) else { continue };
        let Some(question) = of_group(&reading, at, now, release) else { continue };
        let (items, told) = question.answer(stream);
        found.extend(items.map(|items| of_key(key, items)));
        if !told.is_empty() {
            call.node.clients.touch(key);
            call.also_changed(told.len());
            all_told.extend(told);
        }
    }
    tell(call, all_told);
    if !found.is_empty() {
        return CommandOutcome::Reply(Reply::Array(found));
    }
    if !blocks || call.in_exec {
        return CommandOutcome::Reply(Reply::NilArray);
    }
    CommandOutcome::Blocked(Block::Stream(reading))
}

fn question(call: &mut CommandCall<'_, '_>) -> Result<StreamRead, CommandError> {
    let is_group = call.spec.name == "xreadgroup";
    let (mut until, mut blocks, mut count, mut at) = (None, false, usize::MAX, 1);
    let mut group: Option<GroupReader> = None;
    let mut no_ack = false;
    let words = call.args.len();
    while at < words && !(call.is(at, "streams") && at + 1 < words) {
        if call.is(at, "block") && at + 1 < words {
            (until, blocks) = (limit_in_millis(call, at + 1)?, true);
        } else if call.is(at, "count") && at + 1 < words {
            let limit = usize::try_from(integer(call.word(at + 1))?).unwrap_or(0);
            count = if limit == 0 { usize::MAX } else { limit };
        } else if call.is(at, "group") && at + 2 < words {
            only_for_groups(is_group, "GROUP")?;
            let (name, consumer) = (call.word(at + 1).to_vec(), call.word(at + 2).to_vec());
            group = Some(GroupReader { group: name, consumer, no_ack: false });
            at += 1;
        } else if call.is(at, "noack") {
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
    let named = &call.args[at + 1..];
    if !named.len().is_multiple_of(2) {
        return Err(unbalanced(call));
    }
    if is_group && group.is_none() {
        return Err(CommandError::fixed("ERR Missing GROUP option for XREADGROUP"));
    }
    let group = group.map(|group| Box::new(GroupReader { no_ack, ..group }));
    let (keys, ids) = named.split_at(named.len() / 2);
    let mut after = Vec::new();
    for (key, text) in keys.iter().zip(ids) {
        after.push(start(call, key, text, group.as_deref())?);
    }
    Ok(StreamRead { blocks, reading: Reading { until, keys: keys.to_vec(), after, count, group } })
}

fn only_for_groups(is_group: bool, option: &str) -> Result<(), CommandError> {
    match is_group {
        true => Ok(()),
        false => Err(CommandError::err(format_args!(
            "The {option} option is only supported by XREADGROUP. You called XREAD instead."
        ))),
    }
}

fn unbalanced(call: &CommandCall<'_, '_>) -> CommandError {
    let (name, what) = match call.spec.name {
        _ if call.release().is_before_7_2() => ("XREAD", "an ID or '$'"),
        "xreadgroup" => ("'xreadgroup'", "an ID or '>'"),
        _ if has_last_item(call.release()) => ("'xread'", "an ID, '+', or '$'"),
        _ => ("'xread'", "an ID or '$'"),
    };
    CommandError::err(format_args!(
        "Unbalanced {name} list of streams: for each stream key {what} must be specified."
    ))
}

/// Whether Redis takes `+` for the last item.
fn has_last_item(release: Release) -> bool {
    matches!(release, Release::Redis(7, 4.., _) | Release::Redis(8.., ..))
}

/// The id behind which a reader begins; the greatest of all stands for what no reader of its group has.
fn start(
    call: &mut CommandCall<'_, '_>,
    key: &[u8],
    word: &[u8],
    group: Option<&GroupReader>,
) -> Result<StreamId, CommandError> {
    let release = call.release();
    let stream = read(call, key.into())?;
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
        // Valkey means the last id, also if its item is gone.
        (b"+", None) if matches!(release, Release::Valkey(..)) => {
            Ok(last.previous().unwrap_or_default())
        }
        (b"+", None) if has_last_item(release) => {
            let last = stream.and_then(|stream| stream.iter().next_back());
            Ok(last.and_then(|item| item.id.previous()).unwrap_or_default())
        }
        _ => id(word, 0),
    }
}

/// What a client that waits for a key does not know yet.
pub(crate) fn news(
    node: &mut Node,
    key: &[u8],
    reading: &Reading,
    ctx: &mut Ctx<'_>,
) -> Option<Reply> {
    let at = reading.keys.iter().position(|other| other == key)?;
    let release = node.config.version.release();
    let Some(GroupReader { group, .. }) = reading.group.as_deref() else {
        let Value::Stream(stream) = &node.keys.get(key)?.value else { return None };
        return Some(Reply::Array(vec![of_stream(stream, key, reading, at)?]));
    };
    let Value::Stream(stream) = node.keys.value_mut(key)? else { return None };
    if !stream.groups.contains_key(group) {
        return Some(Reply::Error(
            "NOGROUP the consumer group this client was blocked on no longer exists".to_owned(),
        ));
    }
    let (items, told) = of_group(reading, at, ctx.now.millis(), release)?.answer(stream);
    let reply = of_key(key, items?);
    node.clients.touch(key);
    let is_transaction = told.len() > 1 && !release.is_before_7();
    let outer = is_transaction.then(|| propagate::begin(node));
    told.into_iter().for_each(|words| node.propagate(ctx, words));
    if outer == Some(Transacting::No) {
        propagate::end(node, ctx);
    }
    Some(Reply::Array(vec![reply]))
}

fn of_stream(stream: &Stream, key: &[u8], reading: &Reading, at: usize) -> Option<Reply> {
    let from = reading.after[at].next()?;
    let items: Vec<Reply> =
        stream.range(from, StreamId::MAX).take(reading.count).map(shown).collect();
    (!items.is_empty()).then(|| of_key(key, items))
}

/// What a client of a group asks of one of its streams.
fn of_group<'r>(
    reading: &'r Reading,
    at: usize,
    now: Millis,
    release: Release,
) -> Option<GroupRead<'r>> {
    let reader = reading.group.as_deref()?;
    let (key, after) = (reading.keys[at].as_slice(), reading.after[at]);
    Some(GroupRead { key, reader, after, count: reading.count, now, release })
}

fn of_key(key: &[u8], items: Vec<Reply>) -> Reply {
    Reply::Array(vec![Reply::bulk(key), Reply::Array(items)])
}

/// Reserves memory for the new entries that an XREADGROUP delivers.
fn reserve_deliveries(
    call: &mut CommandCall<'_, '_>,
    reading: &Reading,
) -> Result<(), CommandError> {
    let Some(reader) = reading.group.as_deref() else { return Ok(()) };
    for (key, _) in reading.keys.iter().zip(&reading.after).filter(|(_, id)| **id == StreamId::MAX)
    {
        let value = call.node.keys.get(key).map(|entry| &entry.value);
        let Some(Value::Stream(stream)) = value else { continue };
        let Some(group) = stream.groups.get(&reader.group) else { continue };
        let entries = stream.items_behind(group.last_id).take(reading.count).count();
        if entries > 0 {
            call.reserve_claims(entries, [key, &reader.group, &reader.consumer])?;
        }
    }
    Ok(())
}
