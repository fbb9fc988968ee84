//! `sim schema`: prints the JSON Schema of scenario files, for editors.

use std::io;

use crate::cli::error::{CliResult, ExitStatus};
use sim_scenario::schema;

pub(super) fn run(out: &mut dyn io::Write) -> CliResult {
    writeln!(out, "{:#}", schema())?;
    Ok(ExitStatus::Success)
}
