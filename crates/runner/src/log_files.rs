//! Keeps the log files of a session's nodes, so that reading one needs no replay.

use crate::record::LogLine;
use sim_core::Ids;
use sim_core::text::Level;
use sim_engine::{NodeNo, Observer, RecordPayload, Subscription, WorldRecord};

/// The maximum total size of the kept logs. With `loglevel debug`, nodes log megabytes per minute.
pub(crate) const LOG_BYTES_MAX: usize = 8 << 20;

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

    pub(crate) fn is_over_limit(&self) -> bool {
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
