//! The faults from which test cases are built.

mod classify;
pub(crate) mod cut;
pub(crate) mod kind;
