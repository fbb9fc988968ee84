//! RDB and AOF persistence (§13.3, Appendix B).
//!
//! This module decides when keys are saved, what the append-only file contains, what a restarted
//! process loads and how long each step takes. It knows nothing about slots, elections or clients.

pub(crate) mod append_only;
pub(crate) mod child;
pub(crate) mod existing_data;
mod files;
mod flush;
pub(crate) mod loading;
mod slow_disk;
pub(crate) mod storage;
mod task_notices;
pub(crate) mod write_load;
