//! The limits on the scenarios that the playground runs.

use crate::page::NODES_MAX;
use sim_node::DEFAULT_MEMORY_BUDGET;
use sim_scenario::plan::Plan;

const TEXT_MAX: usize = 1 << 20;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PlaygroundLimit {
    #[error("the scenario is too long for the playground (the limit is {} MB)", TEXT_MAX >> 20)]
    Text,
    #[error("too many nodes for the playground: {0} (the limit is {NODES_MAX})")]
    Nodes(usize),
    #[error("the playground allows a `memory-budget` of at most {}mb", DEFAULT_MEMORY_BUDGET >> 20)]
    Memory,
}

pub(crate) fn check_text(text: &str) -> Result<(), PlaygroundLimit> {
    if text.len() > TEXT_MAX {
        return Err(PlaygroundLimit::Text);
    }
    Ok(())
}

pub(crate) fn check_plan(plan: &Plan) -> Result<(), PlaygroundLimit> {
    if plan.nodes.len() > NODES_MAX {
        return Err(PlaygroundLimit::Nodes(plan.nodes.len()));
    }
    if plan.header.memory_budget > DEFAULT_MEMORY_BUDGET {
        return Err(PlaygroundLimit::Memory);
    }
    Ok(())
}
