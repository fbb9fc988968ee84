//! Determines the terminal width.

use std::env;
use std::io::{self, IsTerminal as _};

use terminal_size::{Width as Columns, terminal_size_of};

use sim_runner::report::Width;

/// Returns the line width for standard output. Pipes and files get a fixed width, so their contents
/// are the same on every machine. On a terminal, `COLUMNS` overrides the detected width.
#[expect(clippy::disallowed_methods, reason = "the line width does not affect a run")]
pub(super) fn width() -> Width {
    if !io::stdout().is_terminal() {
        return Width::default();
    }
    let from_env = env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    let detected = || terminal_size_of(io::stdout()).map(|(Columns(columns), _)| columns.into());
    from_env
        .or_else(detected)
        .filter(|columns| *columns > 0)
        .map_or(Width::default(), Width::of_terminal)
}
