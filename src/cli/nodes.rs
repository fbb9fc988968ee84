//! Resolves the node names given in command-line options.

use std::collections::BTreeSet;

use crate::cli::error::{CliError, CliResult};
use sim_engine::network::NodeNo;
use sim_scenario::plan::Plan;
use sim_scenario::suggest;

/// Returns the named nodes, sorted and without duplicates.
pub(super) fn named(option: &str, names: &[String], plan: &Plan) -> CliResult<Vec<NodeNo>> {
    let find = |name: &String| {
        plan.roster.find(name).map_err(|_| {
            let known = plan.roster.names();
            let range =
                || Some(format!("the nodes are named {} to {}", known.first()?, known.last()?));
            let known_names = known.iter().map(String::as_str).collect::<Vec<_>>();
            let hint = suggest::hint(name, known_names).or_else(range);
            CliError::Usage(format!("`{option} {name}`: no such node"), hint.unwrap_or_default())
        })
    };
    let nodes: CliResult<BTreeSet<NodeNo>> = names.iter().map(find).collect();
    nodes.map(|nodes| nodes.into_iter().collect())
}
