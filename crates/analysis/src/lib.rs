//! Explains and measures runs.
//!
//! | module | job |
//! |---|---|
//! | [`trace`] | records the commands, the faults and the nodes' decisions, and analyses them after the run |
//! | [`sweep`] | measures a plan over many seeds |
//! | [`trial`] | runs a fault on a cluster with data, and judges the outcome |
//! | [`domains`] | lists the nodes, hosts and zones that can fail |
//! | [`equivalence`] | decides which nodes are interchangeable |
//! | [`placement`] | judges the loss of some nodes without a run, and finds the moves that make it harmless |
//! | [`remedy`] | lists the changes that an operator can make, in the order in which they are tried |
//! | [`unknowns`] | lists the ends of the facts that a capture does not show |
//! | [`lesson`] | checks the goals of a lesson |
//! | [`traffic`] | audits the commands of real clients |
//! | [`server_log`] | reads the messages in the logs of real servers |
//! | [`report`] | formats the analyses |
//!
//! # The analyses of a trace
//!
//! Four modules of [`trace`] establish the facts:
//!
//! | module | finds |
//! |---|---|
//! | `causes` | the earlier events that caused an event, and the fault that made a peer's replies late |
//! | `shard` | the step of a failover that a shard is waiting for at a given time; it takes the reason for missing replies from `causes` |
//! | `operations` | the operator's changes to the cluster, and those that were left unfinished |
//! | `writes` | whether an acknowledged write survived, from its position in the replication stream |
//!
//! The following modules present these facts, so that all views of a run agree:
//!
//! | module | produces |
//! |---|---|
//! | `timeline` | a row for each relevant event, with similar events merged |
//! | `phases` | the phases of each outage, from `shard` |
//! | [`summary`](trace::summary) | the summary that opens a timeline: the faults, operations, failovers and losses |
//! | [`why`](trace::why) | the answer to one question: a reason, and a chain of events from `causes` |
//! | [`formatter`](trace::formatter) | the sentence for an event, in any view |
//!
//! *Architecture invariant:* callers supply the input and write the output. This crate opens no
//! socket, and its only file access reads the host's memory usage from `/proc` and `/sys`.

pub mod domains;
pub mod equivalence;
pub mod lesson;
pub mod placement;
pub mod remedy;
pub mod report;
pub mod server_log;
pub mod sweep;
pub mod trace;
pub mod traffic;
pub mod trial;
pub mod unknowns;
