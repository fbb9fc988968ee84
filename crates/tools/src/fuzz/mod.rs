//! The search for weaknesses: plans are drawn, run and judged, and what breaks is cut down.
//!
//! A plan is a [scenario file](sim_scenario::file::ScenarioFile) and nothing else: it can be printed,
//! edited, saved and run with `sim run`. A [`Signature`] says when two of them have found the same.
//!
//! *Architecture invariant:* what is found depends on the profile and the seeds alone, never on how many
//! threads or machines there are.

pub mod campaign;
pub mod cause;
mod change;
mod changed_runs;
mod draw;
pub mod effects;
mod evidence;
mod first;
mod first_effect;
pub mod kind;
pub mod known;
mod names;
pub mod profile;
pub mod reached;
pub mod shrink;
mod signature;
pub mod tally;
pub mod trial;

pub use draw::{Ground, NoGround};
pub use signature::Signature;
