//! Identifiers for connections and their two ends.

use std::net::IpAddr;

use crate::wire::names::PeerIx;

/// One end of a connection. The connecting side has an even number, and the accepting side has the
/// next odd one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u32);

impl LinkId {
    /// Stands in for a connection that has ended, in state that outlives it. The engine reuses the
    /// real ID at once. No effect may name this link.
    pub const ENDED: LinkId = LinkId(u32::MAX - 1);

    /// Returns the connection number, which both ends share.
    #[must_use]
    pub const fn connection(self) -> usize {
        (self.0 >> 1) as usize
    }

    /// Returns 0 for the connecting side and 1 for the accepting side.
    #[must_use]
    pub const fn side(self) -> usize {
        (self.0 & 1) as usize
    }

    /// Returns true for the connecting side.
    #[must_use]
    pub const fn is_initiator(self) -> bool {
        self.side() == 0
    }

    /// Reorders an `(opener, acceptor)` pair into `(this end, other end)`.
    #[must_use]
    pub fn local_and_remote<T>(self, opener: T, acceptor: T) -> (T, T) {
        if self.is_initiator() { (opener, acceptor) } else { (acceptor, opener) }
    }

    /// Returns the first position of this link in a long list of link numbers.
    #[must_use]
    pub fn position_in(self, numbers: &[u32]) -> Option<usize> {
        const CHUNK_LEN: usize = 64;

        // `contains` is vectorised, and `position` is not.
        let start =
            CHUNK_LEN * numbers.chunks(CHUNK_LEN).position(|group| group.contains(&self.0))?;
        Some(start + numbers[start..].iter().position(|&other| other == self.0)?)
    }

    /// Returns the opposite end of the connection.
    #[must_use]
    pub const fn other(self) -> LinkId {
        LinkId(self.0 ^ 1)
    }
}

/// One end of a connection, with the addresses as seen from that end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkEnd {
    pub id: LinkId,
    /// The peer of an outbound bus link. This is `None` for inbound links, which are not associated
    /// with a node (§3.3).
    pub peer: Option<PeerIx>,
    pub local_ip: IpAddr,
    pub remote_ip: IpAddr,
    /// The remote port, which is ephemeral for an inbound link.
    pub remote_port: u16,
}

/// The reason why a connection failed or ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkLoss {
    /// No process is listening at the address.
    Refused,
    /// The peer closed the connection cleanly.
    Closed,
    /// The connection was reset because the peer closed it with data still unread.
    Reset,
}
