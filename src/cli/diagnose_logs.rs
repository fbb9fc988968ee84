//! The input of `sim diagnose`: separates server logs from listings, and reports the incidents in
//! the logs.

use std::io;
use std::path::Path;

use serde_json::Value;

use crate::cli::args::{DiagnoseArgs, DiagnoseFormat};
use crate::cli::diagnose::{can_report, diagnose_listings};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::existing::invalid_version;
use crate::cli::input::{self, BYTES_MAX, note, warn};
use crate::cli::load::name;
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::progress::Progress;
use sim_advice::incident::{IncidentScenario, LogAnalysis, LogError, LogReader, REPLAY_HEADER};
use sim_advice::report::IncidentReport;
use sim_core::Version;
use sim_runner::report::write_json_line;
use sim_scenario::draft;
use sim_scenario::listing::{self, ListedCluster, ListingErrorKind, NodeListing, Origin};

const SCENARIO: OutputKind = OutputKind {
    name: "a scenario from `sim diagnose`",
    matches: |text| text.starts_with(REPLAY_HEADER),
};
const EXPECTED: &str = "expected the output of `redis-cli cluster nodes`, the log of a Redis or \
                        Valkey cluster node, or `-` for standard input";

const GZIP_MAGIC: &[u8] = b"\x1f\x8b";
/// The number of lines that are sampled to recognise the log of another program.
const SAMPLE_LINES: usize = 200;

type NamedText = (String, Vec<u8>);

pub(super) fn run(args: &DiagnoseArgs, out: &mut dyn io::Write) -> CliResult {
    let (logs, listing_files) = read(args)?;
    if let Some(logs) = logs {
        return diagnose_logs(logs, &listing_files, args, out);
    }

    if args.scenario.is_some() {
        let hint = "to generate a scenario from a listing, use `sim new --from`";
        return Err(CliError::usage("`--scenario` needs server logs", hint));
    }
    diagnose_listings(&listing_files, None, args, out)
}

/// Reports the incidents in the logs, and the problems in any listings that accompany them.
fn diagnose_logs(
    logs: LogReader,
    listing_files: &[NamedText],
    args: &DiagnoseArgs,
    out: &mut dyn io::Write,
) -> CliResult {
    let (cluster, views) = merge_listings(listing_files).unzip();
    let views = views.unwrap_or_default();
    if cluster.is_none() && !listing_files.is_empty() {
        // The listings could not be read. Diagnose them with the output discarded, so that their
        // error is returned before anything is printed.
        diagnose_listings(listing_files, None, args, &mut io::sink())?;
    }

    let progress = Progress::start(|_| "analysing the logs".to_owned());
    let analysis = LogAnalysis::of(logs, cluster.as_ref(), &views).map_err(log_error)?;
    drop(progress);
    if let Some(path) = &args.scenario {
        write_scenario(path, args, &analysis, cluster.as_ref())?;
    }
    if listing_files.is_empty() && (args.config.is_some() || !args.zone.is_empty()) {
        warn("`--config` and `--zone` only apply to a listing, and were ignored");
    }

    let log_status =
        if analysis.is_all_clear() { ExitStatus::Success } else { ExitStatus::Failure };
    let listing_status = match args.format {
        DiagnoseFormat::Text => write_text(&analysis, listing_files, args, out)?,
        DiagnoseFormat::Json => write_json(&analysis, listing_files, args, out)?,
    };
    // The worse status wins.
    Ok(log_status.max(listing_status))
}

fn log_error(error: LogError) -> CliError {
    let hint = match error {
        LogError::Sentinel(_) | LogError::Standalone(_) => EXPECTED,
        _ => "diagnose each cluster separately",
    };
    CliError::usage(error.to_string(), hint)
}

/// Writes the reports on the logs and the listings. Returns the status of the listings.
fn write_text(
    analysis: &LogAnalysis,
    listing_files: &[NamedText],
    args: &DiagnoseArgs,
    out: &mut dyn io::Write,
) -> CliResult {
    IncidentReport { analysis }.text(out)?;
    if listing_files.is_empty() {
        return Ok(ExitStatus::Success);
    }
    writeln!(out, "\nIn the listing:\n")?;
    diagnose_listings(listing_files, Some(analysis), args, out)
}

/// Merges the reports on the logs and the listings into one object, and writes it. Returns the
/// status of the listings.
fn write_json(
    analysis: &LogAnalysis,
    listing_files: &[NamedText],
    args: &DiagnoseArgs,
    out: &mut dyn io::Write,
) -> CliResult {
    let mut status = ExitStatus::Success;
    let mut object = serde_json::Map::new();
    if !listing_files.is_empty() {
        let mut json = Vec::new();
        status = diagnose_listings(listing_files, Some(analysis), args, &mut json)?;
        object = serde_json::from_slice(&json).map_err(io::Error::from)?;
    }

    let incidents = IncidentReport { analysis };
    if let Value::Object(fields) = incidents.json() {
        object.extend(fields);
    }
    write_json_line(out, &object)?;
    Ok(status)
}

/// Streams all files. Returns the logs, if there are any, and the texts for the listing reader.
fn read(args: &DiagnoseArgs) -> CliResult<(Option<LogReader>, Vec<NamedText>)> {
    let mut reader = LogReader::default();
    let mut has_logs = false;
    let mut listing_files = Vec::new();
    // The text that is left of each log file once its log lines are removed.
    let mut remainders = Vec::new();

    // Standard input may be waiting for the user, or for a command that shows its own progress.
    let reads_stdin = args.files.iter().any(|path| input::is_stdin(path));
    let progress = (!reads_stdin).then(|| Progress::start(|_| "reading the files".to_owned()));
    for path in &args.files {
        let read_error =
            |error| CliError::Read { name: name(path), error, hint: EXPECTED.to_owned() };
        let mut input = input::open(path).map_err(read_error)?;
        let content =
            reader.read(&name(path), &mut input, BYTES_MAX as usize).map_err(read_error)?;

        if content.has_log {
            has_logs = true;
            if content.has_other_text
                && let Some(text) = content.text
            {
                remainders.push((content.file, (name(path), text)));
            }
            continue;
        }

        let Some(text) = content.text else {
            let message =
                format!("the file is larger than {BYTES_MAX} bytes and is not recognised as a log");
            return Err(read_error(io::Error::other(message)));
        };
        reject_other_formats(path, &text)?;
        listing_files.push((name(path), text));
    }

    drop(progress);

    // The file of a node that did not answer may be empty.
    if has_logs || listing_files.iter().any(|(_, text)| !text.trim_ascii().is_empty()) {
        discard_empty(&mut listing_files);
    }
    if !has_logs {
        return Ok((None, listing_files));
    }
    add_non_log_text(&mut reader, remainders, &mut listing_files);
    Ok((Some(reader), listing_files))
}

fn discard_empty(files: &mut Vec<NamedText>) {
    for (name, _) in files.extract_if(.., |(_, text)| text.trim_ascii().is_empty()) {
        note(&format!("{name} is empty"));
    }
}

/// Adds the text that remains of each log file, without its log lines, to `files` if it is usable
/// as a node listing. Such text is handed over, so that `reader` does not report it as unknown
/// lines.
fn add_non_log_text(
    reader: &mut LogReader,
    remainders: Vec<(usize, NamedText)>,
    files: &mut Vec<NamedText>,
) {
    // INFO and pod tables are only accepted beside a listing, so the listings go first.
    let (listings, others): (Vec<_>, Vec<_>) =
        remainders.into_iter().partition(|(_, text)| listing_error([text]).is_none());
    for (file_index, text) in listings {
        reader.mark_remainder_handled(file_index);
        files.push(text);
    }

    for (file_index, text) in others {
        let Some(error) = listing_error(files.iter().chain([&text])) else {
            reader.mark_remainder_handled(file_index);
            files.push(text);
            continue;
        };
        // Without any complete listing, an excerpt is still worth a report.
        if files.is_empty() && has_symptoms(&text) {
            reader.mark_remainder_handled(file_index);
            files.push(text);
            continue;
        }

        let (name, bytes) = &text;
        // A node ID suggests that the text was meant as a listing.
        if has_node_id(bytes) {
            reader.note(&format!(
                "The other text in {name} could not be read as a listing: {error}."
            ));
        }
    }
}

/// Returns the first reason why the listing reader rejects `files`.
fn listing_error<'f>(files: impl IntoIterator<Item = &'f NamedText>) -> Option<ListingErrorKind> {
    let errors =
        draft::read_all(&compact(files), |texts| Ok(listing::read_merged(texts).err())).ok()??;
    errors.into_iter().next().map(|error| error.problem)
}

/// Returns true if `text` is worth a report of its own, although it has no complete listing.
fn has_symptoms(text: &NamedText) -> bool {
    draft::read_all(&compact([text]), |texts| Ok(can_report(texts))).unwrap_or(false)
}

fn compact<'f>(files: impl IntoIterator<Item = &'f NamedText>) -> Vec<NamedText> {
    let mut compact = Vec::new();
    for (name, text) in files {
        // Each log line has left an empty line, and parsing millions of them takes memory.
        let lines = text.split_inclusive(|&byte| byte == b'\n').filter(|line| *line != b"\n");
        compact.push((name.clone(), lines.flatten().copied().collect()));
    }
    compact
}

fn has_node_id(bytes: &[u8]) -> bool {
    bytes.split(|byte| !byte.is_ascii_hexdigit()).any(|word| word.len() == 40)
}

fn merge_listings(files: &[NamedText]) -> Option<(ListedCluster, Vec<NodeListing>)> {
    let has_text = files.iter().any(|(_, text)| !text.trim_ascii().is_empty());
    if !has_text {
        return None;
    }
    let (listings, views) = draft::read_all(files, listing::read_merged).ok()?;
    Some((listings.cluster, views))
}

/// Recognises compressed files and the logs of other programs, which would otherwise get a
/// confusing error from the listing reader.
fn reject_other_formats(path: &Path, bytes: &[u8]) -> CliResult<()> {
    if bytes.starts_with(GZIP_MAGIC) {
        let hint = "decompress it first, for example with `zcat FILE | sim diagnose -`";
        return Err(CliError::usage(format!("{} is compressed", name(path)), hint));
    }

    let is_foreign_log = is_mostly_timestamped(bytes)
        && !has_node_id(bytes)
        && merge_listings(&[(name(path), bytes.to_vec())]).is_none();
    if is_foreign_log {
        let message = format!(
            "{} has no line that is recognised as a server's: expected a form such as \
             `1:M 04 May 2026 03:12:21.410 * message`, syslog, or Valkey's JSON or logfmt",
            name(path)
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

/// Writes a scenario that reproduces the latest incident in the logs.
fn write_scenario(
    path: &Path,
    args: &DiagnoseArgs,
    analysis: &LogAnalysis,
    cluster: Option<&ListedCluster>,
) -> CliResult<()> {
    let file = OutputFile::at(path, SCENARIO)?;
    let version = match &args.version {
        Some(text) => Version::resolve(text).map_err(|error| invalid_version(text, error))?.name,
        None => analysis.origin.map_or(Version::newest(), Origin::version),
    };

    let progress = Progress::start(|_| "reproducing the incident".to_owned());
    let scenario = IncidentScenario::of(analysis, cluster, version);
    drop(progress);
    let Some(scenario) = scenario else {
        let message = "cannot write a scenario, because the logs do not show how a master failed";
        let hint = "run the command without `--scenario` to see what is missing";
        return Err(CliError::usage(message, hint));
    };
    file.write(|out| out.write_all(scenario.text.as_bytes()))?;

    let name = name(path);
    let number = scenario.incident + 1;
    let assumed = format!("`{version}` with a node timeout of {} ms", scenario.node_timeout);
    if scenario.is_reproduced {
        note(&format!(
            "wrote {name}, which reproduces incident {number} as {assumed}; the cause and outcome \
             match, but durations may differ"
        ));
    } else {
        warn(&format!(
            "wrote {name}, but it does not reproduce incident {number} as {assumed}; adjust its \
             settings and steps"
        ));
    }
    Ok(())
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
