//! Formats the results as text, JSON and CSV.

pub mod diagnosis;
mod incident;
pub mod whatif;
mod words;

pub use crate::report::incident::IncidentReport;
