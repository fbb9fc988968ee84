//! Checks that a node is in cluster mode and empty before it joins a cluster (cli §5.1).

use super::load::text_of;
use super::{ClusterManager, EarlyExit, Host, MemberIx};
use crate::redis_cli::numbers::strtol;
use sim_core::{Reply, args};

const NODE_NOT_EMPTY_ERROR: &str = "is not empty. Either the node already knows other nodes (check with \
    CLUSTER NODES) or contains some key in database 0.";

impl<H: Host> ClusterManager<'_, H> {
    /// Checks that a connected node can join a cluster, and prints an error if it cannot.
    pub(super) async fn check_can_join(&mut self, node: MemberIx) -> Result<(), EarlyExit> {
        self.require_cluster_mode(node).await?;
        let reply = self.send_checked(node, args(["CLUSTER", "NODES"])).await?;
        self.read_own_line(node, text_of(&reply));
        self.require_empty(node).await
    }

    pub(super) async fn require_cluster_mode(&mut self, node: MemberIx) -> Result<(), EarlyExit> {
        let reason = match self.send(node, args(["INFO"])).await {
            Some(Reply::Error(text)) => text,
            Some(info) if info_field(text_of(&info), "cluster_enabled") != 0 => {
                return Ok(());
            }
            _ => "is not configured as a cluster node.".to_owned(),
        };
        self.reject_node(node, &reason)
    }

    async fn require_empty(&mut self, node: MemberIx) -> Result<(), EarlyExit> {
        match self.send(node, args(["INFO"])).await {
            Some(Reply::Error(text)) => return self.reject_node(node, &text),
            Some(info) if !text_of(&info).contains("db0:") => {}
            _ => return self.reject_node(node, NODE_NOT_EMPTY_ERROR),
        }

        match self.send(node, args(["CLUSTER", "INFO"])).await {
            Some(Reply::Error(text)) => self.reject_node(node, &text),
            Some(info) if info_field(text_of(&info), "cluster_known_nodes") == 1 => Ok(()),
            _ => self.reject_node(node, NODE_NOT_EMPTY_ERROR),
        }
    }

    fn reject_node(&mut self, node: MemberIx, reason: &str) -> Result<(), EarlyExit> {
        let address = self[node].address.clone();
        Err(self.fail(format_args!("[ERR] Node {address} {reason}\n")))
    }
}

/// Parses an integer field from `INFO` or `CLUSTER INFO`. A missing field counts as zero.
pub(super) fn info_field(info: &str, name: &str) -> i64 {
    let value = info.split_once(&format!("{name}:")).map(|(_, after)| after);
    value.map_or(0, |value| strtol(value).0)
}
