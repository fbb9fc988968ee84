//! The released names of methods that have been renamed. Nothing in the workspace calls them.

use sim_store::renamed_methods;

use crate::challenge::PlayerTool;

impl PlayerTool {
    renamed_methods! { fn fits(self: &Self, step: &str, nodes: &[String]) -> bool = matches; }
}
