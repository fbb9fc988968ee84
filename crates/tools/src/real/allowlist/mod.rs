//! The boundary between a scenario, which is untrusted input, and real processes.
//!
//! A real server can write any file of its user, load code and connect to any host, and `redis-cli` can do the same.
//! An [`Allowlist`] names the commands, directives and options that stay within a run's directory and its own nodes.
//! Everything else is refused, including features that later versions add.
//!
//! Callers check a whole scenario before they start anything. The types in [`checked`](crate::real::checked) check
//! again where the bytes are written, because some values are only known at run time.

mod cli;
mod commands;
mod directives;
mod nodes_conf;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

pub use cli::CliInput;
pub use directives::is_set_by_the_run;

use crate::real::ports::BUS_OFFSET;
use sim_store::id::Endpoint;

/// The rules for what the real processes of one run may receive.
#[derive(Debug, Clone, Default)]
pub struct Allowlist {
    /// The client addresses of the run's nodes.
    nodes: Arc<BTreeSet<SocketAddr>>,
}

/// Input that must not reach a real process.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{subject} is not allowed on real servers")]
pub struct NotAllowed {
    /// The refused command, directive, option or address.
    pub subject: String,
    /// The reason, or the allowed alternative.
    pub reason: String,
}

impl NotAllowed {
    pub fn new(subject: impl Into<String>, reason: impl Into<String>) -> NotAllowed {
        NotAllowed { subject: subject.into(), reason: reason.into() }
    }

    fn address(address: impl std::fmt::Display) -> NotAllowed {
        let reason = "real processes may only connect to the nodes of this run";
        NotAllowed::new(format!("the address `{address}`"), reason)
    }
}

impl Allowlist {
    /// Creates the allowlist for a run whose nodes accept clients at these addresses.
    pub fn new(nodes: impl IntoIterator<Item = SocketAddr>) -> Allowlist {
        Allowlist { nodes: Arc::new(nodes.into_iter().collect()) }
    }

    /// Creates the allowlist for a run whose nodes listen on these ports of 127.0.0.1.
    pub fn loopback(ports: impl IntoIterator<Item = u16>) -> Allowlist {
        Allowlist::new(ports.into_iter().map(|port| (Ipv4Addr::LOCALHOST, port).into()))
    }

    /// Checks that an address is the client address of one of the run's nodes.
    pub fn address(&self, address: SocketAddr) -> Result<(), NotAllowed> {
        if self.nodes.contains(&address) { Ok(()) } else { Err(NotAllowed::address(address)) }
    }

    /// Checks that a bus address matches the client and bus ports of a node. If it has no IP, the
    /// receiver uses the peer address of the connection.
    pub fn endpoint(&self, Endpoint { ip, port, cport, .. }: Endpoint) -> Result<(), NotAllowed> {
        let is_node = match ip {
            Some(ip) => self.nodes.contains(&SocketAddr::new(ip, port)),
            None => self.nodes.iter().any(|node| node.port() == port),
        };
        if is_node && port.checked_add(BUS_OFFSET) == Some(cport) {
            return Ok(());
        }
        let ip = ip.map(|ip| ip.to_string()).unwrap_or_default();
        Err(NotAllowed::address(format_args!("{ip}:{port}@{cport}")))
    }

    /// Checks a host and port given as command arguments, and returns the address.
    fn host_and_port(&self, host: &str, port: &str) -> Result<SocketAddr, NotAllowed> {
        // Never resolve other names, since the DNS lookup itself would leave the machine.
        let ip = match host {
            "localhost" => Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            _ => host.parse().ok(),
        };
        let address = ip.zip(port.parse().ok()).map(|(ip, port)| SocketAddr::new(ip, port));
        address
            .filter(|address| self.nodes.contains(address))
            .ok_or_else(|| NotAllowed::address(format_args!("{host}:{port}")))
    }
}

/// Returns true if a whitespace-separated list contains the word.
fn is_listed(list: &str, word: &str) -> bool {
    list.split_ascii_whitespace().any(|listed| listed == word)
}

/// Refuses control characters. A newline starts another directive or command, NUL ends a C string early, and a
/// terminal uses others to edit the line.
fn check_printable(text: &str, what: &str) -> Result<(), NotAllowed> {
    match text.chars().find(|&c| c.is_control()) {
        None => Ok(()),
        Some(control) => Err(NotAllowed::new(
            format!("a control character in {what}"),
            format!("remove the `{}`", control.escape_default()),
        )),
    }
}
