//! INFO sections added after Redis 6.2.

use std::fmt::{self, Write as _};

use crate::Node;
use crate::effect::Ctx;
use crate::wire::info::{InfoText, lines};
use sim_core::{ByRelease, Since};
use sim_store::keys::{Keyspace, Value};

/// A module that is compiled into the server.
#[derive(Clone, Copy)]
pub(crate) struct BuiltinModule {
    pub(crate) name: &'static str,
    pub(crate) path: &'static str,
    options: &'static str,
}

#[rustfmt::skip]
pub(crate) const BUILTIN_MODULE: ByRelease<Option<BuiltinModule>> = ByRelease(None, &[
    (Since::redis(8, 0), Some(BuiltinModule { name: "vectorset", path: "", options: "handle-io-errors|handle-repl-async-load" })),
    (Since::valkey(9, 1), Some(BuiltinModule { name: "lua", path: "lua", options: "handle-repl-async-load|handle-atomic-slot-migration" })),
]);

/// Writes the TLS section. TLS is not modelled, so there are no certificates.
pub(super) fn tls(out: &mut InfoText, _: &Node, _: &Ctx<'_>) -> fmt::Result {
    ["server", "client", "ca"].into_iter().try_for_each(|certificate| {
        write!(out, "tls_{certificate}_cert_serial:none\r\n")?;
        write!(out, "tls_{certificate}_cert_expires_in_seconds:0\r\n")
    })
}

/// Writes the Threads section, with a single I/O thread.
pub(super) fn threads(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    let clients = node.connected_clients();
    let commands = node.server.stats.commands;
    write!(out, "io_thread_0:clients={clients},reads={commands},writes={commands}\r\n")
}

/// Lists the built-in module, if the release has one.
pub(super) fn modules(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    let release = node.config.version.release();
    let Some(BuiltinModule { name, options, .. }) = BUILTIN_MODULE.get(release) else {
        return Ok(());
    };
    write!(
        out,
        "module:name={name},ver=1,api=1,filters=0,usedby=[],using=[],options=[{options}]\r\n"
    )
}

/// Writes the Latencystats section. Commands take no virtual time, so every percentile is reported
/// as one nanosecond, the smallest possible value.
pub(super) fn latency(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    for (name, stats) in node.server.stats.all_command_stats() {
        if stats.calls > 0 {
            write!(out, "latency_percentiles_usec_{name}:p50=0.001,p99=0.001,p99.9=0.001\r\n")?;
        }
    }
    Ok(())
}

/// Writes the same fields as CLUSTER INFO (§10.1).
pub(super) fn cluster_info(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    if node.in_cluster_mode() { out.write_str(&node.cluster_info_text()) } else { Ok(()) }
}

pub(super) fn engines(out: &mut InfoText, _: &Node, _: &Ctx<'_>) -> fmt::Result {
    lines!(out,
        "engines_count": 1,
        "engines_total_used_memory": 75776,
        "engines_total_memory_overhead": 56,
        "engine_0": "name=LUA,module=lua,abi_version=4,used_memory=75776,memory_overhead=56",
    )
}

/// Writes the Keysizes section, a histogram of value sizes in power-of-two buckets.
pub(super) fn key_sizes(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    let mut databases = node.keys.databases().filter(|(_, keys)| !keys.is_empty());
    databases.try_for_each(|(number, keys)| key_sizes_of(out, number, keys))
}

/// Writes one database's lines of INFO KEYSIZES: a power-of-two histogram of sizes for each type.
fn key_sizes_of(out: &mut InfoText, database: u32, keys: &Keyspace) -> fmt::Result {
    const KINDS: [&str; 5] =
        ["strings_sizes", "lists_items", "sets_items", "zsets_items", "hashes_items"];
    /// One bucket for each power of two below 2^63, plus one for empty strings.
    const BUCKETS: usize = 64;

    // One histogram per type, in the order of `KINDS`.
    let mut counts = [[0_u64; BUCKETS]; KINDS.len()];
    for (_, entry) in keys.iter_unordered() {
        let (kind, size) = match &entry.value {
            Value::String(bytes) => (0, bytes.len()),
            Value::List(list) => (1, list.len()),
            Value::Set(set) => (2, set.len()),
            Value::SortedSet(set) => (3, set.len()),
            Value::Hash(hash) => (4, hash.fields.len()),
            Value::Stream(_) => continue,
        };
        let bucket = size.checked_ilog2().map_or(0, |power| power as usize + 1);
        counts[kind][bucket] += 1;
    }

    for (name, counts) in KINDS.iter().zip(&counts).filter(|(_, counts)| **counts != [0; BUCKETS]) {
        let used = counts.iter().enumerate().filter(|(_, count)| **count > 0);
        let texts: Vec<String> =
            used.map(|(bucket, count)| format!("{}={count}", bucket_label(bucket))).collect();
        write!(out, "db{database}_distrib_{name}:{}\r\n", texts.join(","))?;
    }
    Ok(())
}

/// Returns the lower bound of a bucket in binary units, such as `512` or `2K`.
fn bucket_label(bucket: usize) -> String {
    const UNITS: [&str; 7] = ["", "K", "M", "G", "T", "P", "E"];

    let Some(power) = bucket.checked_sub(1) else { return "0".to_owned() };
    format!("{}{}", 1 << (power % 10), UNITS[power / 10])
}
