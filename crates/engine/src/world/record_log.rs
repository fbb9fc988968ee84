//! Stores the records of a run for a later replay.

use std::sync::Arc;

use crate::network::NodeNo;
use crate::world::{Fault, RecordPayload};
use sim_core::Time;
use sim_node::Notice;
use sim_node::config::Mode;

/// The number of records per chunk.
const CHUNK_LEN: usize = 256;

/// The faults, process events and notices of a run, in order. Process IDs and exit statuses are
/// not kept.
#[derive(Debug, Clone, Default)]
pub struct RecordLog {
    /// Records are large, so the log grows by chunks instead of moving them. The forks of a run
    /// share the chunks that are full.
    full_chunks: Vec<Arc<Chunk>>,
    last_chunk: Chunk,
}

type Chunk = Vec<(Time, LoggedEvent)>;

#[derive(Debug, Clone)]
enum LoggedEvent {
    Started { node: NodeNo, mode: Mode, incarnation: u32 },
    Crashed(NodeNo),
    Exited(NodeNo),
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
            RecordPayload::Exited { node, .. } => LoggedEvent::Exited(node),
            RecordPayload::Fault(fault) => LoggedEvent::Fault(fault.clone()),
            RecordPayload::Notice { node, notice } => LoggedEvent::Notice(node, notice),
            _ => return,
        };

        if self.last_chunk.len() == CHUNK_LEN {
            let full = std::mem::replace(&mut self.last_chunk, Vec::with_capacity(CHUNK_LEN));
            self.full_chunks.push(Arc::new(full));
        }
        self.last_chunk.push((at, event));
    }

    /// Visits the records up to and including `until`.
    pub fn replay(&self, until: Option<Time>, visit: &mut dyn FnMut(Time, &RecordPayload<'_>)) {
        let earlier = self.full_chunks.iter().flat_map(|chunk| chunk.iter());
        for (at, event) in earlier.chain(&self.last_chunk) {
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
            LoggedEvent::Exited(node) => {
                RecordPayload::Exited { node, pid: 0, exit: None, reason: None }
            }
            LoggedEvent::Fault(ref fault) => RecordPayload::Fault(fault),
            LoggedEvent::Notice(node, notice) => RecordPayload::Notice { node, notice },
        }
    }
}
