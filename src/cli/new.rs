//! `sim new`: creates a starter scenario, optionally from the CLUSTER NODES output of an existing
//! cluster.

use std::io;
use std::path::{Path, PathBuf};

use crate::cli::args::NewArgs;
use crate::cli::error::{CliResult, ExitStatus};
use crate::cli::existing::{self, ConfigFile};
use crate::cli::output;
use sim_runner::report::{Column, shell, table};
use sim_scenario::draft;
use sim_scenario::escape::Escaped;

const TEMPLATE: &str = include_str!("new.toml");

pub(super) fn run(args: &NewArgs, out: &mut dyn io::Write) -> CliResult {
    let text = match &args.from {
        Some(nodes) => scenario_from_listing(nodes, &args.with)?,
        None => TEMPLATE.to_owned(),
    };
    let created = write_new(&with_toml_extension(&args.file), &text, out)?;
    if let Some(name) = created {
        print_next_steps(&name, out)?;
    }
    Ok(ExitStatus::Success)
}

/// Adds the extension by which `sim test` finds a scenario in a directory.
fn with_toml_extension(file: &Path) -> PathBuf {
    let has_extension = file.extension().is_some_and(|extension| extension == "toml");
    // An existing path is left for `write_new` to refuse.
    if has_extension || file.as_os_str() == "-" || file.exists() {
        return file.to_owned();
    }
    let mut name = file.as_os_str().to_owned();
    name.push(".toml");
    name.into()
}

fn scenario_from_listing(nodes: &Path, extra_paths: &[PathBuf]) -> CliResult<String> {
    let files = existing::read_files(nodes, extra_paths)?;
    let cluster = existing::read_cluster(&files)?;
    let version = ConfigFile::read(None, nodes)?.version(&files);
    Ok(draft::generate_with_version(&cluster, Some(version)))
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
