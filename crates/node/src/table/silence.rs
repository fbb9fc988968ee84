//! Tells the cron how long it can go without checking the peers (§7.4).
//!
//! Every check waits for at least half a node timeout after a ping, a pong, a packet or a new link. The
//! table keeps a lower bound on the start of that wait, and each setter of such a time lowers it.

use crate::table::{PeerIx, Table};
use sim_core::Millis;

#[derive(Debug, Clone, Copy)]
pub(super) struct SilenceBound {
    /// No check has an effect until half a node timeout after this time.
    start: Millis,
    /// The node timeout for which that holds.
    node_timeout: Millis,
}

impl SilenceBound {
    pub(super) const UNKNOWN: SilenceBound =
        SilenceBound { start: Millis(i64::MIN), node_timeout: Millis(0) };
}

impl Table {
    /// Returns false if checking the peers at `now` is certain to have no effect.
    #[inline]
    pub(crate) fn needs_peer_checks(&self, now: Millis, node_timeout: Millis) -> bool {
        node_timeout != self.silence.node_timeout || now - node_timeout.half() > self.silence.start
    }

    /// Discards the bound. The caller must then [note](Table::note_silence) the silence of every peer.
    #[inline]
    pub(crate) fn reset_silence(&mut self, now: Millis, node_timeout: Millis) {
        self.silence = SilenceBound { start: now, node_timeout };
    }

    /// Lowers the bound to `start`, if that is earlier.
    #[inline(always)]
    pub(crate) fn note_silence(&mut self, start: Millis) {
        self.silence.start = self.silence.start.min(start);
    }

    /// Notes that a peer without a pending ping can be pinged.
    #[inline]
    pub(super) fn note_silence_of(&mut self, ix: PeerIx) {
        if !self.is_ping_pending(ix) {
            self.note_silence(self.pong_received(ix));
        }
    }

    /// Makes the next cron run check the peers.
    #[inline]
    pub(super) fn require_peer_checks(&mut self) {
        self.silence = SilenceBound::UNKNOWN;
    }
}
