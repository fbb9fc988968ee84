//! The early end of a run.

use crate::record::Ending;
use sim_scenario::diagnostic::Diagnostic;

/// The reason why a run ends early.
#[derive(Debug)]
pub enum Halt {
    /// A step has failed.
    Failed(Ending, Diagnostic),
    /// The run reached its time limit or its requested stop time.
    TimeLimit,
    /// The sink, the pacer or the backend has cancelled the run.
    Cancelled,
}

/// The result of an operation that can end the run.
pub type RunResult<T = ()> = Result<T, Halt>;
