//! Gives the steps of a session the log files of its nodes.

use crate::log_files::LOG_BYTES_MAX;
use crate::session::{LiveSession, StepError};
use crate::simulator::shows_log_file;
use sim_engine::NodeNo;
use sim_scenario::step::Step;

impl LiveSession<'_> {
    /// Returns a node's log file. Returns `None` if the node has not logged anything, or if the logs
    /// have grown so large that only a [replay](LiveSession::replay_plan) can produce them.
    #[must_use]
    pub fn log_file(&self, node: NodeNo) -> Option<String> {
        self.log_files.borrow().text(node)
    }

    /// Refuses a step that prints a log file, if the session no longer keeps the logs.
    pub(super) fn check_log_is_kept(&self, step: &Step) -> Result<(), StepError> {
        if !shows_log_file(step) || !self.log_files.borrow().is_over_limit() {
            return Ok(());
        }
        Err(StepError::invalid(&format!(
            "the logs have exceeded the {} MB that a session keeps (`SIM LOG NODE` replays the \
             session to show one)",
            LOG_BYTES_MAX >> 20
        )))
    }
}
