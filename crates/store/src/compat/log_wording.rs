//! [`Release::reword_log`], which is part of the released API. Nodes do not use it, because it also
//! rewrites quoted text.

use crate::rules::version::Release::{self, Redis, Valkey};
use crate::text::log::Level;

/// Searches only for the start of a long `text`, because `contains` is vectorised up to 32 bytes.
#[inline(always)]
fn may_contain(line: &str, text: &str) -> bool {
    line.contains(text.get(..32).unwrap_or(text))
}

/// Generates `reword` from a table. Each row has a release pattern, a substring of the Redis 6.2.3
/// message, and its replacement.
macro_rules! rewordings {
    ($($releases:pat => $old:literal, $new:expr;)+) => {
        fn reword(release: Release, mut line: String) -> String {
            $(if matches!(release, $releases) && may_contain(&line, $old) {
                line = line.replace($old, $new);
            })+
            line
        }
    };
}

rewordings! {
    Redis(7.., ..) | Valkey(..)
        => "WARNING overcommit_memory is set to 0! Background save may fail",
           "WARNING Memory overcommit must be enabled! Without it, a background save or replication may fail";
    Redis(7, 2.., _) | Redis(8.., ..) | Valkey(..)
        => "Ready to accept connections", "Ready to accept connections tcp";
    Redis(7.., ..) | Valkey(..)
        => "AOF rewrite: 0 MB of memory used by copy-on-write",
           "Fork CoW for AOF rewrite: current 0 MB, peak 0 MB, average 0 MB";
    Redis(7.., ..) | Valkey(..)
        => "RDB: 0 MB of memory used by copy-on-write",
           "Fork CoW for RDB: current 0 MB, peak 0 MB, average 0 MB";
    Valkey(..) => "target: replicas sockets", "target: replicas sockets using: normal sync";
    Redis(7, 2.., _) | Redis(8.., ..) | Valkey(..)
        => "REPLCONF ACK from slave", "REPLCONF ACK from replica";
    Valkey(..) => "Loading RDB produced by version", "Loading RDB produced by Valkey version";
    Valkey(9.., ..) => "keys expired: 0.", "keys expired: 0, all fields expired hashes: 0.";
    Valkey(..) => "MASTER", "PRIMARY";
    Valkey(..) => "Master", "Primary";
    Valkey(..) => "master", "primary";
    Valkey(..) => "Redis is ", "Valkey is ";
    Valkey(..) => "Redis version=", "Valkey version=";
    Valkey(..) => "Redis needs", "Valkey needs";
}

/// Prefixes of messages that Redis 7.2 demoted from warning to notice.
const NOTICES: [&str; 10] = [
    "oO0OoO0OoO0Oo",
    "Redis version=",
    "Configuration loaded",
    "Server initialized",
    "Connection with ",
    "Setting secondary replication ID",
    "Master replication ID changed",
    "Diskless rdb transfer, done reading",
    "User requested shutdown",
    "DB saved on disk",
];

impl Release {
    /// Converts a Redis 6.2.3 log message and level to the form this release uses.
    #[must_use]
    pub fn reword_log(self, level: Level, line: String) -> (Level, String) {
        let is_demoted =
            self.logs_node_names() && NOTICES.iter().any(|prefix| line.starts_with(prefix));
        let level = if is_demoted { level.min(Level::Notice) } else { level };
        (level, reword(self, line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reworded(release: Release, line: &str) -> (Level, String) {
        release.reword_log(Level::Warning, line.to_owned())
    }

    #[test]
    fn valkey_uses_primary_and_its_own_name() {
        for (redis, valkey) in [
            (
                "MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.",
                "PRIMARY <-> REPLICA sync: Primary accepted a Partial Resynchronization.",
            ),
            ("Redis is now ready to exit", "Valkey is now ready to exit"),
        ] {
            assert_eq!(reworded(Valkey(8, 1, 8), redis), (Level::Warning, valkey.to_owned()));
            assert_eq!(reworded(Redis(8, 10, 2), redis), (Level::Warning, redis.to_owned()));
        }
    }

    #[test]
    fn redis_7_2_demotes_warnings_to_notices() {
        let line = "Server initialized";
        let level = |release| reworded(release, line).0;
        assert_eq!([Redis(6, 2, 3), Redis(7, 0, 15)].map(level), [Level::Warning; 2]);
        assert_eq!([Redis(7, 2, 6), Valkey(9, 1, 2)].map(level), [Level::Notice; 2]);
    }
}
