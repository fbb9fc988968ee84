//! Finds out what became of acknowledged writes.
//!
//! A write is identified by its position in the replication stream. It has survived if the final
//! owner of its slot descends from that position (`ancestry`). Workloads know what their commands
//! mean, and have their own audit.

mod ancestry;
mod copies;
mod layout;
mod loss_times;
mod read_back;
mod script;

pub(crate) use ancestry::{AppliedWrite, HistoryId, HistoryTree, WriteStatus};
pub use copies::WriteState;
pub use layout::ShardLayout;
pub(super) use loss_times::LossTimes;
pub use script::WriteHistory;
pub(super) use script::{LostScriptWrite, ScriptWrites, WriteLog};
