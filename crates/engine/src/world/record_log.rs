//! Stores the records of a run for a later replay.

use crate::network::NodeNo;
use crate::world::{Fault, RecordPayload};
use sim_node::config::Mode;
use sim_node::effect::Notice;
use sim_store::time::Time;

/// The number of records per chunk.
const CHUNK_LEN: usize = 256;

/// The faults, process events and notices of a run, in order. Process IDs and exit statuses are
/// not kept.
#[derive(Debug, Clone, Default)]
pub struct RecordLog {
    /// Records are large, so the log grows by chunks instead of moving them.
    chunks: Vec<Vec<(Time, LoggedEvent)>>,
}

#[derive(Debug, Clone)]
enum LoggedEvent {
    Started { node: NodeNo, mode: Mode, incarnation: u32 },
    Crashed(NodeNo),
    Ended(NodeNo),
    Fault(Fault),
    Notice(NodeNo, Notice),
}

impl RecordLog {
    /// Appends a record if it is of a kind that the log keeps.
    pub fn push(&mut self, at: Time, payload: &RecordPayload<'_>) {
        let event = match *payload {
            RecordPayload::Started { node, mode, incarnation, .. } => {
                LoggedEvent::Started { node, mode, incarnation }
            }
            RecordPayload::Crashed { node } => LoggedEvent::Crashed(node),
            RecordPayload::Ended { node, .. } => LoggedEvent::Ended(node),
            RecordPayload::Fault(fault) => LoggedEvent::Fault(fault.clone()),
            RecordPayload::Notice { node, notice } => LoggedEvent::Notice(node, notice),
            _ => return,
        };

        if self.chunks.last().is_none_or(|chunk| chunk.len() == CHUNK_LEN) {
            self.chunks.push(Vec::with_capacity(CHUNK_LEN));
        }
        self.chunks.last_mut().expect("a chunk was added if there was none").push((at, event));
    }

    /// Visits the records up to and including `until`.
    pub fn replay(&self, until: Option<Time>, visit: &mut dyn FnMut(Time, &RecordPayload<'_>)) {
        for (at, event) in self.chunks.iter().flatten() {
            if until.is_some_and(|end| *at > end) {
                break;
            }
            visit(*at, &event.payload());
        }
    }
}

impl LoggedEvent {
    fn payload(&self) -> RecordPayload<'_> {
        match *self {
            LoggedEvent::Started { node, mode, incarnation } => {
                RecordPayload::Started { node, mode, pid: 0, incarnation }
            }
            LoggedEvent::Crashed(node) => RecordPayload::Crashed { node },
            LoggedEvent::Ended(node) => RecordPayload::Ended { node, pid: 0, exit: None },
            LoggedEvent::Fault(ref fault) => RecordPayload::Fault(fault),
            LoggedEvent::Notice(node, notice) => RecordPayload::Notice { node, notice },
        }
    }
}
