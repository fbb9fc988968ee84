//! The `entries-read` counter and the lag of a consumer group.
//!
//! Deletions can make both unknown. Releases differ in which cases they detect, and the simulator
//! reproduces the wrong values that older ones report.

use super::{Stream, StreamId};
use crate::keys::stream_group::StreamGroup;
use sim_core::{Release, Since};

/// A deletion also counts if it precedes the first entry or the entry being read.
const DETECTS_EARLIER_DELETIONS: Since =
    Since::redis(8, 0).and_redis_7_2(7).and_redis_7_4(2).and_valkey(8, 1);
/// Since Redis 7.4, if a group has not read the first entry yet, its lag is the length of the
/// stream.
const UNREAD_LAG_IS_LENGTH: Since = Since::redis(7, 4);
/// The counter is estimated anew if trimming has removed entries that the group had not read.
const DETECTS_TRIMMING: Since =
    Since::redis(8, 0).and_redis_7_2(7).and_redis_7_4(2).and_valkey(8, 1);

impl Stream {
    fn first_id(&self) -> StreamId {
        self.entries.front().map(|item| item.id).unwrap_or_default()
    }

    /// Returns the total number of entries added up to `id`, or `None` if deletions make it
    /// impossible to tell.
    pub(crate) fn entries_added_up_to(&self, id: StreamId, release: Release) -> Option<u64> {
        // Like Redis, count all former entries of an empty stream as preceding `id`.
        if self.entries_added == 0 || (self.is_empty() && id <= self.last_id) {
            return Some(self.entries_added);
        }

        let precedes_deletion = id != StreamId::default() && id < self.last_deleted;
        if precedes_deletion && DETECTS_EARLIER_DELETIONS.is_in(release) {
            return None;
        }

        if id == self.last_id {
            return Some(self.entries_added);
        }
        if id > self.last_id {
            return None;
        }

        // Otherwise the count is only known up to the first entry, and only if all removed entries
        // precede that entry.
        let first_id = self.first_id();
        if id > first_id || self.last_deleted >= first_id {
            return None;
        }
        let removed = self.entries_added.saturating_sub(self.len() as u64);
        if id == first_id { Some(removed + 1) } else { Some(removed) }
    }

    /// Returns true if XDEL has removed an entry at or after `id`.
    fn has_tombstone_from(&self, id: StreamId, release: Release) -> bool {
        if self.is_empty() || self.last_deleted == StreamId::default() {
            return false;
        }
        if self.last_deleted < self.first_id() && !DETECTS_EARLIER_DELETIONS.is_in(release) {
            return false;
        }
        self.last_deleted >= id
    }

    /// Returns the group's `entries-read` value in `release` after reading `count` more entries,
    /// ending at `id`.
    pub(crate) fn entries_read_after(
        &self,
        id: StreamId,
        group: &StreamGroup,
        count: u64,
        release: Release,
    ) -> Option<u64> {
        // A known counter can simply advance, unless the group may have missed removed entries.
        let deletions_from =
            if DETECTS_EARLIER_DELETIONS.is_in(release) { group.last_id } else { id };
        let missed_trimmed = group.last_id < self.first_id() && DETECTS_TRIMMING.is_in(release);
        if let Some(read) = group.entries_read
            && !missed_trimmed
            && !self.has_tombstone_from(deletions_from, release)
        {
            return Some(read.saturating_add(count));
        }

        // Otherwise derive the counter from the stream, unless it has never had any entries.
        if self.entries_added == 0 {
            return group.entries_read;
        }
        self.entries_added_up_to(id, release)
    }

    /// Returns the lag that `release` reports. It is negative if ENTRIESREAD was set too high.
    pub(crate) fn lag_for_release(&self, group: &StreamGroup, release: Release) -> Option<i64> {
        if self.entries_added == 0 {
            return Some(0);
        }

        let is_at_start = group.last_id.max(self.last_deleted) < self.first_id();
        if (is_at_start || self.is_empty()) && UNREAD_LAG_IS_LENGTH.is_in(release) {
            return Some(self.len() as i64);
        }

        let read = match group.entries_read {
            Some(read) if !self.has_tombstone_from(group.last_id, release) => read,
            _ => self.entries_added_up_to(group.last_id, release)?,
        };
        Some(self.entries_added.wrapping_sub(read) as i64)
    }
}
