//! Advice for operators.
//!
//! [`whatif`] predicts the effect of a fault on an existing cluster. [`diagnosis`] finds the problems in
//! CLUSTER NODES output, and [`incident`] those in server logs. Both kinds of advice are tested in a
//! simulated [trial](sim_analysis::trial) before the [`report`] shows them.

pub mod diagnosis;
pub mod incident;
mod remedy;
pub mod report;
pub mod settings;
mod start;
pub mod whatif;

pub use crate::remedy::master_access;
pub use crate::start::is_down_at_start;
