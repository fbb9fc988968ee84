//! XGROUP and XACK, which manage consumer groups.

use crate::commands::error::{CommandResult, text};
use crate::commands::stream::{LIMITS_ENTRIES_READ, id, ids, open_or_create, write};
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::keyspace::Key;
use crate::keys::stream::StreamId;
use crate::keys::stream_group::StreamGroup;
use crate::resp3::Reply;
use crate::rules::Since;

const HAS_ENTRIESREAD: Since = Since::redis(7, 0);
/// Since Redis 7.0, deleting a missing consumer does not count as a write.
const SKIPS_MISSING_CONSUMER: Since = Since::redis(7, 0);
/// Since Redis 7.0, reads and claims also report the consumers that they create.
const REPORTS_IMPLICIT_CONSUMERS: Since = Since::redis(7, 0);

/// Reports that a read or a claim has created a consumer.
pub(super) fn report_new_consumer(db: &mut Db<'_>, key: &[u8]) {
    if REPORTS_IMPLICIT_CONSUMERS.is_in(db.release) {
        db.notify(EventClass::STREAM, "xgroup-createconsumer", key);
    }
}

/// Records a change to a consumer group. This is not a modification of the key for WATCH or for
/// client-side caching.
fn record(db: &mut Db<'_>, key: &[u8], event: &str) {
    db.server.count_changes(1);
    db.notify(EventClass::STREAM, event, key);
}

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
    let is_valid = match name.as_str() {
        "create" => words == 5 || words == 6 || is_later && words > 6,
        "setid" => words == 5 || is_later && words > 5,
        "createconsumer" | "delconsumer" => words == 5,
        "destroy" => words == 4,
        _ => false,
    };
    // Redis 6.2 looks up the key and the group before it rejects the subcommand.
    if !is_valid && (is_later || words < 4) {
        return Err(db.server.unknown_subcommand());
    }
    let (key, group) = (db.key(2), db.arg(3));
    let mut options =
        if is_valid { GroupOptions::parse(db, &name)? } else { GroupOptions::default() };
    let limits_read = LIMITS_ENTRIES_READ.is_in(db.release);
    let stream = write(db, key)?;
    if limits_read {
        let added = stream.as_ref().map_or(0, |stream| stream.added);
        options.read = options.read.map(|read| read.min(added));
    }
    if stream.is_none() && !options.makes_stream {
        return Err(CommandError::fixed(
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want \
             to use the MKSTREAM option to create an empty stream automatically.",
        ));
    }
    let has_group = stream.is_some_and(|stream| stream.groups.contains_key(group));
    match name.as_str() {
        "setid" | "createconsumer" | "delconsumer" if !has_group => {
            return Err(no_group(group, key.bytes));
        }
        _ if !is_valid => return Err(db.server.unknown_subcommand()),
        "create" if words > 8 => return Err(db.server.subcommand_syntax_error()),
        "create" => return create(db, &options),
        "destroy" => return destroy(db),
        "setid" if words > 7 => return Err(db.server.subcommand_syntax_error()),
        "setid" => {}
        "createconsumer" => return create_consumer(db),
        _ => return delete_consumer(db),
    }
    let last_id = match db.arg(4) {
        b"-" => StreamId::default(),
        b"+" => StreamId::MAX,
        _ => start(db, key)?,
    };
    if let Some(group) = group_mut(db, key, group)? {
        (group.last_id, group.read) = (last_id, options.read);
    }
    record(db, &key, "xgroup-setid");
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
        b"$" => Ok(write(db, key)?.map_or(StreamId::default(), |stream| stream.last_id)),
        word => id(word, 0),
    }
}

fn create(db: &mut Db<'_>, options: &GroupOptions) -> CommandResult {
    let (key, name) = (db.key(2), db.arg(3));
    let last_id = start(db, key)?;
    if !db.exists(key) {
        db.touch(&key);
    }
    let stream = open_or_create(db, key)?;
    if stream.groups.contains_key(name) {
        return Err(CommandError::fixed("BUSYGROUP Consumer Group name already exists"));
    }
    let group = StreamGroup { last_id, read: options.read, ..StreamGroup::default() };
    stream.groups.insert(name.to_vec(), group);
    record(db, &key, "xgroup-create");
    Ok(Reply::ok())
}

fn destroy(db: &mut Db<'_>) -> CommandResult {
    let (key, group) = (db.key(2), db.arg(3));
    let destroyed = write(db, key)?.and_then(|stream| stream.groups.remove(group)).is_some();
    if destroyed {
        record(db, &key, "xgroup-destroy");
        db.server.signal_ready(&key);
    }
    Ok(Reply::Int(i64::from(destroyed)))
}

fn create_consumer(db: &mut Db<'_>) -> CommandResult {
    let (key, group, name, now) = (db.key(2), db.arg(3), db.arg(4), db.now);
    let is_new = group_mut(db, key, group)?.is_some_and(|group| {
        !group.consumers.contains_key(name) && group.touch_consumer(name, now)
    });
    if is_new {
        record(db, &key, "xgroup-createconsumer");
    }
    Ok(Reply::Int(i64::from(is_new)))
}

fn delete_consumer(db: &mut Db<'_>) -> CommandResult {
    let (key, group, name) = (db.key(2), db.arg(3), db.arg(4));
    let pending = group_mut(db, key, group)?.and_then(|group| group.delete_consumer(name));
    if pending.is_some() || !SKIPS_MISSING_CONSUMER.is_in(db.release) {
        record(db, &key, "xgroup-delconsumer");
    }
    Ok(Reply::Int(pending.unwrap_or(0) as i64))
}

/// Implements `XACK key group id [id …]`.
pub fn xack(db: &mut Db<'_>) -> CommandResult {
    let (key, name, words) = (db.key(1), db.arg(2), &db.args[3..]);
    super::read(db, key)?;
    let Some(group) = group_mut(db, key, name)? else { return Ok(Reply::Int(0)) };
    let done = ids(words)?.into_iter().filter(|id| group.acknowledge(*id)).count();
    db.server.count_changes(done);
    Ok(Reply::Int(done as i64))
}
