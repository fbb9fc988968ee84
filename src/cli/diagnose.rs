//! `sim diagnose`: finds problems in the CLUSTER NODES output of an existing cluster.

use std::io;

use crate::cli::args::{DiagnoseArgs, DiagnoseFormat};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::existing;
use crate::cli::input::warn;
use crate::cli::load::print_notes;
use crate::cli::progress::Progress;
use sim_advice::diagnosis::{Diagnosis, Excerpt, Staleness};
use sim_advice::incident::{FailoverOutcome, LogAnalysis};
use sim_advice::report::diagnosis::{DiagnosisReport, excerpt};
use sim_scenario::draft;
use sim_scenario::listing::ListingError;

enum DiagnosisInput {
    Complete(Box<Diagnosis>),
    Partial(Excerpt),
}

/// Reads a whole cluster or, failing that, the symptoms in the texts.
fn read(texts: &[(usize, &str)]) -> Result<DiagnosisInput, Vec<ListingError>> {
    match Diagnosis::read(texts) {
        Ok(diagnosis) => match Excerpt::from_inconsistent_merge(texts, &diagnosis) {
            Some(excerpt) => Ok(DiagnosisInput::Partial(excerpt)),
            None => Ok(DiagnosisInput::Complete(Box::new(diagnosis))),
        },
        Err(errors) => {
            let excerpt = errors.first().and_then(|error| Excerpt::read(texts, error));
            excerpt.map(DiagnosisInput::Partial).ok_or(errors)
        }
    }
}

/// Returns true if [`diagnose_listings`] would print a report for the texts.
pub(super) fn can_report(texts: &[(usize, &str)]) -> bool {
    read(texts).is_ok()
}

/// Adds evidence from the logs to `diagnosis`: whether they contain warnings, and whether the last
/// failure of each node left its replicas wiped or too stale to be elected.
fn add_log_evidence(diagnosis: &mut Diagnosis, logs: &LogAnalysis) {
    if !logs.has_no_other_problems() {
        diagnosis.add_log_warnings();
    }

    for node in diagnosis.cluster().nodes.clone() {
        let address = Some(node.display_name());
        let last_incident = logs.incidents.iter().rfind(|incident| match incident.node.id {
            Some(id) => id == node.id,
            None => incident.node.address == address,
        });
        let Some(incident) = last_incident else { continue };

        if incident.wiped_replica {
            diagnosis.add_staleness(node.id, Staleness::SyncedFromEmptyMaster);
        } else if incident.outcome == FailoverOutcome::DataTooOld && incident.returned_at.is_none()
        {
            diagnosis.add_staleness(node.id, Staleness::DataTooOld);
        }
    }
}

/// Diagnoses the listings in `files`, which are pairs of a name and a text.
pub(super) fn diagnose_listings(
    files: &[(String, Vec<u8>)],
    logs: Option<&LogAnalysis>,
    args: &DiagnoseArgs,
    out: &mut dyn io::Write,
) -> CliResult {
    let mut diagnosis = match draft::read_all(files, read).map_err(CliError::InvalidScenario)? {
        DiagnosisInput::Complete(diagnosis) => diagnosis,
        DiagnosisInput::Partial(partial) => return report_excerpt(&partial, args, out),
    };
    existing::configure(&mut diagnosis, args, files)?;
    if let Some(logs) = logs {
        add_log_evidence(&mut diagnosis, logs);
    }
    print_notes(&diagnosis.cluster().notes);

    let progress = Progress::start(|_| "simulating the cluster and its repairs".to_owned());
    let findings = diagnosis.findings();
    drop(progress);

    let report = DiagnosisReport { diagnosis: &diagnosis, findings: &findings };
    match args.format {
        DiagnoseFormat::Text => report.text(out)?,
        DiagnoseFormat::Json => report.json(out)?,
    }
    Ok(if report.is_all_clear() { ExitStatus::Success } else { ExitStatus::Failure })
}

fn report_excerpt(partial: &Excerpt, args: &DiagnoseArgs, out: &mut dyn io::Write) -> CliResult {
    if args.config.is_some() || !args.zone.is_empty() {
        warn("`--config` and `--zone` need a complete listing, and were ignored");
    }
    match args.format {
        DiagnoseFormat::Text => excerpt::write_text(partial, out)?,
        DiagnoseFormat::Json => excerpt::write_json(partial, out)?,
    }
    Ok(ExitStatus::Failure)
}
