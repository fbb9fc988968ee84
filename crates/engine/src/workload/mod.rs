//! Simulated clients that record their writes so that lost writes can be detected.
//!
//! A [`WorkloadDriver`] is a set of clients that run `INCR` or `RPUSH` on their own keys. Like real
//! cluster clients, they cache the slot map, follow redirections, time out and retry. Each key has
//! one writer and at most one command in flight, so a write is identified by its key and the value
//! it returned.
//!
//! The audit compares this history with the nodes' data on demand ([`history`]). The value of each
//! key is also recorded whenever a promotion, restart or flush causes a dataset to diverge. This
//! allows every lost write to be attributed to an event ([`event`]).
//!
//! Clients communicate through a [`Transport`], so they also work against real servers. In that
//! case, lost writes are inferred from the replies alone ([`AckLog`](crate::AckLog)).
//!
//! *Architecture invariant:* a workload may inspect nodes but only affects them through
//! connections, and it does not depend on scenarios. All of its randomness comes from the
//! [`WorkloadDriver`](sim_core::RngPurpose::Workload) stream.

pub(crate) mod acks;
mod change_log;
mod checks;
mod client;
mod clients;
mod command_cache;
mod endpoints;
mod event;
mod groups;
mod history;
mod outage;
mod settings;
mod shared;
mod slot_map;
mod summary;
mod timers;
mod transport;

pub use acks::Ack;
pub use clients::WorkloadDriver;
pub use event::{WriteLossCause, WriteLossEvent};
pub use groups::ClientGroups;
pub use history::WriteLoss;
pub use outage::ClientOutage;
pub use settings::{ClientLibrary, Pace, WaitArgs, WorkloadSettings, WriteCommand};
pub use summary::{AuditedWrites, Counter, WorkloadSummary};
pub use transport::Transport;
