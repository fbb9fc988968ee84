//! The history of a run on real servers.

use std::process::ExitStatus;
use std::sync::Arc;

use crate::virtual_time::NodeSnapshot;
use sim_core::{Args, Span, Time};
use sim_engine::{DataRecord, Fault, NodeNo};
use sim_node::Access;
use sim_runner::WorkloadOutcome;

/// Everything that was observed during a run, in time order. It includes the cluster's startup,
/// which precedes the script.
#[derive(Debug, Clone, Default)]
pub struct ServerTrace {
    pub events: Vec<(Time, ServerTraceEvent)>,
}

#[derive(Debug, Clone)]
pub enum ServerTraceEvent {
    /// The script reached the step with this index. The step may still wait for its `at` time.
    Step(usize),
    /// A fault was applied, by a step, a timer or a pattern. Every process begins with a
    /// [`Fault::Start`].
    Fault(Fault),
    /// A node's cluster state changed, or the node replied for the first time since it started.
    Snapshot(NodeNo, Arc<NodeSnapshot>),
    /// The same as the replies to CLUSTER INFO and CLUSTER NODES. A run on virtual time sees a dozen
    /// changes for each slot that moves, and a parsed table is ten times as large as its text.
    SnapshotText { node: NodeNo, info: Box<str>, nodes: Box<str> },
    /// A node wrote this line to its log.
    Log(NodeNo, String),
    /// A process ended by itself or through a signal that it handles. [`Fault::Kill`] and
    /// [`Fault::PowerOff`] end a process at once, and are not followed by this event.
    Exit(NodeNo, ExitStatus),
    /// A step or redis-cli sent a command to a node. The commands of workloads are not recorded.
    Command(NodeNo, Arc<Args>),
    /// A node has executed a CLUSTER command without an error. The reply may never arrive.
    Executed(NodeNo, Arc<Args>),
    /// A replica's link to its master came up, after a sync, or went down.
    MasterLink { node: NodeNo, up: bool },
    /// A process has loaded its data.
    Loaded(NodeNo),
    /// A node replies again after it was blocked for this long, for example in MIGRATE.
    Stalled(NodeNo, Span),
    /// A workload was stopped and audited.
    WorkloadAudited(Box<WorkloadOutcome>),
    /// A node's treatment of clients has changed. This is only observed on virtual time.
    ServiceChanged(NodeNo, ObservedService),
    /// The keys were read back after the run.
    KeysReadBack(Box<DataRecord>),
}

impl ServerTrace {
    /// Returns the record of data, which is unobserved unless the keys were read back.
    #[must_use]
    pub fn data_record(&self) -> DataRecord {
        let found = self.events.iter().rev().find_map(|(_, event)| match event {
            ServerTraceEvent::KeysReadBack(record) => Some(DataRecord::clone(record)),
            _ => None,
        });
        found.unwrap_or_default()
    }
}

/// Evidence on a server's treatment of clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ObservedService {
    /// The result of a GET and a SET, without the reason for a pause or for CLUSTERDOWN.
    Probed {
        access: Access,
        blocks_writes: bool,
    },
    /// The process has never owned or imported a slot, so there is nothing to test.
    Redirects,
    /// The test failed, so only the cluster state is known.
    Unknown,
    /// The server has ended a turn in the middle of an iteration of its event loop.
    Blocked,
    Unblocked,
}

impl ServerTraceEvent {
    /// Returns the node that an observation is about. Faults and steps have none.
    #[must_use]
    pub(crate) fn node(&self) -> Option<NodeNo> {
        match *self {
            ServerTraceEvent::Snapshot(node, _)
            | ServerTraceEvent::SnapshotText { node, .. }
            | ServerTraceEvent::Log(node, _)
            | ServerTraceEvent::Exit(node, _)
            | ServerTraceEvent::Command(node, _)
            | ServerTraceEvent::Executed(node, _)
            | ServerTraceEvent::MasterLink { node, .. }
            | ServerTraceEvent::ServiceChanged(node, _)
            | ServerTraceEvent::Loaded(node)
            | ServerTraceEvent::Stalled(node, _) => Some(node),
            ServerTraceEvent::Step(_)
            | ServerTraceEvent::Fault(_)
            | ServerTraceEvent::WorkloadAudited(_)
            | ServerTraceEvent::KeysReadBack(_) => None,
        }
    }
}
