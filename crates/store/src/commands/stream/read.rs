//! XREAD and XREADGROUP.

use crate::commands::blocking::{
    BlockedOnType, BlockingOutcome, BlockingResult, StreamReadRequest,
};
use crate::commands::stream::deliver::{GroupRead, propagate_all};
use crate::commands::stream::entry_reply;
use crate::commands::stream::group::report_new_consumer;
use crate::commands::stream::read_options::{id_before_last_entry, look_up, parse};
use crate::commands::stream::read_reply::ReadReplyBuilder;
use crate::commands::{CommandError, Db};
use crate::keys::keyspace::{Keyspace, Value};
use crate::keys::stream::{Stream, StreamId};
use sim_core::resp3::Reply;
use sim_core::{Millis, Release, Since};

/// Since Redis 7.2, a blocked command is executed again when one of its keys is ready. Older
/// releases only read that key.
pub const RETRIES_WHOLE_COMMAND: Since = Since::redis(7, 2);
const DELETION_UNBLOCKS_GROUPS: Since = Since::redis(7, 0);
/// The COUNT of a blocked read that has none, before [`RETRIES_WHOLE_COMMAND`].
const DEFAULT_BLOCKED_COUNT: usize = 1_000;

/// Implements XREAD and XREADGROUP.
pub fn xread(db: &mut Db<'_>) -> BlockingResult {
    let (mut request, blocks) = parse(db)?;
    reserve_deliveries(db, &request)?;

    if let Some(reply) = execute(db, &request, 0..request.keys.len()) {
        return Ok(BlockingOutcome::Done(reply));
    }
    if !blocks {
        return Ok(BlockingOutcome::Done(Reply::NilArray));
    }

    if request.count == usize::MAX && !RETRIES_WHOLE_COMMAND.is_in(db.release) {
        request.count = DEFAULT_BLOCKED_COUNT;
    }
    Ok(db.block(BlockedOnType::Stream(request), Reply::NilArray))
}

/// Reads the streams at `key_indices` in the request's keys. Returns `None` if there is nothing to
/// report.
fn execute(
    db: &mut Db<'_>,
    request: &StreamReadRequest,
    key_indices: std::ops::Range<usize>,
) -> Option<Reply> {
    let Db { now, release, .. } = *db;
    let mut builder = ReadReplyBuilder::new(request, db.server.uses_resp3());
    let mut propagated = Vec::new();

    for index in key_indices {
        if !builder.has_room() {
            break;
        }
        let key = request.keys[index].as_slice();
        let Some(Value::Stream(stream)) = db.read(key) else { continue };

        if let Some(read) = group_read(request, index, now, release) {
            // XREADGROUP modifies the consumer group, so it needs write access.
            let Some(Value::Stream(stream)) = db.write(key) else { continue };
            let created_consumer = read.execute(stream, &mut builder, &mut propagated);
            if created_consumer {
                report_new_consumer(db, key);
            }
        } else {
            let after = start(request, index, stream, release);
            read_entries(stream, key, after, &mut builder);
        }
    }

    db.server.count_changes(propagated.len());
    propagate_all(db, propagated);
    builder.finish()
}

/// Adds the entries that follow `after` to the reply. A stream without any is left out.
fn read_entries(stream: &Stream, key: &[u8], after: StreamId, builder: &mut ReadReplyBuilder<'_>) {
    let mut entries = stream.entries_after(after).peekable();
    if entries.peek().is_none() {
        return;
    }

    builder.begin_stream(key);
    for entry in entries {
        if !builder.has_room() {
            break;
        }
        builder.push(entry_reply(entry));
    }
    builder.end_stream();
}

/// Returns the ID after which XREAD starts in the stream at `index`.
fn start(request: &StreamReadRequest, index: usize, stream: &Stream, release: Release) -> StreamId {
    if request.last_entry_streams.contains(&index) {
        id_before_last_entry(stream, release)
    } else {
        request.after_ids[index]
    }
}

/// Serves a blocked client after a change to `key`. Returns `None` if it has to keep waiting.
pub fn serve(db: &mut Db<'_>, key: &[u8], request: &StreamReadRequest) -> Option<Reply> {
    let index = request.keys.iter().position(|other| other == key)?;
    let stream = stream_at(db.keys(), key);
    let group = request.group.as_deref().map(|consumer| consumer.group.as_slice());

    // Deleting the stream only unblocks XREADGROUP, and only in newer releases.
    let unblocks_on_deletion = group.is_some() && DELETION_UNBLOCKS_GROUPS.is_in(db.release);
    if stream.is_none() && !unblocks_on_deletion {
        return None;
    }

    if RETRIES_WHOLE_COMMAND.is_in(db.release) {
        for key in &request.keys {
            if let Err(error) = look_up(db, key, group) {
                return Some(error.into());
            }
        }
        return execute(db, request, 0..request.keys.len());
    }

    // Older releases only read the stream that has changed.
    let Some(stream) = stream else {
        return Some(CommandError::from_static("UNBLOCKED the stream key no longer exists").into());
    };
    if group.is_some_and(|group| !stream.groups.contains_key(group)) {
        let message = "NOGROUP the consumer group this client was blocked on no longer exists";
        return Some(CommandError::from_static(message).into());
    }
    execute(db, request, index..index + 1)
}

/// Returns true if the CLAIM option of a blocked read now selects an entry of its stream `index`.
#[must_use]
pub fn is_claim_due(
    keys: &Keyspace,
    request: &StreamReadRequest,
    index: usize,
    now: Millis,
    release: Release,
) -> bool {
    let Some(read) = group_read(request, index, now, release) else { return false };
    read.claim_min_idle.is_some()
        && stream_at(keys, read.key).is_some_and(|stream| read.is_ready(stream))
}

fn stream_at<'k>(keys: &'k Keyspace, key: &[u8]) -> Option<&'k Stream> {
    match &keys.get(key)?.value {
        Value::Stream(stream) => Some(stream),
        _ => None,
    }
}

/// Builds the `GroupRead` for the stream at `index`. Returns `None` for XREAD.
fn group_read(
    request: &StreamReadRequest,
    index: usize,
    now: Millis,
    release: Release,
) -> Option<GroupRead<'_>> {
    let consumer = request.group.as_deref()?;
    let key = request.keys.get(index)?;

    // Redis ignores CLAIM from the first stream whose history is read.
    let mut claim_min_idle = consumer.claim_min_idle;
    if claim_min_idle.is_some() && request.after_ids[..=index].iter().any(|id| *id != StreamId::MAX)
    {
        claim_min_idle = None;
    }
    Some(GroupRead {
        key,
        reader: consumer,
        after_id: request.after_ids[index],
        claim_min_idle,
        now,
        release,
    })
}

/// Reserves memory for the new entries that XREADGROUP will deliver.
fn reserve_deliveries(db: &mut Db<'_>, request: &StreamReadRequest) -> Result<(), CommandError> {
    let Some(consumer) = request.group.as_deref() else { return Ok(()) };
    for (key, after) in request.keys.iter().zip(&request.after_ids) {
        let reads_history = *after != StreamId::MAX;
        if reads_history {
            continue;
        }
        let Some(stream) = stream_at(db.keys(), key) else { continue };
        let Some(group) = stream.groups.get(&consumer.group) else { continue };
        let entries = stream.entries_after(group.last_id).take(request.count).count();
        if entries > 0 {
            db.reserve_claims(entries, [key, &consumer.group, &consumer.consumer])?;
        }
    }
    Ok(())
}
