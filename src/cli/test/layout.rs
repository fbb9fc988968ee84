//! Maps scenarios to snapshot files.
//!
//! The snapshot for `scenarios/a/b.toml` is `snapshots/a/b.snap`. If a scenario is not in a
//! `scenarios` directory, its snapshot is stored in a `snapshots/` directory next to it, as in
//! insta. The mapping depends only on the location of the file, not on the path given on the
//! command line.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use walkdir::WalkDir;

use crate::cli::test::discover::display_name;
use crate::cli::test::snap_file::{self, StoredSnapshot};

pub(super) const SCENARIOS: &str = "scenarios";
pub(super) const SNAPSHOTS: &str = "snapshots";

/// The location of a scenario's snapshot.
#[derive(Debug)]
pub(super) struct SnapshotPath {
    /// The snapshot file. The path is relative if the file is inside the current directory.
    pub(super) file: PathBuf,
    /// The directory that contains `snapshots/`.
    pub(super) root: PathBuf,
    /// The scenario's path relative to `root`, which the snapshot's header records.
    pub(super) source: String,
}

/// Returns the absolute path of a file. If the file itself is a symbolic link, the link is not
/// followed.
pub(super) fn resolve(file: &Path) -> PathBuf {
    let directory = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    absolute(directory.unwrap_or(Path::new("."))).join(file.file_name().unwrap_or_default())
}

fn absolute(directory: &Path) -> PathBuf {
    fs::canonicalize(directory).unwrap_or_else(|_| directory.to_owned())
}

/// Returns the root directory and the snapshot directory for the scenarios in `directory`, which
/// must be an absolute path.
fn snapshot_directory(directory: &Path) -> (&Path, PathBuf) {
    // A `scenarios` directory above the repository does not belong to the project.
    let mut inside_project = directory.ancestors().take_while(|dir| !dir.join(".git").exists());
    if let Some(scenarios) = inside_project.find(|dir| dir.ends_with(SCENARIOS))
        && let Some(root) = scenarios.parent()
        && let Ok(relative) = directory.strip_prefix(scenarios)
    {
        return (root, root.join(SNAPSHOTS).join(relative));
    }
    (directory, directory.join(SNAPSHOTS))
}

fn relative_to_cwd(path: &Path) -> PathBuf {
    path.strip_prefix(absolute(Path::new("."))).unwrap_or(path).to_owned()
}

impl SnapshotPath {
    /// Returns the snapshot path of a scenario. With `--as`, the version is part of the name:
    /// `b@valkey-9.1.snap`.
    pub(super) fn of(scenario: &Path, version: Option<&str>) -> SnapshotPath {
        let scenario = resolve(scenario);
        let (root, directory) = snapshot_directory(scenario.parent().unwrap_or(&scenario));
        let mut name = scenario.file_stem().unwrap_or_default().to_owned();
        if let Some(version) = version {
            name.push(format!("@{version}"));
        }
        name.push(".snap");
        SnapshotPath {
            file: relative_to_cwd(&directory.join(name)),
            source: display_name(scenario.strip_prefix(root).unwrap_or(&scenario)),
            root: root.to_owned(),
        }
    }
}

/// Returns true if a file other than TOML has a snapshot, for any version.
pub(super) fn has_snapshot(file: &Path) -> bool {
    let shared = SnapshotPath::of(file, None).file;
    let Some(Ok(entries)) = shared.parent().map(fs::read_dir) else { return false };
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();

    entries.flatten().map(|entry| entry.path()).any(|snapshot| {
        if !scenario_stems(&snapshot).contains(&stem.to_string()) {
            return false;
        }
        match snap_file::read(&snapshot) {
            // The name of a snapshot has no extension, so it also fits `b.md` next to `b.txt`.
            Ok(stored) => stored.is_some_and(|stored| {
                is_from_sim(&stored) && Path::new(&stored.source).extension() == file.extension()
            }),
            // The test then reports the damaged snapshot.
            Err(_) => !file.with_extension("toml").exists(),
        }
    })
}

/// Returns the file stems of the scenarios to which a snapshot can belong: `b@7.0` and `b` for
/// `b@7.0.snap`.
fn scenario_stems(snapshot: &Path) -> Vec<String> {
    let name = snapshot.file_name().unwrap_or_default().to_string_lossy();
    let Some(stem) = name.strip_suffix(".snap") else { return Vec::new() };

    let mut stems = vec![stem.to_owned()];
    stems.extend(stem.rsplit_once('@').map(|(name, _)| name.to_owned()));
    stems
}

/// Returns false for a snapshot of a Rust test that uses insta, which may be in the same directory.
fn is_from_sim(stored: &StoredSnapshot) -> bool {
    stored.revision.is_some() || stored.source.ends_with(".toml")
}

/// Returns the orphaned snapshots for these directories: those whose scenario no longer exists.
pub(super) fn stale_snapshots(directories: &[PathBuf]) -> Vec<PathBuf> {
    let mut visited = BTreeSet::new();
    let mut stale = Vec::new();
    for directory in directories.iter().map(|directory| absolute(directory)) {
        let (root, snapshots) = snapshot_directory(&directory);
        let files = WalkDir::new(snapshots).sort_by_file_name().into_iter().flatten();
        for file in files.map(walkdir::DirEntry::into_path) {
            let is_snapshot = file.extension().is_some_and(|extension| extension == "snap");
            let is_first_visit = visited.insert(file.clone());
            if is_snapshot && is_first_visit && is_stale(&file, root) {
                stale.push(relative_to_cwd(&file));
            }
        }
    }
    stale
}

fn is_stale(snapshot: &Path, root: &Path) -> bool {
    let Ok(Some(stored)) = snap_file::read(snapshot) else { return false };
    if !is_from_sim(&stored) {
        return false;
    }
    let Ok(relative) = snapshot.strip_prefix(root.join(SNAPSHOTS)) else { return false };
    let exists = |name: String| {
        let scenario = relative.with_file_name(name);
        let is_sibling = scenario.components().count() == 1 && root.join(&scenario).exists();
        is_sibling || root.join(SCENARIOS).join(&scenario).exists()
    };

    // A file of steps that is rewritten as TOML keeps its snapshot.
    let extension = Path::new(&stored.source).extension();
    let suffix = extension.map_or(String::new(), |extension| format!(".{}", extension.display()));
    !scenario_stems(snapshot)
        .iter()
        .any(|stem| exists(format!("{stem}{suffix}")) || exists(format!("{stem}.toml")))
}
