//! The replication history: replication IDs, offset and backlog (A.3, A.8).
//!
//! A promoted replica switches to a new replication ID and keeps the old one as its secondary ID.
//! Replicas of the old master can then do a partial resync, provided that they are not ahead of the
//! offset at promotion.

use crate::replication::backlog::Backlog;
use crate::wire::replication::{ReplicationPosition, StreamCommand};
use sim_core::RngStream;
use sim_store::keys::ReplicationId;

/// A server's replication IDs, offset and backlog.
#[derive(Debug, Clone)]
pub struct ReplicationHistory {
    /// The current replication ID (`master_replid`).
    pub id: ReplicationId,
    /// The previous replication ID, and the first offset that no longer belongs to that ID
    /// (`master_replid2` and `second_repl_offset`).
    pub replid2: Option<(ReplicationId, u64)>,
    /// The length of the stream in bytes (`master_repl_offset`).
    pub offset: u64,
    /// The backlog, which is created only once replication starts (15.27).
    pub(crate) backlog: Option<Backlog>,
    /// True if the next write must be preceded by `SELECT`.
    pub(crate) select_pending: bool,
    /// The database of the last `SELECT` in the stream.
    pub(crate) selected: u32,
}

/// The reason why a replica needs a full resync (A.8).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FullResyncReason {
    /// The replica requested a full resync.
    Requested,
    /// The replica's replication ID matches neither the current nor the secondary ID.
    ReplidMismatch,
    /// The replica's ID matches the secondary ID, but its offset is too high.
    OffsetBeyondReplid2 {
        /// The value of `second_repl_offset`.
        limit: u64,
    },
    /// The replica's offset is outside the backlog.
    NoBacklog {
        /// True if the replica's offset is higher than the master's.
        is_ahead: bool,
    },
}

impl ReplicationHistory {
    /// Creates an empty history with a random ID and no backlog.
    #[must_use]
    pub fn new(rng: &mut RngStream) -> ReplicationHistory {
        ReplicationHistory {
            id: ReplicationId::random(rng),
            replid2: None,
            offset: 0,
            backlog: None,
            select_pending: true,
            selected: 0,
        }
    }

    /// Switches to a new replication ID and clears the secondary one.
    pub(crate) fn reset_replid(&mut self, rng: &mut RngStream) {
        self.id = ReplicationId::random(rng);
        self.replid2 = None;
    }

    /// Switches to a new replication ID and keeps the old one as the secondary ID
    /// (`shiftReplicationId`, A.6).
    pub(crate) fn shift_replid(&mut self, new: ReplicationId) {
        self.replid2 = Some((self.id, self.offset + 1));
        self.id = new;
    }

    /// Adopts another node's replication ID and offset, and clears the secondary ID (A.9).
    pub(crate) fn adopt(&mut self, position: ReplicationPosition) {
        self.id = position.id;
        self.offset = position.offset;
        self.replid2 = None;
    }

    /// Returns the current replication ID and offset.
    #[must_use]
    pub fn position(&self) -> ReplicationPosition {
        ReplicationPosition { id: self.id, offset: self.offset }
    }

    /// Appends a command to the stream. Without a backlog, the offset does not advance (A.3,
    /// 15.27).
    pub(crate) fn feed(&mut self, command: &StreamCommand) {
        if let Some(backlog) = &mut self.backlog {
            let bytes = command.wire_bytes();
            self.offset += bytes;
            backlog.push(self.offset, bytes, command.clone());
        }
    }

    /// Creates the backlog if there is none.
    pub(crate) fn ensure_backlog(&mut self, size: u64) {
        self.backlog.get_or_insert_with(|| Backlog::new(size));
    }

    /// Resizes the backlog, discarding its contents.
    pub(crate) fn resize_backlog(&mut self, size: u64) {
        if let Some(backlog) = &mut self.backlog {
            *backlog = Backlog::new(size);
        }
    }

    /// Resizes the backlog, keeping as much of its contents as fits.
    pub(crate) fn set_backlog_size(&mut self, size: u64) {
        if let Some(backlog) = &mut self.backlog {
            backlog.set_size(size);
        }
    }

    /// Returns the offset of the first byte in the backlog.
    #[must_use]
    pub(crate) fn first_byte(&self) -> u64 {
        self.offset + 1 - self.backlog.as_ref().map_or(0, Backlog::histlen)
    }

    /// Iterates over the backlog commands that follow the offset `known`.
    pub(crate) fn commands_after(&self, known: u64) -> impl Iterator<Item = &StreamCommand> {
        self.backlog.iter().flat_map(move |backlog| backlog.commands_after(known))
    }

    /// Checks whether a replica at position `known` can resync partially, and returns the number of
    /// bytes that it is missing (A.8).
    ///
    /// # Errors
    /// Returns the reason why a full resync is needed.
    pub(crate) fn can_continue(
        &self,
        known: Option<ReplicationPosition>,
    ) -> Result<u64, FullResyncReason> {
        let Some(known) = known else { return Err(FullResyncReason::Requested) };
        let first_missing = known.offset + 1;

        // The secondary ID is accepted too, up to the offset at which it was replaced.
        if known.id != self.id {
            let limit = match self.replid2 {
                Some((id, limit)) if id == known.id => limit,
                _ => return Err(FullResyncReason::ReplidMismatch),
            };
            if first_missing > limit {
                return Err(FullResyncReason::OffsetBeyondReplid2 { limit });
            }
        }

        let is_ahead = known.offset > self.offset;
        if self.backlog.is_none() || first_missing < self.first_byte() || is_ahead {
            return Err(FullResyncReason::NoBacklog { is_ahead });
        }
        Ok(self.offset - known.offset)
    }

    /// Formats the secondary ID, which is all zeros if there is none.
    #[must_use]
    pub(crate) fn replid2_text(&self) -> String {
        self.replid2.map_or_else(|| ReplicationId::NONE.to_owned(), |(id, _)| id.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::{RngPurpose, Seed};

    fn rng() -> RngStream {
        Seed(1).stream(RngPurpose::Replication, 0, 0)
    }

    /// Returns a history of ten PINGs, with only the last three still in the backlog.
    fn history() -> ReplicationHistory {
        let mut history = ReplicationHistory::new(&mut rng());
        history.ensure_backlog(3 * 14);
        for _ in 0..10 {
            history.feed(&StreamCommand::Ping);
        }
        history
    }

    #[test]
    fn offset_does_not_advance_without_backlog_15_27() {
        let mut history = ReplicationHistory::new(&mut rng());
        history.feed(&StreamCommand::Ping);
        assert_eq!(history.offset, 0);
        history.ensure_backlog(1 << 20);
        history.feed(&StreamCommand::Ping);
        assert_eq!(history.offset, 14);
    }

    #[test]
    fn offsets_in_backlog_allow_partial_resync_a8() {
        let history = history();
        let known = |offset| Some(ReplicationPosition { id: history.id, offset });
        assert_eq!(history.first_byte(), 99);
        assert_eq!(history.can_continue(known(140)), Ok(0));
        assert_eq!(history.can_continue(known(98)), Ok(42));
        assert_eq!(history.commands_after(98).count(), 3);
        assert_eq!(
            history.can_continue(known(84)),
            Err(FullResyncReason::NoBacklog { is_ahead: false })
        );
        assert_eq!(history.can_continue(None), Err(FullResyncReason::Requested));
    }

    #[test]
    fn replica_ahead_of_master_needs_full_resync_a8() {
        let history = history();
        let known = Some(ReplicationPosition { id: history.id, offset: 154 });
        assert_eq!(
            history.can_continue(known),
            Err(FullResyncReason::NoBacklog { is_ahead: true })
        );
    }

    #[test]
    fn secondary_id_is_valid_up_to_failover_15_26() {
        let mut history = history();
        let old = history.id;
        history.shift_replid(ReplicationId::random(&mut Seed(2).stream(
            RngPurpose::Replication,
            0,
            0,
        )));
        let known = |offset| Some(ReplicationPosition { id: old, offset });
        assert_eq!(history.can_continue(known(140)), Ok(0));
        assert_eq!(
            history.can_continue(known(154)),
            Err(FullResyncReason::OffsetBeyondReplid2 { limit: 141 }),
            "the old master is one PING past the failover"
        );
        history.shift_replid(ReplicationId::random(&mut Seed(3).stream(
            RngPurpose::Replication,
            0,
            0,
        )));
        assert_eq!(history.can_continue(known(140)), Err(FullResyncReason::ReplidMismatch));
    }
}
