//! How the simulation treats each directive. Every row of the directive tables has a [`Support`].

use crate::config::releases::PROTECTS_BUS;
use crate::config::{BUS_PROTECTION, Config};
use Support::Ignored;

/// The effect of a directive on the simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// The directive takes effect.
    Modelled,
    /// The directive cannot change how a simulated cluster behaves. It concerns performance, memory
    /// layout, diagnostics or the host, or an event that never occurs, such as a disk error or
    /// SIGINT. Or it only tunes another directive that is ignored.
    Irrelevant,
    /// The directive can change how a real cluster behaves, but the simulation ignores it. The text
    /// describes the simulated behaviour, for the warning.
    Ignored(&'static str),
}

pub(super) const CLIENT_EVICTION: Support = Ignored("clients are never evicted");
pub(super) const BUFFERS: Support =
    Ignored("this buffer has no size limit, so no connection is closed for exceeding it");
pub(super) const OUTPUT_BUFFERS: Support =
    Ignored("only the limit for replicas takes effect, so no client is closed for exceeding one");
pub(super) const KEEPALIVE: Support = Ignored("a server never sends keepalive probes");
pub(super) const LATENCY: Support = Ignored("latency events are never recorded");
pub(super) const LOG_LIMITS: Support = Ignored("this log has the default limits");
pub(super) const TRACKING: Support = Ignored("the tracking table has no size limit");
pub(super) const COLLATION: Support = Ignored("strings are always compared bytewise");
pub(super) const REDIS_COMPATIBILITY: Support = Ignored("Valkey never reports itself as Redis");
pub(super) const LUA_API: Support = Ignored("scripts always have the default set of functions");
pub(super) const TCP_OPTIONS: Support = Ignored("the options of server sockets are fixed");
pub(super) const AOF_REWRITES: Support =
    Ignored("the append-only file is never rewritten automatically");
pub(super) const AOF_SYNC: Support = Ignored("the append-only file is synced during a rewrite too");
pub(super) const AOF_TAIL: Support =
    Ignored("the append-only file never ends in a partial command");
pub(super) const EXPIRY: Support = Ignored("each cron run deletes all expired keys");
pub(super) const ACL: Support = Ignored("the file has only the users that ACL SAVE writes");
pub(super) const SCRIPT_EFFECTS: Support =
    Ignored("scripts are always replicated by their effects");
pub(super) const BUS_PORT: Support = Ignored("the bus port is always the client port plus 10000");
pub(super) const OPEN_BUS: Support = Ignored("the bus port accepts every connection");
pub(super) const ANNOUNCEMENTS: Support =
    Ignored("nodes do not announce this value to clients or peers");
pub(super) const HEARTBEATS: Support = Ignored("heartbeats have the default interval and contents");
pub(super) const CONFIG_SAVES: Support = Ignored("nodes.conf is always saved synchronously");
pub(super) const REPLICA_ERRORS: Support =
    Ignored("a replica always ignores a replicated command that fails");
pub(super) const SNAPSHOTS: Support = Ignored("a snapshot is always written by a forked child");
pub(super) const THROTTLING: Support = Ignored("writes are never slowed down for a replica");
pub(super) const RESERVED_CLIENTS: Support = Ignored("all clients share `maxclients`");
pub(super) const SCRIPT_CACHE: Support = Ignored("the script cache has no memory limit");
pub(super) const LOADING: Support = Ignored("a server always loads its own file");
pub(super) const MIGRATION_LIMITS: Support =
    Ignored("atomic slot migrations use the default of this limit");

impl Config {
    /// Returns how the simulation treats a directive, or `None` if this version lacks it.
    #[must_use]
    fn support(&self, name: &str) -> Option<Support> {
        match self.find_newer(name) {
            Some(later)
                if later.name == BUS_PROTECTION && PROTECTS_BUS.is_in(self.version.release()) =>
            {
                Some(Support::Modelled)
            }
            Some(later) => Some(later.support),
            None => self.find_supported(name).map(|directive| directive.support),
        }
    }

    /// Returns a description of the simulated behaviour if setting a directive to `value` would be
    /// ignored. Returns `None` for the default value, for a value that selects the simulated
    /// behaviour, and for a setting that this version rejects.
    #[must_use]
    pub fn ignored_behaviour(&self, name: &str, value: &str) -> Option<&'static str> {
        let Ignored(behaviour) = self.support(name)? else { return None };

        // Setting the value and reading it back normalises it for the comparison.
        let mut config = Config::for_version(self.version);
        let default = config.get(name)?;
        config.set(name, value).ok()?;
        let value = config.get(name)?;

        if value == default || is_simulated(name, &value, &default) {
            return None;
        }
        Some(behaviour)
    }
}

/// Returns true if a value turns off the feature that the simulation lacks.
fn is_simulated(name: &str, value: &str, default: &str) -> bool {
    match name.to_ascii_lowercase().as_str() {
        "auto-aof-rewrite-percentage" | "tcp-keepalive" | "tracking-table-max-keys" => value == "0",
        "client-output-buffer-limit" => {
            // Each class of clients must have either its default limits or none.
            let limits: Vec<&str> = value.split(' ').collect();
            let defaults: Vec<&str> = default.split(' ').collect();
            let mut classes = limits.chunks(4).zip(defaults.chunks(4));
            classes.all(|(limit, default)| {
                limit == default || matches!(limit, ["slave", ..] | [_, "0", "0", _])
            })
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ConfigError;
    use sim_core::Version;

    /// One line for each directive of the real servers, with the names of the versions that have it
    /// and its default in each. The lists come from `CONFIG GET *`, plus the hidden directives.
    const REAL: &str = include_str!("../../tests/data/directives.txt");

    /// Returns the configuration, directive and default for each directive of each version.
    fn real_directives() -> impl Iterator<Item = (Config, &'static str, &'static str)> {
        REAL.lines().flat_map(|line| {
            let [name, versions, default] = line.splitn(3, '|').collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            let config = |version| Config::for_version(Version::named(version).unwrap());
            versions.split(' ').map(move |version| (config(version), name, default))
        })
    }

    #[test]
    fn every_directive_of_the_real_servers_is_classified_or_rejected_1_2() {
        assert!(real_directives().count() > 1_200);
        for (mut config, name, default) in real_directives() {
            let is_rejected = matches!(config.set(name, default), Err(ConfigError::NotModelled(_)));
            assert!(config.support(name).is_some() != is_rejected, "{name} in {}", config.version);
        }
    }

    #[test]
    fn the_real_defaults_are_accepted_without_a_warning() {
        for (mut config, name, default) in real_directives() {
            let version = config.version;
            assert_eq!(config.ignored_behaviour(name, default), None, "{name} in {version}");
            if config.support(name).is_some() {
                assert_eq!(config.set(name, default), Ok(()), "{name} in {version}");
            }
        }
    }

    #[test]
    fn only_a_changed_value_of_an_ignored_directive_is_reported() {
        let config = Config::for_version(Version::named("valkey-9.1").unwrap());
        for (name, value, is_reported) in [
            ("proto-max-bulk-len", "1gb", true),
            ("Proto-Max-Bulk-Len", "512mb", false),
            ("proto-max-bulk-len", "much", false),
            ("tcp-keepalive", "0", false),
            ("client-output-buffer-limit", "pubsub 0 0 0", false),
            ("maxmemory-clients", "10%", true),
            ("client-output-buffer-limit", "replica 256mb 64mb 60", false),
            ("client-output-buffer-limit", "replica 1mb 0 0", false),
            ("client-output-buffer-limit", "pubsub 1mb 0 0", true),
            ("cluster-ping-interval", "100", true),
            ("shutdown-timeout", "1", false),
            ("io-threads", "4", false),
        ] {
            assert_eq!(
                config.ignored_behaviour(name, value).is_some(),
                is_reported,
                "{name} {value}"
            );
        }
    }
}
