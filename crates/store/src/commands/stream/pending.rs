//! XPENDING, which lists entries that were delivered but not acknowledged.

use crate::commands::error::{CommandResult, is_keyword, parse_integer};
use crate::commands::stream::group::no_key_or_group_error;
use crate::commands::stream::{end_bound, id_reply, read, start_bound};
use crate::commands::{CommandError, Db};
use crate::keys::stream::StreamId;
use crate::keys::stream_group::{PendingEntry, StreamGroup};
use sim_core::Millis;
use sim_core::resp3::Reply;

/// The filter of the extended form of XPENDING.
struct PendingFilter<'a> {
    min_idle: i64,
    from: StreamId,
    to: StreamId,
    count: usize,
    consumer: Option<&'a [u8]>,
}

impl PendingFilter<'_> {
    /// Parses `[[IDLE min-idle-time] start end count [consumer]]`. Returns `None` if there are no
    /// arguments, which requests the summary form of XPENDING.
    fn parse(mut words: &[Vec<u8>]) -> Result<Option<PendingFilter<'_>>, CommandError> {
        if words.is_empty() {
            return Ok(None);
        }
        if !(3..=6).contains(&words.len()) {
            return Err(CommandError::SYNTAX);
        }

        let mut min_idle = 0;
        if is_keyword(&words[0], "idle") {
            min_idle = parse_integer(&words[1])?;
            words = &words[2..];
        }

        let [start, end, count, rest @ ..] = words else { return Err(CommandError::SYNTAX) };
        let count = usize::try_from(parse_integer(count)?).unwrap_or(0);
        let from = start_bound(start)?;
        let to = end_bound(end)?;
        // Redis ignores any arguments after the consumer.
        let consumer = rest.first().map(Vec::as_slice);
        Ok(Some(PendingFilter { min_idle, from, to, count, consumer }))
    }

    /// Applies the idle time and consumer filters. A released entry belongs to no consumer.
    fn matches(&self, entry: &PendingEntry, now: Millis) -> bool {
        entry.is_idle_for(self.min_idle, now)
            && self.consumer.is_none_or(|consumer| entry.consumer == consumer && !entry.is_released)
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
    let key = db.key(1);
    let group_name = db.arg(2);
    let now = db.now;
    let filter = PendingFilter::parse(&db.args[3..])?;
    let Some(group) = read(db, key)?.and_then(|stream| stream.groups.get(group_name)) else {
        return Err(no_key_or_group_error(group_name, key.bytes));
    };

    let Some(filter) = filter else { return Ok(summary(group)) };
    if filter.from > filter.to {
        return Ok(Reply::Array(Vec::new()));
    }

    let entries = group
        .pending
        .range(filter.from..=filter.to)
        .filter(|(_, entry)| filter.matches(entry, now))
        .take(filter.count)
        .map(|(id, entry)| pending_reply(*id, entry, now));
    Ok(Reply::Array(entries.collect()))
}

fn pending_reply(id: StreamId, entry: &PendingEntry, now: Millis) -> Reply {
    let idle = if entry.is_released { -1 } else { (now - entry.delivery_time).0.max(0) };
    Reply::Array(vec![
        id_reply(id),
        Reply::bulk(&entry.consumer),
        Reply::Int(idle),
        Reply::Int(entry.delivery_count as i64),
    ])
}
