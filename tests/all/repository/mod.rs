//! Checks of the repository itself: the manual, the rule index, the layers and the vocabulary.

mod docs;
pub mod generated_docs;
mod layers;
mod rule_index;
mod vocabulary;
