//! Runs scenarios, and turns the runs into transcripts, timelines, explanations and measurements.
//!
//! A validated [plan](sim_scenario::plan::Plan) passes through three stages:
//!
//! 1. [`runner`] executes it, and emits a stream of [records](runner::record). Its
//!    [interpreter](runner::interpreter) defines the meaning of each step, and drives a backend:
//!    the simulator in this crate, or the real servers of `sim-servers`.
//! 2. [`trace`] records the commands, the faults and the nodes' decisions, and analyses them after
//!    the run. A plain transcript does not need this stage.
//! 3. [`report`] formats the records and the analyses.
//!
//! [`sweep`] measures a plan over many seeds, and [`lesson`] checks the goals of a lesson.
//! [`server_log`] parses the logs of real servers.
//!
//! # The analyses of a story
//!
//! Four modules of [`trace`] establish the facts:
//!
//! | module | finds |
//! |---|---|
//! | `causes` | the earlier events that caused an event, and the fault that made a peer's replies late |
//! | `shard` | the step of a failover that a shard is waiting for at a given time; it takes the reason for missing replies from `causes` |
//! | `operations` | the operator's changes to the cluster, and those that were left unfinished |
//! | [`writes`](trace::writes) | whether an acknowledged write survived, from its position in the replication stream |
//!
//! The following modules present these facts, so that all views of a run agree:
//!
//! | module | produces |
//! |---|---|
//! | [`timeline`](trace::timeline) | a row for each relevant event, with similar events merged |
//! | [`phases`](trace::phases) | the phases of each outage, from `shard` |
//! | [`account`](trace::summary) | the summary that opens a timeline: the faults, operations, failovers and losses |
//! | [`why`](trace::why) | the answer to one question: a reason, and a chain of events from `causes` |
//! | [`narrator`](trace::formatter) | the sentence for an event, in any view |
//!
//! *Architecture invariant:* callers supply the input and write the output. This crate opens no
//! socket, and its only file access reads the host's memory usage from `/proc` and `/sys`.

pub mod lesson;
pub mod report;
pub mod runner;
pub mod server_log;
pub mod sweep;
pub mod trace;
