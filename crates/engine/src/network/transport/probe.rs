//! TCP keepalive probes.

use crate::network::connection::EndState;
use crate::network::transport::Network;
use crate::network::{ProbeOutcome, Site, TcpReachability};
use sim_core::Time;
use sim_node::LinkId;

impl Network {
    /// Returns the accepting end of every connection, including those that are no longer in use.
    pub(crate) fn accepted_ends(&self) -> impl Iterator<Item = LinkId> + use<> {
        (0..self.connections.len() as u32).map(|connection| LinkId(connection * 2).other())
    }

    /// Returns the outcome of a probe sent now. Partial packet loss is ignored, because the kernel
    /// would retransmit.
    pub(crate) fn probe(&self, now: Time, from: LinkId) -> ProbeOutcome {
        if self.is_closed_in_any_direction(from) || self.is_peer_machine_off(from) {
            return ProbeOutcome::Unanswered;
        }

        let connection = self.connection(from);
        let peer = from.other();
        let fin_in_flight =
            connection.last_arrival(peer) > now || !connection.held(peer).is_empty();
        match connection.end(peer).state {
            EndState::Connecting | EndState::Open => ProbeOutcome::Answered,
            EndState::Closed if fin_in_flight => ProbeOutcome::Answered,
            EndState::Absent | EndState::Closed | EndState::PoweredOff => ProbeOutcome::Reset,
        }
    }

    /// Returns true if the peer is a node, or a client beside a node, whose machine is off.
    fn is_peer_machine_off(&self, from: LinkId) -> bool {
        self.is_powered_off(self.peer_site(from).map(Site::routing_site))
    }

    /// Returns what happens to the segments that one end of a connection sends.
    pub(crate) fn reachability(&self, now: Time, from: LinkId) -> TcpReachability {
        if self.path(from).is_closed() || self.is_peer_machine_off(from) {
            return TcpReachability::Dropped;
        }

        // Messages that arrive in this microsecond may not have been delivered yet.
        let just_before = Time(now.0.saturating_sub(1));
        match self.probe(just_before, from) {
            ProbeOutcome::Reset if self.is_open(from) => TcpReachability::Reset,
            ProbeOutcome::Reset | ProbeOutcome::Answered => TcpReachability::Acknowledged,
            ProbeOutcome::Unanswered => TcpReachability::OneWay,
        }
    }
}
