//! Loads the base scenario of a campaign.

use std::path::Path;

use crate::cli::args::{SearchArgs, version_key};
use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::listing::BaseListing;
use crate::cli::input::{self, ScenarioFiles};
use crate::cli::load;
use sim_fuzz::{BaseScenario, InvalidBaseScenario, Profile, embed_files};
use sim_scenario::{Located, ScenarioFile, draft};

/// Loads the scenario or the CLUSTER NODES listing at `path`, and reviews it.
pub(super) fn load(path: &Path, args: &SearchArgs, profile: &Profile) -> CliResult<BaseScenario> {
    let name = load::name(path);
    let mut text = load::text(path)?;
    let mut listing = None;
    if load::is_listing(&text) || load::is_failed_listing(&text) {
        let read = BaseListing::read(path, text, profile)?;
        text = read.scenario().into_bytes();
        listing = Some(read);
    }
    let hidden = load::hide_passwords(path, &text, &args.set)?;
    let (text, given) = (hidden.shared_text(), hidden.overrides);
    let files = ScenarioFiles::of(path);
    let set = &with_assumptions(&name, &text, &given, &files, profile);
    let file = sim_scenario::parse(&name, &text, set).map_err(CliError::InvalidScenario)?;

    // Also load the scenario as `sim run` would, for diagnostics that point into the user's file.
    let mut overrides = set.to_vec();
    overrides.extend(profile.version.map(version_key));
    let loaded = sim_scenario::load_from(&name, &text, &overrides, &files);

    let mut base = match to_base(file, &files, profile) {
        Ok(base) => base,
        Err(error) => {
            // Prefer the loader's error, which points at the cause.
            if matches!(error, InvalidBaseScenario::Invalid)
                && let Err(rejected) = loaded
            {
                return Err(CliError::InvalidScenario(rejected));
            }
            return Err(invalid_base_error(path, error));
        }
    };
    if let Some(listing) = listing {
        let file = listing.with_starting_state(base.file(), set, args.on_server.is_none())?;
        base = BaseScenario::of(file).map_err(|error| invalid_base_error(path, error))?;
    }

    let source = match loaded {
        Ok(plan) => {
            load::print_diagnostics(&plan);
            plan.source
        }
        // Unlike `sim run`, the fuzzer accepts an empty script and workloads that are not started.
        Err(rejected) => rejected.source,
    };
    let base = base.with_source(source).with_overrides(given);
    // The steps of a procedure only get their roles once the search is set up.
    if args.schedules.survive.is_empty() || !base.is_procedure() {
        validate(&base, args, profile)?;
    }
    Ok(base)
}

/// Checks that the `expect` steps hold without faults, and prints how the steps are used.
pub(super) fn validate(base: &BaseScenario, args: &SearchArgs, profile: &Profile) -> CliResult<()> {
    let Some(source) = base.source() else { return Ok(()) };
    base.check(profile, source).map_err(CliError::InvalidScenario)?;
    if args.schedules.survive.is_empty() {
        load::print_notes(&base.notes(profile, source));
    } else {
        load::print_notes(&base.survival_notes(profile, source));
    }
    Ok(())
}

fn invalid_base_error(path: &Path, error: InvalidBaseScenario) -> CliError {
    let message = format!("cannot use {} as the base scenario for fuzzing", load::name(path));
    CliError::Usage { message, hint: error.to_string() }
}

/// Adds the overrides that let a file with only a cluster be fuzzed: an empty script, and a cluster
/// that is already running.
fn with_assumptions(
    name: &str,
    text: &[u8],
    set: &[String],
    files: &ScenarioFiles,
    profile: &Profile,
) -> Vec<String> {
    let mut overrides = set.to_vec();
    let table = draft::decode(text).parse::<toml::Table>();
    if table.is_ok_and(|table| table.contains_key("cluster") && !table.contains_key("script")) {
        overrides.insert(0, "script.steps=[]".to_owned());
    }

    let Ok(file) = sim_scenario::parse(name, text, &overrides) else { return overrides };
    let Some(cluster) = file.cluster.as_ref().map(|cluster| &cluster.value) else {
        return overrides;
    };
    let may_be_formed =
        cluster.formed.is_none() && cluster.nodes.is_none() && cluster.masters.value > 0;
    if !may_be_formed || to_base(file, files, profile).is_ok() {
        return overrides;
    }

    let formed = [&overrides[..], &["cluster.formed=true".to_owned()]].concat();
    let file = sim_scenario::parse(name, text, &formed);
    if !file.is_ok_and(|file| to_base(file, files, profile).is_ok()) {
        return overrides;
    }
    input::note("assuming `formed = true`, because the script does not create the cluster");
    formed
}

/// Turns a parsed scenario into a base scenario that refers to no other files.
fn to_base(
    mut file: ScenarioFile,
    files: &ScenarioFiles,
    profile: &Profile,
) -> Result<BaseScenario, InvalidBaseScenario> {
    // The version determines which directives of a redis.conf apply.
    if let Some(version) = profile.version
        && let Some(cluster) = &mut file.cluster
    {
        cluster.value.version = Some(Located::new(version.to_owned()));
    }

    let file = embed_files(file, files).ok_or(InvalidBaseScenario::Invalid)?;
    let base = BaseScenario::of(file)?;
    if base.has_invalid_script() {
        return Err(InvalidBaseScenario::Invalid);
    }
    Ok(base)
}
