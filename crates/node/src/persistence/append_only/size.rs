//! Tracks the size of the append-only file for `INFO persistence`.

use crate::wire::replication::{StreamCommand, Write, command_bytes, digits};
use sim_core::Millis;
use sim_core::text::number;
use sim_store::keys::Dump;

/// The size of the append-only file, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct AofSize {
    pub(crate) current: u64,
    /// The size after the last load or rewrite (`aof_base_size`).
    pub(crate) base: u64,
    /// The replication offset at the last load or rewrite, plus the bytes appended since. After a
    /// crash, this is all that the file reveals about the offset.
    pub(crate) offset: u64,
    /// True once a `SELECT` has been written to the file.
    has_select: bool,
    /// The rewrite in progress, if any.
    rewriting: Option<RewriteStart>,
}

/// The sizes at the start of a rewrite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RewriteStart {
    snapshot_bytes: u64,
    file_bytes: u64,
}

impl AofSize {
    /// Estimates the size of an existing file from its keys, as if it had just been rewritten.
    pub(crate) fn from_dump(dump: &Dump) -> AofSize {
        let is_new = dump.keys.total_len() == 0 && dump.keys.saved_at.is_none();
        let bytes = if is_new { 0 } else { dump.bytes_of_keys() };
        AofSize { current: bytes, base: bytes, offset: dump.keys.aof_offset, ..AofSize::default() }
    }

    /// Accounts for an appended write.
    pub(crate) fn grow(&mut self, write: &Write, now: Millis) {
        let before = self.current;
        if !self.has_select {
            self.has_select = true;
            self.current += StreamCommand::Select.wire_bytes();
        }
        self.current += bytes_in_file(write, now);
        self.offset += self.current - before;
    }

    /// Records the start of a rewrite at the given replication offset.
    pub(crate) fn begin_rewrite(&mut self, dump: &Dump, offset: u64) {
        self.offset = offset;
        self.rewriting =
            Some(RewriteStart { snapshot_bytes: dump.bytes_of_keys(), file_bytes: self.current });
    }

    /// Records the end of a rewrite. The new file holds the snapshot plus the writes made since it
    /// was taken.
    pub(crate) fn end_rewrite(&mut self) {
        let Some(start) = self.rewriting else { return };
        let size = start.snapshot_bytes + self.current.saturating_sub(start.file_bytes);
        *self = AofSize { current: size, base: size, offset: self.offset, ..AofSize::default() };
    }
}

/// Returns the number of bytes that a write takes up in the file. TTLs are stored as absolute times
/// in milliseconds.
fn bytes_in_file(write: &Write, now: Millis) -> u64 {
    const MILLISECONDS: i64 = 1;
    const SECONDS: i64 = 1_000;
    const UNIX_EPOCH: Millis = Millis(0);

    match write.args().as_slice() {
        // SET with PX is stored as SET with PXAT.
        [name, key, value, option, ttl]
            if name.eq_ignore_ascii_case(b"set") && option.eq_ignore_ascii_case(b"px") =>
        {
            let deadline_len = deadline_digits(now, ttl, MILLISECONDS);
            command_bytes([name.len(), key.len(), value.len(), "PXAT".len(), deadline_len])
        }
        // The EXPIRE family is stored as PEXPIREAT.
        [name, key, time] => {
            let deadline_len = if name.eq_ignore_ascii_case(b"expire") {
                deadline_digits(now, time, SECONDS)
            } else if name.eq_ignore_ascii_case(b"pexpire") {
                deadline_digits(now, time, MILLISECONDS)
            } else if name.eq_ignore_ascii_case(b"expireat") {
                deadline_digits(UNIX_EPOCH, time, SECONDS)
            } else {
                return write.wire_bytes();
            };
            command_bytes(["PEXPIREAT".len(), key.len(), deadline_len])
        }
        _ => write.wire_bytes(),
    }
}

/// Returns the number of digits in the time that lies `amount` units after `start`.
fn deadline_digits(start: Millis, amount: &[u8], unit_millis: i64) -> usize {
    let millis = number::parse(amount).unwrap_or_default().saturating_mul(unit_millis);
    digits(start.0.saturating_add(millis).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::lab::Lab;
    use crate::process::Disk;
    use sim_core::args;

    #[test]
    fn ttls_are_stored_as_absolute_times() {
        let now = Millis(1_622_073_600_000);
        for (command, written) in [
            ("SET b 1 PX 100000", "SET b 1 PXAT 1622073700000"),
            ("EXPIRE b 100", "PEXPIREAT b 1622073700000"),
            ("PEXPIRE b 100000", "PEXPIREAT b 1622073700000"),
            ("EXPIREAT b 1622073700", "PEXPIREAT b 1622073700000"),
            ("SET b 1", "SET b 1"),
            ("DEL b", "DEL b"),
        ] {
            let write = |words: &str| Write::new(args(words.split(' ')), None);
            assert_eq!(
                bytes_in_file(&write(command), now),
                write(written).wire_bytes(),
                "{command}"
            );
        }
    }

    #[test]
    fn info_reports_aof_size() {
        let mut config = Config::default();
        config.set("appendonly", "yes").unwrap();
        let mut lab = Lab::start(1, |_| Disk::default(), config);
        let slots: Vec<String> = (0..16_384).map(|slot| slot.to_string()).collect();
        lab.ask(0, &format!("CLUSTER ADDSLOTS {}", slots.join(" ")));
        lab.run(3_000);
        let size = |lab: &mut Lab| {
            let info = lab.ask(0, "INFO persistence");
            let lines = info.text().unwrap().lines();
            let sizes = lines.filter_map(|line| line.strip_prefix("aof_")?.split_once("_size:"));
            sizes.map(|(_, size)| size.parse().unwrap()).collect::<Vec<u64>>()
        };
        assert_eq!(size(&mut lab), [0, 0, 0], "the first size should be aof_last_cow_size");
        lab.ask(0, "SET a 1");
        assert_eq!(size(&mut lab), [0, 50, 0]);
        lab.ask(0, "SET b 1");
        assert_eq!(size(&mut lab), [0, 77, 0]);
        lab.ask(0, "BGREWRITEAOF");
        lab.run(1_500);
        let [_, rewritten, base] = size(&mut lab)[..] else { panic!("expected three sizes") };
        assert_eq!(rewritten, base);
        lab.ask(0, "SET c 1");
        assert_eq!(size(&mut lab), [0, base + 50, base]);
        lab.ask(0, "CONFIG SET appendonly no");
        assert_eq!(size(&mut lab).len(), 1);
    }
}
