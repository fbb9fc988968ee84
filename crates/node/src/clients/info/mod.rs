//! The INFO command.
//!
//! The field names and their order follow Redis 6.2.3. The `fields` and `sections` modules add the
//! fields of later releases. Values that are not simulated, such as memory and CPU usage, are
//! reported as plausible constants so that monitoring tools can parse them.

mod fields;
mod memory;
mod sections;

pub(crate) use sections::{BUILTIN_MODULE, BuiltinModule};

use std::fmt::{self, Write as _};

use crate::Node;
use crate::effect::Ctx;
use crate::persistence::child::ChildTask;
use sim_core::Since;
use sim_core::text::format_with;
use sim_core::text::number::percentage;

type InfoWriter = fn(&mut String, &Node, &Ctx<'_>) -> fmt::Result;

struct Section {
    since: Since,
    title: &'static str,
    write_fields: InfoWriter,
    /// True if INFO without arguments shows the section.
    is_default: bool,
}

impl Section {
    const fn default_section(
        since: Since,
        title: &'static str,
        write_fields: InfoWriter,
    ) -> Section {
        Section { since, title, write_fields, is_default: true }
    }

    const fn optional_section(
        since: Since,
        title: &'static str,
        write_fields: InfoWriter,
    ) -> Section {
        Section { since, title, write_fields, is_default: false }
    }

    /// Writes the title and the fields that the node's release has.
    fn write(&self, out: &mut String, node: &Node, ctx: &Ctx<'_>) -> fmt::Result {
        let separator = if out.is_empty() { "" } else { "\r\n" };
        write!(out, "{separator}# {}\r\n", self.title)?;
        if !HAS_LATER_FIELDS.is_in(node.config.version.release()) {
            return (self.write_fields)(out, node, ctx);
        }

        let mut base_fields = String::new();
        (self.write_fields)(&mut base_fields, node, ctx)?;
        out.write_str(&fields::insert_newer_fields(node, &base_fields))
    }
}

const REDIS_6_2: Since = Since::redis(6, 2);

/// The INFO sections, in output order.
const SECTIONS: [Section; 19] = [
    Section::default_section(REDIS_6_2, "Server", server),
    Section::optional_section(Since::valkey(9, 1), "TLS", sections::tls),
    Section::default_section(REDIS_6_2, "Clients", clients),
    Section::default_section(REDIS_6_2, "Memory", memory::memory),
    Section::default_section(REDIS_6_2, "Persistence", persistence),
    Section::default_section(Since::redis(8, 0), "Threads", sections::threads),
    Section::default_section(REDIS_6_2, "Stats", stats),
    Section::default_section(REDIS_6_2, "Replication", replication),
    Section::default_section(REDIS_6_2, "CPU", cpu),
    Section::default_section(Since::redis(8, 6), "Hotkeys", empty_section),
    Section::default_section(REDIS_6_2, "Modules", sections::modules),
    Section::optional_section(REDIS_6_2, "Commandstats", commands),
    Section::default_section(REDIS_6_2, "Errorstats", errors),
    Section::optional_section(Since::redis(7, 0), "Latencystats", sections::latency),
    Section::default_section(REDIS_6_2, "Cluster", cluster),
    Section::optional_section(Since::valkey(9, 1), "Cluster Info", sections::cluster_info),
    Section::optional_section(Since::valkey(9, 1), "Scripting Engines", sections::engines),
    Section::default_section(REDIS_6_2, "Keyspace", keyspace),
    Section::default_section(Since::redis(8, 0), "Keysizes", sections::key_sizes),
];

/// Returns the INFO output for one section, or for `default`, `all` or `everything`.
#[must_use]
pub(crate) fn text(node: &Node, ctx: &Ctx<'_>, section: &str) -> String {
    format_sections(node, ctx, &[section])
}

/// Returns the INFO output for several sections. Since Redis 7.0, INFO accepts more than one
/// section name.
pub(crate) fn format_sections(node: &Node, ctx: &Ctx<'_>, sections: &[&str]) -> String {
    let is_named = |name: &str| sections.iter().any(|section| section.eq_ignore_ascii_case(name));
    let wants_all = is_named("all") || is_named("everything");
    let wants_default = is_named("default");
    let release = node.config.version.release();

    format_with(|out| {
        for section in &SECTIONS {
            let is_wanted = wants_all
                || (wants_default && section.is_default)
                || is_named(section_argument(section.title));
            if is_wanted && section.since.is_in(release) {
                section.write(out, node, ctx)?;
            }
        }
        Ok(())
    })
}

/// Returns the INFO argument that selects the section with this title.
fn section_argument(title: &'static str) -> &'static str {
    match title {
        "Cluster Info" => "cluster_info",
        "Scripting Engines" => "scriptingengines",
        title => title,
    }
}

/// Writes `name:value` lines.
macro_rules! lines {
    ($out:expr, $($name:literal: $value:expr),+ $(,)?) => {{
        $(write!($out, concat!($name, ":{}\r\n"), $value)?;)+
        Ok(())
    }};
}
use lines;

/// Since Redis 7.0, INFO has additional fields, which the `fields` module inserts.
const HAS_LATER_FIELDS: Since = Since::redis(7, 0);
const SHOWS_SUBEXPIRY: Since = Since::redis(7, 4);
const SHOWS_VOLATILE_ITEMS: Since = Since::valkey(9, 0);

fn empty_section(_: &mut String, _: &Node, _: &Ctx<'_>) -> fmt::Result {
    Ok(())
}

fn server(out: &mut String, node: &Node, ctx: &Ctx<'_>) -> fmt::Result {
    let uptime = ctx.now.secs() - node.process.started.0 / 1_000;
    lines!(out,
        "redis_version": node.config.version.redis_compat_version(),
        "redis_git_sha1": "00000000",
        "redis_git_dirty": 0,
        "redis_build_id": "0",
        "redis_mode": node.config.mode.as_str(),
        "os": "Linux 5.4.0 x86_64",
        "arch_bits": 64,
        "multiplexing_api": "epoll",
        "atomicvar_api": "atomic-builtin",
        "gcc_version": "9.3.0",
        "process_id": node.process.pid,
        "process_supervised": "no",
        "run_id": node.server.run_id,
        "tcp_port": node.config.port,
        "server_time_usec": ctx.now.0,
        "uptime_in_seconds": uptime,
        "uptime_in_days": uptime / 86_400,
        "hz": node.config.hz,
        "configured_hz": node.config.hz,
        "lru_clock": ctx.now.secs() & 0xff_ffff,
        "executable": "/usr/local/bin/redis-server",
        "config_file": "/data/redis.conf",
        "io_threads_active": 0,
    )?;
    if let Some(shutdown) = &node.server.shutdown {
        lines!(out, "shutdown_in_milliseconds": (shutdown.deadline - ctx.now.millis()).0,)?;
    }
    Ok(())
}

fn clients(out: &mut String, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    lines!(out,
        "connected_clients": node.connected_clients(),
        "cluster_connections": node.cluster_connections(),
        "maxclients": node.config.maxclients,
        "client_recent_max_input_buffer": 24,
        "client_recent_max_output_buffer": 0,
        "blocked_clients": node.clients.blocked_order.len(),
        "tracking_clients": node.clients.tracked_keys.clients,
        "clients_in_timeout_table": 0,
    )
}

fn persistence(out: &mut String, node: &Node, ctx: &Ctx<'_>) -> fmt::Result {
    let storage = &node.server.storage;
    let now = ctx.now.secs();
    let save_seconds = storage.saving_since().map(|start| now - start);
    let rewrite_seconds = storage.child_start_time(ChildTask::Rewrite).map(|start| now - start);

    lines!(out,
        "loading": u8::from(node.is_loading()),
        "current_cow_size": 0,
        "current_cow_size_age": 0,
        "current_fork_perc": "0.00",
        "current_save_keys_processed": 0,
        "current_save_keys_total": 0,
        "rdb_changes_since_last_save": storage.dirty,
        "rdb_bgsave_in_progress": u8::from(storage.is_saving()),
        "rdb_last_save_time": storage.last_save,
        "rdb_last_bgsave_status": "ok",
        "rdb_last_bgsave_time_sec": storage.last_duration.unwrap_or(-1),
        "rdb_current_bgsave_time_sec": save_seconds.unwrap_or(-1),
        "rdb_last_cow_size": 0,
        "aof_enabled": u8::from(node.config.appendonly),
        "aof_rewrite_in_progress": u8::from(rewrite_seconds.is_some()),
        "aof_rewrite_scheduled": u8::from(storage.rewrite_scheduled),
        "aof_last_rewrite_time_sec": storage.last_rewrite_duration.unwrap_or(-1),
        "aof_current_rewrite_time_sec": rewrite_seconds.unwrap_or(-1),
        "aof_last_bgrewrite_status": "ok",
        "aof_last_write_status": "ok",
        "aof_last_cow_size": 0,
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

    match &node.loading {
        Some(loading) => out.write_str(&loading.info(ctx.now.secs())),
        None => Ok(()),
    }
}

fn stats(out: &mut String, node: &Node, _: &Ctx<'_>) -> fmt::Result {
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
        "instantaneous_input_kbps": percentage(input_rate, KILOBYTE_DIVISOR),
        "instantaneous_output_kbps": percentage(output_rate, KILOBYTE_DIVISOR),
        "rejected_connections": stats.refused_connections,
        "sync_full": stats.sync_full,
        "sync_partial_ok": stats.sync_partial,
        "sync_partial_err": stats.sync_refused,
        "expired_keys": stats.expired,
        "expired_stale_perc": percentage(stats.expired_stale_ratio, 1_000_000),
        "expired_time_cap_reached_count": 0,
        "expire_cycle_cpu_milliseconds": 0,
        "evicted_keys": 0,
        "keyspace_hits": stats.hits,
        "keyspace_misses": stats.misses,
        "pubsub_channels": node.clients.subscriptions.channels.len(),
        "pubsub_patterns": node.clients.subscriptions.patterns.len(),
        "latest_fork_usec": 0,
        "total_forks": stats.forks,
        "migrate_cached_sockets": 0,
        "slave_expires_tracked_keys": 0,
        "active_defrag_hits": 0,
        "active_defrag_misses": 0,
        "active_defrag_key_hits": 0,
        "active_defrag_key_misses": 0,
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
    )
}

fn replication(out: &mut String, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    out.push_str(&node.replication_info());
    Ok(())
}

fn cpu(out: &mut String, _: &Node, _: &Ctx<'_>) -> fmt::Result {
    lines!(out,
        "used_cpu_sys": "0.000000",
        "used_cpu_user": "0.000000",
        "used_cpu_sys_children": "0.000000",
        "used_cpu_user_children": "0.000000",
        "used_cpu_sys_main_thread": "0.000000",
        "used_cpu_user_main_thread": "0.000000",
    )
}

/// Writes the Commandstats section. CPU time is not modelled, so `usec` is always zero.
fn commands(out: &mut String, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    node.server.stats.all_command_stats().try_for_each(|(name, stats)| {
        write!(out, "cmdstat_{name}:calls={},usec=0,usec_per_call=0.00,", stats.calls)?;
        write!(out, "rejected_calls={},failed_calls={}\r\n", stats.rejected, stats.failed)
    })
}

fn errors(out: &mut String, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    for (code, count) in &node.server.stats.errors {
        write!(out, "errorstat_{code}:count={count}\r\n")?;
    }
    Ok(())
}

fn cluster(out: &mut String, node: &Node, _: &Ctx<'_>) -> fmt::Result {
    lines!(out, "cluster_enabled": u8::from(node.in_cluster_mode()))
}

fn keyspace(out: &mut String, node: &Node, ctx: &Ctx<'_>) -> fmt::Result {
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
    use crate::lab::{Lab, endpoint};
    use sim_core::Reply;

    /// Returns the value of an INFO field.
    fn info(lab: &mut Lab, node: usize, name: &str) -> String {
        let Reply::Bulk(text) = lab.ask(node, "INFO everything") else {
            panic!("expected a bulk string")
        };
        let text = String::from_utf8(text).unwrap();
        let mut values = text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        values.next().unwrap_or_default().to_owned()
    }

    fn calls(executed: u32, rejected: u32, failed: u32) -> String {
        format!(
            "calls={executed},usec=0,usec_per_call=0.00,rejected_calls={rejected},failed_calls={failed}"
        )
    }

    #[test]
    fn commandstats_separate_rejected_from_failed() {
        let mut lab = Lab::formed(3, 0, 2_000);
        lab.run(3_000);
        for words in ["SET {b} v", "GET {b}", "GET {a}", "GET", "LPUSH {b} v", "MULTI", "INCR {b}"]
        {
            lab.ask(0, words);
        }
        lab.ask(0, "EXEC");
        for (name, expected) in [
            ("get", calls(1, 2, 0)),
            ("lpush", calls(1, 0, 1)),
            ("incr", calls(1, 0, 1)),
            ("exec", calls(1, 0, 0)),
            ("multi", calls(1, 0, 0)),
            ("del", String::new()),
        ] {
            assert_eq!(info(&mut lab, 0, &format!("cmdstat_{name}")), expected, "{name}");
        }
        lab.ask(0, "CONFIG RESETSTAT");
        assert_eq!(info(&mut lab, 0, "cmdstat_get"), "");
        assert_eq!(info(&mut lab, 0, "total_connections_received"), "0");
    }

    #[test]
    fn replication_commands_are_counted_0_3_2() {
        let mut lab = Lab::formed(3, 0, 2_000);
        lab.run(3_000);
        lab.act(1, |node, ctx| node.set_master(ctx, endpoint(0)));
        lab.run(1_500);
        assert_eq!(info(&mut lab, 0, "cmdstat_ping"), calls(1, 0, 0), "the handshake");
        assert_eq!(info(&mut lab, 0, "cmdstat_psync"), calls(1, 0, 0));
        assert_eq!(info(&mut lab, 0, "total_connections_received"), "2");
        for node in [0, 1] {
            lab.ask(node, "CONFIG RESETSTAT");
        }
        lab.run(20_000);
        let stats = (info(&mut lab, 0, "cmdstat_replconf"), info(&mut lab, 1, "cmdstat_ping"));
        assert_eq!(stats, (calls(20, 0, 0), calls(2, 0, 0)));
        lab.ask(0, "SET {b} v");
        let now = lab.now.millis();
        assert_eq!(lab.node(1).process.cached_time, now, "set by the master's command");
    }

    #[test]
    fn redirect_lookups_count_as_hits_and_misses_11_3() {
        let mut lab = Lab::formed(3, 0, 2_000);
        lab.run(3_000);
        lab.ask(0, "SET {b} v");
        lab.ask(0, &format!("CLUSTER SETSLOT 3300 MIGRATING {}", crate::lab::id(1)));
        lab.ask(0, "GET {b}x");
        lab.ask(0, "MGET {b}x {b}y");
        assert_eq!(info(&mut lab, 0, "keyspace_misses"), "3");
        lab.ask(0, "GET {b}");
        assert_eq!(info(&mut lab, 0, "keyspace_hits"), "2", "the key is looked up twice");
    }
}
