//! `sim timeline`, `sim why`, `sim watch` and `sim page`.

mod counterfactual;
mod outcome_views;
mod page;
#[cfg(unix)]
mod real_story;
mod story;
pub mod watch;
