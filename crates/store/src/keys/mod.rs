//! The dataset: value types, the keyspace and the RDB format.
//!
//! This module covers values, expiry and serialised sizes. It has no dependency on clients or other
//! nodes.

pub mod allocated;
pub mod chunked_vec;
pub mod digest;
pub mod dump;
pub mod footprint;
pub(crate) mod geo_polygon;
pub mod geohash;
mod hash;
mod hashed_name;
pub mod hyperloglog;
pub mod keyspace;
pub mod library;
pub mod list;
pub mod position;
pub mod rdb;
pub(crate) mod scan_table;
mod set;
pub mod sorted_set;
pub mod stream;
pub mod stream_group;
pub mod value;
