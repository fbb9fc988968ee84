//! Wall-clock time, for progress reports and time limits.

use std::time::{Duration, Instant};

/// Measures wall-clock time.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    // Wall-clock measurements never affect the course of a run.
    #[allow(clippy::disallowed_methods)]
    pub fn start() -> Stopwatch {
        Stopwatch(Instant::now())
    }

    pub fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}
