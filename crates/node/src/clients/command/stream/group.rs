//! XGROUP and XACK: groups of readers.

use crate::clients::command::error::{CommandResult, text};
use crate::clients::command::stream::{changed, id, read, write};
use crate::clients::command::{CommandCall, CommandError, help};
use sim_store::keys::keyspace::{Key, Value};
use sim_store::keys::stream::{Stream, StreamId};
use sim_store::keys::stream_group::StreamGroup;
use sim_store::resp::Reply;

/// There is no group of this name.
pub(super) fn no_group(group: &[u8], key: &[u8]) -> CommandError {
    CommandError::coded(format_args!(
        "NOGROUP No such consumer group '{}' for key name '{}'",
        text(group),
        text(key)
    ))
}

/// There is no such key, or no group of this name. Some commands do not say which.
pub(super) fn no_key_or_group(group: &[u8], key: &[u8]) -> CommandError {
    CommandError::coded(format_args!(
        "NOGROUP No such key '{}' or consumer group '{}'",
        text(key),
        text(group)
    ))
}

/// A group, to be changed.
pub(super) fn group_mut<'c>(
    call: &'c mut CommandCall<'_, '_>,
    key: Key<'_>,
    group: &[u8],
) -> Result<Option<&'c mut StreamGroup>, CommandError> {
    Ok(write(call, key)?.and_then(|stream| stream.groups.get_mut(group)))
}

/// `XGROUP CREATE|SETID|DESTROY|CREATECONSUMER|DELCONSUMER key group [option …]`
pub(crate) fn xgroup(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let words = call.args.len();
    if words == 2 && call.is(1, "help") {
        return Ok(help::xgroup(call.release()));
    }
    let is_later = !call.release().is_before_7();
    let name = text(call.word(1)).to_ascii_lowercase();
    let takes = match name.as_str() {
        "create" => 5..=if is_later { 8 } else { 6 },
        "setid" => 5..=if is_later { 7 } else { 5 },
        "createconsumer" | "delconsumer" => 5..=5,
        "destroy" => 4..=4,
        _ => return Err(call.unknown_subcommand()),
    };
    if !takes.contains(&words) {
        return Err(call.unknown_subcommand());
    }
    let (key, group) = (call.key(2), call.word(3));
    let options = GroupOptions::parse(call, &name)?;
    let stream = write(call, key)?;
    if stream.is_none() && !options.makes_stream {
        return Err(CommandError::fixed(
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want \
             to use the MKSTREAM option to create an empty stream automatically.",
        ));
    }
    let has_group = stream.is_some_and(|stream| stream.groups.contains_key(group));
    match name.as_str() {
        "create" => return create(call, &options),
        "destroy" => return destroy(call),
        _ if !has_group => return Err(no_group(group, key.bytes)),
        "setid" => {}
        "createconsumer" => return create_consumer(call),
        _ => return delete_consumer(call),
    }
    let last_id = start(call, key)?;
    if let Some(group) = group_mut(call, key, group)? {
        (group.last_id, group.read) = (last_id, options.read);
    }
    call.touched(&key);
    Ok(Reply::ok())
}

/// The options of XGROUP CREATE and SETID.
#[derive(Debug, Default)]
struct GroupOptions {
    /// MKSTREAM
    makes_stream: bool,
    /// ENTRIESREAD
    read: Option<u64>,
}

impl GroupOptions {
    fn parse(call: &CommandCall<'_, '_>, name: &str) -> Result<GroupOptions, CommandError> {
        let (mut options, mut at) = (GroupOptions::default(), 5);
        while at < call.args.len() {
            if name == "create" && call.is(at, "mkstream") {
                options.makes_stream = true;
            } else if call.is(at, "entriesread") && at + 1 < call.args.len() {
                at += 1;
                let read = call.integer(at)?;
                if read < -1 {
                    return Err(CommandError::fixed(
                        "ERR value for ENTRIESREAD must be positive or -1",
                    ));
                }
                options.read = u64::try_from(read).ok();
            } else {
                return Err(call.wrong_words());
            }
            at += 1;
        }
        Ok(options)
    }
}

/// The id behind which a group begins to read.
fn start(call: &mut CommandCall<'_, '_>, key: Key<'_>) -> Result<StreamId, CommandError> {
    match call.word(4) {
        b"$" => Ok(read(call, key)?.map_or(StreamId::default(), |stream| stream.last_id)),
        word => id(word, 0),
    }
}

fn create(call: &mut CommandCall<'_, '_>, options: &GroupOptions) -> CommandResult {
    let (key, name) = (call.key(2), call.word(3));
    let last_id = start(call, key)?;
    if write(call, key)?.is_none() {
        call.node.keys.insert(key, Value::Stream(Stream::default()));
    }
    let stream = write(call, key)?.ok_or(CommandError::NO_SUCH_KEY)?;
    if stream.groups.contains_key(name) {
        return Err(CommandError::fixed("BUSYGROUP Consumer Group name already exists"));
    }
    let group = StreamGroup { last_id, read: options.read, ..StreamGroup::default() };
    stream.groups.insert(name.to_vec(), group);
    call.touched(&key);
    Ok(Reply::ok())
}

fn destroy(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, group) = (call.key(2), call.word(3));
    let destroyed = write(call, key)?.and_then(|stream| stream.groups.remove(group)).is_some();
    changed(call, key, usize::from(destroyed));
    Ok(Reply::Int(i64::from(destroyed)))
}

fn create_consumer(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, group, name, now) = (call.key(2), call.word(3), call.word(4), call.now());
    let is_new = group_mut(call, key, group)?
        .is_some_and(|group| !group.consumers.contains_key(name) && group.see(name, now));
    changed(call, key, usize::from(is_new));
    Ok(Reply::Int(i64::from(is_new)))
}

fn delete_consumer(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, group, name) = (call.key(2), call.word(3), call.word(4));
    let pending = group_mut(call, key, group)?.and_then(|group| group.delete_consumer(name));
    let counts = pending.is_some() || call.release().is_before_7();
    changed(call, key, usize::from(counts));
    Ok(Reply::Int(pending.unwrap_or(0) as i64))
}

/// `XACK key group id [id …]`
pub(crate) fn xack(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (key, name, words) = (call.key(1), call.word(2), &call.args[3..]);
    if group_mut(call, key, name)?.is_none() {
        return Ok(Reply::Int(0));
    }
    let ids = words.iter().map(|word| id(word, 0)).collect::<Result<Vec<_>, _>>()?;
    let done = group_mut(call, key, name)?
        .map_or(0, |group| ids.iter().filter(|id| group.acknowledge(**id)).count());
    changed(call, key, done);
    Ok(Reply::Int(done as i64))
}
