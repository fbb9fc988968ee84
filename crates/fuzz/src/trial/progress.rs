//! Counts the work of a phase, so that another thread can show its progress.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use sim_runner::Stopwatch;

#[derive(Default)]
pub struct PhaseProgress {
    /// Starts with the first work, so that an estimate leaves out the preparation.
    stopwatch: OnceLock<Stopwatch>,
    done: AtomicUsize,
    total: AtomicUsize,
}

impl PhaseProgress {
    pub(crate) fn add_work(&self, count: usize) {
        self.stopwatch.get_or_init(Stopwatch::start);
        self.total.fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn set(&self, done: usize, total: usize) {
        self.stopwatch.get_or_init(Stopwatch::start);
        self.done.store(done, Ordering::Relaxed);
        self.total.store(total, Ordering::Relaxed);
    }

    pub(crate) fn advance(&self) {
        self.done.fetch_add(1, Ordering::Relaxed);
    }

    #[must_use]
    pub fn done(&self) -> usize {
        self.done.load(Ordering::Relaxed)
    }

    #[must_use]
    pub fn total(&self) -> usize {
        self.total.load(Ordering::Relaxed)
    }

    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.stopwatch.get().map_or(Duration::ZERO, |watch| watch.elapsed())
    }
}
