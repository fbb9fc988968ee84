//! Turns the capture of a cluster into a base scenario.

use std::path::Path;

use crate::cli::args::{SearchArgs, version_key};
use crate::cli::error::{CliError, CliResult};
use crate::cli::existing;
use crate::cli::fuzz::base::{invalid_base_error, with_missing_script, without_captured_data};
use crate::cli::input::note;
use crate::cli::inputs::Inputs;
use crate::cli::load;
use sim_advice::diagnosis::Diagnosis;
use sim_advice::report::diagnosis::outage_causes;
use sim_advice::{is_down_at_start, master_access};
use sim_analysis::unknowns;
use sim_fuzz::{BaseScenario, InvalidBaseScenario, Profile};
use sim_runner::report::shell;
use sim_scenario::capture::NamedText;
use sim_scenario::listing::ListedCluster;
use sim_scenario::{ExistingCluster, Source, hide_passwords};

/// Returns the base scenario. `path` names the cluster in messages. Fails if it is or may be down.
pub(super) fn load(
    inputs: &Inputs,
    path: &Path,
    args: &SearchArgs,
    profile: &Profile,
) -> CliResult<BaseScenario> {
    let cluster = serving_cluster(inputs, path, args)?;
    let settings = inputs.capture.settings(&cluster);
    let existing =
        ExistingCluster { cluster: &cluster, settings: &settings, files: &inputs.imports };

    // A scenario among the files supplies the script.
    let without_script =
        NamedText { name: load::name(path), text: "script.steps = []\n".to_owned() };
    let NamedText { name, text } = inputs.capture.scenario().unwrap_or(&without_script);
    let hidden = hide_passwords(name, text.as_bytes(), &args.set, &inputs.imports)
        .map_err(CliError::InvalidScenario)?;
    let text = hidden.shared_text();
    let mut overrides = with_missing_script(&text, &hidden.overrides);
    overrides.extend(profile.version.map(version_key));

    let stated = sim_scenario::parse(name, &text, &overrides).map_err(CliError::InvalidScenario)?;
    let plan = existing.load(name, &text, &overrides).map_err(CliError::InvalidScenario)?;
    existing::print_settings(&plan, inputs);
    if !inputs.capture.has_settings() && inputs.capture.scenario().is_none() {
        let version = plan.version().name();
        note(&format!(
            "a listing has no settings, so the nodes have the defaults of {version}, except as INFO and --set show otherwise"
        ));
    }

    let cluster_plan = existing.load_without_passwords(&settings.stated, &overrides);
    if cluster_plan.and_then(|plan| is_down_at_start(&cluster, plan)).is_ok_and(|is_down| is_down) {
        let hint = "some slots are not served with these settings, as when a master has fewer \
                    replicas than `min-replicas-to-write`";
        return Err(CliError::usage(down_message(path), hint));
    }

    let invalid = |error| invalid_base_error(path, error);
    let file =
        existing.embed(stated.clone()).ok_or(InvalidBaseScenario::Invalid).map_err(invalid)?;
    let base = BaseScenario::of(without_captured_data(file, &stated, args)).map_err(invalid)?;

    let mut variants = Vec::new();
    if !settings.is_scenario && args.on_server.is_none() {
        variants = unknowns::variants(&plan, &master_access(&cluster, None));
    }
    let source = Source::new(name, plan.source.file().text.as_str());
    Ok(base.with_source(source).with_overrides(hidden.overrides).with_variants(variants))
}

/// Returns the cluster, and prints notes on its assumptions.
fn serving_cluster(inputs: &Inputs, path: &Path, args: &SearchArgs) -> CliResult<ListedCluster> {
    let cluster = match inputs.cluster(&args.capture) {
        Ok(cluster) => cluster,
        Err(error) => {
            // An outage can leave a listing with unowned slots or without an address.
            if let Ok(diagnosis) = Diagnosis::read(&inputs.capture) {
                reject_outage(path, &diagnosis, ", unless the listing is incomplete")?;
            }
            return Err(error);
        }
    };
    if let Some(outage) = inputs.possible_outage(&cluster) {
        return Err(existing::possible_outage_error(path, &outage));
    }
    reject_outage(path, &Diagnosis::of(&cluster), "")?;

    existing::print_assumptions(&cluster);
    load::print_notes(cluster.hostname_note().as_slice());
    Ok(cluster)
}

/// Fails if the cluster has an outage, which every test case would blame on its own faults.
fn reject_outage(path: &Path, diagnosis: &Diagnosis, caveat: &str) -> CliResult<()> {
    let causes = outage_causes(diagnosis);
    if causes.is_empty() {
        return Ok(());
    }
    let file = shell::quote(&path.to_string_lossy());
    let hint = format!("{} Fix that first (see `sim diagnose {file}`).", causes.join(" "));
    Err(CliError::Usage { message: down_message(path) + caveat, hint })
}

fn down_message(path: &Path) -> String {
    format!("the cluster in {} is already down before any fault", load::name(path))
}
