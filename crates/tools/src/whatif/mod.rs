//! "What happens to my cluster if …": the answer in numbers, and what to do.
//!
//! A [`WhatifQuestion`] is a cluster that there is, faults in the words of a scenario's steps, and settings. It becomes a
//! scenario with virtual clients, which runs under many seeds ([`Trial`]). What these clients have seen decides the
//! [`FaultOutcome`]. Whatever is advised was carried out before, in the same way, and comes with its own result.
//!
//! *Architecture invariant:* the answer depends on the question only, never on threads or clocks. Nothing here knows
//! how it looks.

pub mod advice;
pub mod answer;
mod course;
mod each;
mod faults;
mod mistakes;
pub mod names;
mod question;
mod trial;
mod verdict;

pub use crate::whatif::advice::Advice;
pub use crate::whatif::answer::Answer;
pub use crate::whatif::each::{Case, Each};
pub use crate::whatif::faults::as_typed;
pub use crate::whatif::question::WhatifQuestion;
pub use crate::whatif::trial::{Bench, Spread, Trial};
pub use crate::whatif::verdict::{FaultOutcome, Reason, without_heir};
