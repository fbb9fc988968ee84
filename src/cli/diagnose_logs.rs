//! The input of `sim diagnose`: separates server logs from listings, and reports the incidents in
//! the logs.

use std::io;
use std::path::Path;

use serde_json::Value;

use crate::cli::args::{DiagnoseArgs, DiagnoseFormat};
use crate::cli::diagnose::{can_report, listings};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::input::{self, BYTES_MAX, note, warn};
use crate::cli::load::name;
use crate::cli::output::{OutputFile, OutputKind};
use sim_advice::incident::{LogAnalysis, LogError, LogReader, REPLAY_HEADER, Reenactment};
use sim_advice::report::incident::IncidentReport;
use sim_runner::report::write_json_line;
use sim_scenario::draft;
use sim_scenario::listing::{self, ListedCluster, ListingErrorKind, NodeListing, Origin};
use sim_store::rules::Version;

const SCENARIO: OutputKind = OutputKind {
    name: "a scenario from `sim diagnose`",
    matches: |text| text.starts_with(REPLAY_HEADER),
};
const EXPECTED: &str = "expected the output of `redis-cli cluster nodes`, the log of a Redis or \
                        Valkey cluster node, or `-` for standard input";

type NamedText = (String, Vec<u8>);

pub(super) fn run(args: &DiagnoseArgs, out: &mut dyn io::Write) -> CliResult {
    let (reader, files) = read(args)?;
    let Some(reader) = reader else {
        if args.scenario.is_some() {
            let hint = "to generate a scenario from a listing, use `sim new --from`";
            return Err(CliError::usage("`--scenario` needs server logs", hint));
        }
        return listings(&files, None, args, out);
    };
    let (cluster, views) = survey(&files).unzip();
    let views = views.unwrap_or_default();
    if cluster.is_none() && !files.is_empty() {
        // Report the mistakes in the listing before any other output.
        listings(&files, None, args, &mut io::sink())?;
    }
    let analysis = LogAnalysis::of(reader, cluster.as_ref(), &views).map_err(|error| {
        let hint = match error {
            LogError::Sentinel(_) | LogError::Standalone(_) => EXPECTED,
            _ => "diagnose each cluster separately",
        };
        CliError::usage(error.to_string(), hint)
    })?;
    if let Some(path) = &args.scenario {
        write_scenario(path, args, &analysis, cluster.as_ref())?;
    }
    if files.is_empty() && (args.config.is_some() || !args.zone.is_empty()) {
        warn("`--config` and `--zone` only apply to a listing, and were ignored");
    }
    let report = IncidentReport { analysis: &analysis };
    let mut status =
        if analysis.is_all_clear() { ExitStatus::Success } else { ExitStatus::Failure };
    if args.format == DiagnoseFormat::Text {
        report.text(out)?;
        if !files.is_empty() {
            writeln!(out, "\nIn the listing:\n")?;
            status = status.max(listings(&files, Some(&analysis), args, out)?);
        }
        return Ok(status);
    }
    let mut object = serde_json::Map::new();
    if !files.is_empty() {
        let mut json = Vec::new();
        status = status.max(listings(&files, Some(&analysis), args, &mut json)?);
        object = serde_json::from_slice(&json).map_err(io::Error::from)?;
    }
    if let Value::Object(fields) = report.json() {
        object.extend(fields);
    }
    write_json_line(out, &object)?;
    Ok(status)
}

/// Streams all files. Returns the logs, if there are any, and the texts for the listing reader.
fn read(args: &DiagnoseArgs) -> CliResult<(Option<LogReader>, Vec<NamedText>)> {
    let (mut reader, mut files, mut has_logs) = (LogReader::default(), Vec::new(), false);
    let mut remainders = Vec::new();
    for path in &args.files {
        let failed = |error| CliError::Read(name(path), error, EXPECTED.to_owned());
        let mut input = io::BufReader::with_capacity(1 << 16, input::open(path).map_err(failed)?);
        let rest = reader.read(&name(path), &mut input, BYTES_MAX as usize).map_err(failed)?;
        has_logs |= rest.has_log;
        match rest.text {
            Some(text) if rest.has_log => {
                if rest.has_other_text {
                    remainders.push((rest.file, (name(path), text)));
                }
            }
            Some(text) => {
                refuse_other_formats(path, &text)?;
                files.push((name(path), text));
            }
            None if rest.has_log => {}
            None => {
                let message = format!(
                    "the file is larger than {BYTES_MAX} bytes and is not recognised as a log"
                );
                return Err(failed(io::Error::other(message)));
            }
        }
    }
    if has_logs {
        files.retain(|(name, text)| {
            let is_empty = text.trim_ascii().is_empty();
            if is_empty {
                note(&format!("{name} is empty"));
            }
            !is_empty
        });
    }
    add_remainders(&mut reader, remainders, &mut files);
    Ok((has_logs.then_some(reader), files))
}

/// Adds the other text of each log file to `files` if the listing reader accepts it. If not, the
/// log report lists its lines.
fn add_remainders(
    reader: &mut LogReader,
    remainders: Vec<(usize, NamedText)>,
    files: &mut Vec<NamedText>,
) {
    // INFO and pod tables are only accepted beside a listing, so the listings go first.
    let (listings, others): (Vec<_>, Vec<_>) =
        remainders.into_iter().partition(|(_, text)| listing_error([text]).is_none());
    for (file, text) in listings {
        reader.hand_over(file);
        files.push(text);
    }

    for (file, text) in others {
        let Some(error) = listing_error(files.iter().chain([&text])) else {
            reader.hand_over(file);
            files.push(text);
            continue;
        };
        if files.is_empty() && has_symptoms(&text) {
            reader.hand_over(file);
            files.push(text);
            continue;
        }

        let (name, bytes) = &text;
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
        draft::read_all(&compact(files), |texts| Ok(listing::survey(texts).err())).ok()??;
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
        let lines = text.split_inclusive(|&byte| byte == b'\n').filter(|it| *it != b"\n");
        compact.push((name.clone(), lines.flatten().copied().collect()));
    }
    compact
}

fn has_node_id(bytes: &[u8]) -> bool {
    bytes.split(|byte| !byte.is_ascii_hexdigit()).any(|word| word.len() == 40)
}

fn survey(files: &[NamedText]) -> Option<(ListedCluster, Vec<NodeListing>)> {
    let has_text = files.iter().any(|(_, text)| !text.trim_ascii().is_empty());
    let survey = has_text.then(|| draft::read_all(files, listing::survey))?;
    survey.ok().map(|(survey, views)| (survey.cluster, views))
}

/// Recognises compressed files and the logs of other programs, which would otherwise get a
/// confusing error from the listing reader.
fn refuse_other_formats(path: &Path, bytes: &[u8]) -> CliResult<()> {
    if bytes.starts_with(b"\x1f\x8b") {
        let hint = "decompress it first, for example with `zcat FILE | sim diagnose -`";
        return Err(CliError::usage(format!("{} is compressed", name(path)), hint));
    }
    let is_time = |it: &[u8]| {
        it.iter().zip(b"00:00:00").all(|(byte, form)| match form {
            b':' => byte == form,
            _ => byte.is_ascii_digit(),
        })
    };
    let lines = || bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).take(200);
    let dated = lines().filter(|line| line.windows(8).any(is_time)).count();
    if dated * 2 > lines().count()
        && !has_node_id(bytes)
        && survey(&[(name(path), bytes.to_vec())]).is_none()
    {
        let message = format!(
            "{} has no line that is recognised as a server's: expected a form such as \
             `1:M 04 May 2026 03:12:21.410 * message`, syslog, or Valkey's JSON or logfmt",
            name(path)
        );
        return Err(CliError::usage(message, EXPECTED));
    }
    Ok(())
}

fn write_scenario(
    path: &Path,
    args: &DiagnoseArgs,
    analysis: &LogAnalysis,
    cluster: Option<&ListedCluster>,
) -> CliResult<()> {
    let file = OutputFile::at(path, SCENARIO)?;
    let version = match &args.version {
        Some(text) => {
            Version::resolve(text)
                .map_err(|error| {
                    CliError::usage(format!("invalid `--as {text}`: {error}"), "see `sim versions`")
                })?
                .name
        }
        None => analysis.origin.map_or(Version::newest(), Origin::version),
    };
    let Some(scenario) = Reenactment::of(analysis, cluster, version) else {
        let message = "cannot write a scenario, because the logs do not show how a master failed";
        return Err(CliError::usage(
            message,
            "run the command without `--scenario` to see what is missing",
        ));
    };
    file.write(|out| out.write_all(scenario.text.as_bytes()))?;
    let (name, number) = (name(path), scenario.incident + 1);
    let assumed = format!("`{version}` with a node timeout of {} ms", scenario.node_timeout);
    if scenario.is_reproduced {
        note(&format!("wrote {name}, which reproduces incident {number} as {assumed}"));
    } else {
        warn(&format!(
            "wrote {name}, but it does not reproduce incident {number} as {assumed}; adjust its settings and steps"
        ));
    }
    Ok(())
}
