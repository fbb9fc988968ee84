//! How the arguments of a cluster log line are displayed.

use std::fmt;
use std::net::IpAddr;

use crate::bus::election::CantFailoverReason;
use crate::bus::{Bus, ShardId};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{Epoch, NackReason, Packet};
use sim_core::{Endpoint, Ids, Millis, NodeId, Release, Since, Slot};

const NAME_DEFAULTS_TO_ADDRESS: Since = Since::valkey(9, 1);

/// The source of the node names in a log line.
#[derive(Clone, Copy)]
pub(super) struct LogNameSource<'a> {
    pub(super) bus: &'a Bus,
    pub(super) ids: &'a Ids,
    pub(super) release: Release,
}

/// A field of a log line.
pub(super) trait LogArgument {
    type Shown<'a>;

    /// Returns the value to format. `names` is `None` if the line shows no names.
    fn display(self, names: Option<LogNameSource<'_>>) -> Self::Shown<'_>;
}

macro_rules! impl_plain_argument {
    ($($kind:ty),+) => {$(
        impl LogArgument for $kind {
            type Shown<'a> = Self;

            fn display(self, _: Option<LogNameSource<'_>>) -> Self {
                self
            }
        }
    )+};
}

impl_plain_argument! {
    u16, u32, u64, &str, &Packet, CantFailoverReason, Endpoint, Epoch, Flags, IpAddr, Millis,
    NackReason, Option<PeerIx>, ShardId, Slot
}

impl LogArgument for NodeId {
    type Shown<'a> = NamedNode<'a>;

    fn display(self, names: Option<LogNameSource<'_>>) -> NamedNode<'_> {
        NamedNode { id: self, names }
    }
}

/// A node ID, followed by the name in parentheses if the node is known. An unnamed node gets empty
/// parentheses or, since Valkey 9.1, its address.
pub(super) struct NamedNode<'a> {
    id: NodeId,
    names: Option<LogNameSource<'a>>,
}

impl fmt::Display for NamedNode<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.id.fmt(f)?;
        let Some(LogNameSource { bus, ids, release }) = self.names else { return Ok(()) };
        let Some(peer) = bus.table.find_id(ids, self.id) else { return Ok(()) };

        let name = bus.names_of(peer).map_or("", |names| names.human_nodename.as_str());
        if name.is_empty() && NAME_DEFAULTS_TO_ADDRESS.is_in(release) {
            let endpoint = ids.endpoint(bus.table.endpoint(peer));
            return write!(f, " ({}:{})", endpoint.ip_text(), endpoint.port);
        }
        write!(f, " ({name})")
    }
}
