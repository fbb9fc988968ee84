//! Adds the settings and options that the listings do not contain.

use crate::diagnosis::{Diagnosis, Staleness};
use crate::settings;
use sim_core::NodeId;
use sim_scenario::capture::CapturedSettings;
use sim_scenario::listing::ZoneError;
use sim_scenario::plan::Plan;
use sim_scenario::{Directives, non_default_directives};

impl Diagnosis {
    /// Sets the server version that remedies are tested on.
    pub fn set_version(&mut self, version: &'static str) {
        self.version = version;
    }

    /// Sets the redis.conf directives that remedies are tested with.
    pub fn set_directives(&mut self, directives: Directives) {
        self.directives = directives;
    }

    /// Sets the version and the directives that remedies are tested with, from the `plan` of the captured settings.
    pub fn set_settings(&mut self, plan: &Plan, captured: &CapturedSettings) {
        let caveats = settings::caveats(&captured.caveats, plan, self.cluster());
        let deployment = &mut self.merged.cluster.deployment;
        deployment.unknown_settings = Vec::from_iter(caveats.unrecognised);
        deployment.needs_password |= plan.facts.credentials.has_password;
        self.credential_error = plan.facts.credentials.error;
        self.set_version(plan.version().name());
        self.set_directives(non_default_directives(&plan.nodes[0].config));
    }

    /// Records that, according to the logs, a replica of `master` lacks recent data.
    pub fn add_staleness(&mut self, master: NodeId, evidence: Staleness) {
        self.logged_staleness.push((master, evidence));
    }

    /// Assigns nodes to zones, overriding any zones in the listings. Each zone comes with its hosts.
    ///
    /// # Errors
    /// Fails if a name is invalid, a host matches no node, or a node matches two zones.
    pub fn set_zones(&mut self, zones: &[(String, Vec<String>)]) -> Result<(), ZoneError> {
        self.merged.cluster.set_zones(zones)
    }
}
