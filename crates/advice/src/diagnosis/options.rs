//! Adds information from the command line that the listings do not contain.

use crate::diagnosis::{Diagnosis, Staleness};
use crate::start::Credentials;
use sim_core::NodeId;
use sim_scenario::Directives;

/// An invalid assignment of hosts to zones.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ZoneError {
    #[error("no node is on host `{0}`")]
    NoNode(String),
    #[error("node {0} is in two zones")]
    ConflictingZones(String),
}

impl Diagnosis {
    /// Sets the server version that remedies are tested on.
    pub fn set_version(&mut self, version: &'static str) {
        self.version = version;
    }

    /// Sets the redis.conf directives that remedies are tested with.
    pub fn set_directives(&mut self, directives: Directives) {
        self.merged.cluster.deployment.needs_password |=
            directives.0.iter().any(|directive| directive.is("requirepass"));
        self.directives = directives;
    }

    /// Records whether clients need a password, and whether replicas can authenticate.
    pub fn set_credentials(&mut self, credentials: &Credentials) {
        self.merged.cluster.deployment.needs_password |= credentials.has_password();
        self.credential_error = credentials.error();
    }

    /// Records the settings that were not understood, so that the report names them.
    pub fn set_unknown_settings(&mut self, names: Vec<String>) {
        self.merged.cluster.deployment.unknown_settings = names;
    }

    /// Records that, according to the logs, a replica of `master` lacks recent data.
    pub fn add_staleness(&mut self, master: NodeId, evidence: Staleness) {
        self.logged_staleness.push((master, evidence));
    }

    /// Assigns nodes to zones, overriding any zones in the listings. Each zone comes with its hosts.
    ///
    /// # Errors
    /// Fails if a host matches no node, or a node matches two zones.
    pub fn set_zones(&mut self, zones: &[(String, Vec<String>)]) -> Result<(), ZoneError> {
        let nodes = &mut self.merged.cluster.nodes;
        let mut hosts = zones.iter().flat_map(|(_, hosts)| hosts);
        if let Some(host) = hosts.find(|host| !nodes.iter().any(|node| node.is_on(host))) {
            return Err(ZoneError::NoNode(host.clone()));
        }

        for node in nodes {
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
