//! MEMORY, LATENCY and LOLWUT. Memory use and latency spikes are not modelled, so most replies are
//! constant.

use crate::clients::command::{CommandCall, CommandError};
use sim_core::resp3::Reply;
use sim_store::commands::CommandResult;
use sim_store::commands::error::{keyword, text};
use sim_store::keys::{Value, allocated, rdb};

const MEMORY_REPORT: &str = "No report: the allocator and client buffers are not modelled.\n";
const LATENCY_REPORT: &str = "No report: latency monitoring is not modelled.\n";

pub(super) fn memory(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let subcommand = keyword(call.arg(1));
    match (subcommand.as_str(), call.args.len()) {
        ("help", 2) => Ok(call.help()),
        ("usage", 3..) => usage(call),
        ("doctor", 2) => Ok(Reply::verbatim(MEMORY_REPORT)),
        ("purge", 2) => Ok(Reply::ok()),
        ("malloc-stats", 2) => Ok(Reply::bulk("Stats not supported for the current allocator")),
        ("stats", 2) => Ok(statistics(call)),
        _ => Err(call.unknown_subcommand()),
    }
}

/// The hash table overheads that MEMORY STATS reports, in bytes.
const OVERHEAD_PER_KEY: i64 = 72;
const OVERHEAD_PER_TTL: i64 = 32;

/// Implements MEMORY STATS. The totals are estimates, and the other sizes are placeholders.
fn statistics(call: &CommandCall<'_, '_>) -> Reply {
    let used = call.node.used_memory() as i64;
    let key_count = call.node.keys.total_len() as i64;
    let dataset = call.node.dataset_memory() as i64;
    let ratio = |text: &str| Reply::Double(text.to_owned());

    let mut databases = Vec::new();
    for (index, keys) in call.node.keys.databases().filter(|(_, keys)| !keys.is_empty()) {
        let overheads = [
            ("overhead.hashtable.main", Reply::Int(keys.len() as i64 * OVERHEAD_PER_KEY)),
            (
                "overhead.hashtable.expires",
                Reply::Int(keys.expiring_count() as i64 * OVERHEAD_PER_TTL),
            ),
        ];
        databases.push((format!("db.{index}"), Reply::map(overheads)));
    }

    let mut fields = vec![
        ("peak.allocated", Reply::Int(used)),
        ("total.allocated", Reply::Int(used)),
        ("startup.allocated", Reply::Int(used - dataset)),
        ("replication.backlog", Reply::Int(0)),
        ("clients.slaves", Reply::Int(0)),
        ("clients.normal", Reply::Int(0)),
        ("aof.buffer", Reply::Int(0)),
        ("lua.caches", Reply::Int(0)),
    ];
    fields.extend(databases.iter().map(|(name, overheads)| (name.as_str(), overheads.clone())));
    fields.extend([
        ("overhead.total", Reply::Int(used - dataset)),
        ("keys.count", Reply::Int(key_count)),
        ("keys.bytes-per-key", Reply::Int(dataset / key_count.max(1))),
        ("dataset.bytes", Reply::Int(dataset)),
        ("dataset.percentage", ratio("0")),
        ("peak.percentage", ratio("100")),
        ("allocator.allocated", Reply::Int(used)),
        ("allocator.active", Reply::Int(used)),
        ("allocator.resident", Reply::Int(used)),
        ("allocator-fragmentation.ratio", ratio("1")),
        ("allocator-fragmentation.bytes", Reply::Int(0)),
        ("allocator-rss.ratio", ratio("1")),
        ("allocator-rss.bytes", Reply::Int(0)),
        ("rss-overhead.ratio", ratio("1")),
        ("rss-overhead.bytes", Reply::Int(0)),
        ("fragmentation", ratio("1")),
        ("fragmentation.bytes", Reply::Int(0)),
    ]);
    Reply::map(fields)
}

/// Implements `MEMORY USAGE key [SAMPLES count]`. The estimate is only realistic for small values.
fn usage(call: &mut CommandCall<'_, '_>) -> CommandResult {
    // The sample count is validated, but not used.
    for index in (3..call.args.len()).step_by(2) {
        if !call.arg_equals(index, "samples") || index + 1 == call.args.len() {
            return Err(CommandError::SYNTAX);
        }
        if call.integer(index + 1)? < 0 {
            return Err(CommandError::SYNTAX);
        }
    }

    let key = call.arg(2);
    let size = call.db().read(key).map(|value| key_memory_usage(key, value));
    Ok(size.map_or(Reply::Nil, |size| Reply::Int(size as i64)))
}

/// Estimates the memory used by a key and its value, in bytes.
pub(super) fn key_memory_usage(key: &[u8], value: &Value) -> usize {
    /// The per-key overhead, on top of the key name and the DUMP payload.
    const OVERHEAD: usize = 49;
    /// Like a real server, a larger collection is estimated from a sample of its elements.
    const MAX_MEASURED_ELEMENTS: usize = 512;
    let len = match value {
        Value::String(_) => 0,
        Value::List(list) => list.len(),
        Value::Set(set) => set.len(),
        Value::SortedSet(set) => set.len(),
        Value::Hash(hash) => hash.fields.len(),
        Value::Stream(stream) => stream.len(),
    };
    let bytes = match len {
        ..=MAX_MEASURED_ELEMENTS => rdb::dump(value).len(),
        _ => allocated::value_bytes(value) as usize,
    };
    OVERHEAD + key.len() + bytes
}

pub(super) fn latency(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let subcommand = keyword(call.arg(1));
    match (subcommand.as_str(), call.args.len()) {
        _ if call.is_from_later_release() => Err(call.unknown_subcommand()),
        ("help", 2) => Ok(call.help()),
        ("latest", 2) | ("history", 3) => Ok(Reply::Array(Vec::new())),
        ("histogram", _) => Ok(histograms(call)),
        ("reset", _) => Ok(Reply::Int(0)),
        ("graph", 3) => {
            let event = text(call.arg(2));
            Err(CommandError::err(format_args!("No samples available for event '{event}'")))
        }
        ("doctor", 2) => Ok(Reply::verbatim(LATENCY_REPORT)),
        _ => Err(call.unknown_subcommand()),
    }
}

/// Implements LATENCY HISTOGRAM. Commands take no virtual time, so all calls are in the first bucket.
fn histograms(call: &CommandCall<'_, '_>) -> Reply {
    let wanted: Vec<String> = call.args[2..].iter().map(|name| keyword(name)).collect();
    let mut histograms = Vec::new();
    for (name, stats) in call.node.server.stats.all_command_stats() {
        // The name of a command also selects its subcommands.
        let parent = name.split_once('|').map_or(name, |(parent, _)| parent);
        let is_wanted =
            wanted.is_empty() || wanted.iter().any(|word| word == name || word == parent);
        if stats.calls == 0 || !is_wanted {
            continue;
        }

        let calls = Reply::Int(stats.calls as i64);
        let buckets = Reply::Map(vec![Reply::Int(1), calls.clone()]);
        histograms.push((name, Reply::map([("calls", calls), ("histogram_usec", buckets)])));
    }
    Reply::map(histograms)
}

/// Implements LOLWUT, without the artwork.
pub(super) fn lolwut(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.args.len() >= 3 && call.arg_equals(1, "version") {
        call.integer(2)?;
    }
    let version = call.node.config.version;
    Ok(Reply::verbatim(format!("{} ver. {version}\n", version.product())))
}
