//! Reads `[cluster] addresses`.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::diagnostic::Diagnostic;
use crate::file::{ClusterTable, NodeNames};
use crate::located::Located;
use crate::plan::nodes::{Builder, PORT_MAX, ranges};
use crate::units::{self, plural};

impl Builder<'_, '_> {
    /// Returns the addresses of a cluster with `members` masters and replicas, or `None` after
    /// reporting an error.
    pub(super) fn read_addresses(
        &mut self,
        cluster: &ClusterTable,
        key: &Located<NodeNames>,
        members: u64,
    ) -> Option<Vec<SocketAddr>> {
        if let Some(first_port) = &cluster.first_port {
            let label = "the ports are already set by `addresses`";
            let error =
                Diagnostic::new("`first-port` has no effect", first_port.span.clone(), label);
            self.reader.report(error.hint("remove it"));
        }

        let addresses = match parse_all(&key.value) {
            Ok(addresses) => addresses,
            Err(label) => {
                let error = Diagnostic::new("invalid `addresses`", key.span.clone(), label);
                self.reader.report(error.hint(
                    "write `IP:PORT` for each node, as in `[\"10.0.0.1:7000\", \"10.0.0.2:7000\"]` \
                     or `\"10.0.0.{1..6}:6379\"`; host names go in `names`",
                ));
                return None;
            }
        };

        let count = addresses.len() as u64;
        if count < members {
            let label = format!("{count} for {members} nodes");
            let error = Diagnostic::new("too few addresses", key.span.clone(), label);
            self.reader.report(error.hint("list the address of each master, then of each replica"));
            return None;
        }
        if count > members && cluster.formed.as_ref().is_some_and(|formed| formed.value) {
            let others = plural((count - members) as usize, "empty node");
            self.reader.note(Some(format!(
                "`addresses` declares the {members} members of the cluster, followed by {others}"
            )));
        }
        self.roster.is_runbook = true;
        Some(addresses)
    }
}

/// Parses a non-empty list of distinct addresses. The error is a label for a diagnostic.
fn parse_all(list: &NodeNames) -> Result<Vec<SocketAddr>, String> {
    let mut addresses = Vec::new();
    let mut seen = BTreeSet::new();
    for text in ranges::expand_all(list, &ranges::ADDRESSES)? {
        let Ok(address) = text.parse::<SocketAddr>() else {
            let shown: String = text.chars().take(64).collect();
            return Err(format!("`{}` is not `IP:PORT`", shown.escape_debug()));
        };
        if units::address(&address.ip().to_string()).is_err() {
            return Err(format!("{} is not a unicast address", address.ip()));
        }
        if !(1..=PORT_MAX).contains(&address.port()) {
            return Err(format!("the port of {address} must be between 1 and {PORT_MAX}"));
        }
        if !seen.insert(address) {
            return Err(format!("{address} is listed twice"));
        }
        addresses.push(address);
    }

    if addresses.is_empty() {
        return Err("expected at least one address".to_owned());
    }
    Ok(addresses)
}
