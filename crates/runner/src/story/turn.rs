//! A turn: one thing that has happened, in a form that outlives the run.

use sim_engine::network::NodeNo;
use sim_engine::world::{Fault, View, What, served};
use sim_node::config::Mode;
use sim_node::effect::{Exit, Notice};
use sim_store::time::{EventId, Time};

/// One thing that has happened.
#[derive(Debug, Clone)]
pub struct Turn {
    /// When.
    pub at: Time,
    /// The event during which it happened.
    pub event: EventId,
    /// The event that led to that one; [`EventId::OUTSIDE`] if nothing in the run did.
    pub cause: EventId,
    /// The sender of the message of the bus that the node was handling, if it was handling one.
    pub heard_from: Option<NodeNo>,
    /// The node has just started, and this is what it has found on its disk.
    pub is_found: bool,
    /// The turn that stands for the command at the terminal of which this came, if it came of one.
    pub typed: Option<usize>,
    /// What has happened.
    pub act: Act,
}

/// What has happened.
#[derive(Debug, Clone)]
pub enum Act {
    /// A command was typed at the terminal.
    Typed(String),
    /// A fault came or went.
    Fault(Fault),
    /// A process was started.
    Started(NodeNo, Mode),
    /// A process got a SIGSEGV: it answers nothing any more.
    Crashed(NodeNo),
    /// A process ended, by this doing of its own or from outside.
    Ended(NodeNo, Option<Exit>),
    /// A node refused this command, with this error.
    Refused(NodeNo, String, String),
    /// A node looks for others at addresses that they do not have any more.
    Astray {
        /// The node.
        node: NodeNo,
        /// The others.
        about: Vec<NodeNo>,
        /// The node that has that address now, if one has; it may be the node itself.
        there: Option<NodeNo>,
    },
    /// A node has decided something, or has come to believe it.
    Notice(NodeNo, Notice),
}

impl Turn {
    /// Whether it is more than a belief of what others are and have.
    #[must_use]
    pub fn matters(&self) -> bool {
        !matches!(self.act, Act::Notice(_, notice) if notice.is_belief())
    }
}

impl Act {
    /// What is kept of what the world tells.
    pub(crate) fn of(what: &What<'_>) -> Option<Act> {
        Some(match *what {
            What::Fault(fault) => Act::Fault(fault.clone()),
            What::Started { node, mode, .. } => Act::Started(node, mode),
            What::Crashed { node } => Act::Crashed(node),
            What::Ended { node, exit, .. } => Act::Ended(node, exit),
            What::Notice { notice: Notice::AllTold, .. } => return None,
            What::Notice { node, notice } => Act::Notice(node, notice),
            _ => return None,
        })
    }

    /// Whether a process ends, stops, begins or goes on.
    #[must_use]
    pub fn ends_or_begins(&self) -> bool {
        matches!(self, Act::Started(..) | Act::Crashed(_) | Act::Ended(..))
    }

    /// Whether a process ends.
    #[must_use]
    pub fn ends(&self) -> bool {
        self.ends_or_begins() && !matches!(self, Act::Started(..))
    }

    /// Whose doing it is, if it is a node's.
    #[must_use]
    pub fn node(&self) -> Option<NodeNo> {
        match *self {
            Act::Typed(_) | Act::Fault(_) => None,
            Act::Started(node, _)
            | Act::Crashed(node)
            | Act::Ended(node, _)
            | Act::Refused(node, ..)
            | Act::Astray { node, .. }
            | Act::Notice(node, _) => Some(node),
        }
    }

    /// Whether other slots may be served after it.
    pub(crate) fn may_change_service(&self) -> bool {
        self.what().is_some_and(|what| served::may_change(&what))
    }

    /// Lets a view take note of it.
    pub fn show_to(&self, view: &mut View) {
        if let Some(what) = self.what() {
            view.absorb(&what);
        }
    }

    /// What the world has told, as far as it is known.
    fn what(&self) -> Option<What<'_>> {
        let (pid, incarnation) = (0, 0);
        Some(match *self {
            Act::Typed(_) | Act::Refused(..) | Act::Astray { .. } => return None,
            Act::Fault(ref fault) => What::Fault(fault),
            Act::Started(node, mode) => What::Started { node, mode, pid, incarnation },
            Act::Crashed(node) => What::Crashed { node },
            Act::Ended(node, exit) => What::Ended { node, pid, exit },
            Act::Notice(node, notice) => What::Notice { node, notice },
        })
    }
}
