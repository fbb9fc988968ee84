//! Old names of renamed methods, kept for backward compatibility. They are not used in this
//! workspace.

use sim_store::renamed_methods;

use crate::challenge::PlayerTool;

impl PlayerTool {
    renamed_methods! { fn fits(self: &Self, step: &str, nodes: &[String]) -> bool = matches; }
}
