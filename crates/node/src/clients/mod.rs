//! Client connections and command processing.
//!
//! This module admits clients, decides whether each command is executed, redirected or blocked, and
//! produces the reply. `command` has one file per command family. Nothing here depends on how the
//! cluster agrees on slot ownership.

mod admission;
pub(crate) mod client;
pub mod command;
mod endpoint;
mod info;
mod notifications;
pub(crate) mod output;
mod pubsub;
mod redirect;
mod requests;
mod slot_traffic;
pub(crate) mod stats;
mod tracking;
mod traffic;
