//! Differences between releases that are not [rules](crate::rules::Rule): commands, options, wording and defaults.
//!
//! Code should not compare version numbers directly. Instead, declare a [`Since`] constant named
//! after the behaviour at the top of the file that needs it. For a value that varies between
//! releases, declare a [`ByRelease`] table.
//!
//! A threshold names the first series that has the behaviour, which may lie between two modelled
//! releases. No Redis 8.4 server was available for comparison, so a command or directive of 8.6 is
//! also accepted in 8.4, unless the release notes or command metadata of 8.6 list it as new.

use std::fmt;

use crate::rules::release::Release;

type VersionNumber = (u8, u8);

/// Valkey was forked from Redis 7.2.
const FIRST_VALKEY: VersionNumber = (7, 2);

/// The first Redis and Valkey releases with a given behaviour. All later releases are assumed to
/// have it too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Since {
    redis: Option<VersionNumber>,
    valkey: Option<VersionNumber>,
    /// The first patch releases of Redis 6.2, 7.2 and 7.4 with the behaviour, if it was backported.
    backports: [Option<u8>; 3],
}

impl Since {
    /// Matches every Redis release and no Valkey release.
    pub const REDIS: Since = Since::redis_only(0, 0);

    /// Matches every Valkey release and no Redis release.
    pub const VALKEY: Since = Since::valkey(FIRST_VALKEY.0, FIRST_VALKEY.1);

    /// A behaviour introduced in the given Redis release. Valkey inherits it if the release
    /// predates the fork.
    #[must_use]
    pub const fn redis(major: u8, minor: u8) -> Since {
        let valkey =
            if is_at_least(FIRST_VALKEY, (major, minor)) { Some(FIRST_VALKEY) } else { None };
        Since { redis: Some((major, minor)), valkey, backports: [None; 3] }
    }

    /// A behaviour introduced in the given Redis release. Valkey does not have it, even if the
    /// release predates the fork.
    #[must_use]
    pub const fn redis_only(major: u8, minor: u8) -> Since {
        Since { redis: Some((major, minor)), valkey: None, backports: [None; 3] }
    }

    /// A behaviour introduced in the given Valkey release. Redis does not have it.
    #[must_use]
    pub const fn valkey(major: u8, minor: u8) -> Since {
        Since { redis: None, valkey: Some((major, minor)), backports: [None; 3] }
    }

    /// Marks the behaviour as also present in Valkey, starting with the given release.
    #[must_use]
    pub const fn and_valkey(self, major: u8, minor: u8) -> Since {
        Since { valkey: Some((major, minor)), ..self }
    }

    /// Marks the behaviour as backported to Redis 6.2, starting with the given patch release.
    #[must_use]
    pub const fn and_redis_6_2(mut self, patch: u8) -> Since {
        self.backports[0] = Some(patch);
        self
    }

    /// Marks the behaviour as backported to Redis 7.2, starting with the given patch release.
    #[must_use]
    pub const fn and_redis_7_2(mut self, patch: u8) -> Since {
        self.backports[1] = Some(patch);
        self
    }

    /// Marks the behaviour as backported to Redis 7.4, starting with the given patch release.
    #[must_use]
    pub const fn and_redis_7_4(mut self, patch: u8) -> Since {
        self.backports[2] = Some(patch);
        self
    }

    /// Returns true if the behaviour is present in `release`.
    #[must_use]
    #[inline(always)]
    pub const fn is_in(self, release: Release) -> bool {
        if let (Release::Redis(6, 2, patch), [Some(first), _, _])
        | (Release::Redis(7, 2, patch), [_, Some(first), _])
        | (Release::Redis(7, 4, patch), [_, _, Some(first)]) = (release, self.backports)
        {
            return patch >= first;
        }
        let (first, number) = match release {
            Release::Redis(major, minor, _) => (self.redis, (major, minor)),
            Release::Valkey(major, minor, _) => (self.valkey, (major, minor)),
        };
        matches!(first, Some(first) if is_at_least(number, first))
    }
}

#[inline]
const fn is_at_least(number: VersionNumber, first: VersionNumber) -> bool {
    number.0 > first.0 || (number.0 == first.0 && number.1 >= first.1)
}

/// A value that varies between releases. The first field is the value in Redis 6.2. The second
/// field lists the later changes, oldest first.
#[derive(Debug, Clone, Copy)]
pub struct ByRelease<T: 'static>(pub T, pub &'static [(Since, T)]);

impl<T: Copy> ByRelease<T> {
    /// Returns the value that applies to `release`.
    #[must_use]
    pub fn get(&self, release: Release) -> T {
        let ByRelease(baseline, changes) = *self;
        let latest_change = changes.iter().rfind(|(since, _)| since.is_in(release));
        latest_change.map_or(baseline, |&(_, value)| value)
    }
}

/// Formats the releases as a phrase such as `in Redis 7.4 and Valkey 9.0 and later`.
impl fmt::Display for Since {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = |(major, minor): VersionNumber| format!("{major}.{minor}");
        match (self.redis.map(number), self.valkey) {
            (Some(redis), Some(FIRST_VALKEY)) => {
                write!(f, "in Redis {redis} and later, and in Valkey")
            }
            (Some(redis), Some(valkey)) => {
                write!(f, "in Redis {redis} and Valkey {} and later", number(valkey))
            }
            (Some(redis), None) => write!(f, "in Redis {redis} and later"),
            (None, Some(valkey)) => write!(f, "in Valkey {} and later", number(valkey)),
            (None, None) => f.write_str("in no release"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valkey_inherits_pre_fork_behaviour() {
        let old = Since::redis(7, 0);
        assert!(old.is_in(Release::Valkey(8, 1, 8)) && old.is_in(Release::Redis(7, 0, 15)));
        assert!(!old.is_in(Release::Redis(6, 2, 3)));
        assert_eq!(old.to_string(), "in Redis 7.0 and later, and in Valkey");
        let new = Since::redis(7, 4);
        assert!(new.is_in(Release::Redis(8, 2, 3)) && !new.is_in(Release::Valkey(9, 1, 2)));
        let both = new.and_valkey(9, 0);
        assert!(both.is_in(Release::Valkey(9, 1, 2)) && !both.is_in(Release::Valkey(8, 1, 8)));
        assert_eq!(both.to_string(), "in Redis 7.4 and Valkey 9.0 and later");
        assert_eq!(Since::valkey(9, 0).to_string(), "in Valkey 9.0 and later");
    }

    #[test]
    fn a_table_returns_the_last_change_that_the_release_has() {
        const TABLE: ByRelease<u8> = ByRelease(
            0,
            &[(Since::redis(7, 0), 1), (Since::redis_only(7, 2), 2), (Since::valkey(9, 0), 3)],
        );
        let releases = crate::rules::Version::ALL.map(|(_, version)| version.release());
        assert_eq!(releases.map(|release| TABLE.get(release)), [0, 1, 2, 2, 2, 2, 2, 1, 3, 3]);
        assert!(
            releases
                .iter()
                .all(|&release| Since::REDIS.is_in(release) != Since::VALKEY.is_in(release))
        );
    }
}
