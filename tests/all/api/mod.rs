//! Tests of the documented Rust API.

mod cluster;
mod exports;
mod manual;
mod runs;
