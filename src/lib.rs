//! A deterministic simulator of Redis Cluster.
//!
//! Many virtual Redis nodes run in one process, over a simulated network and on virtual time. They
//! implement the real protocol's gossip, failure detection and failover. The same program and seed
//! always produce the same output.
//!
//! # A first test
//!
//! Add `redis-cluster-sim` and, for snapshots, `insta` to your `[dev-dependencies]`. This test
//! partitions a master from the rest of a [`Cluster`], and shows that it loses an acknowledged write:
//!
//! ```
//! use redis_cluster_sim::{Cluster, Reply, Result, Seed, Span};
//!
//! # /*
//! #[test]
//! # */
//! fn isolated_master_is_replaced() -> Result {
//!     // The masters are 7000, 7001 and 7002. Their replicas are 7003, 7004 and 7005.
//!     let mut cluster =
//!         Cluster::build(Seed(1)).masters(3).replicas(1).node_timeout(Span::secs(2)).start()?;
//!
//!     cluster.isolate(&[7000])?;
//!     assert_eq!(cluster.command(7000, ["SET", "bar", "1"])?, Reply::ok());
//!     cluster.wait_until(Span::secs(60), "7003 is master")?;
//!
//!     cluster.heal()?;
//!     cluster.wait_until(Span::secs(60), "cluster settles")?;
//!     assert_eq!(cluster.command(7000, ["GET", "bar"])?, Reply::Nil);
//!
//!     insta::assert_snapshot!(cluster.cluster_nodes(7001)?, @"
//!     7000 127.0.0.1:7000@17000 slave 7003 epoch=7 connected
//!     7001 127.0.0.1:7001@17001 myself,master - epoch=2 connected 5461-10922
//!     7002 127.0.0.1:7002@17002 master - epoch=3 connected 10923-16383
//!     7003 127.0.0.1:7003@17003 master - epoch=7 connected 0-5460
//!     7004 127.0.0.1:7004@17004 slave 7001 epoch=2 connected
//!     7005 127.0.0.1:7005@17005 slave 7002 epoch=3 connected
//!     ");
//!     Ok(())
//! }
//! # isolated_master_is_replaced().unwrap();
//! ```
//!
//! | to | use |
//! |---|---|
//! | choose the version, settings and latency | [`ClusterBuilder`] |
//! | count lost writes | [`Workload`] |
//! | do anything else that a scenario can do | [`Cluster::step`], [`ClusterBuilder::option`] |
//! | search for violations | [`Fuzzer`] |
//! | pass a [`Duration`](std::time::Duration) as a [`Span`] | `duration.into()` |
//!
//! # Scenarios
//!
//! A scenario is a TOML file that describes a cluster and a list of steps; `sim man steps` lists
//! the steps. A test can [`load`] one and take its [`transcript`], [`run()`] it with a [`Sink`] of
//! its own, or continue it with [`Cluster::from_plan`]. A [`Sweep`] runs it with many seeds:
//!
//! ```
//! use redis_cluster_sim::{Measure, Seeds, Span, Sweep, load, transcript};
//!
//! let scenario = r#"
//!     config.cluster-node-timeout = 1000
//!     cluster = { masters = 3, replicas-per-master = 1, formed = true }
//!     script.steps = ["kill 7000", "wait until 7003 is master", "on 7003 cluster info"]
//! "#;
//! let plan = load("a master dies", scenario.as_bytes(), &[])?;
//! assert!(transcript(&plan)?.contains("cluster_my_epoch:7"));
//!
//! let measures = [Measure::parse("promotion", &plan)?];
//! let sweep = Sweep { plan: &plan, measures: &measures, seeds: Seeds::new(0..=4)? };
//! let times = sweep.run_all()?.durations("promotion")?;
//! assert_eq!(times.count(), 5);
//! assert!(times.max() < Some(Span::secs(5)));
//! # Ok::<(), redis_cluster_sim::Error>(())
//! ```
//!
//! This package also contains the `sim` program, which `cargo install` installs. The pages of
//! `sim man` are the files in the package's `docs` directory.
//!
//! # Features
//!
//! Set `default-features = false` to build without the command line, its advice for operators and its
//! web pages. The whole API remains, but Lua then needs the feature `scripts`. WebAssembly builds have
//! no [`Fuzzer`].
//!
//! # Stability
//!
//! - The items in this documentation are stable. They keep their names and signatures. A type gains
//!   fields or variants only if it is `#[non_exhaustive]` or already has private fields.
//! - Hidden items and members are internal, and so are the `sim-*` crates that implement this one.
//!   They change without notice.
//! - Error messages may be reworded, and a correction to the model may change a seed's results.
//!   `sim help changelog` lists the corrections.

mod api;
#[cfg(feature = "pages")]
mod built_in;
#[cfg(feature = "terminal")]
mod catalogue;
#[cfg(feature = "pages")]
mod challenge;
#[cfg(feature = "terminal")]
mod cli;
#[cfg(all(feature = "terminal", unix))]
mod live;
#[cfg(feature = "pages")]
mod page;
#[cfg(feature = "pages")]
mod playground;
#[cfg(feature = "pages")]
mod tradeoff;

pub use crate::api::builder::ClusterBuilder;
pub use crate::api::cluster::Cluster;
pub use crate::api::error::{ClusterError, Error, ErrorKind, Result};
#[cfg(not(target_family = "wasm"))]
pub use crate::api::fuzz::{FuzzFinding, Fuzzer, FuzzerBuilder};
pub use crate::api::scenario::transcript;
pub use crate::api::workload::{Workload, WorkloadReport};
pub use sim_analysis::sweep::{Distribution, Measure, Results, Run, Seeds, Sweep, Unit};
pub use sim_core::Reply;
pub use sim_core::Seed;
pub use sim_core::{Span, Time};
pub use sim_engine::{Fault, FaultError, View};
pub use sim_engine::{NodeNo, Site};
pub use sim_node::config::ConfigError;
pub use sim_runner::Options;
pub use sim_runner::{Ending, Record, RecordEvent, Silence, Sink, Summary};
pub use sim_runner::{Finished, run};
pub use sim_scenario::diagnostic::Rejected;
pub use sim_scenario::plan::Plan;
pub use sim_scenario::{Files, load, load_with};

/// The less common errors, and the details inside errors.
pub mod errors {
    pub use sim_analysis::sweep::{BadMeasure, BadSeeds, NoThreads};
    pub use sim_engine::{BudgetSpent, ProcessStatus};
    pub use sim_node::config::Mismatch;
    pub use sim_scenario::ByteSpan;
    pub use sim_scenario::diagnostic::Diagnostic;
}

/// The arguments of a [`Fault`].
pub mod faults {
    pub use sim_engine::Delay;
    pub use sim_engine::{Armed, DeathKind, Point};
    pub use sim_engine::{Interception, MessageFilter, MessageMatch};
    pub use sim_node::MessageType;
}

/// The contents of a [`Record`].
pub mod records {
    pub use sim_core::Wall;
    pub use sim_engine::Stats;
    pub use sim_runner::LiveLogs;
    pub use sim_runner::{Channel, Job, LogLine, StepDuration};
}

/// The entry points of the `sim` program and the browser build, and the items that their tests need.
#[doc(hidden)]
pub mod internal {
    pub use crate::api::cluster::world_of;
    #[cfg(feature = "pages")]
    pub use crate::built_in::BuiltIn;
    #[cfg(feature = "terminal")]
    pub use crate::catalogue::{CatalogueFinding, FindingProbe, Measurement, ReproductionOutcome};
    #[cfg(feature = "pages")]
    pub use crate::challenge::{
        AttemptResult, Challenge, ChallengeError, ChallengeLink, ChallengeSolution, ParseLinkError,
    };
    #[cfg(feature = "terminal")]
    pub use crate::cli::{main, report_panicked_case};
    #[cfg(all(feature = "terminal", unix))]
    pub use crate::live::free_port;
    #[cfg(feature = "pages")]
    pub use crate::page::{PageLogEntry, PageRun, html};
    #[cfg(feature = "pages")]
    pub use crate::playground::handle_request;
}
