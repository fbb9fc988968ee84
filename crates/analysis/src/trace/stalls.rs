//! Records the stalls and the intercepted messages of a run. They show whether a slow disk, `drop`
//! or `hold` had any effect.

use std::collections::BTreeMap;

use sim_core::Time;
use sim_engine::{MessageFilter, NodeNo, RecordPayload, ServiceUpdate};

/// A period in which a running process handled no input.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stall {
    pub(super) from: Time,
    /// The end of the stall, or `None` if the run ended first.
    pub(super) to: Option<Time>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct StallLog {
    pub(super) stalls: BTreeMap<NodeNo, Vec<Stall>>,
    /// The messages that were dropped or held, in chronological order.
    pub(super) interceptions: Vec<(Time, MessageFilter)>,
}

impl StallLog {
    pub(super) fn record(&mut self, at: Time, payload: &RecordPayload<'_>) {
        match *payload {
            RecordPayload::Service(node, ServiceUpdate::Blocked) => {
                let stalls = self.stalls.entry(node).or_default();
                if stalls.last().is_none_or(|stall| stall.to.is_some()) {
                    stalls.push(Stall { from: at, to: None });
                }
            }
            RecordPayload::Service(node, ServiceUpdate::Unblocked)
            | RecordPayload::Exited { node, .. } => {
                if let Some(stall) = self.stalls.get_mut(&node).and_then(|all| all.last_mut()) {
                    stall.to.get_or_insert(at);
                }
            }
            RecordPayload::Intercepted(filter, _) => self.interceptions.push((at, filter)),
            _ => {}
        }
    }
}
