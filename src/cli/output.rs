//! Writes output files safely.
//!
//! The output path is checked before the command starts its work. The result is written to a
//! temporary file that is then renamed into place, so a failure leaves the old file intact. An
//! existing file is only replaced by output of the same kind. Input files are never replaced.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write};
use std::path::{Path, PathBuf};

use crate::cli::error::{CliError, CliResult};
use crate::cli::input;
use sim_fuzz::driver::atomic_file::{create_temp_file, replace, write_buffered};
use sim_scenario::draft;

/// The number of bytes read from each end of an existing file to recognise its kind.
const EXCERPT_BYTES: u64 = 4 << 10;

/// A kind of output file, such as a page or a snapshot.
#[derive(Debug, Clone, Copy)]
pub(super) struct OutputKind {
    /// The noun for error messages: "exists and is not {name}".
    pub(super) name: &'static str,
    /// Returns true if a file is of this kind, given its first and last few kilobytes.
    pub(super) matches: fn(&str) -> bool,
}

/// A path that has been checked for writing.
#[derive(Debug)]
pub(super) struct OutputFile {
    /// The path as the user wrote it.
    name: String,
    path: PathBuf,
    /// True for a device or a pipe, which must be written to directly instead of being replaced.
    is_stream: bool,
    has_previous: bool,
}

impl OutputFile {
    /// Checks that a result can be written to `path`. Call it after the inputs are read and before
    /// the work starts.
    pub(super) fn at(path: &Path, kind: OutputKind) -> CliResult<OutputFile> {
        let name = path.display().to_string();
        let mut output =
            OutputFile { name, path: path.to_owned(), is_stream: false, has_previous: false };
        let has_file_name = !output.name.is_empty() && !output.name.ends_with('/');

        match fs::metadata(path) {
            Ok(existing) if existing.is_dir() => {
                return Err(output.error(io::ErrorKind::IsADirectory.into()));
            }
            Ok(existing) if existing.is_file() => {
                // Replace the target of a symbolic link, not the link.
                output.path = fs::canonicalize(path).map_err(|error| output.error(error))?;
                output.has_previous = output.check_replaceable(kind, existing.len())?;
            }
            // A device or a pipe is written to directly.
            Ok(_) => return Ok(OutputFile { is_stream: true, ..output }),
            // The file will be created.
            Err(error) if error.kind() == io::ErrorKind::NotFound && has_file_name => {}
            Err(error) => return Err(output.error(error)),
        }

        // Creating a temporary file shows that the directory is writable.
        create_temp_file(&output.path).map_err(|error| output.error(error))?;
        Ok(output)
    }

    /// Fails unless the existing file may be replaced. Returns true if it is not empty.
    fn check_replaceable(&self, kind: OutputKind, length: u64) -> CliResult<bool> {
        if input::was_read(&self.path) {
            return Err(
                self.overwrite_error("is an input of this command and would be overwritten")
            );
        }

        // Open the file for writing to check its permissions. A rename would succeed even if the
        // file were read-only.
        let opened = File::options().read(true).write(true).open(&self.path);
        let file = opened.map_err(|error| self.error(error))?;
        let excerpt = excerpt(&file, length).map_err(|error| self.error(error))?;

        let has_content = !excerpt.is_empty();
        if has_content && !(kind.matches)(&excerpt) {
            return Err(self.overwrite_error(&format!("exists and is not {}", kind.name)));
        }
        Ok(has_content)
    }

    fn error(&self, error: io::Error) -> CliError {
        CliError::Create { name: self.name.clone(), error }
    }

    fn overwrite_error(&self, reason: &str) -> CliError {
        CliError::usage(
            format!("{} {reason}", self.name),
            "choose another path, or remove the file",
        )
    }

    /// Returns true if writing would replace an earlier result.
    pub(super) fn has_previous(&self) -> bool {
        self.has_previous
    }

    pub(super) fn write(
        &self,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> CliResult<()> {
        let written = if self.is_stream {
            File::create(&self.path).and_then(|file| write_buffered(&file, write))
        } else {
            replace(&self.path, write)
        };
        written.map_err(|error| self.error(error))
    }
}

/// Returns the first and last few kilobytes of a file, concatenated.
fn excerpt(mut file: &File, length: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.take(EXCERPT_BYTES).read_to_end(&mut bytes)?;
    file.seek(SeekFrom::Start(length.saturating_sub(EXCERPT_BYTES).max(EXCERPT_BYTES)))?;
    file.take(EXCERPT_BYTES).read_to_end(&mut bytes)?;
    Ok(draft::decode(&bytes))
}

/// Checks that a directory for results is empty or does not exist.
pub(super) fn check_unused(directory: &Path) -> CliResult<()> {
    let name = directory.display().to_string();
    match fs::read_dir(directory).map(|mut entries| entries.next().is_some()) {
        Ok(true) => {
            let hint = "choose another directory, or remove this one".to_owned();
            Err(CliError::Usage { message: format!("{name} exists and is not empty"), hint })
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(CliError::Create { name, error })
        }
        _ => Ok(()),
    }
}

/// Creates a file for a child process to write to. Fails if the path exists.
#[cfg(unix)]
pub(super) fn create_log(path: &Path) -> io::Result<File> {
    File::create_new(path)
}

/// Creates a file atomically, and any missing directories. Fails if the path exists.
pub(super) fn create(path: &Path, text: &str) -> CliResult<()> {
    let directory = path.parent().map_or(Ok(()), fs::create_dir_all);
    let created = directory.and_then(|()| create_temp_file(path)).and_then(|new| {
        write_buffered(new.as_file(), |file| file.write_all(text.as_bytes()))?;
        new.persist_noclobber(path).map(drop).map_err(|failure| failure.error)
    });
    created.map_err(|error| CliError::Create { name: path.display().to_string(), error })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTS: OutputKind =
        OutputKind { name: "a list", matches: |text| text.starts_with("list") };

    fn names(dir: &Path) -> Vec<String> {
        let entries = fs::read_dir(dir).unwrap();
        let mut names: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn output_replaces_only_its_own_kind_atomically() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        fs::write(&path, "list 1").unwrap();
        let output = OutputFile::at(&path, LISTS).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "list 1");
        let full = |out: &mut dyn Write| {
            out.write_all(b"li")?;
            Err(io::ErrorKind::StorageFull.into())
        };
        assert!(output.write(full).is_err());
        assert_eq!(fs::read_to_string(&path).unwrap(), "list 1");
        output.write(|out| out.write_all(b"list 2")).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "list 2");
        assert_eq!(names(dir.path()), ["a"]);

        fs::write(&path, "masters = 3").unwrap();
        assert!(OutputFile::at(&path, LISTS).is_err(), "another kind");
        assert!(OutputFile::at(dir.path(), LISTS).is_err(), "a directory");
        for path in ["b/c", "b/", "a/c", &"x".repeat(300)] {
            assert!(OutputFile::at(&dir.path().join(path), LISTS).is_err(), "{path}");
        }
        assert_eq!(names(dir.path()), ["a"]);
    }

    #[test]
    fn an_input_is_not_replaced_under_any_name() {
        let dir = tempfile::tempdir().unwrap();
        let [path, link] = ["a", "b"].map(|name| dir.path().join(name));
        fs::write(&path, "list").unwrap();
        fs::hard_link(&path, &link).unwrap();
        assert!(OutputFile::at(&path, LISTS).is_ok());
        input::read(&path).unwrap();
        assert!(OutputFile::at(&path, LISTS).is_err());
        assert!(OutputFile::at(&link, LISTS).is_err());
    }

    #[test]
    fn a_file_is_recognised_by_its_end() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        let kind = OutputKind { name: "a log", matches: |text| text.ends_with("end") };
        for length in [0, 4_095, 4_096, 100_000] {
            fs::write(&path, "x".repeat(length) + "end").unwrap();
            assert!(OutputFile::at(&path, kind).unwrap().has_previous(), "{length}");
        }
    }

    #[test]
    fn create_does_not_overwrite() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        create(&path, "1").unwrap();
        assert!(create(&path, "2").is_err());
        assert_eq!(fs::read_to_string(&path).unwrap(), "1");
        assert_eq!(names(dir.path()), ["a"]);
    }
}
