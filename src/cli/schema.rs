//! `sim schema`: the format of scenario files, for editors.

use std::io;

use crate::cli::error::{CliError, ExitStatus};
use sim_scenario::schema::schema;

pub(super) fn run(out: &mut dyn io::Write) -> Result<ExitStatus, CliError> {
    writeln!(out, "{:#}", schema())?;
    Ok(ExitStatus::Fine)
}
