//! Reads the state of real nodes through CLUSTER INFO and CLUSTER NODES.

use std::cell::OnceCell;
use std::net::SocketAddr;

use crate::real::checked::CheckedClient;
use crate::verify::cluster::RealCluster;
use sim_engine::network::NodeNo;
use sim_engine::network::graph::Paths;
use sim_engine::world::ProcessStatus;
use sim_node::config::Mode;
use sim_runner::runner::interpreter::{ClusterView, KeyValue, PeerEntry, info_field};
use sim_scenario::listing::NodeLine;
use sim_store::id::NodeId;
use sim_store::resp::{Reply, args};
use sim_store::slot::Slot;
use sim_store::time::Span;

/// The cluster state of one node.
#[derive(Debug, Clone)]
pub(super) struct NodeSnapshot {
    info: String,
    pub(super) lines: Vec<NodeLine>,
}

impl NodeSnapshot {
    pub(super) fn take(client: &mut CheckedClient) -> Option<NodeSnapshot> {
        let mut ask = |subcommand| {
            let reply = client.call(&args(["CLUSTER", subcommand])).ok()?;
            reply.text().filter(|_| reply.error().is_none()).map(str::to_owned)
        };
        let (info, nodes) = (ask("INFO")?, ask("NODES")?);
        Some(NodeSnapshot { info, lines: nodes.lines().filter_map(NodeLine::parse).collect() })
    }

    pub(super) fn state_ok(&self) -> bool {
        info_field(&self.info, "cluster_state") == Some("ok")
    }
}

/// A view of the real cluster that queries each node lazily and caches the result.
pub(super) struct RealView<'c> {
    cluster: &'c RealCluster<'c>,
    paths: Paths,
    snapshots: Vec<OnceCell<Option<NodeSnapshot>>>,
}

impl<'c> RealView<'c> {
    pub(super) fn new(cluster: &'c RealCluster<'c>) -> RealView<'c> {
        let snapshots = vec![OnceCell::new(); cluster.plan.nodes.len()];
        RealView { cluster, paths: cluster.paths(), snapshots }
    }

    fn snapshot(&self, node: NodeNo) -> Option<&NodeSnapshot> {
        self.snapshots[node.index()].get_or_init(|| self.cluster.snapshot(node)).as_ref()
    }

    fn lines(&self, node: NodeNo) -> &[NodeLine] {
        self.snapshot(node).map_or(&[], |snapshot| &snapshot.lines)
    }
}

impl ClusterView for RealView<'_> {
    fn status(&self, node: NodeNo) -> ProcessStatus {
        self.cluster.status(node)
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        self.cluster.plan.roster.address(node)
    }

    fn id(&self, node: NodeNo) -> Option<NodeId> {
        self.myself(node).map(|myself| myself.id).or_else(|| self.cluster.saved_id(node))
    }

    fn node_timeout(&self, node: NodeNo) -> Option<Span> {
        let config = &self.cluster.plan.nodes[node.index()].config;
        u64::try_from(config.node_timeout.0).ok().map(Span::millis)
    }

    fn key(&self, node: NodeNo, key: &str) -> Option<KeyValue> {
        let mut client = self.cluster.connect(node)?;
        // Without READONLY, a replica would redirect the GET to its master.
        client.call(&args(["READONLY"])).ok()?;
        Some(match client.call(&args(["GET", key])).ok()? {
            Reply::Bulk(value) => KeyValue::String(value),
            reply if reply.error().is_some_and(|it| it.starts_with("WRONGTYPE")) => KeyValue::Other,
            _ => KeyValue::Missing,
        })
    }

    fn paths(&self) -> &Paths {
        &self.paths
    }

    fn state_ok(&self, node: NodeNo) -> Option<bool> {
        self.snapshot(node).map(NodeSnapshot::state_ok)
    }

    fn info(&self, node: NodeNo) -> Option<String> {
        Some(self.snapshot(node)?.info.clone())
    }

    fn known_nodes(&self, node: NodeNo) -> Option<usize> {
        Some(self.snapshot(node)?.lines.len())
    }

    fn entry(&self, node: NodeNo, index: usize) -> Option<PeerEntry> {
        let line = self.lines(node).get(index)?;
        let NodeLine { id, flags, master, config_epoch, is_connected, .. } = *line;
        let address = self.cluster.addresses.scenario_address(line.port).map(SocketAddr::from);
        let slot_count = line.slots.len();
        Some(PeerEntry { id, address, flags, master, config_epoch, is_connected, slot_count })
    }

    fn owner(&self, node: NodeNo, slot: Slot) -> Option<NodeId> {
        Some(self.lines(node).iter().find(|line| line.slots.contains(slot))?.id)
    }

    fn slot_ranges(&self, node: NodeNo) -> Vec<(Slot, Slot, NodeId)> {
        let mut ranges = Vec::new();
        for line in self.lines(node) {
            ranges.extend(line.slots.runs().map(|(first, last)| (first, last, line.id)));
        }
        ranges.sort_unstable();
        ranges
    }

    fn is_unresponsive(&self, node: NodeNo) -> bool {
        self.status(node) != ProcessStatus::Down
            && self.cluster.plan.nodes[node.index()].config.mode == Mode::Cluster
            && self.snapshot(node).is_none()
    }
}
