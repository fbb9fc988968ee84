//! XREAD and XREADGROUP.

use crate::commands::blocking::{BlockingOutcome, BlockingResult, KeyWait, StreamReadRequest};
use crate::commands::stream::deliver::{GroupRead, propagate_all};
use crate::commands::stream::entry_reply;
use crate::commands::stream::group::report_new_consumer;
use crate::commands::stream::quota::ReadQuota;
use crate::commands::stream::read_options::{before_latest, look_up, parse};
use crate::commands::{CommandError, Db};
use crate::keys::keyspace::{Keyspace, Value};
use crate::keys::stream::{Stream, StreamId};
use crate::resp3::Reply;
use crate::rules::Since;
use crate::rules::version::Release;
use crate::time::Millis;

/// Since Redis 7.2, a blocked command is executed again when one of its keys is ready. Older
/// releases only read that key.
pub const RETRIES_WHOLE_COMMAND: Since = Since::redis(7, 2);
const DELETION_UNBLOCKS_GROUPS: Since = Since::redis(7, 0);
/// The COUNT of a blocked read that has none, before [`RETRIES_WHOLE_COMMAND`].
const BLOCKED_COUNT: usize = 1_000;

/// Implements XREAD and XREADGROUP.
pub fn xread(db: &mut Db<'_>) -> BlockingResult {
    let (mut request, blocks) = parse(db)?;
    reserve_deliveries(db, &request)?;
    Ok(match execute(db, &request, 0..request.keys.len()) {
        Some(reply) => BlockingOutcome::Done(reply),
        None if blocks => {
            if request.count == usize::MAX && !RETRIES_WHOLE_COMMAND.is_in(db.release) {
                request.count = BLOCKED_COUNT;
            }
            db.block(KeyWait::Stream(request), Reply::NilArray)
        }
        None => BlockingOutcome::Done(Reply::NilArray),
    })
}

/// Reads the streams at the given positions. Returns `None` if there is nothing to report.
fn execute(
    db: &mut Db<'_>,
    request: &StreamReadRequest,
    positions: std::ops::Range<usize>,
) -> Option<Reply> {
    let (now, release) = (db.now, db.release);
    let mut quota = ReadQuota::new(request, db.server.speaks_resp3());
    let mut propagated = Vec::new();
    for at in positions {
        if !quota.has_room() {
            break;
        }
        let key = request.keys[at].as_slice();
        let Some(Value::Stream(stream)) = db.read(key) else { continue };
        if let Some(group_read) = of_group(request, at, now, release) {
            if let Some(Value::Stream(stream)) = db.write(key)
                && group_read.execute(stream, &mut quota, &mut propagated)
            {
                report_new_consumer(db, key);
            }
            continue;
        }
        let mut entries = stream.entries_after(start(request, at, stream, release)).peekable();
        if entries.peek().is_some() {
            quota.open(key);
            while let Some(entry) = entries.next().filter(|_| quota.has_room()) {
                quota.push(entry_reply(entry));
            }
            quota.close();
        }
    }
    db.server.count_changes(propagated.len());
    propagate_all(db, propagated);
    quota.finish()
}

/// Returns the ID after which XREAD starts in the stream at index `at`.
fn start(request: &StreamReadRequest, at: usize, stream: &Stream, release: Release) -> StreamId {
    if request.latest.contains(&at) { before_latest(stream, release) } else { request.after[at] }
}

/// Serves a blocked client after a change to `key`. Returns `None` if it has to keep waiting.
pub fn serve(db: &mut Db<'_>, key: &[u8], request: &StreamReadRequest) -> Option<Reply> {
    let at = request.keys.iter().position(|other| other == key)?;
    let stream = stream_at(db.keys(), key);
    let group = request.group.as_deref().map(|reader| reader.group.as_slice());
    if stream.is_none() && !(group.is_some() && DELETION_UNBLOCKS_GROUPS.is_in(db.release)) {
        return None;
    }
    if RETRIES_WHOLE_COMMAND.is_in(db.release) {
        return match request.keys.iter().try_for_each(|key| look_up(db, key, group).map(drop)) {
            Ok(()) => execute(db, request, 0..request.keys.len()),
            Err(error) => Some(error.into()),
        };
    }
    let error = match (stream, group) {
        (None, _) => "UNBLOCKED the stream key no longer exists",
        (Some(stream), Some(group)) if !stream.groups.contains_key(group) => {
            "NOGROUP the consumer group this client was blocked on no longer exists"
        }
        _ => return execute(db, request, at..at + 1),
    };
    Some(CommandError::fixed(error).into())
}

/// Returns true if the CLAIM option of a blocked read now selects an entry of its stream `at`.
#[must_use]
pub fn is_claim_due(
    keys: &Keyspace,
    request: &StreamReadRequest,
    at: usize,
    now: Millis,
    release: Release,
) -> bool {
    let read = of_group(request, at, now, release).filter(|it| it.claims_after.is_some());
    read.is_some_and(|read| stream_at(keys, read.key).is_some_and(|stream| read.is_ready(stream)))
}

fn stream_at<'k>(keys: &'k Keyspace, key: &[u8]) -> Option<&'k Stream> {
    match &keys.get(key)?.value {
        Value::Stream(stream) => Some(stream),
        _ => None,
    }
}

/// Builds the `GroupRead` for the stream at index `at`.
fn of_group(
    request: &StreamReadRequest,
    at: usize,
    now: Millis,
    release: Release,
) -> Option<GroupRead<'_>> {
    let reader = request.group.as_deref()?;
    let (key, after) = (request.keys.get(at)?, request.after[at]);
    // Redis ignores CLAIM from the first stream whose history is read.
    let reads_only_new = |_: &i64| request.after[..=at].iter().all(|id| *id == StreamId::MAX);
    let claims_after = reader.claims_after.filter(reads_only_new);
    Some(GroupRead { key, reader, after, claims_after, now, release })
}

/// Reserves memory for the new entries that XREADGROUP will deliver.
fn reserve_deliveries(db: &mut Db<'_>, request: &StreamReadRequest) -> Result<(), CommandError> {
    let Some(reader) = request.group.as_deref() else { return Ok(()) };
    for (key, _) in request.keys.iter().zip(&request.after).filter(|(_, id)| **id == StreamId::MAX)
    {
        let Some(stream) = stream_at(db.keys(), key) else { continue };
        let Some(group) = stream.groups.get(&reader.group) else { continue };
        let entries = stream.entries_after(group.last_id).take(request.count).count();
        if entries > 0 {
            db.reserve_claims(entries, [key, &reader.group, &reader.consumer])?;
        }
    }
    Ok(())
}
