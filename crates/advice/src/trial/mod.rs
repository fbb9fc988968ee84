//! Measures what a fault or a remedy does to a cluster's availability and to its keys.
//!
//! A trial's script calls [`begin`], [`mark_fault`], optionally [`mark_remedy`], and [`finish`], with
//! the steps of the fault and the remedy in between. [`run`] executes it with one seed, and
//! [`TrialRunner`] with many.
//!
//! *Architecture invariant:* availability and keys are read from the state of the nodes, so they do
//! not depend on what a client happened to send. A workload in the plan only serves to count lost
//! writes.

mod availability;
pub(crate) mod healing;
mod keys;
mod outcome;
mod probe;
mod results;
mod resyncs;
mod roles;
mod script;
mod settling;
mod write_rate;

pub use crate::trial::keys::{KeyCount, key_in};
pub use crate::trial::outcome::{FinalNodeState, OutageDetails, ShardOutcome, TrialRun};
pub use crate::trial::probe::run;
pub use crate::trial::results::{SortedSample, Trial, TrialRunner};
pub(crate) use keys::{key_slots, running_nodes};
pub(crate) use outcome::ShardOutage;
pub(crate) use script::{begin, finish, mark_fault, mark_remedy};
pub(crate) use write_rate::{real_rate, write_rate};
