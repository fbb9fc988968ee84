//! Finds out what became of acknowledged writes.
//!
//! A write is identified by its position in the replication stream. It has survived if the final
//! owner of its slot descends from that position (`ancestry`). Workloads know what their commands
//! mean, and have their own audit.

mod ancestry;
mod layout;
mod read_back;
mod script;

pub(crate) use ancestry::{AppliedWrite, HistoryTree, WriteStatus};
pub use layout::ShardLayout;
pub(super) use script::{LostScriptWrite, ScriptWrites, WriteLog};
