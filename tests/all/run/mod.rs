//! `sim run`: the bundled scenarios, workloads, invariants and the records of a run.

mod budgets;
mod bundled;
mod cluster_listings;
mod config_edits;
pub mod data_loss;
mod determinism;
mod exit_reasons;
mod failure_causes;
mod invariants;
mod lost_keys;
mod missing_waits;
mod outcomes;
mod recordings;
mod redirect_loops;
pub mod service_probes;
mod tutorial;
mod workloads;
