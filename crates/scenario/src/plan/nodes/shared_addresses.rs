//! Checks the directives in `[config]` that state an address against the addresses of the nodes.
//!
//! A runbook usually shows the redis.conf of one node, whereas `[config]` applies to all of them.

use std::net::IpAddr;

use crate::diagnostic::Diagnostic;
use crate::file::{Directive, ScenarioFile};
use crate::plan::NodePlan;
use crate::plan::nodes::{BUS_OFFSET, Builder, substitute_port};

impl Builder<'_, '_> {
    pub(super) fn check_shared_addresses(&mut self, file: &ScenarioFile) {
        let has_addresses =
            file.cluster.as_ref().is_some_and(|table| table.value.addresses.is_some());
        for directive in &self.shared_directives.0 {
            if has_addresses {
                self.check_against_nodes(directive);
            } else if directive.is("port") {
                self.reject_port(
                    directive,
                    "remove it; `first-port` or `addresses` in `[cluster]` sets the ports, or `port` \
                     in a `[[node]]`",
                );
            }
        }
    }

    pub(super) fn reject_port(&mut self, directive: &Directive, hint: &str) {
        let message = "`port` cannot be set as a directive";
        let error = Diagnostic::new(message, directive.name.span.clone(), "not allowed here");
        self.reader.report(error.hint(hint));
    }

    fn check_against_nodes(&mut self, directive: &Directive) {
        let Some(node) = self.nodes.iter().find(|node| contradicts(directive, node)) else {
            return;
        };
        let message = format!("`{}` does not fit every node", directive.name.value);
        let label = format!("this also applies to the node at {}", node.address);
        let error = Diagnostic::new(message, directive.value.span.clone(), label);
        self.reader
            .report(error.hint("remove it; each node listens on and announces its own address"));
    }
}

/// Returns true if a shared directive makes a node listen on or announce another address.
fn contradicts(directive: &Directive, node: &NodePlan) -> bool {
    let name = directive.name.value.to_ascii_lowercase();
    let port = node.address.port();
    let value = substitute_port(&directive.value.value, port);
    if name == "port" {
        return value != port.to_string();
    }

    // The node may have its own value, or the directive may be invalid.
    let is_in_effect = node.config.get(&name).is_some_and(|actual| actual == value);
    if !is_in_effect || value.is_empty() || value == "0" {
        return false;
    }
    match name.as_str() {
        "bind" => !can_bind(&value, node.address.ip()),
        "cluster-announce-ip" => value.parse::<IpAddr>().is_ok_and(|ip| ip != node.address.ip()),
        "cluster-announce-port" => value != port.to_string(),
        "cluster-announce-bus-port" => {
            let configured = node.config.get("cluster-port").filter(|port| port != "0");
            value != configured.unwrap_or_else(|| port.saturating_add(BUS_OFFSET).to_string())
        }
        _ => false,
    }
}

/// Returns true if a server whose host has the address `own` starts with `bind`, and listens there.
fn can_bind(bind: &str, own: IpAddr) -> bool {
    let mut is_listening = false;
    for word in bind.split_whitespace() {
        match word.trim_start_matches('-').parse::<IpAddr>() {
            Ok(ip) if ip == own || ip.is_unspecified() => is_listening = true,
            // The server skips an unavailable address that starts with `-`.
            Ok(ip) if ip.is_loopback() || word.starts_with('-') => {}
            Ok(_) => return false,
            // This is `*` or a host name.
            Err(_) => is_listening |= word != "localhost",
        }
    }
    is_listening
}
