//! Tests of whole simulated clusters that need neither the `sim` program nor the root package's
//! test helpers.
//!
//! The binary has the same name as the root package's, so `cargo test --workspace --test all` runs
//! both. It includes the tests that need only the engine, which saves a link step.
#![allow(unreachable_pub, reason = "a test program exports nothing")]

// Shared helpers.
mod bands;
mod virtual_cluster;

mod causes;
mod chaos;
mod commands;
mod detection_times;
mod failover;
mod failover_recorded;
mod failover_times;
mod joining_times;
mod packet_rates;
mod parking;
mod reckless;
mod recorded_faults;
mod redis_conf;
mod session_logs;

/// The same allocator as the `sim` executable.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
