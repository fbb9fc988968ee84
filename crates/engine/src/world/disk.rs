//! A node's simulated disk, which persists across restarts.

use sim_core::text::FileText;
use sim_core::{SmallRngStream, Span, Time, Wall};
use sim_node::{Disk, Termination, WRITE_BACK_AGE};
use sim_store::keys::{Ballast, Keyspace};

/// The distribution of an operation's duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DurationModel {
    /// A fixed duration.
    Fixed(Span),
    /// A random duration between 0.5 and 1.5 times the given value, plus a heavy tail that models
    /// real disk latency. One sample in 4 is at least doubled, one in 16 is at least quadrupled,
    /// and so on.
    Jittered(Span),
}

impl DurationModel {
    /// Samples a duration.
    #[must_use]
    pub(crate) fn sample(self, mut rng: SmallRngStream) -> Span {
        match self {
            DurationModel::Fixed(span) => span,
            DurationModel::Jittered(span) => {
                let doublings = (rng.next_u64().trailing_ones() / 2).min(MAX_DOUBLINGS);
                rng.span(span.half(), span + span.half()).doubled(doublings)
            }
        }
    }
}

/// The maximum number of doublings in the tail of `DurationModel::Jittered`.
const MAX_DOUBLINGS: u32 = 6;

/// The behaviour of simulated disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskConfig {
    /// Whether `fsync` is honoured. If false, data only becomes durable through kernel writeback.
    pub honours_fsync: bool,
    /// Whether a power failure loses unsynced writes.
    pub loses_unsynced: bool,
    /// Whether a power failure leaves an unsynced nodes.conf half written. If false, the file
    /// reverts to its last synced contents.
    pub torn_writes: bool,
    /// Whether a process writes and syncs nodes.conf before sending any messages (§0.1.2).
    pub saves_before_send: bool,
    /// The time to write nodes.conf.
    pub write_latency: DurationModel,
    /// The time to complete an `fsync`.
    pub sync_latency: DurationModel,
}

impl Default for DiskConfig {
    fn default() -> DiskConfig {
        DiskConfig {
            honours_fsync: true,
            loses_unsynced: true,
            torn_writes: false,
            saves_before_send: true,
            write_latency: DurationModel::Jittered(Span::micros(30)),
            sync_latency: DurationModel::Jittered(Span::millis(1)),
        }
    }
}

/// The files of one node.
///
/// Unsynced writes survive a process crash because they are in the page cache. They are only lost
/// on power failure, and only if the kernel has not written them back yet.
#[derive(Debug, Clone)]
pub(crate) struct VirtualDisk {
    files: Disk,
    synced: Option<FileText>,
    /// The time of the oldest unsynced write to nodes.conf.
    dirty_since: Option<Time>,
    /// The completion time of the `fsync` in progress on nodes.conf.
    sync_ends_at: Option<Time>,
    config: DiskConfig,
}

impl VirtualDisk {
    /// Creates a disk on which the given files are already durable.
    #[must_use]
    pub(crate) fn new(mut files: Disk, config: DiskConfig) -> VirtualDisk {
        files.ignores_syncs = !config.honours_fsync;
        VirtualDisk {
            synced: files.nodes_conf.clone(),
            files,
            dirty_since: None,
            sync_ends_at: None,
            config,
        }
    }

    /// Returns the files as a process would see them, including unsynced writes.
    #[must_use]
    pub(crate) fn files(&self) -> &Disk {
        &self.files
    }

    /// Replaces nodes.conf. If `sync` is given, also starts an `fsync` that takes that long to
    /// complete.
    pub(crate) fn write_config(&mut self, text: FileText, sync: Option<Span>, now: Time) {
        self.write_back(now);
        self.files.nodes_conf = Some(text);
        self.dirty_since.get_or_insert(now);
        self.sync_ends_at = match sync {
            Some(duration) if self.config.honours_fsync => Some(now + duration),
            _ => None,
        };
    }

    /// Completes any `fsync` in progress immediately.
    pub(crate) fn end_sync(&mut self, now: Time) {
        self.sync_ends_at = self.sync_ends_at.map(|end| end.min(now));
    }

    /// Makes the current nodes.conf durable.
    pub(crate) fn sync(&mut self) {
        self.synced.clone_from(&self.files.nodes_conf);
        self.dirty_since = None;
        self.sync_ends_at = None;
    }

    /// Makes nodes.conf durable if its `fsync` has completed or the writeback delay has passed.
    fn write_back(&mut self, now: Time) {
        let is_old = self.dirty_since.is_some_and(|since| now.since(since) >= WRITE_BACK_AGE);
        if is_old || self.sync_ends_at.is_some_and(|end| end <= now) {
            self.sync();
        }
    }

    /// Returns true if both disks have the same visible contents.
    pub(crate) fn has_same_contents(&self, other: &VirtualDisk) -> bool {
        self.files.nodes_conf == other.files.nodes_conf
            && self.files.keys == other.files.keys
            && self.files.unused_file_keys == other.files.unused_file_keys
            && self.files.formed.is_some() == other.files.formed.is_some()
    }

    /// Deletes all files. Returns false if there were none.
    pub(crate) fn wipe(&mut self) -> bool {
        let had_keys = self.files.keys.is_some() || self.files.unused_file_keys.is_some();
        self.write_keys(None, None);
        let had_config = self.lose_config();
        had_keys || had_config
    }

    /// Deletes nodes.conf. Returns false if it did not exist.
    pub(crate) fn lose_config(&mut self) -> bool {
        let text = self.files.nodes_conf.take();
        let formed = self.files.formed.take();
        self.sync();
        text.is_some() || formed.is_some()
    }

    /// Truncates nodes.conf to about half its length. Returns false if there is nothing to
    /// truncate.
    pub(crate) fn tear_config(&mut self) -> bool {
        let Some(torn) = self.files.nodes_conf.as_deref().and_then(first_half) else {
            return false;
        };
        self.files.nodes_conf = Some(torn.into());
        self.sync();
        true
    }

    pub(crate) fn write_keys(&mut self, selected: Option<Keyspace>, unselected: Option<Keyspace>) {
        self.files.keys = selected;
        self.files.unused_file_keys = unselected;
    }

    /// Sets the ballast of the data files that exist.
    pub(crate) fn set_ballast(&mut self, ballast: Ballast) {
        for keys in self.files.keys.iter_mut().chain(&mut self.files.unused_file_keys) {
            keys.ballast = ballast;
        }
    }

    /// Selects the other data file, because `appendonly` has changed in the config file.
    pub(crate) fn switch_data_file(&mut self) {
        std::mem::swap(&mut self.files.keys, &mut self.files.unused_file_keys);
    }

    /// Discards unsynced writes after a power failure. `clock` is the machine's local time. The
    /// return value indicates how much of the keyspace survives.
    pub(crate) fn lose_power(&mut self, now: Time, clock: Wall) -> Termination {
        if !self.config.loses_unsynced {
            return Termination::Killed;
        }

        self.write_back(now);
        if self.config.torn_writes
            && self.dirty_since.is_some()
            && let Some(torn) = self.files.nodes_conf.as_deref().and_then(first_half)
        {
            self.files.nodes_conf = Some(torn.into());
        } else {
            self.files.nodes_conf.clone_from(&self.synced);
        }

        self.sync();
        Termination::PowerFailure(clock)
    }
}

/// Truncates a file after the second word of its middle line.
#[must_use]
pub fn first_half(text: &str) -> Option<&str> {
    let last_newline = text.bytes().take(text.len() / 2).rposition(|byte| byte == b'\n');
    let line_start = last_newline.map_or(0, |newline| newline + 1);
    let (words_len, _) = text[line_start..].match_indices(' ').take(2).last()?;
    Some(&text[..line_start + words_len])
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATER: Time = Time(1_000);
    const SYNC: Span = Span::millis(5);

    fn disk(config: DiskConfig) -> VirtualDisk {
        VirtualDisk::new(Disk::default(), config)
    }

    fn text(disk: &VirtualDisk) -> Option<&str> {
        disk.files().nodes_conf.as_deref()
    }

    #[test]
    fn torn_file_ends_mid_line() {
        let mut disk = disk(DiskConfig::default());
        assert!(!disk.tear_config() && !disk.lose_config(), "there should be no file yet");
        let whole = "one two three four\nvars currentEpoch 0 lastVoteEpoch 0\n";
        disk.write_config(whole.into(), Some(Span::ZERO), LATER);
        assert!(disk.tear_config());
        assert_eq!(text(&disk), Some("one two three four\nvars currentEpoch"));
        disk.lose_power(LATER, Wall::default());
        assert!(disk.lose_config());
        assert_eq!(text(&disk), None);
        disk.write_config("öö öö öööööööö ö\n".into(), None, LATER);
        assert!(disk.tear_config(), "a midpoint inside a UTF-8 character should work");
        assert_eq!(text(&disk), Some("öö öö"));
    }

    /// Writes nodes.conf twice and cuts the power after the given delay. Returns the surviving
    /// contents.
    fn surviving_text(config: DiskConfig, fsync: bool, after: Span) -> String {
        let mut disk = disk(config);
        disk.write_config("the first one".into(), Some(Span::ZERO), Time::ZERO);
        disk.write_back(LATER + WRITE_BACK_AGE);
        let then = LATER + WRITE_BACK_AGE;
        disk.write_config("the second one".into(), fsync.then_some(SYNC), then);
        assert_eq!(text(&disk), Some("the second one"), "the write should be visible immediately");
        disk.lose_power(then + after, Wall::default());
        text(&disk).unwrap_or("nothing").to_owned()
    }

    #[test]
    fn power_failure_loses_unsynced_writes() {
        let config = DiskConfig::default();
        assert_eq!(surviving_text(config, true, SYNC), "the second one");
        assert_eq!(
            surviving_text(config, true, Span::millis(4)),
            "the first one",
            "the fsync should still be in progress"
        );
        assert_eq!(surviving_text(config, false, Span::secs(29)), "the first one");
        assert_eq!(surviving_text(config, false, Span::secs(30)), "the second one");
    }

    #[test]
    fn ignored_fsync_relies_on_writeback() {
        let config = DiskConfig { honours_fsync: false, ..DiskConfig::default() };
        assert_eq!(surviving_text(config, true, Span::secs(29)), "the first one");
        assert_eq!(surviving_text(config, true, Span::secs(30)), "the second one");
    }

    #[test]
    fn power_failure_can_tear_or_keep_unsynced_writes() {
        let tears = DiskConfig { torn_writes: true, ..DiskConfig::default() };
        assert_eq!(surviving_text(tears, false, Span::ZERO), "the second");
        assert_eq!(surviving_text(tears, true, SYNC), "the second one");
        let keeps = DiskConfig { loses_unsynced: false, ..DiskConfig::default() };
        assert_eq!(surviving_text(keeps, false, Span::ZERO), "the second one");
    }
}
