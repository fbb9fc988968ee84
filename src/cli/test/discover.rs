//! Finds the scenario files that `sim test` runs.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use walkdir::{DirEntry, WalkDir};

use crate::cli::error::{CliError, CliResult};
use crate::cli::input;
use crate::cli::test::layout::{SCENARIOS, SNAPSHOTS};

/// The scenario files found under the paths given on the command line.
#[derive(Debug, Default)]
pub(super) struct Discovered {
    /// The files in argument order, sorted by name within each directory.
    pub(super) files: Vec<PathBuf>,
    /// Every directory that was searched.
    pub(super) directories: Vec<PathBuf>,
}

pub(super) fn scenarios(paths: &[PathBuf]) -> CliResult<Discovered> {
    const HINT: &str =
        "name scenario files or directories; `sim new first.toml` creates a scenario";
    let default = [PathBuf::from(SCENARIOS)];
    let mut found = Discovered::default();
    for path in if paths.is_empty() { &default } else { paths } {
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
                return Err(CliError::Read(name, error, HINT.to_owned()));
            }
            _ => {
                let message = format!("`{name}` is not a file, so it has no snapshot");
                let hint = "save it first, for example `sim examples @node_down > node_down.toml`";
                return Err(CliError::usage(message, hint));
            }
        }
    }
    let mut seen = BTreeSet::new();
    found.files.retain(|file| seen.insert(super::layout::resolve(file)));
    Ok(found)
}

fn search(directory: &Path, found: &mut Discovered) -> CliResult<()> {
    let is_wanted = |entry: &DirEntry| {
        let name = entry.file_name().to_string_lossy();
        let is_generated = entry.file_type().is_dir()
            && (name == SNAPSHOTS
                || name == "node_modules"
                || entry.path().join("CACHEDIR.TAG").exists());
        entry.depth() == 0 || !(name.starts_with('.') || is_generated)
    };
    for entry in WalkDir::new(directory).sort_by_file_name().into_iter().filter_entry(is_wanted) {
        let path = entry.map(DirEntry::into_path).map_err(|error| {
            let name = error.path().unwrap_or(directory).display().to_string();
            CliError::Read(name, error.into(), String::new())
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
        } else if path.extension().is_some_and(|it| it == "toml") && may_be_scenario(&path) {
            found.files.push(path.strip_prefix(".").unwrap_or(&path).to_owned());
        }
    }
    Ok(())
}

/// Returns false for TOML files that are clearly not scenarios, such as Cargo.toml. A file that
/// fails to parse counts as a scenario, so that it is reported instead of skipped.
fn may_be_scenario(path: &Path) -> bool {
    if path.exists() && !path.is_file() {
        return false;
    }
    let bytes = input::read(path).unwrap_or_default();
    let Ok(table) = toml::from_slice::<toml::Table>(&bytes) else { return true };
    let has = |key: &str| table.get(key).is_some_and(|value| value.is_table() || value.is_array());
    table.is_empty() || ["script", "steps", "cluster", "node"].into_iter().any(has)
}

/// Returns the name under which a scenario is reported: its path, with `/` on every platform.
pub(super) fn display_name(path: &Path) -> String {
    let path = path.strip_prefix(".").unwrap_or(path);
    path.to_string_lossy().replace(std::path::MAIN_SEPARATOR, "/")
}

/// Returns the scenarios whose name contains one of the filters, or all if there is no filter.
pub(super) fn filter<'f>(found: &'f Discovered, filters: &[String]) -> CliResult<Vec<&'f Path>> {
    let matches = |path: &Path, filter: &String| display_name(path).contains(filter.as_str());
    let all = found.files.iter().map(PathBuf::as_path);
    if let Some(filter) =
        filters.iter().find(|filter| !all.clone().any(|path| matches(path, filter)))
    {
        let message = format!("`--filter {filter}` matches no scenario");
        return Err(CliError::usage(
            message,
            "a filter must be a substring of the scenario's path",
        ));
    }
    let is_selected = |path: &&Path| filters.iter().any(|filter| matches(path, filter));
    Ok(all.filter(|path| filters.is_empty() || is_selected(path)).collect())
}
