//! Connections between processes, as those at their ends see them.

use std::net::IpAddr;

use crate::wire::names::PeerIx;

/// One end of a connection. The two ends of a connection have numbers that differ in the lowest
/// bit: even at the side that opened it, odd at the side that accepted it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u32);

impl LinkId {
    /// The number of the connection.
    #[must_use]
    pub const fn connection(self) -> usize {
        (self.0 >> 1) as usize
    }

    /// 0 at the side that opened the connection, 1 at the side that accepted it.
    #[must_use]
    pub const fn side(self) -> usize {
        (self.0 & 1) as usize
    }

    /// Whether this is the end at the side that opened the connection.
    #[must_use]
    pub const fn is_opener(self) -> bool {
        self.side() == 0
    }

    /// Of what belongs to the side that opened the connection and to the other side, first what
    /// belongs to this one.
    #[must_use]
    pub fn own_first<T>(self, opener: T, acceptor: T) -> (T, T) {
        if self.is_opener() { (opener, acceptor) } else { (acceptor, opener) }
    }

    /// The end at the other side.
    #[must_use]
    pub const fn other(self) -> LinkId {
        LinkId(self.0 ^ 1)
    }
}

/// A connection's end as seen by the process that reads from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkEnd {
    /// Which end.
    pub id: LinkId,
    /// The peer that this link was opened to; `None` for accepted links, which are assigned to no peer (§3.3).
    pub peer: Option<PeerIx>,
    /// The address of this end.
    pub local_ip: IpAddr,
    /// The address of the other end.
    pub remote_ip: IpAddr,
    /// The port of the other end: the peer's port, or an ephemeral one.
    pub remote_port: u16,
}

/// Why a connection could not be opened or was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkLoss {
    /// No process listens there.
    Refused,
    /// The other side closed it.
    Closed,
    /// The other side was gone before it had read everything.
    Reset,
}
