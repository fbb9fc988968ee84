//! The directives allowed on a real server, in redis.conf or through CONFIG SET.

use crate::process::allowlist::{Allowlist, NotAllowed, check_printable, is_listed};
use sim_core::text::split_args;

/// Directives that are safe with any value.
const UNRESTRICTED: &str = "
    cluster-allow-pubsubshard-when-down cluster-allow-reads-when-down cluster-allow-replica-migration
    cluster-announce-human-nodename cluster-blacklist-ttl cluster-bus-port-protected-mode
    cluster-compatibility-sample-ratio cluster-config-save-behavior cluster-databases cluster-enabled
    cluster-link-sendbuf-limit cluster-manual-failover-timeout cluster-migration-barrier cluster-node-timeout
    cluster-replica-no-failover cluster-replica-validity-factor cluster-require-full-coverage cluster-slave-no-failover
    cluster-slave-validity-factor cluster-slot-migration-handoff-max-lag-bytes cluster-slot-migration-log-max-len
    cluster-slot-migration-write-pause-timeout cluster-slot-stats-enabled slot-migration-max-failover-repl-bytes
    availability-zone cluster-replica-priority

    dual-channel-replication-enabled masterauth masteruser min-replicas-max-lag min-replicas-to-write min-slaves-max-lag
    min-slaves-to-write primaryauth primaryuser propagation-error-behavior repl-backlog-size repl-backlog-ttl
    repl-disable-tcp-nodelay repl-diskless-load repl-diskless-sync repl-diskless-sync-delay
    repl-diskless-sync-max-replicas repl-mptcp repl-ping-replica-period repl-ping-slave-period repl-timeout
    replica-announced replica-full-sync-buffer-limit replica-ignore-disk-write-errors replica-ignore-maxmemory
    replica-lazy-flush replica-priority replica-read-only replica-serve-stale-data slave-ignore-maxmemory
    slave-lazy-flush slave-priority slave-read-only slave-serve-stale-data

    aof-load-corrupt-tail-max-size aof-load-truncated aof-rewrite-incremental-fsync aof-timestamp-enabled
    aof-use-rdb-preamble appendfsync appendonly auto-aof-rewrite-min-size auto-aof-rewrite-percentage backup-sealed-ttl
    key-load-delay no-appendfsync-on-rewrite rdb-del-sync-files rdb-key-save-delay rdb-save-incremental-fsync
    rdb-version-check rdbchecksum rdbcompression sanitize-dump-payload save shutdown-on-sigint shutdown-on-sigterm
    shutdown-timeout stop-writes-on-bgsave-error

    acl-pubsub-default acllog-max-len busy-reply-threshold client-output-buffer-limit client-query-buffer-limit
    databases extended-redis-compatibility gopher-enabled import-mode lua-replicate-commands lua-time-limit
    max-new-connections-per-cycle max-new-tls-connections-per-cycle maxclients mptcp notify-keyspace-events
    protected-mode proto-max-bulk-len requirepass tcp-backlog tcp-keepalive timeout tracking-table-max-keys

    active-defrag-cycle-max active-defrag-cycle-min active-defrag-cycle-us active-defrag-ignore-bytes
    active-defrag-max-scan-fields active-defrag-threshold-lower active-defrag-threshold-upper active-expire-effort
    activedefrag activerehashing jemalloc-bg-thread lazyfree-lazy-eviction lazyfree-lazy-expire lazyfree-lazy-server-del
    lazyfree-lazy-user-del lazyfree-lazy-user-flush lfu-decay-time lfu-log-factor maxmemory maxmemory-clients
    maxmemory-eviction-tenacity maxmemory-policy maxmemory-samples

    array-slice-size array-sparse-kmax array-sparse-kmin hash-max-listpack-entries hash-max-listpack-value
    hash-max-template-entries hash-max-ziplist-entries hash-max-ziplist-value hash-min-template-entries
    hash-rdb-load-max-template-entries hash-rdb-load-min-template-entries hash-rdb-load-template-disassembly-threshold
    hash-seed hll-sparse-max-bytes list-compress-depth list-max-listpack-size list-max-ziplist-entries
    list-max-ziplist-size list-max-ziplist-value set-max-intset-entries set-max-listpack-entries set-max-listpack-value
    stream-idmp-duration stream-idmp-maxsize stream-node-max-bytes stream-node-max-entries zset-max-listpack-entries
    zset-max-listpack-value zset-max-ziplist-entries zset-max-ziplist-value

    always-show-logo commandlog-execution-slower-than commandlog-large-reply-max-len commandlog-large-request-max-len
    commandlog-reply-larger-than commandlog-request-larger-than commandlog-slow-execution-max-len crash-log-enabled
    crash-memcheck-enabled hide-user-data-from-log ignore-warnings key-memory-histograms latency-monitor-threshold
    latency-tracking latency-tracking-info-percentiles log-format log-timestamp-format loglevel proc-title-template
    set-proc-title slowlog-entry-max-argc slowlog-entry-max-string-len slowlog-log-slower-than slowlog-max-len
    syslog-facility syslog-ident use-exit-on-panic watchdog-period

    aof-rewrite-cpulist aof_rewrite_cpulist bgsave-cpulist bgsave_cpulist bio-cpulist bio_cpulist disable-thp dynamic-hz
    hz io-threads io-threads-do-reads lookahead oom-score-adj oom-score-adj-values prefetch-batch-max-size
    server-cpulist server_cpulist vset-force-single-threaded-execution
";

/// Directives that are safe only with the listed values. Other values would unlock commands, write
/// to syslog, or let the scenario redirect peers and clients to an arbitrary address.
const RESTRICTED: [(&str, &[&str]); 7] = [
    ("enable-module-command enable-protected-configs syslog-enabled", &["no"]),
    ("cluster-preferred-endpoint-type", &["ip", "unknown-endpoint"]),
    (
        "cluster-announce-ip cluster-announce-client-ipv4 replica-announce-ip slave-announce-ip",
        &["", "127.0.0.1"],
    ),
    ("cluster-announce-hostname", &["", "localhost"]),
    (
        "cluster-announce-bus-port cluster-announce-client-port cluster-announce-client-tls-port cluster-announce-port
         cluster-announce-tls-port replica-announce-port slave-announce-port",
        &["0"],
    ),
    ("replicaof slaveof", &["", "no one"]),
    ("cluster-announce-client-ipv6 locale-collate preload-file", &[""]),
];

/// Directives that name a file in the server's directory. Each is paired with a required suffix,
/// which prevents the file from overwriting redis.conf, nodes.conf or the log.
const FILE_NAMES: [(&str, &str); 4] = [
    ("dbfilename", ".rdb"),
    ("appendfilename", ".aof"),
    ("appenddirname", ""),
    ("backupdirname", ""),
];

/// Machine-specific directives.
const HOST_SPECIFIC: &str = "
    aclfile bind bind-source-addr cluster-announce-bus-port cluster-announce-ip cluster-announce-port cluster-config-file
    cluster-port daemonize dir enable-debug-command logfile pidfile port supervised unixsocket unixsocketgroup
    unixsocketperm
";

/// Returns true if a redis.conf line sets a path or address that is chosen automatically for each
/// run. Such lines are dropped rather than refused, so that a production configuration works
/// unmodified.
#[must_use]
pub(crate) fn is_host_specific_directive(line: &str) -> bool {
    let name = line.split(' ').next().unwrap_or_default();
    is_listed(HOST_SPECIFIC, &name.to_ascii_lowercase()) && !line.contains(char::is_control)
}

impl Allowlist {
    /// Checks a line of redis.conf. Fails if the directive or its value is not allowed, or if the
    /// server could parse it as several lines.
    pub(crate) fn check_config_line(&self, line: &str) -> Result<(), NotAllowed> {
        let first_word = line.split_whitespace().next().unwrap_or_default();
        let directive = format!("the directive `{first_word}`");
        check_printable(&line.replace('\t', " "), &directive)?;

        let Some(words) = split_args(line.as_bytes()) else {
            let subject = format!("an unbalanced quote in {directive}");
            return Err(NotAllowed::new(subject, "close the quote"));
        };
        let words: Vec<_> = words.iter().map(|word| String::from_utf8_lossy(word)).collect();
        let Some((name, values)) = words.split_first() else { return Ok(()) };
        check(name, &values.join(" "))
    }
}

/// Checks a directive and its unquoted value.
pub(super) fn check(name: &str, value: &str) -> Result<(), NotAllowed> {
    let name = name.to_ascii_lowercase();
    let subject = format!("the directive `{name}`");
    // CONFIG REWRITE writes the value to redis.conf, where it is parsed again at the next startup.
    check_printable(value, &subject)?;

    if let Some((_, choices)) = RESTRICTED.iter().find(|(names, _)| is_listed(names, &name)) {
        return check_choice(&name, value, choices);
    }
    if let Some((_, suffix)) = FILE_NAMES.iter().find(|(directive, _)| *directive == name) {
        return check_file_name(&name, value, suffix);
    }
    if is_listed(UNRESTRICTED, &name) {
        return Ok(());
    }

    let reason = if is_listed(HOST_SPECIFIC, &name) {
        "the run chooses the paths and addresses of its servers"
    } else {
        "not on the list of allowed directives"
    };
    Err(NotAllowed::new(subject, reason))
}

fn check_choice(directive: &str, value: &str, choices: &[&str]) -> Result<(), NotAllowed> {
    if choices.iter().any(|choice| choice.eq_ignore_ascii_case(value)) {
        return Ok(());
    }
    let quoted: Vec<String> = choices.iter().map(|choice| format!("\"{choice}\"")).collect();
    Err(bad_value(directive, &quoted.join(" or ")))
}

fn check_file_name(directive: &str, value: &str, suffix: &str) -> Result<(), NotAllowed> {
    // Without a required suffix, dots would allow names such as `..` and `redis.conf`.
    let punctuation = if suffix.is_empty() { "-_" } else { "-_." };
    if let Some(stem) = value.strip_suffix(suffix)
        && !stem.is_empty()
        && stem.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
    {
        return Ok(());
    }
    Err(bad_value(directive, &format!("a name without a directory, such as `data{suffix}`")))
}

fn bad_value(directive: &str, expected: &str) -> NotAllowed {
    NotAllowed::new(format!("this value of `{directive}`"), format!("expected {expected}"))
}
