//! Collects the logs of all nodes.
//!
//! A line is retained only if a later step may still show it. While nothing can read any log, the
//! store unsubscribes, so that the nodes format no lines.

use std::cell::RefCell;
use std::rc::Rc;

use crate::log_files::LogFiles;
use crate::record::LogLine;
use sim_core::Ids;
use sim_core::text::Level;
use sim_engine::{NodeNo, Observer, RecordPayload, Subscription, WorldRecord};
use sim_scenario::NodeFile;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{Command, Step};

/// The retained log lines of all nodes.
#[derive(Debug, Clone, Default)]
pub(crate) struct LogStore {
    logs: Vec<RetainedLog>,
    /// Lines that have not been shown yet, if live logging is enabled.
    unshown: Option<Vec<LogLine>>,
    /// The index of the current step.
    step_index: usize,
    is_unsubscribed: bool,
    /// The log files of a session, whose steps are not known in advance.
    pub(crate) session_files: Option<Rc<RefCell<LogFiles>>>,
}

/// The retained part of one node's log.
#[derive(Debug, Clone, Default)]
struct RetainedLog {
    lines: Vec<LogLine>,
    /// The number of lines that `log` steps have already shown.
    shown_count: usize,
    /// One past the index of the last `log` step for this node.
    log_steps_end: usize,
    /// One past the index of the last step that shows the whole log file.
    file_steps_end: usize,
}

/// The log store, shared between the runner and the world's observer.
pub(crate) type SharedLogStore = Rc<RefCell<LogStore>>;

impl Observer for LogStore {
    fn subscription(&self) -> Subscription {
        // Request every level; each node already filters by its own `loglevel`.
        Subscription {
            log: (!self.is_unsubscribed).then_some(Level::Debug),
            ..Subscription::default()
        }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        let RecordPayload::Log { node, pid, wall, level, role, text } = record.payload else {
            return;
        };
        let line = || LogLine { node, pid, role, wall, level, text: text.to_owned() };
        if let Some(fresh) = &mut self.unshown {
            fresh.push(line());
        }
        let log = &mut self.logs[node.index()];
        if log.is_shown_from(self.step_index) {
            log.lines.push(line());
        }
    }
}

impl LogStore {
    /// Creates a store that retains the lines that `steps` will show. If `live` is true, every new
    /// line is also queued for live output.
    pub(crate) fn new(node_count: usize, steps: &[PlannedStep], live: bool) -> LogStore {
        let mut logs: Vec<RetainedLog> =
            std::iter::repeat_with(RetainedLog::default).take(node_count).collect();
        for (index, step) in steps.iter().enumerate() {
            let (shown_nodes, shows_whole_file) = match &step.step {
                Step::Log(nodes) => (nodes.as_slice(), false),
                Step::Command(Command::PipedLogs(nodes, _)) => (nodes.as_slice(), true),
                Step::Command(Command::Cat(document)) if document.file == NodeFile::Log => {
                    (std::slice::from_ref(&document.node), true)
                }
                _ => continue,
            };

            // A delayed step can be due during any later step.
            let index = if step.after.is_some() { steps.len() } else { index };
            if step.has_runtime_placeholders {
                // A variable is resolved only when the step runs, so it could refer to any node.
                for log in &mut logs {
                    log.keep_for_step(index, shows_whole_file);
                }
            } else {
                for node in shown_nodes {
                    logs[node.index()].keep_for_step(index, shows_whole_file);
                }
            }
        }

        LogStore { logs, unshown: live.then(Vec::new), ..LogStore::default() }
    }

    /// Retains every line, for a run whose steps are not known in advance.
    pub(crate) fn keep_all(&mut self) {
        for log in &mut self.logs {
            log.file_steps_end = usize::MAX;
        }
    }

    /// Sets the index of the current step, and frees the logs that no remaining step shows.
    pub(crate) fn set_current_step(&mut self, index: usize) {
        self.step_index = index;
        for log in self.logs.iter_mut().filter(|log| !log.is_shown_from(index)) {
            log.lines = Vec::new();
            log.shown_count = 0;
        }
    }

    /// Subscribes to the logs only if they may be shown. Returns true if the subscription has changed.
    pub(crate) fn update_subscription(&mut self) -> bool {
        let was_subscribed = !self.is_unsubscribed;
        let is_needed = self.unshown.is_some()
            || self.logs.iter().any(|log| log.is_shown_from(self.step_index));
        self.is_unsubscribed = !is_needed;
        is_needed != was_subscribed
    }

    /// Returns true if there are new lines for the live log.
    pub(crate) fn has_unshown(&self) -> bool {
        self.unshown.as_ref().is_some_and(|fresh| !fresh.is_empty())
    }

    /// Takes the lines queued for live output since the last call.
    pub(crate) fn take_unshown(&mut self) -> Vec<LogLine> {
        self.unshown.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Takes the lines that a node has logged since its log was last shown.
    pub(crate) fn take_new(&mut self, node: NodeNo) -> Vec<LogLine> {
        let log = &mut self.logs[node.index()];
        let new = log.lines[log.shown_count..].to_vec();
        log.mark_shown(self.step_index);
        new
    }

    /// Marks all lines so far as shown.
    pub(crate) fn mark_all_shown(&mut self) {
        for log in &mut self.logs {
            log.mark_shown(self.step_index);
        }
    }

    /// Returns a node's retained lines. This is the complete log if a step shows the whole file.
    pub(crate) fn lines_of(&self, node: NodeNo) -> impl Iterator<Item = &LogLine> {
        self.logs[node.index()].lines.iter()
    }
}

impl RetainedLog {
    /// Returns true if the step at `index` or a later one shows this log.
    fn is_shown_from(&self, index: usize) -> bool {
        index < self.log_steps_end.max(self.file_steps_end)
    }

    /// Retains the lines that the step at `index` will show.
    fn keep_for_step(&mut self, index: usize, shows_whole_file: bool) {
        if shows_whole_file {
            self.file_steps_end = index + 1;
        } else {
            self.log_steps_end = index + 1;
        }
    }

    /// Marks all lines as shown, and drops them unless a later step shows the whole file.
    fn mark_shown(&mut self, step_index: usize) {
        if step_index >= self.file_steps_end {
            self.lines.clear();
        }
        self.shown_count = self.lines.len();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::text::Role;
    use sim_core::{EventId, Time, Wall};

    #[test]
    fn subscribes_only_while_a_log_may_be_read() {
        let mut store = LogStore::new(2, &[], false);
        store.logs[1].keep_for_step(3, false);
        for (step, expected) in [(3, true), (4, false)] {
            store.set_current_step(step);
            store.update_subscription();
            assert_eq!(store.subscription().log.is_some(), expected, "step {step}");
        }
    }

    /// With `loglevel debug`, a cluster of five masters writes 22 MB in a minute.
    #[test]
    fn lines_that_no_step_shows_are_not_kept() {
        let mut store = LogStore::new(1, &[], false);
        let (node, wall, ids) = (NodeNo(0), Wall::default(), Ids::new());
        for text in ["first", "second", "third"] {
            let (pid, level, role) = (1, Level::Debug, Role::Master);
            let payload = RecordPayload::Log { node, pid, wall, level, role, text };
            let (event, cause) = (EventId::EXTERNAL, EventId::EXTERNAL);
            store.record(&WorldRecord { at: Time::ZERO, wall, event, cause, payload }, &ids);
        }
        assert!(store.logs[0].lines.is_empty());
    }
}
