//! The output formats of the analyses: timelines, explanations, sweeps and lessons.

pub mod cause;
mod data_loss;
pub mod domain_table;
mod invariants;
mod lesson;
mod lost_keys;
pub mod phases;
mod service_json;
mod sweep;
mod timeline;
mod why;

pub use crate::report::invariants::{ViolationReport, coverage_gaps};
pub use crate::report::lesson::{LearnerFilter, LessonWriter};
pub use crate::report::lost_keys::ReportedLosses;
pub use crate::report::sweep::{SettingSweep, SweepComparisonReport, SweepReport};
pub use crate::report::timeline::{SVG_NODES_MAX, TimelineReport};
pub use crate::report::why::{SuggestionsReport, WhyReport};
