//! `sim test`.

mod automatic_waits;
mod early_snapshots;
mod failed_operations;
mod failed_steps;
mod flawed_scripts;
mod revisions;
mod snapshot_files;
mod stable_form;
mod warnings;
