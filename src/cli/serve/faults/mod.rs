//! `sim serve --faults`: runs a command once for each fault, and reports how it coped.
//!
//! The parent starts one child per fault (`processes`). A child is an ordinary `sim serve` (`run`)
//! whose `driver` injects a fault from the `catalogue` and takes a `measurement`. The parent turns
//! the measurements into a `verdict` each, and prints the `report`.

mod catalogue;
mod driver;
mod measurement;
mod processes;
mod report;
mod run;
mod verdict;

pub(super) use run::FaultRun;

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::ValueEnum as _;

use crate::cli::args::{FaultFormat, FaultName, ServeArgs};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::input::{is_stdin, note};
use crate::cli::output::check_unused;
use crate::cli::progress::Stopwatch;
use crate::cli::serve::faults::processes::{FaultAbort, FaultProcesses};
use crate::cli::serve::faults::report::FaultReport;
use crate::cli::serve::faults::verdict::{FaultGrade, FaultVerdict};
use crate::cli::serve::origin::ScenarioOrigin;

/// The exit code if no run failed, but some verdict is unknown.
const INCOMPLETE: u8 = 4;

impl FaultName {
    fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }

    fn file(self, directory: &Path, extension: &str) -> PathBuf {
        directory.join(format!("{}.{extension}", self.name()))
    }
}

pub(super) fn run(args: &ServeArgs, out: &mut dyn Write, err: &mut dyn Write) -> CliResult {
    let options = &args.verdict;
    let is_stream = |path: &Path| {
        is_stdin(path) || fs::metadata(path).is_ok_and(|it| !it.is_file() && !it.is_dir())
    };
    if args.file.as_deref().is_some_and(is_stream) {
        let message = "`--faults` reads the scenario once per run, so it cannot come from a pipe";
        return Err(CliError::usage(message, "save the scenario in a file"));
    }
    let has_fixed_ports = super::has_fixed_ports(args, &ScenarioOrigin::read(args)?)?;
    let is_selected = |fault: &FaultName| match fault {
        FaultName::All => false,
        FaultName::Baseline => true,
        _ => options.faults.contains(fault) || options.faults.contains(&FaultName::All),
    };
    let faults: Vec<_> = FaultName::value_variants().iter().copied().filter(is_selected).collect();
    let mut jobs = options.jobs.map_or(faults.len(), usize::from);
    if has_fixed_ports && std::mem::replace(&mut jobs, 1) > 1 {
        note("the cluster's ports are fixed, so the faults run one after another");
    }
    let (directory, temporary) = directory(options.keep.as_deref())?;
    let picks_ports = args.port.is_none() && !has_fixed_ports;
    let started = Stopwatch::start();
    let runs = match (FaultProcesses { directory: &directory, jobs, picks_ports }).run(&faults)? {
        Ok(runs) => runs,
        Err(FaultAbort::Signalled(signal)) => {
            return Err(CliError::ChildExited(signal.exit_code()));
        }
        Err(FaultAbort::Broken(fault, output)) => {
            let _ = write!(err, "{output}");
            return Err(CliError::usage(format!("the run `{}` failed", fault.name()), ""));
        }
    };
    let judge = |run| Some(FaultVerdict::of(run, runs.first()?, options.timeout));
    let verdicts: Vec<FaultVerdict<'_>> = runs.iter().filter_map(judge).collect();
    let worst = verdicts.iter().map(FaultVerdict::grade).max().unwrap_or(FaultGrade::Unknown);
    let is_kept = temporary.is_none() || worst != FaultGrade::Pass;
    if let Some(temporary) = temporary.filter(|_| is_kept) {
        let _ = temporary.keep();
    }
    let kept = is_kept.then_some(directory.as_path());
    let report = FaultReport { verdicts: &verdicts, kept, elapsed: started.elapsed() };
    match options.format {
        FaultFormat::Text => report.table(out)?,
        FaultFormat::Json => report.json(out)?,
        FaultFormat::Junit => report.junit(out)?,
    }
    match worst {
        FaultGrade::Pass => Ok(ExitStatus::Success),
        FaultGrade::Fail => Ok(ExitStatus::Failure),
        FaultGrade::Unknown => {
            out.flush().map_err(CliError::from).and(Err(CliError::ChildExited(INCOMPLETE)))
        }
    }
}

/// Creates the directory for the files of the runs. Without `--keep`, it is a temporary one.
fn directory(keep: Option<&Path>) -> CliResult<(PathBuf, Option<tempfile::TempDir>)> {
    let Some(path) = keep else {
        let temporary = tempfile::Builder::new().prefix("sim-faults-").tempdir();
        let temporary = temporary
            .map_err(|error| CliError::Create("a temporary directory".to_owned(), error))?;
        return Ok((temporary.path().to_owned(), Some(temporary)));
    };
    check_unused(path)?;
    fs::create_dir_all(path)
        .map_err(|error| CliError::Create(path.display().to_string(), error))?;
    Ok((path.to_owned(), None))
}
