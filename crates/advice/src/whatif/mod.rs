//! Predicts the impact of a fault on an existing cluster, and suggests mitigations.
//!
//! A [`WhatifQuestion`] consists of a cluster listing, faults written as scenario steps, and
//! settings. It is turned into a scenario and run with many seeds ([`Outcomes`]). The state of the
//! cluster over time determines the [`FaultOutcome`]. Every mitigation consists of
//! [actions](crate::remedy::Action), which are simulated in the same way before they are suggested.
//!
//! *Architecture invariant:* the result depends only on the [`WhatifQuestion`], never on threads or
//! clocks. Formatting is left to the `report` module.

pub(crate) mod advice;
pub(crate) mod data;
pub(crate) mod faults;
mod hints;
pub(crate) mod kubelet;
pub(crate) mod names;
mod outages;
pub(crate) mod pods;
pub(crate) mod prediction;
mod question;
pub(crate) mod restarts;
mod simultaneous;
mod symmetry;
mod targets;
pub(crate) mod unknowns;
mod verdict;

pub use crate::whatif::advice::Advice;
pub use crate::whatif::advice::repair::Repair;
pub use crate::whatif::faults::group_arguments;
pub use crate::whatif::pods::stalled_runs;
pub use crate::whatif::prediction::Prediction;
pub use crate::whatif::question::WhatifQuestion;
pub use crate::whatif::targets::{Case, TargetKind};
pub use crate::whatif::verdict::FaultOutcome;
pub(crate) use crate::whatif::verdict::roles_at_end;
pub(crate) use sim_analysis::trial::{Outcomes, SortedSample, TrialRunner};
