//! Which releases have a command or a directive that Redis 6.2 has not.

use std::fmt;

use crate::rules::version::Release;

/// A major and a minor number.
type Number = (u8, u8);

/// Valkey began as Redis 7.2, and has all that there was by then.
const FIRST_VALKEY: Number = (7, 2);

/// The first releases that have something. Later ones have it, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Since {
    redis: Option<Number>,
    valkey: Option<Number>,
}

impl Since {
    /// It came with this release of Redis, and with Valkey if Valkey began after that.
    #[must_use]
    pub const fn redis(major: u8, minor: u8) -> Since {
        let is_older =
            major < FIRST_VALKEY.0 || (major == FIRST_VALKEY.0 && minor <= FIRST_VALKEY.1);
        let valkey = if is_older { Some(FIRST_VALKEY) } else { None };
        Since { redis: Some((major, minor)), valkey }
    }

    /// It came with this release of Valkey, and never with Redis.
    #[must_use]
    pub const fn valkey(major: u8, minor: u8) -> Since {
        Since { redis: None, valkey: Some((major, minor)) }
    }

    /// It came with this release of Valkey, too.
    #[must_use]
    pub const fn and_valkey(self, major: u8, minor: u8) -> Since {
        Since { valkey: Some((major, minor)), ..self }
    }

    /// Whether a release has it.
    #[must_use]
    pub fn is_in(self, release: Release) -> bool {
        let (first, number) = match release {
            Release::Redis(major, minor, _) => (self.redis, (major, minor)),
            Release::Valkey(major, minor, _) => (self.valkey, (major, minor)),
        };
        first.is_some_and(|first| first <= number)
    }
}

/// `in Redis 7.4 and Valkey 9.0 and later`
impl fmt::Display for Since {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = |(major, minor): Number| format!("{major}.{minor}");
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
    fn what_redis_had_before_valkey_began_is_in_valkey() {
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
}
