//! Finds the peers that the cron has to check, without scanning every record (§7.4).

use crate::table::{PeerIx, Table, whole_seconds};
use sim_store::time::Millis;

/// Up to this many nodes, an ordered scan is cheaper than sorting the results.
const SMALL_TABLE: usize = 64;

impl Table {
    /// Collects all slow-path peers and every peer that may not have replied since `moment`. The
    /// result is in iteration order.
    #[inline]
    pub fn silent_since(&mut self, moment: Millis, silent: &mut Vec<PeerIx>) {
        let second = whole_seconds(moment);
        if self.vitals.none_before(second) {
            silent.clear();
            silent.extend_from_slice(self.vitals.slow());
        } else if self.len() <= SMALL_TABLE {
            let latest = self.vitals.max_offset(second);
            let all = self.order.sequence().iter().copied();
            silent.clear();
            silent.extend(all.filter(|&ix| self.vitals.is_silent(ix, latest)));
            return;
        } else {
            self.vitals.silent_since(second, silent);
        }
        if silent.len() > 1 {
            silent.sort_unstable_by_key(|&ix| self.order.rank(ix));
        }
    }

    /// Returns true if every other peer is on the fast path and has replied since `moment`. The
    /// check is conservative, so false negatives are possible.
    #[inline]
    pub(crate) fn all_answered_since(&self, moment: Millis) -> bool {
        self.all_peers_on_fast_path() && self.vitals.none_before(whole_seconds(moment))
    }

    /// Returns true if the only slow-path node is `myself`.
    #[inline]
    pub(crate) fn all_peers_on_fast_path(&self) -> bool {
        self.vitals.slow().len() <= 1
    }

    /// Recomputes the lower bound on pong times if it is at or before `moment`.
    #[inline]
    pub(crate) fn refresh_earliest_pong(&mut self, moment: Millis) {
        if self.all_peers_on_fast_path() && !self.vitals.none_before(whole_seconds(moment)) {
            self.vitals.recompute_earliest();
        }
    }
}
