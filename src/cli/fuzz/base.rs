//! Loads the base scenario of a campaign.

use std::path::Path;

use crate::cli::args::version_key;
use crate::cli::error::{CliError, CliResult};
use crate::cli::input::ScenarioFiles;
use crate::cli::load;
use sim_fuzz::profile::Profile;
use sim_fuzz::{BaseScenario, InvalidBaseScenario, embed_files};
use sim_scenario::located::Located;

/// Loads the scenario at `path`, checks that its promises hold without faults, and prints how its
/// steps are used.
pub(super) fn load(path: &Path, set: &[String], profile: &Profile) -> CliResult<BaseScenario> {
    let (name, text, files) = (load::name(path), load::text(path)?, ScenarioFiles::of(path));
    let mut file = sim_scenario::parse(&name, &text, set).map_err(CliError::Rejected)?;
    let overrides: Vec<_> = set.iter().cloned().chain(profile.version.map(version_key)).collect();
    let loaded = sim_scenario::load_from(&name, &text, &overrides, &files);
    // The version determines which directives of a redis.conf apply. A stored campaign of the first
    // generator has the scenario as it was written.
    let version = profile.version.filter(|_| !profile.is_first_generator());
    if let (Some(cluster), Some(version)) = (&mut file.cluster, version) {
        cluster.value.version = Some(Located::new(version.to_owned()));
    }
    let base = embed_files(file, &files)
        .ok_or(InvalidBaseScenario::Invalid)
        .and_then(BaseScenario::of)
        .and_then(|base| match base.has_invalid_script(profile) {
            true => Err(InvalidBaseScenario::Invalid),
            false => Ok(base),
        });
    let (base, source) = match (base, loaded) {
        (Err(InvalidBaseScenario::Invalid), Err(rejected)) => {
            return Err(CliError::Rejected(rejected));
        }
        (Err(error), _) => {
            let message = format!("cannot use {name} as the base scenario for fuzzing");
            return Err(CliError::Usage(message, error.to_string()));
        }
        (Ok(base), Ok(plan)) => {
            load::print_diagnostics(&plan);
            (base, plan.source)
        }
        // Unlike `sim run`, the fuzzer accepts an empty script and workloads that are not started.
        (Ok(base), Err(rejected)) => (base, rejected.source),
    };
    base.check(profile, &source).map_err(CliError::Rejected)?;
    load::print_notes(&base.notes(profile, &source));
    Ok(base)
}
