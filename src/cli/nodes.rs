//! Resolves the node names given in command-line options.

use std::collections::BTreeSet;

use crate::cli::error::{CliError, CliResult};
use sim_engine::NodeNo;
use sim_scenario::plan::Plan;
use sim_scenario::suggest;

/// Returns the named nodes, sorted and without duplicates.
pub(super) fn named(option: &str, names: &[String], plan: &Plan) -> CliResult<Vec<NodeNo>> {
    let mut nodes = BTreeSet::new();
    for name in names {
        let Ok(node) = plan.roster.find(name) else {
            let hint = unknown_node_hint(name, plan).unwrap_or_default();
            return Err(CliError::Usage {
                message: format!("`{option} {name}`: no such node"),
                hint,
            });
        };
        nodes.insert(node);
    }
    Ok(nodes.into_iter().collect())
}

fn unknown_node_hint(name: &str, plan: &Plan) -> Option<String> {
    let known = plan.roster.names();
    if let Some(hint) = suggest::hint(name, known.iter().map(String::as_str).collect::<Vec<_>>()) {
        return Some(hint);
    }
    Some(format!("the nodes are named {} to {}", known.first()?, known.last()?))
}
