//! Parses the logs of Redis and Valkey servers.
//!
//! [`sim_runner::log_line`] separates a message from its header. One table of messages then gives two
//! readings:
//!
//! - A [`fact::LogFact`] is evidence for an incident in a user's log. It omits the figures that
//!   vary, so repeated lines compare equal and a truncated line usually still counts.
//! - An [`event::LogEvent`] has the figures that a simulated node would have reported.

mod event;
pub mod fact;
mod messages;

pub use crate::server_log::event::LogEvent;
