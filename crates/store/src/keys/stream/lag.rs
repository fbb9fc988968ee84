//! The `entries-read` counter and the lag of a consumer group.
//!
//! Deletions can make both unknown. Releases differ in which cases they detect, and the simulator
//! reproduces the wrong values that older ones report.

use super::{Stream, StreamId};
use crate::keys::stream_group::StreamGroup;
use crate::rules::Since;
use crate::rules::version::Release;

/// A deletion also counts if it precedes the first entry or the entry being read.
const DETECTS_EARLIER_DELETIONS: Since = Since::redis(8, 0).and_valkey(8, 1);
/// Since Redis 7.4, if a group has not read the first entry yet, its lag is the length of the
/// stream.
const UNREAD_LAG_IS_LENGTH: Since = Since::redis(7, 4);
/// The counter is estimated anew if trimming has removed entries that the group had not read.
const DETECTS_TRIMMING: Since = Since::redis(8, 0).and_valkey(8, 1);

/// The release for the methods that do not take one.
const REFERENCE: Release = Release::Redis(8, 2, 3);

impl Stream {
    fn first_id(&self) -> StreamId {
        self.items.front().map(|item| item.id).unwrap_or_default()
    }

    /// Returns the total number of entries added up to `id`, or `None` if deletions make it
    /// impossible to tell.
    pub(crate) fn entries_added_up_to(&self, id: StreamId, release: Release) -> Option<u64> {
        let precedes_deletion = id != StreamId::default() && id < self.last_deleted;
        let first = self.first_id();
        if self.added == 0 || self.is_empty() && id <= self.last_id {
            Some(self.added)
        } else if precedes_deletion && DETECTS_EARLIER_DELETIONS.is_in(release) {
            None
        } else if id >= self.last_id {
            (id == self.last_id).then_some(self.added)
        } else {
            let trimmed = self.added.saturating_sub(self.len() as u64);
            (id <= first && self.last_deleted < first).then_some(trimmed + u64::from(id == first))
        }
    }

    /// Returns true if XDEL has removed an entry at or after `id`.
    fn has_tombstone_from(&self, id: StreamId, release: Release) -> bool {
        let counts =
            self.last_deleted >= self.first_id() || DETECTS_EARLIER_DELETIONS.is_in(release);
        let has_deleted = !self.is_empty() && self.last_deleted > StreamId::default();
        has_deleted && counts && self.last_deleted >= id
    }

    /// Returns the group's new `entries-read` value after reading `count` more entries, ending at
    /// `id`.
    #[must_use]
    pub fn count_up_to(&self, id: StreamId, group: &StreamGroup, count: u64) -> Option<u64> {
        self.count_up_to_in(id, group, count, REFERENCE)
    }

    pub(crate) fn count_up_to_in(
        &self,
        id: StreamId,
        group: &StreamGroup,
        count: u64,
        release: Release,
    ) -> Option<u64> {
        let from = if DETECTS_EARLIER_DELETIONS.is_in(release) { group.last_id } else { id };
        let has_skipped = group.last_id < self.first_id() && DETECTS_TRIMMING.is_in(release);
        match group.read {
            Some(read) if !has_skipped && !self.has_tombstone_from(from, release) => {
                Some(read.saturating_add(count))
            }
            read if self.added == 0 => read,
            _ => self.entries_added_up_to(id, release),
        }
    }

    /// Returns the number of entries the group has not read, or `None` if that is unknown.
    #[must_use]
    pub fn lag(&self, group: &StreamGroup) -> Option<u64> {
        self.lag_in(group, REFERENCE).map(|lag| lag.max(0).unsigned_abs())
    }

    /// Returns the lag that `release` reports. It is negative if ENTRIESREAD was set too high.
    pub(crate) fn lag_in(&self, group: &StreamGroup, release: Release) -> Option<i64> {
        let is_at_start = group.last_id.max(self.last_deleted) < self.first_id();
        let read = match group.read {
            _ if self.added == 0 => return Some(0),
            _ if (is_at_start || self.is_empty()) && UNREAD_LAG_IS_LENGTH.is_in(release) => {
                return Some(self.len() as i64);
            }
            Some(read) if !self.has_tombstone_from(group.last_id, release) => read,
            _ => self.entries_added_up_to(group.last_id, release)?,
        };
        Some(self.added.wrapping_sub(read) as i64)
    }
}
