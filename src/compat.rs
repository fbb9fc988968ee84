//! Backward compatibility with earlier releases, which exposed the internal modules.
//!
//! [`paths`] lists the released paths. Rust only allows inherent methods in the crate that defines
//! the type, so old method names live in each crate's own `compat` module. `.ci/released` compiles
//! the tests of earlier releases against both.

#![allow(missing_docs)]

mod lesson_sheet;
mod methods;
pub(crate) mod paths;
mod script;
mod typed;
