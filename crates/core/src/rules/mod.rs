//! Protocol parameters, version differences and injected defects.
//!
//! *Architecture invariant:* code that checks or explains node behaviour takes protocol constants
//! from this module, never from a node. The constants depend only on the [version](Version). An
//! injected [defect](Defect) changes the behaviour of a node but leaves these constants unchanged,
//! which is why the checks can detect the defect.

mod defects;
pub(crate) mod release;
mod resolve;
mod rule;
mod since;
mod timing;
mod version;

pub use crate::rules::defects::{Defect, Defects};
pub use crate::rules::resolve::{ResolvedVersion, UnknownVersion};
pub use crate::rules::rule::Rule;
pub use crate::rules::since::{ByRelease, Since};
pub use crate::rules::timing::{Timing, majority};
pub use crate::rules::version::Version;

/// The version rules and injected defects in effect on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rules {
    pub version: Version,
    pub defects: Defects,
}
