//! `sim check`: validates scenario files without running them.

use std::io;

use crate::cli::args::CheckArgs;
use crate::cli::error::{CliResult, ExitStatus};
use crate::cli::load::{load, name};
use sim_scenario::units::several;
use sim_scenario::visible::Visible;

pub(super) fn run(args: &CheckArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    let mut outcome = ExitStatus::Fine;
    for path in &args.files {
        match load(path, &[]) {
            Ok(plan) => {
                let name = name(path);
                let nodes = several(plan.nodes.len(), "node");
                let steps = several(plan.steps.len(), "step");
                let said = writeln!(out, "{}: ok, {nodes}, {steps}", Visible(&name));
                match said {
                    // Keep checking after a broken pipe, so that the exit code covers all files.
                    Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
                    said => said?,
                }
            }
            Err(error) => {
                error.report(err);
                outcome = ExitStatus::Invalid;
            }
        }
    }
    Ok(outcome)
}
