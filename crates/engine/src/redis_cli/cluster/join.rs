//! Introduces new nodes, and waits for them to join the cluster (cli §5.6 step 7). There is no
//! timeout.

use super::hash_order::HashOrderedMap;
use super::load::text_of;
use super::model::{NodesLine, nodes_lines};
use super::{ClusterManager, ENTRY_NODE, Host, MemberIx};
use crate::redis_cli::host::Address;
use crate::redis_cli::numbers::atoi;
use crate::redis_cli::processes::resolve;
use sim_core::{Since, Span, args};

/// The line that is printed when redis-cli starts waiting. The next line that starts with `>>>`
/// marks the end of the wait.
pub(in crate::redis_cli) const JOIN_WAIT_MESSAGE: &str = "Waiting for the cluster to join\n";

/// The delay before the first poll. Without it, nodes that have not started to join yet would
/// appear to agree on the configuration.
pub(super) const JOIN_DELAY: Span = Span::secs(1);

/// CLUSTER MEET accepts only an IP address, so it refuses the names that older releases pass on.
const RESOLVES_MEET_HOSTNAME: Since = Since::redis(7, 0);

const POLL_INTERVAL: Span = Span::secs(1);

/// The base number of polls between checks for broken links. The actual number grows with the
/// cluster size.
const POLLS_PER_LINK_CHECK: u32 = 20;

const BUS_PORT_ADVICE: &str = "Cluster bus ports must be reachable by every node.\n\
    Remember that cluster bus ports are different from standard instance ports.\n";

impl<H: Host> ClusterManager<'_, H> {
    /// Returns the host and the port with which CLUSTER MEET names the entry node.
    pub(super) fn address_to_meet(&self) -> [String; 2] {
        let address = &self[ENTRY_NODE].address;
        let host = match resolve(address) {
            Ok((ip, _)) if self.release.has(RESOLVES_MEET_HOSTNAME) => ip.to_string(),
            _ => address.host.clone(),
        };
        [host, address.port.to_string()]
    }

    /// Polls until all nodes agree on the slot configuration, printing a dot each second.
    pub(super) async fn wait_for_join(&mut self) {
        self.print(JOIN_WAIT_MESSAGE);
        let polls_per_check = POLLS_PER_LINK_CHECK + (self.nodes.len() as f32 * 0.15) as u32;
        let mut dots = 0;
        while !self.nodes_agree().await {
            self.print(".");
            self.host.sleep(POLL_INTERVAL).await;
            dots += 1;
            if dots > polls_per_check {
                self.warn_of_broken_links().await;
                dots = 0;
            }
        }
        self.print("\n");
    }

    async fn warn_of_broken_links(&mut self) {
        // For each unreachable address, collect the nodes that cannot reach it.
        let mut unreachable: HashOrderedMap<Vec<Address>> = HashOrderedMap::new();
        for node in self.all_members() {
            for address in self.broken_links(node).await {
                let seen_by = self[node].address.clone();
                match unreachable.find(&address) {
                    Some(observers) => observers.push(seen_by),
                    None => unreachable.insert(&address, vec![seen_by]),
                }
            }
        }
        if unreachable.len() == 0 {
            return;
        }

        self.print("\n");
        self.error(format_args!("Warning: {} node(s) may be unreachable\n", unreachable.len()));
        for (address, observers) in unreachable.iter() {
            self.error(unreachable_line(address));
            for observer in observers {
                self.error(format_args!("   {observer}\n"));
            }
            self.error(BUS_PORT_ADVICE);
        }
    }

    /// Returns the addresses of the peers that `node` has no working link to.
    async fn broken_links(&mut self, node: MemberIx) -> Vec<String> {
        let Ok(reply) = self.send_checked(node, args(["CLUSTER", "NODES"])).await else {
            return Vec::new();
        };

        nodes_lines(text_of(&reply))
            .filter(|line| !line.is_myself() && has_broken_link(line))
            .map(|line| line.address.to_owned())
            .collect()
    }
}

fn has_broken_link(line: &NodesLine<'_>) -> bool {
    line.link_state.contains("disconnected")
        || line.flags.contains("disconnected")
        || line.flags.contains("handshake")
}

/// Formats the warning for an unreachable `ip:port@bus_port`. The client port is always omitted, as
/// in redis-cli, even if there is no bus port.
fn unreachable_line(address: &str) -> String {
    let (endpoint, bus_port) = address.rsplit_once('@').unwrap_or((address, ""));
    let host = endpoint.rsplit_once(':').map(|(host, _)| host);
    match (host, atoi(bus_port)) {
        (Some(host), bus_port) if bus_port != 0 => {
            format!(" - The port {bus_port} of node {host} may be unreachable from:\n")
        }
        (host, _) => {
            format!(" - Node {} may be unreachable from:\n", host.unwrap_or(endpoint))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_includes_bus_port_5_6() {
        let line = unreachable_line("127.0.0.1:7000@17000");
        assert_eq!(line, " - The port 17000 of node 127.0.0.1 may be unreachable from:\n");
        let line = unreachable_line("127.0.0.1:7000");
        assert_eq!(line, " - Node 127.0.0.1 may be unreachable from:\n");
    }
}
