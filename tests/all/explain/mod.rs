//! `sim timeline`, `sim why`, `sim watch` and `sim page`.

mod claims;
mod counterfactual;
mod harmless_faults;
mod lost_writes;
mod openings;
mod outcome_views;
mod page;
mod phases;
#[cfg(unix)]
mod real_story;
mod run_ends;
mod spellings;
mod story;
pub mod watch;
