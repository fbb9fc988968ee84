//! Runs scenarios, and turns the runs into transcripts, timelines, explanations and measurements.
//!
//! A validated [plan](sim_scenario::plan::Plan) passes through three stages:
//!
//! 1. [`crate`] executes it, and emits a stream of [records](crate::record). Its
//!    [interpreter](crate::interpreter) defines the meaning of each step, and drives a backend:
//!    the simulator in this crate, or the real servers of `sim-servers`.
//! 2. [`sim_analysis::trace`] records the commands, the faults and the nodes' decisions, and analyses them after
//!    the run. A plain transcript does not need this stage.
//! 3. [`report`] formats the records and the analyses.
//!
//! [`sim_analysis::sweep`] measures a plan over many seeds, and [`sim_analysis::lesson`] checks the goals of a lesson.
//! [`sim_analysis::server_log`] parses the logs of real servers.
//!
//! # The analyses of a story
//!
//! Four modules of [`sim_analysis::trace`] establish the facts:
//!
//! | module | finds |
//! |---|---|
//! | `causes` | the earlier events that caused an event, and the fault that made a peer's replies late |
//! | `shard` | the step of a failover that a shard is waiting for at a given time; it takes the reason for missing replies from `causes` |
//! | `operations` | the operator's changes to the cluster, and those that were left unfinished |
//! | [`writes`](sim_analysis::trace::writes) | whether an acknowledged write survived, from its position in the replication stream |
//!
//! The following modules present these facts, so that all views of a run agree:
//!
//! | module | produces |
//! |---|---|
//! | [`timeline`](sim_analysis::trace::timeline) | a row for each relevant event, with similar events merged |
//! | [`phases`](sim_analysis::trace::phases) | the phases of each outage, from `shard` |
//! | [`account`](sim_analysis::trace::summary) | the summary that opens a timeline: the faults, operations, failovers and losses |
//! | [`why`](sim_analysis::trace::why) | the answer to one question: a reason, and a chain of events from `causes` |
//! | [`narrator`](sim_analysis::trace::formatter) | the sentence for an event, in any view |
//!
//! *Architecture invariant:* callers supply the input and write the output. This crate opens no
//! socket, and its only file access reads the host's memory usage from `/proc` and `/sys`.

pub mod cancellation;
pub mod execution;
pub mod failed_step;
pub mod halt;
pub mod interpreter;
pub mod log_line;
pub mod open_run;
pub mod options;
pub mod record;
pub mod report;
pub mod session;
pub mod setup;
pub mod simulator;
pub mod stopwatch;
#[cfg(test)]
mod tests;
pub mod warnings;
