//! Records for each fact that can change a verdict whether it is observed, stated or unknown.

use crate::capture::Credentials;
use crate::file::{DataTable, ScenarioFile};

/// The origin of a fact.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Provenance {
    /// Nothing shows the fact, so the nodes have its usual value.
    Unknown,
    /// The fact follows from INFO or a log.
    Observed,
    /// The fact is in the settings or an override, or is the default of a scenario.
    #[default]
    Stated,
}

/// The origin of the facts about a cluster's masters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Facts {
    pub save_points: Provenance,
    pub aof: Provenance,
    /// `client-output-buffer-limit replica`.
    pub buffer_limit: Provenance,
    pub size: Provenance,
    /// The bytes per second of the replication stream.
    pub writes: Provenance,
    pub write_commands: Provenance,
    pub save_speed: Provenance,
    pub load_speed: Provenance,
    /// The effect of the passwords that the simulated nodes do not get.
    pub credentials: Credentials,
}

impl Provenance {
    pub(crate) fn of(is_stated: bool, is_observed: bool) -> Provenance {
        if is_stated {
            Provenance::Stated
        } else if is_observed {
            Provenance::Observed
        } else {
            Provenance::Unknown
        }
    }
}

impl Facts {
    /// Returns the facts of a scenario. Its defaults count as stated, except that no size is typical.
    pub(crate) fn of_scenario(file: &ScenarioFile) -> Facts {
        let has_size = file.states_data(|table| table.size.is_some());
        Facts { size: Provenance::of(has_size, false), ..Facts::default() }
    }

    /// Counts the unknown facts as stated by their defaults, as [`Facts::of_scenario`] does.
    pub(crate) fn state_defaults(&mut self) {
        let Facts { save_points, aof, buffer_limit, save_speed, load_speed, .. } = self;
        for fact in [save_points, aof, buffer_limit, save_speed, load_speed] {
            if *fact == Provenance::Unknown {
                *fact = Provenance::Stated;
            }
        }
    }
}

impl ScenarioFile {
    /// Returns true if `[data]` or the `data` of any node has a key.
    pub(crate) fn states_data(&self, has_key: impl Fn(&DataTable) -> bool) -> bool {
        let of_nodes = self.node.iter().map(|node| &node.value.data);
        of_nodes.chain([&self.data]).flatten().any(|table| has_key(&table.value))
    }
}
