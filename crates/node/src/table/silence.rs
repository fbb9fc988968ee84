//! Peers that were silent for long: what the cron asks for ten times a second (§7.4).

use crate::table::vital::RUN;
use crate::table::{PeerIx, Table, whole_seconds};
use sim_store::time::Millis;

impl Table {
    /// All peers whose last pong may have come at this moment or before, and all of which more than that matters, in
    /// table order.
    #[inline]
    pub fn silent_since(&mut self, moment: Millis, silent: &mut Vec<PeerIx>) {
        let second = whole_seconds(moment);
        if self.vitals.none_before(second) {
            silent.clear();
            silent.extend_from_slice(self.vitals.odd());
        } else if self.len() <= RUN {
            // A walk in order over so few is cheaper than a sort of what is found out of order.
            let latest = self.vitals.latest_pulse(second);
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

    /// Whether every other peer has answered since this moment, and only the time of its last pong matters. This may
    /// be so without being known.
    #[inline]
    pub(crate) fn all_answered_since(&self, moment: Millis) -> bool {
        self.nobody_is_odd() && self.vitals.none_before(whole_seconds(moment))
    }

    /// Whether only the time of the last pong matters of every other peer.
    #[inline]
    pub(crate) fn nobody_is_odd(&self) -> bool {
        self.vitals.odd().len() <= 1
    }

    /// Finds out until when no peer will have been silent for long, once one may have been.
    #[inline]
    pub(crate) fn look_ahead(&mut self, moment: Millis) {
        if self.nobody_is_odd() && !self.vitals.none_before(whole_seconds(moment)) {
            self.vitals.look_for_earliest();
        }
    }
}
