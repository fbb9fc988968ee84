//! The Redis data store: values and keyspaces ([`keys`]), the [`commands`] on them, and Lua scripts.
//!
//! This crate has no dependency on the cluster, the network or the clock.

pub mod commands;
pub mod keys;
#[cfg(feature = "scripts")]
pub mod script;
