//! The released way to append steps to a scenario, superseded by [`ScriptBuilder`].

use sim_scenario::diagnostic::Rejected;
use sim_scenario::listing::ListedCluster;
use sim_scenario::plan::{ExtraStep, Plan, ScriptBuilder};
use sim_scenario::{Files, load_with_cluster};

pub fn compose(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    cluster: &ListedCluster,
    lines: &[ExtraStep<'_>],
    files: Files<'_>,
) -> Result<Plan, Box<Rejected>> {
    let mut script =
        ScriptBuilder::new(load_with_cluster(name, bytes, overrides, cluster, &files)?);
    script.parse(lines);
    script.finish()
}
