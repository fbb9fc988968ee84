//! The output formats of the analyses: timelines, explanations, sweeps and lessons.

pub mod cause;
pub mod data_loss;
pub mod invariants;
pub mod lesson;
pub mod phases;
pub(crate) mod service_json;
pub mod sweep;
pub mod timeline;
pub mod why;
