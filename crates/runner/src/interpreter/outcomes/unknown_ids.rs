//! Recognises a command that failed because its node ID was copied from another cluster.

use crate::interpreter::ClusterView;
use crate::interpreter::outcomes::pending_meets::unknown_node_in;
use sim_scenario::plan::{Plan, PlannedStep};

/// Parts of the errors that are certain to be about a node ID, even if that is malformed.
const NODE_ID_ERRORS: [&str; 4] =
    ["Unknown node ", "I don't know about node ", "No such node ID ", "No such master ID "];

/// Returns a hint if `error` rejects an ID that the script spells out, and that no node has.
pub(super) fn hint(plan: &Plan, view: &dyn ClusterView, error: &str) -> Option<String> {
    let problem = match unknown_node_in(error) {
        Some(id) => {
            let is_declared = plan.nodes.iter().any(|node| node.id == Some(id));
            let is_in_use = plan.roster.members().any(|node| view.id(node) == Some(id));
            let text = id.to_string();
            let mut lines = plan.steps.iter().flat_map(PlannedStep::lines);
            if is_declared || is_in_use || !lines.any(|line| line.contains(&text)) {
                return None;
            }
            "no node has this ID"
        }
        None if NODE_ID_ERRORS.iter().any(|part| error.contains(part)) => "this is not a node ID",
        None => return None,
    };

    let example = plan.name(plan.roster.members().last()?);
    Some(format!(
        "{problem}; write `{{{example}.id}}` for the ID of {example}, or set `id` in a `[[node]]`"
    ))
}
