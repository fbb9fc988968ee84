//! Identifies redis.conf lines that the simulator ignores, and distinguishes them from typos.
//!
//! Every Redis and Valkey release adds directives, and modules define their own, so no list can be
//! complete. An unknown name is therefore assumed to be valid unless it closely resembles a known
//! one.

use crate::suggest;
use sim_node::config::{self, ConfigDirective, SettingKind, Support};

/// Directives that set the addresses and file names of an individual node.
pub(super) const NODE_SPECIFIC: [&str; 24] = [
    "bind",
    "bind-source-addr",
    "cluster-announce-bus-port",
    "cluster-announce-client-ipv4",
    "cluster-announce-client-ipv6",
    "cluster-announce-hostname",
    "cluster-announce-human-nodename",
    "cluster-announce-ip",
    "cluster-announce-port",
    "cluster-announce-tls-port",
    "cluster-config-file",
    "cluster-port",
    "dir",
    "logfile",
    "pidfile",
    "port",
    "replica-announce-ip",
    "replica-announce-port",
    "replicaof",
    "slave-announce-ip",
    "slave-announce-port",
    "slaveof",
    "unixsocket",
    "unixsocketperm",
];

/// Values of supported directives that are only valid in later versions.
const NEWER_VERSION_VALUES: [(&str, &str); 5] = [
    ("loglevel", "nothing"),
    ("maxmemory-policy", "allkeys-lrm"),
    ("maxmemory-policy", "volatile-lrm"),
    ("repl-diskless-load", "flush-before-load"),
    ("repl-diskless-load", "flushdb"),
];

/// Returns true if `word` is syntactically valid as a directive name.
pub(super) fn is_name(word: &str) -> bool {
    word.starts_with(|first: char| first.is_ascii_alphabetic())
        && word.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

/// Returns true if ignoring a directive, which may be followed by its value, cannot change how a
/// cluster handles a fault.
pub(super) fn is_routine(directive: &str) -> bool {
    let name = directive.split(' ').next().unwrap_or_default();
    let support = match config::find(name) {
        Some(known) => Some(known.support),
        None => config::newer_directive(name).map(|newer| newer.support),
    };
    name.starts_with("tls-") || support == Some(Support::Irrelevant)
}

/// Returns the known directive that `name` is probably a typo of.
pub(super) fn typo_of(name: &str) -> Option<&'static str> {
    /// An upper bound on the length of known directive names.
    const NAME_LENGTH_MAX: usize = 50;
    if name.len() > NAME_LENGTH_MAX || config::newer_directive(name).is_some() {
        return None;
    }
    let known = config::directives().flat_map(ConfigDirective::names).chain(NODE_SPECIFIC);
    suggest::nearest(
        name,
        known.filter(|known| is_near(name, known) && is_same_word_by_word(name, known)),
    )
}

fn is_near(word: &str, known: &str) -> bool {
    word == known || suggest::nearest(word, [known]).is_some()
}

/// Returns true if each word of `name` is close to the corresponding word of `known`. This prevents
/// `hash-min-entries` from being treated as a typo of `hash-max-entries`. Also returns true if the
/// word counts differ, since a hyphen may be missing.
fn is_same_word_by_word(name: &str, known: &str) -> bool {
    let words = |name: &str| name.split('-').count();
    words(name) != words(known)
        || name.split('-').zip(known.split('-')).all(|(word, known)| is_near(word, known))
}

/// Returns true if a value that Redis 6.2 rejects could be valid in a later version and is safe to
/// ignore.
pub(super) fn needs_later_version(directive: &ConfigDirective, value: &str) -> bool {
    if value.is_empty() || value.contains(char::is_whitespace) {
        return false;
    }
    let is_listed = NEWER_VERSION_VALUES
        .iter()
        .any(|(name, later)| *name == directive.name && later.eq_ignore_ascii_case(value));
    if is_listed {
        return true;
    }

    let is_plausible = match directive.kind {
        // Later releases keep adding event classes.
        SettingKind::Events => return true,
        SettingKind::Choice(_) => true,
        SettingKind::OnlyNo => value.eq_ignore_ascii_case("yes"),
        SettingKind::Integer(..) => {
            value.trim_start_matches('-').bytes().all(|byte| byte.is_ascii_digit())
        }
        _ => false,
    };
    // An unknown value is only safe to ignore if the directive does not affect the simulation.
    is_plausible && !directive.is_modelled()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typos_are_distinguished_from_newer_directives() {
        for (typo, expected) in [
            ("clutser-node-timeout", "cluster-node-timeout"),
            ("cluster-node-timeouts", "cluster-node-timeout"),
            ("clusternode-timeout", "cluster-node-timeout"),
            ("cluster_node_timeout", "cluster-node-timeout"),
            ("append-only", "appendonly"),
            ("min-replica-to-write", "min-replicas-to-write"),
            ("replicaoff", "replicaof"),
        ] {
            assert_eq!(typo_of(typo), Some(expected));
        }
        for other in [
            "active-defrag-cycle-us",
            "appenddirname",
            "array-sparse-kmax",
            "hash-max-listpack-entries",
            "hash-min-template-entries",
            "json.max-depth",
            "repl-mptcp",
            "server-cpulist",
            "tcp-keepalive-probes",
        ] {
            assert!(is_name(other) && config::find(other).is_none(), "{other}");
            assert_eq!(typo_of(other), None, "{other}");
        }
    }

    #[test]
    fn invalid_names_are_rejected() {
        for wrong in ["{", "\"port\":", "port=7000", "port:", "07c37df", "[config]", "-p", ""] {
            assert!(!is_name(wrong), "{wrong}");
        }
    }
}
