//! Reads the state of servers on the wall clock over TCP.

use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::process::checked::CheckedClient;
pub(crate) use crate::virtual_time::NodeSnapshot;
use crate::virtual_time::ObservedService;
use crate::virtual_time::admission::{parse_probe_replies, probe_commands, probe_key};
pub(crate) use crate::virtual_time::view::RealView;
use crate::virtual_time::view::{NodeSource, cluster_node_timeout, own_id};
use crate::wall_clock::cluster::RealCluster;
use sim_core::{Args, NodeId, Reply, Span};
use sim_engine::{NodeNo, Paths, ProcessStatus};
use sim_node::{Access, UnavailableCause};
use sim_scenario::NodeFile;
use sim_scenario::listing::NodeLine;

impl NodeSnapshot {
    pub(crate) fn fetch(client: &mut CheckedClient) -> Option<NodeSnapshot> {
        let [info, nodes] = NodeSnapshot::commands();
        NodeSnapshot::from_replies(&client.call(&info).ok()?, &client.call(&nodes).ok()?)
    }
}

impl NodeSource for RealCluster<'_> {
    fn exit_reason(&self, node: NodeNo) -> Option<String> {
        self.has_failed(node).then(|| self.last_log_line(node))
    }

    fn node_count(&self) -> usize {
        self.plan.nodes.len()
    }

    fn status(&self, node: NodeNo) -> ProcessStatus {
        RealCluster::status(self, node)
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        self.plan.roster.address(node)
    }

    fn listed_address(&self, line: &NodeLine) -> Option<SocketAddr> {
        self.addresses.scenario_address(line.port).map(SocketAddr::from)
    }

    fn node_timeout(&self, node: NodeNo) -> Option<Span> {
        cluster_node_timeout(&self.plan.nodes[node.index()].config)
    }

    fn paths(&self) -> Paths {
        RealCluster::paths(self)
    }

    fn snapshot(&self, node: NodeNo) -> Option<Arc<NodeSnapshot>> {
        RealCluster::snapshot(self, node).map(Arc::new)
    }

    fn call(&self, node: NodeNo, commands: &[Args]) -> Option<Vec<Reply>> {
        let mut client = self.connect(node)?;
        commands.iter().map(|command| client.call(command).ok()).collect()
    }

    fn service(&self, node: NodeNo, snapshot: &NodeSnapshot) -> ObservedService {
        let last_range = snapshot.myself().and_then(|myself| myself.slots.runs().last());
        let Some((_, slot)) = last_range else { return ObservedService::Redirects };

        let commands = probe_commands(&probe_key(slot));
        match self.call(node, &commands) {
            Some(replies) => parse_probe_replies(&commands, &replies),
            // The commands have really waited, so the pause or stall is a long one.
            None => ObservedService::Probed {
                access: Access::Down(UnavailableCause::Blocked),
                blocks_writes: true,
            },
        }
    }

    fn file(&self, node: NodeNo, file: NodeFile) -> Option<String> {
        RealCluster::file(self, node, file)
    }

    fn saved_id(&self, node: NodeNo) -> Option<NodeId> {
        own_id(&fs::read_to_string(self.path(node, NodeFile::Nodes)).ok()?)
    }
}
