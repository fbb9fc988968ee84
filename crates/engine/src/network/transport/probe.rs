//! Whether the machine at the other end of a connection answers.

use crate::network::connection::EndState;
use crate::network::transport::{Network, lacks_power};
use crate::network::{Probe, Site};
use sim_node::effect::LinkId;
use sim_store::time::Time;

impl Network {
    /// What would come of a segment that the kernel at an open end sends now. Where the path loses
    /// some of them, it sends them again.
    pub(crate) fn probe(&self, now: Time, from: LinkId) -> Probe {
        if self.is_closed_either_way(from) {
            return Probe::Unanswered;
        }
        let (connection, to) = (self.connection(from), from.other());
        let other = connection.end(to);
        let is_told = connection.last_arrival(to) > now || !connection.held(to).is_empty();
        match other.state {
            _ if lacks_power(&self.without_power, other.site().map(Site::gate)) => {
                Probe::Unanswered
            }
            EndState::Connecting | EndState::Open => Probe::Answered,
            // What its kernel has to tell of the end is still on its way.
            EndState::Closed if is_told => Probe::Answered,
            EndState::Absent | EndState::Closed | EndState::Vanished => Probe::Reset,
        }
    }
}
