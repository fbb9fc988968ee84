//! Explains and measures runs.

pub mod lesson;
pub mod report;
pub mod server_log;
pub mod sweep;
pub mod trace;
pub mod traffic;
