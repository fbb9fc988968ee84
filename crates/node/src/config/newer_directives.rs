//! Directives added after Redis 6.2, with the defaults that `CONFIG GET` shows on real servers.
//! Their values are stored as text, and only a few affect the simulation.

use crate::config::setting::SettingKind;
use sim_store::rules::Since;
use sim_store::rules::version::Release;

const SELECTS_SLOT_STATS: Since = Since::redis(8, 4);

/// A directive added after Redis 6.2.
#[derive(Debug, PartialEq, Eq)]
pub struct LaterDirective {
    pub name: &'static str,
    pub default: &'static str,
    /// The first Redis and Valkey releases that have this directive.
    pub since: Since,
}

impl LaterDirective {
    /// Infers the kind of value from the directive's default.
    pub(super) fn kind(&self, release: Release) -> SettingKind {
        if self.name == "cluster-slot-stats-enabled" && SELECTS_SLOT_STATS.is_in(release) {
            return SettingKind::Choice(&["no", "yes", "cpu", "net", "cpu net", "net cpu"]);
        }
        match self.default {
            "ip" => SettingKind::Choice(&["ip", "hostname", "unknown-endpoint"]),
            "yes" | "no" => SettingKind::YesNo,
            text => match text.parse::<i64>() {
                Ok(1_048_576..) => SettingKind::Bytes(0, i64::MAX),
                Ok(_) => SettingKind::Integer(i64::MIN, i64::MAX),
                Err(_) => SettingKind::Text,
            },
        }
    }
}

macro_rules! later {
    ($($since:expr => { $($name:literal = $default:literal,)+ })+) => {
        const ALL: &[LaterDirective] = &[$($(
            LaterDirective { name: $name, default: $default, since: $since },
        )+)+];
    };
}

later! {
    Since::redis(7, 0) => {
        "aof-timestamp-enabled" = "no",
        "appenddirname" = "appendonlydir",
        "bind-source-addr" = "",
        "busy-reply-threshold" = "5000",
        "cluster-allow-pubsubshard-when-down" = "yes",
        "cluster-announce-hostname" = "",
        "cluster-link-sendbuf-limit" = "0",
        "cluster-port" = "0",
        "cluster-preferred-endpoint-type" = "ip",
        "enable-debug-command" = "no",
        "enable-module-command" = "no",
        "enable-protected-configs" = "no",
        "hash-max-listpack-entries" = "512",
        "hash-max-listpack-value" = "64",
        "latency-tracking" = "yes",
        "latency-tracking-info-percentiles" = "50 99 99.9",
        "list-max-listpack-size" = "-2",
        "maxmemory-clients" = "0",
        "propagation-error-behavior" = "ignore",
        "repl-diskless-sync-max-replicas" = "0",
        "replica-ignore-disk-write-errors" = "no",
        "shutdown-on-sigint" = "default",
        "shutdown-on-sigterm" = "default",
        "shutdown-timeout" = "10",
        "socket-mark-id" = "0",
        "zset-max-listpack-entries" = "128",
        "zset-max-listpack-value" = "64",
    }
    Since::redis(7, 2) => {
        "cluster-announce-human-nodename" = "",
        "locale-collate" = "",
        "set-max-listpack-entries" = "128",
        "set-max-listpack-value" = "64",
    }
    Since::redis(7, 4).and_valkey(8, 1) => {
        "aof-rewrite-cpulist" = "",
        "bgsave-cpulist" = "",
        "bio-cpulist" = "",
        "hide-user-data-from-log" = "yes",
        "max-new-connections-per-cycle" = "10",
        "max-new-tls-connections-per-cycle" = "1",
        "server-cpulist" = "",
    }
    Since::redis(8, 2).and_valkey(8, 1) => {
        "cluster-slot-stats-enabled" = "no",
    }
    Since::redis(8, 2) => {
        "cluster-compatibility-sample-ratio" = "0",
        "replica-full-sync-buffer-limit" = "0",
        "vset-force-single-threaded-execution" = "no",
    }
    Since::redis(8, 10) => {
        "aof-load-corrupt-tail-max-size" = "0",
        "array-slice-size" = "4096",
        "array-sparse-kmax" = "10",
        "array-sparse-kmin" = "5",
        "backup-sealed-ttl" = "0",
        "backupdirname" = "backupdir",
        "cluster-bus-port-protected-mode" = "no",
        "cluster-slot-migration-handoff-max-lag-bytes" = "1048576",
        "cluster-slot-migration-write-pause-timeout" = "10000",
        "hash-max-template-entries" = "0",
        "hash-min-template-entries" = "0",
        "hash-rdb-load-max-template-entries" = "0",
        "hash-rdb-load-min-template-entries" = "0",
        "hash-rdb-load-template-disassembly-threshold" = "0",
        "key-memory-histograms" = "no",
        "lookahead" = "16",
        "preload-file" = "",
        "slowlog-entry-max-argc" = "32",
        "slowlog-entry-max-string-len" = "128",
        "stream-idmp-duration" = "100",
        "stream-idmp-maxsize" = "100",
    }
    Since::valkey(8, 1) => {
        "active-defrag-cycle-us" = "500",
        "availability-zone" = "",
        "cluster-announce-client-ipv4" = "",
        "cluster-announce-client-ipv6" = "",
        "cluster-blacklist-ttl" = "60",
        "cluster-manual-failover-timeout" = "5000",
        "commandlog-execution-slower-than" = "10000",
        "commandlog-large-reply-max-len" = "128",
        "commandlog-large-request-max-len" = "128",
        "commandlog-reply-larger-than" = "1048576",
        "commandlog-request-larger-than" = "1048576",
        "commandlog-slow-execution-max-len" = "128",
        "dual-channel-replication-enabled" = "no",
        "extended-redis-compatibility" = "no",
        "import-mode" = "no",
        "log-format" = "legacy",
        "log-timestamp-format" = "legacy",
        "prefetch-batch-max-size" = "16",
        "primaryauth" = "",
        "primaryuser" = "",
        "rdb-version-check" = "strict",
        "rdma-bind" = "",
        "rdma-completion-vector" = "-1",
        "rdma-port" = "0",
        "rdma-rx-size" = "1048576",
        "unixsocketgroup" = "",
    }
    Since::valkey(9, 1) => {
        "cluster-announce-client-port" = "0",
        "cluster-announce-client-tls-port" = "0",
        "cluster-config-save-behavior" = "sync",
        "cluster-databases" = "1",
        "cluster-slot-migration-log-max-len" = "1000",
        "hash-seed" = "",
        "mptcp" = "no",
        "repl-mptcp" = "no",
        "slot-migration-max-failover-repl-bytes" = "0",
    }
}

/// Looks up a post-6.2 directive by name, ignoring case.
#[must_use]
pub fn later(name: &str) -> Option<&'static LaterDirective> {
    ALL.iter().find(|later| later.name.eq_ignore_ascii_case(name))
}

/// Iterates over the post-6.2 directives that `release` supports.
pub(super) fn known_to(release: Release) -> impl Iterator<Item = &'static LaterDirective> {
    ALL.iter().filter(move |later| later.since.is_in(release))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, find};
    use sim_store::rules::Version;

    #[test]
    fn later_directives_are_new_and_accept_their_defaults() {
        let newest = ["redis-8.10", "valkey-9.1"].map(|name| Version::named(name).unwrap());
        for later in ALL {
            assert!(find(later.name).is_none(), "{}", later.name);
            let knows = |version: &&Version| later.since.is_in(version.release());
            let mut config = Config::of(*newest.iter().find(knows).unwrap());
            assert_eq!(config.get(later.name).as_deref(), Some(later.default));
            config.set(later.name, later.default).unwrap();
            assert_eq!(config.get(later.name).as_deref(), Some(later.default), "{}", later.name);
        }
    }

    #[test]
    fn directives_depend_on_release() {
        let mut old = Config::default();
        assert!(old.set("cluster-port", "7100").is_err());
        assert_eq!(old.matching(b"cluster-port"), []);
        let mut new = Config::of(Version::named("redis-7.0").unwrap());
        new.set("Cluster-Port", "7100").unwrap();
        assert_eq!(new.matching(b"cluster-port"), [("cluster-port", "7100".to_owned())]);
        assert!(new.set("cluster-port", "near").is_err());
        assert!(new.set("cluster-databases", "16").is_err(), "only Valkey has this directive");
    }
}
