//! The faults of `sim serve --faults`. The `driver` injects one from the `catalogue` and measures
//! the run, which [`sim_analysis::traffic`] then judges.

mod catalogue;
mod driver;

pub(crate) use driver::FaultDriver;
