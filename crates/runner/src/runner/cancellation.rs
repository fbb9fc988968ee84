//! Cancels all runs of a computation from another thread.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

thread_local! {
    static CURRENT: RefCell<Option<CancellationToken>> = const { RefCell::new(None) };
}

/// A shared flag that ends runs with [`Ending::Unheard`](super::record::Ending::Unheard).
#[derive(Debug, Clone, Default)]
pub struct CancellationToken(Arc<AtomicBool>);

impl CancellationToken {
    /// Calls `work`, and applies this token to every run that it starts on the current thread.
    /// Returns `None` after a cancellation, because the result may be based on incomplete runs.
    pub fn scope<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        let outer = CURRENT.replace(Some(self.clone()));
        let result = work();
        CURRENT.set(outer);

        if self.is_cancelled() { None } else { Some(result) }
    }

    pub fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn of_this_thread() -> Option<CancellationToken> {
        CURRENT.with_borrow(Clone::clone)
    }
}
