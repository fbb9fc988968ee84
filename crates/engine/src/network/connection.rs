//! The record of one connection. There are a million of them in a cluster of a thousand nodes, and
//! each packet touches one twice, so it is kept small: places and addresses are numbers here.

use crate::network::addresses::AddressIx;
use crate::network::held::HeldList;
use crate::network::kernel::Segments;
use crate::network::latencies::Latencies;
use crate::network::message::Kind;
use crate::network::nagle::{Nagle, Pass};
use crate::network::ports::PortIx;
use crate::network::{NodeNo, Site};
use sim_node::effect::LinkId;
use sim_store::rng::{SmallStream, Wander};
use sim_store::time::Time;

/// The ephemeral ports of Linux, from which the opener's port is taken.
const EPHEMERAL_FIRST: u16 = 32_768;
const EPHEMERAL_COUNT: u32 = 28_232;

/// The state of one end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndState {
    /// The peer has not accepted the connection yet.
    Absent,
    /// The opener waits for an answer.
    Connecting,
    /// Messages can be sent and received.
    Open,
    /// Closed by its own side, or the close of the other side was seen.
    Closed,
    /// Its machine lost its power: it is gone, and the peer was not told.
    Vanished,
}

impl EndState {
    /// Whether there is a socket.
    #[must_use]
    pub const fn is_in_use(self) -> bool {
        matches!(self, EndState::Connecting | EndState::Open)
    }
}

/// One end of a connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ConnectionEnd {
    place: u32,
    pub(crate) state: EndState,
    /// Whether the path there or back is impaired: only then is it looked up for each message.
    pub(crate) impaired: bool,
    /// Whether nothing gets back, no acknowledgement either.
    pub(crate) deaf: bool,
    /// Whether it is noted that something from here met with what is wrong with the path.
    pub(crate) hit: bool,
}

/// What stands for the place of all clients, and for an address that no node ever had.
const CLIENTS: u32 = u32::MAX;
const NOWHERE: u32 = u32::MAX - 1;
/// What is added to a node's number for the place of the clients beside it.
const BESIDE: u32 = 1 << 31;

impl ConnectionEnd {
    fn new(site: Option<Site>, state: EndState) -> ConnectionEnd {
        let mut end =
            ConnectionEnd { place: NOWHERE, state, impaired: false, deaf: false, hit: false };
        end.set_site(site);
        end
    }

    /// Where it is.
    #[inline]
    pub(crate) fn site(&self) -> Option<Site> {
        match self.place {
            NOWHERE => None,
            CLIENTS => Some(Site::Clients),
            beside if beside >= BESIDE => Some(Site::Beside(NodeNo(beside - BESIDE))),
            node => Some(Site::Node(NodeNo(node))),
        }
    }

    /// A number that no other place has: 0 is nowhere, 1 is that of the clients.
    #[inline]
    fn number(&self) -> u64 {
        self.place.wrapping_add(2).into()
    }

    pub(crate) fn set_site(&mut self, site: Option<Site>) {
        self.place = match site {
            None => NOWHERE,
            Some(Site::Clients) => CLIENTS,
            Some(Site::Node(node)) => node.0,
            Some(Site::Beside(node)) => BESIDE + node.0,
        };
    }
}

/// One connection.
#[derive(Debug, Clone)]
pub(crate) struct TcpConnection {
    /// When the last message arrives that was sent so far, in each direction.
    last_arrivals: [Time; 2],
    /// What the kernels at both ends hold.
    held: [HeldList; 2],
    ends: [ConnectionEnd; 2],
    pub(crate) nagle: Nagle,
    /// How many events and buffered inputs refer to it.
    pub(crate) references: u32,
    pub(crate) opener_ip: AddressIx,
    /// What was dialled.
    pub(crate) dialled: PortIx,
    pub(crate) opener_port: u16,
    pub(crate) kind: Kind,
    /// How its messages go out.
    pub(crate) segments: Segments,
    /// Whether its number was given back.
    pub(crate) retired: bool,
}

impl TcpConnection {
    pub(crate) fn new(
        kind: Kind,
        (from, to): (Option<Site>, Option<Site>),
        (opener_ip, dialled): (AddressIx, PortIx),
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
            opener_ip,
            dialled,
            opener_port: EPHEMERAL_FIRST,
            kind,
            segments: Segments::One,
            retired: false,
        }
    }

    /// Draws the opener's port.
    pub(crate) fn draw_port(&mut self, mut draws: SmallStream) {
        self.opener_port = EPHEMERAL_FIRST + draws.below(EPHEMERAL_COUNT) as u16;
    }

    /// What stands for a number that was never used.
    pub(crate) fn none() -> TcpConnection {
        let nowhere = (AddressIx(0), PortIx(0));
        let mut none = TcpConnection::new(Kind::Call, (None, None), nowhere);
        none.ends[0].state = EndState::Absent;
        none.retired = true;
        none
    }

    /// How long the way is from an end to the other one. It is the same for all connections between two
    /// places, so nothing overtakes what left before it.
    #[inline]
    pub(crate) fn latency(&self, from: LinkId, latencies: &mut Latencies) -> Wander {
        let (from, to) = (self.end(from), self.end(from.other()));
        latencies.between(from.number(), to.number())
    }

    #[inline]
    pub(crate) fn end(&self, link: LinkId) -> &ConnectionEnd {
        &self.ends[link.side()]
    }

    #[inline]
    pub(crate) fn end_mut(&mut self, link: LinkId) -> &mut ConnectionEnd {
        &mut self.ends[link.side()]
    }

    /// When the last message arrives that an end has sent so far.
    #[inline]
    pub(crate) fn last_arrival(&self, from: LinkId) -> Time {
        self.last_arrivals[from.side()]
    }

    /// The time at which something from an end arrives that would arrive at `at` if nothing were in front
    /// of it.
    #[inline]
    pub(crate) fn in_order(&mut self, from: LinkId, at: Time) -> Time {
        let last = &mut self.last_arrivals[from.side()];
        *last = at.max(*last);
        *last
    }

    /// What the kernel at an end holds.
    #[inline]
    pub(crate) fn held(&self, from: LinkId) -> &HeldList {
        &self.held[from.side()]
    }

    #[inline]
    pub(crate) fn held_mut(&mut self, from: LinkId) -> &mut HeldList {
        &mut self.held[from.side()]
    }

    /// Whether what the opener sends is held back until what it sent before is acknowledged.
    #[inline]
    pub(crate) fn holds_back(&self) -> bool {
        self.segments == Segments::OneAtATime
    }

    /// When an end may send something that is written now.
    #[inline]
    pub(crate) fn may_send_at(&self, from: LinkId, pass: Pass) -> Time {
        match self.holds_back() && from.is_opener() {
            true => self.nagle.may_send_at(pass),
            false => pass.at,
        }
    }

    /// Whether something waits at the opener for an acknowledgement that is there now.
    #[inline]
    pub(crate) fn may_go_on(&self, pass: Pass) -> bool {
        self.holds_back()
            && !self.held[0].is_empty()
            && !self.ends[0].impaired
            && self.nagle.may_send_at(pass) <= pass.at
    }

    /// Whether nothing is left of it, so that its number can be used again.
    #[inline]
    pub(crate) fn is_over(&self) -> bool {
        self.references == 0
            && self.ends.iter().all(|end| !end.state.is_in_use())
            && self.held.iter().all(HeldList::is_empty)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_million_connections_take_eighty_megabytes() {
        assert!(size_of::<TcpConnection>() <= 80, "{}", size_of::<TcpConnection>());
    }

    #[test]
    fn an_end_knows_its_place() {
        let beside = Site::Beside(NodeNo(999));
        for site in [None, Some(Site::Clients), Some(Site::Node(NodeNo(999))), Some(beside)] {
            assert_eq!(ConnectionEnd::new(site, EndState::Open).site(), site);
        }
    }
}
