//! The number of databases, which depends on the mode and the release.

use crate::config::{Config, Mode};
use sim_core::Since;
use sim_store::keys::CLUSTER_HAS_DATABASES;

const CLUSTER_RESETS_DATABASES: Since = Since::redis(7, 2);

impl Config {
    /// Returns the number of databases.
    #[must_use]
    pub(crate) fn databases(&self) -> u32 {
        if self.resets_databases() {
            return 1;
        }

        let name = match self.mode {
            Mode::Cluster if !self.forbids_select() => "cluster-databases",
            _ => "databases",
        };
        self.get(name).and_then(|count| count.parse().ok()).unwrap_or(1)
    }

    /// Returns true if cluster mode overwrites the `databases` directive with 1.
    pub(crate) fn resets_databases(&self) -> bool {
        self.forbids_select() && CLUSTER_RESETS_DATABASES.is_in(self.version.release())
    }

    /// Returns true if commands that involve another database are not allowed.
    pub(crate) fn forbids_select(&self) -> bool {
        self.mode == Mode::Cluster && !CLUSTER_HAS_DATABASES.is_in(self.version.release())
    }
}
