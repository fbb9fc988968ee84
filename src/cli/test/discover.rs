//! Finds the scenario files that `sim test` runs.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use walkdir::{DirEntry, WalkDir};

use crate::cli::error::{CliError, CliResult};
use crate::cli::input;
use crate::cli::load::pipe_hint;
use crate::cli::test::layout::{self, SCENARIOS, SNAPSHOTS};
use sim_scenario::draft;

/// The scenario files found under the paths given on the command line.
#[derive(Debug, Default)]
pub(in crate::cli) struct DiscoveredScenarios {
    /// The files in argument order, sorted by name within each directory.
    pub(in crate::cli) files: Vec<PathBuf>,
    /// Every directory that was searched.
    pub(in crate::cli) directories: Vec<PathBuf>,
}

pub(in crate::cli) fn scenarios(paths: &[PathBuf]) -> CliResult<DiscoveredScenarios> {
    const HINT: &str =
        "name scenario files or directories; `sim new first.toml` creates a scenario";
    let default = [PathBuf::from(SCENARIOS)];
    let paths = if paths.is_empty() { &default } else { paths };

    let mut found = DiscoveredScenarios::default();
    for path in paths {
        let name = path.display().to_string();
        match fs::metadata(path) {
            Ok(metadata) if metadata.is_dir() => {
                let before = found.files.len();
                search(path, &mut found)?;
                if found.files.len() == before {
                    return Err(CliError::usage(format!("no scenarios in {name}"), HINT));
                }
            }
            Ok(metadata) if metadata.is_file() => found.files.push(path.clone()),
            Err(error) if !input::is_stdin(path) && !name.starts_with('@') => {
                let hint = pipe_hint(path).unwrap_or_else(|| HINT.to_owned());
                return Err(CliError::Read { name, error, hint });
            }
            // Standard input, a built-in scenario, a pipe or a device.
            _ => {
                let message = format!("`{name}` is not a file, so it has no snapshot");
                let hint = "save it first, for example `sim examples @node_down > node_down.toml`";
                return Err(CliError::usage(message, hint));
            }
        }
    }

    // Several arguments can lead to the same file. Keep its first occurrence.
    let mut seen = BTreeSet::new();
    found.files.retain(|file| seen.insert(layout::resolve(file)));
    Ok(found)
}

/// Returns false for hidden entries and generated directories, unless the search starts there.
fn is_wanted(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy();
    let is_generated = entry.file_type().is_dir()
        && (name == SNAPSHOTS
            || name == "node_modules"
            || entry.path().join("CACHEDIR.TAG").exists());
    entry.depth() == 0 || !(name.starts_with('.') || is_generated)
}

/// Adds the scenarios and directories below `directory` to `found`.
fn search(directory: &Path, found: &mut DiscoveredScenarios) -> CliResult<()> {
    for entry in WalkDir::new(directory).sort_by_file_name().into_iter().filter_entry(is_wanted) {
        let path = entry.map(DirEntry::into_path).map_err(|error| {
            let name = error.path().unwrap_or(directory).display().to_string();
            CliError::Read { name, error: error.into(), hint: String::new() }
        })?;

        if path.is_dir() && path.is_symlink() && path != directory {
            // Skip symbolic links, because their snapshots would be written next to the target,
            // possibly outside the project.
            input::note(&format!(
                "skipping {}, which is a symbolic link; pass it explicitly to test it",
                path.display()
            ));
        } else if path.is_dir() {
            found.directories.push(path);
        } else if is_test(&path) {
            found.files.push(path.strip_prefix(".").unwrap_or(&path).to_owned());
        }
    }
    Ok(())
}

/// Returns true for a file that a search includes. A file of steps can have any name and looks like
/// any other text, so only its snapshot identifies it.
fn is_test(path: &Path) -> bool {
    if path.extension() == Some("toml".as_ref()) {
        return may_be_scenario(path);
    }
    path.is_file() && layout::has_snapshot(path)
}

/// Returns false for TOML files that are clearly not scenarios, such as Cargo.toml. A file that
/// fails to parse counts as a scenario, so that it is reported instead of skipped.
fn may_be_scenario(path: &Path) -> bool {
    if path.exists() && !path.is_file() {
        return false;
    }
    let bytes = input::read(path).unwrap_or_default();
    let Ok(table) = draft::decode(&bytes).parse::<toml::Table>() else { return true };
    let has = |key: &str| table.get(key).is_some_and(|value| value.is_table() || value.is_array());
    table.is_empty() || ["script", "steps", "cluster", "node"].into_iter().any(has)
}

/// Returns the name under which a scenario is reported: its path, with `/` on every platform.
pub(in crate::cli) fn display_name(path: &Path) -> String {
    let path = path.strip_prefix(".").unwrap_or(path);
    path.to_string_lossy().replace(std::path::MAIN_SEPARATOR, "/")
}

/// Returns the scenarios whose name contains one of the filters, or all if there is no filter.
pub(in crate::cli) fn filter<'f>(
    found: &'f DiscoveredScenarios,
    filters: &[String],
) -> CliResult<Vec<&'f Path>> {
    let mut paths: Vec<&Path> = found.files.iter().map(PathBuf::as_path).collect();
    if filters.is_empty() {
        return Ok(paths);
    }

    for filter in filters {
        if !paths.iter().any(|path| display_name(path).contains(filter)) {
            let message = format!("`--filter {filter}` matches no scenario");
            let hint = "a filter must be a substring of the scenario's path";
            return Err(CliError::usage(message, hint));
        }
    }
    paths.retain(|path| filters.iter().any(|filter| display_name(path).contains(filter)));
    Ok(paths)
}
