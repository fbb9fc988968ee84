//! Assigns the nodes of a cluster to the zones that the user names.

use crate::listing::ListedCluster;
use crate::node_directory::is_group_name;

/// An invalid assignment of hosts to zones.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ZoneError {
    #[error("invalid zone name `{0}`: expected letters, digits, `-`, `_` and `.`")]
    InvalidName(String),
    #[error("no node is on host `{0}`")]
    NoNode(String),
    #[error("node {0} is in two zones")]
    ConflictingZones(String),
}

impl ListedCluster {
    /// Assigns nodes to zones, overriding any zones in the listings. Each zone comes with its hosts.
    ///
    /// # Errors
    /// Fails if a name is invalid, a host matches no node, or a node matches two zones.
    pub fn set_zones(&mut self, zones: &[(String, Vec<String>)]) -> Result<(), ZoneError> {
        if let Some((name, _)) = zones.iter().find(|(name, _)| !is_group_name(name)) {
            return Err(ZoneError::InvalidName(name.clone()));
        }
        let mut hosts = zones.iter().flat_map(|(_, hosts)| hosts);
        if let Some(host) = hosts.find(|host| !self.nodes.iter().any(|node| node.is_on(host))) {
            return Err(ZoneError::NoNode(host.clone()));
        }

        for node in &mut self.nodes {
            let mut matching =
                zones.iter().filter(|(_, hosts)| hosts.iter().any(|host| node.is_on(host)));
            let Some((zone, _)) = matching.next() else { continue };
            if matching.any(|(other, _)| other != zone) {
                return Err(ZoneError::ConflictingZones(node.display_name()));
            }
            node.facts.zone = Some(zone.clone());
        }
        Ok(())
    }
}
