//! The XINFO command.

use crate::commands::stream::group::no_group_error;
use crate::commands::stream::{entry_reply, id_reply, read};
use crate::commands::{CommandError, CommandResult, Db};
use crate::keys::stream::{Stream, StreamId};
use crate::keys::stream_group::{StreamConsumer, StreamGroup};
use sim_core::resp3::Reply;
use sim_core::{Millis, Release, Since};

/// Since Redis 7.0, XINFO shows the counters that are used to compute a consumer group's lag.
const REPORTS_LAG: Since = Since::redis(7, 0);
const CHECKS_SUBCOMMAND_FIRST: Since = Since::redis(7, 0);
const REPORTS_ACTIVE_TIME: Since = Since::redis(7, 2);
const REPORTS_IDEMPOTENCY: Since = Since::redis(8, 6);
const REPORTS_NACKED: Since = Since::redis(8, 8);
/// Since Redis 8.10, `radix-tree-nodes` does not count the leaves.
const NODE_COUNT_OMITS_LEAVES: Since = Since::redis(8, 10);

type InfoFields = Vec<(&'static str, Reply)>;

fn count(number: usize) -> Reply {
    Reply::Int(number as i64)
}

/// Implements XINFO STREAM, XINFO GROUPS and XINFO CONSUMERS.
pub fn xinfo(db: &mut Db<'_>) -> CommandResult {
    match db.args.len() {
        2 if db.arg_matches(1, "help") => Ok(db.server.help()),
        3 if db.arg_matches(1, "groups") => xinfo_groups(db),
        4 if db.arg_matches(1, "consumers") => xinfo_consumers(db),
        3.. if db.arg_matches(1, "stream") => xinfo_stream(db),
        arg_count => {
            if arg_count > 2 && !CHECKS_SUBCOMMAND_FIRST.is_in(db.release) {
                existing_stream(db)?;
            }
            Err(db.server.unknown_subcommand())
        }
    }
}

fn existing_stream<'d>(db: &'d mut Db<'_>) -> Result<&'d Stream, CommandError> {
    read(db, db.key(2))?.ok_or(CommandError::NO_SUCH_KEY)
}

/// Implements `XINFO GROUPS key`.
fn xinfo_groups(db: &mut Db<'_>) -> CommandResult {
    let release = db.release;
    let stream = existing_stream(db)?;
    let groups =
        stream.groups.iter().map(|(name, group)| group_summary(stream, name, group, release));
    Ok(Reply::Array(groups.map(Reply::map).collect()))
}

/// Implements `XINFO CONSUMERS key group`.
fn xinfo_consumers(db: &mut Db<'_>) -> CommandResult {
    let Db { now, release, .. } = *db;
    let key = db.arg(2);
    let group_name = db.arg(3);
    let stream = existing_stream(db)?;
    let group = stream.groups.get(group_name).ok_or_else(|| no_group_error(group_name, key))?;

    let consumers = group
        .consumers
        .iter()
        .map(|(name, consumer)| consumer_summary(name, consumer, now, release));
    Ok(Reply::Array(consumers.collect()))
}

/// Implements `XINFO STREAM key [FULL [COUNT count]]`.
fn xinfo_stream(db: &mut Db<'_>) -> CommandResult {
    let Db { now, release, .. } = *db;
    if db.args.len() == 3 {
        return Ok(stream_summary(existing_stream(db)?, now, release));
    }

    // Errors about the key take precedence over those about the options.
    let limit = parse_full_limit(db);
    let stream = existing_stream(db)?;
    Ok(full_stream_info(stream, limit?, now, release))
}

/// Parses `FULL [COUNT count]`, and returns the maximum length of each list in the reply.
fn parse_full_limit(db: &Db<'_>) -> Result<usize, CommandError> {
    const DEFAULT_LIMIT: usize = 10;
    match db.args.len() {
        4 if db.arg_matches(3, "full") => Ok(DEFAULT_LIMIT),
        6 if db.arg_matches(3, "full") && db.arg_matches(4, "count") => match db.integer_arg(5)? {
            0 => Ok(usize::MAX),
            count => Ok(usize::try_from(count).unwrap_or(DEFAULT_LIMIT)),
        },
        _ => Err(db.server.subcommand_syntax_error()),
    }
}

/// Returns the fields common to XINFO STREAM and XINFO STREAM FULL.
fn common_fields(stream: &Stream, now: Millis, release: Release) -> InfoFields {
    let mut fields = vec![
        ("length", count(stream.len())),
        ("radix-tree-keys", count(stream.nodes().len())),
        ("radix-tree-nodes", count(tree_nodes(stream, release))),
        ("last-generated-id", id_reply(stream.last_id)),
    ];

    if REPORTS_LAG.is_in(release) {
        let first_id = stream.iter().next().map_or(StreamId::default(), |item| item.id);
        fields.extend([
            ("max-deleted-entry-id", id_reply(stream.last_deleted)),
            ("entries-added", Reply::Int(stream.entries_added as i64)),
            ("recorded-first-entry-id", id_reply(first_id)),
        ]);
    }

    if REPORTS_IDEMPOTENCY.is_in(release) {
        let log = &stream.idempotency;
        let (producers, ids) = log.tracked_counts(now);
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

fn stream_summary(stream: &Stream, now: Millis, release: Release) -> Reply {
    let mut fields = common_fields(stream, now, release);
    fields.extend([
        ("groups", count(stream.groups.len())),
        ("first-entry", stream.iter().next().map_or(Reply::Nil, entry_reply)),
        ("last-entry", stream.iter().next_back().map_or(Reply::Nil, entry_reply)),
    ]);
    Reply::map(fields)
}

/// Computes `radix-tree-nodes`. The tree has a node wherever the IDs diverge, plus a compressed
/// node for each run of bytes in between.
fn tree_nodes(stream: &Stream, release: Release) -> usize {
    let ids: Vec<_> = stream.nodes().map(|(node, _)| node.master_entry.id.to_bytes()).collect();
    let nodes = subtree_nodes(&ids, 0);
    if NODE_COUNT_OMITS_LEAVES.is_in(release) { nodes - ids.len() } else { nodes }
}

/// Counts the radix tree nodes for sorted IDs that share their first `depth` bytes.
fn subtree_nodes(ids: &[[u8; 16]], depth: usize) -> usize {
    let (Some(first), Some(last)) = (ids.first(), ids.last()) else { return 1 };
    let Some(fork) = (depth..first.len()).find(|&index| first[index] != last[index]) else {
        // A single ID has a leaf, preceded by a compressed node for any remaining bytes.
        return if depth < first.len() { 2 } else { 1 };
    };

    // The branching node is preceded by a compressed node for any bytes in common.
    let mut nodes = if fork > depth { 2 } else { 1 };
    for branch in ids.chunk_by(|a, b| a[fork] == b[fork]) {
        nodes += subtree_nodes(branch, fork + 1);
    }
    nodes
}

fn group_summary(
    stream: &Stream,
    name: &[u8],
    group: &StreamGroup,
    release: Release,
) -> InfoFields {
    let mut fields = vec![
        ("name", Reply::bulk(name)),
        ("consumers", count(group.consumers.len())),
        ("pending", count(group.pending.len())),
        ("last-delivered-id", id_reply(group.last_id)),
    ];
    fields.extend(lag_fields(stream, group, release));
    fields
}

/// Returns the `entries-read` and `lag` fields, added in Redis 7.0.
fn lag_fields(stream: &Stream, group: &StreamGroup, release: Release) -> InfoFields {
    if !REPORTS_LAG.is_in(release) {
        return Vec::new();
    }
    let read = group.entries_read.map_or(Reply::Nil, |read| Reply::Int(read as i64));
    let lag = stream.lag_for_release(group, release).map_or(Reply::Nil, Reply::Int);
    vec![("entries-read", read), ("lag", lag)]
}

fn consumer_summary(
    name: &[u8],
    consumer: &StreamConsumer,
    now: Millis,
    release: Release,
) -> Reply {
    let mut fields = vec![
        ("name", Reply::bulk(name)),
        ("pending", count(consumer.pending.len())),
        ("idle", Reply::Int((now - consumer.seen_time).0.max(0))),
    ];
    if REPORTS_ACTIVE_TIME.is_in(release) {
        let inactive = consumer.active_time.map_or(-1, |active| (now - active).0.max(0));
        fields.push(("inactive", Reply::Int(inactive)));
    }
    Reply::map(fields)
}

fn full_stream_info(stream: &Stream, limit: usize, now: Millis, release: Release) -> Reply {
    let entries = stream.iter().take(limit).map(entry_reply);
    let groups = stream
        .groups
        .iter()
        .map(|(name, group)| full_group_info(stream, name, group, limit, release));

    let mut fields = common_fields(stream, now, release);
    fields.push(("entries", Reply::Array(entries.collect())));
    fields.push(("groups", Reply::Array(groups.collect())));
    Reply::map(fields)
}

/// Describes a group for XINFO STREAM FULL, with up to `limit` entries of each pending list.
fn full_group_info(
    stream: &Stream,
    name: &[u8],
    group: &StreamGroup,
    limit: usize,
    release: Release,
) -> Reply {
    let mut fields =
        vec![("name", Reply::bulk(name)), ("last-delivered-id", id_reply(group.last_id))];
    fields.extend(lag_fields(stream, group, release));
    fields.push(("pel-count", count(group.pending.len())));
    if REPORTS_NACKED.is_in(release) {
        let released = group.pending.values().filter(|entry| entry.is_released);
        fields.push(("nacked-count", count(released.count())));
    }

    let pending = group.pending.iter().take(limit).map(|(id, entry)| {
        Reply::Array(vec![
            id_reply(*id),
            Reply::bulk(&entry.consumer),
            Reply::Int(entry.delivery_time.0),
            Reply::Int(entry.delivery_count as i64),
        ])
    });
    fields.push(("pending", Reply::Array(pending.collect())));

    let consumers = group
        .consumers
        .iter()
        .map(|(name, consumer)| full_consumer_info(group, name, consumer, limit, release));
    fields.push(("consumers", Reply::Array(consumers.collect())));
    Reply::map(fields)
}

/// Describes a consumer for XINFO STREAM FULL, with up to `limit` of its pending entries.
fn full_consumer_info(
    group: &StreamGroup,
    name: &[u8],
    consumer: &StreamConsumer,
    limit: usize,
    release: Release,
) -> Reply {
    let mut fields =
        vec![("name", Reply::bulk(name)), ("seen-time", Reply::Int(consumer.seen_time.0))];
    if REPORTS_ACTIVE_TIME.is_in(release) {
        let active = consumer.active_time.map_or(-1, |active| active.0);
        fields.push(("active-time", Reply::Int(active)));
    }
    fields.push(("pel-count", count(consumer.pending.len())));

    let mut pending = Vec::new();
    for id in consumer.pending.iter().take(limit) {
        let Some(entry) = group.pending.get(id) else { continue };
        pending.push(Reply::Array(vec![
            id_reply(*id),
            Reply::Int(entry.delivery_time.0),
            Reply::Int(entry.delivery_count as i64),
        ]));
    }
    fields.push(("pending", Reply::Array(pending)));
    Reply::map(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_radix_tree_compresses_runs_of_bytes() {
        assert_eq!(subtree_nodes(&[], 0), 1);
        assert_eq!(subtree_nodes(&[[0; 16]], 0), 2);
        // A shared prefix, a branch and two leaves.
        assert_eq!(subtree_nodes(&[1, 2].map(u128::to_be_bytes), 0), 4);
        // Each leaf also needs a node for the byte after the branch.
        assert_eq!(subtree_nodes(&[0x100, 0x200].map(u128::to_be_bytes), 0), 6);
    }
}
