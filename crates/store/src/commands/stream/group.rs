//! XGROUP and XACK, which manage consumer groups.

use crate::commands::error::{CommandResult, text};
use crate::commands::stream::{id, read, write, write_or_create};
use crate::commands::{CommandError, Db};
use crate::keys::keyspace::Key;
use crate::keys::stream::StreamId;
use crate::keys::stream_group::StreamGroup;
use crate::resp3::Reply;
use crate::rules::Since;

const HAS_ENTRIESREAD: Since = Since::redis(7, 0);
/// Since Redis 7.0, deleting a missing consumer does not count as a write.
const SKIPS_MISSING_CONSUMER: Since = Since::redis(7, 0);

/// Returns the NOGROUP error for a missing consumer group.
pub(super) fn no_group(group: &[u8], key: &[u8]) -> CommandError {
    CommandError::coded(format_args!(
        "NOGROUP No such consumer group '{}' for key name '{}'",
        text(group),
        text(key)
    ))
}

/// Returns the NOGROUP error used by commands that do not distinguish a missing key from a missing
/// group.
pub(super) fn no_key_or_group(group: &[u8], key: &[u8]) -> CommandError {
    CommandError::coded(format_args!(
        "NOGROUP No such key '{}' or consumer group '{}'",
        text(key),
        text(group)
    ))
}

pub(super) fn group_mut<'c>(
    db: &'c mut Db<'_>,
    key: Key<'_>,
    group: &[u8],
) -> Result<Option<&'c mut StreamGroup>, CommandError> {
    Ok(write(db, key)?.and_then(|stream| stream.groups.get_mut(group)))
}

/// Implements `XGROUP CREATE|SETID|DESTROY|CREATECONSUMER|DELCONSUMER key group [option …]`.
pub fn xgroup(db: &mut Db<'_>) -> CommandResult {
    let words = db.args.len();
    if words == 2 && db.is(1, "help") {
        return Ok(db.server.help());
    }
    let is_later = HAS_ENTRIESREAD.is_in(db.release);
    let name = text(db.arg(1)).to_ascii_lowercase();
    let takes = match name.as_str() {
        "create" => 5..=if is_later { 8 } else { 6 },
        "setid" => 5..=if is_later { 7 } else { 5 },
        "createconsumer" | "delconsumer" => 5..=5,
        "destroy" => 4..=4,
        _ => return Err(db.server.unknown_subcommand()),
    };
    if !takes.contains(&words) {
        return Err(db.server.unknown_subcommand());
    }
    let (key, group) = (db.key(2), db.arg(3));
    let options = GroupOptions::parse(db, &name)?;
    let stream = write(db, key)?;
    if stream.is_none() && !options.makes_stream {
        return Err(CommandError::fixed(
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want \
             to use the MKSTREAM option to create an empty stream automatically.",
        ));
    }
    let has_group = stream.is_some_and(|stream| stream.groups.contains_key(group));
    match name.as_str() {
        "create" => return create(db, &options),
        "destroy" => return destroy(db),
        _ if !has_group => return Err(no_group(group, key.bytes)),
        "setid" => {}
        "createconsumer" => return create_consumer(db),
        _ => return delete_consumer(db),
    }
    let last_id = start(db, key)?;
    if let Some(group) = group_mut(db, key, group)? {
        (group.last_id, group.read) = (last_id, options.read);
    }
    db.touched(&key);
    Ok(Reply::ok())
}

#[derive(Debug, Default)]
struct GroupOptions {
    makes_stream: bool,
    /// The ENTRIESREAD option.
    read: Option<u64>,
}

impl GroupOptions {
    fn parse(db: &Db<'_>, name: &str) -> Result<GroupOptions, CommandError> {
        let (mut options, mut at) = (GroupOptions::default(), 5);
        while at < db.args.len() {
            if name == "create" && db.is(at, "mkstream") {
                options.makes_stream = true;
            } else if db.is(at, "entriesread") && at + 1 < db.args.len() {
                at += 1;
                let read = db.integer(at)?;
                if read < -1 {
                    return Err(CommandError::fixed(
                        "ERR value for ENTRIESREAD must be positive or -1",
                    ));
                }
                options.read = u64::try_from(read).ok();
            } else {
                return Err(db.server.subcommand_syntax_error());
            }
            at += 1;
        }
        Ok(options)
    }
}

/// Parses the group's starting ID, where `$` means the stream's last ID.
fn start(db: &mut Db<'_>, key: Key<'_>) -> Result<StreamId, CommandError> {
    match db.arg(4) {
        b"$" => Ok(read(db, key)?.map_or(StreamId::default(), |stream| stream.last_id)),
        word => id(word, 0),
    }
}

fn create(db: &mut Db<'_>, options: &GroupOptions) -> CommandResult {
    let (key, name) = (db.key(2), db.arg(3));
    let last_id = start(db, key)?;
    let stream = write_or_create(db, key)?;
    if stream.groups.contains_key(name) {
        return Err(CommandError::fixed("BUSYGROUP Consumer Group name already exists"));
    }
    let group = StreamGroup { last_id, read: options.read, ..StreamGroup::default() };
    stream.groups.insert(name.to_vec(), group);
    db.touched(&key);
    Ok(Reply::ok())
}

fn destroy(db: &mut Db<'_>) -> CommandResult {
    let (key, group) = (db.key(2), db.arg(3));
    let destroyed = write(db, key)?.and_then(|stream| stream.groups.remove(group)).is_some();
    db.changed(&key, usize::from(destroyed));
    Ok(Reply::Int(i64::from(destroyed)))
}

fn create_consumer(db: &mut Db<'_>) -> CommandResult {
    let (key, group, name, now) = (db.key(2), db.arg(3), db.arg(4), db.now);
    let is_new = group_mut(db, key, group)?.is_some_and(|group| {
        !group.consumers.contains_key(name) && group.touch_consumer(name, now)
    });
    db.changed(&key, usize::from(is_new));
    Ok(Reply::Int(i64::from(is_new)))
}

fn delete_consumer(db: &mut Db<'_>) -> CommandResult {
    let (key, group, name) = (db.key(2), db.arg(3), db.arg(4));
    let pending = group_mut(db, key, group)?.and_then(|group| group.delete_consumer(name));
    let counts = pending.is_some() || !SKIPS_MISSING_CONSUMER.is_in(db.release);
    db.changed(&key, usize::from(counts));
    Ok(Reply::Int(pending.unwrap_or(0) as i64))
}

/// Implements `XACK key group id [id …]`.
pub fn xack(db: &mut Db<'_>) -> CommandResult {
    let (key, name, words) = (db.key(1), db.arg(2), &db.args[3..]);
    if group_mut(db, key, name)?.is_none() {
        return Ok(Reply::Int(0));
    }
    let ids = words.iter().map(|word| id(word, 0)).collect::<Result<Vec<_>, _>>()?;
    let done = group_mut(db, key, name)?
        .map_or(0, |group| ids.iter().filter(|id| group.acknowledge(**id)).count());
    db.changed(&key, done);
    Ok(Reply::Int(done as i64))
}
