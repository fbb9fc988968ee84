//! The Redis data store, and basic types shared by the other crates.
//!
//! This crate has no dependency on the cluster, the network or the clock.

pub mod commands;
pub mod connection_map;
pub mod fnv;
pub mod id;
pub mod keys;
pub mod resp;
pub mod resp3;
pub mod rng;
pub mod rules;
#[cfg(feature = "scripts")]
pub mod script;
pub mod shared_sort;
pub mod slot;
pub mod text;
pub mod time;
