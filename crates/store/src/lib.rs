//! The Redis data store, and basic types shared by the other crates.
//!
//! This crate has no dependency on the cluster, the network or the clock.

pub mod commands;
pub mod keys;
#[cfg(feature = "scripts")]
pub mod script;
