//! The rules that nodes follow: the numbers of the protocol, what versions of the server do otherwise, and wrong rules
//! that a node can be told to follow.
//!
//! *Architecture invariant:* whatever judges or explains nodes reads the numbers here, and never asks a node. They
//! depend on the [version](Version) of a node. A [defect](Defect) changes what a node does and not these numbers, so it
//! is found out.

pub mod defects;
mod resolve;
pub mod since;
pub mod timing;
pub mod version;
mod words;

pub use crate::rules::defects::{Defect, Defects};
pub use crate::rules::resolve::{ResolvedVersion, UnknownVersion};
pub use crate::rules::since::{ByRelease, Since};
pub use crate::rules::timing::{Timing, majority};
pub use crate::rules::version::{Rule, Version};

/// All rules that a node follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rules {
    /// The right ones, as its version has them.
    pub version: Version,
    /// The wrong ones.
    pub defects: Defects,
}
