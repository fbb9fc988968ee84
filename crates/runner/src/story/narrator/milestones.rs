//! The labels of the key events on a time axis.

use crate::story::narrator::partitions::PathChange;
use crate::story::row::{RowContent, StartKind, StopCause};
use sim_engine::world::Fault;

pub const FIRST_SUSPICION: &str = "first PFAIL";
pub const MARKED_FAIL: &str = "marked FAIL";
pub const SLOTS_MOVE: &str = "slots move";
pub const WRITES_MISSING: &str = "writes missing";
pub const WRITES_LOST: &str = "writes lost";
pub const ALL_SERVED: &str = "all served";

/// Returns a short label if this is a key event.
#[must_use]
pub fn label(content: &RowContent) -> Option<&'static str> {
    Some(match content {
        RowContent::Typed(_) => "command",
        RowContent::Gone(how, _) => match how {
            StopCause::Killed => "kill",
            StopCause::Crashed | StopCause::Aborted => "crash",
            StopCause::PowerLost => "power failure",
            StopCause::ShutDown => "shutdown",
            StopCause::Failed => "exit",
            StopCause::Paused => "pause",
        },
        RowContent::Back(StartKind::Resumed, _) => "resume",
        RowContent::Back(..) => "start",
        RowContent::Disturbed(faults) => network_label(faults).unwrap_or("fault"),
        RowContent::Suspects { .. } => FIRST_SUSPICION,
        RowContent::Decides { .. } => MARKED_FAIL,
        RowContent::Asks(..) => "election",
        RowContent::Wins { .. } => "new master",
        RowContent::Moves { .. } => SLOTS_MOVE,
        RowContent::MovesAtOnce { begins: true, .. } => "keys move",
        RowContent::Migrates { .. } => "new replica",
        _ => return None,
    })
}

/// Returns the label of the first fault that cuts or restores network paths.
#[must_use]
pub fn network_label(faults: &[Fault]) -> Option<&'static str> {
    Some(match faults.iter().find_map(PathChange::of)? {
        PathChange::Cut => "cut",
        PathChange::Restored => "heal",
    })
}
