//! The audit of real clients' traffic, behind `sim serve --faults`, `sim timeline` and `sim why`.
//!
//! [`TrafficAudit`] is an observer that keeps one small record per command. Unlike the audit of a
//! workload, it does not know what the commands mean. A write is identified by its position in the
//! replication stream, and it has survived if the final owner of its slot descends from that
//! position (`writes`). A repeated write is judged by its measured effect (`effects`, `retries`).
//! Recovery is judged for each kind of work (`attempts`, `work`, `recovery`). The `measurement`
//! of a run with a fault gets its `verdict` by comparison with a run without one.

mod attempts;
mod command;
mod conditional_writes;
mod effects;
mod fault_name;
mod kinds;
mod measurement;
mod observer;
mod recovery;
mod retries;
mod rewritten;
mod single_run;
mod subscriptions;
mod trace;
mod verdict;
mod work;
mod writes;

pub use crate::trace::writes::ShardLayout;
pub use crate::traffic::fault_name::FaultName;
pub use crate::traffic::measurement::{FaultMeasurement, FaultStage, MeasuredWrites};
pub use crate::traffic::observer::{OPERATOR_NAME, TrafficAudit};
pub use crate::traffic::recovery::{StalledWork, WorkRecovery};
pub use crate::traffic::single_run::{ClientRecovery, FaultWindow};
pub use crate::traffic::trace::audited_trace;
pub use crate::traffic::verdict::{FaultGrade, FaultVerdict, FinishedFaultRun, RecoveryVerdict};
pub use crate::traffic::work::{WorkProfile, WorkWindow};
pub use crate::traffic::writes::{LostWrite, WriteFindings};
