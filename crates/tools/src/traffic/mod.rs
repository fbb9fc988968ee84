//! The audit of real clients' traffic, behind `sim serve --faults`, `sim timeline` and `sim why`.
//!
//! [`TrafficAudit`] is an observer that keeps one small record per command. Unlike the audit of a
//! workload, it does not know what the commands mean, so it never looks at values. A write is
//! identified by its position in the replication stream, and it has survived if the final owner of
//! its slot descends from that position.

mod ancestry;
mod command;
mod observer;
mod recovery;
mod story;
mod topology;
mod writes;

pub use observer::{OPERATOR_NAME, TrafficAudit};
pub use recovery::{ClientRecovery, FaultWindow};
pub use story::audited_story;
pub use topology::ShardLayout;
pub use writes::{LostWrite, WriteFindings};
