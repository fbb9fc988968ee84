//! `sim test`.

mod revisions;
mod snapshot_files;
mod stable_form;
mod warnings;
