//! Records the events of a run that triggers are evaluated on.

use crate::fuzz::trigger::Triggers;
use crate::fuzz::trigger::history::ClusterHistory;
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_engine::world::observe::{Fault, Observer, Record, RecordPayload, Wants};
use sim_node::config::Mode;
use sim_node::effect::Notice;
use sim_store::id::Ids;
use sim_store::time::Time;

/// The faults, process events and notices of a run, in order.
///
/// Recording only copies them, because most test cases pass and their log is never read.
#[derive(Debug, Clone, Default)]
pub struct EventLog {
    events: Vec<(Time, LoggedEvent)>,
}

#[derive(Debug, Clone)]
enum LoggedEvent {
    Started { node: NodeNo, mode: Mode, incarnation: u32 },
    Crashed(NodeNo),
    Ended(NodeNo),
    Fault(Fault),
    Notice(NodeNo, Notice),
}

impl EventLog {
    /// Appends a record. Records of other categories than [`View::FULL`] are ignored.
    pub fn push(&mut self, at: Time, what: &RecordPayload<'_>) {
        let event = match *what {
            RecordPayload::Started { node, mode, incarnation, .. } => {
                LoggedEvent::Started { node, mode, incarnation }
            }
            RecordPayload::Crashed { node } => LoggedEvent::Crashed(node),
            RecordPayload::Ended { node, .. } => LoggedEvent::Ended(node),
            RecordPayload::Fault(fault) => LoggedEvent::Fault(fault.clone()),
            RecordPayload::Notice { node, notice } => LoggedEvent::Notice(node, notice),
            _ => return,
        };
        self.events.push((at, event));
    }

    /// Returns the triggers that occurred in a cluster of `size` nodes, up to and including
    /// `until`. A trigger that is local to a shard counts only if one of `nodes` has belonged to
    /// that shard, or if `nodes` is empty.
    #[must_use]
    pub fn triggers(&self, size: usize, until: Option<Time>, nodes: &[NodeNo]) -> Triggers {
        let mut history = ClusterHistory::new(size);
        let events = self.events.iter().take_while(|(at, _)| until.is_none_or(|end| *at <= end));
        for (at, event) in events {
            history.replay(*at, &event.payload());
        }
        history.finish(until, nodes)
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

impl Observer for EventLog {
    fn wants(&self) -> Wants {
        View::FULL
    }

    fn record(&mut self, record: &Record<'_>, _: &Ids) {
        self.push(record.at, &record.what);
    }
}
