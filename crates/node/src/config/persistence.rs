//! Accessors for the directives about saving, syncing and shutting down that are stored as text.

use crate::config::Config;
use sim_core::{ByRelease, Millis, Release, Since};
use sim_store::keys::rdb::{RdbFormat, RdbLoader};

/// The words that `shutdown-on-sigterm` accepts. All except `default` are also options of SHUTDOWN.
pub(super) const SHUTDOWN_WORDS: ByRelease<&[&str]> = ByRelease(
    &["default", "save", "nosave"],
    &[
        (Since::redis(7, 0), &["default", "save", "nosave", "now", "force"]),
        (Since::valkey(9, 0), &["default", "save", "nosave", "now", "force", "safe", "failover"]),
    ],
);

/// The options of a shutdown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ShutdownFlags {
    /// Save even if there are no save points.
    pub(crate) save: bool,
    /// Do not save even if there are save points.
    pub(crate) nosave: bool,
    /// Do not wait for replicas.
    pub(crate) now: bool,
    /// Exit despite errors.
    pub(crate) force: bool,
    /// Fail if this node is a master that owns slots.
    pub(crate) safe: bool,
    /// Order a replica to take over.
    pub(crate) failover: bool,
}

impl ShutdownFlags {
    /// Parses options. Returns `None` if one is unknown to `release`, or if two of them conflict.
    pub(crate) fn parse(
        words: impl IntoIterator<Item = impl AsRef<[u8]>>,
        release: Release,
    ) -> Option<ShutdownFlags> {
        let supported = SHUTDOWN_WORDS.get(release);

        let mut flags = ShutdownFlags::default();
        for word in words {
            let word = word.as_ref();
            let option =
                supported.iter().find(|option| word.eq_ignore_ascii_case(option.as_bytes()))?;
            match *option {
                "save" => flags.save = true,
                "nosave" => flags.nosave = true,
                "now" => flags.now = true,
                "force" => flags.force = true,
                "safe" => flags.safe = true,
                "failover" => flags.failover = true,
                _ => return None,
            }
        }

        if flags.save && flags.nosave {
            return None;
        }
        Some(flags)
    }
}

impl Config {
    /// Returns the options of a shutdown that SIGTERM starts.
    pub(crate) fn shutdown_on_sigterm(&self) -> ShutdownFlags {
        let value = self.get("shutdown-on-sigterm").unwrap_or_default();
        let words = value.split(' ').filter(|word| !word.eq_ignore_ascii_case("default"));
        ShutdownFlags::parse(words, self.version.release()).unwrap_or_default()
    }

    /// Returns how long a shutdown waits for lagging replicas.
    pub(crate) fn shutdown_timeout(&self) -> Millis {
        Millis(1_000 * self.newer_directive_number("shutdown-timeout"))
    }

    /// Returns the number of waiting replicas at which a diskless sync starts without further delay.
    pub(crate) fn diskless_sync_max_replicas(&self) -> Option<usize> {
        let limit = self.newer_directive_number("repl-diskless-sync-max-replicas");
        usize::try_from(limit).ok().filter(|&limit| limit > 0)
    }

    /// Returns true if the RDB file of a full resync is deleted after use, which requires all
    /// persistence to be disabled.
    pub(crate) fn deletes_sync_files(&self) -> bool {
        self.is_set_to("rdb-del-sync-files", "yes") && self.save.is_empty() && !self.appendonly
    }

    /// Returns the format in which this server writes RDB data.
    pub(crate) fn rdb_format(&self) -> RdbFormat {
        RdbFormat::for_release(self.version.release())
    }

    /// Returns the format of the RDB that starts a rewritten append-only file, if there is one.
    pub(crate) fn aof_base_format(&self) -> Option<RdbFormat> {
        if self.is_set_to("aof-use-rdb-preamble", "no") {
            return None;
        }
        Some(self.rdb_format())
    }

    /// Returns the settings that determine which RDB data this server accepts.
    pub(crate) fn rdb_loader(&self) -> RdbLoader {
        let release = self.version.release();
        // The value may be left over from another version.
        let is_relaxed = self.is_set_to("rdb-version-check", "relaxed")
            && self.find_newer("rdb-version-check").is_some();
        RdbLoader { release, is_relaxed }
    }

    /// Returns true if a directive has been set to `value`, which must not be its default.
    fn is_set_to(&self, name: &str, value: &str) -> bool {
        self.untyped.get(name).is_some_and(|kept| kept == value)
    }
}
