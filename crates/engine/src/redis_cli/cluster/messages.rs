//! Prints messages at different log levels, in colour if the terminal supports it (cli §2.8).

use std::fmt;

use super::{ClusterManager, EarlyExit, Host};

// ANSI colour codes for each level.
const INFO: &str = "29;1m";
const WARNING: &str = "33;1m";
const ERROR: &str = "31;1m";
const SUCCESS: &str = "32;1m";

impl<H: Host> ClusterManager<'_, H> {
    pub(super) fn info(&mut self, text: impl fmt::Display) {
        self.log(INFO, text);
    }

    pub(super) fn warn(&mut self, text: impl fmt::Display) {
        self.log(WARNING, text);
    }

    pub(super) fn error(&mut self, text: impl fmt::Display) {
        self.log(ERROR, text);
    }

    pub(super) fn success(&mut self, text: impl fmt::Display) {
        self.log(SUCCESS, text);
    }

    /// Prints an error and returns `EarlyExit::Failed`.
    pub(super) fn fail(&mut self, text: impl fmt::Display) -> EarlyExit {
        self.error(text);
        EarlyExit::Failed
    }

    /// Prints an error to stderr and returns `EarlyExit::Failed`.
    pub(super) fn fail_on_stderr(&mut self, text: impl AsRef<[u8]>) -> EarlyExit {
        self.eprint(text);
        EarlyExit::Failed
    }

    /// Prints a problem found by the cluster check and increments the error count (cli §4).
    pub(super) fn count_error(&mut self, text: impl fmt::Display) {
        self.errors += 1;
        self.error(format_args!("{text}\n"));
    }

    fn log(&mut self, colour: &str, text: impl fmt::Display) {
        if self.colours {
            self.print(format!("\x1b[{colour}{text}\x1b[0m"));
        } else {
            self.print(text.to_string());
        }
    }
}
