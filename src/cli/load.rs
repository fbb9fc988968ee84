//! Reading scenarios and listings: from files, from standard input, and those that come inside the program.

use std::path::Path;

use crate::cli::args::ScenarioArgs;
use crate::cli::error::{CliError, CliResult};
use crate::cli::examples;
use crate::cli::input::{ScenarioFiles, is_stdin, note, read};
use sim_scenario::file::ScenarioFile;
use sim_scenario::listing::Origin;
use sim_scenario::plan::Plan;
use sim_store::rules::Version;

/// Reads the scenario that is to be run.
pub(super) fn load_to_run(args: &ScenarioArgs) -> CliResult<Plan> {
    load(&args.file, &args.overrides())
}

/// Reads a scenario from a file, or from standard input.
pub(super) fn load(path: &Path, overrides: &[String]) -> CliResult<Plan> {
    load_text(path, &text(path)?, overrides)
}

/// Loads the text of the scenario at `path`, and prints its notes.
pub(super) fn load_text(path: &Path, text: &[u8], overrides: &[String]) -> CliResult<Plan> {
    let plan = sim_scenario::load_from(&name(path), text, overrides, &ScenarioFiles::of(path));
    let plan = plan.map_err(CliError::Rejected)?;
    tell(&plan.notes);
    Ok(plan)
}

/// Which version the nodes of an existing cluster follow: the one that its listing or the configuration of a node tells
/// of, or else the newest Redis. Says so if a file has told it.
pub(super) fn version_of(nodes: &Path, listing: &[u8], conf: Option<&Path>) -> &'static str {
    let told = |path: &Path, origin: Option<Origin>| origin.map(|origin| (name(path), origin));
    let of_listing = told(nodes, Origin::of(&String::from_utf8_lossy(listing)));
    let of_conf = || {
        // That it cannot be read is said where it is used.
        let conf = conf?;
        told(conf, Origin::of_conf(&String::from_utf8_lossy(&read(conf).ok()?)))
    };
    let Some((file, origin)) = of_listing.or_else(of_conf) else { return Version::newest() };
    let version = origin.version();
    tell(&[format!("{file} is of {origin}: the nodes are `{version}` (see --as)")]);
    version
}

/// Prints notes on stderr.
pub(super) fn tell(notes: &[String]) {
    notes.iter().for_each(|text| note(text));
}

/// Reads the tables of a scenario, to change them.
pub(super) fn parse(path: &Path) -> CliResult<ScenarioFile> {
    sim_scenario::parse(&name(path), &text(path)?, &[]).map_err(CliError::Rejected)
}

/// What messages call a scenario file.
pub(super) fn name(path: &Path) -> String {
    if is_stdin(path) { "<stdin>".to_owned() } else { path.display().to_string() }
}

/// Reads a scenario as it is, and once more with something changed.
pub(super) fn load_changed(args: &ScenarioArgs, change: &str) -> CliResult<[Plan; 2]> {
    let text = text(&args.file)?;
    let load = |overrides: &[String]| load_text(&args.file, &text, overrides);
    let overrides = args.overrides();
    let changed: Vec<String> = overrides.iter().cloned().chain([change.to_owned()]).collect();
    Ok([load(&overrides)?, load(&changed)?])
}

/// The text of a scenario: a file, standard input, or one that comes inside the program.
pub(super) fn text(path: &Path) -> CliResult<Vec<u8>> {
    match examples::at(path) {
        Some(example) => example.map(<[u8]>::to_vec),
        None => read(path).map_err(|error| {
            let hint = examples::meant(path).unwrap_or_else(|| {
                "a scenario is a file in TOML; `sim help scenario` describes it".to_owned()
            });
            CliError::Read(name(path), error, hint)
        }),
    }
}

/// What CLUSTER NODES has printed: a file, or standard input.
pub(super) fn listing(path: &Path) -> CliResult<Vec<u8>> {
    read(path).map_err(|error| {
        let hint = "it is to hold what `redis-cli cluster nodes` prints; `-` is standard input";
        CliError::Read(name(path), error, hint.to_owned())
    })
}
