//! INFO fields added after Redis 6.2.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::Node;
use crate::clients::client::{Block, ClientRegistry};
use crate::clients::command::DenialReason;
use crate::clients::info::memory;
use sim_core::Since;

const RENAMES_SERVER_FIELDS: Since = Since::valkey(8, 0);

const REDIS_7: Since = Since::redis(7, 0);
const REDIS_7_4_VALKEY: Since = Since::redis(7, 4).and_valkey(7, 2);
const REDIS_7_4_VALKEY_8: Since = Since::redis(7, 4).and_valkey(8, 0);
const REDIS_8: Since = Since::redis(7, 4);
const REDIS_8_4: Since = Since::redis(8, 4);
const REDIS_8_6: Since = Since::redis(8, 6);
const REDIS_8_8: Since = Since::redis(8, 8);
const REDIS_8_10: Since = Since::redis(8, 10);
const REDIS_8_12: Since = Since::redis(8, 12);
const VALKEY: Since = Since::VALKEY;
const VALKEY_8: Since = Since::valkey(8, 0);
const VALKEY_8_1: Since = Since::valkey(8, 1);
const VALKEY_9: Since = Since::valkey(9, 0);
const VALKEY_9_1: Since = Since::valkey(9, 1);
const VALKEY_9_2: Since = Since::valkey(9, 2);
const REDIS_8_6_VALKEY_9: Since = Since::redis(8, 6).and_valkey(9, 0);

/// Each entry is `(first release, anchor, new fields)`. The new fields are inserted before the
/// anchor, which is a Redis 6.2 field. An anchor of the form `name$` means the end of the section
/// that starts with the field `name`.
const FIELDS: &[(Since, &str, &[&str])] = &[
    (VALKEY, "redis_git_sha1", &["server_name", "valkey_version"]),
    (VALKEY_8_1, "redis_git_sha1", &["valkey_release_stage"]),
    (VALKEY_8_1, "lru_clock", &["clients_hz"]),
    (VALKEY_8, "redis_version$", &["availability_zone"]),
    (REDIS_7, "multiplexing_api", &["monotonic_clock"]),
    (REDIS_7_4_VALKEY, "redis_version$", &["listener0"]),
    (REDIS_8, "used_memory_peak_perc", &["used_memory_peak_time"]),
    (REDIS_7_4_VALKEY_8, "total_system_memory", &["allocator_muzzy"]),
    (REDIS_7, "used_memory_lua_human", &["used_memory_vm_eval"]),
    (REDIS_7, "number_of_cached_scripts", &["used_memory_scripts_eval"]),
    (
        REDIS_7,
        "used_memory_scripts",
        &[
            "number_of_functions",
            "number_of_libraries",
            "used_memory_vm_functions",
            "used_memory_vm_total",
            "used_memory_vm_total_human",
            "used_memory_functions",
        ],
    ),
    (REDIS_8_10, "used_memory_scripts", &["used_memory_hash_templates"]),
    (REDIS_7, "mem_clients_slaves", &["mem_total_replication_buffers"]),
    (REDIS_8, "mem_clients_slaves", &["mem_replica_full_sync_buffer"]),
    (VALKEY_9_1, "mem_clients_slaves", &["mem_replicas_repl_buffer"]),
    (REDIS_8_8, "mem_aof_buffer", &["mem_clients_normal_shared", "mem_clients_normal_unshared"]),
    (
        REDIS_8_4,
        "mem_aof_buffer",
        &[
            "mem_cluster_slot_migration_output_buffer",
            "mem_cluster_slot_migration_input_buffer",
            "mem_cluster_slot_migration_input_buffer_peak",
        ],
    ),
    (REDIS_7, "mem_aof_buffer", &["mem_cluster_links"]),
    (VALKEY_9, "mem_aof_buffer", &["mem_cluster_slot_import", "mem_cluster_slot_export"]),
    (REDIS_7_4_VALKEY_8, "active_defrag_running", &["mem_overhead_db_hashtable_rehashing"]),
    (REDIS_7_4_VALKEY_8, "clients_in_timeout_table", &["pubsub_clients", "watching_clients"]),
    (REDIS_8_8, "connected_clients$", &["active_clients"]),
    (REDIS_7_4_VALKEY_8, "connected_clients$", &["total_watched_keys"]),
    (
        REDIS_7_4_VALKEY,
        "connected_clients$",
        &["total_blocking_keys", "total_blocking_keys_on_nokey"],
    ),
    (
        VALKEY_8_1,
        "connected_clients$",
        &["paused_reason", "paused_actions", "paused_timeout_milliseconds"],
    ),
    (REDIS_7, "current_cow_size", &["async_loading", "current_cow_peak"]),
    (REDIS_7, "rdb_last_cow_size", &["rdb_saves"]),
    (REDIS_8_6, "rdb_last_cow_size", &["rdb_saves_consecutive_failures"]),
    (REDIS_7, "aof_enabled", &["rdb_last_load_keys_expired", "rdb_last_load_keys_loaded"]),
    (REDIS_7, "aof_last_write_status", &["aof_rewrites", "aof_rewrites_consecutive_failures"]),
    (REDIS_8_10, "module_fork_in_progress", &["backup_in_progress"]),
    (VALKEY_9, "loading$", &["slot_migration_fork_in_progress"]),
    (
        REDIS_7,
        "instantaneous_input_kbps",
        &["total_net_repl_input_bytes", "total_net_repl_output_bytes"],
    ),
    (
        VALKEY_9,
        "instantaneous_input_kbps",
        &["total_net_cluster_slot_import_bytes", "total_net_cluster_slot_export_bytes"],
    ),
    (
        REDIS_7,
        "rejected_connections",
        &["instantaneous_input_repl_kbps", "instantaneous_output_repl_kbps"],
    ),
    (REDIS_8, "expired_keys", &["expired_subkeys"]),
    (REDIS_8_6, "expired_keys", &["expired_subkeys_active"]),
    (REDIS_8_6, "expired_stale_perc", &["expired_keys_active"]),
    (VALKEY_9, "expired_stale_perc", &["expired_fields"]),
    (VALKEY_9, "expired_time_cap_reached_count", &["expired_keys_with_volatile_items_stale_perc"]),
    (REDIS_8_12, "keyspace_hits", &["blessed_keys"]),
    (REDIS_7, "keyspace_hits", &["evicted_clients"]),
    (REDIS_7_4_VALKEY_8, "keyspace_hits", &["evicted_scripts"]),
    (REDIS_7, "keyspace_hits", &["total_eviction_exceeded_time", "current_eviction_exceeded_time"]),
    (REDIS_7, "latest_fork_usec", &["pubsubshard_channels"]),
    (REDIS_7, "tracking_total_keys", &["total_active_defrag_time", "current_active_defrag_time"]),
    (VALKEY_8, "total_connections_received$", &["io_threaded_freed_objects"]),
    (VALKEY_8_1, "total_connections_received$", &["io_threaded_accept_processed"]),
    (VALKEY_8, "total_connections_received$", &["io_threaded_poll_processed"]),
    (
        REDIS_7_4_VALKEY_8,
        "total_connections_received$",
        &[
            "io_threaded_total_prefetch_batches",
            "io_threaded_total_prefetch_entries",
            "client_query_buffer_limit_disconnections",
            "client_output_buffer_limit_disconnections",
        ],
    ),
    (REDIS_7, "total_connections_received$", &["reply_buffer_shrinks", "reply_buffer_expands"]),
    (
        REDIS_7_4_VALKEY,
        "total_connections_received$",
        &[
            "eventloop_cycles",
            "eventloop_duration_sum",
            "eventloop_duration_cmd_sum",
            "instantaneous_eventloop_cycles_per_sec",
            "instantaneous_eventloop_duration_usec",
        ],
    ),
    (
        REDIS_8_8,
        "total_connections_received$",
        &[
            "eventloop_cycles_with_clients_processing",
            "total_client_processing_events",
            "avg_pipeline_length_sum",
            "avg_pipeline_length_cnt",
            "avg_pipeline_length",
            "slowlog_commands_count",
            "slowlog_commands_time_ms_max",
            "slowlog_commands_time_ms_sum",
        ],
    ),
    (
        REDIS_8_12,
        "total_connections_received$",
        &["slow_command_off_cpu_events", "eventloop_off_cpu_events"],
    ),
    (
        VALKEY_9_2,
        "total_connections_received$",
        &[
            "eventloop_priority_cycles",
            "eventloop_priority_duration_sum",
            "eventloop_priority_duration_cmd_sum",
        ],
    ),
    (REDIS_8_10, "total_connections_received$", &["hash_templates", "hash_template_keys"]),
    (
        REDIS_7_4_VALKEY,
        "total_connections_received$",
        &[
            "acl_access_denied_auth",
            "acl_access_denied_cmd",
            "acl_access_denied_key",
            "acl_access_denied_channel",
        ],
    ),
    (REDIS_8_6_VALKEY_9, "total_connections_received$", &["acl_access_denied_tls_cert"]),
    (VALKEY_9_1, "total_connections_received$", &["acl_access_denied_db"]),
    (VALKEY_9_2, "cluster_connections", &["connected_priority_clients"]),
    (VALKEY_9_2, "sync_full", &["rejected_priority_connections"]),
    (VALKEY_9_2, "rdb_last_save_time", &["rdb_current_bgsave_type", "rdb_last_bgsave_type"]),
    (VALKEY_9_2, "loading$", &["forkless_estimated_seconds_remaining"]),
    (VALKEY_8, "master_failover_state", &["replicas_waiting_psync"]),
    (VALKEY_9_1, "used_cpu_sys$", &["used_active_time_main_thread"]),
];

/// Takes a Redis 6.2 INFO section and inserts the additional fields that exist in the node's
/// release.
pub(super) fn insert_newer_fields(node: &Node, section: &str) -> String {
    let renames_fields = RENAMES_SERVER_FIELDS.is_in(node.config.version.release());
    let mut out = String::new();
    for line in section.split_inclusive("\r\n") {
        let name = line.split(':').next().unwrap_or_default();
        write_fields_at(&mut out, node, name);
        match name {
            "atomicvar_api" if renames_fields => {}
            "redis_mode" if renames_fields => out += &line.replace("redis_mode", "server_mode"),
            _ => out += line,
        }
    }

    let first_field = section.split(':').next().unwrap_or_default();
    let end_anchor = format!("{first_field}$");
    write_fields_at(&mut out, node, &end_anchor);
    out
}

/// Writes the [`FIELDS`] that the node's release has at `anchor`.
fn write_fields_at(out: &mut String, node: &Node, anchor: &str) {
    let release = node.config.version.release();
    for (since, position, names) in FIELDS {
        if *position == anchor && since.is_in(release) {
            for name in *names {
                let _ = write!(out, "{name}:{}\r\n", value(node, name));
            }
        }
    }
}

/// Returns the value of a field. Fields that are not simulated are zero.
fn value(node: &Node, name: &str) -> String {
    match name {
        "server_name" => "valkey".to_owned(),
        "valkey_version" => node.config.version.to_string(),
        "valkey_release_stage" => "ga".to_owned(),
        "availability_zone" => node.config.get("availability-zone").unwrap_or_default(),
        "listener0" => format!("name=tcp,bind={},port={}", node.process.ip, node.config.port),
        "monotonic_clock" => "POSIX clock_gettime".to_owned(),
        "used_memory_vm_total_human" => memory::bytes_to_human(2 * memory::LUA_MEMORY_BYTES as u64),
        "paused_reason" | "paused_actions" | "rdb_current_bgsave_type" | "rdb_last_bgsave_type" => {
            "none".to_owned()
        }
        "forkless_estimated_seconds_remaining" => "-1".to_owned(),
        _ => numeric_value(node, name).to_string(),
    }
}

/// Returns the value of a numeric INFO field. Fields that are not modelled are 0.
fn numeric_value(node: &Node, name: &str) -> usize {
    let clients = &node.clients;
    match name {
        "used_memory_peak_time" => node.process.started.0 as usize / 1_000,
        "used_memory_vm_eval" | "used_memory_vm_functions" => memory::LUA_MEMORY_BYTES,
        "used_memory_vm_total" => 2 * memory::LUA_MEMORY_BYTES,
        "clients_hz" => node.config.hz as usize,
        "pubsub_clients" => clients.iter().filter(|(_, client)| client.is_subscribed()).count(),
        "watching_clients" => {
            clients.iter().filter(|(_, client)| !client.watched.is_empty()).count()
        }
        "client_output_buffer_limit_disconnections" => {
            node.server.stats.output_limit_disconnections as usize
        }
        "evicted_scripts" => clients.scripts.evicted as usize,
        "total_watched_keys" => clients.watched_keys().len(),
        "pubsubshard_channels" => clients.subscriptions.shard_channels.len(),
        "total_blocking_keys" => clients.blocking_key_count(),
        "total_blocking_keys_on_nokey" => count_xreadgroup_keys(clients),
        "acl_access_denied_auth" => clients.acl.denials(DenialReason::Auth),
        "acl_access_denied_cmd" => clients.acl.denials(DenialReason::Command),
        "acl_access_denied_key" => clients.acl.denials(DenialReason::Key),
        "acl_access_denied_channel" => clients.acl.denials(DenialReason::Channel),
        _ => 0,
    }
}

/// Returns the number of distinct keys on which an XREADGROUP is blocked.
fn count_xreadgroup_keys(clients: &ClientRegistry) -> usize {
    let mut keys = BTreeSet::new();
    for (_, client) in clients.iter() {
        if let Some(Block::Stream(request)) = &client.block
            && request.group.is_some()
        {
            keys.extend(&request.keys);
        }
    }
    keys.len()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::FIELDS;
    use crate::lab::Lab;
    use crate::lab::series::names_by_release;
    use sim_core::Version;

    /// Returns the field names of an INFO section, in order.
    fn names(version: &str, section: &str) -> Vec<String> {
        let mut lab = Lab::alone(1);
        lab.set_version(Version::named(version).unwrap());
        let reply = lab.ask(0, &format!("INFO {section}"));
        let lines = reply.text().unwrap().lines().skip(1);
        lines.filter_map(|line| line.split_once(':')).map(|(name, _)| name.to_owned()).collect()
    }

    #[test]
    fn server_section_identifies_the_product() {
        assert_eq!(
            names("valkey-9.1", "server")[..3],
            ["redis_version", "server_name", "valkey_version"]
        );
        assert_eq!(names("redis-7.0", "server")[..2], ["redis_version", "redis_git_sha1"]);
        assert_eq!(names("redis-8.2", "server").last().unwrap(), "listener0");
        assert!(names("valkey-8.1", "server").contains(&"availability_zone".to_owned()));
    }

    #[test]
    fn intermediate_series_have_the_fields_of_their_real_servers() {
        // These are shown since Redis 7.4, although a real server has them only since Redis 8.2.
        let shown_early = [
            "used_memory_peak_time",
            "io_threaded_total_prefetch_batches",
            "io_threaded_total_prefetch_entries",
        ];

        let recording = include_str!("../../../tests/data/series/info.txt");
        for (release, real) in names_by_release(recording) {
            for (since, _, names) in FIELDS {
                for name in names.iter().filter(|name| !shown_early.contains(name)) {
                    assert_eq!(since.is_in(release), real.contains(name), "{release:?}: {name}");
                }
            }
        }
    }

    /// Compares the INFO output with `tests/data/info`, which lists the sections and fields
    /// reported by freshly started real servers.
    #[test]
    fn field_order_matches_real_servers() {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/info");
        for version in ["redis-7.0", "redis-8.2", "redis-8.10", "valkey-8.1", "valkey-9.1"] {
            let mut lab = Lab::alone(1);
            lab.set_version(Version::named(version).unwrap());
            let reply = lab.ask(0, "INFO everything");
            let names = reply.text().unwrap().lines().filter(|line| !line.is_empty());
            let names = names.filter_map(|line| line.split(':').next());
            let changes = ["cmdstat_", "errorstat_", "latency_percentiles_"];
            let names = names.filter(|name| !changes.iter().any(|change| name.starts_with(change)));
            let real = fs::read_to_string(dir.join(format!("{version}.txt"))).unwrap();
            assert_eq!(names.collect::<Vec<_>>(), real.lines().collect::<Vec<_>>(), "{version}");
        }
        assert_eq!(names("6.2.3", "persistence")[..2], ["loading", "current_cow_size"]);
    }
}
