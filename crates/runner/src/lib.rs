//! Runs scenarios, and writes their transcripts.
//!
//! [`run`] executes a validated [plan](sim_scenario::plan::Plan), and emits a stream of [`Record`]s.
//! The [`interpreter`] defines the meaning of each step, and drives a backend: the simulator in this
//! crate, or the real servers of `sim-servers`. A [`LiveSession`] takes its steps one at a time.
//! [`report`] formats the records as a transcript, a snapshot or JSON. Timelines and measurements are
//! in `sim-analysis`.
//!
//! *Architecture invariant:* callers supply the input and write the output. This crate opens no file
//! and no socket.

pub mod cancellation;
pub mod differences;
mod execution;
mod failed_step;
mod finished;
mod halt;
pub mod interpreter;
mod log_files;
pub mod log_line;
mod open_run;
mod options;
mod record;
pub mod report;
mod session;
pub mod setup;
mod simulator;
mod stopwatch;
#[cfg(test)]
mod tests;
pub mod warnings;

pub use crate::execution::{
    condition_holds, run, run_paced, run_sampled, run_until_violation, run_watched,
};
pub use crate::failed_step::{FailedStep, FailedStepStats, StepFailureCause};
pub use crate::finished::Finished;
pub use crate::halt::{Halt, RunResult};
pub use crate::open_run::OpenRun;
pub use crate::options::{LiveLogs, Options, Pacer, Reseed, Sampler, ScriptStatus};
pub use crate::record::{
    Channel, CliProgress, CliStart, Ending, Job, LogLine, PodChange, PodEvent, Record, RecordEvent,
    RestartLoop, Silence, Sink, SinkHooks, StepDuration, StepProgress, Summary, WorkloadOutcome,
};
pub use crate::session::step::{FinishedStep, RunningStep};
pub use crate::session::{
    LiveSession, PendingWait, ResolvedStep, SessionCondition, SessionWait, StepError,
    StepErrorKind, StepResult, WaitProgress,
};
pub use crate::simulator::changes::ChangeDetector;
pub use crate::simulator::failure::{EndedRun, FailedAssertion, LateResult};
pub use crate::simulator::invariants::{describe_violation, invariant_failure};
pub use crate::simulator::paused::{PausedRun, ResumedRunResult};
pub use crate::simulator::query::query_would_pass;
pub use crate::simulator::timing::assertions::{EarlyStep, TransientFailure};
pub use crate::simulator::timing::seeds::SeedDifference;
pub use crate::simulator::view::{WorldView, is_loading_or_syncing};
pub use crate::stopwatch::Stopwatch;
