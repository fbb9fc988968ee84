//! Lines of a redis.conf that say nothing to virtual nodes, and how they are told from slips.
//!
//! Each version of Redis and Valkey has new directives, and modules have their own. No list can know them all,
//! so an unknown name is one of those, unless it is nearly a known one.

use crate::suggest;
use sim_node::config::setting::SettingKind;
use sim_node::config::{self, Directive};

/// What concerns one node's own addresses and files.
pub(super) const OF_ONE_NODE: [&str; 24] = [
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

/// Virtual clients know no passwords.
pub(super) const OF_SECRETS: [&str; 3] = ["masterauth", "masteruser", "requirepass"];

/// Values of later versions, of directives that virtual nodes act on.
const LATER_VALUES: [(&str, &str); 3] = [
    ("loglevel", "nothing"),
    ("repl-diskless-load", "flush-before-load"),
    ("repl-diskless-load", "flushdb"),
];

/// Whether this can be the name of a directive, of whatever version or module.
pub(super) fn is_name(word: &str) -> bool {
    word.starts_with(|first: char| first.is_ascii_alphabetic())
        && word.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

/// The known directive that an unknown name is a slip of.
pub(super) fn slip_of(name: &str) -> Option<&'static str> {
    /// No known name is nearly as long.
    const LETTERS_MAX: usize = 50;
    if name.len() > LETTERS_MAX || config::later(name).is_some() {
        return None;
    }
    let known = config::directives().flat_map(Directive::names).chain(OF_ONE_NODE);
    suggest::nearest(
        name,
        known.filter(|known| is_near(name, known) && is_same_word_by_word(name, known)),
    )
}

fn is_near(word: &str, known: &str) -> bool {
    word == known || suggest::nearest(word, [known]).is_some()
}

/// Whether each word of a name is nearly that of the other. `hash-min-entries` is no slip of `hash-max-entries`.
/// Names of unlike numbers of words may be slips of each other: a hyphen was forgotten.
fn is_same_word_by_word(name: &str, known: &str) -> bool {
    let words = |name: &str| name.split('-').count();
    words(name) != words(known)
        || name.split('-').zip(known.split('-')).all(|(word, known)| is_near(word, known))
}

/// Whether a value that Redis 6.2 refuses may be that of a later version, and makes no difference here.
pub(super) fn is_of_later_version(directive: &Directive, value: &str) -> bool {
    let is_word = !value.is_empty() && !value.contains(char::is_whitespace);
    let is_listed = LATER_VALUES
        .iter()
        .any(|(name, later)| *name == directive.name && later.eq_ignore_ascii_case(value));
    let is_number = || value.trim_start_matches('-').bytes().all(|byte| byte.is_ascii_digit());
    let may_grow = match directive.kind {
        SettingKind::Choice(_) | SettingKind::Events => true,
        SettingKind::No => value.eq_ignore_ascii_case("yes"),
        SettingKind::Integer(..) => is_number(),
        _ => false,
    };
    is_word && (is_listed || (may_grow && !directive.is_acted_on()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_is_told_from_the_name_of_another_version() {
        for (slip, meant) in [
            ("clutser-node-timeout", "cluster-node-timeout"),
            ("cluster-node-timeouts", "cluster-node-timeout"),
            ("clusternode-timeout", "cluster-node-timeout"),
            ("cluster_node_timeout", "cluster-node-timeout"),
            ("append-only", "appendonly"),
            ("min-replica-to-write", "min-replicas-to-write"),
            ("replicaoff", "replicaof"),
        ] {
            assert_eq!(slip_of(slip), Some(meant));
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
            assert_eq!(slip_of(other), None, "{other}");
        }
    }

    #[test]
    fn what_is_no_word_is_no_name() {
        for wrong in ["{", "\"port\":", "port=7000", "port:", "07c37df", "[config]", "-p", ""] {
            assert!(!is_name(wrong), "{wrong}");
        }
    }
}
