//! The XINFO command.

use crate::commands::stream::group::no_group;
use crate::commands::stream::{entry_reply, id_reply, read};
use crate::commands::{CommandError, CommandResult, Db};
use crate::keys::stream::{Stream, StreamId};
use crate::keys::stream_group::{StreamConsumer, StreamGroup};
use crate::resp3::Reply;
use crate::rules::Since;
use crate::rules::version::Release;
use crate::time::Millis;

/// Since Redis 7.0, XINFO shows the counters that are used to compute a consumer group's lag.
const REPORTS_LAG: Since = Since::redis(7, 0);
const CHECKS_SUBCOMMAND_FIRST: Since = Since::redis(7, 0);
const REPORTS_ACTIVE_TIME: Since = Since::redis(7, 2);
const REPORTS_IDEMPOTENCY: Since = Since::redis(8, 6);
const REPORTS_NACKED: Since = Since::redis(8, 8);
/// Since Redis 8.4, `radix-tree-nodes` does not count the leaves.
const OMITS_LEAVES: Since = Since::redis(8, 4);

type InfoFields = Vec<(&'static str, Reply)>;

fn count(number: usize) -> Reply {
    Reply::Int(number as i64)
}

/// Implements XINFO STREAM, XINFO GROUPS and XINFO CONSUMERS.
pub fn xinfo(db: &mut Db<'_>) -> CommandResult {
    let words = db.args.len();
    if words == 2 && db.is(1, "help") {
        return Ok(db.server.help());
    }
    let (release, now) = (db.release, db.now);
    if !(words == 3 && (db.is(1, "groups") || db.is(1, "stream")))
        && !(words == 4 && db.is(1, "consumers"))
        && !(words > 3 && db.is(1, "stream"))
    {
        if words > 2 && !CHECKS_SUBCOMMAND_FIRST.is_in(release) {
            read(db, db.key(2))?.ok_or(CommandError::NO_SUCH_KEY)?;
        }
        return Err(db.server.unknown_subcommand());
    }
    let (key, name) = (db.key(2), db.args.get(3));
    let (lists_groups, lists_consumers) = (db.is(1, "groups"), db.is(1, "consumers"));
    // Errors about the key take precedence over those about the options.
    let most = match words {
        3 => Ok(None),
        4 if db.is(3, "full") => Ok(Some(10)),
        6 if db.is(3, "full") && db.is(4, "count") => {
            db.integer(5).map(|count| Some(usize::try_from(count).unwrap_or(10)))
        }
        _ => Err(db.server.subcommand_syntax_error()),
    };
    let stream = read(db, key)?.ok_or(CommandError::NO_SUCH_KEY)?;
    if lists_groups {
        let groups = stream.groups.iter();
        return Ok(Reply::Array(
            groups.map(|it| Reply::map(of_group(stream, it, release))).collect(),
        ));
    }
    if let Some(name) = name.filter(|_| lists_consumers) {
        let group = stream.groups.get(name).ok_or_else(|| no_group(name, key.bytes))?;
        let consumers = group.consumers.iter();
        return Ok(Reply::Array(consumers.map(|it| of_consumer(it, now, release)).collect()));
    }
    Ok(match most? {
        None => of_stream(stream, now, release),
        Some(most) => in_full(stream, if most == 0 { usize::MAX } else { most }, now, release),
    })
}

/// Returns the fields common to XINFO STREAM and XINFO STREAM FULL.
fn head(stream: &Stream, now: Millis, release: Release) -> InfoFields {
    let mut fields = vec![
        ("length", count(stream.len())),
        ("radix-tree-keys", count(stream.nodes().len())),
        ("radix-tree-nodes", count(tree_nodes(stream, release))),
        ("last-generated-id", id_reply(stream.last_id)),
    ];
    if REPORTS_LAG.is_in(release) {
        let first = stream.iter().next().map_or(StreamId::default(), |item| item.id);
        fields.extend([
            ("max-deleted-entry-id", id_reply(stream.last_deleted)),
            ("entries-added", Reply::Int(stream.added as i64)),
            ("recorded-first-entry-id", id_reply(first)),
        ]);
    }
    if REPORTS_IDEMPOTENCY.is_in(release) {
        let log = &stream.idempotency;
        let (producers, ids) = log.tracked(now);
        fields.extend([
            ("idmp-duration", Reply::Int(log.duration as i64)),
            ("idmp-maxsize", Reply::Int(log.max_size as i64)),
            ("pids-tracked", count(producers)),
            ("iids-tracked", count(ids)),
            ("iids-added", Reply::Int(log.added as i64)),
            ("iids-duplicates", Reply::Int(log.duplicates as i64)),
        ]);
    }
    fields
}

fn of_stream(stream: &Stream, now: Millis, release: Release) -> Reply {
    let mut fields = head(stream, now, release);
    let item = |item| Option::map_or(item, Reply::Nil, entry_reply);
    fields.extend([
        ("groups", count(stream.groups.len())),
        ("first-entry", item(stream.iter().next())),
        ("last-entry", item(stream.iter().next_back())),
    ]);
    Reply::map(fields)
}

/// Computes `radix-tree-nodes`. The tree has a node wherever the IDs diverge, plus a compressed
/// node for each run of bytes in between.
fn tree_nodes(stream: &Stream, release: Release) -> usize {
    fn below(ids: &[[u8; 16]], from: usize) -> usize {
        let (Some(first), Some(last)) = (ids.first(), ids.last()) else { return 1 };
        let parts = (from..16).find(|at| first[*at] != last[*at]);
        let Some(parts) = parts else { return 1 + usize::from(from < 16) };
        let branches = ids.chunk_by(|one, next| one[parts] == next[parts]);
        let branches: usize = branches.map(|ids| below(ids, parts + 1)).sum();
        usize::from(parts > from) + 1 + branches
    }
    let ids: Vec<[u8; 16]> = stream.nodes().map(|(node, _)| node.master.id.bytes()).collect();
    below(&ids, 0) - if OMITS_LEAVES.is_in(release) { ids.len() } else { 0 }
}

fn of_group(
    stream: &Stream,
    (name, group): (&Vec<u8>, &StreamGroup),
    release: Release,
) -> InfoFields {
    let mut fields = vec![
        ("name", Reply::bulk(name)),
        ("consumers", count(group.consumers.len())),
        ("pending", count(group.pending.len())),
        ("last-delivered-id", id_reply(group.last_id)),
    ];
    fields.extend(progress(stream, group, release));
    fields
}

/// Returns the `entries-read` and `lag` fields, added in Redis 7.0.
fn progress(stream: &Stream, group: &StreamGroup, release: Release) -> InfoFields {
    if !REPORTS_LAG.is_in(release) {
        return Vec::new();
    }
    let read = group.read.map_or(Reply::Nil, |read| Reply::Int(read as i64));
    let lag = stream.lag_in(group, release).map_or(Reply::Nil, Reply::Int);
    vec![("entries-read", read), ("lag", lag)]
}

fn of_consumer(
    (name, consumer): (&Vec<u8>, &StreamConsumer),
    now: Millis,
    release: Release,
) -> Reply {
    let mut fields = vec![
        ("name", Reply::bulk(name)),
        ("pending", count(consumer.pending.len())),
        ("idle", Reply::Int((now - consumer.seen).0.max(0))),
    ];
    if REPORTS_ACTIVE_TIME.is_in(release) {
        let inactive = consumer.active.map_or(-1, |active| (now - active).0.max(0));
        fields.push(("inactive", Reply::Int(inactive)));
    }
    Reply::map(fields)
}

fn in_full(stream: &Stream, most: usize, now: Millis, release: Release) -> Reply {
    let mut fields = head(stream, now, release);
    fields.push(("entries", Reply::Array(stream.iter().take(most).map(entry_reply).collect())));
    let groups = stream.groups.iter().map(|(name, group)| {
        let pending = group.pending.iter().take(most).map(|(id, item)| {
            let (delivered, times) = (item.delivered.0, item.deliveries as i64);
            let consumer = Reply::bulk(&item.consumer);
            Reply::Array(vec![id_reply(*id), consumer, Reply::Int(delivered), Reply::Int(times)])
        });
        let consumers = group.consumers.iter().map(|it| consumer_in_full(group, it, most, release));
        let mut fields =
            vec![("name", Reply::bulk(name)), ("last-delivered-id", id_reply(group.last_id))];
        fields.extend(progress(stream, group, release));
        fields.push(("pel-count", count(group.pending.len())));
        if REPORTS_NACKED.is_in(release) {
            let released = group.pending.values().filter(|item| item.is_released);
            fields.push(("nacked-count", count(released.count())));
        }
        fields.extend([
            ("pending", Reply::Array(pending.collect())),
            ("consumers", Reply::Array(consumers.collect())),
        ]);
        Reply::map(fields)
    });
    fields.push(("groups", Reply::Array(groups.collect())));
    Reply::map(fields)
}

fn consumer_in_full(
    group: &StreamGroup,
    (name, consumer): (&Vec<u8>, &StreamConsumer),
    most: usize,
    release: Release,
) -> Reply {
    let pending = consumer.pending.iter().take(most).filter_map(|id| {
        let item = group.pending.get(id)?;
        let (delivered, times) = (item.delivered.0, item.deliveries as i64);
        Some(Reply::Array(vec![id_reply(*id), Reply::Int(delivered), Reply::Int(times)]))
    });
    let mut fields = vec![("name", Reply::bulk(name)), ("seen-time", Reply::Int(consumer.seen.0))];
    if REPORTS_ACTIVE_TIME.is_in(release) {
        let active = consumer.active.map_or(-1, |active| active.0);
        fields.push(("active-time", Reply::Int(active)));
    }
    fields.extend([
        ("pel-count", count(consumer.pending.len())),
        ("pending", Reply::Array(pending.collect())),
    ]);
    Reply::map(fields)
}
