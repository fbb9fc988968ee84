//! The Redis log line format (§13.1).

use std::fmt;

use crate::time::Wall;

/// The severity of a log line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    Debug,
    Verbose,
    Notice,
    Warning,
}

impl Level {
    /// Returns the character that Redis prints between the date and the message.
    #[must_use]
    pub const fn symbol(self) -> char {
        match self {
            Level::Debug => '.',
            Level::Verbose => '-',
            Level::Notice => '*',
            Level::Warning => '#',
        }
    }
}

/// The role of the logging process, shown as a letter after the PID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// A child process, or the server before it has recorded its PID.
    Child,
    Master,
    /// A server that has a master configured.
    Replica,
    /// A forked child, which logs its own PID instead of the server's.
    Fork(u32),
    /// A raw line, logged without any prefix.
    Raw,
}

impl Role {
    #[must_use]
    pub const fn letter(self) -> char {
        match self {
            Role::Child | Role::Fork(_) => 'C',
            Role::Master => 'M',
            Role::Replica => 'S',
            Role::Raw => '-',
        }
    }

    /// Returns the PID to print if it differs from the server's.
    #[must_use]
    pub const fn own_pid(self) -> Option<u32> {
        match self {
            Role::Fork(pid) => Some(pid),
            Role::Child | Role::Master | Role::Replica | Role::Raw => None,
        }
    }
}

/// Formats a time like the Redis log, in UTC: `27 May 2021 04:44:38.997`.
#[derive(Debug, Clone, Copy)]
pub struct LogDate(pub Wall);

impl fmt::Display for LogDate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let date = jiff::Timestamp::from_microsecond(self.0.0 as i64).map_err(|_| fmt::Error)?;
        write!(f, "{}", date.strftime("%d %b %Y %H:%M:%S.%3f"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn date_format_matches_redis_13_1() {
        let wall = Wall(1_622_090_678_997_321);
        assert_eq!(LogDate(wall).to_string(), "27 May 2021 04:44:38.997");
        assert_eq!(LogDate(Wall(0)).to_string(), "01 Jan 1970 00:00:00.000");
    }
}
