//! Runs scenarios and reports what happened: transcripts, JSON, timelines, sweeps and lessons.
//!
//! Nothing here opens a file or a socket.

pub mod lesson;
pub mod report;
pub mod runner;
pub mod story;
pub mod sweep;
