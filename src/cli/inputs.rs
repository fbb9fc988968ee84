//! Opens the files that describe an existing cluster, for every command that reads one.
//!
//! A server's log can be huge, so its lines are taken out while the file is streamed. Everything else
//! goes to [`read_capture`].

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use crate::cli::error::{CliError, CliResult};
use crate::cli::examples;
use crate::cli::input::{self, BYTES_MAX, ScenarioFiles, note};
use crate::cli::load::name;
use crate::cli::progress::Progress;
use sim_advice::diagnosis::Diagnosed;
use sim_advice::incident::LogReader;
use sim_scenario::capture::{self, Capture, InputFile};
use sim_scenario::listing::ListingErrorKind;
use sim_scenario::{FileSource, NO_FILES, draft, read_capture};

pub(super) const EXPECTED: &str = "expected the output of `redis-cli cluster nodes`, the log of a Redis \
                                   or Valkey cluster node, or `-` for standard input";

const GZIP_MAGIC: &[u8] = b"\x1f\x8b";
/// The number of lines that are sampled to recognise the log of another program.
const SAMPLE_LINES: usize = 200;

/// The parsed files of a command.
pub(super) struct Inputs {
    pub(super) capture: Capture,
    pub(super) logs: Option<LogReader>,
    pub(super) imports: NamedFiles,
}

/// The files that a scenario or a redis.conf names. They are beside one of the inputs.
pub(super) struct NamedFiles(Vec<ScenarioFiles>);

/// Sorts the contents of the files into logs and the rest.
#[derive(Default)]
struct InputReader {
    logs: LogReader,
    has_logs: bool,
    files: Vec<InputFile>,
    /// The text that is left of each log file without its log lines, with the index of the log.
    remainders: Vec<(usize, InputFile)>,
    directories: Vec<ScenarioFiles>,
}

impl Inputs {
    pub(super) fn read(paths: &[PathBuf]) -> CliResult<Inputs> {
        // Standard input may be waiting for the user, or for a command that shows its own progress.
        let reads_stdin = paths.iter().any(|path| input::is_stdin(path));
        let _progress = (!reads_stdin).then(|| Progress::start(|_| "reading the files".to_owned()));

        let mut reader = InputReader::default();
        for path in paths {
            match examples::at(path) {
                Some(example) => reader.add(path, &mut example?)?,
                None => reader.add(path, &mut input::open(path).map_err(read_error(path))?)?,
            }
        }
        reader.finish()
    }

    /// Like [`Inputs::read`], for one file that has been read already.
    pub(super) fn of_text(path: &Path, mut text: &[u8]) -> CliResult<Inputs> {
        let mut reader = InputReader::default();
        reader.add(path, &mut text)?;
        reader.finish()
    }

    /// Fails if the files have nothing but settings, logs or a scenario without a running cluster.
    pub(super) fn require_listing(&self) -> CliResult<()> {
        if self.capture.has_listing_text() {
            return Ok(());
        }
        let hint = "add the output of `redis-cli cluster nodes`";
        if let Some(scenario) = self.capture.scenario() {
            let message = format!("{} has no running cluster", scenario.name);
            return Err(CliError::usage(
                message,
                &format!("set `masters` in `[cluster]`, or {hint}"),
            ));
        }
        match (&self.logs, self.capture.has_settings()) {
            (None, false) => Ok(()),
            (None, true) => Err(CliError::usage("the input has settings, but no listing", hint)),
            (Some(_), _) => {
                Err(CliError::usage("the input has a server log, but no listing", hint))
            }
        }
    }
}

fn read_error(path: &Path) -> impl Fn(io::Error) -> CliError {
    |error| CliError::Read { name: name(path), error, hint: EXPECTED.to_owned() }
}

impl InputReader {
    fn add(&mut self, path: &Path, input: &mut dyn Read) -> CliResult<()> {
        let mut start = Vec::new();
        input.take(BYTES_MAX).read_to_end(&mut start).map_err(read_error(path))?;

        // A scenario may quote the lines of a log.
        if (start.len() as u64) < BYTES_MAX && capture::is_scenario(&draft::decode(&start)) {
            self.files.push(InputFile::new(name(path), start));
            self.directories.insert(0, ScenarioFiles::of(path));
            return Ok(());
        }
        self.directories.push(ScenarioFiles::of(path));

        let content = self.logs.read(&name(path), &mut start.chain(input), BYTES_MAX as usize);
        let content = content.map_err(read_error(path))?;
        self.has_logs |= content.has_log;
        match content.text {
            Some(text) if !content.has_log => {
                let file = InputFile::new(name(path), text);
                reject_other_formats(&file)?;
                self.files.push(file);
            }
            Some(text) if content.has_other_text => {
                self.remainders.push((content.file, InputFile::new(name(path), text)));
            }
            None if !content.has_log => {
                let message = format!(
                    "the file is larger than {BYTES_MAX} bytes and has no line of a server's log"
                );
                return Err(read_error(path)(io::Error::other(message)));
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(mut self) -> CliResult<Inputs> {
        // The file of a node that did not answer may be empty.
        let is_empty = |file: &InputFile| file.bytes.trim_ascii().is_empty();
        if self.has_logs || !self.files.iter().all(is_empty) {
            for file in self.files.extract_if(.., |file| is_empty(file)) {
                note(&format!("{} is empty", file.name));
            }
        }
        self.add_remainders();

        let imports = NamedFiles(self.directories);
        let mut capture = read_capture(&self.files, &imports).map_err(CliError::InvalidScenario)?;
        capture.add_logs(self.logs.origin, self.logs.loads, &self.logs.passwords());
        self.logs.other_passwords = capture.passwords().clone();
        Ok(Inputs { capture, logs: self.has_logs.then_some(self.logs), imports })
    }

    /// Adds the remainder of each log file to the files, if it is usable there. The report on the logs
    /// lists the others as unknown lines.
    fn add_remainders(&mut self) {
        // INFO and pod tables are only accepted beside a listing, so the listings go first.
        let remainders = std::mem::take(&mut self.remainders).into_iter();
        let (listings, others): (Vec<_>, Vec<_>) =
            remainders.partition(|(_, file)| listing_error([file]).is_none());
        for (log, file) in listings {
            self.logs.mark_remainder_handled(log);
            self.files.push(file);
        }

        for (log, file) in others {
            let error = listing_error(self.files.iter().chain([&file]));
            // Without any complete listing, an excerpt is still worth a report.
            if error.is_none() || (self.files.is_empty() && has_symptoms(&file)) {
                self.logs.mark_remainder_handled(log);
                self.files.push(file);
            } else if let Some(error) = error
                // A node ID suggests that the text was meant as a listing.
                && has_node_id(&file.bytes)
            {
                let name = &file.name;
                self.logs.note(&format!(
                    "The other text in {name} could not be read as a listing: {error}."
                ));
            }
        }
    }
}

/// Reads files on trial. Their errors are reported once they are read for good.
fn try_capture<'f>(files: impl IntoIterator<Item = &'f InputFile>) -> Option<Capture> {
    let mut compact = Vec::new();
    for file in files {
        // Each log line has left an empty line, and parsing millions of them takes memory.
        let lines = file.bytes.split_inclusive(|&byte| byte == b'\n').filter(|line| *line != b"\n");
        compact.push(InputFile::new(&file.name, Vec::from_iter(lines.flatten().copied())));
    }
    read_capture(&compact, &NO_FILES).ok()
}

/// Returns the first reason why the listing reader rejects `files`.
fn listing_error<'f>(files: impl IntoIterator<Item = &'f InputFile>) -> Option<ListingErrorKind> {
    let errors = try_capture(files)?.merged().err()?;
    errors.into_iter().next().map(|error| error.problem)
}

/// Returns true if `file` is worth a report of its own, although it has no complete listing.
fn has_symptoms(file: &InputFile) -> bool {
    try_capture([file]).is_some_and(|capture| Diagnosed::read(&capture).is_ok())
}

fn has_node_id(bytes: &[u8]) -> bool {
    bytes.split(|byte| !byte.is_ascii_hexdigit()).any(|word| word.len() == 40)
}

/// Recognises compressed files and the logs of other programs, which would otherwise get a
/// confusing error from the listing reader.
fn reject_other_formats(file: &InputFile) -> CliResult<()> {
    let InputFile { name, bytes, .. } = file;
    if bytes.starts_with(GZIP_MAGIC) {
        let hint = "decompress it first, for example with `zcat FILE | sim diagnose -`";
        return Err(CliError::usage(format!("{name} is compressed"), hint));
    }

    if is_mostly_timestamped(bytes) && !has_node_id(bytes) && listing_error([file]).is_some() {
        let message = format!(
            "{name} has no line that is recognised as a server's: expected a form such as \
             `1:M 04 May 2026 03:12:21.410 * message`, syslog, or Valkey's JSON or logfmt"
        );
        return Err(CliError::usage(message, EXPECTED));
    }
    Ok(())
}

fn is_mostly_timestamped(bytes: &[u8]) -> bool {
    let lines = bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    let sample = lines.take(SAMPLE_LINES);
    let timestamped = sample.clone().filter(|line| has_time_of_day(line)).count();
    timestamped * 2 > sample.count()
}

fn has_time_of_day(line: &[u8]) -> bool {
    const PATTERN: &[u8] = b"00:00:00";
    line.windows(PATTERN.len()).any(|window| {
        window.iter().zip(PATTERN).all(|(byte, expected)| match expected {
            b':' => byte == expected,
            _ => byte.is_ascii_digit(),
        })
    })
}

impl NamedFiles {
    /// Returns the first directory that has the file.
    fn directory_of(&self, name: &str) -> Option<&ScenarioFiles> {
        self.0.iter().find(|directory| directory.has(name)).or(self.0.first())
    }
}

impl FileSource for NamedFiles {
    fn read(&self, name: &str) -> Result<Vec<u8>, String> {
        self.directory_of(name)
            .map_or_else(|| NO_FILES.read(name), |directory| directory.read(name))
    }

    fn is_outside(&self, name: &str) -> bool {
        self.directory_of(name).is_none_or(|directory| directory.is_outside(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_has_a_time_on_more_than_half_of_its_non_empty_lines() {
        assert!(is_mostly_timestamped(b"[03:12:21] up\n\n\nat 03:12:22\ndetails\n"));
        assert!(!is_mostly_timestamped(b"03:12:21 up\ndetails\n"));
        assert!(!is_mostly_timestamped(b"03-12-21 aa:bb:cc"));
        assert!(!is_mostly_timestamped(b""));
    }
}
