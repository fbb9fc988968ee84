//! The root package's integration tests, built as one binary so that they need only one link step.
//! `crates/runner/tests/all` has more tests of the simulator itself.
//!
//! `cargo test --test all scenarios::` runs the tests of one module. CONTRIBUTING.md explains how
//! to run the ignored tests.
#![allow(unreachable_pub, reason = "a test program exports nothing")]

// Shared helpers.
mod common;
mod support;

mod aliases;
mod allowlist;
mod api;
mod assertions;
mod bad_scenarios;
mod budgets;
mod catalogue;
mod challenges;
mod cli;
mod client_audit;
mod counterfactual;
mod data_loss;
mod databases;
mod determinism;
mod differential;
mod directives;
mod docs;
mod exercises;
mod failure_causes;
mod faults;
mod fidelity;
mod file_access;
mod flags;
mod fuzz;
mod generated_docs;
mod golden_logs;
mod inquiries;
mod interrupted;
mod invariants;
mod layers;
mod lessons;
mod limits;
mod listings;
mod logs;
mod notifications;
mod outcome_views;
mod outcomes;
mod page;
mod pasted;
mod playground_server;
mod random_commands;
mod real_nodes;
mod real_redis;
#[cfg(unix)]
mod real_story;
mod redis_words;
mod replies;
mod resp3;
mod revisions;
mod scenarios;
mod searches;
mod serve;
mod serve_control;
mod serve_network;
mod serve_steps;
mod serve_tls;
mod served_replies;
mod server_log;
mod service_probes;
mod signals;
mod slot_migration;
mod snapshot_tests;
mod stable_snapshots;
mod static_warnings;
mod story;
mod streams;
mod sweep;
mod tradeoff;
mod transcripts;
mod tutorial;
mod upstream;
#[cfg(unix)]
mod verdicts;
mod verify;
mod versions;
mod warning_reports;
mod watch;
mod whatif;
mod workloads;
mod writing_steps;

/// The same allocator as the `sim` executable.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
