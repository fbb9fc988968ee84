//! This crate never opens a file or a socket.

mod compat;
pub mod lesson;
pub mod report;
pub mod runner;
pub mod server_log;
pub mod story;
pub mod sweep;
