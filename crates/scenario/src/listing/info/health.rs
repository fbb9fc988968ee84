//! Finds signs of trouble in an INFO reply, and differences from the listing.

use std::net::{IpAddr, SocketAddr};

use crate::listing::evidence::{Evidence, EvidenceKind};
use crate::listing::info::{InfoReply, subfield};
use crate::listing::{ListedNode, is_synthetic};
use sim_core::NodeId;

/// The lag in seconds above which a replica is not in sync, as for `min-replicas-max-lag`.
const LAG_MAX: u64 = 10;

/// Returns true if a master's line about a replica shows too much lag.
pub(super) fn is_lagging(line: &str) -> bool {
    subfield(line, "lag").and_then(|lag| lag.parse::<u64>().ok()).is_some_and(|lag| lag > LAG_MAX)
}

fn running_master<'n>(replica: &ListedNode, nodes: &'n [ListedNode]) -> Option<&'n ListedNode> {
    let master = replica.master()?;
    nodes.iter().find(|node| node.id == master && node.is_up)
}

impl InfoReply {
    /// Returns the signs of trouble in this INFO reply from the node `author`: fields that show a
    /// problem, and fields that contradict the listed `nodes`.
    pub(in crate::listing) fn signals(
        &self,
        nodes: &[ListedNode],
        author: Option<NodeId>,
    ) -> Vec<Evidence> {
        let node = nodes.iter().find(|node| Some(node.id) == author);
        let mut evidences = Vec::new();
        for (name, value) in &self.fields {
            let mut kind = self.warning(name, value);
            if kind.is_none()
                && let Some(node) = node
            {
                kind = self.contradiction(name, value, node, nodes);
            }
            if let Some(kind) = kind {
                evidences.push(Evidence::new(kind, &format!("{name}:{value}"), author));
            }
        }

        evidences.extend(self.out_of_memory(author));
        evidences.extend(self.unexpected_errors(node));
        evidences
    }

    /// Returns a signal if a replica may have failed to execute commands from its master.
    fn unexpected_errors(&self, node: Option<&ListedNode>) -> Option<Evidence> {
        let count = self.number("unexpected_error_replies")?;
        // A master's data is authoritative, whatever it skipped before its promotion.
        let is_master = self.is_master().or(node.map(|node| node.master().is_none()));
        if count == 0 || is_master == Some(true) {
            return None;
        }

        let quote = format!("unexpected_error_replies:{count}");
        Some(Evidence::new(EvidenceKind::UnexpectedErrors, &quote, node.map(|node| node.id)))
    }

    /// Returns a signal if the node is over its memory limit and may not evict keys.
    fn out_of_memory(&self, author: Option<NodeId>) -> Option<Evidence> {
        let used = self.number("used_memory")?;
        let limit = self.number("maxmemory")?;
        let is_over_limit = limit != 0 && self.counted_memory()? > limit;
        if !is_over_limit || self.get("maxmemory_policy") != Some("noeviction") {
            return None;
        }

        let quote = format!("used_memory:{used} maxmemory:{limit} maxmemory_policy:noeviction");
        Some(Evidence::new(EvidenceKind::WritesBlocked, &quote, author))
    }

    /// Returns the problem that a single INFO field shows, if any.
    fn warning(&self, name: &str, value: &str) -> Option<EvidenceKind> {
        // A master describes each replica as `slave0:ip=…,state=online,offset=…,lag=0`.
        if name.starts_with("slave")
            && let Some(state) = subfield(value, "state")
        {
            let is_in_sync = state == "online" && !is_lagging(value);
            return if is_in_sync { None } else { Some(EvidenceKind::NotInSync) };
        }

        match (name, value) {
            ("master_link_status", "down") | ("loading" | "async_loading", "1") => {
                Some(EvidenceKind::NotInSync)
            }
            ("min_slaves_good_slaves", "0") if self.get("role") == Some("master") => {
                Some(EvidenceKind::WritesBlocked)
            }
            ("paused_actions", "all" | "write") | ("shutdown_in_milliseconds", _) => {
                Some(EvidenceKind::WritesBlocked)
            }
            ("redis_mode" | "server_mode", "standalone" | "sentinel") => {
                Some(EvidenceKind::ClusterDisabled)
            }
            (_, "err") if name.starts_with("rdb_") || name.starts_with("aof_") => {
                Some(EvidenceKind::PersistenceError)
            }
            (_, "err" | "error" | "fail" | "failed") if !name.starts_with("cluster_") => {
                Some(EvidenceKind::Error)
            }
            _ => None,
        }
    }

    /// Returns a signal if a field in the INFO output of `node` contradicts the listing.
    fn contradiction(
        &self,
        name: &str,
        value: &str,
        node: &ListedNode,
        nodes: &[ListedNode],
    ) -> Option<EvidenceKind> {
        match name {
            "role" => {
                let is_listed_as_master = node.master().is_none() && !node.facts.has_unknown_master;
                let reports_master = value == "master";
                (reports_master != is_listed_as_master).then_some(EvidenceKind::RoleDiffers)
            }
            "master_host" => {
                let listed = running_master(node, nodes)?.address.ip();
                let reported = self.master_address()?.ip();
                let differs = reported != listed && !is_synthetic(listed);
                differs.then_some(EvidenceKind::RoleDiffers)
            }
            "master_port" => {
                let listed = running_master(node, nodes)?.address;
                let reported = self.master_address()?;
                // With TLS, the listing can show another port than the one used for replication.
                let is_known_node = nodes.iter().any(|peer| peer.address == reported);
                let differs = reported.port() != listed.port() && is_known_node;
                differs.then_some(EvidenceKind::RoleDiffers)
            }
            "connected_slaves" => {
                let connected: usize = value.parse().ok()?;
                let running = nodes
                    .iter()
                    .filter(|peer| peer.is_up && peer.master() == Some(node.id))
                    .count();
                (connected < running).then_some(EvidenceKind::NotInSync)
            }
            _ => None,
        }
    }

    pub(super) fn master_address(&self) -> Option<SocketAddr> {
        let ip: IpAddr = self.get("master_host")?.parse().ok()?;
        let port = self.get("master_port")?.parse().ok()?;
        Some(SocketAddr::new(ip, port))
    }
}
