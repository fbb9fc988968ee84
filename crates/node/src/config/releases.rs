//! Differences between releases in a directive's default, its valid values and its visibility to
//! the CONFIG command.

use crate::config::BUS_PROTECTION;
use crate::config::setting::SettingKind;
use sim_core::{Release, Since};

const V7: Since = Since::redis(7, 0);

/// `cluster-slot-stats-enabled` can name individual metrics, among them the memory of each slot.
pub(super) const SELECTS_SLOT_STATS: Since = Since::redis(8, 6);

/// The bus is protected by default. Only these releases enforce the protection in the model.
pub(super) const PROTECTS_BUS: Since = Since::redis(8, 12);

/// Defaults that differ from the directive tables.
const DEFAULTS: [(&str, Since, &str); 12] = [
    (BUS_PROTECTION, PROTECTS_BUS, "yes"),
    ("acl-pubsub-default", V7, "resetchannels"),
    ("bind", V7, "* -::*"),
    ("hide-user-data-from-log", Since::REDIS, "no"),
    ("lazyfree-lazy-eviction", Since::valkey(8, 0), "yes"),
    ("lazyfree-lazy-expire", Since::valkey(8, 0), "yes"),
    ("lazyfree-lazy-server-del", Since::valkey(8, 0), "yes"),
    ("lazyfree-lazy-user-del", Since::valkey(8, 0), "yes"),
    ("lazyfree-lazy-user-flush", Since::valkey(8, 0), "yes"),
    ("loading-process-events-interval-bytes", Since::redis_only(8, 0), "524288"),
    ("replica-lazy-flush", Since::valkey(8, 0), "yes"),
    ("syslog-ident", Since::valkey(8, 0), "valkey"),
];

/// Directives that the CONFIG command no longer knows.
const OBSOLETE: [(&str, Since); 6] = [
    ("dynamic-hz", Since::valkey(8, 1)),
    ("events-per-io-thread", Since::valkey(9, 1)),
    ("gopher-enabled", V7),
    ("io-threads-do-reads", Since::redis(8, 0).and_valkey(8, 1)),
    ("lua-replicate-commands", V7),
    ("sanitize-dump-payload", Since::valkey(9, 1)),
];

/// Directives that CONFIG GET shows only when it is given their exact name.
const HIDDEN: [(&str, Since); 6] = [
    ("aof-disable-auto-gc", Since::redis(7, 2)),
    ("key-load-delay", V7),
    ("prefetch-batch-max-size", Since::REDIS),
    ("rdb-key-save-delay", V7),
    ("use-exit-on-panic", V7),
    ("watchdog-period", V7),
];

/// The TLS directives and their defaults. The simulated Redis 6.2 is built without TLS.
pub(super) const TLS: [(&str, Since, &str); 27] = [
    ("tls-alt-cert-file", Since::valkey(9, 2), ""),
    ("tls-alt-key-file", Since::valkey(9, 2), ""),
    ("tls-alt-key-file-pass", Since::valkey(9, 2), ""),
    ("tls-auth-clients", V7, "yes"),
    ("tls-auth-clients-user", Since::redis(8, 6).and_valkey(9, 0), "off"),
    ("tls-auto-reload-interval", Since::valkey(9, 1), "0"),
    ("tls-ca-cert-dir", V7, ""),
    ("tls-ca-cert-file", V7, ""),
    ("tls-cert-file", V7, ""),
    ("tls-ciphers", V7, ""),
    ("tls-ciphersuites", V7, ""),
    ("tls-client-cert-file", V7, ""),
    ("tls-client-key-file", V7, ""),
    ("tls-client-key-file-pass", V7, ""),
    ("tls-cluster", V7, "no"),
    ("tls-dh-params-file", V7, ""),
    ("tls-expected-peer-name", Since::redis(8, 10), ""),
    ("tls-groups", Since::redis(8, 12).and_valkey(9, 2), ""),
    ("tls-key-file", V7, ""),
    ("tls-key-file-pass", V7, ""),
    ("tls-port", V7, "0"),
    ("tls-prefer-server-ciphers", V7, "no"),
    ("tls-protocols", V7, ""),
    ("tls-replication", V7, "no"),
    ("tls-session-cache-size", V7, "20480"),
    ("tls-session-cache-timeout", V7, "300"),
    ("tls-session-caching", V7, "yes"),
];

/// Returns the default of a directive in `release`, given the default from its table.
pub(super) fn default_in(release: Release, name: &str, default: &'static str) -> &'static str {
    let changed =
        DEFAULTS.iter().find(|(listed, since, _)| *listed == name && since.is_in(release));
    changed.map_or(default, |&(.., value)| value)
}

pub(super) fn is_obsolete(release: Release, name: &str) -> bool {
    OBSOLETE.iter().any(|(listed, since)| *listed == name && since.is_in(release))
}

pub(super) fn is_hidden(release: Release, name: &str) -> bool {
    HIDDEN.iter().any(|(listed, since)| *listed == name && since.is_in(release))
}

/// Whether CONFIG SET may change a directive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mutability {
    Mutable,
    /// Mutable only if `enable-protected-configs` allows it.
    Protected,
    Immutable,
}

/// Returns the mutability of a directive. `is_immutable` is true if Redis 6.2 cannot change it.
pub(super) fn mutability(release: Release, name: &str, is_immutable: bool) -> Mutability {
    const RESIZES_IO_THREADS: Since = Since::valkey(9, 0);
    match name {
        "io-threads" if RESIZES_IO_THREADS.is_in(release) => Mutability::Mutable,
        "dir" | "dbfilename" if V7.is_in(release) => Mutability::Protected,
        "lua-enable-deprecated-api" if Since::VALKEY.is_in(release) => Mutability::Protected,
        "disable-thp" if V7.is_in(release) => Mutability::Immutable,
        "appenddirname"
        | "backupdirname"
        | "cluster-databases"
        | "cluster-port"
        | "config-rewrite-source-aware"
        | "enable-debug-assert"
        | "enable-debug-command"
        | "enable-module-command"
        | "enable-protected-configs"
        | "forkless-infrastructure-enabled"
        | "hash-seed"
        | "io-threads-client-types"
        | "lua-enable-deprecated-api"
        | "mptcp"
        | "preload-file"
        | "rdma-completion-vector"
        | "rdma-rx-size"
        | "repl-mptcp"
        | "socket-mark-id"
        | "unixsocketgroup" => Mutability::Immutable,
        _ if is_immutable => Mutability::Immutable,
        _ => Mutability::Mutable,
    }
}

/// Returns the values of a Redis 6.2 directive, if `release` has added some.
pub(super) fn extended_kind(release: Release, name: &str) -> Option<SettingKind> {
    if !Since::valkey(9, 2).is_in(release) {
        return None;
    }
    match name {
        "cluster-replica-no-failover" => Some(SettingKind::Choice(&["no", "yes", "if-empty"])),
        "rdbcompression" => Some(SettingKind::Choice(&["no", "yes", "lzf", "lz4", "zstd"])),
        _ => None,
    }
}

/// Returns the values that a real server accepts, where they differ from those of the simulator.
pub(super) fn real_server_kind(release: Release, name: &str) -> Option<SettingKind> {
    use SettingKind::{Choice, Integer};
    Some(match name {
        "cluster-announce-ip" => SettingKind::Text,
        "cluster-blacklist-ttl" => Integer(i64::MIN, i64::MAX),
        "cluster-slot-stats-enabled" if SELECTS_SLOT_STATS.is_in(release) => {
            // The value is a list of words, which is parsed like the shutdown options.
            SettingKind::ShutdownOptions(&["no", "yes", "cpu", "net", "mem"])
        }
        "io-threads" => Integer(1, 256),
        "loglevel" if Since::redis(7, 2).is_in(release) => {
            Choice(&["debug", "verbose", "notice", "warning", "nothing"])
        }
        "maxmemory-policy" if Since::redis(8, 6).is_in(release) => Choice(&[
            "volatile-lru",
            "volatile-lfu",
            "volatile-random",
            "volatile-ttl",
            "volatile-lrm",
            "allkeys-lru",
            "allkeys-lfu",
            "allkeys-random",
            "allkeys-lrm",
            "noeviction",
        ]),
        "maxmemory-samples" if Since::redis(7, 4).and_valkey(8, 0).is_in(release) => Integer(1, 64),
        "repl-diskless-load" if Since::redis(8, 6).is_in(release) => {
            Choice(&["disabled", "on-empty-db", "swapdb", "flushdb"])
        }
        "repl-diskless-load" if Since::valkey(8, 1).is_in(release) => {
            Choice(&["disabled", "on-empty-db", "swapdb", "flush-before-load"])
        }
        _ => return extended_kind(release, name),
    })
}
