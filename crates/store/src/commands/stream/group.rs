//! XGROUP and XACK, which manage consumer groups.

use crate::commands::error::{CommandResult, text};
use crate::commands::stream::{LIMITS_ENTRIES_READ, ids, open_or_create, parse_id, write};
use crate::commands::{CommandError, Db, EventClass};
use crate::keys::keyspace::Key;
use crate::keys::stream::{Stream, StreamId};
use crate::keys::stream_group::StreamGroup;
use sim_core::Since;
use sim_core::resp3::Reply;

const HAS_ENTRIESREAD: Since = Since::redis(7, 0);
/// Since Redis 7.0, deleting a missing consumer does not count as a write.
const SKIPS_MISSING_CONSUMER: Since = Since::redis(7, 0);
/// Since Redis 7.0, reads and claims also report the consumers that they create.
const REPORTS_IMPLICIT_CONSUMERS: Since = Since::redis(7, 0);

/// The length of `XGROUP CREATE key group id MKSTREAM ENTRIESREAD count`.
const CREATE_MAX_ARGS: usize = 8;
/// The length of `XGROUP SETID key group id ENTRIESREAD count`.
const SETID_MAX_ARGS: usize = 7;

/// Reports that a read or a claim has created a consumer.
pub(super) fn report_new_consumer(db: &mut Db<'_>, key: &[u8]) {
    if REPORTS_IMPLICIT_CONSUMERS.is_in(db.release) {
        db.notify(EventClass::STREAM, "xgroup-createconsumer", key);
    }
}

/// Records a change to a consumer group. This is not a modification of the key for WATCH or for
/// client-side caching.
fn record_group_change(db: &mut Db<'_>, key: &[u8], event: &str) {
    db.server.count_changes(1);
    db.notify(EventClass::STREAM, event, key);
}

/// Returns the NOGROUP error for a missing consumer group.
pub(super) fn no_group_error(group: &[u8], key: &[u8]) -> CommandError {
    CommandError::with_code(format_args!(
        "NOGROUP No such consumer group '{}' for key name '{}'",
        text(group),
        text(key)
    ))
}

/// Returns the NOGROUP error used by commands that do not distinguish a missing key from a missing
/// group.
pub(super) fn no_key_or_group_error(group: &[u8], key: &[u8]) -> CommandError {
    CommandError::with_code(format_args!(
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
    let arg_count = db.args.len();
    if arg_count == 2 && db.arg_matches(1, "help") {
        return Ok(db.server.help());
    }

    let subcommand = text(db.arg(1)).to_ascii_lowercase();
    if !is_valid_subcommand(db, &subcommand) {
        // Redis 6.2 looks up the key and the group before it rejects the subcommand.
        if arg_count >= 4 && !HAS_ENTRIESREAD.is_in(db.release) {
            look_up_stream(db, &subcommand, &GroupOptions::default())?;
        }
        return Err(db.server.unknown_subcommand());
    }

    let mut options = GroupOptions::parse(db, &subcommand)?;
    let stream = look_up_stream(db, &subcommand, &options)?;
    let entries_added = stream.map_or(0, |stream| stream.entries_added);
    // Newer releases cap ENTRIESREAD at the number of entries ever added to the stream.
    if LIMITS_ENTRIES_READ.is_in(db.release) {
        options.entries_read = options.entries_read.map(|read| read.min(entries_added));
    }

    match subcommand.as_str() {
        "create" if arg_count <= CREATE_MAX_ARGS => create(db, &options),
        "setid" if arg_count <= SETID_MAX_ARGS => set_id(db, &options),
        "destroy" => destroy(db),
        "createconsumer" => create_consumer(db),
        "delconsumer" => delete_consumer(db),
        _ => Err(db.server.subcommand_syntax_error()),
    }
}

/// Returns true if the subcommand exists and passes the arity check.
fn is_valid_subcommand(db: &Db<'_>, subcommand: &str) -> bool {
    let arg_count = db.args.len();
    match subcommand {
        "create" | "setid" if HAS_ENTRIESREAD.is_in(db.release) => arg_count >= 5,
        "create" => arg_count == 5 || arg_count == 6,
        "setid" | "createconsumer" | "delconsumer" => arg_count == 5,
        "destroy" => arg_count == 4,
        _ => false,
    }
}

/// Checks that the stream exists, and also the group if the subcommand needs it. Returns `None` for
/// a stream that MKSTREAM is going to create.
fn look_up_stream<'d>(
    db: &'d mut Db<'_>,
    subcommand: &str,
    options: &GroupOptions,
) -> Result<Option<&'d Stream>, CommandError> {
    let key = db.key(2);
    let group = db.arg(3);
    let Some(stream) = write(db, key)? else {
        if options.mkstream {
            return Ok(None);
        }
        return Err(CommandError::from_static(
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want \
             to use the MKSTREAM option to create an empty stream automatically.",
        ));
    };

    let needs_group = matches!(subcommand, "setid" | "createconsumer" | "delconsumer");
    if needs_group && !stream.groups.contains_key(group) {
        return Err(no_group_error(group, key.bytes));
    }
    Ok(Some(stream))
}

#[derive(Debug, Default)]
struct GroupOptions {
    mkstream: bool,
    /// The ENTRIESREAD option.
    entries_read: Option<u64>,
}

impl GroupOptions {
    /// Parses the options that follow `XGROUP subcommand key group id`.
    fn parse(db: &Db<'_>, subcommand: &str) -> Result<GroupOptions, CommandError> {
        let mut options = GroupOptions::default();
        let mut index = 5;
        while index < db.args.len() {
            if subcommand == "create" && db.arg_matches(index, "mkstream") {
                options.mkstream = true;
                index += 1;
            } else if db.arg_matches(index, "entriesread") && index + 1 < db.args.len() {
                let read = db.integer_arg(index + 1)?;
                if read < -1 {
                    return Err(CommandError::from_static(
                        "ERR value for ENTRIESREAD must be positive or -1",
                    ));
                }
                // -1 means that the number is unknown.
                options.entries_read = u64::try_from(read).ok();
                index += 2;
            } else {
                return Err(db.server.subcommand_syntax_error());
            }
        }
        Ok(options)
    }
}

/// Parses the group's starting ID, where `$` means the stream's last ID.
fn start(db: &mut Db<'_>, key: Key<'_>) -> Result<StreamId, CommandError> {
    match db.arg(4) {
        b"$" => Ok(write(db, key)?.map_or(StreamId::default(), |stream| stream.last_id)),
        word => parse_id(word),
    }
}

fn create(db: &mut Db<'_>, options: &GroupOptions) -> CommandResult {
    let key = db.key(2);
    let name = db.arg(3);
    let last_id = start(db, key)?;
    if !db.exists(key) {
        db.touch(&key);
    }
    let stream = open_or_create(db, key)?;
    if stream.groups.contains_key(name) {
        return Err(CommandError::from_static("BUSYGROUP Consumer Group name already exists"));
    }

    let group =
        StreamGroup { last_id, entries_read: options.entries_read, ..StreamGroup::default() };
    stream.groups.insert(name.to_vec(), group);
    record_group_change(db, &key, "xgroup-create");
    Ok(Reply::ok())
}

fn set_id(db: &mut Db<'_>, options: &GroupOptions) -> CommandResult {
    let key = db.key(2);
    let last_id = match db.arg(4) {
        b"-" => StreamId::default(),
        b"+" => StreamId::MAX,
        _ => start(db, key)?,
    };

    if let Some(group) = group_mut(db, key, db.arg(3))? {
        group.last_id = last_id;
        group.entries_read = options.entries_read;
    }
    record_group_change(db, &key, "xgroup-setid");
    Ok(Reply::ok())
}

fn destroy(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(2);
    let group = db.arg(3);
    let Some(stream) = write(db, key)? else { return Ok(Reply::Int(0)) };

    let existed = stream.groups.remove(group).is_some();
    if existed {
        record_group_change(db, &key, "xgroup-destroy");
        db.server.signal_ready(&key);
    }
    Ok(Reply::Int(i64::from(existed)))
}

fn create_consumer(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(2);
    let consumer = db.arg(4);
    let now = db.now;
    let Some(group) = group_mut(db, key, db.arg(3))? else { return Ok(Reply::Int(0)) };
    if group.consumers.contains_key(consumer) {
        return Ok(Reply::Int(0));
    }

    group.touch_consumer(consumer, now);
    record_group_change(db, &key, "xgroup-createconsumer");
    Ok(Reply::Int(1))
}

fn delete_consumer(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(2);
    let group = db.arg(3);
    let name = db.arg(4);
    let pending = group_mut(db, key, group)?.and_then(|group| group.delete_consumer(name));
    if pending.is_some() || !SKIPS_MISSING_CONSUMER.is_in(db.release) {
        record_group_change(db, &key, "xgroup-delconsumer");
    }
    Ok(Reply::Int(pending.unwrap_or(0) as i64))
}

/// Implements `XACK key group id [id …]`.
pub fn xack(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let name = db.arg(2);
    let words = &db.args[3..];
    super::read(db, key)?;
    let Some(group) = group_mut(db, key, name)? else { return Ok(Reply::Int(0)) };

    let mut acknowledged = 0;
    for id in ids(words)? {
        acknowledged += usize::from(group.acknowledge(id));
    }
    db.server.count_changes(acknowledged);
    Ok(Reply::Int(acknowledged as i64))
}
