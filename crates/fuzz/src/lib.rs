//! The fuzzer: generates fault schedules, checks the invariants, and shrinks the failures.
//!
//! A test case is an ordinary [scenario file](sim_scenario::file::ScenarioFile), so it can be
//! printed, edited and replayed with `sim run`. A [`campaign`] has five stages:
//!
//! 1. `generate` generates a test case from a seed and a [`profile`].
//! 2. [`trial`] runs it under the invariant checker. Each violation is reduced to a [`Signature`],
//!    which omits times and nodes so that it can be compared across runs.
//! 3. [`tally`] counts the failing seeds, and [`triage`] groups them by their likely cause.
//! 4. [`shrink`] removes clients, steps, nodes and settings from a failing test case and rounds its
//!    durations, keeping each change only if the same signature still occurs.
//! 5. [`cause`] names the finding after a [`known`] weakness if that weakness's [`trigger`] occurs
//!    in the shrunk run and its fix ends the violation. Otherwise the finding is new.
//!
//! The [`driver`] takes a campaign through these stages within a time limit, and stores it.
//!
//! *Architecture invariant:* results depend only on the profile and the seeds, never on the number
//! of threads or machines.

mod aftermath;
mod base;
pub mod campaign;
pub mod catalogue;
pub mod cause;
mod change;
pub mod comparison;
mod compat;
pub mod coverage;
mod cut;
#[cfg(all(feature = "servers", unix))]
pub mod differential;
pub mod driver;
pub mod effects;
mod evidence;
pub mod exhaustive;
mod find_first;
mod generate;
pub mod harm;
mod hits;
pub mod kind;
pub mod known;
mod legacy;
mod names;
pub mod on_server;
pub mod profile;
mod promise;
mod related;
pub mod remedy;
pub mod report;
pub mod search;
mod server_evidence;
pub mod shrink;
mod signature;
pub mod tally;
pub mod triage;
pub mod trial;
pub mod trigger;

pub use base::topology::{Topology, TopologyShard};
pub use base::{BaseScenario, InvalidBaseScenario};
pub use cut::two_way_cut;
pub use generate::embed_files;
pub use signature::Signature;
