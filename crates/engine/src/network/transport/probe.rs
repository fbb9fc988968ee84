//! TCP keepalive probes.

use crate::network::connection::EndState;
use crate::network::transport::{Network, lacks_power};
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
        if self.is_closed_either_way(from) {
            return Probe::Unanswered;
        }
        let (connection, to) = (self.connection(from), from.other());
        let other = connection.end(to);
        let close_in_flight = connection.last_arrival(to) > now || !connection.held(to).is_empty();
        match other.state {
            _ if lacks_power(&self.powered_off, other.site().map(Site::routing_site)) => {
                Probe::Unanswered
            }
            EndState::Connecting | EndState::Open => Probe::Answered,
            // The peer's FIN is still in flight.
            EndState::Closed if close_in_flight => Probe::Answered,
            EndState::Absent | EndState::Closed | EndState::Vanished => Probe::Reset,
        }
    }

    /// Returns what happens to the segments that one end of a connection sends.
    pub(crate) fn reach(&self, now: Time, from: LinkId) -> TcpReach {
        let peer = self.connection(from).end(from.other()).site().map(Site::routing_site);
        // Messages that arrive in this microsecond may not have been delivered yet.
        match self.probe(Time(now.0.saturating_sub(1)), from) {
            Probe::Reset if self.is_open(from) => TcpReach::Forgotten,
            Probe::Reset | Probe::Answered => TcpReach::Acknowledged,
            _ if self.path(from).is_closed() || self.lacks_power(peer) => TcpReach::Dropped,
            Probe::Unanswered => TcpReach::OneWay,
        }
    }
}
