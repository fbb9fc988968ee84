//! The `redis.conf` directives that a node accepts (§1.2).
//!
//! This module defines the directives, their valid values and the output of `CONFIG REWRITE`. It
//! knows nothing about their effects.
//!
//! Most directives that affect the simulation are typed fields of [`Config`]. All others are stored
//! as text in [`Config::untyped`], and unknown ones are an error. Each directive has a [`Support`],
//! from which the warnings about ignored directives are derived. Scenario files and `CONFIG SET`
//! both go through [`Config::set`].

mod buffers;
mod change;
mod databases;
mod directive;
mod migration;
mod newer_directives;
mod persistence;
mod releases;
pub mod rewrite;
pub(crate) mod setting;
mod support;
mod table;

pub use crate::config::buffers::OutputLimit;
pub use crate::config::directive::ConfigDirective;
pub use crate::config::newer_directives::{NewerDirective, all_newer_directives, newer_directive};
pub use crate::config::setting::{AppendFsync, DirectiveValue, Mismatch, SavePoint, SettingKind};
pub use crate::config::support::Support;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::LazyLock;

pub(crate) use crate::config::change::ChangeError;
pub(crate) use crate::config::persistence::ShutdownFlags;
use sim_core::text::{Level, glob};
use sim_core::{ByRelease, Defects, Millis, Rule, Rules, Since, Timing, Version};
use sim_store::commands::EventClass;

const DEFAULT_BACKLOG_SIZE: ByRelease<u64> = ByRelease(1 << 20, &[(Since::valkey(8, 0), 10 << 20)]);
/// The directive with which a cluster node refuses to start without TLS on its bus.
pub const BUS_PROTECTION: &str = "cluster-bus-port-protected-mode";
const DROPS_GOPHER: Since = Since::redis(7, 0);
const SHOWS_CLUSTER_CONFIG_FILE: Since = Since::redis(7, 0);

/// A node's configuration. The defaults match Redis, except that cluster mode is enabled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    pub port: u16,
    /// Set by `cluster-enabled`.
    pub mode: Mode,
    /// `cluster-node-timeout`, abbreviated NT in the protocol rules.
    pub node_timeout: Millis,
    /// `cluster-replica-validity-factor`. Zero disables the data age check.
    pub replica_validity_factor: i64,
    pub migration_barrier: u32,
    pub allow_replica_migration: bool,
    pub require_full_coverage: bool,
    pub replica_no_failover: bool,
    /// `cluster-replica-no-failover if-empty`.
    pub no_failover_if_empty: bool,
    pub allow_reads_when_down: bool,
    pub announce_ip: Option<IpAddr>,
    /// `cluster-announce-port`, or 0 if unset.
    pub announce_port: u16,
    /// `cluster-announce-bus-port`, or 0 if unset.
    pub announce_bus_port: u16,
    pub appendonly: bool,
    pub append_fsync: AppendFsync,
    /// The RDB save points. If the list is empty, `SHUTDOWN` also skips saving.
    pub save: Vec<SavePoint>,
    /// `repl-ping-replica-period`, in seconds.
    pub repl_ping_replica_period: i64,
    /// `repl-timeout`, in seconds.
    pub repl_timeout: i64,
    /// `repl-backlog-size`, in bytes.
    pub repl_backlog_size: u64,
    /// `repl-backlog-ttl`, in seconds.
    pub repl_backlog_ttl: i64,
    /// If true, the child process streams the RDB directly to the replicas.
    pub repl_diskless_sync: bool,
    /// The number of seconds to wait for more replicas before a diskless sync.
    pub repl_diskless_sync_delay: i64,
    pub repl_diskless_load: DisklessLoad,
    /// The artificial delay for saving each key, in microseconds.
    pub rdb_key_save_delay: i64,
    /// The artificial delay for loading each key, in microseconds.
    pub key_load_delay: i64,
    pub replica_serve_stale_data: bool,
    pub replica_read_only: bool,
    pub min_replicas_to_write: u32,
    /// `min-replicas-max-lag`, in seconds.
    pub min_replicas_max_lag: i64,
    pub replica_priority: u32,
    /// The address that this replica reports to its master. If empty, the master uses the
    /// connection's address.
    pub replica_announce_ip: String,
    /// The port that this replica reports to its master, or 0 to use `port`.
    pub replica_announce_port: u16,
    pub maxclients: u32,
    /// `timeout`: the number of seconds after which an idle client is closed, or 0 for no limit.
    pub idle_timeout: i64,
    /// `maxmemory`, in bytes, or 0 for no limit.
    pub maxmemory: u64,
    /// The slow log threshold in microseconds. A negative value disables the slow log.
    pub slowlog_log_slower_than: i64,
    pub slowlog_max_len: u64,
    pub hz: u32,
    pub loglevel: Level,
    /// `notify-keyspace-events`.
    pub keyspace_events: EventClass,
    /// The untyped directives, which have no field of their own. Their values are stored as text.
    pub untyped: BTreeMap<&'static str, String>,
    /// The ignored directives that CONFIG SET accepts (see [`Config::allow_ignored`]).
    pub ignored_directives: Vec<String>,
    /// The lines of the config file, as last read or rewritten.
    pub lines: Vec<String>,
    /// The `user` lines that the server has saved, in its config file or in its ACL file.
    pub users: Vec<String>,
    /// True if an imported configuration satisfies [`BUS_PROTECTION`] with a line that the nodes do
    /// not get, such as `tls-cluster yes`. This is not a directive.
    pub is_bus_exempt: bool,
    /// The simulated server version. This is not a directive.
    pub version: Version,
    /// The injected defects. This is not a directive.
    pub defects: Defects,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            port: 6379,
            mode: Mode::Cluster,
            node_timeout: Millis(15_000),
            replica_validity_factor: 10,
            migration_barrier: 1,
            allow_replica_migration: true,
            require_full_coverage: true,
            replica_no_failover: false,
            no_failover_if_empty: false,
            allow_reads_when_down: false,
            announce_ip: None,
            announce_port: 0,
            announce_bus_port: 0,
            appendonly: false,
            append_fsync: AppendFsync::EverySecond,
            save: vec![
                SavePoint { seconds: 3_600, changes: 1 },
                SavePoint { seconds: 300, changes: 100 },
                SavePoint { seconds: 60, changes: 10_000 },
            ],
            repl_ping_replica_period: 10,
            repl_timeout: 60,
            repl_backlog_size: 1 << 20,
            repl_backlog_ttl: 3_600,
            repl_diskless_sync: false,
            repl_diskless_sync_delay: 5,
            repl_diskless_load: DisklessLoad::Disabled,
            rdb_key_save_delay: 0,
            key_load_delay: 0,
            replica_serve_stale_data: true,
            replica_read_only: true,
            min_replicas_to_write: 0,
            min_replicas_max_lag: 10,
            replica_priority: 100,
            replica_announce_ip: String::new(),
            replica_announce_port: 0,
            maxclients: 10_000,
            idle_timeout: 0,
            maxmemory: 0,
            slowlog_log_slower_than: 10_000,
            slowlog_max_len: 128,
            hz: 10,
            loglevel: Level::Notice,
            keyspace_events: EventClass::default(),
            untyped: BTreeMap::new(),
            ignored_directives: Vec::new(),
            lines: Vec::new(),
            users: Vec::new(),
            is_bus_exempt: false,
            version: Version::default(),
            defects: Defects::default(),
        }
    }
}

/// The server mode, set by `cluster-enabled`. Unlike Redis, the simulator defaults to `yes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Cluster,
    /// A standalone server, with no cluster bus, `nodes.conf`, slots or redirections.
    Standalone,
}

impl Mode {
    /// Returns the name used in the log and in `INFO`.
    #[must_use]
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Mode::Cluster => "cluster",
            Mode::Standalone => "standalone",
        }
    }
}

/// The `repl-diskless-load` setting: when a replica loads the RDB directly from the socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DisklessLoad {
    Disabled,
    /// Only when the replica has no keys.
    OnEmptyDb,
    /// Always load from the socket. The old keys are kept until the load completes.
    SwapDb,
}

/// An error returned when setting a `redis.conf` directive.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[warn(missing_docs)]
pub enum ConfigError {
    /// The simulated Redis version has no such directive.
    #[error("unknown directive `{0}`")]
    Unknown(String),
    /// The directive is valid in a real config file, but cannot be set on a simulated node.
    #[error("the directive `{0}` is not modelled")]
    NotModelled(&'static str),
    /// The value is invalid for this directive.
    #[error("invalid value `{value}` for `{name}`: {mismatch}")]
    Value {
        /// The name of the directive.
        name: &'static str,
        /// The rejected value.
        value: String,
        /// The reason why the value was rejected.
        mismatch: Mismatch,
    },
}

impl Config {
    /// Returns the default configuration of `version`.
    #[must_use]
    pub fn for_version(version: Version) -> Config {
        let mut config = Config::default();
        config.upgrade(version);
        config
    }

    /// Switches to another version. Directives that are not set in the config file take the new
    /// version's defaults.
    pub fn upgrade(&mut self, version: Version) {
        self.version = version;
        if !self.is_set_in_file("repl-diskless-sync") {
            self.repl_diskless_sync = version.has(Rule::DisklessSyncByDefault);
        }
        if !self.is_set_in_file("repl-backlog-size") {
            self.repl_backlog_size = DEFAULT_BACKLOG_SIZE.get(version.release());
        }
    }

    fn is_set_in_file(&self, name: &str) -> bool {
        self.lines.iter().any(|line| line.split(' ').next() == Some(name))
    }

    /// Returns the protocol delays and timeouts derived from this configuration.
    #[must_use]
    pub fn timing(&self) -> Timing {
        let mut timing = Timing::new(self.version, self.node_timeout);
        if let Some(millis) = self.configured_timeout("cluster-manual-failover-timeout") {
            timing = timing.with_manual_failover(Millis(millis));
        }
        if let Some(seconds) = self.configured_timeout("cluster-blacklist-ttl") {
            timing = timing.with_blacklist(Millis(seconds * 1_000));
        }
        timing
    }

    /// Returns the value of a timeout directive, in its own unit, if it has been set.
    #[inline]
    fn configured_timeout(&self, name: &str) -> Option<i64> {
        /// Keeps deadlines from overflowing, and is longer than any run.
        const MAX_TIMEOUT: u64 = 1 << 32;

        let timeout: u64 = self.untyped.get(name)?.parse().ok()?;
        Some(timeout.min(MAX_TIMEOUT) as i64)
    }

    /// Returns the lifetime of a failure report, without the lookups that [`Config::timing`] needs.
    #[inline]
    pub(crate) fn report_validity(&self) -> Millis {
        Timing::new(self.version, self.node_timeout).report_validity()
    }

    /// Returns the version rules and injected defects.
    #[must_use]
    pub(crate) const fn rules(&self) -> Rules {
        Rules { version: self.version, defects: self.defects }
    }

    /// Sets a directive by its name or alias, ignoring case.
    ///
    /// # Errors
    /// Returns an error if the directive is unknown or not modelled, or the value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        if let Some(later) = self.find_newer(name) {
            return self.set_newer(later, value);
        }
        let directive = self.find_supported(name).ok_or_else(|| unknown_directive_error(name))?;

        let setting = releases::extended_kind(self.version.release(), directive.name)
            .unwrap_or(directive.kind)
            .parse(value)
            .map_err(|mismatch| value_error(directive.name, value, mismatch))?;
        // The valid event classes depend on the release, which `parse` does not know.
        if matches!(directive.kind, setting::SettingKind::Events) {
            setting::check_events(value, self.version.release())
                .map_err(|mismatch| value_error(directive.name, value, mismatch))?;
        }

        directive.set(self, setting);
        Ok(())
    }

    /// Sets a directive that was added or renamed after Redis 6.2.
    fn set_newer(&mut self, later: &NewerDirective, value: &str) -> Result<(), ConfigError> {
        if let Some(old_name) = later.old_name() {
            return self.set(old_name, value);
        }

        let kind = later.kind(self.version.release());
        let setting =
            kind.parse(value).map_err(|mismatch| value_error(later.name, value, mismatch))?;
        self.untyped.insert(later.name, setting.to_string());
        Ok(())
    }

    /// Looks up a Redis 6.2 directive, unless this version has removed it.
    fn find_supported(&self, name: &str) -> Option<&'static ConfigDirective> {
        find(name).filter(|directive| !self.is_removed(directive))
    }

    /// Looks up a directive that was added after Redis 6.2, if this version has it.
    fn find_newer(&self, name: &str) -> Option<&'static NewerDirective> {
        newer_directive(name).filter(|later| later.since.is_in(self.version.release()))
    }

    /// Returns true if the directive exists in Redis 6.2 but is rejected by this version. Other
    /// obsolete directives are still accepted and ignored.
    fn is_removed(&self, directive: &ConfigDirective) -> bool {
        directive.name == "gopher-enabled" && DROPS_GOPHER.is_in(self.version.release())
    }

    /// Returns the value of a directive as `CONFIG GET` shows it.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<String> {
        match find(name) {
            Some(directive) => Some(directive.get(self)),
            None => self.find_newer(name).map(|later| self.newer_directive_text(later)),
        }
    }

    /// Returns the names of the directives that have another value in `other`.
    #[must_use]
    pub fn differences(&self, other: &Config) -> Vec<&'static str> {
        if self == other {
            return Vec::new();
        }
        let newer = newer_directives::all_newer_directives().filter(|it| it.old_name().is_none());
        let names = directives().map(|directive| directive.name).chain(newer.map(|it| it.name));
        names.filter(|name| self.get(name) != other.get(name)).collect()
    }

    fn newer_directive_text(&self, later: &NewerDirective) -> String {
        match later.old_name() {
            Some(old_name) => self.get(old_name).unwrap_or_default(),
            None => self.untyped_text(later.name, later.default).to_owned(),
        }
    }

    /// Returns the value of a directive that is stored as text, given the default from its table.
    fn untyped_text(&self, name: &str, default: &'static str) -> &str {
        match self.untyped.get(name) {
            Some(text) => text,
            None => releases::default_in(self.version.release(), name, default),
        }
    }

    /// Returns true if the CONFIG command has a Redis 6.2 directive, unless it is obsolete.
    fn is_visible(&self, directive: &ConfigDirective) -> bool {
        !directive.hidden
            || directive.name == "cluster-config-file"
                && SHOWS_CLUSTER_CONFIG_FILE.is_in(self.version.release())
    }

    /// Iterates over the names and values of this version's TLS directives.
    fn tls_directives(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let known =
            releases::TLS.iter().filter(|(_, since, _)| since.is_in(self.version.release()));
        known.map(|&(name, _, default)| (name, self.untyped_text(name, default)))
    }

    /// Returns true if a server refuses this configuration, because its bus is protected but has no
    /// TLS.
    #[must_use]
    pub fn has_unmet_bus_protection(&self) -> bool {
        releases::PROTECTS_BUS.is_in(self.version.release())
            && self.mode == Mode::Cluster
            && !self.is_bus_exempt
            && self.get(BUS_PROTECTION).is_some_and(|value| value == "yes")
    }

    pub(crate) fn has_acl_file(&self) -> bool {
        self.get("aclfile").is_some_and(|path| !path.is_empty())
    }

    /// Returns true if a real server would evict keys at its memory limit.
    #[must_use]
    pub fn has_eviction_policy(&self) -> bool {
        self.maxmemory != 0 && self.untyped_text("maxmemory-policy", "noeviction") != "noeviction"
    }

    /// Returns true if a background thread frees the data that FLUSHALL deletes by default.
    pub(crate) fn has_lazy_user_flush(&self) -> bool {
        self.untyped_text("lazyfree-lazy-user-flush", "no") == "yes"
    }

    /// Returns true if a background thread frees a replica's old data in a full resync.
    pub(crate) fn has_lazy_replica_flush(&self) -> bool {
        self.untyped_text("replica-lazy-flush", "no") == "yes"
    }

    /// Returns true if a full resync has to wait for the flush of the old data before it loads.
    pub(crate) fn flushes_before_load(&self) -> bool {
        !self.has_lazy_replica_flush() && !self.swaps_datasets()
    }

    /// Returns true if a replica keeps its old data until it has loaded the new data.
    pub(crate) fn swaps_datasets(&self) -> bool {
        self.repl_diskless_load == DisklessLoad::SwapDb
    }

    /// Returns the good replicas without which a master refuses writes. A lag of 0 turns the check off.
    #[must_use]
    pub fn required_replicas(&self) -> u32 {
        if self.min_replicas_max_lag > 0 { self.min_replicas_to_write } else { 0 }
    }

    /// Returns the names and values of the directives that match a glob pattern, in `CONFIG GET`
    /// order.
    #[must_use]
    pub fn matching_directives(&self, pattern: &[u8]) -> Vec<(&'static str, String)> {
        let release = self.version.release();
        let mut found = Vec::new();

        // The Redis 6.2 directives are listed under each of their names.
        for directive in directives().filter(|directive| self.is_visible(directive)) {
            for name in directive.names() {
                if self.pattern_selects(pattern, name) {
                    found.push((name, directive.get(self)));
                }
            }
        }

        for newer in newer_directives::visible_in(release) {
            if self.pattern_selects(pattern, newer.name) {
                found.push((newer.name, self.newer_directive_text(newer)));
            }
        }
        for hidden in newer_directives::hidden_in(release) {
            let is_exact_name = pattern.eq_ignore_ascii_case(hidden.name.as_bytes());
            if is_exact_name && self.pattern_selects(pattern, hidden.name) {
                found.push((hidden.name, self.newer_directive_text(hidden)));
            }
        }

        for (name, value) in self.tls_directives() {
            if self.pattern_selects(pattern, name) {
                found.push((name, value.to_owned()));
            }
        }
        found
    }

    /// Returns true if `CONFIG GET pattern` includes the directive `name` in this release.
    fn pattern_selects(&self, pattern: &[u8], name: &str) -> bool {
        let release = self.version.release();
        if !glob::matches_ignoring_case(pattern, name.as_bytes())
            || releases::is_obsolete(release, name)
        {
            return false;
        }

        // A hidden directive is only shown for its exact name.
        pattern.eq_ignore_ascii_case(name.as_bytes()) || !releases::is_hidden(release, name)
    }
}

/// Looks up a Redis 6.2 directive by name or alias, ignoring case.
#[must_use]
pub fn find(name: &str) -> Option<&'static ConfigDirective> {
    /// An index of the directives by name. Every node looks up several directives at startup.
    static BY_NAME: LazyLock<BTreeMap<&str, &ConfigDirective>> = LazyLock::new(|| {
        directives()
            .flat_map(|directive| directive.names().map(move |name| (name, directive)))
            .collect()
    });
    BY_NAME.get(name.to_ascii_lowercase().as_str()).copied()
}

fn value_error(name: &'static str, value: &str, mismatch: Mismatch) -> ConfigError {
    ConfigError::Value { name, value: value.to_owned(), mismatch }
}

/// Returns the error for a name that is not in the directive table.
fn unknown_directive_error(name: &str) -> ConfigError {
    let mut known = table::NOT_MODELLED.into_iter().chain(releases::TLS.map(|(name, ..)| name));
    match known.find(|known| known.eq_ignore_ascii_case(name)) {
        Some(known) => ConfigError::NotModelled(known),
        None => ConfigError::Unknown(name.to_owned()),
    }
}

/// Iterates over all Redis 6.2 directives.
pub fn directives() -> impl Iterator<Item = &'static ConfigDirective> {
    table::DIRECTIVES.iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directive_is_set_by_its_alias_in_any_case_1_2() {
        let mut config = Config::default();
        config.set("Cluster-Slave-Validity-Factor", "0").unwrap();
        assert_eq!(config.replica_validity_factor, 0);
        config.set("cluster-node-timeout", "3000").unwrap();
        assert_eq!(config.node_timeout, Millis(3_000));
        assert_eq!(config.get("cluster-replica-validity-factor").as_deref(), Some("0"));
    }

    #[test]
    fn every_default_is_accepted_by_its_own_directive() {
        for directive in directives() {
            let mut config = Config::default();
            let default = directive.get(&config);
            config.set(directive.name, &default).unwrap();
            assert_eq!(directive.get(&config), default, "{}", directive.name);
        }
    }

    #[test]
    fn directive_names_are_unique() {
        let mut names: Vec<&str> = directives().flat_map(ConfigDirective::names).collect();
        names.sort_unstable();
        let count = names.len();
        names.dedup();
        assert_eq!(names.len(), count);
    }

    #[test]
    fn ignored_directives_are_stored_as_text() {
        let mut config = Config::default();
        config.set("proto-max-bulk-len", "100mb").unwrap();
        config.set("daemonize", "yes").unwrap();
        config.set("cluster-config-file", "nodes-7000.conf").unwrap();
        assert_eq!(config.get("proto-max-bulk-len").as_deref(), Some("104857600"));
        assert_eq!(config.matching_directives(b"daemon*"), [("daemonize", "yes".to_owned())]);
        assert_eq!(config.matching_directives(b"cluster-config*"), []);
    }

    #[test]
    fn errors_name_the_expected_value() {
        let mut config = Config::default();
        let message = |error: Result<(), ConfigError>| error.unwrap_err().to_string();
        assert_eq!(message(config.set("clutser", "1")), "unknown directive `clutser`");
        assert_eq!(
            message(config.set("cluster-enabled", "maybe")),
            "invalid value `maybe` for `cluster-enabled`: argument must be 'yes' or 'no'"
        );
        assert_eq!(
            message(config.set("repl-timeout", "0")),
            "invalid value `0` for `repl-timeout`: argument must be between 1 and 2147483647 inclusive"
        );
        assert_eq!(
            message(config.set("save", "60")),
            "invalid value `60` for `save`: argument must be pairs of seconds (1 or more) and changes"
        );
    }

    #[test]
    fn file_only_directives_are_not_modelled_1_2() {
        let mut config = Config::default();
        for name in ["include", "LoadModule", "rename-command", "user", "tls-port"] {
            let error = config.set(name, "x").unwrap_err();
            std::assert_matches!(error, ConfigError::NotModelled(_));
        }
        config.set("list-max-ziplist-entries", "512").unwrap();
        assert_eq!(
            config.matching_directives(b"list-max-ziplist-e*"),
            [],
            "the directive is obsolete since Redis 3.2"
        );
    }

    #[test]
    fn dir_is_shown_as_absolute_path() {
        for (input, shown) in [
            ("./", "/data"),
            (".", "/data"),
            ("nodes/./7000//", "/data/nodes/7000"),
            ("../srv", "/srv"),
            ("/var/lib/redis/", "/var/lib/redis"),
            ("/", "/"),
        ] {
            let mut config = Config::default();
            config.set("dir", input).unwrap();
            assert_eq!(config.get("dir").as_deref(), Some(shown), "{input}");
        }
    }

    #[test]
    fn cluster_mode_is_the_default_1_2() {
        let mut config = Config::default();
        assert_eq!(config.mode, Mode::Cluster);
        assert_eq!(config.get("cluster-enabled").as_deref(), Some("yes"));
        config.set("cluster-enabled", "no").unwrap();
        assert_eq!(config.mode, Mode::Standalone);
        assert_eq!(config.get("cluster-enabled").as_deref(), Some("no"));
    }

    #[test]
    fn save_points_can_be_many_or_none() {
        let mut config = Config::default();
        config.set("save", "900 1 300 10").unwrap();
        assert_eq!(config.get("save").as_deref(), Some("900 1 300 10"));
        config.set("save", "").unwrap();
        assert!(config.save.is_empty());
    }

    #[test]
    fn setting_one_buffer_limit_keeps_the_others() {
        let mut config = Config::default();
        config.set("client-output-buffer-limit", "replica 1mb 2 3").unwrap();
        config.set("client-output-buffer-limit", "pubsub 4 5 6").unwrap();
        assert_eq!(
            config.get("client-output-buffer-limit").as_deref(),
            Some("normal 0 0 0 slave 1048576 2 3 pubsub 4 5 6")
        );
    }

    #[test]
    fn hz_is_clamped() {
        let mut config = Config::default();
        config.set("hz", "1000").unwrap();
        assert_eq!(config.hz, 500);
    }
}
