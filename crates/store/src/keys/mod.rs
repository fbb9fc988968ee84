//! The data set: values of every type, kept by slot, and the form in which they lie in a file.
//!
//! What is decided here: what a key holds, when it dies, and how many bytes it takes in an RDB file.
//! What must not be known here: clients, other nodes.

pub mod digest;
pub mod dump;
pub mod footprint;
pub mod geohash;
pub mod hyperloglog;
pub mod keyspace;
pub mod library;
pub mod list;
pub mod position;
pub mod rdb;
pub mod row;
pub mod sorted_set;
pub mod stream;
pub mod stream_group;
pub mod value;
