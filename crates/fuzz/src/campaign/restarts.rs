//! Checks that a restarted node comes back as it was, and in sync.

use serde::{Deserialize, Serialize};

use crate::base::BaseScenario;
use crate::campaign::stats::CampaignStats;
use crate::trial::replicas::UnsyncedReplica;

/// The settings that a procedure has changed on running nodes, but not in their config files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnsavedSettings {
    pub(crate) nodes: Vec<String>,
    pub(crate) directives: Vec<String>,
}

impl UnsavedSettings {
    pub(super) fn after_procedure(base: &BaseScenario) -> Option<UnsavedSettings> {
        let end = base.procedure.as_ref()?.final_cluster();
        let mut unsaved = UnsavedSettings { nodes: Vec::new(), directives: Vec::new() };
        for (node, directives) in &end.unsaved_directives {
            unsaved.nodes.push(base.topology.roster[node.index()].0.clone());
            for &directive in directives {
                if unsaved.directives.iter().all(|known| known != directive) {
                    unsaved.directives.push(directive.to_owned());
                }
            }
        }
        (!unsaved.nodes.is_empty()).then_some(unsaved)
    }
}

impl CampaignStats {
    pub(crate) fn unsaved_settings(&self) -> Option<&UnsavedSettings> {
        self.fault_free_runs.as_ref()?.unsaved_settings.as_ref()
    }

    /// Returns the first test case in which a replica does not sync after a restart.
    pub(crate) fn first_unsynced_replica(&self) -> Option<(u64, &UnsyncedReplica)> {
        let mut cases = self.case_results.iter();
        cases.find_map(|(&seed, case)| Some((seed, case.unsynced_replica.as_ref()?)))
    }

    pub(crate) fn has_failed_restart(&self) -> bool {
        self.unsaved_settings().is_some() || self.first_unsynced_replica().is_some()
    }
}
