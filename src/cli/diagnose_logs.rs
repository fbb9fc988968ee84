//! `sim diagnose`: reports the incidents in server logs, together with any listings.

use std::io;
use std::path::Path;

use serde_json::Value;

use crate::cli::args::{DiagnoseArgs, DiagnoseFormat};
use crate::cli::diagnose::diagnose_listings;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::existing::invalid_version;
use crate::cli::input::{note, warn};
use crate::cli::inputs::{EXPECTED, Inputs};
use crate::cli::load::name;
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::progress::Progress;
use sim_advice::incident::{IncidentScenario, LogAnalysis, LogError, LogReader, REPLAY_HEADER};
use sim_advice::report::IncidentReport;
use sim_core::Version;
use sim_runner::report::write_json_line;
use sim_scenario::listing::{ListedCluster, Origin};

const SCENARIO: OutputKind = OutputKind {
    name: "a scenario from `sim diagnose`",
    matches: |text| text.starts_with(REPLAY_HEADER),
};

pub(super) fn run(args: &DiagnoseArgs, out: &mut dyn io::Write) -> CliResult {
    let mut inputs = Inputs::read(&args.files)?;
    if let Some(logs) = inputs.logs.take() {
        return diagnose_logs(logs, &inputs, args, out);
    }

    if args.scenario.is_some() {
        let hint = "to generate a scenario from a listing, use `sim new --from`";
        return Err(CliError::usage("`--scenario` needs server logs", hint));
    }
    inputs.require_listing()?;
    diagnose_listings(&inputs, None, args, out)
}

/// Reports the incidents in the logs, and the problems in any listings that accompany them.
fn diagnose_logs(
    logs: LogReader,
    inputs: &Inputs,
    args: &DiagnoseArgs,
    out: &mut dyn io::Write,
) -> CliResult {
    let mut cluster = None;
    let mut views = Vec::new();
    if !inputs.capture.has_listing_text() {
        if inputs.capture.has_settings() || !args.capture.zone.is_empty() {
            warn("settings and `--zone` only apply to a listing, and were ignored");
        }
    } else if let Ok((merged, listings, _)) = inputs.capture.merged() {
        cluster = Some(merged.cluster);
        views = listings;
    } else {
        // The listings could not be read. Diagnose them with the output discarded, so that their
        // error is returned before anything is printed.
        diagnose_listings(inputs, None, args, &mut io::sink())?;
    }

    let progress = Progress::start(|_| "analysing the logs".to_owned());
    let analysis = LogAnalysis::of(logs, cluster.as_ref(), &views).map_err(log_error)?;
    drop(progress);
    if let Some(path) = &args.scenario {
        write_scenario(path, args, &analysis, cluster.as_ref())?;
    }

    let log_status =
        if analysis.is_all_clear() { ExitStatus::Success } else { ExitStatus::Failure };
    let listing_status = match args.format {
        DiagnoseFormat::Text => write_text(&analysis, inputs, args, out)?,
        DiagnoseFormat::Json => write_json(&analysis, inputs, args, out)?,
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
    inputs: &Inputs,
    args: &DiagnoseArgs,
    out: &mut dyn io::Write,
) -> CliResult {
    IncidentReport { analysis }.text(out)?;
    if !inputs.capture.has_listing_text() {
        return Ok(ExitStatus::Success);
    }
    writeln!(out, "\nIn the listing:\n")?;
    diagnose_listings(inputs, Some(analysis), args, out)
}

/// Merges the reports on the logs and the listings into one object, and writes it. Returns the
/// status of the listings.
fn write_json(
    analysis: &LogAnalysis,
    inputs: &Inputs,
    args: &DiagnoseArgs,
    out: &mut dyn io::Write,
) -> CliResult {
    let mut status = ExitStatus::Success;
    let mut object = serde_json::Map::new();
    if inputs.capture.has_listing_text() {
        let mut json = Vec::new();
        status = diagnose_listings(inputs, Some(analysis), args, &mut json)?;
        object = serde_json::from_slice(&json).map_err(io::Error::from)?;
    }

    let incidents = IncidentReport { analysis };
    if let Value::Object(fields) = incidents.json() {
        object.extend(fields);
    }
    write_json_line(out, &object)?;
    Ok(status)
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
