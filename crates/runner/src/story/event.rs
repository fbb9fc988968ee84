//! Owned copies of a run's events, which remain available after the run ends.

use crate::story::{Observation, ScriptInput};
use sim_engine::network::NodeNo;
use sim_engine::world::{Fault, RecordPayload, View};
use sim_node::config::Mode;
use sim_node::effect::{Exit, Notice};
use sim_store::time::{EventId, Time};

/// A recorded event.
#[derive(Debug, Clone)]
pub struct StoryEvent {
    pub at: Time,
    /// The simulation event during which this happened.
    pub event: EventId,
    /// The simulation event that caused this event, or [`EventId::EXTERNAL`] for an external cause.
    pub cause: EventId,
    /// The sender of the bus message that the node was handling, if any.
    pub heard_from: Option<NodeNo>,
    /// True if the node has just started and is reporting state that it loaded from disk.
    pub is_found: bool,
    /// The index of the command event that caused this event, if any.
    pub typed: Option<usize>,
    pub act: Act,
}

/// The payload of a recorded event.
#[derive(Debug, Clone)]
pub enum Act {
    /// A command was entered at the terminal.
    Typed(Box<ScriptInput>),
    /// A fault was injected or reverted.
    Fault(Fault),
    /// A process was started.
    Started(NodeNo, Mode),
    /// A process received SIGSEGV and stopped responding.
    Crashed(NodeNo),
    /// A process exited. The reason is `None` if it was killed from outside.
    Ended(NodeNo, Option<Exit>),
    /// A node rejected a command. Contains the command and the error.
    Refused(NodeNo, String, String),
    /// A node has stale addresses for some peers.
    Astray {
        node: NodeNo,
        about: Vec<NodeNo>,
        /// The node that is now listening at the old address, if any. This may be `node` itself.
        there: Option<NodeNo>,
    },
    /// A node made a decision or updated its view.
    Notice(NodeNo, Notice),
    /// A real server logged an event, or exited abnormally.
    Observed(NodeNo, Observation),
}

impl StoryEvent {
    /// Returns false if the event only updates a node's view of the cluster.
    #[must_use]
    pub fn matters(&self) -> bool {
        !matches!(self.act, Act::Notice(_, notice) if notice.is_view_notice())
    }
}

impl Act {
    /// Converts an observer record into an event. Returns `None` for record types that a `Story`
    /// does not store.
    pub(crate) fn of(what: &RecordPayload<'_>) -> Option<Act> {
        Some(match *what {
            RecordPayload::Fault(fault) => Act::Fault(fault.clone()),
            RecordPayload::Started { node, mode, .. } => Act::Started(node, mode),
            RecordPayload::Crashed { node } => Act::Crashed(node),
            RecordPayload::Exited { node, exit, .. } => Act::Ended(node, exit),
            RecordPayload::Notice {
                notice: Notice::EndOfBatch | Notice::ClaimChanged | Notice::SlotsDiscarded { .. },
                ..
            } => return None,
            RecordPayload::Notice { node, notice } => Act::Notice(node, notice),
            _ => return None,
        })
    }

    /// Returns true for a process start, crash or exit.
    #[must_use]
    pub fn ends_or_begins(&self) -> bool {
        matches!(self, Act::Started(..) | Act::Crashed(_) | Act::Ended(..))
    }

    /// Returns true for a process crash or exit.
    #[must_use]
    pub fn ends(&self) -> bool {
        self.ends_or_begins() && !matches!(self, Act::Started(..))
    }

    /// Returns the node on which the event occurred, if any.
    #[must_use]
    pub fn node(&self) -> Option<NodeNo> {
        match *self {
            Act::Typed(_) | Act::Fault(_) => None,
            Act::Started(node, _)
            | Act::Crashed(node)
            | Act::Ended(node, _)
            | Act::Refused(node, ..)
            | Act::Astray { node, .. }
            | Act::Notice(node, _)
            | Act::Observed(node, _) => Some(node),
        }
    }

    /// Returns true if a redis-cli command can be the direct cause of the event.
    pub(super) fn may_result_from_command(&self) -> bool {
        matches!(
            self,
            Act::Notice(_, Notice::AdminCommandReceived(_) | Notice::DebugSleep(_))
                | Act::Crashed(_)
                | Act::Ended(_, Some(Exit::Shutdown))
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
        matches!(self, Act::Notice(_, Notice::ReportAdded { .. } | Notice::ReportRemoved { .. }))
    }

    /// Reconstructs the observer record. Process IDs and incarnations are not stored and come back
    /// as zero.
    #[must_use]
    pub fn payload(&self) -> Option<RecordPayload<'_>> {
        let pid = 0;
        let incarnation = 0;
        Some(match *self {
            Act::Typed(_) | Act::Refused(..) | Act::Astray { .. } | Act::Observed(..) => {
                return None;
            }
            Act::Fault(ref fault) => RecordPayload::Fault(fault),
            Act::Started(node, mode) => RecordPayload::Started { node, mode, pid, incarnation },
            Act::Crashed(node) => RecordPayload::Crashed { node },
            Act::Ended(node, exit) => RecordPayload::Exited { node, pid, exit },
            Act::Notice(node, notice) => RecordPayload::Notice { node, notice },
        })
    }
}
