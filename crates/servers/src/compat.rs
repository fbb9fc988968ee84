//! The released names of this crate's modules. Nothing in the workspace uses them.

pub use crate::virtual_time as real_runner;
#[cfg(all(feature = "servers", unix))]
pub use crate::{comparison as verify, process as real};
