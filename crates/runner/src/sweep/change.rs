//! Translates observer records into the changes that measures react to.

use smallvec::{SmallVec, smallvec};

use crate::sweep::event::{Deed, NodeChange};
use sim_engine::network::NodeNo;
use sim_engine::world::observe::Fault;
use sim_engine::world::{View, What};
use sim_node::effect::Notice;
use sim_store::id::NodeIx;
use sim_store::resp::Args;

/// A change that may start or stop a measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Measurable {
    /// An external action, with its target node if it has one.
    Deed(Deed, Option<NodeNo>),
    /// A state change on a node, with the peer that it concerns, if any.
    Turn(NodeChange, NodeNo, Option<NodeIx>),
    /// An unnamed change that may still complete a condition over all nodes.
    Other,
}

pub(super) type Changes = SmallVec<[Measurable; 2]>;

/// Returns the changes that a record represents, given the view before it.
pub(super) fn changes(before: &View, what: &What<'_>) -> Changes {
    match *what {
        // After a clean shutdown there is no process left, so the power-off is not a crash.
        What::Fault(&Fault::PowerOff(node)) if !before.node(node).runs() => Changes::new(),
        What::Fault(fault) => of_fault(fault),
        What::Started { node, .. } => smallvec![Measurable::Deed(Deed::Restart, Some(node))],
        What::Crashed { node } => {
            let node = Some(node);
            smallvec![Measurable::Deed(Deed::Segfault, node), Measurable::Deed(Deed::Crash, node)]
        }
        What::Ended { .. } => smallvec![Measurable::Other],
        What::Notice { node, notice } => of_notice(before, node, notice),
        What::Command { args, .. } if is_meet(args) => {
            smallvec![Measurable::Deed(Deed::Meet, None)]
        }
        _ => Changes::new(),
    }
}

fn of_fault(fault: &Fault) -> Changes {
    let deed = |deed, node| Measurable::Deed(deed, Some(node));
    match *fault {
        Fault::Kill(node) => smallvec![deed(Deed::Kill, node), deed(Deed::Crash, node)],
        Fault::PowerOff(node) => smallvec![deed(Deed::Crash, node)],
        Fault::Terminate(node) => smallvec![deed(Deed::Stop, node)],
        Fault::Pause(node) => smallvec![deed(Deed::Pause, node)],
        Fault::Resume(node) => smallvec![deed(Deed::Resume, node)],
        Fault::Partition(_) | Fault::Cut(..) => smallvec![Measurable::Deed(Deed::Partition, None)],
        Fault::Heal => smallvec![Measurable::Deed(Deed::Heal, None)],
        // These faults are either not measured or are seen through a later record, such as
        // `Crashed`.
        Fault::Start(_)
        | Fault::Crash(_)
        | Fault::Clock(..)
        | Fault::ClockJump(..)
        | Fault::Drift(..)
        | Fault::Mend(..)
        | Fault::Delay(..)
        | Fault::Loss(..)
        | Fault::Trap(..)
        | Fault::Release(..)
        | Fault::Arm(..)
        | Fault::Disarm(_)
        | Fault::SlowDisk(..)
        | Fault::LoseConfig(_)
        | Fault::TearConfig(_)
        | Fault::Snapshot(_)
        | Fault::Restore(_)
        | Fault::LoseDisk(_)
        | Fault::Move(..) => Changes::new(),
    }
}

fn of_notice(before: &View, node: NodeNo, notice: Notice) -> Changes {
    let turn = |turn, about| Measurable::Turn(turn, node, about);
    match notice {
        Notice::Pfail { about, .. } => smallvec![turn(NodeChange::Pfail, Some(about))],
        // A FAIL without an earlier PFAIL counts as both.
        Notice::Fail { about, .. } if !before.node(node).suspects(about) => {
            smallvec![turn(NodeChange::Pfail, Some(about)), turn(NodeChange::Fail, Some(about))]
        }
        Notice::Fail { about, .. } => smallvec![turn(NodeChange::Fail, Some(about))],
        Notice::FailCleared(about) => smallvec![turn(NodeChange::Cleared, Some(about))],
        Notice::State { ok, .. } => {
            smallvec![turn(if ok { NodeChange::Ok } else { NodeChange::Down }, None)]
        }
        Notice::Election { .. } => smallvec![turn(NodeChange::Election, None)],
        Notice::Promoted { .. } => smallvec![turn(NodeChange::Promotion, None)],
        Notice::Ordered(_) => smallvec![Measurable::Deed(Deed::Command, None)],
        Notice::Myself(_) | Notice::Known(_) | Notice::Forgotten(_) => smallvec![Measurable::Other],
        _ => Changes::new(),
    }
}

/// Returns true if the change is currently in effect on a node. Nodes that are down are exempt, and
/// so is the victim for changes that concern it.
pub(super) fn stands(view: &View, turn: NodeChange, node: NodeNo, victim: Option<NodeNo>) -> bool {
    let its = view.node(node);
    if !its.answers() || turn.is_about_victim() && victim == Some(node) {
        return true;
    }
    let about = victim.and_then(|victim| view.node(victim).name());
    match turn {
        NodeChange::Pfail => {
            about.is_some_and(|about| its.suspects(about) || its.holds_failed(about))
        }
        NodeChange::Fail => about.is_some_and(|about| its.holds_failed(about)),
        NodeChange::Cleared => !about.is_some_and(|about| its.holds_failed(about)),
        NodeChange::Ok => its.state_ok(),
        NodeChange::Down => !its.state_ok(),
        // These happen on a single node, so no measure can require them of all nodes.
        NodeChange::Election | NodeChange::Promotion => false,
    }
}

/// Returns true if a node is down, or knows every running node and has no handshake in progress.
pub(super) fn knows_all(view: &View, node: NodeNo) -> bool {
    !view.node(node).answers() || view.knows_all(node)
}

fn is_meet(args: &Args) -> bool {
    let is = |at: usize, word: &str| {
        args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))
    };
    is(0, "cluster") && is(1, "meet")
}
