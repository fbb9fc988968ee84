//! Finds a change that ends the example of a kind of harm, and measures it on the whole search.

use rayon::prelude::*;

use crate::campaign::Campaign;
use crate::campaign::impact::{ImpactCount, RemedyEffect};
use crate::trial;
use crate::trial::active_case::with_active_case;
use crate::trial::impact::{self, ImpactKind};
use sim_analysis::remedy::{Change, Remedy};
use sim_core::{Seed, Time};
use sim_scenario::ScenarioFile;

/// The most changes that are measured for one kind of harm. Each reruns a part of the search.
const MEASURED_MAX: usize = 2;

impl Campaign {
    /// Returns the least disruptive single change that ends the harm in `example`, and in some of the
    /// test cases that `count` has. It runs on the current rayon pool.
    pub(crate) fn measured_remedy(
        &self,
        kind: &ImpactKind,
        count: &ImpactCount,
        (example, setup_end): (&ScenarioFile, Time),
    ) -> Option<(Remedy, RemedyEffect)> {
        let mut candidates = self.single_remedies();
        candidates.retain(|remedy| remedy.0.iter().all(|change| may_help(change, kind)));
        let promising = candidates.into_iter().filter(|remedy| {
            !remains(kind, &remedy.applied_to(example), setup_end) && self.keeps_writes(remedy)
        });

        for remedy in promising.take(MEASURED_MAX) {
            let still_has_harm = |&&seed: &&u64| {
                with_active_case(Some(Seed(seed)), || {
                    remains(kind, &remedy.applied_to(&self.generate_case(Seed(seed))), setup_end)
                })
            };
            let remaining = count.first_seeds.par_iter().filter(still_has_harm).count() as u64;
            let tried = count.first_seeds.len() as u64;
            if remaining < tried {
                return Some((remedy, RemedyEffect { tried, remaining }));
            }
        }
        None
    }
}

/// Returns true if `change` is worth trying for this harm. A different node timeout is not, because it
/// only moves the harm to faults of another length.
fn may_help(change: &Change, kind: &ImpactKind) -> bool {
    match (change, kind) {
        (Change::NodeTimeout(_) | Change::RefreshOnClusterdown, _) => false,
        (_, ImpactKind::ResyncLoop) => matches!(change, Change::ReplicaBufferLimit(_)),
        (_, ImpactKind::RestartLoop) => {
            matches!(change, Change::LazyFlush | Change::ProbeFailures(..))
        }
        (_, ImpactKind::LostWrites) => change.protects_data(),
        _ => !change.protects_data(),
    }
}

/// Returns true if `file` has the harm, or is invalid. An outage that never ends may have any reason.
fn remains(kind: &ImpactKind, file: &ScenarioFile, setup_end: Time) -> bool {
    let Ok(plan) = trial::load(file) else { return true };
    impact::run_and_measure(&plan, setup_end).keys().any(|other| other.name() == kind.name())
}
