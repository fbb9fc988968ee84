//! Loads the base scenario of a campaign.

use std::path::Path;

use crate::cli::args::{SearchArgs, version_key};
use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::listing;
use crate::cli::input::{self, ScenarioFiles};
use crate::cli::inputs::Inputs;
use crate::cli::load;
use sim_fuzz::{BaseScenario, InvalidBaseScenario, Profile, embed_files};
use sim_scenario::{ByteAmount, Located, ScenarioFile, draft};

/// Loads the scenario or the capture whose first file is `path`, and reviews it.
pub(super) fn load(path: &Path, args: &SearchArgs, profile: &Profile) -> CliResult<BaseScenario> {
    let base = if args.more_files.is_empty() && args.capture.zone.is_empty() {
        let text = load::text(path)?;
        if load::is_listing(&text) || load::is_failed_listing(&text) {
            listing::load(&Inputs::of_text(path, &text)?, path, args, profile)?
        } else {
            load_scenario(path, text, args, profile)?
        }
    } else {
        let paths = [&[path.to_owned()], &args.more_files[..]].concat();
        listing::load(&Inputs::read(&paths)?, path, args, profile)?
    };

    // The steps of a procedure only get their roles once the search is set up.
    if args.schedules.survive.is_empty() || !base.is_procedure() {
        validate(&base, args, profile)?;
    }
    Ok(base)
}

fn load_scenario(
    path: &Path,
    text: Vec<u8>,
    args: &SearchArgs,
    profile: &Profile,
) -> CliResult<BaseScenario> {
    let name = load::name(path);
    let hidden = load::hide_passwords(path, &text, &args.set)?;
    let (text, given) = (hidden.shared_text(), hidden.overrides);
    let files = ScenarioFiles::of(path);
    let set = &with_assumptions(&name, &text, &given, &files, args, profile);
    let file = sim_scenario::parse(&name, &text, set).map_err(CliError::InvalidScenario)?;

    // Also load the scenario as `sim run` would, for diagnostics that point into the user's file.
    let mut overrides = set.to_vec();
    overrides.extend(profile.version.map(version_key));
    let loaded = sim_scenario::load_from(&name, &text, &overrides, &files);

    let base = match to_base(file, &files, args, profile) {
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

    let source = match loaded {
        Ok(plan) => {
            load::print_diagnostics(&plan);
            plan.source
        }
        // Unlike `sim run`, the fuzzer accepts an empty script and workloads that are not started.
        Err(rejected) => rejected.source,
    };
    Ok(base.with_source(source).with_overrides(given))
}

/// Removes the data that a capture has added to the `stated` keys, if the search runs on real servers.
pub(super) fn without_captured_data(
    mut file: ScenarioFile,
    stated: &ScenarioFile,
    args: &SearchArgs,
) -> ScenarioFile {
    let states_data =
        stated.data.is_some() || stated.node.iter().any(|node| node.value.data.is_some());
    if args.on_server.is_none() || states_data {
        return file;
    }

    let size = file.data.take().and_then(|data| data.value.size);
    if size.is_some_and(|size| size.value != ByteAmount::Bytes(0)) {
        input::note("real servers start without the amount of data that INFO shows");
    }
    for node in &mut file.node {
        node.value.data = None;
    }
    file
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

pub(super) fn invalid_base_error(path: &Path, error: InvalidBaseScenario) -> CliError {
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
    args: &SearchArgs,
    profile: &Profile,
) -> Vec<String> {
    let overrides = with_missing_script(text, set);
    let Ok(file) = sim_scenario::parse(name, text, &overrides) else { return overrides };
    let Some(cluster) = file.cluster.as_ref().map(|cluster| &cluster.value) else {
        return overrides;
    };
    let may_be_formed =
        cluster.formed.is_none() && cluster.nodes.is_none() && cluster.masters.value > 0;
    if !may_be_formed || to_base(file, files, args, profile).is_ok() {
        return overrides;
    }

    let formed = [&overrides[..], &["cluster.formed=true".to_owned()]].concat();
    let file = sim_scenario::parse(name, text, &formed);
    if !file.is_ok_and(|file| to_base(file, files, args, profile).is_ok()) {
        return overrides;
    }
    input::note("assuming `formed = true`, because the script does not create the cluster");
    formed
}

/// Adds the override for an empty script, if `text` is TOML that has only the settings of a cluster.
pub(super) fn with_missing_script(text: &[u8], set: &[String]) -> Vec<String> {
    let mut overrides = set.to_vec();
    let table = draft::decode(text).parse::<toml::Table>();
    if table.is_ok_and(|table| !table.is_empty() && !table.contains_key("script")) {
        overrides.insert(0, "script.steps=[]".to_owned());
    }
    overrides
}

/// Turns a parsed scenario into a base scenario that refers to no other files.
fn to_base(
    mut file: ScenarioFile,
    files: &ScenarioFiles,
    args: &SearchArgs,
    profile: &Profile,
) -> Result<BaseScenario, InvalidBaseScenario> {
    // The version determines which directives of a redis.conf apply.
    if let Some(version) = profile.version
        && let Some(cluster) = &mut file.cluster
    {
        cluster.value.version = Some(Located::new(version.to_owned()));
    }

    let embedded = embed_files(file.clone(), files).ok_or(InvalidBaseScenario::Invalid)?;
    let base = BaseScenario::of(without_captured_data(embedded, &file, args))?;
    if base.has_invalid_script() {
        return Err(InvalidBaseScenario::Invalid);
    }
    Ok(base)
}
