//! The labels of the key events on a time axis.

use crate::trace::formatter::partitions::PathChange;
use crate::trace::row::{RowContent, StartKind, StopCause};
use sim_engine::Fault;

pub const FIRST_SUSPICION: &str = "first PFAIL";
pub const MARKED_FAIL: &str = "marked FAIL";
pub const SLOTS_MOVE: &str = "slots move";
pub const SLOTS_ASSIGNED: &str = "slots assigned";
pub const WRITES_MISSING: &str = "writes missing";
pub const WRITES_LOST: &str = "writes lost";
pub const ALL_SERVED: &str = "all served";
/// The end of an outage for the clients that move to the majority side, but not for all others.
pub const SERVICE_RETURNS: &str = "service returns";

/// Returns a short label if this is a key event.
#[must_use]
pub fn label(content: &RowContent) -> Option<&'static str> {
    Some(match content {
        RowContent::Input(_) => "command",
        RowContent::ProcessDown(how, _) => match how {
            StopCause::Killed => "kill",
            StopCause::Crashed | StopCause::Aborted => "crash",
            StopCause::PowerLost => "power failure",
            StopCause::ShutDown => "shutdown",
            StopCause::Failed => "exit",
            StopCause::Paused => "pause",
        },
        RowContent::ProcessUp(StartKind::Resumed, _) => "resume",
        RowContent::ProcessUp(..) => "start",
        RowContent::Fault(faults) => network_label(faults).unwrap_or("fault"),
        RowContent::PfailSet { .. } => FIRST_SUSPICION,
        RowContent::QuorumReached { .. } => MARKED_FAIL,
        RowContent::VotesRequested(..) => "election",
        RowContent::Promoted { .. } => "new master",
        RowContent::SlotsMoved { from: None, .. } => SLOTS_ASSIGNED,
        RowContent::SlotsMoved { .. } => SLOTS_MOVE,
        RowContent::AtomicMigration { is_start: true, .. } => "keys move",
        RowContent::TaskStarted(period) => period.phase_name(),
        RowContent::ReplicaMigrated { .. } => "new replica",
        _ => return None,
    })
}

/// Returns the label of the first fault that cuts or restores network paths.
fn network_label(faults: &[Fault]) -> Option<&'static str> {
    Some(match faults.iter().find_map(PathChange::of)? {
        PathChange::Cut => "cut",
        PathChange::Restored => "heal",
    })
}
