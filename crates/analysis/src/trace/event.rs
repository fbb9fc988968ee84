//! Owned copies of a run's events, which remain available after the run ends.

use crate::trace::{Observation, ScriptInput};
use sim_core::{EventId, Time};
use sim_engine::{Fault, NodeNo, RecordPayload, View};
use sim_node::config::Mode;
use sim_node::{DataTask, Exit, Notice, TaskStage};

/// A recorded event.
#[derive(Debug, Clone)]
pub struct TraceEvent {
    pub at: Time,
    /// The simulation event during which this happened.
    pub event: EventId,
    /// The sender of the bus message that the node was handling, if any.
    pub sender: Option<NodeNo>,
    /// True if the node has just started and is reporting state that it loaded from disk.
    pub is_loaded_state: bool,
    /// The index of the command event that caused this event, if any.
    pub command_event: Option<usize>,
    pub kind: EventKind,
}

/// The payload of a recorded event.
#[derive(Debug, Clone)]
pub enum EventKind {
    /// A command was entered at the terminal.
    Input(Box<ScriptInput>),
    /// A fault was injected or reverted.
    Fault(Fault),
    /// A process was started.
    Started(NodeNo, Mode),
    /// A process received SIGSEGV and stopped responding.
    Crashed(NodeNo),
    /// A process exited. The reason is `None` if it was killed from outside.
    Exited(NodeNo, Option<Exit>),
    /// A node rejected a command. Contains the command and the error.
    CommandRejected(NodeNo, String, String),
    /// A node has stale addresses for some peers.
    StaleAddresses {
        node: NodeNo,
        peers: Vec<NodeNo>,
        /// The node that is now listening at the old address, if any. This may be `node` itself.
        occupant: Option<NodeNo>,
    },
    /// A node made a decision or updated its view.
    Notice(NodeNo, Notice),
    /// A real server logged an event, or exited abnormally.
    Observed(NodeNo, Observation),
}

impl TraceEvent {
    /// Returns false if the event only updates a node's view of the cluster.
    #[must_use]
    pub fn is_significant(&self) -> bool {
        !matches!(self.kind, EventKind::Notice(_, notice) if notice.is_view_notice())
    }
}

impl EventKind {
    /// Converts an observer record into an event. Returns `None` for record types that a `Trace`
    /// does not store.
    pub(crate) fn of(what: &RecordPayload<'_>) -> Option<EventKind> {
        Some(match *what {
            RecordPayload::Fault(fault) => EventKind::Fault(fault.clone()),
            RecordPayload::Started { node, mode, .. } => EventKind::Started(node, mode),
            RecordPayload::Crashed { node } => EventKind::Crashed(node),
            RecordPayload::Exited { node, exit, .. } => EventKind::Exited(node, exit),
            RecordPayload::Notice {
                notice: Notice::EndOfBatch | Notice::ClaimChanged | Notice::SlotsDiscarded { .. },
                ..
            } => return None,
            RecordPayload::Notice { node, notice } => EventKind::Notice(node, notice),
            _ => return None,
        })
    }

    /// Returns true for a process start, crash or exit.
    #[must_use]
    pub fn is_start_or_exit(&self) -> bool {
        matches!(self, EventKind::Started(..) | EventKind::Crashed(_) | EventKind::Exited(..))
    }

    /// Returns true for a process crash or exit.
    #[must_use]
    pub fn is_crash_or_exit(&self) -> bool {
        self.is_start_or_exit() && !matches!(self, EventKind::Started(..))
    }

    /// Returns the node on which the event occurred, if any.
    #[must_use]
    pub fn node(&self) -> Option<NodeNo> {
        match *self {
            EventKind::Input(_) | EventKind::Fault(_) => None,
            EventKind::Started(node, _)
            | EventKind::Crashed(node)
            | EventKind::Exited(node, _)
            | EventKind::CommandRejected(node, ..)
            | EventKind::StaleAddresses { node, .. }
            | EventKind::Notice(node, _)
            | EventKind::Observed(node, _) => Some(node),
        }
    }

    /// Returns true if a redis-cli command can be the direct cause of the event.
    pub(super) fn may_result_from_command(&self) -> bool {
        matches!(
            self,
            EventKind::Notice(_, Notice::AdminCommandReceived(_) | Notice::DebugSleep(_))
                | EventKind::Crashed(_)
                | EventKind::Exited(_, Some(Exit::Shutdown))
        ) || self.is_blocking_task_start()
    }

    /// Returns true for a stage of a long save, load or resync, or an exceeded output buffer limit.
    #[must_use]
    pub fn is_about_task(&self) -> bool {
        matches!(self, EventKind::Notice(_, Notice::Task(..) | Notice::OutputLimitExceeded { .. }))
    }

    /// Returns true if a node starts a long save or flush in the foreground.
    pub(super) fn is_blocking_task_start(&self) -> bool {
        matches!(
            self,
            EventKind::Notice(
                _,
                Notice::Task(
                    DataTask::Save | DataTask::FinalSave | DataTask::Flush,
                    TaskStage::Started
                )
            )
        )
    }

    /// Applies the event to a view.
    pub fn apply_to(&self, view: &mut View) {
        if let Some(what) = self.payload() {
            view.apply(&what);
        }
    }

    /// Like `apply_to`, for a view whose failure reports are never read.
    pub(super) fn apply_except_reports(&self, view: &mut View) {
        if !self.is_about_report() {
            self.apply_to(view);
        }
    }

    pub(super) fn is_about_report(&self) -> bool {
        matches!(
            self,
            EventKind::Notice(_, Notice::ReportAdded { .. } | Notice::ReportRemoved { .. })
        )
    }

    /// Reconstructs the observer record. Process IDs and incarnations are not stored and come back
    /// as zero.
    #[must_use]
    pub fn payload(&self) -> Option<RecordPayload<'_>> {
        let pid = 0;
        let incarnation = 0;
        Some(match *self {
            EventKind::Input(_)
            | EventKind::CommandRejected(..)
            | EventKind::StaleAddresses { .. }
            | EventKind::Observed(..) => {
                return None;
            }
            EventKind::Fault(ref fault) => RecordPayload::Fault(fault),
            EventKind::Started(node, mode) => {
                RecordPayload::Started { node, mode, pid, incarnation }
            }
            EventKind::Crashed(node) => RecordPayload::Crashed { node },
            EventKind::Exited(node, exit) => {
                RecordPayload::Exited { node, pid, exit, reason: None }
            }
            EventKind::Notice(node, notice) => RecordPayload::Notice { node, notice },
        })
    }
}
