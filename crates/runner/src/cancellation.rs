//! Cancels all runs of a computation, on request or after a wall-clock timeout.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The number of checks per reading of the clock, which is too slow to read after every event.
const CHECKS_PER_CLOCK_READ: u32 = 64;

thread_local! {
    static CURRENT: RefCell<Option<CancellationToken>> = const { RefCell::new(None) };
}

/// A shared flag that ends runs with [`Ending::Unheard`](crate::record::Ending::Unheard), on the
/// model and on real servers in virtual time.
#[derive(Debug, Clone, Default)]
pub struct CancellationToken {
    flag: Arc<AtomicBool>,
    deadline: Option<Instant>,
}

impl CancellationToken {
    /// Returns a token that is cancelled by setting `flag`, as a signal handler can.
    #[must_use]
    pub fn from_flag(flag: Arc<AtomicBool>) -> CancellationToken {
        CancellationToken { flag, deadline: None }
    }

    /// Returns a clone that also counts as cancelled after `timeout`, which does not affect `self`.
    #[must_use]
    pub fn with_timeout(&self, timeout: Option<Duration>) -> CancellationToken {
        let requested = timeout.and_then(|timeout| now().checked_add(timeout));
        let deadline = self.deadline.into_iter().chain(requested).min();
        CancellationToken { flag: Arc::clone(&self.flag), deadline }
    }

    /// Calls `work`, and applies this token to every run that it starts on the current thread.
    /// Returns `None` after a cancellation, because the result may be based on incomplete runs.
    pub fn scope<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        let result = self.apply(work);
        if self.is_cancelled() { None } else { Some(result) }
    }

    /// Like [`Self::scope`], for `work` that recognises incomplete runs itself.
    pub fn apply<T>(&self, work: impl FnOnce() -> T) -> T {
        let outer = CURRENT.replace(Some(self.clone()));
        let result = work();
        CURRENT.set(outer);
        result
    }

    /// Like [`Self::apply`], but on all threads of `pool`, which must have no other work.
    pub fn apply_in<T: Send>(
        &self,
        pool: &rayon::ThreadPool,
        work: impl FnOnce() -> T + Send,
    ) -> T {
        set_in_pool(pool, Some(self));
        let result = pool.install(work);
        set_in_pool(pool, None);
        result
    }

    pub fn cancel(&self) {
        self.flag.store(true, Ordering::Release);
    }

    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.flag.load(Ordering::Acquire) || self.deadline.is_some_and(|deadline| now() >= deadline)
    }
}

/// Returns true if the token that applies to the current thread has been cancelled.
#[must_use]
pub fn is_cancelled() -> bool {
    CURRENT.with_borrow(|token| token.as_ref().is_some_and(CancellationToken::is_cancelled))
}

fn set_in_pool(pool: &rayon::ThreadPool, token: Option<&CancellationToken>) {
    pool.broadcast(|_| CURRENT.set(token.cloned()));
}

#[allow(clippy::disallowed_methods, reason = "a deadline can end a run, but cannot change it")]
fn now() -> Instant {
    Instant::now()
}

/// The token of one simulated run, which is cheap enough to check after every event.
pub(super) struct RunCancellation {
    token: CancellationToken,
    checks: Cell<u32>,
}

impl RunCancellation {
    pub(super) fn for_current_thread() -> Option<RunCancellation> {
        let token = CURRENT.with_borrow(Clone::clone)?;
        Some(RunCancellation { token, checks: Cell::new(0) })
    }

    pub(super) fn is_cancelled(&self) -> bool {
        let checks = self.checks.get();
        let is_due = checks == 0 || self.token.deadline.is_none();
        if is_due && self.token.is_cancelled() {
            return true;
        }
        self.checks.set((checks + 1) % CHECKS_PER_CLOCK_READ);
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execution::run;
    use crate::options::Options;
    use crate::record::{Ending, Silence};

    #[test]
    fn a_timeout_spares_the_original_token_and_cannot_be_extended() {
        let original = CancellationToken::default();
        let expired = original.with_timeout(Some(Duration::ZERO));
        let unlimited = original.with_timeout(Some(Duration::MAX));
        assert!(expired.with_timeout(Some(Duration::from_secs(3_600))).is_cancelled());
        assert!(!original.is_cancelled() && !unlimited.is_cancelled());

        original.cancel();
        assert!(unlimited.is_cancelled());
    }

    #[test]
    fn a_token_ends_the_runs_of_all_workers_only_while_it_applies() {
        let text = "cluster = { masters = 1, formed = true }\nscript.steps = ['wait 1s']";
        let plan = sim_scenario::load("short", text.as_bytes(), &[]).unwrap();
        let pool = rayon::ThreadPoolBuilder::new().num_threads(2).build().unwrap();
        let endings =
            || pool.broadcast(|_| run(&plan, &Options::default(), &mut Silence).summary.ending);

        let expired = CancellationToken::default().with_timeout(Some(Duration::ZERO));
        assert_eq!(expired.apply_in(&pool, endings), [Ending::CANCELLED; 2]);
        assert_eq!(endings(), [Ending::Done; 2]);
    }
}
