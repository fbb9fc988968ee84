//! Per-connection state.
//!
//! A 1,000-node cluster has a million connections, and a connection's state is accessed twice for
//! every packet. Sites and addresses are therefore stored as integers to keep the struct small.

use crate::network::addresses::AddressIx;
use crate::network::kernel::{Segmentation, TimerWheel};
use crate::network::latencies::Latencies;
use crate::network::message::LinkKind;
use crate::network::nagle::{LoopIteration, Nagle};
use crate::network::ports::PortIx;
use crate::network::send_buffers::SendBuffer;
use crate::network::{NodeNo, Site};
use sim_core::{SmallRngStream, SmoothNoise, Span, Time};
use sim_node::LinkId;

/// The start of Linux's default ephemeral port range.
const EPHEMERAL_FIRST: u16 = 32_768;
const EPHEMERAL_COUNT: u32 = 28_232;

/// The state of one end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndState {
    /// The connection has not been accepted on this side yet.
    Absent,
    /// The handshake is in progress.
    Connecting,
    Open,
    /// The socket was closed locally, or the peer's close was received.
    Closed,
    /// The machine lost power, so the socket disappeared without notifying the peer.
    PoweredOff,
}

impl EndState {
    /// Returns true if this end has a socket.
    #[must_use]
    pub(crate) const fn is_in_use(self) -> bool {
        matches!(self, EndState::Connecting | EndState::Open)
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct ConnectionEnd {
    site_code: u32,
    pub(crate) state: EndState,
    /// Whether the path is impaired in either direction. If not, sends skip the path lookup.
    pub(crate) impaired: bool,
    /// Whether the return path is blocked, so that no ACKs arrive.
    pub(crate) return_blocked: bool,
    /// Whether this end's use of the impaired path has already been recorded.
    pub(crate) has_recorded_hit: bool,
}

/// Sentinel values for `site_code`. `CLIENTS_SITE` is the default client site, and `NO_SITE` is an
/// address with no node.
const CLIENTS_SITE: u32 = u32::MAX;
const NO_SITE: u32 = u32::MAX - 1;
/// The offset added to a node number to encode `Site::Beside`.
const COLOCATED_OFFSET: u32 = 1 << 31;

/// Returns the number that identifies a site in [`Latencies`].
#[inline]
pub(super) fn site_number(site: Site) -> u64 {
    ConnectionEnd::new(Some(site), EndState::Absent).number()
}

impl ConnectionEnd {
    fn new(site: Option<Site>, state: EndState) -> ConnectionEnd {
        let mut end = ConnectionEnd {
            site_code: NO_SITE,
            state,
            impaired: false,
            return_blocked: false,
            has_recorded_hit: false,
        };
        end.set_site(site);
        end
    }

    #[inline]
    pub(crate) fn site(&self) -> Option<Site> {
        match self.site_code {
            NO_SITE => None,
            CLIENTS_SITE => Some(Site::Clients),
            beside if beside >= COLOCATED_OFFSET => {
                Some(Site::Beside(NodeNo(beside - COLOCATED_OFFSET)))
            }
            node => Some(Site::Node(NodeNo(node))),
        }
    }

    /// Returns a unique number for this end's site: 0 for no site, 1 for the client site, and
    /// higher numbers for the rest.
    #[inline]
    fn number(&self) -> u64 {
        self.site_code.wrapping_add(2).into()
    }

    pub(crate) fn set_site(&mut self, site: Option<Site>) {
        self.site_code = match site {
            None => NO_SITE,
            Some(Site::Clients) => CLIENTS_SITE,
            Some(Site::Node(node)) => node.0,
            Some(Site::Beside(node)) => COLOCATED_OFFSET + node.0,
        };
    }
}

#[derive(Debug, Clone)]
pub(crate) struct TcpConnection {
    /// The arrival time of the most recently sent message in each direction.
    last_arrivals: [Time; 2],
    /// The messages buffered in the kernel at each end.
    held: [SendBuffer; 2],
    ends: [ConnectionEnd; 2],
    pub(crate) nagle: Nagle,
    /// The number of queued events and buffered inputs that refer to this connection.
    pub(crate) references: u32,
    pub(crate) source_ip: AddressIx,
    /// The destination address and port.
    pub(crate) destination: PortIx,
    pub(crate) source_port: u16,
    pub(crate) kind: LinkKind,
    /// How messages on this connection are split into segments.
    pub(crate) segments: Segmentation,
    /// Whether the connection's ID has been released for reuse.
    pub(crate) retired: bool,
}

impl TcpConnection {
    pub(crate) fn new(
        kind: LinkKind,
        from: Option<Site>,
        to: Option<Site>,
        source_ip: AddressIx,
        destination: PortIx,
    ) -> TcpConnection {
        TcpConnection {
            last_arrivals: Default::default(),
            held: Default::default(),
            ends: [
                ConnectionEnd::new(from, EndState::Connecting),
                ConnectionEnd::new(to, EndState::Absent),
            ],
            nagle: Nagle::default(),
            references: 0,
            source_ip,
            destination,
            source_port: EPHEMERAL_FIRST,
            kind,
            segments: Segmentation::Single,
            retired: false,
        }
    }

    /// Picks a random ephemeral port for the connecting side.
    pub(crate) fn pick_source_port(&mut self, mut rng: SmallRngStream) {
        self.source_port = EPHEMERAL_FIRST + rng.below(EPHEMERAL_COUNT) as u16;
    }

    /// Returns a placeholder for an unused connection ID.
    pub(crate) fn placeholder() -> TcpConnection {
        let mut connection =
            TcpConnection::new(LinkKind::Call, None, None, AddressIx(0), PortIx(0));
        connection.ends[0].state = EndState::Absent;
        connection.retired = true;
        connection
    }

    /// Returns the one-way latency of messages sent from the given end. All connections between two
    /// sites have the same latency, so messages on different connections do not overtake each
    /// other.
    #[inline]
    pub(crate) fn latency(&self, from: LinkId, latencies: &mut Latencies) -> SmoothNoise {
        let sender = self.end(from);
        let receiver = self.end(from.other());
        latencies.between(sender.number(), receiver.number())
    }

    #[inline]
    pub(crate) fn end(&self, link: LinkId) -> &ConnectionEnd {
        &self.ends[link.side()]
    }

    #[inline]
    pub(crate) fn end_mut(&mut self, link: LinkId) -> &mut ConnectionEnd {
        &mut self.ends[link.side()]
    }

    /// Returns the arrival time of the last message sent in this direction.
    #[inline]
    pub(crate) fn last_arrival(&self, from: LinkId) -> Time {
        self.last_arrivals[from.side()]
    }

    /// Returns the arrival time of the next message, delayed if necessary to preserve ordering, and
    /// records it.
    #[inline]
    pub(crate) fn ordered_arrival(&mut self, from: LinkId, at: Time) -> Time {
        let last = &mut self.last_arrivals[from.side()];
        *last = at.max(*last);
        *last
    }

    /// Returns the kernel send buffer for one end of the connection.
    #[inline]
    pub(crate) fn held(&self, from: LinkId) -> &SendBuffer {
        &self.held[from.side()]
    }

    #[inline]
    pub(crate) fn held_mut(&mut self, from: LinkId) -> &mut SendBuffer {
        &mut self.held[from.side()]
    }

    /// Returns true if Nagle's algorithm applies to the connecting side.
    #[inline]
    pub(crate) fn uses_nagle(&self) -> bool {
        self.segments == Segmentation::SingleWithNagle
    }

    /// Returns the earliest time at which data written in this event loop iteration can be sent.
    #[inline]
    pub(crate) fn may_send_at(&self, from: LinkId, iteration: LoopIteration) -> Time {
        if self.uses_nagle() && from.is_initiator() {
            self.nagle.may_send_at(iteration)
        } else {
            iteration.at
        }
    }

    /// Records a message that leaves at `pass.at` and takes `delay`. Returns its arrival time,
    /// which is never before that of an earlier message.
    #[inline(always)]
    pub(super) fn record_send(
        &mut self,
        from: LinkId,
        iteration: LoopIteration,
        delay: Span,
        wheel: TimerWheel,
    ) -> Time {
        let arrival = self.ordered_arrival(from, iteration.at + delay);
        if !self.uses_nagle() {
            return arrival;
        }

        // Nagle's algorithm only applies to the opener. The other end's data carries its ACKs.
        if from.is_initiator() {
            // Assume that the ACK has the same latency as the message.
            self.nagle.on_send(iteration, arrival, delay, wheel);
        } else {
            let last_received = self.last_arrival(from.other());
            self.nagle.on_reply(iteration.at, last_received, arrival);
        }
        arrival
    }

    /// Returns true if the connecting side has data that was waiting for an ACK and can now be
    /// sent.
    #[inline]
    pub(crate) fn can_flush(&self, iteration: LoopIteration) -> bool {
        self.uses_nagle()
            && !self.held[0].is_empty()
            && !self.ends[0].impaired
            && self.nagle.may_send_at(iteration) <= iteration.at
    }

    /// Returns true if the connection is fully closed and unreferenced, so its ID can be reused.
    #[inline]
    pub(crate) fn is_finished(&self) -> bool {
        self.references == 0
            && self.ends.iter().all(|end| !end.state.is_in_use())
            && self.held.iter().all(SendBuffer::is_empty)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_fits_in_80_bytes() {
        assert!(size_of::<TcpConnection>() <= 80, "{}", size_of::<TcpConnection>());
    }

    #[test]
    fn site_encoding_round_trips() {
        let beside = Site::Beside(NodeNo(999));
        for site in [None, Some(Site::Clients), Some(Site::Node(NodeNo(999))), Some(beside)] {
            assert_eq!(ConnectionEnd::new(site, EndState::Open).site(), site);
        }
    }
}
