//! `sim check`: validates scenario files and prints their warnings.

mod trial;

use std::io;
use std::path::{Path, PathBuf};

use crate::cli::args::CheckArgs;
use crate::cli::check::trial::{EarlyStop, NODES_MAX, WORK_MAX};
use crate::cli::error::{CliResult, ExitStatus};
use crate::cli::input::note;
use crate::cli::load::{load, name};
use crate::cli::test::discover;
use sim_runner::warnings::ScenarioWarnings;
use sim_scenario::durations::human_readable;
use sim_scenario::escape::Escaped;
use sim_scenario::plan::Plan;
use sim_scenario::units::plural;

pub(super) fn run(args: &CheckArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    let mut status = ExitStatus::Success;
    for path in &args.paths {
        match scenario_files(path) {
            Ok(files) => {
                for file in files {
                    status = status.max(check_file(&file, args, out, err)?);
                }
            }
            Err(error) => {
                error.report(err);
                status = ExitStatus::Invalid;
            }
        }
    }
    Ok(status)
}

fn scenario_files(path: &Path) -> CliResult<Vec<PathBuf>> {
    let paths = vec![path.to_owned()];
    if path.is_dir() { Ok(discover::scenarios(&paths)?.files) } else { Ok(paths) }
}

fn check_file(
    path: &Path,
    args: &CheckArgs,
    out: &mut dyn io::Write,
    err: &mut dyn io::Write,
) -> CliResult {
    let plan = match load(path, &[]) {
        Ok(plan) => plan,
        Err(error) => {
            error.report(err);
            return Ok(ExitStatus::Invalid);
        }
    };

    let (early_stop, run_warnings) = trial::run(&plan, WORK_MAX);
    let mut warnings = ScenarioWarnings::for_model(&plan);
    warnings.add_run(plan.header.seed, run_warnings);
    let status = args.warnings.report(&plan, &warnings, err);
    if let Some(stop) = early_stop {
        note(&describe_stop(&plan, &stop));
    }

    if status == ExitStatus::Success {
        let nodes = plural(plan.nodes.len(), "node");
        let steps = plural(plan.steps.iter().filter(|step| !step.is_auto_wait()).count(), "step");
        writeln!(out, "{}: ok, {nodes}, {steps}", Escaped(&name(path)))?;
    }
    Ok(status)
}

fn describe_stop(plan: &Plan, stop: &EarlyStop) -> String {
    let name = &plan.source.file().name;
    match stop {
        EarlyStop::TooManyNodes => format!(
            "{name} has more than {NODES_MAX} nodes and was not simulated; `sim run` may show more warnings"
        ),
        EarlyStop::OverBudget(elapsed) => format!(
            "{name} was only simulated up to +{}; `sim run` may show more warnings",
            human_readable(*elapsed)
        ),
        EarlyStop::Failed(failure) => {
            let place = plan.source.location(failure.span.start);
            format!(
                "{}:{}: `sim run` stops here with an error: {}",
                place.name, place.line, failure.message
            )
        }
    }
}
