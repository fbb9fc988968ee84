//! The basic types.

pub mod connection_map;
pub mod fnv;
pub mod id;
pub mod resp;
pub mod resp3;
pub mod rng;
pub mod rules;
pub mod shared_sort;
pub mod slot;
pub mod text;
pub mod time;
