//! Client connections and command processing.
//!
//! This module admits clients, decides whether each command is executed, redirected or blocked, and
//! produces the reply. `command` has one file per command family. Nothing here depends on how the
//! cluster agrees on slot ownership.

mod admission;
pub mod client;
pub mod command;
pub(crate) mod endpoint;
pub mod info;
mod notifications;
pub(crate) mod output;
pub mod pubsub;
pub mod redirect;
mod requests;
pub mod slot_traffic;
pub mod stats;
mod tracking;
pub mod traffic;
