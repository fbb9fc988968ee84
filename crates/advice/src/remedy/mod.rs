//! Describes remedies, tries them in simulation and ranks them.
//!
//! An [`Action`] yields both the steps that are simulated and the commands that are printed, so the
//! advice is what was tested. [`build_script`] appends actions to a history, which is a script that leads
//! to a broken cluster.

mod action;
mod score;
mod shell;

pub use crate::remedy::shell::master_access;
pub(crate) use action::{Action, FailoverOption};
pub(crate) use action::{OPEN_SLOT_KEYS, is_replication_working};
pub(crate) use score::Score;
pub(crate) use shell::{AssumedValue, CommandFormatter, NodeAccess};

use sim_analysis::trial;
use sim_core::Span;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::{Plan, ScriptBuilder};
use sim_scenario::step::Step;

/// Appends `actions` to a history, and waits for the outcome. The history's own steps are over
/// within `pending`.
///
/// # Errors
/// Fails if the resulting script is invalid.
pub(crate) fn build_script(
    history: ScriptBuilder,
    actions: &[Action],
    pending: Span,
) -> Result<Plan, Box<Rejected>> {
    build_script_with_follow_up(history, actions, [], pending)
}

/// Like [`build_script`], but the history continues with `follow_up` after the actions.
///
/// # Errors
/// Fails if the resulting script is invalid.
pub(crate) fn build_script_with_follow_up(
    mut history: ScriptBuilder,
    actions: &[Action],
    follow_up: impl IntoIterator<Item = Step>,
    pending: Span,
) -> Result<Plan, Box<Rejected>> {
    trial::mark_remedy(&mut history);
    for action in actions {
        for step in action.steps(&history.plan) {
            history.push(step);
        }
    }
    for step in follow_up {
        history.push(step);
    }

    trial::finish(&mut history, pending);
    history.finish()
}
