//! `sim new`: creates a starter scenario, optionally from the files that describe an existing cluster.

use std::io;
use std::path::{Path, PathBuf};

use crate::cli::args::{CaptureArgs, NewArgs};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::existing;
use crate::cli::inputs::Inputs;
use crate::cli::load::print_notes;
use crate::cli::output;
use sim_runner::report::{Column, shell, table};
use sim_scenario::escape::Escaped;
use sim_scenario::listing::ListingUse;
use sim_scenario::{ExistingCluster, draft};

const TEMPLATE: &str = include_str!("new.toml");

pub(super) fn run(args: &NewArgs, out: &mut dyn io::Write) -> CliResult {
    // As with `cp`, the last of several names is the destination. An existing capture cannot be one.
    let is_capture = |file: &Path| file.is_file() && !has_toml_extension(file);
    let (sources, file) = match (&args.file, &args.from[..]) {
        (Some(file), sources) => (sources, file.as_path()),
        (None, [sources @ .., file]) if !sources.is_empty() && !is_capture(file) => {
            (sources, file.as_path())
        }
        (None, sources) => (sources, Path::new("scenario.toml")),
    };
    if sources.is_empty() && !args.capture.zone.is_empty() {
        return Err(CliError::usage("there is no cluster to read", "name its files with `--from`"));
    }

    let text =
        if sources.is_empty() { TEMPLATE.to_owned() } else { generate(sources, &args.capture)? };
    let created = write_new(&with_toml_extension(file), &text, out)?;
    if let Some(name) = created {
        print_next_steps(&name, out)?;
    }
    Ok(ExitStatus::Success)
}

fn has_toml_extension(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "toml")
}

/// Adds the extension by which `sim test` finds a scenario in a directory.
fn with_toml_extension(file: &Path) -> PathBuf {
    // An existing path is left for `write_new` to refuse.
    if has_toml_extension(file) || file.as_os_str() == "-" || file.exists() {
        return file.to_owned();
    }
    let mut name = file.as_os_str().to_owned();
    name.push(".toml");
    name.into()
}

fn generate(paths: &[PathBuf], args: &CaptureArgs) -> CliResult<String> {
    let inputs = Inputs::read(paths)?;
    let mut cluster = inputs.cluster(args)?;
    // The scenario of a cluster that may be down must not start healthy, so the suspects are stopped.
    if cluster.may_be_down {
        let stopped = inputs.capture.cluster_for(ListingUse::Scenario);
        cluster = existing::with_zones(stopped.map_err(CliError::InvalidScenario)?, args)?;
    }
    existing::print_assumptions(&cluster);
    print_notes(cluster.hostname_note().as_slice());

    let settings = inputs.capture.settings(&cluster);
    let existing =
        ExistingCluster { cluster: &cluster, settings: &settings, files: &inputs.imports };
    let draft = draft::generate(existing).map_err(CliError::InvalidScenario)?;
    existing::print_settings(&draft.plan, &inputs);
    Ok(draft.text)
}

fn print_next_steps(name: &str, out: &mut dyn io::Write) -> io::Result<()> {
    let file = Escaped(&shell::quote(name)).to_string();
    let rows = [
        [&format!("  sim run {file}"), "# run it"],
        [&format!("  sim test {file} --update"), "# save its output as a snapshot"],
        ["  sim help steps", "# list the steps"],
    ];
    let commands = table(&[Column::left(0), Column::left(0).gap(3)], &rows);
    write!(out, "Created {}. Next:\n\n{commands}", Escaped(name))
}

/// Creates a file and returns its name, failing if it exists. For `-`, writes to standard output
/// and returns `None`.
pub(super) fn write_new(
    file: &Path,
    text: &str,
    out: &mut dyn io::Write,
) -> CliResult<Option<String>> {
    if file.as_os_str() == "-" {
        out.write_all(text.as_bytes())?;
        return Ok(None);
    }
    output::create(file, text)?;
    Ok(Some(file.display().to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_runner::{Ending, Options, Silence};

    #[test]
    fn template_runs_to_completion() {
        let plan = sim_scenario::load("new.toml", TEMPLATE.as_bytes(), &[]).unwrap();
        let finished = sim_runner::run(&plan, &Options::default(), &mut Silence);
        assert_eq!(finished.summary.ending, Ending::Done);
    }
}
