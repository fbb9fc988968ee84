//! TCP keepalive probes.

use crate::network::connection::EndState;
use crate::network::transport::Network;
use crate::network::{Probe, Site, TcpReach};
use sim_node::effect::LinkId;
use sim_store::time::Time;

impl Network {
    /// Returns the accepting end of every connection, including those that are no longer in use.
    pub(crate) fn accepted_ends(&self) -> impl Iterator<Item = LinkId> + use<> {
        (0..self.connections.len() as u32).map(|connection| LinkId(connection * 2).other())
    }

    /// Returns the outcome of a probe sent now. Partial packet loss is ignored, because the kernel
    /// would retransmit.
    pub(crate) fn probe(&self, now: Time, from: LinkId) -> Probe {
        if self.is_closed_either_way(from) || self.is_peer_machine_off(from) {
            return Probe::Unanswered;
        }

        let connection = self.connection(from);
        let peer = from.other();
        let fin_in_flight =
            connection.last_arrival(peer) > now || !connection.held(peer).is_empty();
        match connection.end(peer).state {
            EndState::Connecting | EndState::Open => Probe::Answered,
            EndState::Closed if fin_in_flight => Probe::Answered,
            EndState::Absent | EndState::Closed | EndState::Vanished => Probe::Reset,
        }
    }

    /// Returns true if the peer is a node, or a client beside a node, whose machine is off.
    fn is_peer_machine_off(&self, from: LinkId) -> bool {
        self.lacks_power(self.peer_site(from).map(Site::routing_site))
    }

    /// Returns what happens to the segments that one end of a connection sends.
    pub(crate) fn reach(&self, now: Time, from: LinkId) -> TcpReach {
        if self.path(from).is_closed() || self.is_peer_machine_off(from) {
            return TcpReach::Dropped;
        }

        // Messages that arrive in this microsecond may not have been delivered yet.
        let just_before = Time(now.0.saturating_sub(1));
        match self.probe(just_before, from) {
            Probe::Reset if self.is_open(from) => TcpReach::Forgotten,
            Probe::Reset | Probe::Answered => TcpReach::Acknowledged,
            Probe::Unanswered => TcpReach::OneWay,
        }
    }
}
