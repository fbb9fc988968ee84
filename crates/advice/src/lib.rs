//! Advice for operators and application authors: `sim diagnose`, `sim whatif`, and the audit of real
//! clients behind `sim serve --faults`.

pub mod diagnosis;
pub mod incident;
pub mod remedy;
pub mod report;
pub mod settings;
pub mod start;
pub mod trial;
pub mod whatif;
