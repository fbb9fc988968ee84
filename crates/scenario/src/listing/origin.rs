//! Detects which server and version a log, command output or configuration file belongs to.

use std::fmt;

use sim_core::{Release, Version};
use sim_node::config;

/// The server that produced a text, and its version if known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A specific release.
    Release(Release),
    /// An unknown version of Valkey.
    Valkey,
    /// An unknown version of Redis, 7.0 or older.
    OldRedis,
}

/// The strings that precede the version number in INFO, in logs and in `--version` output.
const VERSION_PREFIXES: [(&str, Product); 7] = [
    ("redis_version:", Product::Redis),
    ("valkey_version:", Product::Valkey),
    ("Redis version=", Product::Redis),
    ("Valkey version=", Product::Valkey),
    ("Redis server v=", Product::Redis),
    ("Valkey server v=", Product::Valkey),
    // Valkey 7.2 does not print its name.
    ("Server v=", Product::Valkey),
];

/// Log prefixes that are followed by the version that wrote an RDB file. This may differ from the
/// running version.
const WRITER_VERSION_PREFIXES: [(&str, Product); 2] = [
    ("Loading RDB produced by version ", Product::Redis),
    ("Loading RDB produced by Valkey version ", Product::Valkey),
];

/// Phrases that only certain servers or versions print.
const MARKERS: [(&str, Origin); 8] = [
    ("PRIMARY <-> REPLICA", Origin::Valkey),
    ("new primary", Origin::Valkey),
    ("cluster_voting_nodes_", Origin::Valkey),
    ("Primary[0]", Origin::Valkey),
    ("Valkey configuration file", Origin::Valkey),
    // Later versions log this at notice level: `* Cluster state changed: ok`.
    ("# Cluster state changed: ok", Origin::OldRedis),
    ("# Configuration change detected.", Origin::OldRedis),
    ("# Start of election delayed", Origin::OldRedis),
];

#[derive(Debug, Clone, Copy)]
enum Product {
    Redis,
    Valkey,
}

impl Origin {
    /// Detects the server from INFO, a log or other command output.
    ///
    /// If the text contains several version numbers, the last one is used. A log may include lines
    /// from before an upgrade, and Valkey's INFO lists a Redis version before its own.
    #[must_use]
    pub fn of(text: &str) -> Option<Origin> {
        let release = last_release(text, &VERSION_PREFIXES)
            .or_else(|| last_release(text, &WRITER_VERSION_PREFIXES));
        if let Some(release) = release {
            return Some(Origin::Release(release));
        }
        MARKERS.iter().find(|(marker, _)| text.contains(marker)).map(|(_, origin)| *origin)
    }

    /// Detects which server a redis.conf was written for, by looking for directives that only
    /// Valkey supports.
    #[must_use]
    pub fn of_conf(text: &str) -> Option<Origin> {
        if let Some(origin) = Origin::of(text) {
            return Some(origin);
        }

        let newest_redis = Release::Redis(u8::MAX, 0, 0);
        let needs_valkey = text
            .lines()
            .filter_map(|line| line.split_whitespace().next())
            .filter(|name| !name.starts_with('#'))
            .filter_map(config::newer_directive)
            .any(|directive| !directive.since.is_in(newest_redis));
        needs_valkey.then_some(Origin::Valkey)
    }

    /// Returns the name of the closest modelled version.
    #[must_use]
    pub fn version(self) -> &'static str {
        let (name, _) = match self {
            Origin::Release(release) => Version::nearest(release),
            Origin::Valkey => Version::nearest(Release::Valkey(u8::MAX, 0, 0)),
            Origin::OldRedis => Version::nearest(Release::Redis(7, 0, 0)),
        };
        name
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Release(Release::Redis(major, minor, patch)) => {
                write!(f, "Redis {major}.{minor}.{patch}")
            }
            Origin::Release(Release::Valkey(major, minor, patch)) => {
                write!(f, "Valkey {major}.{minor}.{patch}")
            }
            Origin::Valkey => f.write_str("Valkey"),
            Origin::OldRedis => f.write_str("Redis 7.0 or older"),
        }
    }
}

/// Returns the last version number in `text` that follows one of the prefixes.
fn last_release(text: &str, prefixes: &[(&str, Product)]) -> Option<Release> {
    let found = prefixes.iter().filter_map(|(prefix, product)| {
        let offset = text.rfind(prefix)?;
        Some((offset, release(*product, &text[offset + prefix.len()..])?))
    });
    found.max_by_key(|(offset, _)| *offset).map(|(_, release)| release)
}

/// Parses a version number such as `9.1.2` at the start of `text`.
fn release(product: Product, text: &str) -> Option<Release> {
    let number = text.split(|c: char| !c.is_ascii_digit() && c != '.').next()?;
    let mut parts = number.split('.').map(|part| part.parse::<u8>().ok());
    let major = parts.next()??;
    let minor = parts.next()??;
    let patch = parts.next().flatten().unwrap_or(0);
    Some(match product {
        Product::Redis => Release::Redis(major, minor, patch),
        Product::Valkey => Release::Valkey(major, minor, patch),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn info_names_the_release() {
        let info = "# Server\r\nredis_version:7.0.15\r\nredis_git_sha1:00000000\r\n";
        assert_eq!(Origin::of(info), Some(Origin::Release(Release::Redis(7, 0, 15))));
        let valkey = "redis_version:7.2.4\nserver_name:valkey\nvalkey_version:9.1.2\n";
        assert_eq!(Origin::of(valkey), Some(Origin::Release(Release::Valkey(9, 1, 2))));
    }

    #[test]
    fn the_last_start_in_a_log_counts() {
        let log = "1:C 1 Jan 2026 * Redis version=7.2.6, bits=64\n\
                   1:C 2 Jan 2026 * Redis version=8.10.2, bits=64\n\
                   1:S 2 Jan 2026 * Loading RDB produced by version 7.2.6\n";
        assert_eq!(Origin::of(log), Some(Origin::Release(Release::Redis(8, 10, 2))));
        let (_, rest) = log.rsplit_once("1:S").unwrap();
        assert_eq!(Origin::of(rest), Some(Origin::Release(Release::Redis(7, 2, 6))));
    }

    #[test]
    fn server_is_detected_from_log_wording() {
        let name = |text| Origin::of(text).map(|origin| origin.version());
        assert_eq!(name("1:S 2 Jan 2026 * PRIMARY <-> REPLICA sync started"), Some("valkey-9.2"));
        assert_eq!(name("1:S 2 Jan 2026 # Cluster state changed: ok"), Some("redis-7.0"));
        assert_eq!(name("1:S 2 Jan 2026 * Cluster state changed: ok"), None);
        assert_eq!(name("07c37df 127.0.0.1:7000@17000 myself,master - 0 0 1 connected"), None);
    }

    #[test]
    fn server_is_detected_from_directives() {
        let name = |text| Origin::of_conf(text).map(|origin| origin.version());
        assert_eq!(name("port 6379\ncluster-blacklist-ttl 30\n"), Some("valkey-9.2"));
        assert_eq!(name("# Valkey configuration file example.\nport 6379\n"), Some("valkey-9.2"));
        assert_eq!(name("port 6379\ncluster-port 16379\n# cluster-blacklist-ttl 30\n"), None);
    }
}
