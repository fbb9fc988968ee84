//! What is on disk, and how it gets there and back (§13.3, Appendix B).
//!
//! What is decided here: when keys are saved, what the append-only file has, what a process finds when
//! it starts again, and how long all that takes. What must not be known here: slots, votes, clients.

pub mod append_only;
pub mod child;
pub mod loading;
pub mod storage;
