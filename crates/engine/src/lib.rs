//! The simulation engine: an event queue on virtual time that runs nodes over a simulated network, together with
//! redis-cli, workloads and the invariant checker.
//!
//! Nothing here knows how a scenario is written or how a result is shown.

pub mod admin;
pub mod cluster;
pub mod codec;
pub mod invariants;
pub mod network;
pub mod stage;
pub mod workload;
pub mod world;
