//! The setting `enable-debug-command`, as it applies to the value check of `redis-cli --cluster`.
//!
//! Nodes execute DEBUG unless the setting is given, and real servers are started with it enabled,
//! because scenarios use it to inject faults. The refusal that an operator would meet by default is
//! therefore applied by the tool.

use std::net::SocketAddr;

use sim_core::{Release, Since};
use sim_node::config::Config;

const PROTECTS_DEBUG: Since = Since::redis(7, 0);

/// The clients from which a node's configuration accepts DEBUG.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum DebugAccess {
    Disabled,
    Local,
    Enabled,
}

impl DebugAccess {
    #[must_use]
    pub fn of(config: &Config) -> DebugAccess {
        match config.get("enable-debug-command").as_deref() {
            Some("yes") => DebugAccess::Enabled,
            Some("local") => DebugAccess::Local,
            _ => DebugAccess::Disabled,
        }
    }

    /// Returns true if a server of `release` accepts DEBUG from a client that connects to `address`.
    #[must_use]
    pub fn allows(self, release: Release, address: SocketAddr) -> bool {
        if !PROTECTS_DEBUG.is_in(release) {
            return true;
        }
        match self {
            DebugAccess::Disabled => false,
            DebugAccess::Local => address.ip().is_loopback(),
            DebugAccess::Enabled => true,
        }
    }
}
