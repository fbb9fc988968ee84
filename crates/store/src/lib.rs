//! The data store of a Redis server, and the basic types that the other crates share.
//!
//! Nothing here knows about a cluster, a network or a clock.

pub mod commands;
pub mod id;
pub mod keys;
pub mod resp;
pub mod resp3;
pub mod rng;
pub mod rules;
#[cfg(feature = "scripts")]
pub mod script;
pub mod slot;
pub mod text;
pub mod time;
