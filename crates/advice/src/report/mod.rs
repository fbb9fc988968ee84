//! Formats the results as text, JSON and CSV.

pub mod diagnosis;
pub mod incident;
pub mod whatif;
mod words;
