//! Notes that a scenario's result depends on the details of a release that is only approximated.
//!
//! This concerns the model rather than the script, so it is not a warning and never fails a run.

use crate::file::ScenarioFile;
use crate::plan::{Plan, PlannedStep};
use crate::step::{Operation, Step};
use sim_core::{Release, Version};

/// The entry of `test.unmodelled` that accepts an approximated release.
const ACCEPTED: &str = "version";

/// Returns a note for each series that was not compared with a real server, if the scenario
/// upgrades, mixes or reshards it. Neighbouring series differ most in these operations.
pub(super) fn notes(plan: &Plan, file: &ScenarioFile) -> Vec<String> {
    if plan.test.unmodelled.iter().any(|listed| listed.value == ACCEPTED) {
        return Vec::new();
    }
    let mut series = series_in_use(plan, file);
    let is_mixed = series.len() > 1;
    series.retain(|release| !release.has_verified_model());
    if series.is_empty() {
        return Vec::new();
    }

    let operation = if plan.steps.iter().any(|planned| matches!(planned.step, Step::Upgrade(..))) {
        "an upgrade"
    } else if is_mixed {
        "a mixed cluster"
    } else if plan.steps.iter().any(|planned| planned.step.performs(Operation::MoveSlots)) {
        "a slot migration"
    } else {
        return Vec::new();
    };

    let mut notes = Vec::new();
    for release in series {
        notes.push(format!(
            "{operation} may have the opposite result on real {} servers, with which the model was \
             not compared. Rehearse it with `--server`, or accept the approximation with \
             `test.unmodelled = [\"{ACCEPTED}\"]`",
            release.series_title()
        ));
    }
    notes
}

/// Returns a release of each series that a node starts with or is upgraded to.
fn series_in_use(plan: &Plan, file: &ScenarioFile) -> Vec<Release> {
    let of_nodes = file.node.iter().filter_map(|node| node.value.version.as_ref());
    let mut names: Vec<String> = of_nodes.map(|name| name.value.clone()).collect();
    if names.len() < plan.nodes.len() {
        let shared = file.cluster.as_ref().and_then(|cluster| cluster.value.version.clone());
        names.insert(0, shared.map_or_else(|| Version::default().to_string(), |name| name.value));
    }
    names.extend(plan.steps.iter().filter_map(PlannedStep::upgrade_version).map(str::to_owned));

    let mut series: Vec<Release> = Vec::new();
    for name in names {
        if let Ok(release) = name.parse::<Release>()
            && !series.iter().any(|known| known.is_in_series_of(release))
        {
            series.push(release);
        }
    }
    series
}
