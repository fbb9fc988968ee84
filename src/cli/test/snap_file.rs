//! Reads and writes insta's `.snap` format: a YAML header between `---` lines, then the text.

use std::error::Error;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use crate::cli::error::{CliError, CliResult, os_message};
use crate::cli::input;
use crate::cli::output::{OutputFile, OutputKind};

/// The key under `info`, which is the part of the header that insta leaves to its users.
const REVISION_KEY: &str = "model_revision:";

const SNAPSHOT_FILES: OutputKind = OutputKind {
    name: "a snapshot",
    matches: |text| has_header(text) && text.contains("\nsource: "),
};

/// The contents of a snapshot file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct StoredSnapshot {
    /// The path of the scenario that produced the snapshot.
    pub(super) source: String,
    /// The revision of the model that produced it, if the header has one.
    pub(super) revision: Option<u32>,
    /// The normalised transcript.
    pub(super) text: String,
}

fn has_header(text: &str) -> bool {
    text.lines().next() == Some("---")
}

/// Normalises line endings and trailing whitespace. Servers and some checkouts use CRLF, and
/// editors strip the trailing space after a prompt.
pub(super) fn normalise(text: &str) -> String {
    text.trim_end().lines().flat_map(|line| [line.trim_end(), "\n"]).collect()
}

/// Reads a snapshot, or returns `None` if the file does not exist.
pub(super) fn read(path: &Path) -> CliResult<Option<StoredSnapshot>> {
    let invalid = |reason: String| {
        let hint = "restore it, or delete it and run `sim test --update`".to_owned();
        CliError::Usage {
            message: format!("cannot read the snapshot {}: {reason}", path.display()),
            hint,
        }
    };
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => {}
        Ok(_) => return Err(invalid("not a regular file".to_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(invalid(os_message(&error))),
    }

    let bytes = fs::read(path).map_err(|error| invalid(os_message(&error)))?;
    let contents = input::decode(&bytes).map_err(|error| invalid(error.to_string()))?;
    // insta would parse a file without a header as its legacy format.
    if !has_header(&contents) {
        return Err(invalid("the first line is not `---`".to_owned()));
    }

    let snapshot = parse(path, &bytes, &contents).map_err(|error| invalid(error.to_string()))?;
    let text = snapshot.as_text().ok_or_else(|| invalid("it is binary".to_owned()))?;
    let source = snapshot.metadata().source().unwrap_or_default().to_owned();
    let revision = revision_text(&contents).map(str::parse).transpose();
    let revision =
        revision.map_err(|_| invalid("its model revision is not a number".to_owned()))?;
    Ok(Some(StoredSnapshot { source, revision, text: normalise(&text.to_string()) }))
}

fn parse(path: &Path, bytes: &[u8], contents: &str) -> Result<insta::Snapshot, Box<dyn Error>> {
    if bytes == contents.as_bytes() {
        return insta::Snapshot::from_file(path);
    }
    // insta only parses files, and only in UTF-8 without a byte-order mark.
    let mut copy = tempfile::NamedTempFile::new()?;
    copy.write_all(contents.as_bytes())?;
    insta::Snapshot::from_file(copy.path())
}

/// Finds the revision in the header. insta has no public accessor for `info`.
fn revision_text(contents: &str) -> Option<&str> {
    let mut header = contents.lines().skip(1).map(str::trim).take_while(|line| *line != "---");
    header.find_map(|line| line.strip_prefix(REVISION_KEY)).map(str::trim)
}

/// Creates the directory of a snapshot and checks that the file can be written.
pub(super) fn prepare(path: &Path) -> CliResult<OutputFile> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)
            .map_err(|error| CliError::Create { name: directory.display().to_string(), error })?;
    }
    OutputFile::at(path, SNAPSHOT_FILES)
}

pub(super) fn write(file: &OutputFile, snapshot: &StoredSnapshot) -> CliResult<()> {
    let StoredSnapshot { source, revision, text } = snapshot;
    let is_plain =
        source.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_./-".contains(&byte));
    // A JSON string is also a YAML string.
    let source = if is_plain { source.clone() } else { serde_json::json!(source).to_string() };
    let info =
        revision.map_or(String::new(), |number| format!("info:\n  {REVISION_KEY} {number}\n"));
    file.write(|out| write!(out, "---\nsource: {source}\n{info}---\n{text}"))
}

/// Returns the path at which `cargo insta review` looks for a proposed change.
pub(super) fn pending(path: &Path) -> PathBuf {
    path.with_extension("snap.new")
}

/// Removes an outdated `.snap.new` file, so that it cannot be accepted by mistake.
pub(super) fn discard_pending(path: &Path) {
    let pending = pending(path);
    if matches!(read(&pending), Ok(Some(_))) {
        // Failing to remove it does not affect the test result.
        let _ = fs::remove_file(pending);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_snapshots_round_trip_through_insta() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/a.snap");
        for source in ["scenarios/a.toml", "a: b #\"ü\".toml"] {
            for text in ["# a\n\n---\nb\n", "\n  indented\n", ""] {
                let snapshot = StoredSnapshot {
                    source: source.to_owned(),
                    revision: Some(7),
                    text: normalise(text),
                };
                write(&prepare(&path).unwrap(), &snapshot).unwrap();
                assert_eq!(read(&path).unwrap(), Some(snapshot));
            }
        }
    }
}
