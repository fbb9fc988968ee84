//! Advice for operators.
//!
//! [`whatif`] predicts the effect of a fault on an existing cluster. [`diagnosis`] finds the problems in
//! CLUSTER NODES output, and [`incident`] those in server logs. Both kinds of advice are tested in a
//! simulated [`trial`] before the [`report`] shows them. [`settings`] converts the user's configuration.

pub mod diagnosis;
pub mod incident;
mod remedy;
pub mod report;
pub mod settings;
mod start;
pub mod trial;
pub mod whatif;

pub use crate::start::{CredentialError, Credentials, StartingState};
