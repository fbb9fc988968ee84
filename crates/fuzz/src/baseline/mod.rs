//! Compares two builds of a server, and finds the scenarios that fail only on the new one.
//!
//! Each case runs on the new build, and on the baseline only if it fails. One differing run means
//! little: unmodified servers have races, and any patch can shift their random numbers. A
//! [`FailedCase`] is therefore rerun with fresh seeds until a sequential test decides it. Only a
//! confirmed one is shrunk, and becomes a [`Regression`].
//!
//! Random scenarios have no assertions. They run on both builds, and `outcomes` turns a difference
//! between the runs into a failure of the new build. `replies` does the same for the replies that a
//! scenario of the suite receives without asserting them.

mod build;
mod case;
mod failed_case;
mod observation;
mod outcomes;
mod queue;
mod regression;
mod replies;
mod results;
mod schedule;
mod sequential;
mod symptom;

pub use build::{Build, BuildPair, Cancelled};
pub use case::{CaseId, ComparedCase};
pub use failed_case::{FailedCase, SeedCounts, SymptomStatus};
pub use queue::SearchStages;
pub use regression::Regression;
pub use results::{
    CaseClass, CaseRecord, CaseStatus, ComparisonResults, ComparisonVerdict, InconclusiveReason,
};
pub use schedule::{ComparisonError, ComparisonObserver, ComparisonRun, Suite};
pub use sequential::TestEffort;
