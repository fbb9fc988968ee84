//! TCP keepalive probes.

use crate::network::connection::EndState;
use crate::network::transport::{Network, lacks_power};
use crate::network::{Probe, Site};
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
}
