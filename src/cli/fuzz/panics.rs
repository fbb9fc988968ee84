//! Names the test case in which a search has panicked.

use std::io::{self, Write as _};
use std::sync::OnceLock;

use sim_fuzz::report::ReplayCommand;
use sim_fuzz::trial::active_case::active_case;

static REPLAY: OnceLock<ReplayCommand> = OnceLock::new();

/// Sets the command that prints the test cases of this process's campaign.
pub(super) fn remember(replay: &ReplayCommand) {
    REPLAY.get_or_init(|| replay.clone());
}

/// Prints the test case on which the panicking thread was working, if there is one.
pub fn report_panicked_case() {
    let Some(seed) = active_case() else { return };
    let mut text =
        format!("error: sim has crashed while working on the test case with seed {}\n", seed.0);
    if let Some(replay) = REPLAY.get() {
        text += &format!("This is a bug in sim. To print the test case: {}\n", replay.show(seed));
    }
    // The process is about to exit, so a write error changes nothing.
    let _ = io::stderr().write_all(text.as_bytes());
}
