//! `sim serve --faults`: runs a command once for each fault, and reports how it coped.
//!
//! The parent starts one child per fault (`processes`). A child is an ordinary `sim serve` (`run`)
//! in which [`crate::live::faults`] injects the fault and takes a measurement. The parent turns each
//! measurement into a [`FaultVerdict`], and prints the `report`.

mod processes;
mod report;
mod run;

pub(super) use run::FaultRun;

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use crate::cli::args::{FaultFormat, ServeArgs};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::input::{is_stdin, note};
use crate::cli::output::check_unused;
use crate::cli::serve::faults::processes::{FaultAbort, FaultProcesses};
use crate::cli::serve::faults::report::FaultReport;
use crate::cli::serve::origin::ScenarioOrigin;
use sim_analysis::traffic::{FaultGrade, FaultName, FaultVerdict, FinishedFaultRun};
use sim_runner::Stopwatch;

/// The exit code if no run failed, but some verdict is unknown.
const INCOMPLETE_EXIT_CODE: u8 = 4;

fn run_file(fault: FaultName, directory: &Path, extension: &str) -> PathBuf {
    directory.join(format!("{}.{extension}", fault.name()))
}

/// Runs the client program once per fault of `--faults`, and reports how it coped with each.
pub(super) fn run(args: &ServeArgs, out: &mut dyn Write, err: &mut dyn Write) -> CliResult {
    let options = &args.verdict;
    if args.file.as_deref().is_some_and(is_stream) {
        let message = "`--faults` reads the scenario once per run, so it cannot come from a pipe";
        return Err(CliError::usage(message, "save the scenario in a file"));
    }

    let has_fixed_ports = super::has_fixed_ports(args, &ScenarioOrigin::read(args)?)?;
    let faults = selected_faults(&options.faults);
    let mut jobs = options.jobs.map_or(faults.len(), usize::from);
    if has_fixed_ports && jobs > 1 {
        note("the cluster's ports are fixed, so the faults run one after another");
        jobs = 1;
    }

    let (directory, temporary) = directory(options.keep.as_deref())?;
    let picks_ports = args.port.is_none() && !has_fixed_ports;
    let processes = FaultProcesses { directory: &directory, jobs, picks_ports };
    let started = Stopwatch::start();
    let runs = match processes.run(&faults)? {
        Ok(runs) => runs,
        Err(abort) => return Err(report_abort(abort, err)),
    };
    let verdicts = evaluate_runs(&runs, args);
    let worst = verdicts.iter().map(FaultVerdict::grade).max().unwrap_or(FaultGrade::Unknown);

    // A temporary directory is only removed if all runs have passed.
    let mut kept_directory = Some(directory.as_path());
    if let Some(temporary) = temporary {
        if worst == FaultGrade::Pass {
            kept_directory = None;
        } else {
            let _ = temporary.keep();
        }
    }

    let report = FaultReport { verdicts: &verdicts, kept_directory, elapsed: started.elapsed() };
    match options.format {
        FaultFormat::Text => report.table(out)?,
        FaultFormat::Json => report.json(out)?,
        FaultFormat::Junit => report.junit(out)?,
    }
    out.flush()?;
    match worst {
        FaultGrade::Pass => Ok(ExitStatus::Success),
        FaultGrade::Fail => Ok(ExitStatus::Failure),
        FaultGrade::Unknown => Err(CliError::ChildExited(INCOMPLETE_EXIT_CODE)),
    }
}

fn is_stream(path: &Path) -> bool {
    is_stdin(path) || fs::metadata(path).is_ok_and(|file| !file.is_file() && !file.is_dir())
}

/// Returns the baseline and then the requested faults, in the order of their declaration.
fn selected_faults(requested: &[FaultName]) -> Vec<FaultName> {
    let mut faults = FaultName::VALUES.to_vec();
    faults.retain(|fault| match fault {
        FaultName::All => false,
        FaultName::Baseline => true,
        _ => requested.contains(fault) || requested.contains(&FaultName::All),
    });
    faults
}

fn evaluate_runs<'r>(runs: &'r [FinishedFaultRun], args: &ServeArgs) -> Vec<FaultVerdict<'r>> {
    let Some(baseline) = runs.first() else { return Vec::new() };
    runs.iter().map(|run| FaultVerdict::of(run, baseline, args.verdict.timeout)).collect()
}

/// Prints the output of a broken run, and returns the error to exit with.
fn report_abort(abort: FaultAbort, err: &mut dyn Write) -> CliError {
    match abort {
        FaultAbort::Signalled(signal) => CliError::ChildExited(signal.exit_code()),
        FaultAbort::ChildFailed(fault, output) => {
            let _ = write!(err, "{output}");
            CliError::usage(format!("the run `{}` failed", fault.name()), "")
        }
    }
}

/// Creates the directory for the files of the runs. Without `--keep`, it is a temporary one.
fn directory(keep: Option<&Path>) -> CliResult<(PathBuf, Option<tempfile::TempDir>)> {
    let Some(path) = keep else {
        let temporary = tempfile::Builder::new().prefix("sim-faults-").tempdir();
        let temporary = temporary.map_err(|error| CliError::Create {
            name: "a temporary directory".to_owned(),
            error,
        })?;
        return Ok((temporary.path().to_owned(), Some(temporary)));
    };
    check_unused(path)?;
    fs::create_dir_all(path)
        .map_err(|error| CliError::Create { name: path.display().to_string(), error })?;
    Ok((path.to_owned(), None))
}
