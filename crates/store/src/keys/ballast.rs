//! The part of a dataset that has a size but no keys.
//!
//! Ballast belongs to a [`Keyspace`](crate::keys::Keyspace), so it follows the keys into forks,
//! files and replicas, and a flush deletes it. It takes time to save, load and flush, but no memory.

use sim_core::Span;

/// The throughput for the keys that the simulator holds, in bytes per second.
const KEY_SPEED: u64 = 100_000_000;
/// Ballast is written and loaded in parts of this many per second. Longer parts would keep a loading
/// server from its peers for longer than a real one, which handles events after every 2 MB.
const PARTS_PER_SECOND: u64 = 10;
const MICROS_PER_SECOND: u64 = 1_000_000;
/// The size of an RDB file relative to the memory. Real data gave 36% to 50%.
const FILE_PERCENT: u64 = 40;
/// The time of a flush relative to that of a load. Both grow with the number of keys, and real data
/// gave 30% for large values and 75% for small ones.
const FLUSH_PERCENT: u64 = 40;

/// An amount of data, and the speeds at which a server handles it. The speeds belong here because
/// they depend more on the kind of data than on the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ballast {
    /// The size in memory.
    pub bytes: u64,
    /// In bytes of memory per second.
    pub save_speed: u64,
    /// In bytes of memory per second.
    pub load_speed: u64,
    /// True if the size only stands for a loading time, so that it does not count towards `maxmemory`.
    pub is_nominal: bool,
}

impl Default for Ballast {
    fn default() -> Ballast {
        Ballast {
            bytes: 0,
            save_speed: Ballast::DEFAULT_SPEED,
            load_speed: Ballast::DEFAULT_SPEED,
            is_nominal: false,
        }
    }
}

impl Ballast {
    /// The assumed speed of saving and loading, in bytes per second.
    pub const DEFAULT_SPEED: u64 = 100 << 20;
    /// The range of the speeds, in bytes per second.
    pub const SPEED_MIN: u64 = 100 << 10;
    pub const SPEED_MAX: u64 = 100 << 30;
    /// The largest size. Its product with a million still fits in 64 bits.
    pub const BYTES_MAX: u64 = 1 << 42;

    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.bytes == 0
    }

    /// Returns the amount of this kind of data that takes `time` to load.
    #[must_use]
    pub fn loading_for(self, time: Span) -> Ballast {
        let bytes = self.load_speed.saturating_mul(time.as_millis()) / 1_000;
        Ballast { bytes: bytes.min(Ballast::BYTES_MAX), is_nominal: true, ..self }
    }

    /// Returns the size of the ballast in an RDB file.
    #[must_use]
    pub const fn file_bytes(self) -> u64 {
        in_file(self.bytes)
    }

    /// Returns the time to save all of the ballast.
    #[must_use]
    pub fn save_time(self) -> Span {
        time_at(self.save_speed, self.bytes)
    }

    /// Returns the time to load all of the ballast.
    #[must_use]
    pub fn load_time(self) -> Span {
        time_at(self.load_speed, self.bytes)
    }

    /// Returns the time to free all of the ballast.
    #[must_use]
    pub fn flush_time(self) -> Span {
        Span::micros(self.load_time().as_micros() * FLUSH_PERCENT / 100)
    }

    /// Returns the longest time for a full resync, which is that of a disk-based one with a flush.
    #[must_use]
    pub fn sync_time(self) -> Span {
        let transfer = self.save_time() + self.time_to_send(self.file_bytes());
        transfer + self.flush_time() + self.load_time()
    }

    /// Returns the longest time from a shutdown until the node is a synced replica: a final save, a
    /// load and a full resync.
    #[must_use]
    pub fn restart_time(self) -> Span {
        self.save_time() + self.load_time() + self.sync_time()
    }

    /// Returns the time to write `bytes` of an RDB with this ballast, to a file or a socket.
    #[must_use]
    pub fn time_to_save(self, bytes: u64) -> Span {
        self.time_for_file(in_file(self.save_speed), bytes)
    }

    /// Returns the time to send `bytes` of a finished file.
    #[must_use]
    pub fn time_to_send(self, bytes: u64) -> Span {
        self.time_for_file(self.save_speed.max(Ballast::DEFAULT_SPEED), bytes)
    }

    /// Returns the time to load `bytes` of an RDB with this ballast.
    #[must_use]
    pub fn time_to_load(self, bytes: u64) -> Span {
        self.time_for_file(in_file(self.load_speed), bytes)
    }

    fn time_for_file(self, speed: u64, bytes: u64) -> Span {
        time_at(if self.is_empty() { KEY_SPEED } else { speed }, bytes)
    }

    /// Returns the size of one part of a file.
    pub(super) fn part_bytes(self) -> u64 {
        in_file(self.save_speed.min(self.load_speed)) / PARTS_PER_SECOND
    }
}

/// Converts bytes of memory to bytes of an RDB file.
const fn in_file(bytes: u64) -> u64 {
    bytes * FILE_PERCENT / 100
}

fn time_at(speed: u64, bytes: u64) -> Span {
    Span::micros(bytes * MICROS_PER_SECOND / speed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_follow_from_size_and_speeds() {
        let ballast = Ballast {
            bytes: 1_000 << 20,
            save_speed: 50 << 20,
            load_speed: 200 << 20,
            is_nominal: false,
        };
        assert_eq!(ballast.save_time(), Span::secs(20));
        assert_eq!(ballast.load_time(), Span::secs(5));
        assert_eq!(ballast.flush_time(), Span::secs(2));
        assert_eq!(ballast.file_bytes(), 400 << 20);
        assert_eq!(ballast.time_to_load(ballast.file_bytes()), ballast.load_time());
        assert_eq!(ballast.sync_time(), Span::secs(20 + 4 + 2 + 5));
        assert_eq!(ballast.restart_time(), Span::secs(20 + 5 + 31));
        assert_eq!(ballast.loading_for(Span::secs(40)).load_time(), Span::secs(40));
    }

    #[test]
    fn keys_alone_are_handled_at_100_bytes_per_microsecond() {
        assert_eq!(Ballast::default().time_to_save(12_399), Span::micros(123));
        assert_eq!(Ballast::default().restart_time(), Span::ZERO);
    }
}
