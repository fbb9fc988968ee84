//! The known differences from real servers that the runs of a campaign have reached.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use sim_engine::World;
use sim_node::KnownDifference;
use sim_scenario::plan::Plan;

/// The differences by name, so that a stored campaign still opens once one of them is modelled.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DifferenceNames(BTreeSet<String>);

impl DifferenceNames {
    pub(crate) fn of(plan: &Plan, world: &World) -> DifferenceNames {
        let reached = sim_runner::differences::reached(plan, world);
        DifferenceNames(reached.iter().map(|difference| difference.name().to_owned()).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn merge(&mut self, other: &DifferenceNames) {
        self.0.extend(other.0.iter().cloned());
    }

    pub(crate) fn union<'a>(sets: impl IntoIterator<Item = &'a DifferenceNames>) -> Self {
        DifferenceNames(sets.into_iter().flat_map(|set| set.0.iter().cloned()).collect())
    }

    pub(crate) fn known(&self) -> Vec<KnownDifference> {
        KnownDifference::ALL.into_iter().filter(|known| self.0.contains(known.name())).collect()
    }
}
