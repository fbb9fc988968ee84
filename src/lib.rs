//! A deterministic simulator of Redis Cluster.
//!
//! Many virtual Redis nodes run in one process, over a simulated network and on virtual time. They
//! implement the real protocol's gossip, failure detection and failover. The same program and seed
//! always produce the same output.
//!
//! This example measures how long a cluster takes to recover from the loss of a master:
//!
//! ```
//! use redis_cluster_sim::{Cluster, Fault, Seed, Span, View};
//!
//! let mut cluster = Cluster::build(Seed(1)).masters(3).replicas(1).start()?;
//! let master = cluster.at(7000)?;
//! cluster.apply(Fault::Kill(master))?;
//! let took = cluster.run_until(Span::secs(60), View::serves_all_slots)?;
//! println!("served again after {took}");
//! # Ok::<(), redis_cluster_sim::ClusterError>(())
//! ```
//!
//! # Scenarios
//!
//! A scenario is a TOML file that describes a cluster and a list of steps; `sim man steps` lists
//! the steps. A test can [`load`] one, [`run()`] it and check how it ended:
//!
//! ```
//! use redis_cluster_sim::{Ending, Options, Silence, load, run};
//!
//! let scenario = r#"
//!     cluster = { masters = 3, replicas-per-master = 1, formed = true }
//!     script.steps = [
//!         "kill 7000",
//!         "wait until 7003 info role = master within 60s",
//!         "wait until cluster ok within 60s",
//!     ]
//! "#;
//! let plan = load("a master dies", scenario.as_bytes(), &[])?;
//! let summary = run(&plan, &Options::default(), &mut Silence).summary;
//! assert_eq!(summary.ending, Ending::Done, "{:?}", summary.failure);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Many seeds
//!
//! Failover time varies from run to run. A [`Sweep`] runs a scenario with many seeds:
//!
//! ```
//! use std::num::NonZeroUsize;
//!
//! use redis_cluster_sim::{Measure, Sweep, load};
//!
//! let scenario = r#"
//!     config.cluster-node-timeout = 2000
//!     cluster = { masters = 3, replicas-per-master = 1, formed = true }
//!     script.steps = ["kill 7000", "wait until 7003 info role = master within 60s"]
//! "#;
//! let plan = load("a master dies", scenario.as_bytes(), &[])?;
//! let measures = [Measure::parse("promotion", &plan)?];
//! let sweep = Sweep { plan: &plan, measures: &measures, seeds: "0..9".parse()? };
//! let runs = sweep.run(NonZeroUsize::MIN, &|| ())?.runs;
//! let slowest = runs.iter().filter_map(|run| run.values[0]).max().ok_or("no failover")?;
//! assert!(slowest < 10_000_000, "{slowest} microseconds");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Stability
//!
//! The items on this page are the stable API. They are implemented in the workspace's `sim-*`
//! crates (see `docs/architecture.md`), whose own interfaces are unstable. Set
//! `default-features = false` to build without the CLI and its dependencies.

#[doc(hidden)]
#[cfg(feature = "terminal")]
pub mod catalogue;
mod challenge;
#[doc(hidden)]
#[cfg(feature = "terminal")]
pub mod cli;
mod compat;
#[doc(hidden)]
#[cfg(all(feature = "terminal", unix))]
pub mod live;
mod page;
#[doc(hidden)]
pub mod playground;
mod shipped;
mod tradeoff;

#[doc(hidden)]
pub use crate::compat::*;

pub use sim_engine::cluster::{Cluster, ClusterBuilder, ClusterError};
pub use sim_engine::network::NodeNo;
pub use sim_engine::world::{Fault, FaultError, View};
pub use sim_node::config::ConfigError;
pub use sim_runner::runner::record::{Ending, Record, Silence, Sink, Summary};
pub use sim_runner::runner::{Options, run};
pub use sim_runner::sweep::{Measure, Results, Run, Seeds, Sweep};
pub use sim_scenario::diagnostic::Rejected;
pub use sim_scenario::load;
pub use sim_scenario::plan::Plan;
pub use sim_store::rng::Seed;
pub use sim_store::time::{Span, Time};
