//! The fuzzer: generates fault schedules, checks the invariants, and shrinks the failures.
//!
//! A test case is an ordinary [scenario file](sim_scenario::file::ScenarioFile), so it can be
//! printed, edited and replayed with `sim run`. A [`campaign`] has five stages:
//!
//! 1. `generate` generates a schedule of [`faults`] from a seed and a [`profile`].
//! 2. [`trial`] runs it under the invariant checker. Each violation is reduced to a [`Signature`],
//!    which omits times and nodes so that it can be compared across runs.
//! 3. [`campaign::stats`] counts the failing seeds, and [`causes::triage`] groups them by
//!    [`trigger`], so that a varied sample can be shrunk.
//! 4. [`shrink`] removes clients, steps, nodes and settings from a failing test case and rounds its
//!    durations, keeping each change only if the same signature still occurs.
//! 5. [`causes`] and [`remedy`] rerun the result with fresh seeds, without and with a change
//!    ([`trial::experiment`]). Every claim about a finding is such a count.
//!
//! The [`driver`] takes a campaign through these stages within a time limit, and stores it.
//!
//! *Architecture invariant:* results depend only on the profile and the seeds, never on the number
//! of threads or machines.

mod base;
pub mod baseline;
pub mod campaign;
pub mod causes;
pub mod driver;
pub mod exhaustive;
mod exposure;
pub mod faults;
mod generate;
pub mod model_check;
pub mod profile;
pub mod real_server;
pub mod remedy;
pub mod report;
pub mod shrink;
pub mod trial;
pub mod trigger;

pub use base::topology::{Topology, TopologyShard};
pub use base::{BaseScenario, InvalidBaseScenario};
pub use faults::cut::two_way_cut;
pub use generate::embed_files;
pub use trial::signature::{Signature, SignatureKind};
