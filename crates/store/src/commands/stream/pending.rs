//! XPENDING, which lists entries that were delivered but not acknowledged.

use crate::commands::error::{CommandResult, integer, is_keyword};
use crate::commands::stream::group::no_key_or_group;
use crate::commands::stream::{bound, id_reply, read};
use crate::commands::{CommandError, Db};
use crate::keys::stream::StreamId;
use crate::keys::stream_group::StreamGroup;
use crate::resp3::Reply;

/// The filter of the extended form of XPENDING.
struct PendingFilter<'a> {
    min_idle: i64,
    from: StreamId,
    to: StreamId,
    count: usize,
    consumer: Option<&'a [u8]>,
}

impl PendingFilter<'_> {
    /// Parses `[[IDLE min-idle-time] start end count [consumer]]`.
    fn parse(words: &[Vec<u8>]) -> Result<Option<PendingFilter<'_>>, CommandError> {
        let (least_idle, words) = match words {
            [] => return Ok(None),
            _ if !(3..=6).contains(&words.len()) => return Err(CommandError::SYNTAX),
            [idle, least, rest @ ..] if is_keyword(idle, "idle") => (integer(least)?, rest),
            _ => (0, words),
        };
        // Redis ignores any arguments after the consumer.
        let [start, end, count, rest @ ..] = words else { return Err(CommandError::SYNTAX) };
        let consumer = rest.first().map(Vec::as_slice);
        let count = usize::try_from(integer(count)?).unwrap_or(0);
        let (from, to) = (bound(start, false)?, bound(end, true)?);
        Ok(Some(PendingFilter { min_idle: least_idle, from, to, count, consumer }))
    }
}

/// Builds the summary reply: the pending count, the lowest and highest ID, and the count per
/// consumer.
fn summary(group: &StreamGroup) -> Reply {
    let (Some(first), Some(last)) = (group.pending.keys().next(), group.pending.keys().next_back())
    else {
        return Reply::Array(vec![Reply::Int(0), Reply::Nil, Reply::Nil, Reply::NilArray]);
    };
    let busy = group.consumers.iter().filter(|(_, consumer)| !consumer.pending.is_empty());
    let counts = busy.map(|(name, consumer)| {
        Reply::Array(vec![Reply::bulk(name), Reply::bulk(consumer.pending.len().to_string())])
    });
    Reply::Array(vec![
        Reply::Int(group.pending.len() as i64),
        id_reply(*first),
        id_reply(*last),
        Reply::Array(counts.collect()),
    ])
}

/// Implements `XPENDING key group [[IDLE min-idle-time] start end count [consumer]]`.
pub fn xpending(db: &mut Db<'_>) -> CommandResult {
    let filter = PendingFilter::parse(&db.args[3..])?;
    let (key, name, now) = (db.key(1), db.arg(2), db.now);
    let group = read(db, key)?.and_then(|stream| stream.groups.get(name));
    let group = group.ok_or_else(|| no_key_or_group(name, key.bytes))?;
    let Some(filter) = filter else { return Ok(summary(group)) };
    if filter.from > filter.to {
        return Ok(Reply::Array(Vec::new()));
    }
    let items = group.pending.range(filter.from..=filter.to).filter(|(_, item)| {
        item.is_idle_for(filter.min_idle, now)
            && filter.consumer.is_none_or(|consumer| item.consumer == consumer && !item.is_released)
    });
    let shown = items.take(filter.count).map(|(id, item)| {
        Reply::Array(vec![
            id_reply(*id),
            Reply::bulk(&item.consumer),
            Reply::Int(if item.is_released { -1 } else { (now - item.delivered).0.max(0) }),
            Reply::Int(item.deliveries as i64),
        ])
    });
    Ok(Reply::Array(shown.collect()))
}
