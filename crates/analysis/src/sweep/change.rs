//! Translates observer records into measurable changes.

use std::collections::BTreeSet;

use smallvec::{SmallVec, smallvec};

use crate::sweep::event::{MeasuredAction, MeasuredNodeChange};
use crate::trace::causes::is_repair;
use sim_core::{Args, NodeIx};
use sim_engine::{Fault, NodeNo, RecordPayload, Site, View};
use sim_node::Notice;
use sim_scenario::step::{Operation, StepKind};

/// A change that may start or stop a measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MeasurableChange {
    /// An external action, with its target node if it has one.
    Action(MeasuredAction, Option<NodeNo>),
    /// A state change on a node, with the peer that it concerns, if any.
    NodeChange(MeasuredNodeChange, NodeNo, Option<NodeIx>),
    /// Any other change. It can still complete an event that depends on all nodes.
    Other,
}

pub(super) type Changes = SmallVec<[MeasurableChange; 2]>;

/// The packet loss, in parts per thousand, that blocks a path like a cut.
pub(super) const TOTAL_LOSS: u16 = 1_000;

/// The paths that drop every packet.
#[derive(Debug, Default)]
pub(super) struct BlackholedPaths(BTreeSet<(Site, Site)>);

impl BlackholedPaths {
    /// Applies a record, and returns a change if it begins or ends a total loss of packets.
    pub(super) fn apply(&mut self, what: &RecordPayload<'_>) -> Option<MeasurableChange> {
        let RecordPayload::Fault(&Fault::Loss(from, to, loss)) = *what else { return None };
        if loss == TOTAL_LOSS {
            self.0.insert((from, to));
            return Some(MeasurableChange::Action(MeasuredAction::Partition, None));
        }
        let was_dead = self.0.remove(&(from, to));
        was_dead.then_some(MeasurableChange::Action(MeasuredAction::Heal, None))
    }
}

/// Returns the changes that a record represents. `before` is the state of the cluster before the
/// record.
pub(super) fn changes(before: &View, what: &RecordPayload<'_>) -> Changes {
    match *what {
        // After a clean shutdown there is no process left, so the power-off is not a crash.
        RecordPayload::Fault(&Fault::PowerOff(node)) if !before.node(node).is_running() => {
            Changes::new()
        }
        RecordPayload::Fault(fault) => fault_changes(fault),
        RecordPayload::Started { node, .. } => {
            smallvec![MeasurableChange::Action(MeasuredAction::Restart, Some(node))]
        }
        RecordPayload::Crashed { node } => {
            let node = Some(node);
            smallvec![
                MeasurableChange::Action(MeasuredAction::Segfault, node),
                MeasurableChange::Action(MeasuredAction::Crash, node)
            ]
        }
        RecordPayload::Exited { .. } => smallvec![MeasurableChange::Other],
        RecordPayload::Notice { node, notice } => notice_changes(before, node, notice),
        RecordPayload::Command { args, .. } if is_meet(args) => {
            smallvec![MeasurableChange::Action(MeasuredAction::Meet, None)]
        }
        _ => Changes::new(),
    }
}

/// Returns the `shutdown` and `fault` actions that a record represents.
pub(super) fn disruptions(
    what: &RecordPayload<'_>,
) -> SmallVec<[(MeasuredAction, Option<NodeNo>); 2]> {
    const FAULT: (MeasuredAction, Option<NodeNo>) = (MeasuredAction::Fault, None);

    match *what {
        RecordPayload::Fault(fault) if is_disruptive(fault) => smallvec![FAULT],
        // A crash point only takes effect when it is reached.
        RecordPayload::Crashed { .. } => smallvec![FAULT],
        RecordPayload::Command { node, args, .. } => {
            let words = args.iter().take(2).map(|word| String::from_utf8_lossy(word).into_owned());
            match StepKind::of_command(&Vec::from_iter(words)) {
                StepKind::Operation(Operation::Stop) => {
                    smallvec![(MeasuredAction::Shutdown, Some(node)), FAULT]
                }
                StepKind::Fault => smallvec![FAULT],
                _ => SmallVec::new(),
            }
        }
        _ => SmallVec::new(),
    }
}

/// Returns false for a repair, and for the preparation of a later fault.
pub(super) fn is_disruptive(fault: &Fault) -> bool {
    use Fault::{Arm, Disarm, Resume, Snapshot, Start};
    !is_repair(fault) && !matches!(fault, Start(_) | Resume(_) | Arm(..) | Disarm(_) | Snapshot(_))
}

/// Returns the measurable actions that a fault counts as. A kill also counts as a crash.
fn fault_changes(fault: &Fault) -> Changes {
    let action = |action, node| MeasurableChange::Action(action, Some(node));
    match *fault {
        Fault::Kill(node) => {
            smallvec![action(MeasuredAction::Kill, node), action(MeasuredAction::Crash, node)]
        }
        Fault::PowerOff(node) => smallvec![action(MeasuredAction::Crash, node)],
        Fault::Terminate(node) => smallvec![action(MeasuredAction::Stop, node)],
        Fault::Pause(node) => smallvec![action(MeasuredAction::Pause, node)],
        Fault::Resume(node) => smallvec![action(MeasuredAction::Resume, node)],
        Fault::Partition(_) | Fault::Cut(..) => {
            smallvec![MeasurableChange::Action(MeasuredAction::Partition, None)]
        }
        Fault::Heal | Fault::Mend(_) | Fault::Release(..) => {
            smallvec![MeasurableChange::Action(MeasuredAction::Heal, None)]
        }
        // These faults are either not measured, or are detected through a later record such as
        // `Crashed`.
        Fault::Start(_)
        | Fault::Crash(_)
        | Fault::Clock(..)
        | Fault::ClockJump(..)
        | Fault::Drift(..)
        | Fault::Delay(..)
        | Fault::Loss(..)
        | Fault::Trap(..)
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

/// Returns the measurable changes in a notice from `node`. `before` is the view that precedes it.
fn notice_changes(before: &View, node: NodeNo, notice: Notice) -> Changes {
    let change = |change, about| MeasurableChange::NodeChange(change, node, about);
    match notice {
        Notice::Pfail { peer, .. } => smallvec![change(MeasuredNodeChange::Pfail, Some(peer))],
        // If a peer is marked as FAIL without being flagged as PFAIL first, report both changes.
        Notice::Fail { peer, .. } if !before.node(node).suspects(peer) => {
            smallvec![
                change(MeasuredNodeChange::Pfail, Some(peer)),
                change(MeasuredNodeChange::Fail, Some(peer))
            ]
        }
        Notice::Fail { peer, .. } => smallvec![change(MeasuredNodeChange::Fail, Some(peer))],
        Notice::FailCleared(about) => smallvec![change(MeasuredNodeChange::Cleared, Some(about))],
        Notice::State { ok, .. } => {
            smallvec![change(
                if ok { MeasuredNodeChange::Ok } else { MeasuredNodeChange::Down },
                None
            )]
        }
        Notice::Election { .. } => smallvec![change(MeasuredNodeChange::Election, None)],
        Notice::Promoted { .. } => smallvec![change(MeasuredNodeChange::Promotion, None)],
        Notice::AdminCommandReceived(_) => {
            smallvec![MeasurableChange::Action(MeasuredAction::Command, None)]
        }
        Notice::OwnId(_) | Notice::NodeAdded(_) | Notice::Forgotten(_) => {
            smallvec![MeasurableChange::Other]
        }
        _ => Changes::new(),
    }
}

/// Returns true if `node` is currently in the state that `change` leads to. Nodes that are down
/// always pass. So does the victim, since it never flags itself.
pub(super) fn is_in_effect(
    view: &View,
    change: MeasuredNodeChange,
    node: NodeNo,
    victim: Option<NodeNo>,
) -> bool {
    let node_view = view.node(node);
    let is_about_itself = change.is_about_victim() && victim == Some(node);
    if !node_view.is_responsive() || is_about_itself {
        return true;
    }

    let victim_id = victim.and_then(|victim| view.node(victim).id());
    match change {
        MeasuredNodeChange::Pfail => {
            victim_id.is_some_and(|id| node_view.suspects(id) || node_view.marks_failed(id))
        }
        MeasuredNodeChange::Fail => victim_id.is_some_and(|id| node_view.marks_failed(id)),
        MeasuredNodeChange::Cleared => !victim_id.is_some_and(|id| node_view.marks_failed(id)),
        MeasuredNodeChange::Ok => node_view.state_ok(),
        MeasuredNodeChange::Down => !node_view.state_ok(),
        // Elections and promotions involve a single node, so they are never checked across all
        // nodes.
        MeasuredNodeChange::Election | MeasuredNodeChange::Promotion => false,
    }
}

/// Returns true if the node knows every running node and has no handshake in progress. Always true
/// for a node that is down.
pub(super) fn knows_all_nodes(view: &View, node: NodeNo) -> bool {
    !view.node(node).is_responsive() || view.knows_all(node)
}

fn is_meet(args: &Args) -> bool {
    let [name, subcommand, ..] = &args[..] else { return false };
    name.eq_ignore_ascii_case(b"cluster") && subcommand.eq_ignore_ascii_case(b"meet")
}
