//! RDB format versions, and the versions that each release can load.
//!
//! Redis and Valkey share versions up to 11. Redis continued with 12. Valkey treats 12 to 79 as
//! foreign and continued with 80, under a different file signature.

use std::fmt;

use crate::keys::keyspace::Keyspace;
use crate::keys::rdb::{kind, write};
use sim_core::{ByRelease, Release, Since};

const VERSION: ByRelease<u16> = ByRelease(
    9,
    &[
        (Since::redis(7, 0), 10),
        (Since::redis(7, 2), LAST_SHARED_VERSION),
        (Since::redis(7, 4), 12),
        (Since::redis(8, 6), 13),
        (Since::redis(8, 8), 14),
        (Since::redis(8, 10), 15),
        (Since::redis(8, 12), 17),
        (Since::valkey(9, 0), FIRST_VALKEY_VERSION),
        (Since::valkey(9, 2), 81),
    ],
);
/// The last version that both Redis and Valkey write.
const LAST_SHARED_VERSION: u16 = 11;
/// The first version with the signature `VALKEY`.
pub(super) const FIRST_VALKEY_VERSION: u16 = 80;

const ACCEPTS_VALKEY_SIGNATURE: Since = Since::valkey(8, 1);
const RELAXED_CHECK_ACCEPTS_FOREIGN: Since = Since::valkey(9, 0);
const WRITES_FOR_OLDER_REPLICAS: Since = Since::valkey(9, 1);

/// The format of RDB data: the release that wrote it and its RDB version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RdbFormat {
    pub release: Release,
    pub version: u16,
}

impl RdbFormat {
    /// The format of Redis 6.2.3.
    pub(crate) const BASELINE: RdbFormat =
        RdbFormat { release: Release::Redis(6, 2, 3), version: 9 };

    /// Returns the format in which `release` writes files and DUMP payloads.
    #[must_use]
    pub fn for_release(release: Release) -> RdbFormat {
        RdbFormat { release, version: VERSION.get(release) }
    }

    /// Returns the format in which `master` sends its dataset to a replica (`replicaRdbVersion`).
    /// `replica` is the release that the replica has announced, which only Valkey does.
    #[must_use]
    pub fn for_replica(master: Release, replica: Option<Release>) -> RdbFormat {
        let native = RdbFormat::for_release(master);
        if !WRITES_FOR_OLDER_REPLICAS.is_in(master) {
            return native;
        }

        let replica_version = replica.map_or(LAST_SHARED_VERSION, |release| VERSION.get(release));
        RdbFormat { version: native.version.min(replica_version), ..native }
    }

    /// Returns true if this version can represent every value. Field TTLs are the only modelled
    /// data that an older version lacks.
    #[must_use]
    pub fn can_store(self, keys: &Keyspace) -> bool {
        self.version > LAST_SHARED_VERSION || !self.has_post_fork_type(keys)
    }

    /// Returns true if a value has a type that was added after Redis and Valkey diverged.
    fn has_post_fork_type(self, keys: &Keyspace) -> bool {
        keys.databases()
            .flat_map(|(_, keys)| keys.iter_unordered())
            .any(|(_, entry)| write::type_code(&entry.value, self) > kind::LAST_SHARED_TYPE)
    }

    /// Returns the first nine bytes of a file.
    pub(super) fn signature(self) -> String {
        match self.version {
            version @ FIRST_VALKEY_VERSION.. => format!("VALKEY{version:03}"),
            version => format!("REDIS{version:04}"),
        }
    }
}

/// The reason why a server cannot load an RDB file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadError {
    /// The file starts with `VALKEY`, which the server does not know.
    Signature,
    /// The server does not accept this RDB version.
    Version(u16),
    /// A relaxed check accepted this RDB version, but the file contains an unknown type.
    Type(u16),
}

impl LoadError {
    /// Returns true if the error is detected in the header, before any key is loaded.
    #[must_use]
    pub const fn is_in_header(self) -> bool {
        !matches!(self, LoadError::Type(_))
    }
}

/// Formats the error as the server logs it.
impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LoadError::Signature => f.write_str("Wrong signature trying to load DB from file"),
            LoadError::Version(version) => write!(f, "Can't handle RDB format version {version}"),
            LoadError::Type(version) => {
                write!(f, "Can't handle foreign type or opcode in RDB with version {version}")
            }
        }
    }
}

/// The settings that determine which RDB data a server accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RdbLoader {
    pub release: Release,
    /// True with `rdb-version-check relaxed`, which only Valkey has.
    pub is_relaxed: bool,
}

impl RdbLoader {
    /// Returns true if the server accepts data of this version (`rdbIsVersionAccepted`).
    #[must_use]
    pub fn accepts(self, version: u16) -> bool {
        if Since::VALKEY.is_in(self.release) && is_foreign_to_valkey(version) {
            return self.is_relaxed && RELAXED_CHECK_ACCEPTS_FOREIGN.is_in(self.release);
        }
        self.is_relaxed || version <= VERSION.get(self.release)
    }

    /// Returns true if the server knows all types of an accepted version. Otherwise it only knows
    /// the types that Redis and Valkey share.
    pub(super) fn supports_all_types(self, version: u16) -> bool {
        RdbLoader { is_relaxed: false, ..self }.accepts(version)
    }

    /// Checks whether the server can load a file with these keys.
    ///
    /// # Errors
    /// Returns the first problem that the server would find.
    pub fn check_file(self, format: RdbFormat, keys: &Keyspace) -> Result<(), LoadError> {
        let version = format.version;
        if version >= FIRST_VALKEY_VERSION && !ACCEPTS_VALKEY_SIGNATURE.is_in(self.release) {
            Err(LoadError::Signature)
        } else if !self.accepts(version) {
            Err(LoadError::Version(version))
        } else if !self.supports_all_types(version) && format.has_post_fork_type(keys) {
            Err(LoadError::Type(version))
        } else {
            Ok(())
        }
    }
}

const fn is_foreign_to_valkey(version: u16) -> bool {
    version > LAST_SHARED_VERSION && version < FIRST_VALKEY_VERSION
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::value::{Hash, Value};
    use sim_core::{Millis, Version};

    fn release(name: &str) -> Release {
        Version::named(name).unwrap().release()
    }

    /// The rows were measured by starting each real server on the file of each other server. The
    /// columns are in the order of the rows.
    #[test]
    fn each_release_loads_the_same_files_as_the_real_server() {
        for (name, is_relaxed, expected) in [
            ("6.2.3", false, "x---------------"),
            ("redis-7.0", false, "xx--------------"),
            ("redis-7.2", false, "xxx-------xxx---"),
            ("redis-7.4", false, "xxxxxx----xxx---"),
            ("redis-8.0", false, "xxxxxx----xxx---"),
            ("redis-8.2", false, "xxxxxx----xxx---"),
            ("redis-8.6", false, "xxxxxxx---xxx---"),
            ("redis-8.8", false, "xxxxxxxx--xxx---"),
            ("redis-8.10", false, "xxxxxxxxx-xxx---"),
            ("redis-8.12", false, "xxxxxxxxxxxxx---"),
            ("valkey-7.2", false, "xxx-------xxx---"),
            ("valkey-8.0", false, "xxx-------xxx---"),
            ("valkey-8.1", false, "xxx-------xxx---"),
            ("valkey-8.1", true, "xxx-------xxxxxx"),
            ("valkey-9.0", false, "xxx-------xxxxx-"),
            ("valkey-9.0", true, "xxxxxxxxxxxxxxxx"),
            ("valkey-9.1", false, "xxx-------xxxxx-"),
            ("valkey-9.1", true, "xxxxxxxxxxxxxxxx"),
            ("valkey-9.2", false, "xxx-------xxxxxx"),
            ("valkey-9.2", true, "xxxxxxxxxxxxxxxx"),
        ] {
            let loader = RdbLoader { release: release(name), is_relaxed };
            let writers = Version::one_per_series().map(|(_, version)| version.release());
            let loads = writers.filter(|writer| writer.has_verified_model()).map(|writer| {
                let format = RdbFormat::for_release(writer);
                let loads = loader.check_file(format, &Keyspace::default()).is_ok();
                assert_eq!(loader.accepts(format.version), loads, "{name}: payloads match files");
                if loads { 'x' } else { '-' }
            });
            assert_eq!(String::from_iter(loads), expected, "{name}, relaxed: {is_relaxed}");
        }
    }

    #[test]
    fn field_ttls_do_not_cross_between_formats() {
        let mut hash = Hash::default();
        hash.insert(b"field", b"value");
        hash.set_deadline(b"field", Some(Millis(5)));
        let mut keys = Keyspace::default();
        keys.insert(b"hash", Value::Hash(hash));
        let valkey = release("valkey-9.1");
        let loader = RdbLoader { release: valkey, is_relaxed: true };
        let of_redis = RdbFormat::for_release(release("redis-8.2"));
        assert_eq!(loader.check_file(of_redis, &keys), Err(LoadError::Type(12)));
        assert!(RdbFormat::for_replica(valkey, Some(valkey)).can_store(&keys));
        assert!(!RdbFormat::for_replica(valkey, Some(release("valkey-8.1"))).can_store(&keys));
    }
}
