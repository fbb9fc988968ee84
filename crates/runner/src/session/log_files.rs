//! Keeps the log files of a session's nodes, so that reading one needs no replay.

use crate::record::LogLine;
use crate::session::{LiveSession, StepError};
use crate::simulator::shows_log_file;
use sim_core::id::Ids;
use sim_core::text::log::Level;
use sim_engine::network::NodeNo;
use sim_engine::world::{Observer, RecordPayload, Subscription, WorldRecord};
use sim_scenario::step::Step;

/// The maximum total size of the kept logs. With `loglevel debug`, nodes log megabytes per minute.
const LOG_BYTES_MAX: usize = 8 << 20;

/// The text of each node's log. All of it is dropped once it exceeds [`LOG_BYTES_MAX`].
#[derive(Debug, Default)]
pub(crate) struct LogFiles {
    texts: Vec<String>,
    bytes: usize,
}

impl LogFiles {
    /// Returns a node's log, unless it is empty or has been dropped.
    pub(crate) fn text(&self, node: NodeNo) -> Option<String> {
        self.texts.get(node.index()).filter(|text| !text.is_empty()).cloned()
    }

    fn is_over_limit(&self) -> bool {
        self.bytes > LOG_BYTES_MAX
    }
}

impl Observer for LogFiles {
    fn subscription(&self) -> Subscription {
        // Request every level; each node already filters by its own `loglevel`.
        Subscription { log: Some(Level::Debug), ..Subscription::default() }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let RecordPayload::Log { node, pid, wall, level, role, text } = record.payload else {
            return;
        };
        if self.is_over_limit() {
            return self.texts.clear();
        }
        let line = format!("{}\n", LogLine { node, pid, role, wall, level, text: text.to_owned() });
        self.bytes += line.len();
        self.texts.resize(self.texts.len().max(node.index() + 1), String::new());
        self.texts[node.index()].push_str(&line);
    }
}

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
