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
pub(crate) mod failed_case;
mod observation;
mod outcomes;
mod queue;
pub(crate) mod regression;
mod replies;
mod results;
mod schedule;
mod sequential;
mod symptom;

pub use build::{Build, BuildPair};
pub use case::{CaseId, ComparedCase};
pub(crate) use failed_case::{FailedCase, SeedCounts, SymptomStatus};
pub use queue::SearchStages;
pub(crate) use regression::Regression;
pub use results::{
    CaseClass, CaseRecord, CaseStatus, ComparisonResults, ComparisonVerdict, InconclusiveReason,
};
pub use schedule::{ComparisonError, ComparisonObserver, ComparisonRun, Suite};
pub(crate) use sequential::TestEffort;
