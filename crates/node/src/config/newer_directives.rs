//! Directives added after Redis 6.2, with the defaults that `CONFIG GET` shows on real servers.
//! Their values are stored as text. Each row ends with the [`Support`] of the directive.

use crate::config::persistence::SHUTDOWN_WORDS;
use crate::config::releases::SELECTS_SLOT_STATS;
use crate::config::setting::SettingKind;
use crate::config::support::Support::{self, Irrelevant, Modelled};
use crate::config::support::{
    ANNOUNCEMENTS, AOF_TAIL, BUFFERS, BUS_PORT, CLIENT_EVICTION, COLLATION, CONFIG_SAVES, EXPIRY,
    HEARTBEATS, LOADING, LOG_LIMITS, LUA_API, MIGRATION_LIMITS, OPEN_BUS, REDIS_COMPATIBILITY,
    REPLICA_ERRORS, RESERVED_CLIENTS, SCRIPT_CACHE, SNAPSHOTS, TCP_OPTIONS, THROTTLING,
};
use sim_core::{Release, Since};

const LOGS_JSON: Since = Since::valkey(9, 1);

/// A directive added after Redis 6.2.
#[derive(Debug, PartialEq, Eq)]
pub struct NewerDirective {
    pub name: &'static str,
    pub(crate) default: &'static str,
    /// The first Redis and Valkey releases that have this directive.
    pub since: Since,
    pub support: Support,
}

impl NewerDirective {
    /// Returns the kind of value. For most directives, it is inferred from the default.
    pub(super) fn kind(&self, release: Release) -> SettingKind {
        const INT_MAX: i64 = i32::MAX as i64;
        match self.name {
            "cluster-slot-stats-enabled" if SELECTS_SLOT_STATS.is_in(release) => {
                SettingKind::Choice(&["no", "yes", "cpu", "net", "cpu net", "net cpu"])
            }
            "shutdown-on-sigint" | "shutdown-on-sigterm" => {
                SettingKind::ShutdownOptions(SHUTDOWN_WORDS.get(release))
            }
            "cluster-replica-priority"
            | "events-per-io-thread"
            | "min-io-threads-avoid-copy-reply"
            | "min-string-size-avoid-copy-reply"
            | "min-string-size-avoid-copy-reply-threaded"
            | "repl-diskless-sync-max-replicas"
            | "shutdown-timeout" => SettingKind::Integer(0, INT_MAX),
            "cluster-databases"
            | "cluster-manual-failover-timeout"
            | "cluster-slot-migration-max-archived-tasks"
            | "lookahead" => SettingKind::Integer(1, INT_MAX),
            "active-defrag-cycle-us" => SettingKind::Integer(0, 100_000),
            "array-slice-size" => SettingKind::Integer(256, 65_536),
            "array-sparse-kmax" | "array-sparse-kmin" => SettingKind::Integer(0, 256),
            "cluster-announce-client-port" | "cluster-announce-client-tls-port" | "rdma-port" => {
                SettingKind::Integer(0, 65_535)
            }
            "cluster-compatibility-sample-ratio" => SettingKind::Integer(0, 100),
            "cluster-message-gossip-perc" => SettingKind::Integer(1, 100),
            "commandlog-reply-larger-than"
            | "commandlog-request-larger-than"
            | "rdma-completion-vector" => SettingKind::Integer(-1, i64::MAX),
            "loading-process-events-interval-bytes" => SettingKind::Integer(1_024, INT_MAX),
            "max-new-connections-per-cycle" | "max-new-tls-connections-per-cycle" => {
                SettingKind::Integer(1, 1_000)
            }
            "prefetch-batch-max-size" => SettingKind::Integer(0, 128),
            "slowlog-entry-max-argc" => SettingKind::Integer(2, INT_MAX),
            "slowlog-entry-max-string-len" => SettingKind::Integer(1, i64::MAX),
            "stream-idmp-duration" => SettingKind::Integer(1, 86_400),
            "stream-idmp-maxsize" => SettingKind::Integer(1, 10_000),
            "cluster-config-save-behavior" => SettingKind::Choice(&["sync", "best-effort"]),
            "log-format" if LOGS_JSON.is_in(release) => {
                SettingKind::Choice(&["legacy", "logfmt", "json"])
            }
            "log-format" => SettingKind::Choice(&["legacy", "logfmt"]),
            "log-timestamp-format" => SettingKind::Choice(&["legacy", "iso8601", "milliseconds"]),
            "propagation-error-behavior" => {
                SettingKind::Choice(&["ignore", "panic", "panic-on-replicas"])
            }
            "repl-compression" => SettingKind::Choice(&["no", "yes", "lz4", "zstd"]),
            "rdb-version-check" => SettingKind::Choice(&["strict", "relaxed"]),
            "enable-debug-command" | "enable-module-command" | "enable-protected-configs" => {
                SettingKind::Choice(&["no", "yes", "local"])
            }
            "cluster-link-sendbuf-limit" | "replica-full-sync-buffer-limit" => {
                SettingKind::Bytes(0, i64::MAX)
            }
            // These are sizes, but also accept a percentage and -1, respectively.
            "maxmemory-clients"
            | "maxmemory-scripts"
            | "slot-migration-max-failover-repl-bytes" => SettingKind::Text,
            _ => self.inferred_kind(),
        }
    }

    /// Returns the patch releases of older series that also have this directive. They are newer than
    /// the models of their series.
    #[must_use]
    pub fn backports(&self) -> Option<&'static str> {
        match self.name {
            "cluster-bus-port-protected-mode" => Some("Redis 8.2.10, 8.4.7, 8.6.7 and 8.8.3"),
            _ => None,
        }
    }

    /// Returns the directive of which this directive is a newer name.
    #[must_use]
    pub fn old_name(&self) -> Option<&'static str> {
        match self.name {
            "busy-reply-threshold" => Some("lua-time-limit"),
            "commandlog-execution-slower-than" => Some("slowlog-log-slower-than"),
            "commandlog-slow-execution-max-len" => Some("slowlog-max-len"),
            "hash-max-listpack-entries" => Some("hash-max-ziplist-entries"),
            "hash-max-listpack-value" => Some("hash-max-ziplist-value"),
            "list-max-listpack-size" => Some("list-max-ziplist-size"),
            "zset-max-listpack-entries" => Some("zset-max-ziplist-entries"),
            "zset-max-listpack-value" => Some("zset-max-ziplist-value"),
            "aof-rewrite-cpulist" => Some("aof_rewrite_cpulist"),
            "bgsave-cpulist" => Some("bgsave_cpulist"),
            "bio-cpulist" => Some("bio_cpulist"),
            "server-cpulist" => Some("server_cpulist"),
            "lua-enable-insecure-api" => Some("lua-enable-deprecated-api"),
            "primaryauth" => Some("masterauth"),
            "primaryuser" => Some("masteruser"),
            _ => None,
        }
    }

    fn inferred_kind(&self) -> SettingKind {
        match self.default {
            "ip" => SettingKind::Choice(&["ip", "hostname", "unknown-endpoint"]),
            "yes" | "no" => SettingKind::YesNo,
            text => match text.parse::<i64>() {
                Ok(1_048_576..) => SettingKind::Bytes(0, i64::MAX),
                Ok(_) => SettingKind::Integer(0, i64::MAX),
                Err(_) => SettingKind::Text,
            },
        }
    }
}

macro_rules! newer_directive {
    ($($since:expr => { $($name:literal = $default:literal => $support:ident,)+ })+) => {
        &[$($(
            NewerDirective { name: $name, default: $default, since: $since, support: $support },
        )+)+]
    };
}

/// The directives that `CONFIG GET *` shows. Stored snapshots can depend on their order.
const LISTED: &[NewerDirective] = newer_directive! {
    Since::redis(7, 0) => {
        "aof-disable-auto-gc" = "no" => Irrelevant,
        "aof-timestamp-enabled" = "no" => Irrelevant,
        "appenddirname" = "appendonlydir" => Irrelevant,
        "bind-source-addr" = "" => TCP_OPTIONS,
        "busy-reply-threshold" = "5000" => Modelled,
        "cluster-allow-pubsubshard-when-down" = "yes" => Modelled,
        "cluster-announce-hostname" = "" => Modelled,
        "cluster-link-sendbuf-limit" = "0" => BUFFERS,
        "cluster-port" = "0" => BUS_PORT,
        "cluster-preferred-endpoint-type" = "ip" => Modelled,
        "enable-debug-command" = "no" => Modelled,
        "enable-module-command" = "no" => Irrelevant,
        "enable-protected-configs" = "no" => Irrelevant,
        "hash-max-listpack-entries" = "512" => Irrelevant,
        "hash-max-listpack-value" = "64" => Irrelevant,
        "latency-tracking" = "yes" => Irrelevant,
        "latency-tracking-info-percentiles" = "50 99 99.9" => Irrelevant,
        "list-max-listpack-size" = "-2" => Irrelevant,
        "maxmemory-clients" = "0" => CLIENT_EVICTION,
        "propagation-error-behavior" = "ignore" => REPLICA_ERRORS,
        "repl-diskless-sync-max-replicas" = "0" => Modelled,
        "replica-ignore-disk-write-errors" = "no" => Irrelevant,
        "shutdown-on-sigint" = "default" => Irrelevant,
        "shutdown-on-sigterm" = "default" => Modelled,
        "shutdown-timeout" = "10" => Modelled,
        "socket-mark-id" = "0" => Irrelevant,
        "zset-max-listpack-entries" = "128" => Irrelevant,
        "zset-max-listpack-value" = "64" => Irrelevant,
    }
    Since::redis(7, 2) => {
        "cluster-announce-human-nodename" = "" => Modelled,
        "locale-collate" = "" => COLLATION,
        "set-max-listpack-entries" = "128" => Irrelevant,
        "set-max-listpack-value" = "64" => Irrelevant,
    }
    Since::redis(7, 4).and_valkey(8, 0) => {
        "aof-rewrite-cpulist" = "" => Irrelevant,
        "bgsave-cpulist" = "" => Irrelevant,
        "bio-cpulist" = "" => Irrelevant,
        "hide-user-data-from-log" = "yes" => Irrelevant,
        "max-new-connections-per-cycle" = "10" => Irrelevant,
        "max-new-tls-connections-per-cycle" = "1" => Irrelevant,
        "server-cpulist" = "" => Irrelevant,
    }
    Since::redis(8, 2).and_valkey(8, 0) => {
        "cluster-slot-stats-enabled" = "no" => Modelled,
        "prefetch-batch-max-size" = "16" => Irrelevant,
    }
    Since::redis(8, 0) => {
        "cluster-compatibility-sample-ratio" = "0" => Irrelevant,
        "replica-full-sync-buffer-limit" = "0" => Modelled,
    }
    Since::redis(8, 2) => {
        "vset-force-single-threaded-execution" = "no" => Irrelevant,
    }
    Since::redis(8, 4) => {
        "aof-load-corrupt-tail-max-size" = "0" => AOF_TAIL,
    }
    Since::redis(8, 8) => {
        "array-slice-size" = "4096" => Irrelevant,
        "array-sparse-kmax" = "10" => Irrelevant,
        "array-sparse-kmin" = "5" => Irrelevant,
    }
    Since::redis(8, 10) => {
        "backup-sealed-ttl" = "0" => Irrelevant,
        "backupdirname" = "backupdir" => Irrelevant,
        "cluster-bus-port-protected-mode" = "no" => OPEN_BUS,
    }
    Since::redis(8, 4) => {
        "cluster-slot-migration-handoff-max-lag-bytes" = "1048576" => Modelled,
        "cluster-slot-migration-write-pause-timeout" = "10000" => Modelled,
    }
    Since::redis(8, 10) => {
        "hash-max-template-entries" = "0" => Irrelevant,
        "hash-min-template-entries" = "0" => Irrelevant,
        "hash-rdb-load-max-template-entries" = "0" => Irrelevant,
        "hash-rdb-load-min-template-entries" = "0" => Irrelevant,
        "hash-rdb-load-template-disassembly-threshold" = "0" => Irrelevant,
    }
    Since::redis(8, 6) => {
        "key-memory-histograms" = "no" => Irrelevant,
    }
    Since::redis(8, 4) => {
        "lookahead" = "16" => Irrelevant,
    }
    Since::redis(8, 10) => {
        "preload-file" = "" => LOADING,
    }
    Since::redis(8, 8) => {
        "slowlog-entry-max-argc" = "32" => LOG_LIMITS,
        "slowlog-entry-max-string-len" = "128" => LOG_LIMITS,
    }
    Since::redis(8, 6) => {
        "stream-idmp-duration" = "100" => Modelled,
        "stream-idmp-maxsize" = "100" => Modelled,
    }
    Since::valkey(8, 1) => {
        "active-defrag-cycle-us" = "500" => Irrelevant,
    }
    Since::valkey(8, 0) => {
        "availability-zone" = "" => Modelled,
        "cluster-announce-client-ipv4" = "" => ANNOUNCEMENTS,
        "cluster-announce-client-ipv6" = "" => ANNOUNCEMENTS,
        "cluster-blacklist-ttl" = "60" => Modelled,
    }
    Since::valkey(8, 1) => {
        "cluster-manual-failover-timeout" = "5000" => Modelled,
        "commandlog-execution-slower-than" = "10000" => Modelled,
        "commandlog-large-reply-max-len" = "128" => Irrelevant,
        "commandlog-large-request-max-len" = "128" => Irrelevant,
        "commandlog-reply-larger-than" = "1048576" => Irrelevant,
        "commandlog-request-larger-than" = "1048576" => Irrelevant,
        "commandlog-slow-execution-max-len" = "128" => Modelled,
    }
    Since::valkey(8, 0) => {
        "dual-channel-replication-enabled" = "no" => Modelled,
        "extended-redis-compatibility" = "no" => REDIS_COMPATIBILITY,
    }
    Since::valkey(8, 1) => {
        "import-mode" = "no" => EXPIRY,
        "log-format" = "legacy" => Irrelevant,
        "log-timestamp-format" = "legacy" => Irrelevant,
    }
    Since::valkey(8, 0) => {
        "primaryauth" = "" => Modelled,
        "primaryuser" = "" => Modelled,
    }
    Since::valkey(8, 1) => {
        "rdb-version-check" = "strict" => Modelled,
        "rdma-bind" = "" => Irrelevant,
        "rdma-completion-vector" = "-1" => Irrelevant,
        "rdma-port" = "0" => TCP_OPTIONS,
        "rdma-rx-size" = "1048576" => Irrelevant,
    }
    Since::valkey(8, 0) => {
        "unixsocketgroup" = "" => Irrelevant,
    }
    Since::valkey(9, 0) => {
        "cluster-announce-client-port" = "0" => ANNOUNCEMENTS,
        "cluster-announce-client-tls-port" = "0" => ANNOUNCEMENTS,
    }
    Since::valkey(9, 1) => {
        "cluster-config-save-behavior" = "sync" => CONFIG_SAVES,
    }
    Since::valkey(9, 0) => {
        "cluster-databases" = "1" => Modelled,
        "cluster-slot-migration-log-max-len" = "1000" => LOG_LIMITS,
    }
    Since::valkey(9, 1) => {
        "hash-seed" = "" => Irrelevant,
    }
    Since::valkey(9, 0) => {
        "mptcp" = "no" => TCP_OPTIONS,
        "repl-mptcp" = "no" => TCP_OPTIONS,
        "slot-migration-max-failover-repl-bytes" = "0" => MIGRATION_LIMITS,
    }
    Since::redis(8, 12) => {
        "bitmap-default-roaring" = "no" => Irrelevant,
        "io-threads-client-types" = "all" => Irrelevant,
        "off-cpu-tracking" = "yes" => Irrelevant,
        "stream-stats" = "no" => Irrelevant,
    }
    Since::valkey(9, 2) => {
        "cluster-replica-priority" = "0" => Modelled,
        "forkless-infrastructure-enabled" = "no" => Irrelevant,
        "forkless-policy" = "require-fork" => SNAPSHOTS,
        "hotkeys-sampling-percentage" = "1" => Irrelevant,
        "hotkeys-top-k" = "0" => Irrelevant,
        "hotkeys-window-seconds" = "1" => Irrelevant,
        "maxclients-reserved" = "0" => RESERVED_CLIENTS,
        "maxmemory-scripts" = "0" => SCRIPT_CACHE,
        "priority-preemptive-poll-interval-us" = "2000" => Irrelevant,
        "priority-subnets" = "" => RESERVED_CLIENTS,
        "repl-compression" = "no" => Irrelevant,
        "repl-throttling-enabled" = "no" => THROTTLING,
    }
};

/// The directives that `CONFIG GET` shows only when it is given their exact name.
const HIDDEN: &[NewerDirective] = newer_directive! {
    Since::redis(7, 0) => {
        "loading-process-events-interval-bytes" = "2097152" => Irrelevant,
        "lua-enable-deprecated-api" = "no" => LUA_API,
    }
    Since::redis(7, 2) => {
        "cluster-ping-interval" = "0" => HEARTBEATS,
    }
    Since::redis(8, 2) => {
        "lazyexpire-nested-arbitrary-keys" = "yes" => EXPIRY,
    }
    Since::redis(8, 0) => {
        "repl-rdb-channel" = "yes" => Modelled,
    }
    Since::redis(8, 4) => {
        "cluster-slot-migration-max-archived-tasks" = "32" => LOG_LIMITS,
        "cluster-slot-migration-sync-buffer-drain-timeout" = "60000" => MIGRATION_LIMITS,
    }
    Since::valkey(8, 0) => {
        "debug-context" = "" => Irrelevant,
        "enable-debug-assert" = "no" => Irrelevant,
        "events-per-io-thread" = "2" => Irrelevant,
    }
    Since::VALKEY => {
        "lua-enable-insecure-api" = "no" => LUA_API,
    }
    Since::valkey(9, 1) => {
        "cluster-message-gossip-perc" = "10" => HEARTBEATS,
        "io-threads-always-active" = "no" => Irrelevant,
    }
    Since::valkey(9, 0) => {
        "min-io-threads-avoid-copy-reply" = "7" => Irrelevant,
        "min-string-size-avoid-copy-reply" = "16384" => Irrelevant,
        "min-string-size-avoid-copy-reply-threaded" = "65536" => Irrelevant,
    }
    Since::redis(8, 12) => {
        "config-rewrite-source-aware" = "no" => Irrelevant,
    }
};

/// Looks up a post-6.2 directive by name, ignoring case.
#[must_use]
pub fn newer_directive(name: &str) -> Option<&'static NewerDirective> {
    all_newer_directives().find(|later| later.name.eq_ignore_ascii_case(name))
}

/// Iterates over the post-6.2 directives of all releases.
pub fn all_newer_directives() -> impl Iterator<Item = &'static NewerDirective> {
    LISTED.iter().chain(HIDDEN)
}

/// Iterates over the post-6.2 directives that `release` supports, except for the hidden ones.
pub(super) fn visible_in(release: Release) -> impl Iterator<Item = &'static NewerDirective> {
    LISTED.iter().filter(move |later| later.since.is_in(release))
}

/// Iterates over the hidden post-6.2 directives that `release` supports.
pub(super) fn hidden_in(release: Release) -> impl Iterator<Item = &'static NewerDirective> {
    HIDDEN.iter().filter(move |later| later.since.is_in(release))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::config::{Config, ConfigDirective, directives, find, releases};
    use crate::lab::series::names_by_release;
    use sim_core::Version;

    #[test]
    fn later_directives_are_new_and_accept_their_defaults() {
        let newest = ["redis-8.12", "valkey-9.2"].map(|name| Version::named(name).unwrap());
        for later in LISTED.iter().chain(HIDDEN) {
            assert!(find(later.name).is_none(), "{}", later.name);
            let knows = |version: &&Version| later.since.is_in(version.release());
            let mut config = Config::for_version(*newest.iter().find(knows).unwrap());
            config.set(later.name, later.default).unwrap();
            assert_eq!(config.get(later.name).as_deref(), Some(later.default), "{}", later.name);
        }
    }

    /// The recording has the names from `CONFIG GET *`, plus the hidden directives.
    #[test]
    fn intermediate_series_have_the_directives_of_their_real_servers() {
        // Security patches added these to Valkey 7.2 and 8.0 after the recorded releases.
        let backported = ["lua-enable-deprecated-api", "lua-enable-insecure-api"];

        let recording = include_str!("../../tests/data/series/directives.txt");
        for (release, real) in names_by_release(recording) {
            // The CONFIG command does not know the directives that are only valid in a file.
            let old = directives().filter(|old| !old.hidden || real.contains(old.name));
            let mut known: BTreeSet<&str> = old.flat_map(ConfigDirective::names).collect();
            known.extend(visible_in(release).chain(hidden_in(release)).map(|later| later.name));
            let tls = releases::TLS.iter().filter(|(_, since, _)| since.is_in(release));
            known.extend(tls.map(|&(name, ..)| name));
            known.retain(|name| !releases::is_obsolete(release, name));

            let differences = known.symmetric_difference(&real);
            let differences: Vec<_> =
                differences.filter(|name| !backported.contains(name)).collect();
            assert!(differences.is_empty(), "{release:?}: {differences:?}");
        }
    }

    #[test]
    fn directives_depend_on_release() {
        let mut old = Config::default();
        assert!(old.set("cluster-port", "7100").is_err());
        assert_eq!(old.matching_directives(b"cluster-port"), []);
        let mut new = Config::for_version(Version::named("redis-7.0").unwrap());
        new.set("Cluster-Port", "7100").unwrap();
        assert_eq!(new.matching_directives(b"cluster-port"), [("cluster-port", "7100".to_owned())]);
        assert!(new.set("cluster-port", "near").is_err());
        assert!(new.set("cluster-databases", "16").is_err(), "only Valkey has this directive");
    }
}
