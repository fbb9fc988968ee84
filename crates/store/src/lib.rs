//! The data store of a Redis server, and the basic types that the other crates share.
//!
//! Nothing here knows about a cluster, a network or a clock.

pub mod id;
pub mod keys;
pub mod resp;
pub mod rng;
pub mod rules;
pub mod slot;
pub mod text;
pub mod time;
