//! The root package's integration tests, built as one binary so that they need only one link step.
//! `crates/runner/tests/all` has more tests of the simulator itself.
//!
//! `cargo test --test all fuzz::` runs the tests of one command. CONTRIBUTING.md explains how
//! to run the ignored tests.
#![allow(unreachable_pub, reason = "a test program exports nothing")]

// Shared helpers.
mod common;
mod support;

mod api;
mod cli;
mod diagnose;
mod explain;
mod fuzz;
mod model;
mod real_nodes;
mod repository;
mod run;
mod scenario;
mod serve;
mod sweep;
mod teaching;
mod test;
mod textbook;
mod verify;
mod whatif;

/// The same allocator as the `sim` executable.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
