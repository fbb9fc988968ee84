//! Clients and their commands.
//!
//! What is decided here: which clients may connect, whether a command is carried out, sent elsewhere or held back,
//! what it does, and what it is answered. One file of `command` for each family of commands. What must not be known
//! here: how the cluster comes to agree on the owner of a slot.

mod admission;
pub mod client;
pub mod command;
pub(crate) mod endpoint;
pub mod info;
mod output;
pub mod pubsub;
pub mod redirect;
mod requests;
pub mod slot_traffic;
pub mod stats;
mod tracking;
pub mod traffic;
