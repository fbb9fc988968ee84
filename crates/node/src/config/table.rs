//! The Redis 6.2 directives, in the order in which `CONFIG GET` lists them.
//!
//! Names, defaults and ranges match Redis. Most directives that affect the simulation are bound to
//! fields of [`Config`]. The others are stored as text, and their rows end with a [`Support`].

use crate::config::directive::{ConfigDirective, ValueStorage};
use crate::config::setting::{
    AppendFsync, DirectiveValue, SettingKind, merge_limits, resolve_path, yes_no,
};
use crate::config::support::Support::{self, Irrelevant, Modelled};
use crate::config::support::{
    ACL, ANNOUNCEMENTS, AOF_REWRITES, AOF_SYNC, AOF_TAIL, BUFFERS, EXPIRY, KEEPALIVE, LATENCY,
    LOG_LIMITS, OUTPUT_BUFFERS, SCRIPT_EFFECTS, TCP_OPTIONS, TRACKING,
};
use crate::config::{Config, DisklessLoad, Mode};
use sim_core::text::Level;
use sim_store::commands::EventClass;

const MAX: i64 = i64::MAX;
const INT_MAX: i64 = i32::MAX as i64;
const INT_MIN: i64 = i32::MIN as i64;
const UINT_MAX: i64 = u32::MAX as i64;

/// Defines a directive that is stored as text.
const fn untyped(
    name: &'static str,
    alias: Option<&'static str>,
    kind: SettingKind,
    default: &'static str,
    support: Support,
) -> ConfigDirective {
    let storage = ValueStorage::Untyped(default);
    ConfigDirective { name, alias, kind, immutable: false, hidden: false, support, storage }
}

/// Defines a directive that is stored as text and cannot be changed by `CONFIG SET`.
const fn immutable(
    name: &'static str,
    alias: Option<&'static str>,
    kind: SettingKind,
    default: &'static str,
    support: Support,
) -> ConfigDirective {
    ConfigDirective { immutable: true, ..untyped(name, alias, kind, default, support) }
}

/// Defines a directive bound to a `bool` field.
macro_rules! flag {
    ($name:literal, $alias:expr, $field:ident) => {
        ConfigDirective {
            alias: $alias,
            ..custom(
                $name,
                SettingKind::YesNo,
                |config| yes_no(config.$field).to_owned(),
                |config, setting| {
                    if let DirectiveValue::Flag(on) = setting {
                        config.$field = on;
                    }
                },
            )
        }
    };
}

/// Defines a directive bound to an integer field. The range must fit the field's type.
macro_rules! number {
    ($name:literal, $alias:expr, $kind:expr, $field:ident $(. $part:tt)?) => {
        ConfigDirective {
            alias: $alias,
            ..custom($name, $kind, |config| config.$field $(. $part)?.to_string(), |config, setting| {
                if let DirectiveValue::Number(number) = setting {
                    // The value has been range-checked, so the cast cannot truncate.
                    config.$field $(. $part)? = number as _;
                }
            })
        }
    };
}

const fn custom(
    name: &'static str,
    kind: SettingKind,
    get: fn(&Config) -> String,
    set: fn(&mut Config, DirectiveValue<'_>),
) -> ConfigDirective {
    ConfigDirective {
        name,
        alias: None,
        kind,
        immutable: false,
        hidden: false,
        support: Modelled,
        storage: ValueStorage::Field { get, set },
    }
}

const NO_FAILOVER: ConfigDirective = ConfigDirective {
    alias: Some("cluster-slave-no-failover"),
    ..custom(
        "cluster-replica-no-failover",
        SettingKind::YesNo,
        |config| {
            if config.no_failover_if_empty {
                "if-empty"
            } else {
                yes_no(config.replica_no_failover)
            }
            .to_owned()
        },
        |config, setting| {
            let word = setting.to_string();
            config.replica_no_failover = word == "yes";
            config.no_failover_if_empty = word == "if-empty";
        },
    )
};

const ANNOUNCE_IP: ConfigDirective = custom(
    "cluster-announce-ip",
    SettingKind::Address,
    |config| config.announce_ip.map(|ip| ip.to_string()).unwrap_or_default(),
    |config, setting| {
        if let DirectiveValue::Text(text) = setting {
            config.announce_ip = text.parse().ok();
        }
    },
);

/// Defines a directive whose keywords map to the variants of an enum field.
macro_rules! choice {
    ($name:literal, $field:ident, [$($word:literal => $value:path),+ $(,)?]) => {
        custom(
            $name,
            SettingKind::Choice(&[$($word),+]),
            |config| match config.$field {
                $($value => $word.to_owned()),+
            },
            |config, setting| match setting {
                $(DirectiveValue::Text($word) => config.$field = $value,)+
                _ => {}
            },
        )
    };
}

const APPEND_FSYNC: ConfigDirective = choice!("appendfsync", append_fsync, [
    "everysec" => AppendFsync::EverySecond,
    "always" => AppendFsync::Always,
    "no" => AppendFsync::No,
]);

const DISKLESS_LOAD: ConfigDirective = choice!("repl-diskless-load", repl_diskless_load, [
    "disabled" => DisklessLoad::Disabled,
    "on-empty-db" => DisklessLoad::OnEmptyDb,
    "swapdb" => DisklessLoad::SwapDb,
]);

const LOG_LEVEL: ConfigDirective = choice!("loglevel", loglevel, [
    "debug" => Level::Debug,
    "verbose" => Level::Verbose,
    "notice" => Level::Notice,
    "warning" => Level::Warning,
]);

/// `CONFIG SET` cannot switch cluster mode on or off.
const CLUSTER_ENABLED: ConfigDirective = ConfigDirective {
    immutable: true,
    ..custom(
        "cluster-enabled",
        SettingKind::YesNo,
        |config| yes_no(config.mode == Mode::Cluster).to_owned(),
        |config, setting| {
            if let DirectiveValue::Flag(on) = setting {
                config.mode = if on { Mode::Cluster } else { Mode::Standalone };
            }
        },
    )
};

/// As in Redis, `hz` is clamped to between 1 and 500 instead of being rejected.
const HZ: ConfigDirective = custom(
    "hz",
    SettingKind::Integer(0, INT_MAX),
    |config| config.hz.to_string(),
    |config, setting| {
        if let DirectiveValue::Number(number) = setting {
            config.hz = number.clamp(1, 500) as u32;
        }
    },
);

const KEYSPACE_EVENTS: ConfigDirective = custom(
    "notify-keyspace-events",
    SettingKind::Events,
    |config| config.keyspace_events.to_flag_string(config.version.release()),
    |config, setting| {
        let flags = EventClass::parse(&setting.to_string(), config.version.release());
        config.keyspace_events = flags.unwrap_or_default();
    },
);

const SAVE: ConfigDirective = custom(
    "save",
    SettingKind::SavePoints,
    |config| DirectiveValue::SavePoints(config.save.clone()).to_string(),
    |config, setting| {
        if let DirectiveValue::SavePoints(points) = setting {
            config.save = points;
        }
    },
);

/// The `client-output-buffer-limit` directive. Client classes that are missing from a new value
/// keep their current limits.
const OUTPUT_LIMITS: ConfigDirective = ConfigDirective {
    support: OUTPUT_BUFFERS,
    ..custom(
        "client-output-buffer-limit",
        SettingKind::OutputLimits,
        output_limits,
        |config, setting| {
            if let DirectiveValue::Text(text) = setting {
                let merged = merge_limits(&output_limits(config), text);
                config.untyped.insert("client-output-buffer-limit", merged);
            }
        },
    )
};

pub(super) fn output_limits(config: &Config) -> String {
    match config.untyped.get("client-output-buffer-limit") {
        Some(limits) => limits.clone(),
        None => "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60".to_owned(),
    }
}

/// Redis calls `chdir`, so a relative path is resolved against the current directory.
const DIRECTORY: ConfigDirective =
    custom("dir", SettingKind::Directory, directory, |config, setting| {
        if let DirectiveValue::Text(text) = setting {
            let path = resolve_path(&directory(config), text);
            config.untyped.insert("dir", path);
        }
    });

fn directory(config: &Config) -> String {
    config.untyped.get("dir").cloned().unwrap_or_else(|| "/data".to_owned())
}

const REPLICA_ANNOUNCE_IP: ConfigDirective = ConfigDirective {
    alias: Some("slave-announce-ip"),
    ..custom(
        "replica-announce-ip",
        SettingKind::Text,
        |config| config.replica_announce_ip.clone(),
        |config, setting| {
            if let DirectiveValue::Text(text) = setting {
                text.clone_into(&mut config.replica_announce_ip);
            }
        },
    )
};

/// Defines a directive that is valid only in config files.
const fn file_only(name: &'static str, default: &'static str) -> ConfigDirective {
    ConfigDirective {
        hidden: true,
        ..immutable(name, None, SettingKind::Text, default, Irrelevant)
    }
}

/// File-only directives that real servers accept but the simulator does not model.
pub(super) const NOT_MODELLED: [&str; 5] =
    ["include", "loadmodule", "rename-command", "sentinel", "user"];

#[rustfmt::skip]
pub(super) static DIRECTIVES: &[ConfigDirective] = &[
    immutable("rdbchecksum", None, SettingKind::YesNo, "yes", Irrelevant),
    immutable("daemonize", None, SettingKind::YesNo, "no", Irrelevant),
    immutable("io-threads-do-reads", None, SettingKind::YesNo, "no", Irrelevant),
    untyped("lua-replicate-commands", None, SettingKind::YesNo, "yes", SCRIPT_EFFECTS),
    immutable("always-show-logo", None, SettingKind::YesNo, "no", Irrelevant),
    untyped("protected-mode", None, SettingKind::YesNo, "yes", Irrelevant),
    untyped("rdbcompression", None, SettingKind::YesNo, "yes", Irrelevant),
    untyped("rdb-del-sync-files", None, SettingKind::YesNo, "no", Modelled),
    untyped("activerehashing", None, SettingKind::YesNo, "yes", Irrelevant),
    untyped("stop-writes-on-bgsave-error", None, SettingKind::YesNo, "yes", Irrelevant),
    immutable("set-proc-title", None, SettingKind::YesNo, "yes", Irrelevant),
    untyped("dynamic-hz", None, SettingKind::YesNo, "yes", Irrelevant),
    untyped("lazyfree-lazy-eviction", None, SettingKind::YesNo, "no", Irrelevant),
    untyped("lazyfree-lazy-expire", None, SettingKind::YesNo, "no", Irrelevant),
    untyped("lazyfree-lazy-server-del", None, SettingKind::YesNo, "no", Irrelevant),
    untyped("lazyfree-lazy-user-del", None, SettingKind::YesNo, "no", Irrelevant),
    untyped("lazyfree-lazy-user-flush", None, SettingKind::YesNo, "no", Modelled),
    untyped("repl-disable-tcp-nodelay", None, SettingKind::YesNo, "no", TCP_OPTIONS),
    flag!("repl-diskless-sync", None, repl_diskless_sync),
    untyped("gopher-enabled", None, SettingKind::YesNo, "no", Irrelevant),
    untyped("aof-rewrite-incremental-fsync", None, SettingKind::YesNo, "yes", Irrelevant),
    untyped("no-appendfsync-on-rewrite", None, SettingKind::YesNo, "no", AOF_SYNC),
    flag!("cluster-require-full-coverage", None, require_full_coverage),
    untyped("rdb-save-incremental-fsync", None, SettingKind::YesNo, "yes", Irrelevant),
    untyped("aof-load-truncated", None, SettingKind::YesNo, "yes", AOF_TAIL),
    untyped("aof-use-rdb-preamble", None, SettingKind::YesNo, "yes", Modelled),
    NO_FAILOVER,
    untyped("replica-lazy-flush", Some("slave-lazy-flush"), SettingKind::YesNo, "no", Modelled),
    flag!("replica-serve-stale-data", Some("slave-serve-stale-data"), replica_serve_stale_data),
    flag!("replica-read-only", Some("slave-read-only"), replica_read_only),
    untyped("replica-ignore-maxmemory", Some("slave-ignore-maxmemory"), SettingKind::YesNo, "yes", Modelled),
    untyped("jemalloc-bg-thread", None, SettingKind::YesNo, "yes", Irrelevant),
    untyped("activedefrag", None, SettingKind::OnlyNo, "no", Irrelevant),
    immutable("syslog-enabled", None, SettingKind::YesNo, "no", Irrelevant),
    CLUSTER_ENABLED,
    flag!("appendonly", None, appendonly),
    flag!("cluster-allow-reads-when-down", None, allow_reads_when_down),
    untyped("crash-log-enabled", None, SettingKind::YesNo, "yes", Irrelevant),
    untyped("crash-memcheck-enabled", None, SettingKind::YesNo, "yes", Irrelevant),
    untyped("use-exit-on-panic", None, SettingKind::YesNo, "no", Irrelevant),
    untyped("disable-thp", None, SettingKind::YesNo, "yes", Irrelevant),
    flag!("cluster-allow-replica-migration", None, allow_replica_migration),
    untyped("replica-announced", None, SettingKind::YesNo, "yes", Modelled),
    immutable("aclfile", None, SettingKind::Text, "", ACL),
    immutable("unixsocket", None, SettingKind::Text, "", Irrelevant),
    immutable("pidfile", None, SettingKind::Text, "", Irrelevant),
    REPLICA_ANNOUNCE_IP,
    untyped("masteruser", None, SettingKind::Text, "", Modelled),
    ANNOUNCE_IP,
    immutable("syslog-ident", None, SettingKind::Text, "redis", Irrelevant),
    untyped("dbfilename", None, SettingKind::FileName, "dump.rdb", Irrelevant),
    immutable("appendfilename", None, SettingKind::FileName, "appendonly.aof", Irrelevant),
    immutable("server_cpulist", None, SettingKind::Text, "", Irrelevant),
    immutable("bio_cpulist", None, SettingKind::Text, "", Irrelevant),
    immutable("aof_rewrite_cpulist", None, SettingKind::Text, "", Irrelevant),
    immutable("bgsave_cpulist", None, SettingKind::Text, "", Irrelevant),
    untyped("ignore-warnings", None, SettingKind::Text, "", Irrelevant),
    untyped("proc-title-template", None, SettingKind::Text, "{title} {listen-addr} {server-mode}", Irrelevant),
    untyped("masterauth", None, SettingKind::Text, "", Modelled),
    untyped("requirepass", None, SettingKind::Text, "", Modelled),
    immutable("supervised", None, SettingKind::Choice(&["upstart", "systemd", "auto", "no"]), "no", Irrelevant),
    immutable("syslog-facility", None, SettingKind::Choice(&["user", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"]), "local0", Irrelevant),
    DISKLESS_LOAD,
    LOG_LEVEL,
    untyped("maxmemory-policy", None, SettingKind::Choice(&["volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl", "allkeys-lru", "allkeys-lfu", "allkeys-random", "noeviction"]), "noeviction", Modelled),
    APPEND_FSYNC,
    untyped("oom-score-adj", None, SettingKind::Choice(&["no", "yes", "relative", "absolute"]), "no", Irrelevant),
    untyped("acl-pubsub-default", None, SettingKind::Choice(&["allchannels", "resetchannels"]), "allchannels", Modelled),
    untyped("sanitize-dump-payload", None, SettingKind::Choice(&["no", "yes", "clients"]), "no", Irrelevant),
    immutable("databases", None, SettingKind::Integer(1, INT_MAX), "16", Irrelevant),
    number!("port", None, SettingKind::Integer(0, 65535), port),
    immutable("io-threads", None, SettingKind::Integer(1, 128), "1", Irrelevant),
    untyped("auto-aof-rewrite-percentage", None, SettingKind::Integer(0, INT_MAX), "100", AOF_REWRITES),
    number!("cluster-replica-validity-factor", Some("cluster-slave-validity-factor"), SettingKind::Integer(0, INT_MAX), replica_validity_factor),
    untyped("list-max-ziplist-size", None, SettingKind::Integer(INT_MIN, INT_MAX), "-2", Irrelevant),
    untyped("tcp-keepalive", None, SettingKind::Integer(0, INT_MAX), "300", KEEPALIVE),
    number!("cluster-migration-barrier", None, SettingKind::Integer(0, INT_MAX), migration_barrier),
    untyped("active-defrag-cycle-min", None, SettingKind::Integer(1, 99), "1", Irrelevant),
    untyped("active-defrag-cycle-max", None, SettingKind::Integer(1, 99), "25", Irrelevant),
    untyped("active-defrag-threshold-lower", None, SettingKind::Integer(0, 1000), "10", Irrelevant),
    untyped("active-defrag-threshold-upper", None, SettingKind::Integer(0, 1000), "100", Irrelevant),
    untyped("lfu-log-factor", None, SettingKind::Integer(0, INT_MAX), "10", Irrelevant),
    untyped("lfu-decay-time", None, SettingKind::Integer(0, INT_MAX), "1", Irrelevant),
    number!("replica-priority", Some("slave-priority"), SettingKind::Integer(0, INT_MAX), replica_priority),
    number!("repl-diskless-sync-delay", None, SettingKind::Integer(0, INT_MAX), repl_diskless_sync_delay),
    untyped("maxmemory-samples", None, SettingKind::Integer(1, INT_MAX), "5", Irrelevant),
    untyped("maxmemory-eviction-tenacity", None, SettingKind::Integer(0, 100), "10", Irrelevant),
    number!("timeout", None, SettingKind::Integer(0, INT_MAX), idle_timeout),
    number!("replica-announce-port", Some("slave-announce-port"), SettingKind::Integer(0, 65535), replica_announce_port),
    immutable("tcp-backlog", None, SettingKind::Integer(0, INT_MAX), "511", Irrelevant),
    number!("cluster-announce-bus-port", None, SettingKind::Integer(0, 65535), announce_bus_port),
    number!("cluster-announce-port", None, SettingKind::Integer(0, 65535), announce_port),
    untyped("cluster-announce-tls-port", None, SettingKind::Integer(0, 65535), "0", ANNOUNCEMENTS),
    number!("repl-timeout", None, SettingKind::Integer(1, INT_MAX), repl_timeout),
    number!("repl-ping-replica-period", Some("repl-ping-slave-period"), SettingKind::Integer(1, INT_MAX), repl_ping_replica_period),
    untyped("list-compress-depth", None, SettingKind::Integer(0, INT_MAX), "0", Irrelevant),
    number!("rdb-key-save-delay", None, SettingKind::Integer(INT_MIN, INT_MAX), rdb_key_save_delay),
    number!("key-load-delay", None, SettingKind::Integer(INT_MIN, INT_MAX), key_load_delay),
    untyped("active-expire-effort", None, SettingKind::Integer(1, 10), "1", EXPIRY),
    HZ,
    number!("min-replicas-to-write", Some("min-slaves-to-write"), SettingKind::Integer(0, INT_MAX), min_replicas_to_write),
    number!("min-replicas-max-lag", Some("min-slaves-max-lag"), SettingKind::Integer(0, INT_MAX), min_replicas_max_lag),
    number!("maxclients", None, SettingKind::Integer(1, UINT_MAX), maxclients),
    untyped("active-defrag-max-scan-fields", None, SettingKind::Integer(1, MAX), "1000", Irrelevant),
    number!("slowlog-max-len", None, SettingKind::Integer(0, MAX), slowlog_max_len),
    untyped("acllog-max-len", None, SettingKind::Integer(0, MAX), "128", LOG_LIMITS),
    untyped("lua-time-limit", None, SettingKind::Integer(0, MAX), "5000", Modelled),
    number!("cluster-node-timeout", None, SettingKind::Integer(0, MAX), node_timeout.0),
    number!("slowlog-log-slower-than", None, SettingKind::Integer(-1, MAX), slowlog_log_slower_than),
    untyped("latency-monitor-threshold", None, SettingKind::Integer(0, MAX), "0", LATENCY),
    untyped("proto-max-bulk-len", None, SettingKind::Bytes(1 << 20, MAX), "536870912", BUFFERS),
    untyped("stream-node-max-entries", None, SettingKind::Integer(0, MAX), "100", Modelled),
    number!("repl-backlog-size", None, SettingKind::Bytes(1, MAX), repl_backlog_size),
    number!("maxmemory", None, SettingKind::Bytes(0, MAX), maxmemory),
    untyped("hash-max-ziplist-entries", None, SettingKind::Integer(0, MAX), "512", Irrelevant),
    untyped("set-max-intset-entries", None, SettingKind::Integer(0, MAX), "512", Irrelevant),
    untyped("zset-max-ziplist-entries", None, SettingKind::Integer(0, MAX), "128", Irrelevant),
    untyped("active-defrag-ignore-bytes", None, SettingKind::Bytes(1, MAX), "104857600", Irrelevant),
    untyped("hash-max-ziplist-value", None, SettingKind::Bytes(0, MAX), "64", Irrelevant),
    untyped("stream-node-max-bytes", None, SettingKind::Bytes(0, MAX), "4096", Modelled),
    untyped("zset-max-ziplist-value", None, SettingKind::Bytes(0, MAX), "64", Irrelevant),
    untyped("hll-sparse-max-bytes", None, SettingKind::Bytes(0, MAX), "3000", Irrelevant),
    untyped("tracking-table-max-keys", None, SettingKind::Integer(0, MAX), "1000000", TRACKING),
    untyped("client-query-buffer-limit", None, SettingKind::Bytes(1 << 20, MAX), "1073741824", BUFFERS),
    number!("repl-backlog-ttl", None, SettingKind::Integer(0, MAX), repl_backlog_ttl),
    untyped("auto-aof-rewrite-min-size", None, SettingKind::Bytes(0, MAX), "67108864", AOF_REWRITES),
    immutable("logfile", None, SettingKind::Text, "", Irrelevant),
    untyped("watchdog-period", None, SettingKind::Integer(0, INT_MAX), "0", Irrelevant),
    DIRECTORY,
    SAVE,
    OUTPUT_LIMITS,
    immutable("unixsocketperm", None, SettingKind::Text, "0", Irrelevant),
    immutable("replicaof", Some("slaveof"), SettingKind::OnlyEmpty, "", Modelled),
    KEYSPACE_EVENTS,
    untyped("bind", None, SettingKind::Text, "", Modelled),
    untyped("oom-score-adj-values", None, SettingKind::Text, "0 200 800", Irrelevant),
    file_only("cluster-config-file", "nodes.conf"),
    // Redis has ignored these since 3.2.
    file_only("list-max-ziplist-entries", ""),
    file_only("list-max-ziplist-value", ""),
];
