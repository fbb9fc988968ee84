//! How wide the terminal is on which the answer appears.

use std::env;
use std::io::{self, IsTerminal as _};

use terminal_size::{Width as Columns, terminal_size_of};

use sim_runner::report::width::Width;

/// How wide lines are on standard output. A pipe or a file gets the same bytes on any machine; on a terminal,
/// `COLUMNS` counts more than what the terminal says.
#[expect(clippy::disallowed_methods, reason = "the width of lines reaches no run")]
pub(super) fn width() -> Width {
    if !io::stdout().is_terminal() {
        return Width::default();
    }
    let asked = env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    let said = || terminal_size_of(io::stdout()).map(|(Columns(columns), _)| columns.into());
    asked.or_else(said).filter(|columns| *columns > 0).map_or(Width::default(), Width::of_terminal)
}
