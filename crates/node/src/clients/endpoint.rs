//! The endpoint that redirects and CLUSTER SLOTS report for a node: its IP address or, since Redis
//! 7.0, its hostname.

use crate::Node;
use crate::config::Config;
use crate::effect::Ctx;
use crate::table::PeerIx;

/// The value of `cluster-preferred-endpoint-type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndpointKind {
    Ip,
    /// The hostname, or `?` if the node has none.
    HostName,
    /// An empty endpoint. Clients reuse the address they are connected to.
    Unknown,
}

impl EndpointKind {
    pub(crate) fn preferred(config: &Config) -> EndpointKind {
        match config.untyped.get("cluster-preferred-endpoint-type").map(String::as_str) {
            Some("hostname") => EndpointKind::HostName,
            Some("unknown-endpoint") => EndpointKind::Unknown,
            _ => EndpointKind::Ip,
        }
    }

    /// Returns the endpoint that `node` reports for the peer `ix`.
    pub(crate) fn name(self, node: &Node, ctx: &Ctx<'_>, ix: PeerIx) -> String {
        match self {
            EndpointKind::Ip => ctx.ids.endpoint(node.bus.table.endpoint(ix)).ip_text(),
            EndpointKind::HostName => node.bus.host_name(ix).unwrap_or("?").to_owned(),
            EndpointKind::Unknown => String::new(),
        }
    }
}
