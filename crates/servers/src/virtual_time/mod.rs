//! Runs scenarios on real servers in virtual time. See `docs/servers.md`.
//!
//! [`run()`] executes a plan with the same interpreter, redis-cli model and workloads as the
//! simulator, but the nodes are unmodified Redis or Valkey processes. It needs Linux. On other
//! platforms, [`Servers`] cannot be created.
//!
//! *Architecture invariant:* querying a real node is visible to that node, so the queries depend
//! only on the plan and the seed, never on the options or the sink. Tools read the [`ServerTrace`]
//! afterwards. One seed therefore gives the same run under every command. Only a run that may end
//! early also inspects the replicas, once its cluster has settled.
#![allow(clippy::result_large_err)] // A `Halt` is returned once per run.

pub(crate) mod admission;
#[cfg(all(feature = "servers", unix))]
pub(crate) mod allowlist_check;
mod debugging;
mod events;
mod extra_clients;
mod finished;
#[cfg(all(feature = "servers", unix))]
pub(crate) mod initial_files;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod preflight;
mod replay;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod run;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod servers;
mod snapshot;
mod sweep;
mod trace;
#[cfg(not(all(feature = "servers", target_os = "linux")))]
mod unavailable;
pub(crate) mod view;

pub use crate::virtual_time::debugging::{DebuggerStop, DeterminismCheck};
pub use crate::virtual_time::extra_clients::ClientNetwork;
pub use crate::virtual_time::finished::{RunError, ServerRun};
pub use crate::virtual_time::snapshot::NodeSnapshot;
pub use crate::virtual_time::sweep::{SweepError, sweep_counting_failures, unobservable_reason};
pub use crate::virtual_time::trace::{ObservedService, ServerTrace, ServerTraceEvent};
pub(crate) use extra_clients::ExtraClients;
#[cfg(all(feature = "servers", target_os = "linux"))]
pub use preflight::preflight;
#[cfg(all(feature = "servers", target_os = "linux"))]
pub use run::{recording::TurnRecording, run, run_variant, run_with_debugger_stop};
#[cfg(all(feature = "servers", target_os = "linux"))]
pub use run::{run_unchecked, run_with_clients, run_with_coarse_polling};
#[cfg(all(feature = "servers", target_os = "linux"))]
pub use servers::Servers;
#[cfg(not(all(feature = "servers", target_os = "linux")))]
pub use unavailable::{
    Servers, TurnRecording, preflight, run, run_variant, run_with_debugger_stop,
};
#[cfg(not(all(feature = "servers", target_os = "linux")))]
pub use unavailable::{run_unchecked, run_with_coarse_polling};
