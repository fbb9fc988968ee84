//! What clients are told to connect to: the address of a node, or its host name (since Redis 7.0).

use crate::Node;
use crate::config::Config;
use crate::effect::Ctx;
use crate::table::PeerIx;

/// `cluster-preferred-endpoint-type`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndpointKind {
    /// The address.
    Ip,
    /// The host name, or a question mark if the node has none.
    HostName,
    /// Nothing: clients use the address that they have connected to.
    Unknown,
}

impl EndpointKind {
    /// What a node prefers.
    pub(crate) fn preferred(config: &Config) -> EndpointKind {
        match config.kept.get("cluster-preferred-endpoint-type").map(String::as_str) {
            Some("hostname") => EndpointKind::HostName,
            Some("unknown-endpoint") => EndpointKind::Unknown,
            _ => EndpointKind::Ip,
        }
    }

    /// What a node calls another one, or itself.
    pub(crate) fn name(self, node: &Node, ctx: &Ctx<'_>, ix: PeerIx) -> String {
        match self {
            EndpointKind::Ip => ctx.ids.endpoint(node.bus.table.endpoint(ix)).ip_text(),
            EndpointKind::HostName => node.bus.host_name(ix).unwrap_or("?").to_owned(),
            EndpointKind::Unknown => String::new(),
        }
    }
}
