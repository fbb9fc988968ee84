//! Tests of the documented Rust API.

mod cluster;
mod manual;
mod runs;
