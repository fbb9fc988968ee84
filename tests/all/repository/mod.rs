//! Checks of the repository itself: the manual, the rule index and the layers.

mod docs;
pub mod generated_docs;
mod layers;
mod rule_index;
