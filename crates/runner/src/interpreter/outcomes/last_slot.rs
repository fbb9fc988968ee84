//! Recognises the race in which redis-cli 6.2 moves the last slot of a master.

use crate::interpreter::ClusterView;
use sim_scenario::plan::Plan;

/// The reply of a replica to CLUSTER SETSLOT.
pub(crate) const SETSLOT_ON_REPLICA: &str = "Please use SETSLOT only with masters";

/// The advice that holds for every seed.
pub(crate) const LAST_SLOT_HINT: &str =
    "redis-cli 7.0 tolerates this, so set `version = \"redis-7.0\"` or later in `[cluster]`";

/// Returns a hint if a reshard has failed because its source has become a replica of its target.
pub(super) fn hint(plan: &Plan, view: &dyn ClusterView, output: &str) -> Option<String> {
    let (moves, _) = output.split_once(SETSLOT_ON_REPLICA)?;
    let last_move = moves.lines().rfind(|line| line.starts_with("Moving "))?;
    let (source, target) = last_move.split_once(" from ")?.1.split_once(" to ")?;

    let node_at = |text: &str| {
        let address =
            text.split(' ').next()?.trim_end_matches(':').replace("localhost", "127.0.0.1");
        plan.roster.members().find(|&node| view.address(node).to_string() == address)
    };
    let source = node_at(source)?;
    if view.myself(source)?.master != Some(view.id(node_at(target)?)?) {
        return None;
    }
    Some(format!(
        "the slot has moved, but it was the last one of {}, which became a replica before SETSLOT \
         reached it. The seed decides this race; {LAST_SLOT_HINT}",
        plan.name(source)
    ))
}
