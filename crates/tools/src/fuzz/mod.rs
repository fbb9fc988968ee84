//! The fuzzer: generates fault schedules, checks the invariants, and shrinks the failures.
//!
//! A test case is an ordinary [scenario file](sim_scenario::file::ScenarioFile), so it can be
//! printed, edited and replayed with `sim run`. A [`campaign`] has five stages:
//!
//! 1. `generate` generates a test case from a seed and a [`profile`].
//! 2. [`trial`] runs it under the invariant checker. Each violation is reduced to a [`Signature`],
//!    which omits times and nodes so that it can be compared across runs.
//! 3. [`tally`] groups the failing seeds by signature and keeps those with the fewest fault kinds.
//! 4. [`shrink`] removes clients, steps, nodes and settings from a failing test case and rounds its
//!    durations, keeping each change only if the same signature still occurs.
//! 5. [`cause`] reruns the shrunk test case with one version rule changed at a time. The rule that
//!    removes the violation identifies the finding as a [`known`] weakness or a new one.
//!
//! *Architecture invariant:* results depend only on the profile and the seeds, never on the number
//! of threads or machines.

pub mod campaign;
pub mod cause;
mod change;
pub mod coverage;
mod divergence;
pub mod effects;
mod evidence;
mod find_first;
pub(crate) mod generate;
pub mod harm;
pub mod kind;
pub mod known;
pub(crate) mod legacy;
mod names;
pub mod profile;
mod promise;
pub mod shrink;
mod signature;
pub mod tally;
mod triage;
pub mod trial;
mod upgrades;

pub use generate::{
    BaseScenario, InvalidBaseScenario, Topology, TopologyShard, embed_files, two_way_cut,
};
pub use signature::Signature;
