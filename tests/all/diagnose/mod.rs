//! `sim diagnose` on listings and on server logs.

mod listings;
pub mod logs;
mod server_log;
