//! The scenario format: steps, assertions, settings and their diagnostics.

mod addressing;
pub mod assertions;
pub mod auto_wait;
mod containers;
mod data;
mod data_flush;
mod data_migration;
mod directives;
mod docker;
mod errors;
mod faults;
mod interactive_cli;
mod interrupted_cli;
mod kubelet;
mod laws;
mod names;
mod passwords;
mod pasted;
mod phrasings;
mod reply_checks;
mod runbooks;
pub mod sequences;
mod sessions;
pub mod settling;
mod step_lines;
mod steps_only;
mod warnings;
