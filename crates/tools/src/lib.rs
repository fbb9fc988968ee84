//! The released paths of `sim-advice`, `sim-fuzz` and `sim-servers`. New code uses those crates.

pub use sim_advice::{diagnosis, incident, remedy, settings, traffic, trial, whatif};
pub use sim_fuzz as fuzz;
#[cfg(all(feature = "servers", unix))]
pub use sim_fuzz::differential;
pub use sim_servers::real_runner;
#[cfg(all(feature = "servers", unix))]
pub use sim_servers::{real, verify};

pub mod report {
    pub use sim_advice::report::{diagnosis, incident, whatif};
    pub use sim_fuzz::report as fuzz;
    #[cfg(all(feature = "servers", unix))]
    pub use sim_fuzz::report::differential;
    #[cfg(all(feature = "servers", unix))]
    pub use sim_servers::report as verify;
}
