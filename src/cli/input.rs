//! Reads the input files that a user or a scenario names.
//!
//! This module enforces two rules. First, reading a file outside the scenario's directory prints a
//! note, or fails if `--deny-outside-files` is set. Second, every input is recorded so that
//! [`output`](super::output) can refuse to overwrite it. Both rules use process-wide state, so they
//! apply to new commands automatically.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use same_file::Handle;

use crate::cli::error::os_message;
use sim_scenario::escape::Escaped;
use sim_scenario::plan::recording;
use sim_scenario::{FileSource, text};

/// The maximum size of an input file. Without a limit, reading a file such as `/dev/zero` would
/// exhaust memory.
pub(super) const BYTES_MAX: u64 = 16 << 20;
/// The maximum size of a recorded session. It has up to 64 MB of traffic, which escapes can double.
const RECORDING_BYTES_MAX: u64 = BYTES_MAX + (128 << 20);

static DENIES_OUTSIDE_FILES: AtomicBool = AtomicBool::new(false);
/// The paths that have been read; `-` is standard input.
static INPUTS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
static PRINTED_NOTES: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Prevents scenarios from reading files outside their own directory.
pub(super) fn deny_outside_files() {
    DENIES_OUTSIDE_FILES.store(true, Ordering::Relaxed);
}

pub(super) fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Opens a file that is named on the command line for streaming; `-` is standard input.
pub(super) fn open(path: &Path) -> io::Result<Box<dyn io::Read>> {
    let input: Box<dyn io::Read> =
        if is_stdin(path) { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    INPUTS.lock().unwrap_or_else(PoisonError::into_inner).insert(path.to_owned());
    Ok(input)
}

/// Reads a file that is named on the command line; `-` is standard input.
pub(super) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut input = open(path)?;
    input.by_ref().take(BYTES_MAX + 1).read_to_end(&mut bytes)?;

    let mut limit = BYTES_MAX;
    if bytes.len() as u64 > limit && recording::has_label(&bytes) {
        limit = RECORDING_BYTES_MAX;
        input.take(limit - BYTES_MAX).read_to_end(&mut bytes)?;
    }
    if bytes.len() as u64 > limit {
        return Err(io::Error::other(format!("the file is larger than {limit} bytes")));
    }
    Ok(bytes)
}

/// Decodes a file that has no parser with diagnostics of its own. Any invalid byte is an error.
pub(super) fn decode(bytes: &[u8]) -> io::Result<String> {
    let (text, error) = text::decode_verbatim(bytes);
    let Some(error) = error else { return Ok(text) };
    let line = text[..error.span.start].matches('\n').count() + 1;
    let message = format!("line {line}: {}; save it as UTF-8", error.message);
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

/// Returns true if this process has read the regular file at `path`, even if it was read through a
/// different path.
pub(super) fn was_read(path: &Path) -> bool {
    let Ok(file) = Handle::from_path(path) else { return false };
    let inputs = INPUTS.lock().unwrap_or_else(PoisonError::into_inner);
    inputs.iter().any(|input| is_same_file(input, &file))
}

fn is_same_file(input: &Path, file: &Handle) -> bool {
    if is_stdin(input) {
        return Handle::stdin().is_ok_and(|stdin| stdin == *file);
    }
    // Only check regular files, because reopening a pipe would block.
    input.is_file() && Handle::from_path(input).is_ok_and(|input| input == *file)
}

/// Prints a note on stderr, unless it has been printed before. Many commands load a scenario more than once.
pub(super) fn note(text: &str) {
    print_once(&format!("note: {}", Escaped(text)));
}

/// Prints a warning on stderr, unless it has been printed before.
pub(super) fn warn(text: &str) {
    print_once(&format!("warning: {}", Escaped(text)));
}

/// Prints text that is already escaped on stderr, unless it has been printed before.
pub(super) fn print_once(text: &str) {
    let is_new =
        PRINTED_NOTES.lock().unwrap_or_else(PoisonError::into_inner).insert(text.to_owned());
    if is_new {
        // A note that cannot be written does not affect the result.
        let _ = writeln!(anstream::stderr(), "{text}");
    }
}

/// The files that a scenario refers to, resolved against its directory.
#[derive(Debug)]
pub(super) struct ScenarioFiles {
    directory: PathBuf,
}

impl ScenarioFiles {
    /// Creates the file source for a scenario. For standard input and built-in scenarios, paths are
    /// resolved against the current directory.
    pub(super) fn of(scenario: &Path) -> ScenarioFiles {
        let directory = scenario.parent().filter(|parent| !parent.as_os_str().is_empty());
        let directory = directory.unwrap_or(Path::new("."));
        let directory = fs::canonicalize(directory).unwrap_or_else(|_| directory.to_owned());
        ScenarioFiles { directory }
    }

    /// Returns true if a file exists inside the directory.
    pub(super) fn has(&self, name: &str) -> bool {
        let path = self.locate(name);
        path.exists() && self.contains(&path)
    }

    /// Resolves a file name to a path.
    ///
    /// A redis.conf that was copied from a server still contains that server's paths. To support
    /// this, `/etc/redis/conf.d/a.conf` falls back to `conf.d/a.conf` and then to `a.conf` in the
    /// scenario's directory.
    fn locate(&self, name: &str) -> PathBuf {
        let literal = self.directory.join(name);
        if literal.exists() && !self.is_denied(&literal) {
            return literal;
        }

        // Drop one leading component at a time.
        let mut components = Path::new(name).components();
        while components.next().is_some() {
            let suffix = components.as_path();
            let copy = self.directory.join(suffix);
            if suffix.file_name().is_some() && copy.exists() && self.contains(&copy) {
                return copy;
            }
        }
        literal
    }

    /// Returns true if the path is inside the directory once `..` and symbolic links are resolved.
    fn contains(&self, path: &Path) -> bool {
        match fs::canonicalize(path) {
            Ok(resolved) => resolved.starts_with(&self.directory),
            Err(_) => {
                path.starts_with(&self.directory)
                    && !path.components().any(|part| part == Component::ParentDir)
            }
        }
    }

    fn is_denied(&self, path: &Path) -> bool {
        DENIES_OUTSIDE_FILES.load(Ordering::Relaxed) && !self.contains(path)
    }
}

impl FileSource for ScenarioFiles {
    /// Reads a file that the scenario refers to, or lists a directory if `name` ends with a slash.
    fn read(&self, name: &str) -> Result<Vec<u8>, String> {
        let path = self.locate(name);
        if self.is_denied(&path) {
            return Err("outside the scenario's directory (`--deny-outside-files`)".to_owned());
        }
        if name.ends_with('/') {
            return Ok(entries(&path));
        }

        // Reading from a pipe or a terminal could block forever.
        let metadata = fs::metadata(&path).map_err(|error| os_message(&error))?;
        if !metadata.is_file() {
            return Err("not a regular file".to_owned());
        }

        if !self.contains(&path) {
            note(&format!(
                "reading {name}, which is outside the scenario's directory (`--deny-outside-files` forbids this)"
            ));
        }
        read(&path).map_err(|error| os_message(&error))
    }

    fn is_outside(&self, name: &str) -> bool {
        !self.contains(&self.locate(name))
    }
}

/// Lists a directory in the format of [`Files`](sim_scenario::Files).
fn entries(directory: &Path) -> Vec<u8> {
    let mut names = String::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        names.push_str(&entry.file_name().to_string_lossy());
        names.push_str(if entry.path().is_dir() { "/\n" } else { "\n" });
    }
    names.into_bytes()
}
