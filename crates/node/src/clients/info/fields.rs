//! The INFO sections that every release has, with their fields in output order.

use std::collections::BTreeSet;
use std::fmt::{self, Write as _};

use crate::Node;
use crate::clients::client::{Block, Client, ClientRegistry};
use crate::clients::command::DenialReason;
use crate::effect::Ctx;
use crate::persistence::child::ChildTask;
use crate::wire::info::{InfoText, lines};
use sim_core::Since;
use sim_core::text::number::percentage;

const SHOWS_SUBEXPIRY: Since = Since::redis(7, 4);
const SHOWS_VOLATILE_ITEMS: Since = Since::valkey(9, 0);

pub(super) fn server(out: &mut InfoText, node: &Node, ctx: &Ctx<'_>) -> fmt::Result {
    let uptime = ctx.now.secs() - node.process.started.0 / 1_000;
    lines!(out,
        "redis_version": node.config.version.redis_compat_version(),
        "server_name" if VALKEY: "valkey",
        "valkey_version" if VALKEY: node.config.version.to_string(),
        "valkey_release_stage" if VALKEY_8_1: "ga",
        "redis_git_sha1": "00000000",
        "redis_git_dirty": 0,
        "redis_build_id": "0",
        "redis_mode" unless VALKEY_8: node.config.mode.as_str(),
        "server_mode" if VALKEY_8: node.config.mode.as_str(),
        "os": "Linux 5.4.0 x86_64",
        "arch_bits": 64,
        "monotonic_clock" if REDIS_7: "POSIX clock_gettime",
        "multiplexing_api": "epoll",
        "atomicvar_api" unless VALKEY_8: "atomic-builtin",
        "gcc_version": "9.3.0",
        "process_id": node.process.pid,
        "process_supervised": "no",
        "run_id": format_args!("{}", node.server.run_id),
        "tcp_port": node.config.port,
        "server_time_usec": ctx.now.0,
        "uptime_in_seconds": uptime,
        "uptime_in_days": uptime / 86_400,
        "hz": node.config.hz,
        "configured_hz": node.config.hz,
        "clients_hz" if VALKEY_8_1: node.config.hz,
        "lru_clock": ctx.now.secs() & 0xff_ffff,
        "executable": "/usr/local/bin/redis-server",
        "config_file": "/data/redis.conf",
        "io_threads_active": 0,
    )?;
    if let Some(shutdown) = &node.server.shutdown {
        lines!(out, "shutdown_in_milliseconds": (shutdown.deadline - ctx.now.millis()).0,)?;
    }
    lines!(out,
        "availability_zone" if VALKEY_8: node.config.get("availability-zone").unwrap_or_default(),
        "listener0" if REDIS_7_4_VALKEY: format_args!("name=tcp,bind={},port={}", node.process.ip, node.config.port),
    )
}

pub(super) fn clients(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    let count = |is_counted: fn(&Client) -> bool| {
        node.clients.iter().filter(|(_, client)| is_counted(client)).count()
    };
    lines!(out,
        "connected_clients": node.connected_clients(),
        "connected_priority_clients" if VALKEY_9_2: 0,
        "cluster_connections": node.cluster_connections(),
        "maxclients": node.config.maxclients,
        "client_recent_max_input_buffer": 24,
        "client_recent_max_output_buffer": 0,
        "blocked_clients": node.clients.blocked_order.len(),
        "tracking_clients": node.clients.tracked_keys.clients,
        "pubsub_clients" if REDIS_7_4_VALKEY_8: count(Client::is_subscribed),
        "watching_clients" if REDIS_7_4_VALKEY_8: count(|client| !client.watched.is_empty()),
        "clients_in_timeout_table": 0,
        "active_clients" if REDIS_8_8: 0,
        "total_watched_keys" if REDIS_7_4_VALKEY_8: node.clients.watched_keys().len(),
        "total_blocking_keys" if REDIS_7_4_VALKEY: node.clients.blocking_key_count(),
        "total_blocking_keys_on_nokey" if REDIS_7_4_VALKEY: count_xreadgroup_keys(&node.clients),
        "paused_reason" if VALKEY_8_1: "none",
        "paused_actions" if VALKEY_8_1: "none",
        "paused_timeout_milliseconds" if VALKEY_8_1: 0,
    )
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

pub(super) fn persistence(out: &mut InfoText, node: &Node, ctx: &Ctx<'_>) -> fmt::Result {
    let storage = &node.server.storage;
    let now = ctx.now.secs();
    let save_seconds = storage.saving_since().map(|start| now - start);
    let rewrite_seconds = storage.child_start_time(ChildTask::Rewrite).map(|start| now - start);

    lines!(out,
        "loading": u8::from(node.is_loading()),
        "async_loading" if REDIS_7: 0,
        "current_cow_peak" if REDIS_7: 0,
        "current_cow_size": 0,
        "current_cow_size_age": 0,
        "current_fork_perc": "0.00",
        "current_save_keys_processed": 0,
        "current_save_keys_total": 0,
        "rdb_changes_since_last_save": storage.dirty,
        "rdb_bgsave_in_progress": u8::from(storage.is_saving()),
        "rdb_current_bgsave_type" if VALKEY_9_2: "none",
        "rdb_last_bgsave_type" if VALKEY_9_2: "none",
        "rdb_last_save_time": storage.last_save,
        "rdb_last_bgsave_status": "ok",
        "rdb_last_bgsave_time_sec": storage.last_duration.unwrap_or(-1),
        "rdb_current_bgsave_time_sec": save_seconds.unwrap_or(-1),
        "rdb_saves" if REDIS_7: 0,
        "rdb_saves_consecutive_failures" if REDIS_8_6: 0,
        "rdb_last_cow_size": 0,
        "rdb_last_load_keys_expired" if REDIS_7: 0,
        "rdb_last_load_keys_loaded" if REDIS_7: 0,
        "aof_enabled": u8::from(node.config.appendonly),
        "aof_rewrite_in_progress": u8::from(rewrite_seconds.is_some()),
        "aof_rewrite_scheduled": u8::from(storage.rewrite_scheduled),
        "aof_last_rewrite_time_sec": storage.last_rewrite_duration.unwrap_or(-1),
        "aof_current_rewrite_time_sec": rewrite_seconds.unwrap_or(-1),
        "aof_last_bgrewrite_status": "ok",
        "aof_rewrites" if REDIS_7: 0,
        "aof_rewrites_consecutive_failures" if REDIS_7: 0,
        "aof_last_write_status": "ok",
        "aof_last_cow_size": 0,
        "backup_in_progress" if REDIS_8_10: 0,
        "module_fork_in_progress": 0,
        "module_fork_last_cow_size": 0,
    )?;

    if node.config.appendonly {
        let size = &storage.append_only_size;
        write!(out, "aof_current_size:{}\r\naof_base_size:{}\r\n", size.current, size.base)?;
        write!(out, "aof_pending_rewrite:{}\r\n", u8::from(storage.rewrite_scheduled))?;
        write!(out, "aof_buffer_length:0\r\naof_rewrite_buffer_length:0\r\n")?;
        write!(out, "aof_pending_bio_fsync:0\r\naof_delayed_fsync:0\r\n")?;
    }

    if let Some(loading) = &node.loading {
        out.write_str(&loading.info(ctx.now.secs()))?;
    }
    lines!(out,
        "slot_migration_fork_in_progress" if VALKEY_9: 0,
        "forkless_estimated_seconds_remaining" if VALKEY_9_2: -1,
    )
}

pub(super) fn stats(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    // `percentage` multiplies by 100, so this divisor converts bytes to kilobytes.
    const KILOBYTE_DIVISOR: u64 = 100 * 1_024;

    let stats = &node.server.stats;
    let [command_rate, input_rate, output_rate] = stats.traffic.rates();
    lines!(out,
        "total_connections_received": stats.connections,
        "total_commands_processed": stats.commands,
        "instantaneous_ops_per_sec": command_rate,
        "total_net_input_bytes": stats.traffic.input,
        "total_net_output_bytes": stats.traffic.output,
        "total_net_repl_input_bytes" if REDIS_7: 0,
        "total_net_repl_output_bytes" if REDIS_7: 0,
        "total_net_cluster_slot_import_bytes" if VALKEY_9: 0,
        "total_net_cluster_slot_export_bytes" if VALKEY_9: 0,
        "instantaneous_input_kbps": percentage(input_rate, KILOBYTE_DIVISOR),
        "instantaneous_output_kbps": percentage(output_rate, KILOBYTE_DIVISOR),
        "instantaneous_input_repl_kbps" if REDIS_7: 0,
        "instantaneous_output_repl_kbps" if REDIS_7: 0,
        "rejected_connections": stats.refused_connections,
        "rejected_priority_connections" if VALKEY_9_2: 0,
        "sync_full": stats.sync_full,
        "sync_partial_ok": stats.sync_partial,
        "sync_partial_err": stats.sync_refused,
        "expired_subkeys" if REDIS_7_4: 0,
        "expired_subkeys_active" if REDIS_8_6: 0,
        "expired_keys": stats.expired,
        "expired_keys_active" if REDIS_8_6: 0,
        "expired_fields" if VALKEY_9: 0,
        "expired_stale_perc": percentage(stats.expired_stale_ratio, 1_000_000),
        "expired_keys_with_volatile_items_stale_perc" if VALKEY_9: 0,
        "expired_time_cap_reached_count": 0,
        "expire_cycle_cpu_milliseconds": 0,
        "evicted_keys": 0,
        "blessed_keys" if REDIS_8_12: 0,
        "evicted_clients" if REDIS_7: 0,
        "evicted_scripts" if REDIS_7_4_VALKEY_8: node.clients.scripts.evicted,
        "total_eviction_exceeded_time" if REDIS_7: 0,
        "current_eviction_exceeded_time" if REDIS_7: 0,
        "keyspace_hits": stats.hits,
        "keyspace_misses": stats.misses,
        "pubsub_channels": node.clients.subscriptions.channels.len(),
        "pubsub_patterns": node.clients.subscriptions.patterns.len(),
        "pubsubshard_channels" if REDIS_7: node.clients.subscriptions.shard_channels.len(),
        "latest_fork_usec": 0,
        "total_forks": stats.forks,
        "migrate_cached_sockets": 0,
        "slave_expires_tracked_keys": 0,
        "active_defrag_hits": 0,
        "active_defrag_misses": 0,
        "active_defrag_key_hits": 0,
        "active_defrag_key_misses": 0,
        "total_active_defrag_time" if REDIS_7: 0,
        "current_active_defrag_time" if REDIS_7: 0,
        "tracking_total_keys": node.clients.tracked_keys.reader_counts().count(),
        "tracking_total_items": node.clients.tracked_keys.reader_counts().sum::<usize>(),
        "tracking_total_prefixes": node.clients.tracked_prefixes(),
        "unexpected_error_replies": stats.unexpected_errors,
        "total_error_replies": stats.errors.values().sum::<u64>(),
        "dump_payload_sanitizations": 0,
        "total_reads_processed": stats.commands,
        "total_writes_processed": stats.commands,
        "io_threaded_reads_processed": 0,
        "io_threaded_writes_processed": 0,
        "io_threaded_freed_objects" if VALKEY_8: 0,
        "io_threaded_accept_processed" if VALKEY_8_1: 0,
        "io_threaded_poll_processed" if VALKEY_8: 0,
        "io_threaded_total_prefetch_batches" if REDIS_7_4_VALKEY_8: 0,
        "io_threaded_total_prefetch_entries" if REDIS_7_4_VALKEY_8: 0,
        "client_query_buffer_limit_disconnections" if REDIS_7_4_VALKEY_8: 0,
        "client_output_buffer_limit_disconnections" if REDIS_7_4_VALKEY_8: stats.output_limit_disconnections,
        "reply_buffer_shrinks" if REDIS_7: 0,
        "reply_buffer_expands" if REDIS_7: 0,
        "eventloop_cycles" if REDIS_7_4_VALKEY: 0,
        "eventloop_duration_sum" if REDIS_7_4_VALKEY: 0,
        "eventloop_duration_cmd_sum" if REDIS_7_4_VALKEY: 0,
        "instantaneous_eventloop_cycles_per_sec" if REDIS_7_4_VALKEY: 0,
        "instantaneous_eventloop_duration_usec" if REDIS_7_4_VALKEY: 0,
        "eventloop_cycles_with_clients_processing" if REDIS_8_8: 0,
        "total_client_processing_events" if REDIS_8_8: 0,
        "avg_pipeline_length_sum" if REDIS_8_8: 0,
        "avg_pipeline_length_cnt" if REDIS_8_8: 0,
        "avg_pipeline_length" if REDIS_8_8: 0,
        "slowlog_commands_count" if REDIS_8_8: 0,
        "slowlog_commands_time_ms_max" if REDIS_8_8: 0,
        "slowlog_commands_time_ms_sum" if REDIS_8_8: 0,
        "slow_command_off_cpu_events" if REDIS_8_12: 0,
        "eventloop_off_cpu_events" if REDIS_8_12: 0,
        "eventloop_priority_cycles" if VALKEY_9_2: 0,
        "eventloop_priority_duration_sum" if VALKEY_9_2: 0,
        "eventloop_priority_duration_cmd_sum" if VALKEY_9_2: 0,
        "hash_templates" if REDIS_8_10: 0,
        "hash_template_keys" if REDIS_8_10: 0,
        "acl_access_denied_auth" if REDIS_7_4_VALKEY: node.clients.acl.denials(DenialReason::Auth),
        "acl_access_denied_cmd" if REDIS_7_4_VALKEY: node.clients.acl.denials(DenialReason::Command),
        "acl_access_denied_key" if REDIS_7_4_VALKEY: node.clients.acl.denials(DenialReason::Key),
        "acl_access_denied_channel" if REDIS_7_4_VALKEY: node.clients.acl.denials(DenialReason::Channel),
        "acl_access_denied_tls_cert" if REDIS_8_6_VALKEY_9: 0,
        "acl_access_denied_db" if VALKEY_9_1: 0,
    )
}

pub(super) fn replication(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    out.write_str(&node.replication_info())
}

pub(super) fn cpu(out: &mut InfoText, _: &Node, _: &Ctx<'_>) -> fmt::Result {
    lines!(out,
        "used_cpu_sys": "0.000000",
        "used_cpu_user": "0.000000",
        "used_cpu_sys_children": "0.000000",
        "used_cpu_user_children": "0.000000",
        "used_cpu_sys_main_thread": "0.000000",
        "used_cpu_user_main_thread": "0.000000",
        "used_active_time_main_thread" if VALKEY_9_1: 0,
    )
}

/// Writes the Commandstats section. CPU time is not modelled, so `usec` is always zero.
pub(super) fn commands(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    node.server.stats.all_command_stats().try_for_each(|(name, stats)| {
        write!(out, "cmdstat_{name}:calls={},usec=0,usec_per_call=0.00,", stats.calls)?;
        write!(out, "rejected_calls={},failed_calls={}\r\n", stats.rejected, stats.failed)
    })
}

pub(super) fn errors(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    for (code, count) in &node.server.stats.errors {
        write!(out, "errorstat_{code}:count={count}\r\n")?;
    }
    Ok(())
}

pub(super) fn cluster(out: &mut InfoText, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    lines!(out, "cluster_enabled": u8::from(node.in_cluster_mode()))
}

pub(super) fn keyspace(out: &mut InfoText, node: &Node, ctx: &Ctx<'_>) -> fmt::Result {
    for (number, keys) in node.keys.databases() {
        let mut count = keys.len();
        let mut expiring = keys.expiring_count();
        if node.has_import_job() {
            let jobs = &node.slot_migration;
            count -= jobs.imported_slots().map(|slot| keys.count_in_slot(slot)).sum::<usize>();
            expiring -= keys.deadlines().filter(|(_, key)| jobs.imports_key(key)).count();
        }
        if count == 0 {
            continue;
        }

        let mean = match number {
            0 => node.server.storage.mean_ttl,
            // Only the expiry cycle of a master updates the average.
            _ if !node.is_master() => 0,
            _ => keys.mean_deadline().map_or(0, |mean| (mean - ctx.now.millis()).0.max(0)),
        };
        write!(out, "db{number}:keys={count},expires={expiring},avg_ttl={mean}")?;
        if SHOWS_SUBEXPIRY.is_in(node.config.version.release()) {
            write!(out, ",subexpiry={}", keys.hashes_with_deadlines())?;
        }
        if SHOWS_VOLATILE_ITEMS.is_in(node.config.version.release()) {
            write!(out, ",keys_with_volatile_items={}", keys.hashes_with_deadlines())?;
        }
        write!(out, "\r\n")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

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

        let all_names = |version| BTreeSet::from_iter(names(version, "default"));
        let newest = &all_names("redis-8.12") | &all_names("valkey-9.2");
        let mut added = &newest - &all_names("6.2.3");
        added.retain(|name| !shown_early.contains(&name.as_str()));

        let recording = include_str!("../../../tests/data/series/info.txt");
        for (release, real) in names_by_release(recording) {
            let mut versions = Version::one_per_series();
            let (version, _) =
                versions.find(|(_, it)| it.release().is_in_series_of(release)).unwrap();
            let modelled = all_names(version);
            for name in &added {
                assert_eq!(
                    modelled.contains(name),
                    real.contains(name.as_str()),
                    "{version}: {name}"
                );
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
