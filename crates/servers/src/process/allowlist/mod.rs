//! The boundary between a scenario, which is untrusted input, and real processes.
//!
//! A real server can write to any file that its user has access to, load code and connect to any
//! host. The same is true of `redis-cli`. An [`Allowlist`] lists the commands, directives and
//! options that only affect a run's directory and its own nodes. Everything else is refused,
//! including features added in later versions.
//!
//! Callers check the whole scenario before they start any process. Some values are only known at
//! run time, so the types in [`checked`](crate::process::checked) check the input again just before it
//! is written.

mod cli;
mod commands;
mod directives;
mod nodes_conf;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

pub(crate) use cli::CliInput;
pub(crate) use directives::is_host_specific_directive;

use crate::process::ports::BUS_OFFSET;
use sim_core::Endpoint;

/// Decides which input may be passed to a run's real processes.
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
    /// Why the input was refused, or what to use instead.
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
    pub(crate) fn loopback(ports: impl IntoIterator<Item = u16>) -> Allowlist {
        Allowlist::new(ports.into_iter().map(|port| (Ipv4Addr::LOCALHOST, port).into()))
    }

    /// Checks that an address is the client address of one of the run's nodes.
    pub(crate) fn address(&self, address: SocketAddr) -> Result<(), NotAllowed> {
        if self.nodes.contains(&address) { Ok(()) } else { Err(NotAllowed::address(address)) }
    }

    /// Checks that a bus address matches the client and bus ports of a node. If the address has no
    /// IP, only the ports are checked, because the receiver then uses the peer address of the
    /// connection.
    pub fn check_endpoint(
        &self,
        Endpoint { ip, port, cport, .. }: Endpoint,
    ) -> Result<(), NotAllowed> {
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
    fn check_host_and_port(&self, host: &str, port: &str) -> Result<SocketAddr, NotAllowed> {
        // Never resolve other host names, since the DNS lookup itself would send traffic outside
        // the machine.
        let ip = match host {
            "localhost" => Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            _ => host.parse().ok(),
        };

        if let Some(ip) = ip
            && let Ok(port) = port.parse()
        {
            let address = SocketAddr::new(ip, port);
            if self.nodes.contains(&address) {
                return Ok(address);
            }
        }
        Err(NotAllowed::address(format_args!("{host}:{port}")))
    }
}

/// Returns true if a whitespace-separated list contains the word.
fn is_listed(list: &str, word: &str) -> bool {
    list.split_ascii_whitespace().any(|listed| listed == word)
}

/// Rejects text that contains control characters. A newline would start another directive or
/// command, NUL would end a C string early, and a terminal interprets other control characters as
/// line editing commands.
fn check_printable(text: &str, what: &str) -> Result<(), NotAllowed> {
    match text.chars().find(|&c| c.is_control()) {
        None => Ok(()),
        Some(control) => Err(NotAllowed::new(
            format!("a control character in {what}"),
            format!("remove the `{}`", control.escape_default()),
        )),
    }
}
