//! What a record amounts to in the words of measures.

use smallvec::{SmallVec, smallvec};

use crate::sweep::event::{Deed, NodeChange};
use sim_engine::network::NodeNo;
use sim_engine::world::observe::Fault;
use sim_engine::world::{View, What};
use sim_node::effect::Notice;
use sim_store::id::NodeIx;
use sim_store::resp::Args;

/// Something has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Measurable {
    /// Something was done to the cluster, and perhaps to one node.
    Deed(Deed, Option<NodeNo>),
    /// A node took a turn, with regard to another one if it is of that kind.
    Turn(NodeChange, NodeNo, Option<NodeIx>),
    /// Something that has no name, but may make true what is asked of all.
    Other,
}

/// What a record amounts to.
pub(super) type Changes = SmallVec<[Measurable; 2]>;

/// What a record amounts to, where this was the view of the cluster before.
pub(super) fn changes(before: &View, what: &What<'_>) -> Changes {
    match *what {
        // A machine that is shut down in order has no process any more when it loses its power.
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
        // What happens then is told by `Crashed`.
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
        // A node that hears of a failure before it suspects anything begins to do both.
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

/// Whether a node has taken this turn and nothing has undone it; one that does not answer does not
/// count, nor does the victim where others are asked about it.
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
        // These are of one node, and no measure asks whether all have taken them.
        NodeChange::Election | NodeChange::Promotion => false,
    }
}

/// Whether a node, if it answers, knows all others that do, and is in no handshake.
pub(super) fn knows_all(view: &View, node: NodeNo) -> bool {
    !view.node(node).answers() || view.knows_all(node)
}

fn is_meet(args: &Args) -> bool {
    let is = |at: usize, word: &str| {
        args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))
    };
    is(0, "cluster") && is(1, "meet")
}
