//! The faults from which test cases are built.

pub(crate) mod cut;
pub mod kind;
